//! The calls that nodes make to each other's control planes, and how they are sent.
//!
//! Each request is a struct that implements [`Call`], which names its tag, its reply and its handler. On the wire it is the tag and then the
//! struct; the reply has no tag. Both can [gain fields](rollcall_presence::message_codec!). A malformed request gets no reply.

use crate::transport::interface::{JoinFailure, LinkError, Peer, PeerLink};
use bincode::{Decode, Encode};
use rollcall_presence::{NodeName, codec, message_codec};
use std::time::Duration;

/// A control request. List a new one in `server.rs` and in the fuzz target.
pub(crate) trait Call: Encode + Decode<()> + Send + Sync {
    /// Never use a tag again.
    const TAG: u8;
    type Reply: Encode + Decode<()> + Send;
    /// The part of the control plane that the handler works with.
    type Server;

    /// The reply of a running node; `None` if it has none for this caller.
    fn handle(self, server: &Self::Server, caller: Caller<'_>) -> impl Future<Output = Option<Self::Reply>> + Send;

    fn encoded(&self) -> Vec<u8> {
        codec::encode(&(Self::TAG, self))
    }

    /// `None` if the bytes are not a request of this type.
    fn decoded(bytes: &[u8]) -> Option<Self> {
        codec::decode(bytes.strip_prefix(&[Self::TAG])?).ok()
    }
}

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(crate) enum Caller<'a> {
    /// A linked member.
    Member(&'a Peer),
    /// A node that has dialed this one's address. It has the cluster key, but may not be a member.
    Dialer {
        /// Whether it runs on another machine.
        is_remote: bool,
    },
}

impl<'a> Caller<'a> {
    pub(super) fn member(self) -> Option<&'a Peer> {
        match self {
            Self::Member(peer) => Some(peer),
            Self::Dialer { .. } => None,
        }
    }
}

/// The reply to a request that only informs its receiver.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Received;
message_codec!(Received {});

/// Calls a linked member, and waits for at most `max_wait`.
///
/// # Errors
/// [`LinkError`], saying whether the request was sent.
pub(crate) async fn call_member<C: Call>(
    link: &dyn PeerLink,
    member: &NodeName,
    call: &C,
    max_wait: Duration,
) -> Result<C::Reply, LinkError> {
    let reply = link.control(member, call.encoded(), max_wait).await?;
    codec::decode(&reply).map_err(|_| LinkError::NoResponse(member.clone()))
}

/// Calls whichever node runs at `address`. The caller limits the wait.
///
/// # Errors
/// [`JoinFailure`].
pub(super) async fn call_address<C: Call>(
    link: &dyn PeerLink,
    address: &str,
    call: &C,
) -> Result<C::Reply, JoinFailure> {
    let reply = link.join(address, call.encoded()).await?;
    codec::decode(&reply).map_err(|_| JoinFailure::Unreachable {
        address: address.to_owned(),
        reason: "malformed response; check that both nodes run compatible versions".into(),
    })
}

#[cfg(test)]
#[path = "call_tests.rs"]
mod tests;
