//! What every layer uses: limits, clocks, tasks, group numbers and injected bugs.

pub mod atomic_file;
pub(crate) mod group_ids;
pub mod injected;
pub(crate) mod limits;
pub(crate) mod off_worker;
pub(crate) mod panics;
pub(crate) mod pressure;
pub(crate) mod random;
pub(crate) mod samples;
pub(crate) mod tasks;
pub(crate) mod time;
