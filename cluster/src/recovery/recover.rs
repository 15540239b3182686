//! Recovers a cluster whose quorum is lost permanently, from the data that one node has left.
//!
//! It works on the directory of a stopped node, in three steps. First every log gets an entry that makes this node the only voter. Then the
//! groups run once, without links, and the placement is updated. Finally, all remaining users get versions above those that lost replicas
//! may have published. Inspecting changes nothing, and an interrupted recovery can be repeated. Writes that this node never received are
//! lost, and so are partitions that it does not hold.

mod raise_versions;

use crate::{
    base::{
        group_ids::{PLACEMENT, name_of},
        limits::{
            BOOTSTRAP_TIMEOUT_MS, DEFAULT_ELECTION_MS, DEFAULT_HEARTBEAT_MS, DEFAULT_WRITES_IN_FLIGHT,
            RECOVER_CACHE_BYTES,
        },
        off_worker::off_worker,
        random::random_cluster_id,
        tasks::OnFatal,
        time::{clock_jumps::ClockJumps, cluster_time::ClusterTime},
    },
    migration::single_store::migrate,
    protocol::{
        types::{GroupMember, LogId, Proposal, RaftEntry},
        wire,
    },
    raft::{incoming_snapshot::delete_range, observer::NoObserver},
    replicas::{
        context::ReplicaContext,
        on_disk::StoredGroups,
        replica_set::{self, ReplicaSet},
        role::Role,
    },
    state::{apply_placement::placement, shared_state::SharedState},
    storage::{
        copy_markers,
        data_dir::{self, OpenedDir},
        key,
        layout::Engines,
        lineage::PeerRecords,
        metadata::{MetadataRow, StoredIdentity},
        rewrite::Rewrite,
        start_error::StartError,
        work::{LastVote, LogWork, SealedEntry, completion},
        writer::{Writer, close_store},
    },
    transport::interface::NoPeers,
};
use futures::future::{BoxFuture, try_join_all};
use openraft::{EntryPayload, entry::RaftEntry as _};
use rollcall_presence::{NodeName, PartitionId, Placement, PlacementCommand, Policy};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::watch, time::timeout};

/// What the directory of a stopped node holds of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurvivingData {
    pub cluster_id: String,
    /// The node that the directory belongs to.
    pub node: NodeName,
    /// The other members, as this node last knew them.
    pub others: Vec<NodeName>,
    /// The number of users in all remaining partitions.
    pub users: u64,
    /// All partitions of the cluster, in order.
    pub partitions: Vec<SurvivingPartition>,
}

/// What is left of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SurvivingPartition {
    pub id: PartitionId,
    /// How much of it is here.
    pub completeness: Completeness,
}

/// How much of a partition is here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// The log up to this entry. Later entries that other nodes acknowledged are missing.
    UpTo(u64),
    /// A replica that was still being filled, up to this entry.
    Partial(u64),
    Nothing,
}

/// Reports what the directory of a stopped node holds. Changes nothing.
///
/// # Errors
/// [`StartError`], also when the directory is empty or the node runs.
pub fn inspect(data_dir: &Path) -> BoxFuture<'_, Result<SurvivingData, StartError>> {
    Box::pin(async move {
        let opened = open(data_dir).await?;
        let surviving = inspect_opened(data_dir, &opened);
        opened.disks.close();
        surviving
    })
}

/// Makes a stopped node the only member of a new cluster with the data in its directory. Returns what that was. Other nodes can join with
/// empty directories.
///
/// # Errors
/// [`StartError`]. A repeated call continues where this one stopped.
pub fn force(data_dir: &Path) -> BoxFuture<'_, Result<SurvivingData, StartError>> {
    Box::pin(force_recovery(data_dir))
}

async fn force_recovery(data_dir: &Path) -> Result<SurvivingData, StartError> {
    let opened = open(data_dir).await?;
    let surviving = match inspect_opened(data_dir, &opened) {
        Ok(surviving) => surviving,
        Err(error) => {
            opened.disks.close();
            return Err(error);
        }
    };
    let opened = off_worker(|| migrate(data_dir, opened, &Rewrite::new(RECOVER_CACHE_BYTES)))?;
    if let Err(source) = data_dir::begin_recovery(data_dir) {
        opened.disks.close();
        return Err(StartError::Io { path: data_dir.to_owned(), source });
    }
    become_sole_voter(data_dir, opened).await?;
    rebuild_placement(data_dir, open(data_dir).await?, &surviving).await?;
    raise_versions::raise_versions(data_dir, open(data_dir).await?, fatal()).await?;
    let ended = copy_markers::clear(data_dir).and_then(|()| data_dir::end_recovery(data_dir));
    ended.map_err(|source| StartError::Io { path: data_dir.to_owned(), source })?;
    Ok(surviving)
}

