//! Recorded workloads, checked against the invariants.

mod injected_bugs;
mod injected_room_bugs;
mod under_faults;
