//! Nodes with their HTTP API on testkit's in-process cluster, whose links a test can cut, and whose clocks it can set.
//!
//! Clients reach the nodes as usual, on loopback addresses. Only the traffic between nodes goes through [`Links`]. The nodes end with
//! [`HttpCluster::stop`] or with the test's runtime, and dropping the cluster removes its directories.

use super::{
    cluster::{FORMING_MAX, take_turn},
    cluster_status::StatusAnswer,
    endpoints::Endpoints,
    ports::free_address,
};
use crate::clients::{client::Client, token::Claims};
use rollcall_config::Settings;
use rollcall_node::process::serve::{self, RunningNode};
use rollcall_testkit::{
    cluster::TestCluster as Hosts,
    proxy::{Cut, Links},
};
use std::{fs, time::Duration};
use tokio::sync::SemaphorePermit;

/// The number of partitions. It is small, since all nodes share the test's threads.
const PARTITIONS: u16 = 8;
/// A part of the keys; each key repeats it four times.
const KEY: &str = "0123456789abcdef";

async fn start_node(hosts: &Hosts, at: usize, settings: Settings) -> RunningNode {
    let started = serve::start_within(settings, hosts.environment(at as u64 + 1, &[])).await;
    started.unwrap_or_else(|error| panic!("n{} did not start: {error}", at + 1))
}

/// How to start the nodes.
pub struct TestPlan {
    nodes: usize,
    change: Box<dyn Fn(&mut Settings) + Send>,
}

impl TestPlan {
    /// Changes the settings of every node.
    #[must_use]
    pub fn with(mut self, change: impl Fn(&mut Settings) + Send + 'static) -> Self {
        self.change = Box::new(change);
        self
    }

    /// Starts the nodes and waits until the cluster is formed.
    ///
    /// # Panics
    /// If it does not form.
    pub async fn start(self) -> HttpCluster {
        let turn = take_turn().await;
        let (mut hosts, links) = (Hosts::over_sockets(PARTITIONS), Links::default());
        hosts.proxies = Some(links.clone());
        let secret = KEY.repeat(4);
        fs::write(hosts.dir.path().join("auth.key"), format!("{secret}\n")).expect("a key");
        // A lone founder waits for former peers unless it generates the key.
        if self.nodes > 1 {
            fs::write(hosts.dir.path().join("cluster.key"), format!("{}\n", KEY.repeat(4))).expect("a key");
        }
        let mut settings: Vec<Settings> = (0..self.nodes).map(|at| settings(at, self.nodes, &hosts)).collect();
        settings.iter_mut().for_each(self.change);
        let starting = (0..self.nodes).map(|at| start_node(&hosts, at, settings[at].clone()));
        let nodes = futures::future::join_all(starting).await;
        let endpoints = Endpoints::new(nodes.iter().map(|n| n.http().to_owned()).collect(), &secret);
        let cluster = HttpCluster { links, endpoints, nodes, settings, restarted: Vec::new(), hosts, _turn: turn };
        cluster.await_formed(FORMING_MAX).await;
        cluster
    }
}

/// The settings of one node. The first node founds the cluster; the others get the addresses of all nodes.
fn settings(at: usize, nodes: usize, hosts: &Hosts) -> Settings {
    let mut settings = Settings::default();
    let name = format!("n{}", at + 1);
    settings.node.data_dir = hosts.dir.path().join(&name);
    settings.node.name = name;
    settings.http.listen = free_address();
    settings.peer.listen = hosts.address_of(at as u64 + 1);
    settings.auth.key_file = Some(hosts.dir.path().join("auth.key"));
    settings.cluster.key_file = Some(hosts.dir.path().join("cluster.key"));
    settings.cluster.partitions = PARTITIONS;
    if at > 0 {
        settings.cluster.join = (1..=nodes as u64).map(|n| hosts.address_of(n)).collect();
    }
    settings
}

/// A cluster in one process. Nodes are counted from 0; the node at 0 is called `n1`.
pub struct HttpCluster {
    /// The links between the nodes.
    pub links: Links,
    /// The addresses for clients.
    pub endpoints: Endpoints,
    nodes: Vec<RunningNode>,
    settings: Vec<Settings>,
    restarted: Vec<String>,
    hosts: Hosts,
    _turn: SemaphorePermit<'static>,
}

impl HttpCluster {
    /// Plans a cluster of `nodes` nodes.
    #[must_use]
    pub fn plan(nodes: usize) -> TestPlan {
        TestPlan { nodes, change: Box::new(|_| {}) }
    }

