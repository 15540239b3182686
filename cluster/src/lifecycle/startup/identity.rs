//! The identity of a node: chosen at its first start, advanced at each later one, and stored before it is used.

use crate::{
    base::random::{random_cluster_id, random_u64},
    lifecycle::options::Options,
    raft::gate_state::Standing,
    storage::{
        key,
        metadata::{MetadataRow, StoredIdentity},
        start_error::StartError,
        work::{LogWork, completion},
        writer::Writer,
    },
};
use rollcall_presence::{NodeName, UnixMs};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeIdentity {
    pub cluster_id: String,
    pub node: NodeName,
    /// Its id in every Raft group. A later node with the same name has another one.
    pub raft_id: u64,
    /// Counts the starts of the node. Each start is a new node instance to the others.
    pub generation: u64,
    /// Whether the data directory was new.
    pub is_first_start: bool,
    /// Whether `rollcall readmit` has admitted the data directory as an old copy.
    pub is_readmitted: bool,
    /// Whether this start has founded the cluster.
    pub is_founder: bool,
}

impl NodeIdentity {
    pub(super) fn new(stored: StoredIdentity, is_first_start: bool, standing: Standing) -> Self {
        let StoredIdentity { cluster_id, node, raft_id, generation, bootstraps: is_founder, .. } = stored;
        let is_readmitted = standing == Standing::Readmitted;
        Self { cluster_id, node, raft_id, generation, is_first_start, is_readmitted, is_founder }
    }
}

/// The identity of this start. A node without a cluster bootstraps one, unless it has addresses to join. Then it has no cluster until it is
/// admitted.
///
/// No setting is binding before admission. Only the Raft id carries over, so that a join whose response was lost yields one member.
pub(super) fn next_identity(
    found: Option<StoredIdentity>,
    options: &Options,
    now_ms: UnixMs,
    is_readmitted: bool,
) -> StoredIdentity {
    // Nodes start less often than once a second, so no earlier start under this name has a higher generation.
    let above_all = (now_ms / 1_000).max(1);
    // An identity with a cluster has passed the check against both settings.
    let mut identity = match found.filter(|found| found.node == options.node) {
        Some(found) => {
            // Peers may have seen starts that an old copy lacks.
            let generation = if is_readmitted { above_all.max(found.generation) + 1 } else { found.generation + 1 };
            StoredIdentity { generation, partitions: options.partitions, ..found }
        }
        None => StoredIdentity {
            cluster_id: String::new(),
            node: options.node.clone(),
            raft_id: random_u64(),
            // Another node may have had this name, and peers remember its latest start.
            generation: above_all,
            partitions: options.partitions,
            bootstraps: false,
            format: StoredIdentity::UNJOINED,
        },
    };
    if identity.cluster_id.is_empty() && options.join.is_empty() {
        identity.cluster_id = random_cluster_id();
        identity.bootstraps = true;
    }
    identity
}

pub(super) async fn write_identity(
    writer: &Writer,
    identity: &StoredIdentity,
    options: &Options,
) -> Result<(), StartError> {
    write_row(writer, key::IDENTITY, identity, options).await
}

/// Waits until a metadata row is durable.
pub(super) async fn write_row(
    writer: &Writer,
    key: &[u8],
    row: &(impl MetadataRow + Sync),
    options: &Options,
) -> Result<(), StartError> {
    let (done, wait) = completion();
    writer.queue().log(LogWork::PutMetadata(key.to_vec(), row.sealed(), done));
    wait.await.map_err(|_| disk_failed(options))
}

pub(super) fn disk_failed(options: &Options) -> StartError {
    let source = std::io::Error::new(std::io::ErrorKind::BrokenPipe, "the disk failed");
    StartError::Io { path: options.data_dir.clone(), source }
}
