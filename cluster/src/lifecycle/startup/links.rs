//! Starts a node's links to its peers.

use crate::{
    base::tasks::OnFatal,
    lifecycle::{
        options::{Environment, Options},
        peer_handler::NodeHandler,
    },
    storage::{metadata::StoredIdentity, start_error::StartError},
    transport::{
        Peers, PeersOptions,
        interface::{Peer, PeerHandler, PeerLink, PresenceLane},
    },
};
use std::{net::SocketAddr, sync::Arc};

/// The links to other nodes.
pub(super) struct StartedLinks {
    pub(super) handler: Arc<NodeHandler>,
    pub(super) link: Arc<dyn PeerLink>,
    pub(super) addr: SocketAddr,
}

/// Creates the links to peers: those that were passed in, or streams over sockets.
pub(super) async fn start_links(
    options: &Options,
    identity: &StoredIdentity,
    lane: Arc<dyn PresenceLane>,
    environment: &mut Environment,
    on_fatal: &OnFatal,
) -> Result<StartedLinks, StartError> {
    let handler = NodeHandler::new(lane);
    let (name, raft_id, generation) = (identity.node.clone(), identity.raft_id, identity.generation);
    let (me, peer_handler) = (Peer { name, raft_id, generation }, Arc::clone(&handler) as Arc<dyn PeerHandler>);
    if let Some(make) = environment.link.take() {
        return Ok(StartedLinks { link: make(me, peer_handler), handler, addr: options.peer_listen });
    }
    let peers = Peers::bind(PeersOptions {
        tls: options.peer_tls.clone(),
        dial: environment.dial.take(),
        ..PeersOptions::new(options.peer_listen, options.cluster_keys.clone())
    });
    let peers = peers.await.map_err(|error| StartError::Links(error.to_string()))?;
    let (addr, link) = (peers.local_addr(), peers.serve(me, peer_handler, on_fatal));
    if !identity.cluster_id.is_empty() {
        // Peers that dial meanwhile must not take this node for one without a cluster.
        link.set_members(&identity.cluster_id, Vec::new());
    }
    Ok(StartedLinks { link, handler, addr })
}
