//! Reads that need no connection: presences, profiles, activity, visibility and the change feed.

pub(crate) mod activity;
pub(crate) mod change_feed;
pub(crate) mod presences;
pub(crate) mod visibility;
