//! Sessions and their owners.

mod attachments;
mod displacement;
mod fencing;
mod leases;
mod occupancy;
mod room_removals;
