//! The history has exactly one entry for each change of the setting or of the sessions taken together.

use super::public_presence::session_status_of;
use crate::{
    step::{Step, Wish, any_history},
    world::{Done, POLICY, World},
};
use proptest::prelude::*;
use rollcall_presence::{
    Activity, Cause, ChangedRow, Device, EndCause, HistoryEntry, Intent, ManualStatus, Reason, SessionEnd, SessionKind,
    TrueStatus, UserRecord,
};
use std::collections::BTreeSet;

/// What the history records of the sessions: whether there are any, whether one is active, and the devices.
fn aggregate(record: &UserRecord) -> (bool, bool, BTreeSet<Device>) {
    let active = record.sessions.iter().any(|s| s.activity == Activity::Active);
    let devices = record.sessions.iter().map(|s| s.device.clone()).collect();
    (!record.sessions.is_empty(), active, devices)
}

/// The reasons that `docs/reference/http/presence.md` specifies, computed independently of the rules.
fn reason(done: &Done) -> Option<Reason> {
    let (was, is) = (done.before.known(), done.after.known());
    if was.setting != is.setting {
        return Some(match done.command.intent {
            Intent::PutStatus(_) => Reason::StatusSet,
            Intent::ClearStatus => Reason::StatusCleared,
            _ => Reason::StatusExpired,
        });
    }
    let ((was_alive, was_active, was_on), (alive, active, on)) = (aggregate(&was), aggregate(&is));
    if was_alive != alive {
        return Some(match done.command.intent {
            _ if alive => Reason::Connected,
            Intent::EndSession { cause: EndCause::Expired, .. } | Intent::EndByConnection { .. } => Reason::Expired,
            Intent::EndSession { cause: EndCause::NodeLost, .. } => Reason::NodeLost,
            _ => Reason::Disconnected,
        });
    }
    if session_status_of(&was) != session_status_of(&is) {
        return Some(Reason::SessionStatus);
    }
    if was_active != active {
        return Some(if active { Reason::Active } else { Reason::Idle });
    }
    (was_on != on).then_some(Reason::DeviceChanged)
}

/// The session that the command has ended, and the cause that the same page specifies.
fn session_end(done: &Done) -> Option<SessionEnd> {
    let is = done.after.known();
    let ended = done.before.known().sessions.into_iter().find(|session| is.session(&session.id).is_none())?;
    let is_http = ended.kind == SessionKind::Http;
    let cause = match done.command.intent {
        Intent::EndSession { cause: EndCause::Closed, attachment: None, .. } if !is_http => Some(Cause::Revoked),
        Intent::EndSession { cause: EndCause::Closed, .. } => Some(Cause::Closed),
        Intent::EndSession { cause: EndCause::NodeLost, .. } => Some(Cause::NodeLost),
        _ => is_http.then_some(Cause::HeartbeatTimeout),
    };
    Some(SessionEnd { device: ended.device, cause })
}

fn text(record: &UserRecord) -> Option<Box<str>> {
    let is_automatic = record.setting.status == ManualStatus::Online;
    record.setting.text.clone().or(session_status_of(record).filter(|_| is_automatic).flatten())
}

fn status(record: &UserRecord) -> TrueStatus {
    match (aggregate(record), record.setting.status) {
        ((false, ..), _) => TrueStatus::Offline,
        (_, ManualStatus::Invisible) => TrueStatus::Invisible,
        (_, ManualStatus::Online) if session_status_of(record).is_some() => TrueStatus::Dnd,
        (_, ManualStatus::Away) | ((_, false, _), ManualStatus::Online) => TrueStatus::Away,
        (_, ManualStatus::Dnd) => TrueStatus::Dnd,
        ((_, true, _), ManualStatus::Online) => TrueStatus::Online,
    }
}

proptest! {
    #[test]
    fn every_change_has_exactly_one_entry_with_its_reason(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            let done = world.act(step);
            let entry = |row: &ChangedRow| if let ChangedRow::History(entry) = row { Some(entry.clone()) } else { None };
            let entries: Vec<HistoryEntry> = done.outcome.rows.iter().filter_map(entry).collect();
            if done.outcome.deleted {
                prop_assert!(entries.is_empty());
                continue;
            }
            let record = done.after.known();
            let expected = reason(&done).map(|reason| HistoryEntry {
                seq: done.before.known().history_next,
                version: done.shown_after().version,
                at: done.outcome.at,
                status: status(&record),
                text: text(&record).filter(|_| !record.sessions.is_empty()),
                reason,
                end: session_end(&done),
gap: None,
            });
            prop_assert_eq!(entries, Vec::from_iter(expected));
        }
    }

    #[test]
    fn the_latest_entries_are_kept_without_a_gap(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            let done = world.act(step);
            let record = done.after.known();
            let kept: Vec<u64> = done.after.history.keys().copied().collect();
            prop_assert_eq!(kept, Vec::from_iter(record.history_first..record.history_next));
            let most = u64::from(POLICY.history_max);
            prop_assert_eq!(record.history_first, record.history_next.saturating_sub(most));
        }
    }

    #[test]
    fn only_expired_entries_are_dropped_on_append_and_on_request(history in any_history(), age_ms in 1u64..400_000) {
        let mut world = World::new();
        world.policy.history_age_ms = age_ms;
        for step in &history {
            for wish in [None, Some(Wish::Plain(Intent::DropExpired))] {
                let requested = wish.is_some();
                let done = match wish {
                    Some(wish) => world.act(&Step { user: step.user, after_ms: 0, key: None, wish }),
                    None => world.act(step),
                };
                if done.outcome.deleted {
                    continue;
                }
                let (kept, was) = (&done.after.history, &done.before.history);
                let is_expired = |entry: &HistoryEntry| entry.at.saturating_add(age_ms) <= done.outcome.at;
                let by_count = done.after.known().history_next.saturating_sub(u64::from(POLICY.history_max));
                for (seq, entry) in was.iter().filter(|(seq, _)| !kept.contains_key(seq)) {
                    prop_assert!(is_expired(entry) || *seq < by_count, "{:?} was dropped", entry);
                }
                let added = kept.keys().any(|seq| !was.contains_key(seq));
                if requested || (added && was.len() <= 4) {
                    prop_assert!(!kept.values().any(is_expired), "{:?} is left", kept);
                }
                if requested {
                    prop_assert_eq!(done.shown_before(), done.shown_after());
                    prop_assert_eq!(done.outcome.presence, None);
                }
                let record = done.after.known();
                let seqs: Vec<u64> = kept.keys().copied().collect();
                prop_assert_eq!(seqs, Vec::from_iter(record.history_first..record.history_next));
            }
        }
    }
}
