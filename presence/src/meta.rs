//! Application data: a JSON object whose values are opaque.

use alloc::{boxed::Box, collections::BTreeMap, format, string::String, vec::Vec};
use bincode::{Decode, Encode};

/// A JSON object in compact form.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Meta(Box<str>);

impl Meta {
    /// The empty object.
    #[must_use]
    pub fn empty() -> Self {
        Self(Box::from("{}"))
    }

    /// Wraps an object in compact JSON that the caller has parsed. `None` when it is longer than `max` bytes or not an
    /// object.
    #[must_use]
    pub fn from_compact_json(json: String, max: usize) -> Option<Self> {
        (json.len() <= max && json.starts_with('{') && json.ends_with('}')).then(|| Self(json.into_boxed_str()))
    }

    /// The object as compact JSON.
    #[must_use]
    pub fn as_json(&self) -> &str {
        &self.0
    }

    /// Whether it has no members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.as_json() == "{}"
    }

    /// The top-level members, each as its key and its whole text. In compact JSON, equal keys have equal bytes.
    pub(crate) fn members(&self) -> Vec<(&str, &str)> {
        let (json, mut members) = (self.as_json(), Vec::new());
        let (mut depth, mut start, mut colon, mut in_string, mut is_escaped) = (0, 1, None, false, false);
        for (at, byte) in json.bytes().enumerate() {
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => in_string = !in_string,
                _ if in_string => {}
                b':' if depth == 1 => colon = Some(at),
                b',' | b'}' if depth == 1 => {
                    members.extend(colon.take().and_then(|colon| json.get(start..colon).zip(json.get(start..at))));
                    start = at + 1;
                }
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth -= 1,
                _ => {}
            }
        }
        members
    }

    /// The object of these members, sorted by key. Of several with the same key, the last one counts. `None` if it exceeds `max` bytes.
    pub(crate) fn from_members<'a>(members: impl IntoIterator<Item = (&'a str, &'a str)>, max: usize) -> Option<Self> {
        let mut by_key = BTreeMap::new();
        by_key.extend(members);
        Self::from_compact_json(format!("{{{}}}", Vec::from_iter(by_key.into_values()).join(",")), max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_top_level_punctuation_separates_members() {
        let parts = [r#""a\":,":"}\\""#, r#""b":[1,{"c":2}]"#, r#""é":{"d":"[","e":null}"#];
        let meta = Meta(format!("{{{}}}", parts.join(",")).into());
        assert_eq!(meta.members(), [(r#""a\":,""#, parts[0]), (r#""b""#, parts[1]), (r#""é""#, parts[2])]);
        assert_eq!(Meta::from_members(meta.members(), meta.0.len()).as_ref(), Some(&meta));
        assert_eq!(Meta::from_members(meta.members(), meta.0.len() - 1), None);
        assert!(Meta::empty().members().is_empty());
    }
}
