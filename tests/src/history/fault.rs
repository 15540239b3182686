//! Injected faults, and the kinds that checkers draw conclusions from.

use super::Micros;
use rollcall_presence::{UserId, partition_of};
use serde::{Deserialize, Serialize};

/// Nodes were killed without warning. Ends when they are started again.
pub const KILL: &str = "kill";
/// A node was paused with SIGSTOP. Ends when it continues.
pub const PAUSE: &str = "pause";
/// A node was stopped and started again as part of a rolling restart. Ends when the cluster is whole.
pub const RESTART: &str = "restart";
/// These nodes were cut off from all others in both directions. Ends when the links are restored.
pub const CUT_OFF: &str = "cut_off";
/// Every node was cut off from every other in both directions. Ends when the links are restored.
pub const CUT_ALL: &str = "cut_all";
/// Cuts of single links left the placement group without a majority. It accompanies the fault that cut them, and names no nodes.
pub const NO_QUORUM: &str = "no_quorum";

/// A fault that was injected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// [`KILL`], [`PAUSE`], [`RESTART`], [`CUT_OFF`], [`CUT_ALL`] or the name of another fault.
    pub kind: String,
    /// The nodes that had the fault. For a cut these are the smaller side.
    pub nodes: Vec<String>,
    /// When the fault had taken effect.
    pub start: Micros,
    /// When its end began, or `None` if it never ended.
    pub end: Option<Micros>,
}

impl Fault {
    /// Whether `node` had this fault at `at`, or until at most `after` before it.
    #[must_use]
    pub fn befalls(&self, node: &str, at: Micros, after: Micros) -> bool {
        let over = self.end.map_or(Micros::MAX, |end| end.saturating_add(after));
        self.start <= at && at <= over && self.nodes.iter().any(|n| n == node)
    }
}

/// Cuts of single links left some partitions without a majority. It accompanies the fault that cut them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostPartitions {
    /// For each partition of the cluster, whether it was one of them.
    pub is_lost: Vec<bool>,
    /// When the links were cut.
    pub start: Micros,
    /// When they were restored.
    pub end: Micros,
}

impl LostPartitions {
    /// Whether the partition of `user` was lost.
    #[must_use]
    pub fn affects(&self, user: &str) -> bool {
        UserId::new(user).is_ok_and(|user| self.is_lost[usize::from(partition_of(&user, self.is_lost.len() as u16).0)])
    }
}
