//! Groups at a home: stored membership, and the member feed from which nodes build rosters.

mod feed;
mod members;
pub(crate) mod subscribers;
