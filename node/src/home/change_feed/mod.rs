//! The users of a partition that have changed, for the change feed and for webhooks.

pub(crate) mod feed;
pub(crate) mod recent_changes;
