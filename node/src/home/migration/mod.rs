//! Brings the rows that earlier releases stored up to date.

pub(crate) mod conversion;
