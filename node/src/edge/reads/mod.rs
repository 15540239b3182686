//! Reads that need no connection: presences, profiles and the change feed.

pub(crate) mod change_feed;
pub(crate) mod presences;
