//! Restarts and damaged data directories.

mod bad_start;
mod damaged_files;
mod disk_snapshots;
mod erasure;
mod restart;
