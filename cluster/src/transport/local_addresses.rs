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

/// Whether a connection from the address `from` to this machine's address `to` comes from this machine.
pub(crate) fn is_same_machine(from: IpAddr, to: IpAddr) -> bool {
    let (from, to) = (from.to_canonical(), to.to_canonical());
    from.is_loopback() || from == to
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
    fn a_connection_from_an_address_of_this_machine_is_classified_as_local() {
        for (from, to, is_local) in [
            ("127.0.0.1", "127.0.0.1", true),
            ("127.0.0.1", "127.0.0.2", true),
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.2", "10.0.0.1", false),
            ("::ffff:127.0.0.1", "::ffff:127.0.0.1", true),
            ("::ffff:10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("::ffff:10.0.0.2", "::ffff:10.0.0.1", false),
            ("::1", "::1", true),
            ("fd00::1", "fd00::1", true),
            ("fd00::2", "fd00::1", false),
        ] {
            assert_eq!(is_same_machine(from.parse().unwrap(), to.parse().unwrap()), is_local, "{from} to {to}");
        }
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
