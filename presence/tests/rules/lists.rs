//! A change of contacts or blocks happens completely or not at all, capacities are respected, and counts equal what is stored.

use crate::{
    step::any_history,
    world::{POLICY, World},
};
use proptest::prelude::*;
use rollcall_presence::{CommandReply, Intent, ListKind, Rejection, UserId, outcome::Capacity};
use std::collections::BTreeSet;

proptest! {
    #[test]
    fn list_counts_match_the_stored_entries(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            world.act(step);
            let records = || world.users.iter().filter_map(|u| u.record.as_ref());
            prop_assert_eq!(world.ledger.users, records().count() as u64);
            prop_assert_eq!(world.ledger.online, records().filter(|r| !r.sessions.is_empty()).count() as u64);
            let sessions: usize = records().map(|r| r.sessions.len()).sum();
            prop_assert_eq!(world.ledger.sessions, sessions as u64);
            for stored in &world.users {
                let record = stored.known();
                prop_assert_eq!(record.contacts as usize, stored.count(ListKind::Contacts));
                prop_assert_eq!(record.blocks as usize, stored.count(ListKind::Blocks));
                prop_assert_eq!(record.has_profile, stored.profile.is_some());
            }
        }
    }

    #[test]
    fn a_list_change_is_atomic_and_respects_the_capacity(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            let done = world.act(step);
            let Intent::ChangeList(changes) = &done.command.intent else { continue };
            if done.command.key.is_some() {
                continue; // `idempotency` checks these
            }
            let on = |stored: &crate::world::Stored| -> BTreeSet<UserId> {
                stored.lists.keys().filter(|(l, _)| *l == changes.list).map(|(_, other)| other.clone()).collect()
            };
            let (max, what) = match changes.list {
                ListKind::Contacts => (POLICY.contacts_max, Capacity::Contacts),
                ListKind::Blocks => (POLICY.blocks_max, Capacity::Blocks),
            };
            let was = on(&done.before);
            let mut wanted: BTreeSet<UserId> = was.iter().filter(|o| !changes.remove.contains(o)).cloned().collect();
            wanted.extend(changes.add.iter().filter(|o| **o != done.command.user).cloned());
            if wanted.len() > max as usize {
                prop_assert_eq!(done.outcome.reply, Err(Rejection::LimitExceeded { what, max }));
                prop_assert_eq!(on(&done.after), was);
            } else {
                prop_assert_eq!(done.outcome.reply, Ok(CommandReply::Total(wanted.len() as u32)));
                prop_assert_eq!(on(&done.after), wanted);
            }
            let kept = done.after.lists.iter().filter(|(k, _)| done.before.lists.contains_key(k));
            for (key, added) in kept {
                prop_assert_eq!(done.before.lists.get(key), Some(added), "an id on the list keeps its time");
            }
        }
    }
}
