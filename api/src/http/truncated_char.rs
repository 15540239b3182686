//! Recognizes JSON text that was cut in the middle of a character.

/// The message for a text that was cut in the middle of a character. Clients cause this when they cut texts by UTF-16 units
/// or bytes.
pub(crate) const CUT: &str = "contains a truncated character; truncate text at character boundaries (an emoji is several bytes, or a \
     UTF-16 surrogate pair)";

/// Whether a text was cut in the middle of a character, so that half of a surrogate pair is missing. `error` must come from
/// JSON whose syntax is otherwise valid.
pub(crate) fn is_truncated_char(error: &serde_json::Error) -> bool {
    error.to_string().contains("hex escape")
}
