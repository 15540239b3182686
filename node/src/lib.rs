//! A Rollcall node: the actors of its users, its connections, the messages between nodes, the presence service made of them, and the
//! commands that need these parts.

pub mod admin;
pub mod base;
pub mod edge;
pub mod home;
pub mod process;
pub mod requests;
pub mod routing;
pub mod time;
pub mod webhooks;
pub mod wire;
