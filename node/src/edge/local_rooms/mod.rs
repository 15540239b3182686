//! The state of rooms on this node: its own members, its copy of each list, and the members' users. Nothing here sends a request.

mod mirror;
pub(crate) mod room;
pub(crate) mod table;
pub(crate) mod tracked_users;
