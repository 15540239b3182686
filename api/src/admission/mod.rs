//! Decides when costly work may start, so that Raft, heartbeats and writes never wait long. See docs/decisions/0037-storms.md.
//!
//! A connection passes two stages under [one deadline](limits::DEADLINE_MS). `handshakes` holds it before its token is checked. The
//! service then passes it through the [`gate`], which knows its priority and its partition.

mod buckets;
pub mod bulk;
pub mod gate;
pub(crate) mod handshakes;
pub mod limits;
mod partition_runs;
mod partitions;
pub(crate) mod rates;
mod retry_schedule;
pub mod unclaimed;
pub(crate) mod uploads;
