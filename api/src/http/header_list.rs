//! Reads headers whose value is a list. Several header lines are equivalent to one line with commas, and empty members are
//! ignored. Source: RFC 9110, sections 5.3 and 5.6.1.

use http::{HeaderMap, HeaderName};

/// Replaces a member that is not UTF-8. It matches no known word.
const UNREADABLE: &str = "\u{fffd}";

/// The members of the list `name` from all its lines, in order.
pub(crate) fn members<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl DoubleEndedIterator<Item = &'a str> {
    let pieces = headers.get_all(name).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    let members = pieces.map(<[u8]>::trim_ascii).filter(|member| !member.is_empty());
    members.map(|member| std::str::from_utf8(member).unwrap_or(UNREADABLE))
}

/// Whether `word` is a member of the list `name`, ignoring case.
pub(crate) fn has(headers: &HeaderMap, name: &HeaderName, word: &str) -> bool {
    members(headers, name).any(|member| member.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{HeaderValue, header::CONNECTION};

    fn lines(lines: &[&[u8]]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(CONNECTION, HeaderValue::from_bytes(line).unwrap());
        }
        headers
    }

    #[test]
    fn repeated_header_lines_and_comma_separated_values_are_equivalent() {
        const SAME: [&[&[u8]]; 3] =
            [&[b"keep-alive, Upgrade"], &[b"keep-alive", b"Upgrade"], &[b"", b" keep-alive ,,", b",Upgrade"]];
        for same in SAME {
            let headers = lines(same);
            assert!(members(&headers, &CONNECTION).eq(["keep-alive", "Upgrade"]), "{headers:?}");
            assert!(members(&headers, &CONNECTION).rev().eq(["Upgrade", "keep-alive"]), "{headers:?}");
            assert!(has(&headers, &CONNECTION, "upgrade") && !has(&headers, &CONNECTION, "up"));
        }
    }

    #[test]
    fn an_unreadable_member_does_not_hide_the_other_members() {
        let headers = lines(&[b"\xff, close", b"\xfe"]);
        assert!(members(&headers, &CONNECTION).eq([UNREADABLE, "close", UNREADABLE]));
    }
}
