//! The statistics of all nodes for the last 15 minutes, in memory. Every node has a copy, so a node's points outlive its process.

use parking_lot::Mutex;
use rollcall_presence::{NodeName, UnixMs, limits::MEMBERS_MAX, message_codec};
use std::collections::BTreeMap;

/// The time between two points, ms.
pub(crate) const SAMPLE_INTERVAL_MS: u64 = 5_000;
/// The time that the history covers, ms.
pub(crate) const WINDOW_MS: u64 = 15 * 60 * 1_000;
/// Points are kept this far beyond both ends of the window, ms: clocks differ, and responses end a little before the present.
const MARGIN_MS: u64 = 2 * SAMPLE_INTERVAL_MS;
/// The points of one node that fit into the window and its margins.
const POINTS_MAX: usize = ((WINDOW_MS + 2 * MARGIN_MS) / SAMPLE_INTERVAL_MS) as usize;
/// All members, and half as many that were removed recently. Their points fit into one peer message.
const NODES_MAX: usize = MEMBERS_MAX + MEMBERS_MAX / 2;

/// What a node did and used in the time since the point before.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryPoint {
    /// The end of that time.
    pub at: UnixMs,
    /// Commands that were committed.
    pub changes: u64,
    /// Presences that were handed to connections.
    pub deliveries: u64,
    pub connections: u64,
    /// Sessions of the users that it is the home of.
    pub sessions: u64,
    /// The p50 commit latency, µs.
    pub commit_p50_us: Option<u64>,
    /// The p99 commit latency, µs.
    pub commit_p99_us: Option<u64>,
    /// The CPU time that it used, in thousandths of one core.
    pub cpu_permille: Option<u64>,
    /// Its resident memory.
    pub rss_bytes: Option<u64>,
    /// Users with a live session that the node is the home of.
    pub online: u64,
    /// HTTP responses to clients.
    pub requests: Option<u64>,
    /// Those with status 5xx.
    pub errors: Option<u64>,
    /// Their p99 latency, µs.
    pub request_p99_us: Option<u64>,
    /// The users that are shown as `online`, `away` and `dnd`.
    pub by_status: [u64; 3],
}
message_codec!(HistoryPoint {
    at,
    changes,
    deliveries,
    connections,
    sessions,
    commit_p50_us,
    commit_p99_us,
    cpu_permille,
    rss_bytes,
    online,
    requests,
    errors,
    request_p99_us,
    by_status
});

/// The points of several nodes, oldest first.
pub type PointsByNode = BTreeMap<NodeName, Vec<HistoryPoint>>;

/// A request for points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryRequest {
    /// Only points after this time are wanted.
    pub after: UnixMs,
    /// Whether the points that the receiver keeps for other nodes are wanted too.
    pub all_nodes: bool,
}
message_codec!(HistoryRequest { after, all_nodes });

/// The points of all nodes that this node knows.
#[derive(Debug, Default)]
pub(crate) struct StatsHistory {
    points: Mutex<BTreeMap<NodeName, BTreeMap<UnixMs, HistoryPoint>>>,
    /// When the last request that each peer responded to was sent.
    collected_at: Mutex<BTreeMap<NodeName, UnixMs>>,
}

impl StatsHistory {
    /// Adds points, and drops those that are too old at `now`.
    pub(crate) fn merge(&self, new: PointsByNode, now: UnixMs) {
        let kept = now.saturating_sub(WINDOW_MS + MARGIN_MS)..=now.saturating_add(MARGIN_MS);
        let mut nodes = self.points.lock();
        for (node, points) in new {
            let known = nodes.entry(node).or_default();
            for point in points.into_iter().filter(|point| kept.contains(&point.at)) {
                known.entry(point.at).or_insert(point);
            }
        }
        nodes.retain(|_, points| {
            while points.len() > POINTS_MAX || points.first_key_value().is_some_and(|(at, _)| at < kept.start()) {
                points.pop_first();
            }
            // Only a clock that was set back leaves points in the future.
            points.split_off(&kept.end().saturating_add(1));
            !points.is_empty()
        });
        while nodes.len() > NODES_MAX {
            let oldest = nodes.iter().min_by_key(|(_, points)| points.keys().next_back());
            let Some(name) = oldest.map(|(name, _)| name.clone()) else { break };
            nodes.remove(&name);
        }
    }

    /// The points after `after` and up to `until`, of `only` or else of all nodes. Nodes without such points are left out.
    pub(crate) fn between(&self, after: UnixMs, until: UnixMs, only: Option<&NodeName>) -> PointsByNode {
        let nodes = self.points.lock();
        let selected = nodes.iter().filter(|(name, _)| only.is_none_or(|only| only == *name)).map(|(name, points)| {
            let within = points.values().filter(|point| after < point.at && point.at <= until);
            (name.clone(), within.cloned().collect::<Vec<_>>())
        });
        selected.filter(|(_, points)| !points.is_empty()).collect()
    }

