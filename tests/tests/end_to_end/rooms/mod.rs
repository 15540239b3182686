//! Rooms during failures.

mod failover;
mod reads;
