//! Only a group mark and expiring keys and tombstones are left of a deleted user, and a user who returns starts anew with higher versions.

use crate::{
    step::{Step, Wish, any_history, history_of, key, living, user},
    world::{Stored, World},
};
use proptest::prelude::*;
use rollcall_presence::{CommandReply, Intent, PublicPresence, idempotency::KeyLookup, limits::KEY_LIFETIME_MS};

#[test]
fn the_idempotency_key_of_a_deletion_is_dropped_once_it_has_expired() {
    let mut world = World::new();
    let wish = |intent| Wish::Plain(intent);
    world.act(&Step { user: 0, after_ms: 1, key: None, wish: wish(Intent::ClearStatus) });
    world.act(&Step { user: 0, after_ms: 1, key: Some((1, 1)), wish: wish(Intent::DeleteUser) });
    assert!(!world.users[0].keys.is_empty());
    let tidied = |world: &mut World, after_ms: i64| {
        world.act(&Step { user: 0, after_ms, key: None, wish: wish(Intent::DropExpired) });
        world.users[0].without_mark() == Stored::default()
    };
    let lifetime_ms = i64::try_from(KEY_LIFETIME_MS).unwrap();
    assert!(!tidied(&mut world, lifetime_ms - 1), "it must get the same response until then");
    assert!(tidied(&mut world, 1));
}

proptest! {
    #[test]
    fn a_deleted_user_is_gone_and_returns_at_higher_versions(
        before in any_history(),
        who in 0..3usize,
        after in history_of(living(), false),
    ) {
        let mut world = World::new();
        for step in &before {
            world.act(step);
        }
        let stored = world.users[who].clone();
        let done = world.act(&Step { user: who, after_ms: 1, key: None, wish: Wish::Plain(Intent::DeleteUser) });
        prop_assert_eq!(done.outcome.reply, Ok(CommandReply::Done));
        prop_assert_eq!(done.outcome.deleted, stored.record.is_some());
        let sessions: Vec<_> = stored.known().sessions.into_iter().map(|s| s.id).collect();
        prop_assert_eq!(done.outcome.ended, sessions);
        if stored.record.is_some() {
            let mut left = world.users[who].without_mark();
            for name in 0..=u8::MAX {
                let found = left.keys.look_up(&key((name, 0)), done.outcome.at);
                prop_assert!(matches!(found, KeyLookup::New | KeyLookup::ResponseGone), "{:?}", found);
            }
            left.keys.drop_expired(done.outcome.at + KEY_LIFETIME_MS);
            prop_assert_eq!(&left, &Stored::default());
        }
        prop_assert_eq!(
            PublicPresence::of(&user(who), &world.users[who].known()),
            PublicPresence::never_seen(user(who))
        );
        let highest = world.ledger.revision;
        for step in after.iter().filter(|d| d.user == who) {
            let version = world.act(step).shown_after().version;
            prop_assert!(version == 0 || version > highest);
            prop_assert!(stored.known().shown.version <= highest);
        }
    }
}
