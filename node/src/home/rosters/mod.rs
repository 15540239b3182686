//! Groups at a home: stored membership, and the member feed from which nodes build rosters.

pub(crate) mod feed;
pub(crate) mod subscribers;
