//! Generates and imports the contact graph of the socket scenarios.
//!
//! A viewer has a socket and watches its contacts. Each of them has the viewer as a contact too, so every watch needs a real permission
//! check. Viewer `v` watches a run of consecutive users that starts where that of `v - 1` ends, and wraps around.

use super::ids::{id, in_key_order};
use crate::comparison::{
    Plan,
    scale::{
        cluster::{NODES, ScaleCluster},
        pipeline::{Bulk, request},
        probe::probe_user,
    },
};

/// The viewers on each node that also watch probe users. Together they watch the one of every partition.
const OBSERVERS_PER_NODE: usize = 4;
/// The first viewers are the observers.
pub(crate) const OBSERVERS: usize = OBSERVERS_PER_NODE * NODES;
/// The limit of a bulk update of contacts.
const CONTACTS_PER_REQUEST: usize = 1_000;
/// Contacts that are imported at a time. More would only add latency.
const CONTACTS_IN_FLIGHT: usize = 16_000;
/// Import requests per batch.
const DEPTH: usize = 16;

#[derive(Clone, Copy)]
pub(crate) struct Graph {
    pub(crate) viewers: usize,
    pub(crate) watches_each: usize,
    /// Distinct watched users.
    pub(crate) watched: usize,
    /// Whether each of them has an HTTP session.
    pub(crate) online: bool,
    /// The partitions whose probe user is watched: all or none.
    pub(crate) probes: u16,
}

impl Graph {
    /// Starts a cluster with these users. They are imported unless `--keep` has them from an earlier run.
    pub(crate) async fn start_cluster<'a>(&self, plan: &'a Plan, log_filter: &str) -> ScaleCluster<'a> {
        let Self { viewers, watches_each, watched, online, probes } = *self;
        assert!(viewers >= OBSERVERS, "--sockets must be at least {OBSERVERS}");
        assert!((watches_each..=viewers * watches_each).contains(&watched), "too few or too many watched users");
        let (partitions, status) = (plan.scale.partitions, if online { "online" } else { "offline" });
        let name = format!("{viewers}x{watches_each}-of-{watched}-{status}-{probes}-probes-{partitions}-partitions");
        let cluster = ScaleCluster::start_unprobed(plan, &name, partitions, &[("log.filter", log_filter)]).await;
        if !cluster.is_reused {
            self.import(&cluster, 0).await;
            cluster.mark_reusable();
        }
        cluster
    }

    pub(crate) fn viewer_id(&self, viewer: usize) -> String {
        id(self.watched + viewer)
    }

    /// The partitions whose probe users a viewer watches.
    pub(crate) fn probes_of(&self, viewer: usize) -> impl Iterator<Item = u16> {
        (0..self.probes).filter(move |partition| usize::from(*partition) % OBSERVERS_PER_NODE == viewer / NODES)
    }

    /// The watches of all viewers.
    pub(crate) fn watches(&self) -> usize {
        self.viewers * self.watches_each + usize::from(self.probes) * NODES
    }

    /// Each watched user also gets `others` contacts among the watched users.
    pub(crate) async fn import(&self, cluster: &ScaleCluster<'_>, others: usize) {
        let (nodes, connections) = (&cluster.running, cluster.plan.scale.connections);
        let token = nodes.token("importer", "service");
        let ids: Vec<String> = (0..self.watched + self.viewers).map(id).collect();
        let probes: Vec<String> = (0..self.probes).map(|partition| probe_user(partition, self.probes)).collect();
        let open = |user: &str| request("POST", &format!("/v1/users/{user}/sessions"), &token, "{}");
        let add = |user: &str, contacts: Vec<&str>| {
            assert!(contacts.len() <= CONTACTS_PER_REQUEST, "a user can have at most {CONTACTS_PER_REQUEST} contacts");
            let body = format!(r#"{{"add":["{}"]}}"#, contacts.join(r#"",""#));
            request("POST", &format!("/v1/users/{user}/contacts"), &token, &body)
        };
        let import = async |name, requests, contacts_each: usize, request: &dyn Fn(usize) -> Vec<u8>| {
            let connections = (CONTACTS_IN_FLIGHT / contacts_each).clamp(1, connections);
            Bulk { name, nodes, requests, connections, depth: DEPTH }.run(request, |_, _| ()).await;
        };
        let (order, all) = (in_key_order(self.watched), self.viewers * self.watches_each);
        let viewer_id = |viewer: usize| ids[self.watched + viewer].as_str();
        if self.online {
            import("sessions of watched users", self.watched, 1, &|n| open(&ids[order[n]])).await;
        }
        let of_watched = |n: usize| {
            let viewers = (order[n]..all).step_by(self.watched).map(|watch| viewer_id(watch / self.watches_each));
            let others = (1..=others).map(|step| ids[(order[n] + step) % self.watched].as_str());
            add(&ids[order[n]], viewers.chain(others).collect())
        };
        import("contacts of watched users", self.watched, all / self.watched + others, &of_watched).await;
        let of_viewer = |viewer: usize| {
            let watches = viewer * self.watches_each..(viewer + 1) * self.watches_each;
            let probes = self.probes_of(viewer).map(|partition| probes[usize::from(partition)].as_str());
            add(viewer_id(viewer), watches.map(|watch| ids[watch % self.watched].as_str()).chain(probes).collect())
        };
        import("contacts of viewers", self.viewers, self.watches_each, &of_viewer).await;
        if !probes.is_empty() {
            import("sessions of probe users", probes.len(), 1, &|n| open(&probes[n])).await;
            let of_probe = |n: usize| add(&probes[n], (0..OBSERVERS).map(viewer_id).collect());
            import("contacts of probe users", probes.len(), OBSERVERS, &of_probe).await;
        }
    }
}
