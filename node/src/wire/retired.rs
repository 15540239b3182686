//! The placeholder for messages that no supported release sends.

use bincode::{Decode, Encode};

/// The content of a variant that only reserves its position, in an enum with derived tags. It has no value, so it never decodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Retired {}
