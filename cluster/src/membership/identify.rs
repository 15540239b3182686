//! The call that asks the process at an address who it is. It needs no leader, and changes nothing.

use super::{
    address_book::AddressBook,
    call::{Call, Caller, call_address},
    join_reply::MemberInfo,
    local_node::LocalNode,
};
use crate::transport::interface::{JoinFailure, PeerLink};
use rollcall_presence::{Member, message_codec};
use std::sync::Arc;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Identify {
    pub caller_raft_id: u64,
}
message_codec!(Identify { caller_raft_id });

/// What a process says of itself. One that has a cluster does not respond until its groups run.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Identity {
    Waiting(WaitingNode),
    Running {
        process: ProcessIdentity,
        /// The newest protocol version that its binary supports.
        newest_protocol: u16,
        /// The members that it knows, including itself.
        members: Vec<MemberInfo>,
        /// Whether a repair has declared the caller lost. That is final.
        is_caller_fenced: bool,
    },
}
message_codec!(enum Identity {
    0 => Waiting(node),
    1 => Running { process, newest_protocol, members, is_caller_fenced },
});

/// A node that waits to be admitted to a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WaitingNode {
    pub raft_id: u64,
    /// Its `cluster.join`.
    pub join: Vec<String>,
}
message_codec!(WaitingNode { raft_id, join });

/// A running process. Processes that started from copies of one data directory have the same cluster and Raft id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProcessIdentity {
    pub cluster_id: String,
    pub raft_id: u64,
    /// The number of starts of its data directory.
    pub generation: u64,
    /// Random, and different in each process.
    pub nonce: u64,
    /// Whether its placement names this generation with its addresses.
    pub is_admitted: bool,
}
message_codec!(ProcessIdentity { cluster_id, raft_id, generation, nonce, is_admitted });

/// Identifies this process to others.
pub(crate) struct IdentityServer {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    /// Distinguishes this process from one that runs a copy of the same data directory.
    pub(super) nonce: u64,
}

impl IdentityServer {
    /// This process, as it identifies itself.
    pub(super) fn process_identity(&self) -> ProcessIdentity {
        let (me, placement) = (&self.node.this_node, self.node.current_placement());
        let has_my_addresses = |member: &Member| member.peer == me.peer && member.http == me.http;
        ProcessIdentity {
            cluster_id: self.node.cluster_id.clone(),
            raft_id: me.raft_id,
            generation: me.generation,
            nonce: self.nonce,
            is_admitted: self.node.is_registered(&placement)
                && placement.members.get(&me.name).is_some_and(has_my_addresses),
        }
    }
}

impl Call for Identify {
    const TAG: u8 = 0;
    type Reply = Identity;
    type Server = IdentityServer;

    async fn handle(self, server: &IdentityServer, _: Caller<'_>) -> Option<Identity> {
        Some(Identity::Running {
            process: server.process_identity(),
            newest_protocol: *server.node.protocols.end(),
            members: server.addresses.members_for_peers(),
            is_caller_fenced: server.node.current_placement().is_fenced(self.caller_raft_id),
        })
    }
}

/// Asks the process at `address` who it is. The caller limits the wait.
///
/// # Errors
/// [`JoinFailure`].
pub(super) async fn identify(link: &dyn PeerLink, address: &str, caller_raft_id: u64) -> Result<Identity, JoinFailure> {
    call_address(link, address, &Identify { caller_raft_id }).await
}
