//! Snoozes and quiet hours start and end exactly once, whatever a home repeats or computes from an outdated record.

use crate::{
    encoding::golden_bytes::golden,
    restoring::parts,
    step::{device, session},
    world::World,
};
use rollcall_presence::{
    Activity, CommandReply, EndCause, Intent, ManualStatus, Meta, Reason, SessionSpec, Status, StatusWrite, UnixMs,
    UserRecord,
    dnd::{DndChange, DndRules, Period, QuietWindow, Schedule, StoredDnd, Weekday},
};
use std::ops::Range;

const NIGHT: Range<UnixMs> = 2_000_000..3_000_000;
const NEXT_NIGHT: Range<UnixMs> = 5_000_000..6_000_000;

fn schedule() -> Schedule {
    Schedule { time_zone: "UTC".into(), periods: vec![Period { days: vec![Weekday::Sun], from: 1, to: 2 }] }
}

pub(crate) fn window(span: Range<UnixMs>) -> QuietWindow {
    let rules = DndRules { schedule: Some(schedule()), ..DndRules::default() };
    QuietWindow { schedule_digest: rules.schedule_digest(), span }
}

pub(crate) fn put_schedule(span: Range<UnixMs>) -> Intent {
    Intent::ChangeDnd(Box::new(DndChange::PutSchedule(schedule())), window(span))
}

pub(crate) fn change(change: DndChange) -> Intent {
    Intent::ChangeDnd(Box::new(change), QuietWindow::default())
}

pub(crate) fn opening() -> SessionSpec {
    SessionSpec::Http(session(1), device(0), Activity::Active.into())
}

fn status(world: &mut World, intent: Intent) -> Status {
    world.put(0, intent).shown_after().status
}

fn online_before_the_night() -> World {
    let mut world = World::new();
    world.put(0, put_schedule(NIGHT));
    assert_eq!(status(&mut world, opening().into()), Status::Online);
    world
}

#[test]
fn each_transition_is_recorded_once_and_leaves_the_manual_status() {
    let (mut world, text) = (online_before_the_night(), Some("Lisbon".into()));
    world.put(0, Intent::PutStatus(StatusWrite::new(ManualStatus::Online, text, Meta::empty(), None)));
    for (at, span, expected) in [(NIGHT.start, NIGHT, Status::Dnd), (NIGHT.end, NEXT_NIGHT, Status::Online)] {
        assert_eq!(world.users[0].known().next_dnd_transition(), Some(at));
        world.clock = at;
        let shown = world.put(0, Intent::AdvanceDnd(window(span))).shown_after();
        assert_eq!((shown.status, shown.text.as_deref()), (expected, Some("Lisbon")));
        world.clock -= 1_000; // a new home, whose clock is behind
        assert_eq!(world.put(0, Intent::AdvanceDnd(window(NIGHT))).outcome.presence, None);
        assert_eq!(world.users[0].known().next_dnd_transition(), Some(NIGHT.end));
    }
    let reasons: Vec<_> = world.users[0].history.values().map(|entry| entry.reason).collect();
    assert_eq!(reasons, [Reason::Connected, Reason::StatusSet, Reason::DndChanged, Reason::DndChanged]);
}

#[test]
fn an_offline_user_causes_no_write_and_connects_as_dnd() {
    let mut world = World::new();
    world.clock = NIGHT.start;
    world.put(0, put_schedule(NIGHT));
    assert_eq!(status(&mut world, opening().into()), Status::Dnd, "proposed while the schedule was in flight");
    world
        .put(0, Intent::EndSession { session: session(1), attachment: None, cause: EndCause::Closed, last_contact: 0 });
    assert_eq!(world.users[0].known().next_dnd_transition(), None);
    world.clock = NEXT_NIGHT.start;
    assert!(!world.put(0, Intent::AdvanceDnd(window(NEXT_NIGHT))).outcome.record_changed);
    let mut open = Intent::from(opening());
    open.make_opening().unwrap().quiet_window = Some(window(NEXT_NIGHT));
    assert_eq!(status(&mut world, open), Status::Dnd);
}

#[test]
fn an_outdated_window_neither_ends_nor_revives_quiet_hours() {
    let mut world = online_before_the_night();
    for at in [NIGHT.start, NEXT_NIGHT.start] {
        world.clock = at;
        assert_eq!(status(&mut world, Intent::ClearStatus), Status::Dnd);
    }
    assert_eq!(status(&mut world, change(DndChange::End)), Status::Online);
    assert_eq!(status(&mut world, Intent::AdvanceDnd(window(NEXT_NIGHT))), Status::Online);
    assert!(world.users[0].known().next_dnd_transition().unwrap() <= world.clock, "the home computes the next one");
}

#[test]
fn a_snooze_from_a_wrong_clock_lasts_as_long_as_intended() {
    let mut world = online_before_the_night();
    world.put(0, change(DndChange::Snooze { expires_in_s: 5 }));
    world.clock -= 60_000;
    world.correct(world.clock);
    assert_eq!(world.put(0, Intent::DropExpired).after.known().next_dnd_transition(), Some(world.clock + 5_000));
}

#[test]
fn a_restore_keeps_the_snooze_and_the_ended_periods() {
    let (mut old, mut new) = (online_before_the_night(), World::new());
    old.put(0, change(DndChange::End));
    old.put(0, change(DndChange::Snooze { expires_in_s: 5 }));
    let restore = Intent::Restore(Box::new(parts(&old.users[0], 9, false).remove(0)), None);
    assert_eq!(new.put(0, restore).after.known().dnd_rules(), old.users[0].known().dnd_rules());
    assert_eq!(status(&mut new, opening().into()), Status::Dnd);
}

/// Memory holds records in this form too.
#[test]
fn a_user_without_a_snooze_or_a_schedule_costs_no_bytes() {
    let mut world = World::new();
    assert_eq!(world.put(0, change(DndChange::End)).after.record, None);
    for intent in [put_schedule(NIGHT), change(DndChange::Snooze { expires_in_s: 5 }), change(DndChange::End)] {
        world.put(0, intent);
    }
    let record = world.put(0, change(DndChange::DeleteSchedule)).after.known();
    golden(&record, "0000027b7d000000000300000000000000 c0 fc40420f00 30 00 00 02");
    let revisions = UserRecord::unknown().revisions;
    golden(&UserRecord { origin: None, revisions, ..record }, "0000027b7d000000000300000000000000 00");
}

#[test]
fn records_and_commands_keep_their_bytes() {
    let rules = DndRules { snooze: Some(3..4), schedule: Some(schedule()), dismissed_at: Some(5) };
    assert_eq!(rules.schedule_digest(), 0xbb6_4d30_8e2a_a271);
    let dnd = Some(Box::new(StoredDnd { rules, window: 6..7, is_active: true, updated_at: 8 }));
    golden(
        &UserRecord { dnd, ..UserRecord::unknown() },
        "0000027b7d000000000300000000000000 10 01 010304 01035554430101060102 0105 0607 01 08 00",
    );
    golden(&change(DndChange::Snooze { expires_in_s: 9 }), "25 0009 000000");
    golden(
        &[DndChange::PutSchedule(schedule()), DndChange::DeleteSchedule, DndChange::End],
        "01035554430101060102 02 03",
    );
    golden(&Intent::AdvanceDnd(QuietWindow { schedule_digest: 1, span: 2..3 }), "26 010203");
    golden(&(CommandReply::Dnd(Box::default(), 1), Reason::DndChanged), "08 000000 01 0b");
}
