//! HAProxy processes in front of the nodes. There are several, since one has too few file descriptors.

use super::super::cluster::{ScaleCluster, time_until};
use crate::comparison::references::reference::directory;
use rollcall_tests::{DEADLINE, Reaper, cpu_time, free_address};
use rustix::process::{Resource, getrlimit};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};
use tokio::{
    net::TcpStream,
    process::{Child, Command},
    time::Instant,
};

/// The default of `deploy/haproxy.cfg`.
const MAXCONN: u64 = 20_000;
/// For listeners, health checks and threads.
const SPARE_FILES: u64 = 500;
/// Each proxy connects from its own address in this /24 network. A shared one would run out of ports.
const SOURCE_NETWORK: &str = "127.0.1";

struct Proxy {
    address: String,
    config: PathBuf,
    reaper: Reaper,
    process: Option<Child>,
}

/// All proxies. They are killed when this is dropped or this program dies.
pub(super) struct Proxies {
    all: Vec<Proxy>,
    template: String,
    maxconn: u64,
}

impl Proxies {
    /// Checks what it can before the users are imported, and starts no proxy.
    pub(super) fn prepare(count: u8, config: &Path, sockets: usize) -> Self {
        std::process::Command::new("haproxy").arg("-v").output().expect("--proxies needs `haproxy` on the PATH");
        let template = fs::read_to_string(config).unwrap_or_else(|error| panic!("{}: {error}", config.display()));
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let maxconn = (files.saturating_sub(SPARE_FILES) / 2).min(MAXCONN);
        assert!(maxconn * u64::from(count) >= sockets as u64, "a proxy holds only {maxconn} sockets: raise --proxies");
        let prepare = |_| {
            let directory = directory();
            let (config, reaper) = (directory.join("haproxy.cfg"), Reaper::new(&directory));
            Proxy { address: free_address(), config, reaper, process: None }
        };
        Self { all: (0..count).map(prepare).collect(), template, maxconn }
    }

    /// Restarts the nodes with the settings for a proxy, and starts the proxies.
    pub(super) async fn put_in_front_of(&mut self, cluster: &mut ScaleCluster<'_>) {
        for at in 0..cluster.nodes.len() {
            let address = free_address();
            cluster.nodes.relaunch(at, |launch| launch.set("http.ops_listen", &address));
            cluster.ops_addresses.push(address);
        }
        cluster.relaunch_all(|launch| launch.set("http.trusted_proxies", format!("{SOURCE_NETWORK}.0/24"))).await;
        for (proxy, host) in self.all.iter().zip(1..) {
            let source = format!("{SOURCE_NETWORK}.{host}");
            let config = with_servers(&self.template, &cluster.nodes.addresses(), &cluster.ops_addresses, &source);
            fs::write(&proxy.config, config).expect("a writable directory");
        }
        self.start().await;
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.all.iter().map(|proxy| proxy.address.clone()).collect()
    }

    /// Sends `kill -9` to all, without waiting.
    pub(super) fn kill(&mut self) {
        for process in self.all.iter_mut().filter_map(|proxy| proxy.process.as_mut()) {
            process.start_kill().expect("a running proxy");
        }
    }

    /// Starts each proxy once its killed predecessor has exited, and waits until all listen.
    pub(super) async fn start(&mut self) {
        for proxy in &mut self.all {
            if let Some(mut killed) = proxy.process.take() {
                killed.wait().await.expect("an exit status");
                proxy.reaper.watch(None);
            }
            let mut command = Command::new("haproxy");
            command.args(["-db", "-f"]).arg(&proxy.config).stdin(Stdio::null()).stdout(Stdio::null());
            command.env("BIND", &proxy.address).env("MAXCONN", self.maxconn.to_string());
            // No name is resolved.
            command.env("NAMESERVER", &proxy.address);
            proxy.reaper.watch(proxy.process.insert(command.spawn().expect("failed to start HAProxy")).id());
        }
        for proxy in &self.all {
            let listens = async || TcpStream::connect(&proxy.address).await.is_ok();
            time_until(Instant::now(), DEADLINE, listens).await.expect("HAProxy did not start");
        }
    }

    /// Since the last start.
    pub(super) fn cpu_time(&self) -> Duration {
        self.all.iter().filter_map(|proxy| proxy.process.as_ref()?.id()).map(cpu_time).sum()
    }
}

/// Replaces the `server` lines with one for each node.
fn with_servers(template: &str, nodes: &[String], ops_addresses: &[String], source: &str) -> String {
    let mut config = String::new();
    for line in template.lines() {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["server", "n1", _, options @ ..] => {
                for ((node, ops), n) in nodes.iter().zip(ops_addresses).zip(1..) {
                    // Of two `port` options, the last applies.
                    let (options, (_, port)) = (options.join(" "), ops.rsplit_once(':').expect("a port"));
                    config += &format!("    server n{n} {node} {options} port {port} source {source}\n");
                }
            }
            ["server", ..] => {}
            _ => config.extend([line, "\n"]),
        }
    }
    assert!(config.contains(source), "--proxy-config must have a server named n1");
    config
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deployed_configuration_gets_a_server_for_each_node() {
        let template = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/haproxy.cfg"));
        assert!(["${BIND", "${MAXCONN"].iter().all(|variable| template.contains(variable)));
        let addresses = |port| (1..=6).map(|n| format!("host{n}:{port}")).collect::<Vec<_>>();
        let config = with_servers(template, &addresses(1), &addresses(2), "127.0.1.1");
        let servers: Vec<&str> = config.lines().filter_map(|line| line.trim().strip_prefix("server ")).collect();
        assert_eq!(servers.len(), 6, "{config}");
        assert!(servers[5].starts_with("n6 host6:1 ") && servers[5].ends_with(" port 2 source 127.0.1.1"), "{config}");
    }
}
