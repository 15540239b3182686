//! Converts data directories of earlier releases at the start. Nothing here runs on a directory of the current format.
//!
//! Old log entries and rows need no conversion: every replica reads them, and applies them by the rules of their protocol version.

pub(crate) mod single_store;
