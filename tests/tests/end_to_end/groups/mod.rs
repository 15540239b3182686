//! Group membership and rosters.

mod failover;
mod membership;
