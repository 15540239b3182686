//! The cluster that contract tests run against. It has one node or several, and the tests are the same for both.
//!
//! All tests of a process share one stage. Its clients send each request to the next node, so a test usually reads from another node than
//! it wrote to. The [`Reaper`](super::reaper::Reaper)s of the nodes end it.

use super::cluster::{ClusterPlan, ProcessCluster};
use crate::clients::{
    client::Client,
    token::{Claims, claims_of},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    thread,
};

/// A cluster and the addresses of its nodes.
#[derive(Debug)]
pub struct Stage {
    cluster: Arc<ProcessCluster>,
    uses_gateways: bool,
    addresses: Vec<String>,
    next: AtomicUsize,
}

/// How to start a stage.
#[derive(Debug, Clone)]
pub struct StagePlan(ClusterPlan);

impl StagePlan {
    /// Changes a setting of every node, by its dotted name.
    #[must_use]
    pub fn set(self, name: &str, value: impl ToString) -> Self {
        Self(self.0.set(name, value))
    }

    /// Starts the nodes and waits until they have formed a cluster. This blocks the current thread, also within an async runtime.
    ///
    /// # Panics
    /// If the cluster does not form.
    #[must_use]
    pub fn start(self) -> Stage {
        let starting = thread::spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(self.0.beside_others().start())
        });
        let cluster = starting.join().expect("a formed cluster");
        let addresses = cluster.addresses();
        Stage { cluster: Arc::new(cluster), uses_gateways: false, addresses, next: AtomicUsize::new(0) }
    }
}

impl Stage {
    /// Plans a stage with `nodes` nodes. Tests can then change its settings.
    #[must_use]
    pub fn of(nodes: usize) -> StagePlan {
        StagePlan(ProcessCluster::plan(nodes))
    }

    /// The same cluster, with users whose connections are streams of gateways.
    #[must_use]
    pub fn through_gateways(&self) -> Self {
        Self {
            cluster: self.cluster.clone(),
            uses_gateways: true,
            addresses: self.addresses.clone(),
            next: AtomicUsize::new(0),
        }
    }

    /// The cluster.
    #[must_use]
    pub fn cluster(&self) -> &ProcessCluster {
        &self.cluster
    }

    /// The `host:port` of the next node in turn.
    #[must_use]
    pub fn address(&self) -> String {
        self.addresses[self.next.fetch_add(1, Ordering::Relaxed) % self.addresses.len()].clone()
    }

    /// The secret that signs tokens.
    #[must_use]
    pub fn secret(&self) -> &str {
        self.cluster.secret()
    }

    /// New users that no other test of this process has. Each id is the name with a number; the numbers all have the same length.
    #[must_use]
    pub fn people<const N: usize>(&self, names: [&str; N]) -> [Client; N] {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        names.map(|name| self.client(&format!("{name}-{:04}", NEXT.fetch_add(1, Ordering::Relaxed)), "user"))
    }

    /// A client of all nodes in turn, whose token has this `sub` and `scope`.
    #[must_use]
    pub fn client(&self, id: &str, scope: &str) -> Client {
        self.holder(id, Claims::of(id).with("scope", scope).sign(self.secret()))
    }

    /// A client of all nodes in turn, with this token.
    #[must_use]
    pub fn holder(&self, id: &str, token: String) -> Client {
        let mut addresses = self.addresses.clone();
        // Each client starts at another node, so that different users have their sockets on different nodes.
        addresses.rotate_left(self.next.fetch_add(1, Ordering::Relaxed) % self.addresses.len());
        let mut client = Client::in_turn(addresses, id, token);
        if self.uses_gateways && claims_of(&client.token)["scope"] != "service" {
            client.gateway = Some(Claims::of("the-gateway").with("scope", "service").sign(self.secret()));
        }
        client
    }

    /// A client with the scope `service`, which may act for every user.
    #[must_use]
    pub fn service(&self) -> Client {
        self.client("the-service", "service")
    }

    /// A client with the scope `admin`, which may see the cluster.
    #[must_use]
    pub fn admin(&self) -> Client {
        self.client("the-admin", "admin")
    }
}
