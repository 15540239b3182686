//! Sends one of openraft's appends in pieces that fit the peer's budget, without the entries that the follower already has.
//!
//! Each piece is an ordinary append, so the follower needs no support for this.

use crate::{
    base::limits::{PROBED_APPEND_BYTES, PROBED_PARTS, SMALL_APPEND_BYTES},
    protocol::{
        messages::AppendResponse,
        types::{LogId, RaftEntry, TypeConfig},
        wire::entry_bytes,
    },
    transport::flow::budget::PeerBudgets,
};
use futures::future::try_join_all;
use openraft::{
    AnyError,
    errors::{RPCError, Unreachable},
    raft::AppendEntriesRequest,
};

type Append = AppendEntriesRequest<TypeConfig>;
pub(super) type AppendOutcome = Result<AppendResponse, RPCError<TypeConfig>>;

/// The last entry that a follower has after `append`.
pub(super) fn end_of(append: &Append) -> Option<LogId> {
    append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id)
}

/// Sends `append` through `send`. `continues` says that it begins where the previous one ended, and that one succeeded.
pub(super) async fn send_in_pieces<F: Future<Output = AppendOutcome>>(
    mut append: Append,
    continues: bool,
    budgets: &PeerBudgets,
    send: impl Fn(Append) -> F,
) -> AppendOutcome {
    let mut sizes: Vec<usize> = append.entries.iter().map(entry_bytes).collect();
    let bytes: usize = sizes.iter().sum();
    if bytes <= SMALL_APPEND_BYTES {
        return send(append).await;
    }
    let start = append.prev_log_id;
    // openraft searches for the end of a follower's log with full appends, and repeats those that fail.
    if !continues && bytes > PROBED_APPEND_BYTES {
        let (count, response) = probe(&append, &send).await?;
        if !response.is_success() {
            return Ok(response);
        }
        take_front(&mut append, count);
        sizes.drain(..count);
    }
    // A follower that keeps up may be a moment behind the quorum.
    let deciding = if continues { append.entries.last() } else { append.entries.first() };
    let is_backlog = deciding.map(|entry| entry.log_id) <= append.leader_commit;
    let budget = if is_backlog { &budgets.backlog } else { &budgets.live };
    while !sizes.is_empty() {
        let reservation = budget.reserve(|room| take_fitting(&mut sizes, room)).await;
        let (prev, count) = (append.prev_log_id, append.entries.len() - sizes.len());
        let response = send(take_front(&mut append, count)).await?;
        match response {
            AppendResponse::Success => reservation.acknowledge(),
            // The replica was recreated meanwhile. openraft would take this for a conflict at `start`.
            AppendResponse::Conflict if prev != start => {
                return Err(RPCError::Unreachable(Unreachable::new(&AnyError::error("the follower lost its log"))));
            }
            _ => return Ok(response),
        }
    }
    Ok(AppendResponse::Success)
}

/// Finds out with empty appends how many of the entries the follower has at least. The response is no success if it rejects `append`.
async fn probe<F: Future<Output = AppendOutcome>>(
    append: &Append,
    send: &impl Fn(Append) -> F,
) -> Result<(usize, AppendResponse), RPCError<TypeConfig>> {
    let mut counts: Vec<usize> = (0..=PROBED_PARTS).map(|part| append.entries.len() * part / PROBED_PARTS).collect();
    counts.dedup();
    let mut probes = Vec::new();
    for count in &counts {
        let prev_log_id = append.entries[..*count].last().map(|entry| entry.log_id).or(append.prev_log_id);
        probes.push(send(Append { prev_log_id, entries: Vec::new(), ..*append }));
    }
    let mut responses = try_join_all(probes).await?;
    let at = responses.iter().rposition(AppendResponse::is_success).unwrap_or(0);
    Ok((counts[at], responses.swap_remove(at)))
}

/// Splits off the first `count` entries.
fn take_front(append: &mut Append, count: usize) -> Append {
    let entries: Vec<RaftEntry> = append.entries.drain(..count).collect();
    let front = Append { entries, ..*append };
    append.prev_log_id = end_of(&front);
    front
}

/// Removes the first size and the following ones that fit into `room`. Returns their sum.
fn take_fitting(sizes: &mut Vec<usize>, room: usize) -> usize {
    let (mut count, mut bytes) = (0, 0);
    while let Some(size) = sizes.get(count).filter(|size| count == 0 || bytes + **size <= room) {
        (count, bytes) = (count + 1, bytes + size);
    }
    sizes.drain(..count);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        protocol::types::{CommittedLeader, Vote},
        transport::flow::budget::Budgets,
    };
    use openraft::entry::RaftEntry as _;
    use std::cell::{Cell, RefCell};

    const PREV: u64 = 1_000;
    const LAST: u64 = 17_000;

    /// Sends the entries after `PREV` to a follower whose log ends at `end`. Returns whether it has all, and the length of each piece.
    async fn replicate(end: u64) -> (bool, Vec<u64>) {
        let id = |index| LogId::new(CommittedLeader { term: 1 }, index);
        let entries = (PREV + 1..=LAST).map(|index| RaftEntry::new_blank(id(index))).collect();
        let append = Append {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(id(PREV)),
            entries,
            leader_commit: Some(id(LAST)),
        };
        let (end, pieces) = (Cell::new(end), RefCell::new(Vec::new()));
        let follower = |piece: Append| {
            let (prev, last) = (piece.prev_log_id.unwrap().index, end_of(&piece).unwrap().index);
            assert_eq!(last - prev, piece.entries.len() as u64);
            pieces.borrow_mut().extend((last > prev).then_some(last - prev));
            if prev > end.get() {
                return std::future::ready(Ok(AppendResponse::Conflict));
            }
            end.set(end.get().max(last));
            std::future::ready(Ok(AppendResponse::Success))
        };
        let response = send_in_pieces(append, false, &Budgets::default().of(2), follower).await.unwrap();
        assert_eq!(response.is_success(), end.get() == LAST);
        (response.is_success(), pieces.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn only_what_the_follower_can_use_is_sent() {
        assert_eq!(replicate(PREV - 1).await, (false, Vec::new()));
        assert_eq!(replicate(LAST).await, (true, Vec::new()));
        assert_eq!(replicate(LAST - 1_500).await, (true, vec![2_000]));
        let (has_all, pieces) = replicate(PREV).await;
        assert!(has_all && pieces.len() > 1 && pieces.iter().sum::<u64>() == LAST - PREV, "{pieces:?}");
    }
}
