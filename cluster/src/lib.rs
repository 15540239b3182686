//! The Raft layer of a node: one Raft group for each partition that it keeps, in stores that survive a power loss.
//!
//! It relies on `presence` for the meaning of commands. It guarantees that an outcome is durable on a quorum before the caller gets it,
//! that entries are applied once and in order, and that the next start reports any loss of acknowledged data.
//!
//! Public functions return boxed futures. An `async fn` would be compiled again in every crate that awaits it, and openraft, tonic and
//! sled with it.
#![cfg_attr(not(test), deny(clippy::expect_used))]

mod base;
mod health;
mod lifecycle;
mod membership;
mod protocol;
mod raft;
mod recovery;
mod replicas;
mod state;
mod storage;
mod transport;

pub use base::{atomic_file, injected};
pub use base::{
    limits::DISK_AVAILABLE_MIN_PERCENT,
    panics::panic_text,
    pressure::Pressure,
    tasks::spawn_boxed,
    time::{
        instant::MachineClock,
        ticks::{aligned_interval, aligned_sleep},
    },
};
pub use health::capacity::MemoryUsage;
pub use health::report::{HealthStats, NodeHealth, SlowCause, Slowness};
#[cfg(any(test, fuzzing))]
pub use lifecycle::fuzzing;
pub use lifecycle::{
    cluster::Cluster,
    options::{BeforeTransfer, Environment, LinkFactory, Options, WallClock},
    startup::{NodeIdentity, exit_process},
};
pub use membership::{AdminError, QuorumContact};
pub use protocol::messages::{RaftRequest, RaftResponse};
pub use raft::{
    observer::{NoObserver, Observer},
    snapshot_transfers::SnapshotCounts,
};
pub use recovery::scrub::CompactionAdvice;
pub use recovery::{backup, compact, recover, repair};
pub use replicas::partition::{NotLeader, Partition, PartitionReport, ReplicaReport};
pub use replicas::proposer::{OnOutcome, ProposeError};
pub use replicas::role::Role;
pub use replicas::{
    maintenance::{spawn_critical, spawn_supervised},
    stats::{ReplicaLag, ReplicationStats},
};
pub use state::read_error::NotHosted;
pub use state::{
    change_log::{ChangesSince, UserChange},
    expired::Expired,
    read_error::ReadError,
    resident::budget::ResidentStats,
    stream::ChunkSource,
    subject::{Subject, Viewed},
    user_scans::UserScan,
    view::{ChangedUsers, View},
};
pub use storage::{
    paced::{BatchPhase, DiskPace},
    replacement::CompactionStep,
    reserve::DiskState,
    rewrite::AfterStep,
    space::{FileSystemSpace, database_bytes},
    start_error::StartError,
    writer::OnFatal,
};
pub use transport::{
    Dial, KeepAlive, Peers, PeersError, PeersOptions, TlsPem,
    interface::{
        GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, NoPeers, NoPresence, Peer,
        PeerAddress, PeerHandler, PeerLink, PresenceLane,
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
