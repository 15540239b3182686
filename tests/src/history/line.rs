//! A record of any kind. Each is one line in the file of a failed run.

use super::{
    Fault, FinalRead, GroupRecord, Guarantees, Life, Link, LostPartitions, Micros, Op, Pages, ReportedLeader, Sample,
    Sighting,
};
use serde::{Deserialize, Serialize};

/// One record of a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "snake_case")]
pub enum Record {
    /// The settings and time limits of the run.
    Guarantees(Guarantees),
    /// A client's request and its outcome.
    Op(Op),
    /// A watcher's connection opened or closed.
    Link(Link),
    /// One subject in one frame that a watcher received.
    Sighting(Sighting),
    /// A sign that a user is alive, or has left.
    Life(Life),
    /// An injected fault.
    Fault(Fault),
    /// Partitions without a quorum.
    LostPartitions(LostPartitions),
    /// The leader of a partition, as one node reports it.
    Role(ReportedLeader),
    /// What a node reports of a user after everything has come to rest.
    Read(FinalRead),
    /// A user's history after everything has come to rest.
    Pages(Pages),
    /// The resources that a node uses.
    Sample(Sample),
    /// Something about groups.
    Group(GroupRecord),
    /// Everything has come to rest: no client writes any more, and watchers had time to learn of all changes.
    Quiet {
        /// When this was the case.
        at: Micros,
    },
    /// Some records were left out because the history was full.
    Dropped {
        /// How many.
        count: usize,
    },
    /// A node behaved wrongly in a way that clients do not see.
    Finding {
        /// What happened.
        what: String,
    },
    /// The run itself failed to do something.
    Failure {
        /// What it failed to do.
        what: String,
    },
}
