//! Calls that need no connection: presences, profiles, activity, visibility, group members and the change feed.

pub(crate) mod activity;
pub(crate) mod change_feed;
mod member_scan;
pub(crate) mod membership;
pub(crate) mod presences;
pub(crate) mod visibility;