async fn open(data_dir: &Path) -> Result<OpenedDir, StartError> {
    let path = data_dir.to_owned();
    if !path.join("watermark").exists() {
        return Err(corrupt(data_dir, "the directory contains no node data"));
    }
    let opening = tokio::task::spawn_blocking(move || data_dir::open(&path, Engines::new(RECOVER_CACHE_BYTES), None));
    opening.await.unwrap_or_else(|panic| Err(corrupt(data_dir, &format!("panic while reading it: {panic}"))))
}

fn corrupt(data_dir: &Path, reason: &str) -> StartError {
    StartError::Corrupt { path: data_dir.to_owned(), reason: reason.to_owned() }
}

fn disk_failed(data_dir: &Path) -> StartError {
    let source = io::Error::new(io::ErrorKind::BrokenPipe, "the disk failed");
    StartError::Io { path: data_dir.to_owned(), source }
}

fn inspect_opened(data_dir: &Path, opened: &OpenedDir) -> Result<SurvivingData, StartError> {
    let identity = opened.identity.as_ref().ok_or_else(|| corrupt(data_dir, "the node's identity is missing"))?;
    let header = opened.states.get(&PLACEMENT).cloned().unwrap_or_default();
    let state = SharedState::new(PLACEMENT, Arc::clone(&opened.disks.state), header, 0);
    let known: Placement = state.with_rows(placement).map_err(|error| corrupt(data_dir, &error.to_string()))?;
    if !known.members.contains_key(&identity.node) {
        return Err(corrupt(
            data_dir,
            "this node never received the cluster's member list, so recover from a different node",
        ));
    }
    let state = |id: PartitionId| opened.states.get(&id).and_then(|state| state.applied);
    let completeness = |id: PartitionId| match opened.position.logs.get(&id).and_then(|log| log.last).max(state(id)) {
        Some(last) if known.replicas_of(id).any(|name| *name == identity.node) => Completeness::UpTo(last.index),
        Some(last) => Completeness::Partial(last.index),
        None => Completeness::Nothing,
    };
    let partitions =
        (0..identity.partitions).map(PartitionId).map(|id| SurvivingPartition { id, completeness: completeness(id) });
    Ok(SurvivingData {
        cluster_id: identity.cluster_id.clone(),
        node: identity.node.clone(),
        others: known.members.keys().filter(|name| **name != identity.node).cloned().collect(),
        users: opened.states.values().map(|state| state.ledger.users).sum(),
        partitions: partitions.collect(),
    })
}

/// Makes this node the only voter of every group of which it has data. A group of which it has only a vote is forgotten, and bootstrapped
/// again later.
async fn become_sole_voter(data_dir: &Path, opened: OpenedDir) -> Result<(), StartError> {
    let OpenedDir { lock, disks, watermark, position, identity, states, last_votes, dropped, .. } = opened;
    let identity = identity.ok_or_else(|| corrupt(data_dir, "the node's identity is missing"))?;
    let applied = |id: &PartitionId| states.get(id).and_then(|state| state.applied);
    let voted = last_votes.keys().filter(|id| !position.logs.contains_key(id)).map(|id| (*id, None, None));
    let ends: Vec<_> = position.logs.iter().map(|(id, log)| (*id, log.last, applied(id))).chain(voted).collect();
    let writer = Writer::start(disks.clone(), watermark, position, fatal())
        .map_err(|source| StartError::Io { path: data_dir.to_owned(), source })?;
    let mut waits = Vec::new();
    for (partition, last, applied) in ends {
        let Some(end) = applied.map(|applied| applied.or_later(last)).or(last) else {
            let (done, wait) = completion();
            writer.queue().drop_replica(partition, LastVote::Discard, done);
            waits.push(wait);
            continue;
        };
        if last != Some(end) {
            // The state came with a snapshot, and the log ends before it. The log continues where the state ends, without a gap.
            writer.queue().log(LogWork::Purge(partition, end));
        }
        let nodes = BTreeMap::from([(identity.raft_id, GroupMember { name: identity.node.clone() })]);
        let members = openraft::Membership::new(vec![BTreeSet::from([identity.raft_id])], nodes);
        let members = members.map_err(|error| corrupt(data_dir, &error.to_string()))?;
        let mut next = end;
        next.index += 1;
        let entry = RaftEntry::new(LogId::from(next), EntryPayload::Membership(members));
        let sealed = wire::seal_entry(&entry);
        let permit = writer.append_room(sealed.len()).await;
        let (done, wait) = completion();
        let entries = vec![SealedEntry { id: next, sealed }];
        writer.queue().log(LogWork::Append { partition, entries, permit, done });
        waits.push(wait);
        // No other replica is left that could have later entries.
        let (done, wait) = completion();
        writer.queue().log(LogWork::Probation(partition, false, done));
        waits.push(wait);
    }
    let written = async {
        try_join_all(waits).await.map_err(|_| disk_failed(data_dir))?;
        for (from, to) in dropped {
            delete_range(&writer, from, to).await.map_err(|_| disk_failed(data_dir))?;
        }
        Ok(())
    };
    let written = written.await;
    close_store(&writer, &disks).await;
    drop(lock);
    written
}

