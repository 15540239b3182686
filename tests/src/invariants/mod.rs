//! The guarantees that every history must keep. Each has a file that is named after its sentence.
//!
//! Checkers are pure functions from a [`History`] to a [`Verdict`]. The tests of each show that it accepts a correct history and catches
//! every way to break its guarantee. [`check`] runs all of them, and those in `groups` if the run had groups.
//!
//! Rooms have a history of their own, a [`RoomHistory`]; [`check_rooms`] runs its checkers.

mod availability;
mod groups;
mod history_entries;
#[cfg(test)]
pub(crate) mod room_sample;
mod rooms;
pub mod sample;
mod sessions;
mod summary;
mod validity;
mod verdict;
mod watchers;
mod watches;
mod writes;

pub use availability::automatic_recovery::automatic_recovery;
pub use availability::majority_available::majority_available;
pub use availability::minority_rejects_writes::minority_rejects_writes;
pub use availability::resources_released::resources_released;
pub use rooms::exit_once::exit_once;
pub use rooms::no_false_exit::no_false_exit;
pub use rooms::room_convergence::room_convergence;
pub use sessions::no_false_offline::no_false_offline;
pub use sessions::no_ghosts::no_ghosts;
pub use sessions::offline_once::offline_once;
pub use summary::{Finding, Summary, check};
pub use validity::validity;
pub use verdict::{Verdict, Violation};
pub use watchers::convergence::convergence;
pub use watchers::gapless_snapshots::gapless_snapshots;
pub use watchers::lasting_revocation::lasting_revocation;
pub use watchers::monotonic_versions::monotonic_versions;
pub use writes::durability::durability;
pub use writes::exactly_once_history::exactly_once_history;
pub use writes::fresh_reads::fresh_reads;
pub use writes::linearizability::linearizability;
pub use writes::no_phantom_values::no_phantom_values;
pub use writes::no_rollback::no_rollback;
pub use writes::single_leader::single_leader;

use crate::history::{History, RoomHistory};

/// All checkers, in the order of the table.
pub const CHECKERS: &[fn(&History) -> Verdict] = &[
    durability,
    exactly_once_history,
    no_phantom_values,
    no_rollback,
    monotonic_versions,
    gapless_snapshots,
    lasting_revocation,
    fresh_reads,
    linearizability,
    single_leader,
    offline_once,
    no_false_offline,
    no_ghosts,
    convergence,
    minority_rejects_writes,
    resources_released,
    majority_available,
    automatic_recovery,
];

/// Checks what the members of rooms were shown.
#[must_use]
pub fn check_rooms(history: &RoomHistory) -> Summary {
    let checkers = [room_convergence, no_false_exit, exit_once];
    let verdicts = checkers.iter().map(|check| check(history)).collect();
    Summary { verdicts, findings: Vec::new(), invalid: Vec::new() }
}
