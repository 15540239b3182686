//! Removes deleted data from the files of a running node.
//!
//! Removing a row leaves its bytes in the WAL, in sled's file, and in fjall's journal and tables. An erasure rewrites them all. A kill or a
//! power cut at any point loses nothing, and the erasure is repeated after the start.

pub(super) mod fjall_files;
mod free_space;
pub(crate) mod pending;
pub(super) mod sled_copy;
pub(crate) mod step;
#[cfg(test)]
mod tests;
