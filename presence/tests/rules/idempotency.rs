//! A repeated request with an idempotency key has one effect and one response. Another request with the same key has none.

use crate::{
    step::{Step, Wish, any_history, history_of, key, living, user, wish},
    world::{TERM, World},
};
use proptest::prelude::*;
use rollcall_presence::{
    Command, CommandReply, Intent, KeyTable, Rejection, RequestKey, SessionSpec, codec,
    idempotency::KeyLookup,
    limits::{KEY_LIFETIME_MS, KEYS_MAX},
    request_key::WriteStamp,
};

/// A key that no random history uses.
const KEY: u8 = 200;

/// The world without its times, which is what a command without effect must leave unchanged.
fn timeless(world: &World) -> World {
    let mut world = world.clone();
    world.ledger.now = 0;
    world.clock = 0;
    world
}

fn keyed(user: usize, wish: &Wish, digest: u8) -> Step {
    Step { user, after_ms: 10, key: Some((KEY, digest)), wish: wish.clone() }
}

proptest! {
    #[test]
    fn a_repeated_request_has_one_effect_and_the_same_response(
        before in any_history(),
        user in 0..3usize,
        request in wish(),
        between in history_of(living(), false),
    ) {
        let mut world = World::new();
        for step in &before {
            world.act(step);
        }
        world.clock = world.clock.max(world.ledger.now);
        let first = world.act(&keyed(user, &request, 1));
        let first_at = first.outcome.at;
        for step in between.iter().filter(|d| d.after_ms > 0) {
            if world.clock + 31_000 < first_at + KEY_LIFETIME_MS {
                world.act(step);
            }
        }
        let as_it_was = timeless(&world);
        let again = world.take(user, Command { at: world.clock, ..first.command.clone() });
        prop_assert_eq!(&again.outcome.reply, &first.outcome.reply);
        prop_assert_eq!(&timeless(&world), &as_it_was);
        prop_assert!(again.outcome.rows.is_empty() && again.outcome.presence.is_none());
        let other = world.act(&keyed(user, &request, 2));
        prop_assert_eq!(other.outcome.reply, Err(Rejection::KeyReused));
        prop_assert_eq!(&timeless(&world), &as_it_was);
    }

    #[test]
    fn a_key_is_forgotten_after_ten_minutes(user in 0..3usize, request in living(), early_ms in 1..1_000u64) {
        let mut world = World::new();
        let first = world.act(&keyed(user, &request, 1));
        let reused = |world: &mut World, at| {
            let intent = Intent::ClearStatus;
            let command = Command { at, key: Some(key((KEY, 2))), intent, ..first.command.clone() };
            world.take(user, command).outcome.reply == Err(Rejection::KeyReused)
        };
        let end = first.outcome.at + KEY_LIFETIME_MS;
        prop_assert!(reused(&mut world.clone(), end - early_ms));
        prop_assert!(!reused(&mut world, end));
    }
}

#[test]
fn the_latest_sixteen_keys_are_remembered() {
    let mut keys = KeyTable::default();
    for name in 0..=u8::try_from(KEYS_MAX).unwrap() {
        keys.remember(&key((name, 1)), u64::from(name), Ok(CommandReply::Total(u32::from(name))));
    }
    assert_eq!(keys.look_up(&key((0, 1)), 20), KeyLookup::New);
    for name in 1..=u8::try_from(KEYS_MAX).unwrap() {
        let KeyLookup::Repeated(response) = keys.look_up(&key((name, 1)), 20) else { panic!("{name} is forgotten") };
        assert_eq!(*response, Ok(CommandReply::Total(u32::from(name))));
        assert_eq!(keys.look_up(&key((name, 2)), 20), KeyLookup::Reused);
    }
}

#[test]
fn a_deletion_retried_with_its_key_does_not_delete_the_recreated_user() {
    let mut world = World::new();
    let open =
        SessionSpec::Http(crate::step::session(1), crate::step::device(0), rollcall_presence::Activity::Active.into())
            .into();
    let plain = |intent: &Intent| Step { user: 0, after_ms: 10, key: None, wish: Wish::Plain(intent.clone()) };
    world.act(&plain(&open));
    let deletion = world.act(&keyed(0, &Wish::Plain(Intent::DeleteUser), 1));
    assert!(deletion.outcome.deleted);
    world.act(&plain(&open));
    let again = world.take_in_term(TERM, 0, deletion.command);
    assert_eq!(again.outcome.reply, Ok(CommandReply::Done));
    assert!(!again.outcome.deleted && world.users[0].record.is_some());
}

fn stamped(name: u8, origin: u64, sequence: u64) -> RequestKey {
    RequestKey { stamp: Some(WriteStamp { origin, sequence }), ..key((name, 1)) }
}

#[test]
fn an_evicted_stamp_rejects_only_earlier_writes_of_the_same_node() {
    let mut keys = KeyTable::default();
    let others = (2..).take(KEYS_MAX).map(|name| stamped(name, 2, name.into()));
    for key in [stamped(0, 1, 9), stamped(1, 1, 8)].into_iter().chain(others) {
        keys.remember(&key, 0, Ok(CommandReply::Done));
    }
    assert_eq!(keys.look_up(&stamped(0, 1, 9), 0), KeyLookup::Overtaken);
    assert_eq!(keys.look_up(&stamped(1, 1, 8), 0), KeyLookup::Overtaken);
    assert_eq!(keys.look_up(&stamped(KEY, 1, 10), 0), KeyLookup::New);
    assert_eq!(keys.look_up(&stamped(KEY, 2, 0), 0), KeyLookup::New);
    assert!(keys.drop_expired(KEY_LIFETIME_MS) && keys.is_empty());
}

#[test]
fn a_jump_of_the_time_expires_a_key_for_its_client_but_not_for_its_node() {
    let mut keys = KeyTable::default();
    keys.remember(&stamped(0, 1, 9), 0, Ok(CommandReply::Done));
    assert_eq!(keys.look_up(&stamped(0, 1, 9), KEY_LIFETIME_MS), KeyLookup::Repeated(Box::new(Ok(CommandReply::Done))));
    assert_eq!(keys.look_up(&stamped(0, 1, 10), KEY_LIFETIME_MS), KeyLookup::New);
}

#[test]
fn a_deletion_keeps_stamps_and_tombstones_with_pinned_bytes() {
    let (mut world, session) = (World::new(), rollcall_presence::SessionId::new("s").unwrap());
    world.clock = 5;
    let intent = SessionSpec::WebSocket(
        session.clone(),
        crate::step::device(0),
        rollcall_presence::Activity::Active,
        None,
        None,
    )
    .into();
    let open = Command { user: user(0), term: TERM, at: 5, key: Some(stamped(1, 7, 9)), intent };
    assert_eq!(codec::encode(&stamped(1, 7, 9)), [&[0, 7, 9][..], &codec::encode(&key((1, 1)))].concat());
    assert_eq!(codec::decode(&codec::encode(&open)), Ok(open.clone()));
    world.take(0, open.clone());
    let keys = world.put(0, Intent::DeleteUser).after.keys;
    assert!(keys.is_revoked(&session));
    assert_eq!(codec::encode(&keys), [250, 1, 7, 9, 5, 1, 1, b's', 5, 0]);
    assert_eq!(codec::decode(&codec::encode(&keys)), Ok(keys));
    let retry = world.take(0, open);
    assert_eq!((retry.outcome.reply, retry.after.record), (Err(Rejection::Overtaken), None));
}
