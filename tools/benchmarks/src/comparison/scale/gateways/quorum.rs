//! All nodes but the first die: how long its streams wait for `stale`, and for fresh presences once the others are back.

use super::{
    super::{
        GatewayPhase, cluster::time_until, friends::CONTACTS, pipeline::with_progress, results::Target, sockets::lock,
    },
    Run,
};
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

impl Run<'_> {
    pub(super) async fn lose_quorum(&mut self) {
        let (name, seen) = ("the quorum is lost", self.seen.clone());
        let survives = |gateway: &usize| lock(&seen.addresses)[gateway] == self.cluster.nodes.node(0).address;
        let mut watchers: Vec<usize> =
            (0..self.gateways).filter(survives).flat_map(|gateway| self.users_of(gateway)).collect();
        self.add_count(&format!("{name}: watches on the remaining node"), watchers.len() * CONTACTS, Target::None);
        watchers.retain(|user| user % seen.sample_step == 0);
        let stale = || {
            let samples = lock(&seen.samples);
            watchers.iter().flat_map(|watcher| samples[watcher].values()).filter(|version| version.is_none()).count()
        };
        let (all, deadline) = (watchers.len() * CONTACTS, self.cluster.deadline());
        let progress = || format!("{} of {all} sampled watches are stale", stale());
        assert!(all > 0, "the first node has no gateway");
        time_until(Instant::now(), deadline, async || stale() == 0).await.expect("watches are stale with a quorum");
        let killed = self.cluster.kill(&self.cluster.nodes.running()[1..]);
        // An isolated node closes its connections, which ends the sweep of a large one early.
        let is_closed = || seen.ready.load(Relaxed) == 0;
        for (what, count) in [("the first watch is", 1), ("half of the watches are", all / 2), ("all watches are", all)]
        {
            let waiting = time_until(killed, deadline, async || stale() >= count || is_closed());
            let took = with_progress(waiting, progress).await;
            if took.is_some() && stale() < count {
                self.results.add_time(format!("{name}: the node closes its connections after"), took, Target::None);
                let percent = 100.0 * stale() as f64 / all as f64;
                self.results.add(format!("{name}: watches that are stale by then"), Some(percent), "%", Target::None);
                break;
            }
            self.results.add_time(format!("{name}: {what} stale after"), took, Target::None);
        }
        if !self.has(GatewayPhase::QuorumReturn) {
            return;
        }
        let (name, others) = ("the nodes restart", Vec::from_iter(1..self.cluster.nodes.len()));
        let started = Instant::now();
        others.iter().for_each(|at| self.cluster.nodes.awake(*at));
        // Otherwise all gateways would resume on the first node.
        self.cluster.running.set(self.cluster.nodes.addresses());
        let fresh = with_progress(time_until(started, deadline, async || stale() == 0), progress).await;
        self.results.add_time(format!("{name}: none of these watches is stale after"), fresh, Target::None);
        let ready = self.until_ready(started).await;
        self.results.add_time(format!("{name}: all streams have a snapshot after"), ready, Target::None);
        self.check_samples(name).await;
    }
}
