//! The network of a run: a namespace for each node, with one link to the other nodes and one to the clients.
//!
//! Both links end at bridges in a hub namespace. Only the clients' bridge is connected to the host. Packet rules are set at the receiving
//! node and match the sender's address among the peers, so client traffic is affected only when a fault asks for it. All names start with
//! `rollcall-<process id>-<number>-`. Dropping this value removes them, and a new network removes what killed runs have left.

use super::system::{as_root, is_left_over, own_name, run};
use crate::harness::delay::{Delay, SlowLink};
use std::path::Path;

const PREFIX: &str = "rollcall-";
/// The subnet depends on the numbers in the run's name modulo this number, so that runs at the same time rarely share one.
const NETWORKS: u32 = 120;
/// The port where nodes listen for clients.
const CLIENTS_PORT: u16 = 7_700;
const PEERS_PORT: u16 = 7_701;
/// The port where the delaying proxy listens for other nodes.
const DELAY_PORT: u16 = 7_702;

/// The namespaces, links and bridges of one run. Nodes are counted from 0.
#[derive(Debug)]
pub(crate) struct FaultyNetwork {
    /// `rollcall-<process id>-<number>`.
    name: String,
    nodes: usize,
}

impl FaultyNetwork {
    /// Creates a network for this many nodes.
    ///
    /// # Errors
    /// Why the host cannot have one.
    pub(crate) fn new(nodes: usize) -> Result<Self, String> {
        as_root()?;
        run("nft", &["--version"])?;
        sweep();
        let network = Self { name: own_name(PREFIX), nodes };
        network.make()?;
        Ok(network)
    }

    fn make(&self) -> Result<(), String> {
        let hub = self.hub();
        ip(&format!("netns add {hub}"))?;
        for bridge in ["peers", "clients"] {
            ip(&format!("-n {hub} link add {bridge} type bridge"))?;
            ip(&format!("-n {hub} link set {bridge} up"))?;
        }
        let host = self.name.replace(PREFIX, "rc");
        ip(&format!("link add {host} type veth peer name host netns {hub}"))?;
        ip(&format!("-n {hub} link set host master clients up"))?;
        ip(&format!("address add {}/24 dev {host}", self.host()))?;
        ip(&format!("link set {host} up"))?;
        (0..self.nodes).try_for_each(|at| self.make_node(at))
    }

    fn make_node(&self, at: usize) -> Result<(), String> {
        let (hub, space) = (self.hub(), self.space(at));
        ip(&format!("netns add {space}"))?;
        ip(&format!("-n {space} link set lo up"))?;
        for bridge in ["peers", "clients"] {
            let end = format!("{}{at}", &bridge[..1]);
            ip(&format!("-n {hub} link add {end} type veth peer name {bridge} netns {space}"))?;
            ip(&format!("-n {hub} link set {end} master {bridge} up"))?;
            ip(&format!("-n {space} address add {}/24 dev {bridge}", self.address(bridge, at)))?;
            ip(&format!("-n {space} link set {bridge} up"))?;
        }
        self.rule(at, "add table inet chaos")?;
        self.rule(at, "add chain inet chaos in { type filter hook input priority 0; }")
    }

    fn hub(&self) -> String {
        format!("{}-hub", self.name)
    }

    /// The name of a node's namespace.
    fn space(&self, at: usize) -> String {
        format!("{}-n{}", self.name, at + 1)
    }

    /// The file that represents the node's namespace.
    fn file(&self, at: usize) -> String {
        format!("/run/netns/{}", self.space(at))
    }

    fn subnet(&self, bridge: &str) -> String {
        let numbers = self.name.split('-').filter_map(|word| word.parse::<u32>().ok());
        format!("10.77.{}", numbers.sum::<u32>() % NETWORKS * 2 + u32::from(bridge == "clients"))
    }

    fn address(&self, bridge: &str, at: usize) -> String {
        format!("{}.{}", self.subnet(bridge), at + 1)
    }

    /// The IP address at which the nodes reach this process.
    pub(crate) fn host(&self) -> String {
        format!("{}.254", self.subnet("clients"))
    }

    /// The address where the node at `at` listens for clients.
    pub(crate) fn http(&self, at: usize) -> String {
        format!("{}:{CLIENTS_PORT}", self.address("clients", at))
    }

    /// The address where the node at `at` listens for other nodes.
    pub(crate) fn peer(&self, at: usize) -> String {
        format!("{}:{PEERS_PORT}", self.address("peers", at))
    }

    /// The command prefix that starts a program in the node's namespace.
    pub(crate) fn within(&self, at: usize) -> Vec<String> {
        vec!["nsenter".into(), format!("--net={}", self.file(at))]
    }

