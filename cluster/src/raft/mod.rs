//! openraft, adapted to the store and the state of this crate.

mod append_pieces;
mod append_stream;
pub(crate) mod commit_point;
pub(crate) mod erasure;
pub(crate) mod gate;
pub(crate) mod gate_state;
pub(crate) mod incoming_snapshot;
pub(crate) mod link;
pub(crate) mod log;
mod log_sizes;
pub(crate) mod machine;
pub(crate) mod observer;
pub(crate) mod placement_watch;
pub(crate) mod read_lease;
pub(crate) mod snapshot_transfers;
#[cfg(test)]
pub(crate) mod storage_suite;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod writer_guard;
