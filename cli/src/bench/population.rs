//! The users of the HTTP workloads when there are more users than connections.
//!
//! Owns their ids, contacts and status histories. Each is a pure function of the user's index, so a million users cost the load
//! generator no memory, and a later run finds the same users. A smaller population is a subset of a larger one.

use rollcall_client::{Choice, Setting};
use std::{collections::BTreeSet, sync::Arc};

/// The length of an id without its prefix, as in a CUID. ULIDs have 26 bytes.
const ID_BYTES: usize = 25;
/// The characters of an id, five bits each.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
/// The status texts of a history.
const TEXTS: [&str; 8] = [
    "In a meeting",
    "Lunch",
    "Focus time, replies will be slow",
    "On a call",
    "Commuting",
    "Working from home",
    "Back in 10 minutes",
    "Reviewing the quarterly plan",
];

/// A pseudo-random sequence (`SplitMix64`). It is spelled out so that no dependency update changes the ids of kept users.
pub(super) struct Sequence(pub(super) u64);

impl Sequence {
    /// Different states yield different numbers.
    fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `limit`.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.draw() % limit.max(1) as u64).unwrap_or_default()
    }
}

/// The users numbered from 0 to `size - 1`.
#[derive(Clone)]
pub(super) struct Population {
    pub(super) size: usize,
    prefix: Arc<str>,
    seed: u64,
}

impl Population {
    pub(super) fn new(size: usize, prefix: &str, seed: u64) -> Self {
        Self { size, prefix: prefix.into(), seed: Sequence(seed).draw() }
    }

    /// An opaque id: neighbors in key order share no more than chance gives them. The first 13 characters make it unique.
    pub(super) fn id(&self, user: usize) -> String {
        let mut sequence = Sequence(self.seed ^ user as u64);
        let bits = u128::from(sequence.draw()) | (u128::from(sequence.draw()) << 64);
        let mut id = String::with_capacity(self.prefix.len() + ID_BYTES);
        id.push_str(&self.prefix);
        id.extend((0..ID_BYTES).map(|at| char::from(ALPHABET[((bits >> (5 * at)) & 31) as usize])));
        id
    }

    /// The ids of `count` different other users, or of all others if there are fewer.
    pub(super) fn contacts(&self, user: usize, count: usize) -> Vec<String> {
        let others = self.size.saturating_sub(1);
        let mut sequence = Sequence(!self.seed ^ user as u64);
        let mut chosen = BTreeSet::new();
        while chosen.len() < count.min(others) {
            chosen.insert((user + 1 + sequence.below(others)) % self.size);
        }
        chosen.into_iter().map(|other| self.id(other)).collect()
    }

    /// The status that causes a user's history entry number `entry`. Entry 0 is the opening of the session.
    ///
    /// Every other entry is a return to plain `online`, so each status differs from the previous one. Of the rest, half have a text.
    pub(super) fn status(&self, user: usize, entry: u32) -> Setting<'static> {
        if entry.is_multiple_of(2) {
            return Choice::Online.into();
        }
        let mut sequence = Sequence(self.seed ^ user as u64 ^ (u64::from(entry) << 32));
        let text = Some(TEXTS[sequence.below(TEXTS.len())]);
        match sequence.below(6) {
            0 => Setting { text, ..Choice::Online.into() },
            1 => Setting { text, ..Choice::Away.into() },
            2 => Setting { text, ..Choice::Dnd.into() },
            _ => Choice::Away.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_opaque_and_independent_of_the_size() {
        let (small, large) = (Population::new(10, "", 0), Population::new(2_000, "", 0));
        assert_eq!(small.id(7), large.id(7));
        assert_ne!(small.id(7), Population::new(10, "", 1).id(7));
        assert_eq!(small.id(7).len(), 25);
        let starts: BTreeSet<String> = (0..large.size).map(|user| large.id(user)[..7].to_owned()).collect();
        assert_eq!(starts.len(), large.size);
    }

    #[test]
    fn contacts_are_distinct_and_exclude_the_user() {
        let population = Population::new(45, "p-", 0);
        let mut all: BTreeSet<String> = population.contacts(3, 44).into_iter().collect();
        assert!(all.insert(population.id(3)));
        assert_eq!(all, (0..45).map(|user| population.id(user)).collect());
    }
}