    fn rule(&self, at: usize, rule: &str) -> Result<(), String> {
        run("ip", &["netns", "exec", &self.space(at), "nft", rule]).map(drop)
    }

    /// Drops all packets from the node at `from` to the node at `to`.
    pub(crate) fn cut(&self, from: usize, to: usize) -> Result<(), String> {
        self.rule(to, &format!("add rule inet chaos in ip saddr {} counter drop", self.address("peers", from)))
    }

    /// Cuts all links between `some` and `others`, in both directions.
    pub(crate) fn part(&self, some: &[usize], others: &[usize]) -> Result<(), String> {
        for (one, other) in some.iter().flat_map(|one| others.iter().map(move |other| (*one, *other))) {
            self.cut(one, other)?;
            self.cut(other, one)?;
        }
        Ok(())
    }

    /// Drops this percentage of the packets that the node at `to` receives from other nodes.
    pub(crate) fn lose(&self, to: usize, percent: u32) -> Result<(), String> {
        let peers = self.subnet("peers");
        self.rule(
            to,
            &format!("add rule inet chaos in ip saddr {peers}.0/24 numgen random mod 100 < {percent} counter drop"),
        )
    }

    /// Answers every client packet to the node at `to` with a reset.
    pub(crate) fn reset_clients(&self, to: usize) -> Result<(), String> {
        self.rule(to, &format!("add rule inet chaos in tcp dport {CLIENTS_PORT} counter reject with tcp reset"))
    }

    /// Delays all traffic between the node at `one` and `others` until the rules are removed. Returns the proxies that do this.
    pub(crate) fn delay(&self, one: usize, others: &[usize], link: SlowLink) -> Result<Vec<Delay>, String> {
        let mut delays = Vec::new();
        for at in others.iter().chain([&one]) {
            delays.push(Delay::begin(Path::new(&self.file(*at)), DELAY_PORT, self.peer(*at), link.clone())?);
            self.rule(*at, "add chain inet chaos delay { type nat hook prerouting priority -100; }")?;
        }
        // Nodes connect in both directions, so both need a redirect.
        for other in others {
            self.lead_to_proxy(one, *other)?;
            self.lead_to_proxy(*other, one)?;
        }
        Ok(delays)
    }

    /// Redirects new connections from `from` to `to` through the proxy at `to`. Existing connections are reset, so that the nodes connect
    /// again.
    fn lead_to_proxy(&self, from: usize, to: usize) -> Result<(), String> {
        let links = format!("ip saddr {} tcp dport {PEERS_PORT}", self.address("peers", from));
        self.rule(to, &format!("add rule inet chaos delay {links} redirect to :{DELAY_PORT}"))?;
        self.rule(to, &format!("add rule inet chaos in {links} counter reject with tcp reset"))
    }

    /// Removes all rules at the node at `at`. Returns how many packets they hit.
    pub(crate) fn heal(&self, at: usize) -> Result<u64, String> {
        let listed = run("ip", &["netns", "exec", &self.space(at), "nft", "list", "chain", "inet", "chaos", "in"])?;
        self.rule(at, "flush table inet chaos")?;
        Ok(packets(&listed))
    }
}

impl Drop for FaultyNetwork {
    fn drop(&mut self) {
        let own = format!("{}-", self.name);
        remove(|name| name.starts_with(&own));
    }
}

/// The sum of the packet counters in a chain's listing.
fn packets(listed: &str) -> u64 {
    let counts = listed.split("counter packets ").skip(1);
    counts.filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok()).sum()
}

/// Runs `ip` with these arguments, separated by spaces.
fn ip(words: &str) -> Result<(), String> {
    run("ip", &words.split(' ').collect::<Vec<_>>()).map(drop)
}

/// Removes what earlier runs have left whose process no longer exists.
fn sweep() {
    remove(|name| is_left_over(name, PREFIX));
}

/// Deletes the chosen namespaces. Their links and bridges go with them.
fn remove(chosen: impl Fn(&str) -> bool) {
    let spaces = run("ip", &["netns", "list"]).unwrap_or_default();
    for space in spaces.lines().filter_map(|line| line.split(' ').next()).filter(|name| chosen(name)) {
        if let Err(why) = ip(&format!("netns delete {space}")) {
            eprintln!("{why}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_packets_of_all_rules_are_counted() {
        let listed = "chain in {\n ip saddr 10.77.1.2 counter packets 12 bytes 960 drop\n\
                      ip saddr 10.77.1.3 counter packets 30 bytes 99 drop\n}";
        assert_eq!((packets(listed), packets("chain in { }")), (42, 0));
    }
}
