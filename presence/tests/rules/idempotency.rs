//! A repeated request with an idempotency key has one effect and one response. Another request with the same key has none.

use crate::{
    encoding::golden_bytes::golden,
    step::{Step, Wish, any_history, history_of, key, living, user, wish},
    world::{TERM, World},
};
use proptest::prelude::*;
use rollcall_presence::{
    Command, CommandReply, Intent, KeyTable, ManualStatus, Meta, PROTOCOL_VERSION, Rejection, RequestKey, SessionSpec,
    StatusWrite, codec,
    idempotency::KeyLookup,
    limits::{KEY_LIFETIME_MS, KEY_RESPONSES_MAX, USED_KEYS_MAX, USED_KEYS_RESERVE},
    request_key::WriteStamp,
    restrictions::RestrictionChange,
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
fn the_latest_sixteen_keys_keep_their_responses() {
    let mut keys = KeyTable::default();
    for name in 0..=u8::try_from(KEY_RESPONSES_MAX).unwrap() {
        keys.remember(&key((name, 1)), u64::from(name), Ok(CommandReply::Total(u32::from(name))), PROTOCOL_VERSION);
    }
    assert_eq!(keys.look_up(&key((0, 1)), KEY_LIFETIME_MS - 1), KeyLookup::ResponseGone);
    assert_eq!(keys.look_up(&key((0, 1)), KEY_LIFETIME_MS + 1_000), KeyLookup::New);
    for name in 1..=u8::try_from(KEY_RESPONSES_MAX).unwrap() {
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
fn under_protocol_10_an_evicted_stamp_rejects_only_earlier_writes_of_the_same_node() {
    let mut keys = KeyTable::default();
    let others = (2..).take(KEY_RESPONSES_MAX).map(|name| stamped(name, 2, name.into()));
    for key in [stamped(0, 1, 9), stamped(1, 1, 8)].into_iter().chain(others) {
        keys.remember(&key, 0, Ok(CommandReply::Done), 10);
    }
    assert_eq!(keys.look_up(&stamped(0, 1, 9), 0), KeyLookup::Overtaken);
    assert_eq!(keys.look_up(&stamped(1, 1, 8), 0), KeyLookup::Overtaken);
    assert_eq!(keys.look_up(&stamped(KEY, 1, 10), 0), KeyLookup::New);
    assert_eq!(keys.look_up(&stamped(KEY, 2, 0), 0), KeyLookup::New);
    assert!(codec::encode(&keys).starts_with(&[250, 1, 1, 9, 0, 0, 16]));
    assert_eq!(codec::decode(&codec::encode(&keys)), Ok(keys.clone()));
    assert!(keys.drop_expired(KEY_LIFETIME_MS) && keys.is_empty());
}

#[test]
fn a_jump_of_the_time_expires_a_key_for_its_client_but_not_for_its_node() {
    let mut keys = KeyTable::default();
    keys.remember(&stamped(0, 1, 9), 0, Ok(CommandReply::Done), PROTOCOL_VERSION);
    assert_eq!(keys.look_up(&stamped(0, 1, 9), KEY_LIFETIME_MS), KeyLookup::Repeated(Box::new(Ok(CommandReply::Done))));
    assert_eq!(keys.look_up(&stamped(0, 1, 10), KEY_LIFETIME_MS), KeyLookup::New);
}

#[test]
fn a_deletion_keeps_used_keys_and_tombstones_with_pinned_bytes() {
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
    golden(&keys, "fb 01 05 00 08 50c069ada771f1f7 fa 00 01 0173 05 00");
    let of_service = RequestKey { is_service: true, ..stamped(1, 7, 9) };
    golden(&of_service, &format!("0120 000709 046b657931 {}", "01".repeat(32)));
    let retry = world.take(0, open);
    assert_eq!((retry.outcome.reply, retry.after.record), (Err(Rejection::ResponseGone), None));
}

/// A world whose first user has sent `count` keys, one every millisecond until now.
fn with_used_keys(count: usize) -> World {
    let mut world = World::new();
    for number in 0..count {
        world.clock += 1;
        let key = RequestKey::new(number.to_string(), [0; 32]);
        world.users[0].keys.remember(&key, world.clock, Ok(CommandReply::Done), PROTOCOL_VERSION);
    }
    world
}

fn send(world: &mut World, key: RequestKey, intent: Intent) -> Result<(), Rejection> {
    let command = Command { user: user(0), term: TERM, at: world.clock, key: Some(key), intent };
    world.take(0, command).outcome.reply.map(drop)
}

#[test]
fn a_user_at_the_limit_of_keys_waits_for_the_oldest_and_a_service_does_not() {
    let mut world = with_used_keys(USED_KEYS_MAX - 1);
    assert_eq!(send(&mut world, key((1, 1)), Intent::ClearStatus), Ok(()));
    let before = timeless(&world);
    let Err(Rejection::TooManyKeys { after_ms }) = send(&mut world, key((2, 1)), Intent::ClearStatus) else {
        panic!("no limit")
    };
    assert_eq!(timeless(&world), before);
    assert_eq!(send(&mut world, key((1, 1)), Intent::ClearStatus), Ok(()), "a retry gets its response");
    assert_eq!(send(&mut world, RequestKey::new("0", [0; 32]), Intent::ClearStatus), Err(Rejection::ResponseGone));
    assert_eq!(send(&mut world, RequestKey { is_service: true, ..key((3, 1)) }, Intent::ClearStatus), Ok(()));
    world.clock += after_ms - 1;
    assert_eq!(send(&mut world, key((2, 1)), Intent::ClearStatus), Err(Rejection::TooManyKeys { after_ms: 1 }));
    world.clock += 1;
    assert_eq!(send(&mut world, key((2, 1)), Intent::ClearStatus), Ok(()));
}

#[test]
fn protective_writes_pass_the_limit_and_their_keys_fill_only_a_reserve() {
    let invisible = Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None));
    let revoke = RestrictionChange::Revoke { issued_before: None, keep_s: 60 };
    let intents =
        [invisible, Intent::Restrict(RestrictionChange::Ban(None)), Intent::Restrict(revoke), Intent::DeleteUser];
    for (count, remembered) in
        [(USED_KEYS_MAX, KeyLookup::ResponseGone), (USED_KEYS_MAX + USED_KEYS_RESERVE, KeyLookup::New)]
    {
        let mut world = with_used_keys(count);
        for (name, intent) in (0..).zip(intents.clone()) {
            assert_eq!(send(&mut world, key((name, 1)), intent), Ok(()), "{name}");
        }
        let keys = &world.users[0].keys;
        assert_eq!(keys.look_up(&key((0, 1)), world.clock), remembered);
        assert_eq!(codec::decode(&codec::encode(keys)).as_ref(), Ok(keys));
    }
}
