//! Replaces a leader whose node is gone, sooner than openraft would.
//!
//! openraft lets the leader's lease run out, and then waits for a random time, so that replicas do not start an election together. Once the
//! link to the leader's node was lost, replicas take turns instead of that second wait. A pre-vote comes first, which no voter grants while
//! it is bound by the lease: a lost link alone deposes no leader. A replica that rejects a pre-vote is a better candidate, so it goes next.
//! If no candidate wins, openraft's normal elections continue.

use super::replica::{Replica, jitter};
use crate::transport::interface::PeerLink;
use futures::FutureExt;
use openraft::async_runtime::watch::WatchReceiver;
use std::time::Duration;
use tokio::task::unconstrained;

/// Starts an election if the leader's node is gone, its lease has run out, and it is the turn of `replica`. Called twice in each `turn`.
pub(super) fn campaign_if_due(replica: &Replica, link: &dyn PeerLink, lease: Duration, turn: Duration) {
    let Some((rank, candidates)) = rank(replica, link) else { return };
    let last_append = replica.last_append();
    let Some(over) = last_append.elapsed().and_then(|silence| silence.checked_sub(lease)) else { return };
    if last_append.take_rejection() || is_turn(over, turn, rank, candidates) {
        // openraft's own elections still come if the group has no room for this.
        let _ = unconstrained(replica.group().trigger().elect(true)).now_or_never();
    }
}

/// The rank of `replica` among those that can succeed a leader whose node is gone, and their number.
fn rank(replica: &Replica, link: &dyn PeerLink) -> Option<(usize, usize)> {
    let metrics = replica.group().metrics();
    let metrics = metrics.borrow_watched();
    let members = metrics.membership_config.membership();
    let reaches = |id: u64| members.get_node(&id).is_some_and(|member| link.reaches(&member.name, id));
    let (me, leader) = (metrics.id, metrics.current_leader?);
    if !replica.last_append().has_lost_leader(reaches(leader)) || !replica.may_vote() {
        return None;
    }
    let mut candidates: Vec<u64> =
        members.voter_ids().filter(|id| *id == me || *id != leader && reaches(*id)).collect();
    // Not the same node first in all groups.
    candidates.sort_by_key(|id| jitter(*id, replica.id(), u64::MAX));
    Some((candidates.iter().position(|id| *id == me)?, candidates.len()))
}

/// Whether candidate number `rank` starts an election, `over` after the lease ran out. Only the first half of a turn counts, and a little
/// more because checks can run late. That way the pre-votes of two candidates never overlap.
fn is_turn(over: Duration, turn: Duration, rank: usize, candidates: usize) -> bool {
    let (over, turn) = (over.as_millis(), turn.as_millis().max(1));
    over / turn % candidates.max(1) as u128 == rank as u128 && over % turn < (turn * 5).div_ceil(8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_take_turns_with_a_pause_between_them() {
        let turn = Duration::from_millis(200);
        let stands = |rank: usize| {
            (0..800).filter(|ms| is_turn(Duration::from_millis(*ms), turn, rank, 2)).collect::<Vec<u64>>()
        };
        assert_eq!(stands(0), (0..125).chain(400..525).collect::<Vec<_>>());
        assert_eq!(stands(1), (200..325).chain(600..725).collect::<Vec<_>>());
    }
}
