//! Checks free-form JSON objects of clients and compacts them.
//!
//! Members keep their order, and numbers keep their digits. Whitespace and needless escapes are removed, so that a
//! client that escapes more than necessary does not reach the size limit earlier.

use super::truncated_char::{CUT, is_truncated_char};
use rollcall_presence::Meta;
use serde_json::Value;

/// The deepest nesting that is accepted. Other clients must parse the object inside a frame, and common parsers stop at
/// 128 levels.
const DEPTH_MAX: usize = 100;

/// Why an object is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MetaError {
    #[error("must be a JSON object nested at most {DEPTH_MAX} levels deep, with numbers that fit in 64 bits")]
    NotAnObject,
    #[error("{CUT}")]
    TruncatedChar,
    #[error("must be at most {0} bytes as compact JSON")]
    TooLong(usize),
}

/// Compacts the object in `json`. The result has at most `max` bytes.
pub(crate) fn compact(json: &str, max: usize) -> Result<Meta, MetaError> {
    // This parse only checks the input: it rejects deep nesting, lone surrogates and numbers that no client could read.
    match serde_json::from_str::<Value>(json) {
        Ok(Value::Object(_)) => {}
        Err(error) if is_truncated_char(&error) => return Err(MetaError::TruncatedChar),
        _ => return Err(MetaError::NotAnObject),
    }
    let mut out = String::with_capacity(json.len().min(max));
    let mut depth = 0;
    let mut rest = json;
    while let Some(at) = rest.find(|c: char| matches!(c, '"' | '{' | '[' | '}' | ']') || c.is_ascii_whitespace()) {
        out.push_str(&rest[..at]);
        let from = &rest[at..];
        let taken = match from.as_bytes()[0] {
            b'"' => string(from, &mut out).ok_or(MetaError::NotAnObject)?,
            mark => {
                match mark {
                    b'{' | b'[' => depth += 1,
                    b'}' | b']' => depth -= 1,
                    _ => {}
                }
                if !mark.is_ascii_whitespace() {
                    out.push(char::from(mark));
                }
                1
            }
        };
        if depth > DEPTH_MAX {
            return Err(MetaError::NotAnObject);
        }
        rest = &from[taken..];
    }
    out.push_str(rest);
    Meta::from_compact_json(out, max).ok_or(MetaError::TooLong(max))
}

/// Appends the string at the start of `from` to `out` in its shortest form. Returns how many bytes of `from` it used.
fn string(from: &str, out: &mut String) -> Option<usize> {
    let mut escaped = false;
    let end = 1 + from[1..].bytes().position(|b| {
        let ends = b == b'"' && !escaped;
        escaped = b == b'\\' && !escaped;
        ends
    })?;
    let literal = &from[..=end];
    if literal.contains('\\') {
        let text: String = serde_json::from_str(literal).ok()?;
        out.push_str(&serde_json::to_string(&text).ok()?);
    } else {
        out.push_str(literal);
    }
    Some(literal.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_removes_only_whitespace_and_unnecessary_escapes() {
        let json =
            "{ \"z\" : 1.50 ,\n\"a b\":[ true , null ],\"s\":\"\\u00e4 \\\" \\\\\", \"n\": 12345678901234567890123 }";
        let meta = compact(json, 1_000).unwrap();
        assert_eq!(
            meta.as_json(),
            "{\"z\":1.50,\"a b\":[true,null],\"s\":\"ä \\\" \\\\\",\"n\":12345678901234567890123}"
        );
    }

    #[test]
    fn the_size_counts_bytes_of_the_compact_form() {
        let json = format!("{{ \"k\" : \"{}\" }}", "x".repeat(92));
        assert!(compact(&json, 100).is_ok());
        assert_eq!(compact(&json, 99), Err(MetaError::TooLong(99)));
    }

    #[test]
    fn non_objects_out_of_range_numbers_and_deep_nesting_are_rejected() {
        let deep = |n: usize| format!("{{\"a\":{}{}}}", "[".repeat(n), "]".repeat(n));
        assert!(compact(&deep(99), 1_000).is_ok());
        for bad in ["[]", "1", "\"{}\"", "{\"a\":1e999}", &deep(100), &deep(50_000)] {
            assert_eq!(compact(bad, 200_000), Err(MetaError::NotAnObject), "{:.20}", bad);
        }
    }
}