    /// The response of the node `this` to a peer's request.
    pub(crate) fn respond(&self, this: &NodeName, request: HistoryRequest) -> PointsByNode {
        self.between(request.after, UnixMs::MAX, (!request.all_nodes).then_some(this))
    }

    /// What to request from `peer`: normally its latest points. After a start or an interruption, this node may also have missed points
    /// of nodes that are gone by now.
    pub(crate) fn request_for(&self, peer: &NodeName, now: UnixMs) -> HistoryRequest {
        match self.collected_at.lock().get(peer) {
            // The overlap covers a point that was taken just after the last request.
            Some(at) => HistoryRequest {
                after: now.min(*at).saturating_sub(SAMPLE_INTERVAL_MS),
                all_nodes: now.saturating_sub(*at) > SAMPLE_INTERVAL_MS * 3 / 2,
            },
            None => HistoryRequest { after: 0, all_nodes: true },
        }
    }

    /// Records that `peer` has responded to the request that was sent at `now`.
    pub(crate) fn set_collected(&self, peer: &NodeName, now: UnixMs) {
        let mut collected_at = self.collected_at.lock();
        collected_at.retain(|_, at| now.saturating_sub(*at) <= WINDOW_MS);
        collected_at.insert(peer.clone(), now);
    }

    /// Whether this node has received the history that `peer` keeps.
    pub(crate) fn has_collected(&self, peer: &NodeName) -> bool {
        self.collected_at.lock().contains_key(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::peer::{decode_reply, encode_reply};

    const NOW: UnixMs = 1_800_000_000_000;

    fn name(number: usize) -> NodeName {
        NodeName::new(&format!("n{number}")).unwrap()
    }

    fn point(at: UnixMs, online: u64) -> HistoryPoint {
        HistoryPoint { at, online, ..HistoryPoint::default() }
    }

    fn all(history: &StatsHistory) -> PointsByNode {
        history.between(0, UnixMs::MAX, None)
    }

    #[test]
    fn a_dead_node_keeps_its_points_for_the_window_and_then_ages_out() {
        let history = StatsHistory::default();
        history.merge([(name(1), vec![point(NOW, 6), point(NOW + WINDOW_MS, 7)])].into(), NOW);
        history.merge(PointsByNode::new(), NOW + WINDOW_MS);
        assert_eq!(all(&history), [(name(1), vec![point(NOW, 6)])].into(), "a point in the future is dropped");
        history.merge(PointsByNode::new(), NOW + WINDOW_MS + MARGIN_MS + 1);
        assert!(history.points.lock().is_empty());
    }

    #[test]
    fn a_point_from_two_sources_counts_once() {
        let history = StatsHistory::default();
        for _ in 0..2 {
            history.merge([(name(1), vec![point(NOW, 6)])].into(), NOW);
        }
        assert_eq!(all(&history)[&name(1)], [point(NOW, 6)]);
    }

    #[test]
    fn a_peer_sends_only_its_latest_points_unless_some_may_have_been_missed() {
        let (history, peer) = (StatsHistory::default(), StatsHistory::default());
        let points: Vec<_> = (0..10).map(|ago| point(NOW - ago * SAMPLE_INTERVAL_MS, 1)).collect();
        peer.merge([(name(2), points.clone()), (name(3), points)].into(), NOW);
        let sent = || {
            let response = peer.respond(&name(2), history.request_for(&name(2), NOW + 1_000));
            response.values().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(sent(), [10, 10], "after a start");
        history.set_collected(&name(2), NOW - 14_000);
        assert_eq!(sent(), [4, 4], "after an interruption");
        history.set_collected(&name(2), NOW - 4_000);
        assert_eq!(sent(), [2]);
    }

    #[test]
    fn the_history_is_limited_and_fits_into_a_peer_message() {
        let history = StatsHistory::default();
        let of_node = |node: usize| (name(node), (0..200).map(|ago| point(NOW - node as u64 - ago, 1)).collect());
        history.merge((0..=NODES_MAX).map(of_node).collect(), NOW);
        let kept = all(&history);
        assert!(kept.len() == NODES_MAX && !kept.contains_key(&name(NODES_MAX)), "the oldest node is dropped");
        assert_eq!((kept[&name(0)].len(), kept[&name(0)].last()), (POINTS_MAX, Some(&point(NOW, 1))));
        assert!(decode_reply(&encode_reply(&kept)) == Some(kept));
    }
}
