//! Makes a starting node a member of a cluster: it joins one, bootstraps one, or verifies that it still belongs to its own.

use super::{
    identity::{disk_failed, write_identity},
    links::StartedLinks,
    store::Store,
};
use crate::{
    base::{
        group_ids::PLACEMENT,
        limits::{BOOTSTRAP_TIMEOUT_MS, FENCE_START_MS, STARTUP_PROBE_MS},
        random::random_cluster_id,
    },
    lifecycle::options::Options,
    membership::{
        DuplicateSearch, JoinOutcome, JoinParams, WaitingNode, fenced_nodes::is_fenced, join, verification::LocalCopy,
        verify_cluster,
    },
    raft::gate_state::Closure,
    state::{apply_placement::placement, shared_state::SharedState},
    storage::{copy_markers, data_dir, metadata::StoredIdentity, start_error::StartError, writer::Writer},
    transport::interface::PeerAddress,
};
use futures::future::try_join;
use rollcall_presence::{JoiningNode, Placement};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{sync::watch, time::timeout};

/// This node, as it announces itself to a cluster.
pub(super) fn newcomer(options: &Options, identity: &StoredIdentity, addr: SocketAddr) -> JoiningNode {
    // Every address needs a port, even that of a node without links.
    let addr = SocketAddr::new(addr.ip(), addr.port().max(1));
    JoiningNode {
        name: identity.node.clone(),
        raft_id: identity.raft_id,
        generation: identity.generation,
        http: options.http_advertise.clone(),
        peer: options.peer_advertise.clone().unwrap_or_else(|| addr.to_string()),
        version: options.version.clone(),
        // The cluster advances as soon as all members announce the new version.
        protocol_version: if options.auto_finalize { *options.protocols.end() } else { *options.protocols.start() },
    }
}

/// Makes sure that this node belongs to a cluster: the one that it knows, or one that it joins or bootstraps.
pub(super) async fn ensure_membership(
    options: &Options,
    store: &mut Store,
    links: &StartedLinks,
    this_node: &JoiningNode,
) -> Result<Arc<LocalCopy>, StartError> {
    if must_join(store) {
        reject_duplicate(options, store, links, this_node).await?;
        if !store.identity.cluster_id.is_empty() {
            // It may be a copy from the moment after the node was admitted.
            reject_old_copy(options, store, links, &local_copy(store)).await?;
        }
        join_or_bootstrap(options, store, links, this_node).await?;
        return Ok(local_copy(store));
    }
    let copy = local_copy(store);
    if copy_markers::is_diverged(&options.data_dir) {
        return Err(report_divergence(options, store, links, &copy).await);
    }
    links.handler.set_copy(&copy);
    let unique = reject_duplicate(options, store, links, this_node);
    let is_member = try_join(unique, verify_membership(options, store, links, this_node));
    let (is_member, is_current) = tokio::join!(is_member, reject_old_copy(options, store, links, &copy));
    // A duplicate or a removed node may be an old copy too, but needs other advice.
    is_member.and(is_current).map(|()| copy)
}

fn local_copy(store: &Store) -> Arc<LocalCopy> {
    let (identity, lineage) = (store.identity.clone(), store.lineage.clone());
    Arc::new(LocalCopy::new(identity, lineage, Arc::clone(&store.writer), Arc::clone(&store.gate)))
}

/// Asks the stored members and the addresses in `cluster.join` how far they have seen this node.
async fn ask_members(
    options: &Options,
    store: &Store,
    links: &StartedLinks,
    copy: &LocalCopy,
) -> Result<(), StartError> {
    let known = stored_placement(options, store)?;
    let others = known.members.into_iter().filter(|(name, _)| *name != store.identity.node);
    let listed = options.join.iter().map(|address| (address.clone(), None));
    let addresses = listed.chain(others.map(|(name, member)| (member.peer, Some(name)))).collect();
    copy.ask_by_address(&*links.link, addresses, Duration::from_millis(STARTUP_PROBE_MS)).await;
    Ok(())
}

/// Fails if a member has seen this node further on than its data directory is.
async fn reject_old_copy(
    options: &Options,
    store: &Store,
    links: &StartedLinks,
    copy: &LocalCopy,
) -> Result<(), StartError> {
    ask_members(options, store, links, copy).await?;
    match store.gate.state().closure().cloned() {
        Some(Closure::OldCopy(witness)) => {
            Err(StartError::OldCopy { path: options.data_dir.clone(), witness: Some(witness) })
        }
        _ => Ok(()),
    }
}

/// Reports again that this node has diverged, in case no member has heard of it. Returns why the node does not start.
async fn report_divergence(options: &Options, store: &Store, links: &StartedLinks, copy: &LocalCopy) -> StartError {
    store.gate.state().record_own_divergence(store.identity.raft_id);
    let asked = ask_members(options, store, links, copy).await;
    asked.err().unwrap_or_else(|| StartError::Diverged { path: options.data_dir.clone(), conflict: None })
}

/// Whether this node knows nothing of its cluster yet. A node that was admitted, and stopped before it received the placement, joins again.
fn must_join(store: &Store) -> bool {
    store.identity.cluster_id.is_empty() || (!store.identity.bootstraps && !store.found.logs.contains_key(&PLACEMENT))
}

