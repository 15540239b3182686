//! The store: a sled database behind a WAL, the one thread that writes to it, and the checks at a start.
//!
//! What was acknowledged survives a power cut. If acknowledged data is lost anyway, the next start notices. The store knows nothing of Raft
//! but the stored forms of its data.

pub(crate) mod checks;
pub(crate) mod compaction;
pub mod disk;
pub(crate) mod envelope;
mod journal;
pub(crate) mod journaled;
pub(crate) mod key;
pub(crate) mod ledger;
pub(crate) mod lock;
mod merged_scan;
pub(crate) mod opening;
mod paced;
mod round_clock;
mod rounds;
mod uncached;
pub(crate) mod watched_disk;
pub(crate) mod watermark;
pub(crate) mod work;
pub(crate) mod writer;