    /// The names of all nodes, in order.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        (1..=self.nodes.len()).map(|n| format!("n{n}")).collect()
    }

    /// Sets the wall clock of the node at `at` ahead. Its timers are not affected.
    pub fn set_clock(&self, at: usize, ahead: Duration) {
        self.hosts.set_clock(at as u64 + 1, ahead);
    }

    /// Stops the node at `at`, calls `while_stopped` with its settings, and starts it again on the same addresses.
    ///
    /// # Panics
    /// If it does not start.
    pub async fn restart<T>(&mut self, at: usize, while_stopped: impl FnOnce(&mut Settings) -> T) -> T {
        let settings = &mut self.settings[at];
        self.restarted.push(settings.node.name.clone());
        self.nodes.remove(at).stop().await;
        let result = while_stopped(settings);
        self.nodes.insert(at, start_node(&self.hosts, at, settings.clone()).await);
        result
    }

    /// Stops all nodes, sets their clocks `ahead`, and starts them again.
    ///
    /// # Panics
    /// If the cluster does not form.
    pub async fn restart_all(&mut self, ahead: Duration) {
        self.restarted = self.names();
        futures::future::join_all(self.nodes.drain(..).map(RunningNode::stop)).await;
        let starting = self.settings.iter().enumerate().map(|(at, settings)| {
            self.set_clock(at, ahead);
            start_node(&self.hosts, at, settings.clone())
        });
        self.nodes = futures::future::join_all(starting).await;
        self.await_formed(FORMING_MAX).await;
    }

    /// A client of the node at `at`, with a token of these claims.
    #[must_use]
    pub fn holder(&self, at: usize, claims: &Claims) -> Client {
        Client::new(self.nodes[at].http(), "holder", claims.sign(&KEY.repeat(4)))
    }

    /// Cuts all links between the node at `alone` and the others.
    pub fn cut_off(&self, alone: usize, cut: Cut) {
        let names = self.names();
        let others: Vec<&str> =
            names.iter().enumerate().filter(|(at, _)| *at != alone).map(|(_, n)| n.as_str()).collect();
        self.links.cut_off(&names[alone], &others, cut);
    }

    /// The place of the node that leads the placement, as the node at `via` knows it.
    #[must_use]
    pub fn placement_leader(&self, via: usize) -> Option<usize> {
        let leader = self.nodes[via].cluster().placement_leader()?;
        self.names().iter().position(|name| leader.as_str() == name)
    }

    /// How many frames the homes on the node at `home` have sent to each node, according to its `/metrics`.
    ///
    /// # Panics
    /// If the node does not answer.
    pub async fn frames_sent(&self, home: usize) -> Vec<u64> {
        let metrics = self.holder(home, &Claims::of("ops").with("scope", "monitor")).get("/metrics").await.body;
        let to = |name: &String| {
            let series = format!("rollcall_frames_sent_total{{node=\"{name}\"}} ");
            metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).unwrap_or(0)
        };
        self.names().iter().map(to).collect()
    }

    /// A client of the node at `at`.
    #[must_use]
    pub fn client(&self, at: usize, id: &str, scope: &str) -> Client {
        self.endpoints.client(at, id, scope)
    }

    /// A client with the scope `admin`, which may see and change the cluster.
    #[must_use]
    pub fn admin(&self, at: usize) -> Client {
        self.client(at, "the-admin", "admin")
    }

    /// Waits until every node reports that the cluster is formed. Only a restarted node or an end of a faulty link may count as slow.
    ///
    /// # Panics
    /// If this does not happen within `deadline`.
    pub async fn await_formed(&self, deadline: Duration) {
        let admins: Vec<Client> = (0..self.nodes.len()).map(|at| self.admin(at)).collect();
        let names = self.names();
        let members: Vec<&str> = names.iter().map(String::as_str).collect();
        let is_disturbed = |name: &&String| self.restarted.contains(name) || self.links.has_disturbed(name);
        let disturbed: Vec<&str> = names.iter().filter(is_disturbed).map(String::as_str).collect();
        StatusAnswer::until_formed(&admins, &members, &disturbed, deadline).await;
    }

    /// The place of the home of `user`, as the node at `via` knows it.
    ///
    /// # Panics
    /// If the node knows of no home.
    pub async fn home_of(&self, via: usize, user: &str) -> usize {
        let located = self.admin(via).get(&format!("/v1/cluster/locate/{user}")).await.must(200);
        let names = self.names();
        names.iter().position(|n| located["leader"] == n.as_str()).unwrap_or_else(|| panic!("no home in {located}"))
    }

    /// Stops all nodes.
    pub async fn stop(self) {
        futures::future::join_all(self.nodes.into_iter().map(RunningNode::stop)).await;
    }
}
