//! The scenarios in which disks are lost or go back in time, and the check that acknowledged writes survive them.

mod blocks;
pub(crate) mod repairs;
pub(crate) mod resizes;
pub(crate) mod reverts;
