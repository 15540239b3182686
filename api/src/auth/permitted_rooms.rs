//! The claim `rooms`: which rooms the user of a token may join.

use rollcall_config::room_patterns::{PatternError, RoomPattern};
use rollcall_presence::RoomId;
use serde_json::Value;
use std::sync::Arc;

/// A claim may always have this many entries, and up to `limits.rooms` if that is more.
const ENTRIES_ALWAYS_ALLOWED: usize = 50;

/// The rule that a `rooms` claim breaks. Such a claim permits no room. Entries are counted from 1, and their values are never shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RoomsClaimError {
    /// The claim is not an array, or not valid JSON.
    #[error("it must be an array of strings")]
    NotAnArray,
    /// The claim has too many entries.
    #[error(
        "it has {entries} entries and may have at most {limit}: use a prefix such as \"chat-*\", or raise limits.rooms"
    )]
    TooManyEntries {
        /// The number of entries in the claim.
        entries: usize,
        /// The largest number allowed.
        limit: usize,
    },
    /// An entry is not a string.
    #[error("entry {0} must be a string")]
    NotAString(usize),
    /// An entry uses `*` incorrectly.
    #[error("entry {0} is not a valid pattern: use * alone, or after a room id prefix that ends in one of : - . _")]
    InvalidPattern(usize),
    /// An entry is not a room id.
    #[error("entry {0} is not a valid room id: it {1}")]
    InvalidRoom(usize, &'static str),
}

/// Parses the entry at `position`, counted from 1.
fn parse_entry(entry: &Value, position: usize) -> Result<RoomPattern, RoomsClaimError> {
    RoomPattern::parse(entry.as_str().ok_or(RoomsClaimError::NotAString(position))?).map_err(|error| match error {
        PatternError::Wildcard => RoomsClaimError::InvalidPattern(position),
        PatternError::Room(rule) => RoomsClaimError::InvalidRoom(position, rule),
    })
}

/// Checks that a `rooms` claim with these entries is valid on a node whose `limits.rooms` is `rooms_limit`.
///
/// # Errors
/// The first rule that the claim would break.
pub fn check_rooms_claim(entries: &[String], rooms_limit: u32) -> Result<(), RoomsClaimError> {
    PermittedRooms::parse(&Value::from(entries), rooms_limit).map(drop)
}

/// The rooms that a token names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum PermittedRooms {
    /// The token has no `rooms` claim.
    #[default]
    Absent,
    /// The settings let no claim grant rooms.
    Disabled,
    Patterns(Arc<[RoomPattern]>),
    /// The claim is invalid. It counts as absent, so it is never a reason to reject the token.
    Invalid(RoomsClaimError),
}

impl PermittedRooms {
    /// Parses the claim. `rooms_limit` is `limits.rooms`.
    pub(crate) fn parse(claim: &Value, rooms_limit: u32) -> Result<Self, RoomsClaimError> {
        let entries = claim.as_array().ok_or(RoomsClaimError::NotAnArray)?;
        let limit = ENTRIES_ALWAYS_ALLOWED.max(rooms_limit as usize);
        if entries.len() > limit {
            return Err(RoomsClaimError::TooManyEntries { entries: entries.len(), limit });
        }
        let patterns = entries.iter().zip(1..).map(|(entry, position)| parse_entry(entry, position));
        patterns.collect::<Result<_, _>>().map(Self::Patterns)
    }

    /// Whether one of the patterns fits.
    pub(crate) fn has(&self, room: &RoomId) -> bool {
        matches!(self, Self::Patterns(patterns) if patterns.iter().any(|pattern| pattern.matches(room)))
    }

    /// The detail of the `forbidden` error for a room that is not permitted.
    pub(crate) fn forbidden_detail(&self, room: &RoomId) -> String {
        match self {
            Self::Invalid(error) => {
                format!("the token does not permit the room {room}, because its rooms claim is ignored: {error}")
            }
            Self::Disabled => format!(
                "the token does not permit the room {room}: its key or provider has no rooms_claim, so set one, or add the room to `rooms` there"
            ),
            Self::Absent | Self::Patterns(_) => format!(
                "the token does not permit the room {room}: add it to the token's rooms claim, such as \
                 [\"chat-42\"] or [\"chat-*\"]"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn permits(claim: &Value, room: &str) -> bool {
        PermittedRooms::parse(claim, 1).unwrap().has(&RoomId::new(room).unwrap())
    }

    #[test]
    fn a_pattern_is_a_room_a_prefix_or_everything() {
        let some = json!(["chat-42", "match-*", "doc:*"]);
        for room in ["chat-42", "match-7", "match-", "doc:a:b"] {
            assert!(permits(&some, room), "{room}");
        }
        for room in ["chat-43", "chat-421", "matches", "doc"] {
            assert!(!permits(&some, room), "{room}");
        }
        assert!(permits(&json!(["*"]), "anything"));
    }

    #[test]
    fn an_invalid_claim_names_the_rule_but_not_the_value() {
        for (claim, rule) in [
            (json!("secret"), "it must be an array of strings"),
            (json!({ "secret": true }), "it must be an array of strings"),
            (json!(["room-1", 7]), "entry 2 must be a string"),
            (json!(["room-1", "room-2", "secret*"]), "entry 3 is not a valid pattern"),
            (json!(["secret-*-1"]), "entry 1 is not a valid pattern"),
            (json!([format!("{}-*", "x".repeat(127))]), "entry 1 is not a valid pattern"),
            (json!(["room-1", "secret room"]), "entry 2 is not a valid room id: it must be 1 to 128 bytes"),
            (json!([""]), "entry 1 is not a valid room id"),
        ] {
            let error = PermittedRooms::parse(&claim, 1).unwrap_err().to_string();
            assert!(error.starts_with(rule) && !error.contains("secret"), "{claim}: {error}");
        }
    }

    #[test]
    fn a_claim_may_have_fifty_entries_or_as_many_as_the_rooms_limit() {
        let check = |entries: usize, rooms_limit| check_rooms_claim(&vec!["lobby".to_owned(); entries], rooms_limit);
        for (rooms_limit, limit) in [(1, 50), (50, 50), (100, 100), (300, 300)] {
            assert_eq!(check(limit, rooms_limit), Ok(()));
            assert_eq!(
                check(limit + 1, rooms_limit),
                Err(RoomsClaimError::TooManyEntries { entries: limit + 1, limit })
            );
        }
    }
}
