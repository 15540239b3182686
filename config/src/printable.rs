//! Makes outside text safe to log or print: escapes control characters, and hides the credentials in URLs.

use std::borrow::Cow;
use url::Url;

/// What stands for a hidden part of a URL.
const HIDDEN: &str = "***";

/// Whether `c` can end a line, control a terminal, or reverse the direction of the text after it.
#[must_use]
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// `text` as one line without control characters. The escapes are those of JSON, so compact JSON keeps its meaning.
#[must_use]
pub fn escape(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            c if is_control(c) => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => escaped.push(c),
        }
    }
    escaped.into()
}

/// A message of several lines, with its URLs redacted and each line escaped.
#[must_use]
pub fn message(text: &str) -> String {
    Vec::from_iter(redact_urls(text).split('\n').map(|line| escape(line.trim_end_matches('\r')))).join("\n")
}

/// `url` without its user name, password, query and fragment. It need not be valid, because errors show invalid URLs.
#[must_use]
pub fn redact_url(url: &str) -> String {
    let scheme = url.split_once("://").filter(|(scheme, _)| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    let (scheme, rest) = url.split_at(scheme.map_or(0, |(scheme, _)| scheme.len() + "://".len()));
    // An unescaped slash in the password may be what makes the URL invalid.
    let is_valid = !scheme.is_empty() && Url::parse(url).is_ok();
    let authority = rest.split_once(['/', '?', '#']).filter(|_| is_valid).map_or(rest, |(authority, _)| authority);
    let (user, start) = authority.rfind('@').map_or(("", 0), |at| (HIDDEN, at));
    let (end, query) = rest.find(['?', '#']).map_or((rest.len(), ""), |at| (at + 1, HIDDEN));
    format!("{scheme}{user}{}{query}", rest.get(start..end).unwrap_or_default())
}

/// `text` with every URL redacted. A quoted URL ends at its closing quote, and any other at whitespace.
#[must_use]
pub fn redact_urls(mut text: &str) -> String {
    let mut redacted = String::with_capacity(text.len());
    while let Some(at) = text.find("://") {
        let before = text[..at].trim_end_matches(|c: char| c.is_ascii_alphanumeric());
        let line = text[before.len()..].lines().next().unwrap_or_default();
        let end = match ["\"\"\"", "'''", "\\\"", "\"", "'"].into_iter().find(|quote| before.ends_with(quote)) {
            Some(quote) => line.match_indices(quote).map(|(at, _)| at).find(|at| !line[..*at].ends_with('\\')),
            None => line.find(char::is_whitespace),
        };
        let url = line[..end.unwrap_or(line.len())].trim_end_matches([':', ';', ',', ')']);
        redacted.extend([before, &redact_url(url)]);
        text = &text[before.len() + url.len()..];
    }
    redacted + text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_other_text_is_kept() {
        assert_eq!(escape("é\r\n\u{1b}[2J\u{85}\u{2028}\u{202e}"), r"é\r\n\u001b[2J\u0085\u2028\u202e");
        assert_eq!(message("a\r\nb\rc\n"), "a\nb\\rc\n");
    }

    #[test]
    fn credentials_are_hidden_in_valid_and_invalid_urls() {
        for (url, shown) in [
            ("https://a.example/@me", "https://a.example/@me"),
            ("https://name:se@cret@a.example:8/p", "https://***@a.example:8/p"),
            ("https://secret@a.example/p?to=a@b&key=secret", "https://***@a.example/p?***"),
            ("https://name:se/cret@a.example/", "https://***@a.example/"),
            ("https://name:se#cret@a.example/", "https://******"),
            ("name:secret@a.example/?next=https://b", "***@a.example/?***"),
        ] {
            assert_eq!(redact_url(url), shown);
        }
    }

    #[test]
    fn urls_are_found_in_text() {
        for (text, shown) in [
            ("to http://n:secret@a/?key: refused", "to http://***@a/?***: refused"),
            (r#"["http://n:se \"cret@a", 'http://b?secret']"#, r#"["http://***@a", 'http://b?***']"#),
            (r#""[\"http://a/\", \"http://secret@b\"""#, r#""[\"http://a/\", \"http://***@b\"""#),
            ("url = \"http://secret@a\nnext", "url = \"http://***@a\nnext"),
            ("try http:// or é://", "try http:// or é://"),
        ] {
            assert_eq!(redact_urls(text), shown);
        }
    }
}
