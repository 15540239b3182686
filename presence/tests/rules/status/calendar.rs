//! A calendar replaces its own scheduled statuses, and an entry's `meta` goes with its text.

use super::{
    dnd::opening,
    invisibility::ALICE,
    scheduled::{content, put},
};
use crate::{encoding::golden_bytes::golden, world::World};
use proptest::{collection::vec, prelude::*};
use rollcall_presence::{
    CommandReply, Intent, ManualStatus, Meta, Status, StatusWrite, UnixMs,
    calendar::{Calendar, SkipReason, SyncedCalendar},
    scheduled::{
        InvalidEnd, Phase, ScheduledContent,
        ScheduledStatusKind::{Away, Dnd},
    },
};

const DAY_MS: u64 = 86_400_000;

type Entry = (ScheduledContent, Option<UnixMs>);

fn event(id: &str, starts_at: UnixMs, ends_at: UnixMs) -> Entry {
    (content(id, Dnd, Some("In a meeting"), ends_at), Some(starts_at))
}

fn calendar(entries: Vec<Entry>) -> Intent {
    Intent::SyncCalendar(Box::new(Calendar { prefix: "c".into(), entries }))
}

fn sync(world: &mut World, entries: Vec<Entry>) -> SyncedCalendar {
    match world.put(ALICE, calendar(entries)).outcome.reply {
        Ok(CommandReply::Calendar(synced)) => *synced,
        other => panic!("{other:?}"),
    }
}

fn ids(synced: &SyncedCalendar) -> Vec<&str> {
    synced.scheduled.entries().iter().map(|entry| entry.content.id.as_str()).collect()
}

fn meta(json: &str) -> Meta {
    Meta::from_compact_json(json.into(), usize::MAX).unwrap()
}

proptest! {
    #[test]
    fn a_repeated_sync_changes_nothing(
        before in vec((0..40u64, 0..40u64), 0..30),
        times in vec((0..40u64, 0..40u64), 0..30),
    ) {
        let mut world = World::new();
        let entries = |times: &[(u64, u64)]| {
            let entry = |(id, &(start, end)): (usize, &(u64, u64))| {
                (content(&format!("c{id}"), Dnd, None, end * 10 * DAY_MS), (id % 4 > 0).then_some(start * 10 * DAY_MS))
            };
            times.iter().enumerate().map(entry).collect::<Vec<_>>()
        };
        world.put(ALICE, put(content("phone", Away, None, 300 * DAY_MS), None));
        sync(&mut world, entries(&before));
        let first = sync(&mut world, entries(&times));
        prop_assert_eq!(first.scheduled.entries().len() + first.skipped.len(), times.len() + 1);
        prop_assert!(ids(&first).contains(&"phone") && ids(&first).len() <= 16);
        world.clock += 60_000;
        prop_assert!(!world.put(ALICE, calendar(entries(&times))).outcome.record_changed);
    }
}

#[test]
fn unusable_entries_and_those_that_start_last_count_as_absent() {
    let mut world = World::new();
    let now = world.clock;
    world.put(ALICE, put(content("phone", Away, None, now + 9_000), Some(now + 8_000)));
    sync(&mut world, vec![event("c-empty", now, now + 5), event("c-gone", now, now + 5)]);
    let mut entries = vec![
        event("c-empty", now + 5, now + 5),
        event("c-past", 1, now),
        event("c-far", now + 365 * DAY_MS, now + 366 * DAY_MS),
    ];
    entries.extend((0..16).rev().map(|n| event(&format!("c{n}"), now + n, now + 100)));
    let synced = sync(&mut world, entries);
    let [empty, past] = [InvalidEnd::BeforeStart, InvalidEnd::Past].map(SkipReason::End);
    assert_eq!(synced.skipped, [(0, empty), (1, past), (2, SkipReason::LateStart), (3, SkipReason::TooMany)]);
    assert_eq!(ids(&synced), Vec::from_iter((0..15).map(|n| format!("c{n}")).chain(["phone".into()])));
}

#[test]
fn a_distant_end_is_shortened_and_renewed_after_65_days() {
    let mut world = World::new();
    let now = world.clock;
    for (day, stored_until) in [(0, 365), (64, 365), (65, 430)] {
        world.clock = now + day * DAY_MS;
        let synced = sync(&mut world, vec![event("c", now, now + 1_000 * DAY_MS)]);
        assert_eq!(synced.scheduled.entries()[0].content.ends_at, now + stored_until * DAY_MS);
    }
}

#[test]
fn a_dismissal_lasts_until_the_start_changes_and_a_swap_is_one_change() {
    let mut world = World::new();
    let now = world.clock;
    world.put(ALICE, opening().into());
    sync(&mut world, vec![event("c", now - 5, now + 100)]);
    world.put(ALICE, Intent::ClearStatus);
    assert_eq!(sync(&mut world, vec![event("c", now - 5, now + 200)]).scheduled.entries()[0].phase, Phase::Dismissed);
    assert_eq!(world.put(ALICE, calendar(vec![event("c", now - 4, now + 200)])).shown_after().status, Status::Dnd);
    assert_eq!(world.put(ALICE, calendar(vec![event("c2", now, now + 200)])).outcome.presence, None);
}

#[test]
fn the_shown_entry_adds_its_meta_above_that_of_the_manual_status() {
    let large = format!(r#"{{"a":"{}"}}"#, "x".repeat(2_035));
    for (manual, expected) in [(r#"{"emoji":"m","a":1}"#, r#"{"a":1,"emoji":"e"}"#), (&large, r#"{"emoji":"e"}"#)] {
        for is_online in [true, false] {
            let mut world = World::new();
            let now = world.clock;
            if is_online {
                world.put(ALICE, opening().into());
            }
            let write = StatusWrite::new(ManualStatus::Online, None, meta(manual), None);
            world.put(ALICE, Intent::PutStatus(StatusWrite { show_offline: true, ..write }));
            let entry = |id, text, json, starts_at| {
                let plain = content(id, Dnd, text, now + 100);
                (ScheduledContent { meta: meta(json), show_offline: true, ..plain }, Some(starts_at))
            };
            let mut entries = vec![
                entry("c-older", Some("older"), r#"{"b":1}"#, now - 2),
                entry("c-shown", Some("shown"), r#"{"emoji":"e"}"#, now - 1),
                entry("c-without-text", None, r#"{"c":1}"#, now),
                entry("c-waiting", Some("waiting"), r#"{"d":1}"#, now + 1),
            ];
            assert_eq!(world.put(ALICE, calendar(entries.clone())).shown_after().meta.as_json(), expected);
            entries.drain(..2);
            assert_eq!(world.put(ALICE, calendar(entries)).shown_after().meta.as_json(), manual);
        }
    }
}

#[test]
fn calendars_and_meta_keep_their_bytes_and_need_version_10() {
    let entry = ScheduledContent { meta: meta(r#"{"a":1}"#), ..content("c", Dnd, None, 9) };
    let (bytes, intent) = ("0163 02 00 09 02 077b2261223a317d", calendar(vec![(entry.clone(), Some(5))]));
    golden(&intent, &format!("31 0163 01 {bytes} 0105"));
    golden(&[SkipReason::End(InvalidEnd::Past), SkipReason::LateStart, SkipReason::TooMany], "0000 01 02");
    let mut world = World::new();
    world.clock = 1;
    golden(&world.put(ALICE, intent.clone()).outcome.reply.unwrap(), &format!("0a 01 01 {bytes} 05 00 00"));
}
