//! The tests of watches, rooms and rosters once more, with each user's connection as a stream of a gateway.

#![allow(clippy::duplicate_mod, reason = "the same tests run on other stages")]

#[path = "connections/known_contacts.rs"]
mod known_contacts;
#[path = "connections/own_setting.rs"]
mod own_setting;
#[path = "rooms/lists.rs"]
mod room_lists;
#[path = "rooms/members.rs"]
mod room_members;
#[path = "rosters/mod.rs"]
mod rosters;
#[path = "connections/watching.rs"]
mod watching;

use super::{FOLLOWED_MAX, NODES, RARE_PINGS, ROSTER_MAX};
use rollcall_tests::Stage;
use std::sync::OnceLock;

fn usual() -> &'static Stage {
    static STAGE: OnceLock<Stage> = OnceLock::new();
    STAGE.get_or_init(|| super::usual().through_gateways())
}

fn brief() -> &'static Stage {
    static STAGE: OnceLock<Stage> = OnceLock::new();
    STAGE.get_or_init(|| super::brief().through_gateways())
}

fn open() -> &'static Stage {
    static STAGE: OnceLock<Stage> = OnceLock::new();
    STAGE.get_or_init(|| super::open().through_gateways())
}

fn with_rosters() -> &'static Stage {
    static STAGE: OnceLock<Stage> = OnceLock::new();
    STAGE.get_or_init(|| super::with_rosters().through_gateways())
}
