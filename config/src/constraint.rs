//! The values that a setting may have: how each kind is described and checked.

use figment::value::Value;
use ipnet::IpNet;
use rollcall_presence::{NodeName, UserId};
use std::net::IpAddr;

/// The highest rate of a subject: more than a node can serve.
const SUBJECT_RATE_MAX: u128 = 1_000_000;

/// Which values a setting may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Constraint {
    /// An integer from `min` to `max`.
    Integer {
        /// The lowest value.
        min: u64,
        /// The highest value.
        max: u64,
        /// The unit; `""` for a plain count.
        unit: &'static str,
    },
    /// An integer from `min` to `max`, or no value.
    OptionalInteger {
        /// The lowest value.
        min: u64,
        /// The highest value.
        max: u64,
        unit: &'static str,
        /// A valid value.
        example: &'static str,
    },
    /// True or false.
    Flag,
    OneOfIntegers(&'static [u64]),
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A non-empty string.
    Text,
    /// A log filter: levels, each optionally for one module.
    Filter,
    /// A string, or no value.
    OptionalText {
        /// A valid value.
        example: &'static str,
    },
    NodeName,
    /// A name of the same form, or no value.
    OptionalName {
        /// A valid value.
        example: &'static str,
    },
    /// A path that is not empty.
    Path,
    /// A path, or no value.
    OptionalPath {
        /// A valid value.
        example: &'static str,
    },
    /// `host:port` to listen on; port 0 selects a free port.
    Listen,
    /// `host:port` to listen on, or no value.
    OptionalListen {
        /// A valid value.
        example: &'static str,
    },
    /// `host:port` that others connect to, or no value.
    Address {
        /// A valid value.
        example: &'static str,
    },
    /// A list of `host:port` to connect to.
    Addresses,
    /// A list of web origins, or `*`.
    Origins,
    /// A list of IP addresses and networks.
    Networks,
    /// A table of token subjects, each with a rate.
    SubjectRates,
    /// A list of [keys](crate::AuthKey).
    Keys,
    /// A list of [identity providers](crate::AuthProvider).
    Providers,
    /// A list of [room patterns](crate::room_patterns::KeyRooms).
    RoomPatterns,
    /// A list of [webhooks](crate::Webhook).
    Webhooks,
}

impl Constraint {
    /// Whether the value is plain text, even if it looks like a number or a list.
    pub(crate) fn is_text(&self) -> bool {
        !matches!(self, Self::Integer { .. } | Self::OptionalInteger { .. } | Self::OneOfIntegers(_) | Self::Flag)
            && !self.is_list()
            && *self != Self::SubjectRates
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(
            self,
            Self::Addresses
                | Self::Origins
                | Self::Networks
                | Self::Keys
                | Self::Providers
                | Self::RoomPatterns
                | Self::Webhooks
        )
    }

    /// A valid value, for settings whose default is no value.
    pub(crate) fn example(&self) -> Option<&'static str> {
        match self {
            Self::OptionalInteger { example, .. }
            | Self::OptionalText { example }
            | Self::OptionalName { example }
            | Self::OptionalPath { example }
            | Self::OptionalListen { example }
            | Self::Address { example } => Some(example),
            _ => None,
        }
    }

    /// The rule as text that follows "must be".
    pub fn rule(&self) -> String {
        match self {
            Self::Integer { min, max, unit: "" } => format!("{min} to {max}"),
            Self::Integer { min, max, unit } | Self::OptionalInteger { min, max, unit, .. } => {
                format!("{min} to {max} {unit}")
            }
            Self::Flag => "true or false".into(),
            Self::OneOfIntegers(allowed) => one_of(allowed.iter().map(ToString::to_string)),
            Self::OneOf(allowed) => one_of(allowed.iter().map(|a| format!("\"{a}\""))),
            Self::Text | Self::OptionalText { .. } => "a non-empty string".into(),
            Self::Filter => "a log filter, such as \"info\" or \"warn,rollcall=debug\"".into(),
            Self::NodeName | Self::OptionalName { .. } => "1 to 64 bytes of A-Z a-z 0-9 . _ -".into(),
            Self::Path | Self::OptionalPath { .. } => "a path".into(),
            Self::Listen | Self::OptionalListen { .. } => "host:port".into(),
            Self::Address { .. } => "host:port with a nonzero port".into(),
            Self::Addresses => "a list of host:port with nonzero ports".into(),
            Self::Origins => "a list of origins without a path, such as \"https://app.example.net\", or \"*\"".into(),
            Self::Networks => "a list of IP addresses or CIDR ranges, such as \"10.0.0.0/8\"".into(),
            Self::SubjectRates => {
                format!("a table of token subjects with rates of 0 to {SUBJECT_RATE_MAX}, such as {{ nightly = 20 }}")
            }
            Self::Keys => "a list of keys".into(),
            Self::Providers => "a list of identity providers".into(),
            Self::RoomPatterns => "a list of room ids or patterns, such as \"{group}:*\"".into(),
            Self::Webhooks => "a list of webhooks".into(),
        }
    }

    /// Whether `value` is allowed. It has the right type already.
    pub(crate) fn allows(&self, value: &Value) -> bool {
        let integer = || value.to_u128().and_then(|i| u64::try_from(i).ok());
        let text = |valid: fn(&str) -> bool| value.as_str().is_some_and(valid);
        let absent = matches!(value, Value::Empty(..));
        let each = |valid: fn(&str) -> bool| {
            value.as_array().is_some_and(|items| items.iter().all(|i| i.as_str().is_some_and(valid)))
        };
        match self {
            Self::Integer { min, max, .. } => integer().is_some_and(|i| (*min..=*max).contains(&i)),
            Self::OptionalInteger { min, max, .. } => absent || integer().is_some_and(|i| (*min..=*max).contains(&i)),
            Self::Flag => value.to_bool().is_some(),
            Self::OneOfIntegers(allowed) => integer().is_some_and(|i| allowed.contains(&i)),
            Self::OneOf(allowed) => value.as_str().is_some_and(|v| allowed.contains(&v)),
            Self::Text | Self::Path => text(|t| !t.is_empty()),
            Self::Filter => text(is_filter),
            Self::OptionalText { .. } | Self::OptionalPath { .. } => absent || text(|t| !t.is_empty()),
            Self::NodeName => text(|t| NodeName::new(t).is_ok()),
            Self::OptionalName { .. } => absent || text(|t| NodeName::new(t).is_ok()),
            Self::Listen => text(is_listen),
            Self::OptionalListen { .. } => absent || text(is_listen),
            Self::Address { .. } => absent || text(is_address),
            Self::Addresses => each(is_address),
            Self::SubjectRates => value.as_dict().is_some_and(|rates| {
                let is_rate = |rate: &Value| rate.to_u128().is_some_and(|rate| rate <= SUBJECT_RATE_MAX);
                rates.iter().all(|(subject, rate)| UserId::new(subject).is_ok() && is_rate(rate))
            }),
            Self::Origins => each(is_origin),
            Self::Networks => each(|text| network(text).is_some()),
            Self::Keys | Self::Providers | Self::RoomPatterns | Self::Webhooks => true, // `Settings::validate` checks them
        }
    }
}

