//! Reads the trace ID of a W3C `traceparent` header, for the log.

use http::{HeaderName, HeaderValue};

pub(crate) const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// `None` if the header is invalid. Versions after `00` may have more fields.
pub(super) fn trace_id(traceparent: &HeaderValue) -> Option<&str> {
    let mut fields = traceparent.to_str().ok()?.split('-');
    let mut hex = |length: usize| {
        fields
            .next()
            .filter(|field| field.len() == length && field.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')))
    };
    let (version, trace, parent, _flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
    let has_ids = [trace, parent].iter().all(|id| id.bytes().any(|b| b != b'0'));
    (has_ids && version != "ff" && (version != "00" || fields.next().is_none())).then_some(trace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_header_has_a_trace_id() {
        let (trace, parent) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
        for (header, is_valid) in [
            (format!("00-{trace}-{parent}-01"), true),
            (format!("01-{trace}-{parent}-00-more"), true),
            (format!("00-{trace}-{parent}-01-more"), false),
            (format!("ff-{trace}-{parent}-01"), false),
            (format!("00-{trace}-{parent}"), false),
            (format!("00-{trace}0-{parent}-01"), false),
            (format!("00-{:032}-{parent}-01", 0), false),
            (format!("00-{}-{parent}-01", trace.replace('f', " ")), false),
        ] {
            assert_eq!(trace_id(&header.parse().unwrap()), is_valid.then_some(trace), "{header}");
        }
    }
}
