//! Tests the rules of presence with random histories. Each module checks one invariant, through the public API alone.
//!
//! A history is a list of [`Step`](step::Step)s, which proptest shrinks. A [`World`](world::World) stores what the outcomes
//! say, as a replica does. So a test notices if an outcome leaves something out.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod attachments;
mod awaited_restore;
mod cluster_events;
mod deletion;
mod dnd;
mod expiry;
mod fencing;
mod golden_bytes;
mod groups;
mod guests;
mod history;
mod idempotency;
mod invisibility;
mod leases;
mod lists;
mod occupancy;
mod offline_texts;
mod placement_balance;
mod placement_bytes;
mod placement_commands;
mod placement_histories;
mod placement_world;
mod public_presence;
mod random_bytes;
mod replicas;
mod replication;
mod restored_bytes;
mod restoring;
mod restrictions;
mod step;
mod time_correction;
mod webhook;
mod world;
mod zones;
