//! Which nodes watch the users of a partition, and how committed changes reach them.

pub(crate) mod announcements;
pub mod fanout;
pub(crate) mod subscribe;
pub(crate) mod table;
