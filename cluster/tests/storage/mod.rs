//! Durability, damage and maintenance of the stores.

mod compaction;
mod damage;
mod disk_failure;
mod erasing;
mod migration;
mod power_cut;
mod restart;
mod scrub;
mod torn_batches;