fn one_of(allowed: impl Iterator<Item = String>) -> String {
    allowed.collect::<Vec<_>>().join(" or ")
}

/// Splits `host:port`. An IPv6 address must be in brackets.
fn host_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let bracketed = host.starts_with('[') && host.ends_with(']') && text.parse::<std::net::SocketAddrV6>().is_ok();
    let named = !host.is_empty() && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b));
    let digits = !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit());
    if (bracketed || named) && digits { Some((host, port.parse().ok()?)) } else { None }
}

/// Whether every part names a level. A name alone would log everything of that part.
fn is_filter(text: &str) -> bool {
    const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
    let mut parts = text.split(',').map(str::trim).filter(|part| !part.is_empty()).peekable();
    parts.peek().is_some()
        && parts.all(|part| {
            let level = part.rsplit('=').next().unwrap_or_default().trim();
            LEVELS.iter().any(|known| known.eq_ignore_ascii_case(level)) || matches!(level.as_bytes(), [b'0'..=b'5'])
        })
}

fn is_listen(text: &str) -> bool {
    host_and_port(text).is_some()
}

fn is_address(text: &str) -> bool {
    host_and_port(text).is_some_and(|(_, port)| port != 0)
}

pub(crate) fn is_origin(text: &str) -> bool {
    let Some((scheme, authority)) = text.split_once("://") else { return text == "*" };
    let host = authority.strip_prefix('[').and_then(|a| a.split_once(']')).map_or(authority, |(host, _)| host);
    let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"._:-[]".contains(&b);
    !scheme.is_empty()
        && scheme.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"+.-".contains(&b))
        && !host.is_empty()
        && authority.bytes().all(plain)
}

/// Parses a network (`10.0.0.0/8`) or a single address.
#[must_use]
pub fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(|address| address.to_canonical().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_filter_must_name_valid_levels() {
        for good in [
            "info",
            "warn,openraft=error,rollcall=info",
            "WARN",
            "rollcall[request]=debug",
            "3",
            "info, a::b=off",
            "info,",
        ] {
            assert!(is_filter(good), "{good}");
        }
        for bad in ["", "rollcall", "info,rollcall", "rollcall=", "rollcall=loud", ","] {
            assert!(!is_filter(bad), "{bad}");
        }
    }

    #[test]
    fn addresses_are_host_and_port() {
        for good in ["127.0.0.1:7700", "localhost:1", "[::1]:7700", "a-b.example.net:65535"] {
            assert!(is_address(good) && is_listen(good), "{good}");
        }
        assert!(is_listen("0.0.0.0:0") && !is_address("0.0.0.0:0"));
        for bad in ["", "7700", ":7700", "host:", "host:65536", "::1:7700", "http://host:1", "host:+1", "[x]:1"] {
            assert!(!is_listen(bad), "{bad}");
        }
    }

    #[test]
    fn a_proxy_is_an_address_or_a_network() {
        for good in ["10.0.0.1", "10.0.0.0/8", "10.1.2.3/8", "::1", "fd00::/8", "0.0.0.0/0"] {
            assert!(network(good).is_some(), "{good}");
        }
        for bad in ["", "10.0.0.0/33", "10.0.0/8", "10.0.0.1:80", "proxy.example", "10.0.0.0/", "10.0.0.0-10.0.0.9"] {
            assert!(network(bad).is_none(), "{bad}");
        }
        for bad in
            [" 10.0.0.1", "10.0.0.0 /8", "10.0.0.0/255.0.0.0", "[::1]", "[fd00::]/8", "fe80::1%eth0", "fe80::%2/10"]
        {
            assert!(network(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn origins_have_a_scheme_and_no_path() {
        for good in ["*", "https://app.example.net", "http://localhost:3000", "https://[::1]:8443"] {
            assert!(is_origin(good), "{good}");
        }
        for bad in ["", "app.example.net", "https://", "https://app.example.net/", "https://App.example.net", "**"] {
            assert!(!is_origin(bad), "{bad}");
        }
    }
}
