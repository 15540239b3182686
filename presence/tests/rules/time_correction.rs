//! When a clock was ahead and the partition's time is corrected, the next accepted command for a user corrects that user's
//! stored times too.

use crate::{
    step::{Step, any_history, session},
    world::{Done, World},
};
use proptest::prelude::*;
use rollcall_presence::{
    Activity, EndCause, Intent, ManualStatus, Meta, Reason, Rejection, SessionSpec, StatusWrite, UnixMs,
    limits::AHEAD_MAX_MS,
};

const HOUR_MS: UnixMs = 3_600_000;
/// The longest time that a setting lasts in a random history.
const LASTS_MAX_MS: UnixMs = 60_000;

/// The latest time that is stored for a user, apart from the end of the setting.
fn latest(done: &Done) -> UnixMs {
    let record = done.after.known();
    let shown = [record.shown.since, record.shown.last_seen].into_iter().flatten();
    let sessions = record.sessions.iter().flat_map(|s| [s.opened_at, s.last_contact]);
    let entries = done.after.history.values().map(|entry| entry.at);
    let shown = shown.chain(done.after.groups.list.iter().map(|(_, added)| *added));
    shown.chain(sessions).chain(entries).chain(done.after.lists.values().copied()).max().unwrap_or_default()
}

/// A world that keeps every history entry. Its clock is an hour ahead during the steps in `ahead`, and right again
/// after them.
fn after_a_wrong_clock(before: &[Step], ahead: &[Step]) -> World {
    let mut world = World::new();
    world.policy.history_max = 1_000;
    before.iter().for_each(|step| drop(world.act(step)));
    let right = world.ledger.now.max(world.clock);
    world.clock = right + HOUR_MS;
    ahead.iter().for_each(|step| drop(world.act(step)));
    world.clock = right;
    world.correct(right);
    world
}

proptest! {
    #[test]
    fn any_command_corrects_all_future_timestamps_of_its_user(before in any_history(), ahead in any_history()) {
        let mut world = after_a_wrong_clock(&before, &ahead);
        for index in 0..world.users.len() {
            let was = world.users[index].clone();
            let done = world.put(index, Intent::DropExpired);
            let now = done.outcome.at;
            prop_assert!(now <= world.clock + AHEAD_MAX_MS);
            prop_assert!(latest(&done) <= now, "{} after {now}", latest(&done));
            let (is, had) = (done.after.known(), was.known());
            prop_assert!(is.setting.expires_at.is_none_or(|at| at <= now + LASTS_MAX_MS));
            // Only times have changed.
            prop_assert_eq!((is.setting.status, is.sessions.len()), (had.setting.status, had.sessions.len()));
            prop_assert_eq!(done.after.lists.len(), was.lists.len());
            let reasons = |stored: &crate::world::Stored| stored.history.values().map(|e| e.reason).collect::<Vec<_>>();
            prop_assert_eq!(reasons(&done.after), reasons(&was));
            prop_assert!(is.shown.version >= had.shown.version);
            let again = world.put(index, Intent::DropExpired);
            prop_assert!(!again.outcome.record_changed && !again.outcome.keys_changed, "once is enough");
        }
    }
}

fn set_for(seconds: u64) -> Intent {
    Intent::PutStatus(StatusWrite::new(ManualStatus::Dnd, None, Meta::empty(), Some(seconds)))
}

fn open() -> Intent {
    SessionSpec::Http(session(1), crate::step::device(0), Activity::Active.into()).into()
}

#[test]
fn an_expiring_status_keeps_its_duration_and_time_continues_from_the_correction() {
    let mut world = World::new();
    let right = world.clock;
    world.clock = right + HOUR_MS;
    world.put(0, open());
    let version = world.put(0, set_for(2)).after.known().shown.version;
    world.clock = right + 10;
    assert_eq!(world.put(1, open()).outcome.at, right + HOUR_MS, "a newcomer is hit, too");
    assert_eq!(world.correct(right + 10), Some(right + HOUR_MS));
    assert_eq!(world.correct(right + 10), None);
    assert_eq!(world.put(2, set_for(2)).after.known().setting.expires_at, Some(right + 2_010));
    let touched = world.put(0, Intent::UpdateSession(session(1), Activity::Idle.into()));
    let record = touched.after.known();
    assert_eq!(record.setting.expires_at, Some(right + 2_010));
    assert_eq!((record.shown.since, record.sessions[0].opened_at), (Some(right + 10), right + 10));
    assert!(record.shown.version > version, "watchers hear of it");
    let reasons: Vec<Reason> = touched.after.history.values().map(|entry| entry.reason).collect();
    assert_eq!(reasons, [Reason::Connected, Reason::StatusSet, Reason::Idle], "no entry for the times alone");
    let end = Intent::EndSession { session: session(1), attachment: None, cause: EndCause::Closed, last_contact: 0 };
    assert_eq!(world.put(0, end).after.known().shown.last_seen, Some(right + 10));
}

#[test]
fn a_manual_status_expires_on_time_even_if_its_history_entry_was_trimmed() {
    let mut world = World::new();
    world.policy.history_max = 1;
    let right = world.clock;
    world.clock = right + HOUR_MS;
    world.put(1, set_for(2));
    world.put(1, open());
    world.clock = right + 10;
    world.correct(world.clock);
    let touched = |world: &mut World| world.put(1, Intent::DropExpired).after.known().setting.expires_at;
    assert_eq!((touched(&mut world), touched(&mut world)), (Some(right + 2_010), Some(right + 2_010)));
}

#[test]
fn a_rejected_command_corrects_no_timestamps() {
    let mut world = World::new();
    world.clock += HOUR_MS;
    world.put(0, open());
    world.clock -= HOUR_MS;
    world.correct(world.clock);
    let rejected = world.put(0, Intent::UpdateSession(session(4), Activity::Idle.into()));
    assert_eq!(rejected.outcome.reply, Err(Rejection::UnknownSession));
    assert_eq!((rejected.after, rejected.outcome.rows.len()), (rejected.before, 0));
}