/// Runs all groups once, bootstraps the missing ones, and updates the placement to what is left.
async fn rebuild_placement(data_dir: &Path, opened: OpenedDir, surviving: &SurvivingData) -> Result<(), StartError> {
    let OpenedDir { lock, disks, watermark, position, identity, log_summaries, states, last_votes, dropped, .. } =
        opened;
    let identity = identity.ok_or_else(|| corrupt(data_dir, "the node's identity is missing"))?;
    let found = StoredGroups { states, logs: position.logs.clone(), log_summaries, last_votes };
    let writer = Writer::start(disks.clone(), watermark, position, fatal())
        .map_err(|source| StartError::Io { path: data_dir.to_owned(), source })?;
    for (from, to) in dropped {
        delete_range(&writer, from, to).await.map_err(|_| disk_failed(data_dir))?;
    }
    let (_healthy, health) = watch::channel(true);
    let context = ReplicaContext {
        node: identity.node.clone(),
        raft_id: identity.raft_id,
        generation: identity.generation,
        // The data keeps its protocol version until the node starts.
        oldest_protocol: 0,
        budgets: Arc::default(),
        gate: Arc::default(),
        clock_jumps: ClockJumps::new(Vec::new(), None),
        disks: disks.clone(),
        writer: Arc::clone(&writer),
        link: Arc::new(NoPeers),
        observer: Arc::new(NoObserver),
        config: replica_set::config(DEFAULT_HEARTBEAT_MS, DEFAULT_ELECTION_MS)?,
        policy: watch::channel(Policy::default()).1,
        resident: 0.into(),
        writes_in_flight: DEFAULT_WRITES_IN_FLIGHT,
        cluster_time: Arc::default(),
        health,
        capacity: Default::default(),
    };
    let replica_set = ReplicaSet::new(context, identity.partitions, found);
    let done = restart_groups(data_dir, &replica_set, &writer, identity, surviving).await;
    replica_set.stop().await;
    close_store(&writer, &disks).await;
    drop(lock);
    done
}

async fn restart_groups(
    data_dir: &Path,
    replica_set: &ReplicaSet,
    writer: &Writer,
    identity: StoredIdentity,
    surviving: &SurvivingData,
) -> Result<(), StartError> {
    replica_set.open_stored().await?;
    try_join_all(surviving.partitions.iter().map(|partition| replica_set.bootstrap(partition.id))).await?;
    // A home has applied its whole log.
    let homes = replica_set.partitions().iter().map(|partition| wait_for_leadership(partition.id(), partition.role()));
    try_join_all(homes).await?;
    let group = replica_set.placement_group().ok_or_else(|| corrupt(data_dir, "the placement group is missing"))?;
    wait_for_leadership(PLACEMENT, replica_set.placement_role_watch()).await?;
    let placement_failed = |reason: String| StartError::Group { group: name_of(PLACEMENT), reason };
    let cluster_id = random_cluster_id();
    let command = PlacementCommand::Salvage { cluster_id: cluster_id.clone(), name: identity.node.clone() };
    let proposal = Proposal::for_placement(command, ClusterTime::default().unix_ms());
    let result = group.propose(proposal).await.map_err(|error| placement_failed(error.to_string()))?;
    result.map_err(|rejection| placement_failed(rejection.to_string()))?;
    // The new cluster has none of the former peers.
    let records = PeerRecords::default().sealed();
    writer.queue().log(LogWork::PutMetadata(key::PEER_RECORDS.to_vec(), records, Box::new(|| {})));
    let (done, wait) = completion();
    let identity = StoredIdentity { cluster_id, ..identity };
    writer.queue().log(LogWork::PutMetadata(key::IDENTITY.to_vec(), identity.sealed(), done));
    wait.await.map_err(|_| disk_failed(data_dir))
}

