//! The store: a sled database behind a WAL, the one thread that writes to it, and the checks at a start.
//!
//! What was acknowledged survives a power cut. If acknowledged data is lost anyway, the next start notices. The store knows nothing of Raft
//! but the stored forms of its data.

mod batch_clock;
pub(crate) mod batch_writer;
mod bulk_load;
pub(crate) mod checks;
pub(crate) mod compaction;
pub(crate) mod data_dir;
pub mod disk;
pub(crate) mod envelope;
pub(crate) mod key;
pub(crate) mod lock;
mod merged_scan;
pub(crate) mod metadata;
pub(crate) mod paced;
mod page_cache;
mod read_sync;
pub(crate) mod space;
pub(crate) mod start_error;
mod wal;
mod wal_budget;
pub(crate) mod wal_disk;
pub(crate) mod watched_disk;
pub(crate) mod watermark;
pub(crate) mod work;
pub(crate) mod writer;
