//! Service during faults, and recovery from them.

pub(crate) mod automatic_recovery;
pub(crate) mod majority_available;
pub(crate) mod minority_rejects_writes;
pub(crate) mod resources_released;
