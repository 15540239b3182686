//! Which profile pictures users may choose themselves. A picture's host learns who looks at it and when, even of invisible viewers.

use crate::http::problem::{Code, Problem};
use rollcall_presence::Meta;
use serde::Deserialize;
use serde_json::Value;

/// The `picture` in `meta`, or `null`. `None` if the key is repeated: readers disagree about which value counts then.
pub(super) fn of(meta: &Meta) -> Option<Value> {
    #[derive(Deserialize)]
    struct WithPicture {
        #[serde(default)]
        picture: Value,
    }
    serde_json::from_str::<WithPicture>(meta.as_json()).ok().map(|parsed| parsed.picture)
}

/// Whether `picture` makes a viewer request nothing, or only something from one of `origins`.
pub(super) fn is_permitted(picture: &Value, origins: &[String]) -> bool {
    let Some(url) = picture.as_str().map(str::to_ascii_lowercase) else { return picture.is_null() };
    // URL parsers disagree about the host after anything but a slash, such as in `https://a.example\@b.example`.
    let is_from = |origin: &String| {
        origin == "*" || url.strip_prefix(origin).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    url.is_empty() || url.starts_with("data:") || origins.iter().any(is_from)
}

pub(super) fn not_permitted() -> Problem {
    const DETAIL: &str = "meta.picture: a user can set only a data: URL, or one from an origin in presence.picture_origins; add the \
                          origin there, or set the picture with a `service` token";
    Problem::new(Code::Forbidden, DETAIL)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(origin: &str, members: &str) -> bool {
        let meta = crate::http::meta::compact(&format!("{{{members}}}"), 1_000).unwrap();
        of(&meta).is_some_and(|picture| is_permitted(&picture, &[origin.to_owned()]))
    }

    #[test]
    fn only_inline_pictures_and_those_from_a_listed_origin_are_permitted() {
        let permits_value = |value| permits("https://cdn.example", &format!(r#""picture":{value}"#));
        for value in ["null", r#""""#, r#""data:image/png;base64,AA==""#, r#""https://CDN.example/a.png""#] {
            assert!(permits_value(value), "{value}");
        }
        for value in [
            r#""https://cdn.example.evil.example/a.png""#,
            r#""https://cdn.example@evil.example/a.png""#,
            r#""https://cdn.example\\@evil.example/a.png""#,
            r#""https://cdn.example:8443/a.png""#,
            r#""http://cdn.example/a.png""#,
            r#""//evil.example/a.png""#,
            r#""a.png""#,
            r#"["https://evil.example/a.png"]"#,
            r#"null,"pi\u0063ture":"https://evil.example/a.png""#,
            r#""https://evil.example/a.png","picture":null"#,
        ] {
            assert!(!permits_value(value), "{value}");
        }
        assert!(permits("https://cdn.example", r#""team":{"picture":"a.png"}"#));
        assert!(permits("*", r#""picture":"https://any.example/a.png""#));
    }
}
