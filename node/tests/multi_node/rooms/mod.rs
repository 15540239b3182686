//! Rooms across nodes.

pub(crate) mod fencing;
mod grace;
mod groups;
mod leaves;
mod members;
mod rejoins;
mod removals;
mod sign_off;
