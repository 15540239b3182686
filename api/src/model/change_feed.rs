//! The change feed (`watch=all`): where a client starts, and the updates that it receives. See docs/reference/sse.md.

use super::wire::EncodedPresence;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rollcall_presence::{UnixMs, codec};
use std::sync::Arc;

/// How long a client can resume from a position, ms. Deletions are not retained for longer.
const RESUMABLE_FOR_MS: u64 = 86_400_000;
/// The prefix of an event id that encodes a position. No other event id has it.
const PREFIX: &str = "all.";
/// The longest encoded position that is parsed, bytes: 1,024 partitions with ten bytes each, in base64.
const TEXT_MAX_BYTES: usize = 16 * 1_024;

/// A position in the change feed, from which a client can resume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedPosition {
    /// The time at which the client was at this position.
    pub at: UnixMs,
    /// Identifies the cluster. A position is valid only in its own cluster.
    pub cluster: u64,
    /// One revision for each partition. The client has received all changes up to it.
    pub revisions: Vec<u64>,
}

impl FeedPosition {
    /// The text of an event id.
    #[must_use]
    pub fn to_text(&self) -> String {
        let bytes = codec::encode(&(self.at, self.cluster, &self.revisions));
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Parses an event id; `None` if it does not encode a position.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let encoded = text.strip_prefix(PREFIX).filter(|encoded| encoded.len() <= TEXT_MAX_BYTES)?;
        let (at, cluster, revisions) = codec::decode(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?;
        Some(Self { at, cluster, revisions })
    }

    /// Whether a client can resume from this position.
    pub fn is_resumable(&self, now: UnixMs, cluster: u64, partitions: usize) -> bool {
        let age_ms = now.saturating_sub(self.at);
        age_ms < RESUMABLE_FOR_MS && self.cluster == cluster && self.revisions.len() == partitions
    }
}

/// Where a client starts in the change feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedStart {
    /// Now: the client gets only new changes.
    Now,
    /// The start: the client first gets every user who is not offline or shows a text.
    Start,
    /// The position at which the client stopped.
    Position(FeedPosition),
}

/// An update from the change feed.
#[derive(Debug, Clone)]
pub struct FeedUpdate {
    /// Whether the client must discard its state. It then gets every user who is not offline or shows a text.
    pub is_reset: bool,
    /// The latest presence of each user that changed.
    pub presences: Vec<Arc<EncodedPresence>>,
    /// The client's position after these changes.
    pub position: Arc<FeedPosition>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_round_trips_and_is_resumable_for_a_day_in_the_same_cluster() {
        let position = FeedPosition { at: 1_790_000_000_000, cluster: u64::MAX, revisions: vec![0, 7, u64::MAX] };
        assert_eq!(FeedPosition::parse(&position.to_text()).as_ref(), Some(&position));
        for other in [
            "",
            "all.",
            "all.!",
            "00000000000000ff-7",
            &position.to_text()[..20],
            &format!("all.{}", "A".repeat(20_000)),
        ] {
            assert_eq!(FeedPosition::parse(other), None, "{other:.40}");
        }
        assert!(position.is_resumable(position.at + RESUMABLE_FOR_MS - 1, u64::MAX, 3));
        assert!(!position.is_resumable(position.at + RESUMABLE_FOR_MS, u64::MAX, 3));
        assert!(!position.is_resumable(position.at, 1, 3) && !position.is_resumable(position.at, u64::MAX, 4));
    }
}
