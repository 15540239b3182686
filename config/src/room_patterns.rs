//! Room patterns: the entries of a token's `rooms` claim, and those that the settings give to all users of a key.

use rollcall_presence::{GroupId, RoomId};

/// What a prefix must end with, so that `match-*` does not permit `matches`.
const PREFIX_ENDS: [char; 4] = [':', '-', '.', '_'];
/// The placeholder for each of a user's groups.
const GROUP: &str = "{group}";
/// The maximum number of patterns of a key or a webhook. Each `join` is compared with all of them.
pub(crate) const PATTERNS_MAX: usize = 100;

/// Why a text is not a [`RoomPattern`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// It uses `*` incorrectly.
    #[error("is not a valid pattern: use * alone, or after a room id prefix that ends in one of : - . _")]
    Wildcard,
    /// It has no `*` and breaks this rule of room ids.
    #[error("is not a valid room id: it {0}")]
    Room(&'static str),
}

/// A set of rooms.
#[derive(Debug, PartialEq, Eq)]
pub enum RoomPattern {
    /// `*`
    Any,
    /// `chat-42`
    One(RoomId),
    /// `chat-*`
    StartsWith(Box<str>),
}

impl RoomPattern {
    /// Parses a pattern without `{group}`.
    ///
    /// # Errors
    /// The rule that `text` breaks.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        if !text.contains('*') {
            return RoomId::new(text).map(Self::One).map_err(|e| PatternError::Room(e.rule));
        }
        if text == "*" {
            return Ok(Self::Any);
        }
        // With one more character, the prefix must be a room.
        let is_prefix = |prefix: &&str| prefix.ends_with(PREFIX_ENDS) && RoomId::new(&format!("{prefix}x")).is_ok();
        let prefix = text.strip_suffix('*').filter(is_prefix).ok_or(PatternError::Wildcard)?;
        Ok(Self::StartsWith(prefix.into()))
    }

    /// Whether `room` is in the set.
    pub fn matches(&self, room: &RoomId) -> bool {
        match self {
            Self::Any => true,
            Self::One(one) => one == room,
            Self::StartsWith(prefix) => room.starts_with(&**prefix),
        }
    }
}

/// The rooms that all users of a key or a provider may join.
///
/// `{group}` comes after the same text in every pattern and is followed by `:`, which no group id contains. A room id therefore names
/// at most one group.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct KeyRooms {
    plain: Vec<RoomPattern>,
    /// The text before `{group}`, if any pattern has it.
    before_group: Option<String>,
    /// The text after `{group}:` in each such pattern. It may end in `*`.
    after_group: Vec<String>,
}

impl KeyRooms {
    /// Parses a `rooms` setting.
    ///
    /// # Errors
    /// The first rule that it breaks, as text that follows the name of the setting.
    pub fn parse(patterns: &[String]) -> Result<Self, String> {
        if patterns.len() > PATTERNS_MAX {
            return Err(format!(" has {} entries, but must have at most {PATTERNS_MAX}", patterns.len()));
        }
        let mut rooms = Self::default();
        for (i, pattern) in patterns.iter().enumerate() {
            rooms.add(pattern).map_err(|rule| format!("[{i}] ({pattern:?}) {rule}"))?;
        }
        Ok(rooms)
    }

    fn add(&mut self, pattern: &str) -> Result<(), String> {
        let Some((before, after)) = pattern.split_once(GROUP) else {
            self.plain.push(RoomPattern::parse(pattern).map_err(|error| error.to_string())?);
            return Ok(());
        };
        if after.contains(GROUP) {
            return Err(format!("must contain {GROUP} only once"));
        }
        let Some(after) = after.strip_prefix(':') else {
            return Err(format!("must have a colon after {GROUP}, such as \"{GROUP}:*\""));
        };
        RoomPattern::parse(&format!("{before}g:{after}")).map_err(|error| error.to_string())?;
        let first = self.before_group.get_or_insert_with(|| before.to_owned());
        if first.as_str() != before {
            return Err(format!("must have the same text before {GROUP} as the patterns before it ({first:?})"));
        }
        self.after_group.push(after.to_owned());
        Ok(())
    }

    pub(crate) fn before_group(&self) -> Option<&str> {
        self.before_group.as_deref()
    }

    /// Whether a pattern without `{group}` permits `room`.
    #[must_use]
    pub fn permits(&self, room: &RoomId) -> bool {
        self.plain.iter().any(|pattern| pattern.matches(room))
    }

    /// The group whose members a pattern with `{group}` permits in `room`.
    pub fn group_for(&self, room: &RoomId) -> Option<GroupId> {
        let (group, rest) = room.strip_prefix(self.before_group()?)?.split_once(':')?;
        let matches = |after: &str| after.strip_suffix('*').map_or(rest == after, |prefix| rest.starts_with(prefix));
        if self.after_group.iter().any(|after| matches(after)) { GroupId::new(group).ok() } else { None }
    }

    /// Whether every pattern of `other` is also one of these.
    pub fn includes(&self, other: &Self) -> bool {
        other.plain.iter().all(|pattern| self.plain.contains(pattern))
            && other.after_group.iter().all(|after| self.after_group.contains(after))
            && (other.before_group.is_none() || other.before_group == self.before_group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(patterns: &[&str]) -> Result<KeyRooms, String> {
        KeyRooms::parse(&patterns.iter().map(|pattern| (*pattern).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn a_room_names_at_most_one_group() {
        let rooms = parse(&["lobby", "ws-{group}:open:*", "ws-{group}:general"]).unwrap();
        let group = |room| rooms.group_for(&RoomId::new(room).unwrap()).map(|group| group.to_string());
        for room in ["ws-acme:open:1", "ws-acme:open:", "ws-acme:general", "ws-acme:open:other:general"] {
            assert_eq!(group(room).as_deref(), Some("acme"), "{room}");
            assert!(!rooms.permits(&RoomId::new(room).unwrap()), "{room} needs a membership");
        }
        for room in ["lobby", "acme:general", "ws-acme", "ws-acme:general2", "ws-acme:x:open:1", "ws-:general"] {
            assert_eq!(group(room), None, "{room}");
        }
        assert!(rooms.permits(&RoomId::new("lobby").unwrap()));
    }

    #[test]
    fn an_error_names_the_pattern_and_the_rule() {
        for (patterns, error) in [
            (&["{group}-*"][..], "[0] (\"{group}-*\") must have a colon after {group}"),
            (&["{group}"], "must have a colon"),
            (&["{group}:{group}:*"], "only once"),
            (&["{group}:*", "ws-{group}:*"], "[1] (\"ws-{group}:*\") must have the same text before {group}"),
            (&["*{group}:a"], "is not a valid pattern"),
            (&["{group}:open*"], "is not a valid pattern"),
            (&["{user}:a"], "is not a valid room id"),
            (&["lobby"; PATTERNS_MAX + 1], "at most 100"),
        ] {
            let found = parse(patterns).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }

    #[test]
    fn patterns_include_those_that_they_extend() {
        let includes = |new: &[&str], old: &[&str]| parse(new).unwrap().includes(&parse(old).unwrap());
        assert!(includes(&["a", "{group}:*"], &[]) && includes(&["a", "{group}:*", "b"], &["{group}:*", "a"]));
        assert!(!includes(&["a"], &["a", "b"]) && !includes(&["{group}:a"], &["{group}:b"]));
        assert!(!includes(&["x-{group}:a"], &["{group}:a"]));
    }
}
