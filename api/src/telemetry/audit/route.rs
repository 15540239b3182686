//! Recognizes the requests of an audited route, and extracts their target and parameters in a form that is safe to log.
//!
//! This does not use the router, because a request can be rejected before it is routed.

use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use rollcall_presence::limits::USER_ID_MAX_BYTES;

/// The bytes that no id contains. They are logged percent-encoded.
const NOT_IN_IDS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b':')
    .remove(b'@')
    .remove(b'+')
    .remove(b'-')
    .remove(b'|')
    .remove(b'=');

/// A route whose calls are written to the audit log.
#[derive(Debug)]
pub(crate) struct AuditedRoute {
    /// The operation id in the OpenAPI document.
    pub(crate) action: &'static str,
    method: Method,
    path: &'static str,
    /// The path up to its first parameter.
    prefix: &'static str,
    /// The names of its query parameters. Others are never logged: a client may have put a token there.
    query: Vec<String>,
}

impl AuditedRoute {
    pub(crate) fn new(action: &'static str, method: Method, path: &'static str, query: Vec<String>) -> Self {
        let prefix = path.split_once('{').map_or(path, |(prefix, _)| prefix);
        Self { action, method, path, prefix, query }
    }

    /// Whether a request calls this route. Every request is checked, and nearly all differ in the method or the prefix.
    pub(super) fn matches(&self, method: &Method, path: &str) -> bool {
        let has_method = *method == self.method || *method == Method::HEAD && self.method == Method::GET;
        if !has_method || !path.starts_with(self.prefix) {
            return false;
        }
        let mut given = path.split('/');
        let fits = |expected: &str| given.next().is_some_and(|given| given == expected || expected.starts_with('{'));
        self.path.split('/').all(fits) && given.next().is_none()
    }

    /// The ids in `path`, separated by slashes. `None` if the route has none.
    pub(super) fn target(&self, path: &str) -> Option<String> {
        let ids = self.path.split('/').zip(path.split('/')).filter(|(expected, _)| expected.starts_with('{'));
        let ids: Vec<String> = ids.map(|(_, id)| printable(&Vec::from_iter(percent_decode_str(id)))).collect();
        (!ids.is_empty()).then(|| ids.join("/"))
    }

    /// The first value of each of the route's parameters in `query`, as `name=value`.
    pub(super) fn parameters(&self, query: Option<&str>) -> Vec<String> {
        let given = form_urlencoded::parse(query.unwrap_or("").as_bytes());
        let parameter = |name: &String| {
            let (_, value) = { given }.find(|(given, _)| given == name)?;
            Some(format!("{name}={}", printable(value.as_bytes())))
        };
        self.query.iter().filter_map(parameter).collect()
    }
}

/// A client's text as ASCII without spaces, quotes or control characters. A valid id is unchanged; longer text is cut.
fn printable(text: &[u8]) -> String {
    let (kept, rest) = text.split_at(text.len().min(USER_ID_MAX_BYTES));
    format!("{}{}", percent_encode(kept, NOT_IN_IDS), if rest.is_empty() { "" } else { "[cut]" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(method: Method, path: &'static str) -> AuditedRoute {
        AuditedRoute::new("action", method, path, vec!["overwrite".into()])
    }

    #[test]
    fn only_the_routes_own_method_and_path_match() {
        let delete = route(Method::DELETE, "/v1/users/{user}");
        assert!(delete.matches(&Method::DELETE, "/v1/users/a%2Fb"));
        assert!(!delete.matches(&Method::DELETE, "/v1/users/alice/status"));
        assert!(!delete.matches(&Method::DELETE, "/v1/users"));
        assert!(!delete.matches(&Method::HEAD, "/v1/users/alice"));
        assert!(route(Method::GET, "/v1/cluster/backup").matches(&Method::HEAD, "/v1/cluster/backup"));
    }

    #[test]
    fn client_supplied_text_is_encoded_and_truncated() {
        let remove = route(Method::DELETE, "/v1/rooms/{room}/users/{user}");
        assert_eq!(remove.target("/v1/rooms/a%3Ab/users/auth0%7C7").unwrap(), "a:b/auth0|7");
        assert_eq!(remove.target("/v1/rooms/a%2fb/users/%0a%22\u{9b}").unwrap(), "a%2Fb/%0A%22%C2%9B");
        let long = remove.target(&format!("/v1/rooms/r/users/{}", "u".repeat(9_999))).unwrap();
        assert_eq!(long, format!("r/{}[cut]", "u".repeat(USER_ID_MAX_BYTES)));
        assert_eq!(remove.parameters(Some("token=secret&overwrite=a+b&overwrite=c")), ["overwrite=a%20b"]);
    }
}