/// The placement as this node last stored it.
fn stored_placement(options: &Options, store: &Store) -> Result<Placement, StartError> {
    let header = store.found.states.get(&PLACEMENT).cloned().unwrap_or_default();
    let known = SharedState::new(PLACEMENT, Arc::clone(&store.disks.state), header, 0).with_rows(placement);
    known.map_err(|error| StartError::Corrupt { path: options.data_dir.clone(), reason: error.to_string() })
}

/// Fails if another process runs with this node's identity. This process does not identify itself yet, so any response is from another.
async fn reject_duplicate(
    options: &Options,
    store: &Store,
    links: &StartedLinks,
    me: &JoiningNode,
) -> Result<(), StartError> {
    let (cluster_id, path) = (&store.identity.cluster_id, options.data_dir.clone());
    if cluster_id.is_empty() {
        return Ok(());
    }
    let known = stored_placement(options, store)?;
    let search = DuplicateSearch { link: &*links.link, cluster_id, me, placement: &known, join: &options.join };
    match search.find(|_, _| true).await {
        Some(address) => {
            data_dir::mark_duplicate(&path);
            Err(StartError::Duplicate { name: me.name.clone(), address, path })
        }
        None => Ok(()),
    }
}

fn join_params<'a>(options: &'a Options, cluster_id: Option<String>, newcomer: &'a JoiningNode) -> JoinParams<'a> {
    let (cluster_name, partitions) = (options.cluster_name.as_deref(), options.partitions);
    JoinParams { addresses: &options.join, cluster_id, cluster_name, partitions, newcomer }
}

/// Joins a cluster or bootstraps it, and records that on disk.
async fn join_or_bootstrap(
    options: &Options,
    store: &mut Store,
    links: &StartedLinks,
    this_node: &JoiningNode,
) -> Result<(), StartError> {
    let cluster_id = Some(store.identity.cluster_id.clone()).filter(|id| !id.is_empty());
    let params = join_params(options, cluster_id, this_node);
    if params.cluster_id.is_none() {
        links.handler.set_waiting(Some(WaitingNode { raft_id: this_node.raft_id, join: options.join.clone() }));
    }
    let joined = join(&*links.link, &params, Duration::from_millis(options.join_timeout_ms)).await?;
    links.handler.set_waiting(None);
    let accepted = match joined {
        JoinOutcome::Admitted(accepted) => accepted,
        JoinOutcome::Bootstrap => {
            (store.identity.cluster_id, store.identity.bootstraps) = (random_cluster_id(), true);
            tracing::info!(
                cluster = store.identity.cluster_id,
                "bootstrapping a new cluster: all nodes in cluster.join are waiting for one"
            );
            write_identity(&store.writer, &store.identity, options).await?;
            links.link.set_members(&store.identity.cluster_id, Vec::new());
            return Ok(());
        }
    };
    tracing::info!(cluster = accepted.cluster_id, members = accepted.members.len(), "joined the cluster");
    store.writer.require_protocol(*options.protocols.start()).await.map_err(|_| disk_failed(options))?;
    store.identity.cluster_id = accepted.cluster_id;
    write_identity(&store.writer, &store.identity, options).await?;
    links.handler.extra_peers.introduce(&accepted.members);
    let others = accepted.members.into_iter().filter(|member| member.name != this_node.name);
    let others = others.map(|member| PeerAddress { name: member.name, address: member.peer });
    links.link.set_members(&store.identity.cluster_id, others.collect());
    Ok(())
}

/// Makes sure that no repair has fenced this node, and that a node without peers is not meant to join another cluster.
async fn verify_membership(
    options: &Options,
    store: &Store,
    links: &StartedLinks,
    this_node: &JoiningNode,
) -> Result<(), StartError> {
    let cluster_id = Some(store.identity.cluster_id.clone());
    let params = join_params(options, cluster_id, this_node);
    let known = stored_placement(options, store)?;
    // A listed address may have lost its data, and must not keep the other members from starting.
    if known.members.len() <= 1 && store.gate.state().records().positions.is_empty() {
        verify_cluster(&*links.link, &params, Duration::from_millis(STARTUP_PROBE_MS)).await?;
    }
    let (path, max_wait) = (options.data_dir.clone(), Duration::from_millis(FENCE_START_MS));
    if is_fenced(&*links.link, &known, this_node.raft_id, &options.join, max_wait).await {
        data_dir::mark_removed(&path).map_err(|source| StartError::Io { path: path.clone(), source })?;
        return Err(StartError::Removed(path));
    }
    Ok(())
}

/// Records that the bootstrap is committed, so that it is never repeated: replicas that this node no longer keeps are kept by other nodes.
pub(super) async fn record_bootstrap(
    mut placement: watch::Receiver<Arc<Placement>>,
    writer: &Writer,
    identity: &StoredIdentity,
    options: &Options,
) -> Result<(), StartError> {
    let bootstrapped = placement.wait_for(|placement| placement.is_bootstrapped());
    if timeout(Duration::from_millis(BOOTSTRAP_TIMEOUT_MS), bootstrapped).await.is_err() {
        tracing::warn!("cluster bootstrap has not completed yet");
        return Ok(());
    }
    write_identity(writer, &StoredIdentity { bootstraps: false, ..identity.clone() }, options).await
}
