//! Counts what this node delivers, by user and by room.
//!
//! A delivery is too cheap to update a sketch for each. The first ones of each second are all counted, and later ones are sampled ever
//! more sparsely and weighted to match, so the cost grows only with the logarithm of the rate.

use crate::base::sampling::is_sampled;
use rollcall_api::{service::Delivery, sketch::Sketch, wire::EncodedPresence};
use rollcall_presence::{RoomId, UserId};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

/// The deliveries per second that are counted exactly. Each doubling of the rate adds half as many samples.
const EXACT_PER_S: u64 = 1_024;

#[derive(Debug, Default)]
struct Sampler {
    total: AtomicU64,
    /// The total at the start of this second.
    base: AtomicU64,
}

impl Sampler {
    /// Calls `count` with each sampled item, and the number of items that it stands for.
    fn sample<T>(&self, items: &[T], count: impl Fn(&T, u64)) {
        let first = self.total.fetch_add(items.len() as u64, Relaxed);
        let stride = (first.saturating_sub(self.base.load(Relaxed)) / EXACT_PER_S + 1).next_power_of_two();
        for (item, position) in items.iter().zip(first..) {
            if is_sampled(position, stride) {
                count(item, stride);
            }
        }
    }
}

/// The deliveries of this node.
#[derive(Debug, Default)]
pub(crate) struct DeliveryCounts {
    pub(crate) users: Sketch<UserId, 1>,
    pub(crate) rooms: Sketch<RoomId, 1>,
    watched: Sampler,
    in_rosters: Sampler,
    gone: Sampler,
    in_rooms: Sampler,
    /// The monotonic time of the last tick.
    now_ms: AtomicU64,
}

impl DeliveryCounts {
    pub(crate) fn tick(&self, now_ms: u64) {
        if self.now_ms.swap(now_ms, Relaxed) / 1_000 != now_ms / 1_000 {
            for sampler in [&self.watched, &self.in_rosters, &self.gone, &self.in_rooms] {
                sampler.base.store(sampler.total.load(Relaxed), Relaxed);
            }
        }
    }

    /// The number of presences that were delivered since the start.
    pub(crate) fn presences(&self) -> u64 {
        self.watched.total.load(Relaxed) + self.in_rosters.total.load(Relaxed)
    }

    /// Counts what is handed to one connection.
    pub(crate) fn count(&self, delivery: &Delivery) {
        let now_ms = self.now_ms.load(Relaxed);
        let user = |user: &UserId, weight: u64| self.users.add(user, [weight], now_ms);
        let presence = |presence: &Arc<EncodedPresence>, weight: u64| user(&presence.user, weight);
        let room = |room: &RoomId, members: usize| {
            self.in_rooms
                .sample(&[room], |room, weight| self.rooms.add(room, [weight * members.max(1) as u64], now_ms));
        };
        match delivery {
            Delivery::Presences(presences) => self.watched.sample(presences, presence),
            Delivery::RosterChanges(changes) => {
                self.in_rosters.sample(&changes.joined, presence);
                self.in_rosters.sample(&changes.changed, presence);
                self.gone.sample(&changes.gone, user);
            }
            Delivery::RoomChanges(changes) => {
                room(&changes.room, changes.joined.len() + changes.changed.len() + changes.left.len());
            }
            Delivery::RoomList(list) => room(&list.room, list.members.len()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn a_flood_is_estimated_from_few_samples_and_the_next_second_is_exact() {
        let (counts, samples, sums) = (DeliveryCounts::default(), Cell::new(0), <[Cell<u64>; 4]>::default());
        let deliver_to_all = || {
            counts.watched.sample(&sums, |sum, weight| {
                sum.set(sum.get() + weight);
                samples.set(samples.get() + 1);
            });
        };
        (0..250_000).for_each(|_| deliver_to_all());
        assert!(samples.get() < 7_000, "{samples:?}");
        assert!(sums.iter().all(|sum| sum.get().abs_diff(250_000) < 25_000), "{sums:?}");
        let before = sums[0].get();
        counts.tick(1_000);
        deliver_to_all();
        assert_eq!(sums[0].get(), before + 1);
    }
}
