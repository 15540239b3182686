//! Stored bytes.

pub(crate) mod golden_bytes;
mod oldest_tags;
mod random_bytes;
mod restored_bytes;
