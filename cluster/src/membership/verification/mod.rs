//! Verifies each peer before Raft messages pass the [gate](crate::raft::gate).
//!
//! Raft assumes that a disk never goes back in time, which the restore of a snapshot breaks. So a node asks each peer for its
//! [evidence](message::Evidence), and [judges](judgment) it:
//!
//! | finding | consequence |
//! |---|---|
//! | the peer has seen this node further on | this node exits, unless it has already taken part in a group |
//! | this node has seen the peer further on | no message passes. If the peer has already taken part in a group, this node warns instead |
//! | the two have committed different entries | no message passes. The node that is outside the group's quorum exits |
//! | the peer belongs to [another cluster](foreign) | both warn |
//!
//! Each side asks for itself, so a response changes nothing on the node that gives it, apart from what it warns of.

mod foreign;
mod judgment;
mod local_copy;
pub(super) mod message;
mod verifier;

pub use foreign::ForeignPeer;
pub(crate) use local_copy::LocalCopy;
pub(crate) use message::Inquiry;
pub use verifier::PeerFindings;
pub(crate) use verifier::Verifier;
