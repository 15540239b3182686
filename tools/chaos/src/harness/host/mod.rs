//! The facilities of the host that inject faults.

pub(crate) mod equipment;
pub(crate) mod network;
pub(super) mod system;
pub(crate) mod volume;
