//! Marks the watched users of a partition as stale, or as fresh again, at a limited pace.
//!
//! Each mark is a delivery to every watcher. Millions at once would starve Raft, which would then lose further homes.

use crate::{
    base::limits::{STALE_STEPS_PER_TICK, STALE_STEPS_PER_WATCHER},
    edge::watches::subject::Subject,
};
use rollcall_presence::PartitionId;
use std::{collections::VecDeque, sync::Arc};

#[derive(Default)]
pub(super) struct StaleMarks {
    /// Partitions in the order of their turns, each with its mark and the users that have yet to get it.
    pending: VecDeque<(PartitionId, bool, Vec<Arc<Subject>>)>,
    /// The work done since the last tick.
    steps: usize,
}

impl StaleMarks {
    /// Replaces the pending marks of a partition. A repeated mark neither loses its turn nor restarts the work in progress.
    pub(super) fn begin(&mut self, partition: PartitionId, stale: bool, subjects: Vec<Arc<Subject>>) {
        self.pending.retain(|(of, mark, _)| *of != partition || *mark == stale);
        match self.pending.iter_mut().skip(1).find(|(of, ..)| *of == partition) {
            Some((.., waiting)) => *waiting = subjects,
            None => self.pending.push_back((partition, stale, subjects)),
        }
        self.advance();
    }

    /// Marks no further users of a partition as fresh, because its home is lost again.
    pub(super) fn cancel_fresh(&mut self, partition: PartitionId) {
        self.pending.retain(|(of, stale, _)| *stale || *of != partition);
    }

    pub(super) fn tick(&mut self) {
        self.steps = 0;
        self.advance();
    }

    fn advance(&mut self) {
        self.pending.retain_mut(|(_, stale, subjects)| {
            while let Some(subject) = subjects.pop_if(|_| self.steps < STALE_STEPS_PER_TICK) {
                self.steps += 1 + STALE_STEPS_PER_WATCHER * subject.set_stale(*stale);
            }
            !subjects.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::{
        connections::outbox::Outbox,
        watches::{latest::KnownDecisions, subject::Subjects},
    };
    use rollcall_presence::{PublicPresence, UserId, Viewer};

    #[test]
    fn marks_are_paced_and_a_lost_home_stops_the_fresh_ones() {
        let (subjects, partition) = (Subjects::default(), PartitionId(0));
        let per_tick = STALE_STEPS_PER_TICK.div_ceil(1 + STALE_STEPS_PER_WATCHER);
        let outbox = Outbox::new(Viewer { user: UserId::new("viewer").unwrap(), service: true });
        for user in (0..per_tick + 7).map(|n| UserId::new(&format!("u{n}")).unwrap()) {
            outbox.add(&subjects, &user, true);
            subjects.get(&user).unwrap().set_presence(
                &PublicPresence::never_seen(user.clone()),
                1,
                false,
                KnownDecisions::Complete,
            );
        }
        let all = subjects.of_partition(partition);
        let stale = || all.iter().filter(|subject| subject.latest().unwrap().stale).count();
        let mut marks = StaleMarks::default();
        marks.begin(partition, true, all.clone());
        assert_eq!(stale(), per_tick);
        marks.begin(partition, true, Vec::new());
        marks.cancel_fresh(partition);
        marks.tick();
        assert_eq!(stale(), all.len());
        marks.tick();
        marks.begin(partition, false, all.clone());
        marks.cancel_fresh(partition);
        marks.tick();
        assert_eq!(stale(), 7);
    }
}
