//! Detects loopback and wildcard addresses, which lead back to the machine that dials them.

use std::net::{IpAddr, SocketAddr};

/// The host of `host:port`, without the brackets of an IPv6 address.
pub(crate) fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Whether a machine that dials `address` reaches itself. That is also true of an address for listening on all
/// interfaces.
#[must_use]
pub fn is_local_only(address: &str) -> bool {
    let host = host(address);
    let ip = host.parse::<IpAddr>().map(|ip| ip.to_canonical());
    ip.map_or_else(|_| is_local_name(host), |ip| ip.is_loopback() || ip.is_unspecified())
}

/// Whether a name, or an address in its short form such as `127.1`, refers to the machine itself.
fn is_local_name(host: &str) -> bool {
    const NAMES: [&str; 4] = ["localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback"];
    let name = host.trim_end_matches('.').to_ascii_lowercase();
    let is_short = name == "0" || (name.starts_with("127.") && name.bytes().all(|b| b.is_ascii_digit() || b == b'.'));
    is_short || NAMES.contains(&name.as_str()) || name.ends_with(".localhost")
}

/// Advice about a member that cannot be reached at `address`, if the address itself is the cause. There is none if this node listens on a
/// loopback address (`here`), because all its peers are then local.
pub(crate) fn address_hint(here: SocketAddr, address: &str) -> &'static str {
    if !is_local_only(address) || here.ip().is_loopback() {
        return "";
    }
    "; that address is a loopback or wildcard address: set peer.advertise on that node to an address that other \
     machines can reach"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_for_certificate_checks_excludes_the_port_and_brackets() {
        for (address, expected) in
            [("n1.example:7946", "n1.example"), ("[::1]:7946", "::1"), ("10.0.0.1:1", "10.0.0.1")]
        {
            assert_eq!(host(address), expected);
        }
    }

    #[test]
    fn only_an_externally_reachable_node_gives_a_hint_about_a_local_address() {
        let (local, open) = ("127.0.0.1:7701".parse().unwrap(), "0.0.0.0:7701".parse().unwrap());
        assert!(address_hint(open, "127.0.0.1:7711").contains("peer.advertise"));
        assert_eq!((address_hint(local, "127.0.0.1:7711"), address_hint(open, "10.0.0.1:7711")), ("", ""));
    }

    #[test]
    fn wildcard_and_loopback_addresses_are_local_only() {
        let addresses =
            ["0.0.0.0:1", "[::]:1", "127.0.0.1:1", "127.9.0.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "127.1:1", "0:1"];
        let names = ["LocalHost:1", "localhost.:1", "localhost.localdomain:1", "ip6-localhost:1", "n1.localhost:1"];
        for here in addresses.into_iter().chain(names) {
            assert!(is_local_only(here), "{here}");
        }
        for elsewhere in ["10.0.0.1:1", "[fd00::1]:1", "n1.example:1", "localhost.example:1", "127.example:1"] {
            assert!(!is_local_only(elsewhere), "{elsewhere}");
        }
    }
}
