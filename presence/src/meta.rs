//! Application data: a JSON object whose values are opaque.

use alloc::{boxed::Box, collections::BTreeMap, format, string::String, vec::Vec};
use bincode::{
    Decode, Encode,
    de::{Decoder, read::Reader as _},
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use core::fmt;

const EMPTY: &str = "{}";

/// A JSON object in compact form. The empty object, which most users have, is `None` and needs no allocation.
#[derive(Clone, PartialEq, Eq)]
pub struct Meta(Option<Box<str>>);

impl Meta {
    /// The empty object.
    #[must_use]
    pub fn empty() -> Self {
        Self(None)
    }

    fn new(json: Box<str>) -> Self {
        Self(Some(json).filter(|json| &**json != EMPTY))
    }

    /// Wraps an object in compact JSON that the caller has parsed. `None` when it is longer than `max` bytes or not an
    /// object.
    #[must_use]
    pub fn from_compact_json(json: String, max: usize) -> Option<Self> {
        (json.len() <= max && json.starts_with('{') && json.ends_with('}')).then(|| Self::new(json.into()))
    }

    /// The object as compact JSON.
    #[must_use]
    pub fn as_json(&self) -> &str {
        self.0.as_deref().unwrap_or(EMPTY)
    }

    /// Whether it has no members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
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

impl fmt::Debug for Meta {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Meta").field(&self.as_json()).finish()
    }
}

impl Encode for Meta {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.as_json().encode(encoder)
    }
}

impl<C> Decode<C> for Meta {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        const ENCODED_EMPTY: &[u8] = b"\x02{}";
        if decoder.reader().peek_read(ENCODED_EMPTY.len()) == Some(ENCODED_EMPTY) {
            decoder.reader().consume(ENCODED_EMPTY.len());
            return Ok(Self::empty());
        }
        Decode::decode(decoder).map(Self::new)
    }
}
bincode::impl_borrow_decode!(Meta);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_encoded_as_its_text() {
        for json in ["{}", r#"{"a":{}}"#] {
            let meta = Meta::from_compact_json(json.into(), 99).unwrap();
            let bytes = crate::codec::encode(&(&meta, 7_u8));
            assert_eq!(bytes, crate::codec::encode(&(json, 7_u8)));
            assert_eq!((meta.as_json(), meta == Meta::empty()), (json, json == "{}"));
            assert_eq!(crate::codec::decode(&bytes), Ok((meta, 7_u8)));
        }
    }

    #[test]
    fn only_top_level_punctuation_separates_members() {
        let parts = [r#""a\":,":"}\\""#, r#""b":[1,{"c":2}]"#, r#""é":{"d":"[","e":null}"#];
        let meta = Meta::new(format!("{{{}}}", parts.join(",")).into());
        assert_eq!(meta.members(), [(r#""a\":,""#, parts[0]), (r#""b""#, parts[1]), (r#""é""#, parts[2])]);
        assert_eq!(Meta::from_members(meta.members(), meta.as_json().len()).as_ref(), Some(&meta));
        assert_eq!(Meta::from_members(meta.members(), meta.as_json().len() - 1), None);
        assert!(Meta::empty().members().is_empty());
    }
}
