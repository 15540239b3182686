//! Which nodes subscribe to the users and groups of a partition, and how committed changes reach them.

pub(crate) mod announcements;
pub mod fanout;
pub(crate) mod listing;
pub(crate) mod rows;
pub(crate) mod subscribe;
pub(crate) mod table;
pub(crate) mod views;
