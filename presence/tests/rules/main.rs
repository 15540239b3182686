//! Tests the rules of presence with random histories. Each module checks one invariant, through the public API alone.
//!
//! A history is a list of [`Step`](step::Step)s, which proptest shrinks. A [`World`](world::World) stores what the outcomes
//! say, as a replica does. So a test notices if an outcome leaves something out.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod deletion;
mod encoding;
mod groups;
mod guests;
mod idempotency;
mod lists;
mod merging;
mod placement;
mod replicas;
mod restoring;
mod restrictions;
mod sessions;
mod status;
mod step;
mod time_correction;
mod webhook;
mod world;
