//! The handshake of a lane, inside TLS. In one round trip, both nodes identify themselves and prove that they have the cluster key.
//!
//! The dialer goes first. A caller without the key therefore receives no proof against which it could test guesses, and not even the node's
//! name. Tests pin the bytes.

use super::{
    connection::{Connection, LaneEnd},
    frame::{FrameKind, LaneMessage},
    interface::{Peer, UPGRADE_ADVICE},
    keys::Proof,
    limits::{SILENCE_MAX_MS, TRANSFER_SILENCE_MAX_MS},
};
use bincode::{Decode, Encode};
use rollcall_presence::{NodeName, codec, message_codec};
use std::io;
use thiserror::Error;

/// The purpose of a connection. The numbers are part of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum Lane {
    /// Raft requests and control requests.
    Raft,
    /// Messages of the layer above.
    Presence,
    Snapshot,
    /// One request to an address, which need not be a member's.
    Join,
}

impl Lane {
    /// How long the other side may be silent.
    pub(crate) fn silence_max_ms(self) -> u64 {
        match self {
            Self::Raft | Self::Presence => SILENCE_MAX_MS,
            Self::Snapshot | Self::Join => TRANSFER_SILENCE_MAX_MS,
        }
    }
}

/// The dialer's first message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) lane: Lane,
    /// The cluster id, as the dialer knows it.
    pub(crate) cluster_id: String,
    /// The node that the dialer expects; `None` on the join lane.
    pub(crate) to: Option<NodeName>,
    pub(crate) from: Peer,
    /// One for each cluster key that the dialer accepts.
    pub(crate) proofs: Vec<Proof>,
}
message_codec!(Hello { lane, cluster_id, to, from, proofs });
message_codec!(Peer { name, raft_id, generation });

/// The accepting node is the one that the dialer expects, and the lane is open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Welcome {
    pub(crate) from: Peer,
    /// For a key that the dialer has proved.
    pub(crate) proof: Proof,
}
message_codec!(Welcome { from, proof });

/// The response to a [`Hello`].
pub(crate) type HelloReply = Result<Welcome, HandshakeRejection>;

/// Why a connection was rejected. Nothing was exchanged over it.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum HandshakeRejection {
    /// The other node has a different cluster key, or something between the two terminates TLS.
    #[error("the cluster keys do not match, or a proxy between the nodes terminates TLS")]
    WrongKey,
    /// The other node belongs to another cluster.
    #[error(
        "the remote node {}",
        if theirs.is_empty() { "has not joined a cluster yet".into() } else { format!("belongs to cluster {theirs:?}") }
    )]
    WrongCluster {
        /// Its cluster; empty when it belongs to none yet.
        theirs: String,
    },
    /// Another node has that address.
    #[error("the node at that address is {0}")]
    WrongNode(NodeName),
    /// The other node does not know this node as a member with this identity.
    #[error("the remote node does not recognize this node's identity as a member")]
    NotAdmitted,
}
message_codec!(enum HandshakeRejection {
    0 => WrongKey,
    1 => WrongCluster { theirs },
    2 => WrongNode(name),
    3 => NotAdmitted,
});

impl HandshakeRejection {
    /// Whether this rejection is expected and temporary while a node joins or restarts: one side has not learned of the change yet.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::NotAdmitted) || matches!(self, Self::WrongCluster { theirs } if theirs.is_empty())
    }
}

/// Why a lane could not be opened, as either side sees it. No request was sent.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum HandshakeError {
    /// There is no connection, or it ended.
    #[error("{0}")]
    Unreachable(String),
    #[error("handshake rejected: {0}")]
    Rejected(HandshakeRejection),
    #[error(
        "TLS handshake with a peer failed: {0}; set peer.certificate on both nodes or on neither, with currently valid \
         certificates from a CA in peer.authorities"
    )]
    Tls(String),
    /// The other side speaks HTTP/2, as the links of those releases did.
    #[error("the other node runs Rollcall 0.6.0 or older: {UPGRADE_ADVICE}")]
    EarlierRelease,
    /// The other side speaks another protocol, or none.
    #[error(
        "the server at this address did not respond as a Rollcall peer ({0}); use the other node's peer.listen \
         address, not its http.listen address"
    )]
    NotAPeer(&'static str),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        use rustls::{AlertDescription::NoApplicationProtocol, Error};
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(Error::InvalidMessage(_)) => Self::NotAPeer("it does not use TLS"),
            Some(Error::NoApplicationProtocol | Error::AlertReceived(NoApplicationProtocol)) => {
                Self::NotAPeer("it uses another protocol")
            }
            Some(alert @ Error::AlertReceived(_)) => Self::Tls(format!("the other side rejected this node ({alert})")),
            Some(other) => Self::Tls(other.to_string()),
            None if error.kind() == io::ErrorKind::InvalidData => Self::NotAPeer("it sent a malformed frame"),
            None => Self::Unreachable(error.to_string()),
        }
    }
}

/// Queues one side's message of the handshake.
pub(crate) fn send(connection: &Connection, kind: FrameKind, message: &impl Encode) {
    let message = LaneMessage::new(kind, 0, codec::encode(message));
    let _ = connection.outbox().push_local(message, None); // the queue is empty
}

/// Receives the other side's message of the handshake.
pub(crate) async fn receive<T: Decode<()>>(connection: &mut Connection) -> Result<T, HandshakeError> {
    match connection.receive().await {
        Ok(message) => codec::decode(&message.body).map_err(|_| HandshakeError::NotAPeer("its handshake is malformed")),
        Err(LaneEnd::Lost(error)) => Err(error.into()),
        Err(end) => Err(HandshakeError::Unreachable(end.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wire_format_is_pinned() {
        let from = Peer { name: NodeName::new("a").unwrap(), raft_id: 7, generation: 2 };
        let (cluster_id, to) = ("c".into(), Some(NodeName::new("b").unwrap()));
        let hello = Hello { lane: Lane::Presence, cluster_id, to, from: from.clone(), proofs: vec![[9; 32]] };
        assert_eq!(
            codec::encode(&hello),
            [&[1, 1, b'c', 1, 1, b'b', 1, b'a', 7, 2, 0, 1][..], &[9; 32], &[0]].concat()
        );
        let welcome: HelloReply = Ok(Welcome { from, proof: [9; 32] });
        assert_eq!(codec::encode(&welcome), [&[0, 1, b'a', 7, 2, 0][..], &[9; 32], &[0]].concat());
        assert_eq!(codec::encode(&HelloReply::Err(HandshakeRejection::WrongKey)), [1, 0, 0]);
        assert_eq!(codec::encode(&HelloReply::Err(HandshakeRejection::NotAdmitted)), [1, 3, 0]);
    }
}
