//! The users of the large scenarios.

pub(crate) mod graph;
pub(crate) mod ids;
pub(crate) mod population;
