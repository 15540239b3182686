//! A text can stay while its user is offline, and still does not reveal who is invisible.

use super::{
    dnd::{change, opening, put_schedule, window},
    invisibility::{ALICE, shown, sign_off, step},
};
use crate::{
    encoding::golden_bytes::golden,
    restoring::parts,
    step::{Wish, hidden, history_of, living, meta, user},
    world::World,
};
use proptest::{collection::vec, option, prelude::*, sample::select};
use rollcall_presence::{
    BackupRecord, Intent,
    ManualStatus::{self, Away, Dnd, Invisible, Online},
    Meta, PublicPresence, StatusSetting, StatusWrite, UserRecord,
    dnd::DndChange,
    restored::BackupExtension,
};

fn lasting(status: ManualStatus, text: &str, expires_in_s: Option<u64>) -> Intent {
    Intent::PutStatus(StatusWrite {
        show_offline: true,
        ..StatusWrite::new(status, Some(text.into()), meta(&format!(r#"{{"{text}":1}}"#)), expires_in_s)
    })
}

/// The status picker of 0.3.0 copies a text that does not expire, and never sends `show_offline`.
fn pick_invisible(world: &World) -> Intent {
    let StatusSetting { text, meta, expires_at, .. } = world.users[ALICE].known().setting;
    let (text, meta) = if expires_at.is_none() { (text, meta) } else { (None, Meta::empty()) };
    Intent::PutStatus(StatusWrite::new(Invisible, text, meta, None))
}

fn any_dnd() -> impl Strategy<Value = Wish> {
    let (snooze, end) = (change(DndChange::Snooze { expires_in_s: 20 }), change(DndChange::End));
    select(vec![snooze, end, put_schedule(0..u64::MAX), Intent::AdvanceDnd(window(0..1))]).prop_map(Wish::Plain)
}

/// Lets time pass, with what the home's timer does.
fn wait(world: &mut World, ms: u64) {
    world.clock += ms;
    while let Some(expires_at) = world.users[ALICE].known().next_expiry().filter(|at| *at <= world.clock) {
        world.put(ALICE, Intent::ExpireStatus { expires_at });
    }
}

fn text(world: &World) -> Option<Box<str>> {
    PublicPresence::of(&user(ALICE), &world.users[ALICE].known()).text
}

proptest! {
    #[test]
    fn an_invisible_user_looks_like_an_offline_one(
        before in history_of(prop_oneof![6 => living(), 1 => any_dnd()], false),
        leave in option::weighted(0.8, (select(vec![Online, Away, Dnd]), option::of(1..200u64))),
        uses_old_picker: bool,
        after in vec((0..30_000u64, prop_oneof![hidden(), any_dnd(), Just(Wish::Plain(lasting(Invisible, "edit", None)))]), 0..20),
    ) {
        let mut invisible = World::new();
        for step in &before {
            invisible.act(step);
        }
        invisible.clock = invisible.clock.max(invisible.ledger.now);
        if let Some((status, expires_in_s)) = leave {
            invisible.put(ALICE, lasting(status, "leave", expires_in_s));
        }
        let mut offline = invisible.clone();
        invisible.put(ALICE, if uses_old_picker { pick_invisible(&offline) } else { lasting(Invisible, "secret", None) });
        sign_off(&mut offline);
        prop_assert_eq!(text(&offline), leave.map(|_| "leave".into()));
        prop_assert_eq!(shown(&invisible), shown(&offline));
        for (ms, wish) in after {
            let revision = invisible.ledger.revision.max(offline.ledger.revision);
            for world in [&mut invisible, &mut offline] {
                world.ledger.revision = revision;
                wait(world, ms);
            }
            let done = invisible.act(&step(wish));
            prop_assert_eq!(shown(&invisible), shown(&offline), "after {:?}", done.command);
        }
    }
}

fn invisible_with_an_edit() -> World {
    let mut world = World::new();
    for intent in [opening().into(), lasting(Online, "leave", Some(10)), lasting(Invisible, "edit", None)] {
        world.put(ALICE, intent);
    }
    world
}

#[test]
fn an_edit_is_published_once_the_user_is_visible() {
    let mut world = invisible_with_an_edit();
    sign_off(&mut world);
    assert_eq!(text(&world).as_deref(), Some("leave"));
    world.put(ALICE, lasting(Away, "edit", None));
    wait(&mut world, 10_000);
    assert_eq!(text(&world).as_deref(), Some("edit"));
}

#[test]
fn clearing_the_kept_text_changes_nothing_else_that_viewers_see() {
    let mut world = invisible_with_an_edit();
    let write = StatusWrite::new(Invisible, Some("secret".into()), Meta::empty(), None);
    let done = world.put(ALICE, Intent::PutStatus(StatusWrite { clear_offline_text: true, ..write }));
    let (before, after) = (done.shown_before(), done.shown_after());
    assert!(after.version > before.version && done.after.known().next_expiry().is_none());
    assert_eq!(after, PublicPresence { text: None, meta: Meta::empty(), version: after.version, ..before });
}

#[test]
fn a_restore_shows_what_viewers_saw_until_it_expires() {
    for (after_ms, expected) in [(9_999, Some("leave")), (10_000, None)] {
        let mut new = World::new();
        new.clock += after_ms;
        for part in parts(&invisible_with_an_edit().users[ALICE], 9, false) {
            new.put(ALICE, Intent::Restore(Box::new(part), None));
        }
        assert_eq!(text(&new).as_deref(), expected);
    }
}

#[test]
fn an_expiry_from_a_wrong_clock_is_corrected_while_the_user_is_invisible() {
    let mut world = invisible_with_an_edit();
    world.clock -= 60_000;
    world.correct(world.clock);
    assert_eq!(world.put(ALICE, Intent::DropExpired).after.known().next_expiry(), Some(world.clock + 10_000));
}

#[test]
fn commands_and_backups_keep_their_bytes() {
    golden(&lasting(Away, "a", Some(2)), "24 01 010161 077b2261223a317d 0102");
    let before_invisible =
        Some(StatusSetting { show_offline: true, expires_at: Some(4), ..StatusSetting::automatic() });
    let extension = BackupExtension { before_invisible, had_session: Some(false), ..BackupExtension::default() };
    golden(
        &BackupRecord { extension, ..BackupRecord::of(&UserRecord::unknown(), None) },
        "0000027b7d00 0000 03000000 00 02 000000 000000 010000027b7d0304 0100",
    );
}
