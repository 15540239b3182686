//! The handlers of all routes, with one file for each resource.

pub(crate) mod activity;
pub(crate) mod bans;
pub(crate) mod cluster;
pub(crate) mod cursor;
pub(crate) mod dnd;
pub(crate) mod export;
pub(crate) mod groups;
pub(crate) mod health;
pub(crate) mod lists;
pub(crate) mod metrics;
pub(crate) mod pages;
mod picture;
pub(crate) mod presence;
pub(crate) mod privacy;
pub(crate) mod profile;
pub(crate) mod rebalance;
pub(crate) mod rooms;
pub(crate) mod scheduled_statuses;
pub(crate) mod sessions;
pub(crate) mod status;
pub(crate) mod time_in_status;
pub(crate) mod users_by_status;
pub(crate) mod visibility;
