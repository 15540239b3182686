//! The stores: sled behind a WAL for the Raft logs, fjall for the checkpoints of the states, a writer for each, and the checks at a start.
//!
//! What was acknowledged survives a power cut. If acknowledged data is lost anyway, the next start notices. The store knows nothing of Raft
//! but the stored forms of its data.

mod batch_clock;
mod batch_spacing;
pub(crate) mod batch_writer;
mod checkpoint_row;
mod checkpointer;
pub(crate) mod checks;
pub(crate) mod compaction;
pub(crate) mod copy_markers;
pub(crate) mod data_dir;
mod delete_pacer;
pub(crate) mod disk;
pub(crate) mod erasure;
mod files;
pub(crate) mod fjall_disk;
mod fjall_error;
mod inbox;
pub(crate) mod key;
pub(crate) mod layout;
pub(crate) mod lineage;
pub(crate) mod lock;
pub(crate) mod log_rebuild;
mod merge_size;
pub(crate) mod merged_scan;
pub(crate) mod metadata;
pub(crate) mod paced;
pub(crate) mod packed_disk;
mod page_cache;
mod queue;
mod range_deletes;
mod read_sync;
pub(crate) mod replacement;
pub(crate) mod reserve;
pub(crate) mod rewrite;
pub(crate) mod rewrite_error;
mod sled_damage;
pub(crate) mod sled_disk;
pub(crate) mod space;
pub(crate) mod start_error;
mod sync_times;
mod undo;
mod wal;
mod wal_budget;
pub(crate) mod wal_disk;
pub(crate) mod watched_disk;
pub(crate) mod watermark;
pub(crate) mod work;
mod writeback;
pub(crate) mod writer;
