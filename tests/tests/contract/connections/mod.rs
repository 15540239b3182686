//! WebSockets and event streams.

mod change_feed;
mod connection_endings;
mod displacing;
mod events;
mod frames;
mod known_contacts;
mod own_setting;
mod resuming;
mod sockets;
mod streams;
mod watching;
mod websocket;

use super::{GRACE_MS, NODES, PING_MS, RARE_PINGS, brief, usual};
