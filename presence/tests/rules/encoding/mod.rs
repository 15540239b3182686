//! Stored bytes.

pub(crate) mod golden_bytes;
mod random_bytes;
mod restored_bytes;
