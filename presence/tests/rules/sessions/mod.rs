//! Sessions and their owners.

mod attachments;
mod fencing;
mod leases;
mod occupancy;
mod room_removals;
