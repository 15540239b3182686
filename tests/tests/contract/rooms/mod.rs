//! Rooms.

mod lists;
mod members;
mod rejoining;

use super::{NODES, RARE_PINGS, brief, open, usual};
