//! Restarts and damaged data directories.

mod bad_start;
mod damaged_files;
mod restart;