/// Waits until this node leads a group.
async fn wait_for_leadership(id: PartitionId, mut role: watch::Receiver<Role>) -> Result<(), StartError> {
    let leads = role.wait_for(|role| matches!(role, Role::Leader { .. }));
    let led = timeout(Duration::from_millis(BOOTSTRAP_TIMEOUT_MS), leads).await;
    let failed = |reason: String| StartError::Group { group: name_of(id), reason };
    led.map_err(|_| failed("timed out waiting for a leader".into()))?.map_err(|error| failed(error.to_string()))?;
    Ok(())
}

/// The recovery notices a failed disk at the writes that it waits for, so this only logs the reason.
fn fatal() -> OnFatal {
    Arc::new(|reason| tracing::error!(reason, "disk failure"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        lifecycle::{
            cluster::Cluster,
            options::{Environment, Options},
        },
        protocol::wire::StoredVote,
        transport::interface::NoPresence,
    };
    use rollcall_presence::limits::RESTORED_VERSION_GAP;

    const VOTED: PartitionId = PartitionId(0);
    const AHEAD: PartitionId = PartitionId(1);

    async fn start(data_dir: &Path) -> Arc<Cluster> {
        let mut options = Options::new(data_dir.to_owned(), NodeName::new("n1").unwrap());
        (options.partitions, options.peer_listen) = (2, "127.0.0.1:0".parse().unwrap());
        let (nobody, environment) = (Arc::new(NoObserver), Environment::default());
        let cluster = Cluster::start_with(options, nobody, Arc::new(NoPresence), environment).await.unwrap();
        let mut placement = cluster.placement();
        let is_bootstrapped = async { placement.wait_for(|placement| placement.is_bootstrapped()).await.is_ok() };
        assert!(timeout(Duration::from_secs(30), is_bootstrapped).await.expect("a placement in time"));
        for id in [VOTED, AHEAD] {
            let mut role = cluster.partition(id).role();
            let home = role.wait_for(|role| matches!(role, Role::Leader { .. }));
            timeout(Duration::from_secs(30), home).await.expect("a home in time").unwrap();
        }
        cluster
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn replicas_with_only_a_vote_or_with_state_ahead_of_the_log_lead_after_recovery() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data");
        start(&data_dir).await.stop().await;
        let OpenedDir { lock, disks, watermark, position, states, .. } = open(&data_dir).await.unwrap();
        let applied = states[&AHEAD].applied.unwrap();
        let writer = Writer::start(disks.clone(), watermark, position, fatal()).unwrap();
        let (done, forgotten) = completion();
        writer.queue().drop_replica(VOTED, LastVote::Discard, done);
        forgotten.await.unwrap();
        for (from, to) in key::replica_ranges(VOTED) {
            delete_range(&writer, from, to).await.unwrap();
        }
        let (done, voted) = completion();
        writer.queue().log(LogWork::Vote(VOTED, StoredVote { term: 7, node: 9, committed: false }, done));
        let (done, truncated) = completion();
        writer.queue().log(LogWork::Truncate(AHEAD, None, done));
        try_join_all([voted, truncated]).await.unwrap();
        close_store(&writer, &disks).await;
        drop((lock, disks));
        let surviving = force(&data_dir).await.unwrap();
        let completeness: Vec<Completeness> =
            surviving.partitions.iter().map(|partition| partition.completeness).collect();
        assert_eq!(completeness, [Completeness::Nothing, Completeness::UpTo(applied.index)]);
        let recovered = open(&data_dir).await.unwrap();
        let revisions: Vec<u64> = [VOTED, AHEAD].map(|id| recovered.states[&id].ledger.revision).into();
        assert!(revisions.iter().all(|revision| *revision >= RESTORED_VERSION_GAP), "{revisions:?}");
        recovered.disks.close();
        drop(recovered);
        let cluster = start(&data_dir).await;
        let events = cluster.events(10).unwrap();
        assert_eq!(events.iter().filter(|event| event.kind() == "repair").count(), 1, "{events:?}");
        cluster.stop().await;
    }
}
