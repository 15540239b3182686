//! Sessions, statuses and retention.

mod causes;
mod grace;
mod grace_sessions;
mod guests;
mod last_seen;
mod liveness;
mod quiet_hours;
mod races;
mod reports;
mod retention;
mod scheduled_statuses;
mod updates;
