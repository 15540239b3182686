//! The Raft layer of a node: one Raft group for each partition that it keeps, in stores that survive a power loss.
//!
//! It relies on `presence` for the meaning of commands. It guarantees that an outcome is durable on a quorum before the caller gets it,
//! that entries are applied once and in order, and that the next start reports any loss of acknowledged data.
//!
//! Each module is a layer, and uses only those below it. From the top: `lifecycle`, `recovery`, `migration`, `membership`, `replicas`, `health`,
//! `raft`, `transport`, `state`, `storage`, `protocol` and `base`. Start at [`Cluster`].
//!
//! Public functions return boxed futures. An `async fn` would be compiled again in every crate that awaits it, and openraft, rustls and
//! sled with it.
#![cfg_attr(not(test), deny(clippy::expect_used))]

mod base;
mod health;
mod lifecycle;
mod membership;
mod migration;
mod protocol;
mod raft;
mod recovery;
mod replicas;
mod state;
mod storage;
mod transport;

#[cfg(any(test, fuzzing))]
pub use lifecycle::fuzzing;

pub use base::{
    atomic_file, injected,
    limits::DISK_AVAILABLE_MIN_PERCENT,
    off_worker::off_worker,
    panics::panic_text,
    pressure::Pressure,
    tasks::{OnFatal, spawn_boxed, spawn_critical, spawn_supervised},
    time::{
        instant::MachineClock,
        ticks::{aligned_interval, aligned_sleep},
        wall_clock::WallClock,
    },
};
pub use health::{
    capacity::MemoryUsage,
    report::{HealthStats, NodeHealth, SlowCause, Slowness},
};
pub use lifecycle::{
    cluster::Cluster,
    options::{Environment, LinkFactory, Options},
    startup::{NodeIdentity, exit_process},
};
pub use membership::{
    AdminError, QuorumContact,
    verification::{ForeignPeer, PeerFindings},
};
pub use protocol::messages::{AppendResponse, RaftRequest, RaftResponse, SyncPosition};
pub use raft::{
    observer::{NoObserver, Observer},
    snapshot_transfers::SnapshotCounts,
};
pub use recovery::{backup, compact, readmit, recover, repair, scrub::CompactionAdvice};
pub use replicas::{
    partition::{NotLeader, Partition, PartitionReport, ReplicaReport},
    proposer::{OnOutcome, ProposeError},
    role::Role,
    stats::{ReplicaLag, ReplicationStats},
    transfer::BeforeTransfer,
};
pub use state::{
    expired::Expired,
    read_error::{NotHosted, ReadError},
    resident::budget::ResidentStats,
    stream::ChunkSource,
    subject::{Subject, Viewed},
    user_scans::UserScan,
    view::{ChangedUsers, View},
};
pub use storage::{
    erasure::{
        pending::ErasureStatus,
        step::{AfterErasureStep, ErasureStep},
    },
    paced::{BatchPhase, DiskPace},
    replacement::CompactionStep,
    reserve::DiskState,
    rewrite::AfterStep,
    space::{FileSystemSpace, database_bytes},
    start_error::{DISK_SNAPSHOTS_RUNBOOK, StartError},
};
pub use transport::{
    Dial, Peers, PeersError, PeersOptions, TlsPem,
    interface::{
        GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, NoPeers, NoPresence, Peer,
        PeerAddress, PeerHandler, PeerLink, PresenceLane, UPGRADE_ADVICE,
    },
    is_local_only,
};

/// The stores of a node, for tests that replace or inspect them.
pub mod disk {
    pub use crate::storage::{
        disk::{Batch, Bytes, ChangedRow, Disk, Headroom, OpenDisk, Row, Scan},
        fjall_disk::FjallDisk,
        packed_disk::open as open_log_store,
        sled_disk::SledDisk,
    };
}
