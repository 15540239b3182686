//! Confirms that waiting polls have missed nothing, with one request for all partitions of a node.

use crate::{
    base::limits::{FEED_CHECK_DEADLINE_MS, FEED_CHECK_TICKS_WITHOUT_GROUPS, FEED_WAIT_MS},
    edge::outboxes::group_member::Times,
    routing::{homes::Homes, watch_requests::CheckCursors},
    time::clock::Clock,
    wire::{member_feed::FeedCursor, peer::PeerRequest as _},
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_cluster::aligned_interval;
use rollcall_presence::{NodeName, PartitionId};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::{Notify, watch};

/// A poll that waits at a home.
#[derive(Clone)]
pub(super) struct WaitingPoll {
    pub(super) home: NodeName,
    pub(super) cursor: FeedCursor,
    pub(super) needs_lease: bool,
    /// Gets the time at which a successful check was sent, or `None` after a failed one. The poll has ended once it is closed.
    pub(super) result: watch::Sender<Option<Times>>,
}

/// The waiting polls of this node.
#[derive(Default)]
pub(crate) struct CursorChecks {
    polls: Mutex<BTreeMap<PartitionId, WaitingPoll>>,
    added: Notify,
}

impl CursorChecks {
    pub(super) fn add(&self, partition: PartitionId, poll: WaitingPoll) {
        self.polls.lock().insert(partition, poll);
        self.added.notify_one();
    }

    /// Checks the polls forever. Requests overlap, so that a slow node delays no other.
    pub(crate) async fn run(&self, homes: &Homes, clock: &dyn Clock) {
        let mut ticks = aligned_interval(Duration::from_millis(FEED_WAIT_MS));
        let (mut requests, mut tick) = (FuturesUnordered::new(), 0);
        loop {
            let is_idle = self.polls.lock().is_empty();
            tokio::select! {
                biased;
                Some(()) = requests.next() => {}
                () = self.added.notified(), if is_idle => {}
                _ = ticks.tick(), if !is_idle => {
                    tick = (tick + 1) % FEED_CHECK_TICKS_WITHOUT_GROUPS;
                    requests.extend(self.due(tick == 0).into_iter().map(|(node, polls)| check(homes, clock, node, polls)));
                }
            }
        }
    }

    /// The polls that need a lease, or `all`, by node.
    fn due(&self, all: bool) -> BTreeMap<NodeName, Vec<(PartitionId, WaitingPoll)>> {
        let (mut polls, mut due) = (self.polls.lock(), BTreeMap::<_, Vec<_>>::new());
        polls.retain(|_, poll| !poll.result.is_closed());
        for (partition, poll) in polls.iter().filter(|(_, poll)| all || poll.needs_lease) {
            due.entry(poll.home.clone()).or_default().push((*partition, poll.clone()));
        }
        due
    }
}

async fn check(homes: &Homes, clock: &dyn Clock, node: NodeName, polls: Vec<(PartitionId, WaitingPoll)>) {
    let (peers, sent) = (homes.peers(), Times::now(clock));
    let cursors = polls.iter().map(|(partition, poll)| (*partition, poll.cursor.clone())).collect();
    let request = CheckCursors { instance: peers.this().clone(), cursors };
    let reply = if node == peers.this().node {
        request.serve(homes.server(), peers.this()).await
    } else {
        peers.request(&node, &request, Duration::from_millis(FEED_CHECK_DEADLINE_MS)).await.ok()
    };
    let are_current = reply.unwrap_or_default();
    for (index, (_, poll)) in polls.iter().enumerate() {
        poll.result.send_replace((are_current.get(index) == Some(&true)).then_some(sent));
    }
}
