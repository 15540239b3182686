//! The types that storage, transport and Raft share: log entries, votes and messages, and their encodings.

pub(crate) mod deletions;
pub(crate) mod envelope;
pub(crate) mod messages;
pub(crate) mod runtime;
pub(crate) mod types;
pub(crate) mod watch;
pub(crate) mod wire;
