//! A Rollcall node: the actors of its users, its connections, the messages between nodes, the presence service made of them, and the
//! commands that need these parts.

pub mod admin;
mod backups;
pub mod bounds;
pub mod clock;
mod cluster_settings;
mod disk_space;
pub mod home;
mod home_sync;
pub mod lane;
pub mod lifecycle;
pub mod messages;
mod node;
pub mod peers;
pub mod planted;
pub mod program;
mod recent_figures;
mod report;
mod routing;
pub mod service;
mod sockets;
pub mod status;
mod token;
mod webhooks;
