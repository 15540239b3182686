//! Spreads the reads of orphans' users, and of users of a cut-off home, over rounds. It is pure.
//!
//! Reading all users of a large gateway at once delays Raft enough to cause elections, which then cut off more users.

use crate::base::limits::{GRACE_CHECK_MS, GRACE_USERS_PER_CHECK};

/// The fewest turns of a partition in a grace period. A read is what keeps the orphan of a gateway listed beyond that period.
const TURNS_PER_GRACE_PERIOD: u64 = 3;

/// Gives the partitions turns. With few users, each has one in every round.
pub(super) struct ReadRounds {
    partitions: usize,
    turns_min: usize,
    next: usize,
    /// The turns of this round so far.
    turns: usize,
}

impl ReadRounds {
    pub(super) fn new(partitions: usize, grace_ms: u64) -> Self {
        let rounds = (grace_ms / TURNS_PER_GRACE_PERIOD / GRACE_CHECK_MS).max(1);
        Self { partitions, turns_min: partitions.div_ceil(rounds as usize), next: 0, turns: 0 }
    }

    /// Begins a round. Returns all partitions, in the order of their turns.
    pub(super) fn begin(&mut self) -> impl Iterator<Item = usize> + use<> {
        self.next = (self.next + std::mem::take(&mut self.turns)) % self.partitions;
        (self.next..self.partitions).chain(0..self.next)
    }

    /// Whether the next partition gets a turn, if the round has this many `users` already.
    pub(super) fn take_turn(&mut self, users: usize) -> bool {
        let has_turn = users < GRACE_USERS_PER_CHECK || self.turns < self.turns_min;
        self.turns += usize::from(has_turn);
        has_turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_take_turns_only_if_they_have_many_users() {
        let mut rounds = ReadRounds::new(5, 4_500);
        let mut round = |users: usize| Vec::from_iter(rounds.begin().filter(|_| rounds.take_turn(users)));
        assert_eq!(round(0), [0, 1, 2, 3, 4]);
        assert_eq!([GRACE_USERS_PER_CHECK; 3].map(round), [[0, 1], [2, 3], [4, 0]]);
    }
}
