//! Reads that need no connection: presences, profiles and the change feed.

mod change_feed;
mod presences;
