//! Normalizes paths: letters, digits and `-._~` need no percent-encoding. Source: RFC 3986, section 6.2.2.2.

use http::{Uri, uri::PathAndQuery};

/// Returns the address without needless escapes in its path. `None` if the path has no escapes, which is the usual case, or
/// has an invalid one.
pub(crate) fn plain(uri: &Uri) -> Option<Uri> {
    let path = uri.path();
    if !path.contains('%') {
        return None;
    }
    let mut plain = String::with_capacity(path.len());
    let mut rest = path;
    while let Some(at) = rest.find('%') {
        let (before, escape) = rest.split_at(at);
        plain.push_str(before);
        let digits = escape.get(1..3).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()))?;
        let byte = u8::from_str_radix(digits, 16).ok()?;
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            plain.push(char::from(byte));
        } else {
            plain.push_str(&escape[..3]);
        }
        rest = &escape[3..];
    }
    plain.push_str(rest);
    if let Some(query) = uri.query() {
        plain.push('?');
        plain.push_str(query);
    }
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(plain).ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unnecessary_escapes_are_decoded_and_only_once() {
        let spelled = |path: &str| plain(&path.parse().unwrap()).map(|uri| uri.to_string());
        assert_eq!(spelled("/v1/users/alice/status?a=%61"), None);
        assert_eq!(spelled("/v1/%75sers/%61lice/%73tatus?a=%61").as_deref(), Some("/v1/users/alice/status?a=%61"));
        for same in ["/a%2Fb", "/%2561", "/a%40b", "/%C3%A4"] {
            assert_eq!(spelled(same).as_deref(), Some(same));
        }
        for malformed in ["/%", "/%4", "/%+1", "/%%36%31", "/%61%zz"] {
            assert_eq!(spelled(malformed), None);
        }
    }
}
