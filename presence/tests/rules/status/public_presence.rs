//! The public presence is a pure function of live sessions, setting and privacy. Its version rises exactly when its bytes change.

use crate::{
    step::{any_history, opened_session},
    world::{Done, POLICY, World},
};
use proptest::prelude::*;
use rollcall_presence::{
    Activity, Audience, EndCause, Intent, ManualStatus, PublicPresence, Rejection, SessionStatusKind, Status, UnixMs,
    UserRecord, codec,
};
use std::collections::{BTreeMap, BTreeSet};

/// The text of the session that was opened last of those that carry `dnd`; `None` if none does.
pub(crate) fn session_status_of(record: &UserRecord) -> Option<Option<Box<str>>> {
    let mut carrying = record.sessions.iter().filter(|s| s.session_status.status == SessionStatusKind::Dnd);
    carrying.next_back().map(|session| session.session_status.text.clone())
}

/// The statuses that `docs/reference/http-api.md` specifies, computed independently of the rules.
fn status_of(record: &UserRecord) -> Status {
    let alive = !record.sessions.is_empty();
    let active = record.sessions.iter().any(|s| s.activity == Activity::Active);
    match record.setting.status {
        _ if !alive => Status::Offline,
        ManualStatus::Invisible => Status::Offline,
        ManualStatus::Away => Status::Away,
        ManualStatus::Dnd => Status::Dnd,
        ManualStatus::Online if session_status_of(record).is_some() => Status::Dnd,
        ManualStatus::Online => [Status::Away, Status::Online][usize::from(active)],
    }
}

/// When the status began and when the user was last seen, computed independently of the rules.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct Times {
    since: Option<UnixMs>,
    last_seen: Option<UnixMs>,
}

impl Times {
    fn follow(&mut self, done: &Done) {
        if done.outcome.deleted {
            *self = Self::default();
            return;
        }
        let (was, is, now) = (done.before.known(), done.after.known(), done.outcome.at);
        let mut evidence = Vec::new();
        let report = match &done.command.intent {
            Intent::EndSession { cause, last_contact, .. } => Some((*cause, *last_contact)),
            Intent::EndByConnection { last_contact, .. } => Some((EndCause::Expired, *last_contact)),
            _ => None,
        };
        if let Some((cause, heard_at)) = report
            && let Some(ended) = was.sessions.iter().find(|s| is.session(&s.id).is_none())
            && was.setting.status != ManualStatus::Invisible
        {
            evidence.push(if cause == EndCause::Closed { now } else { now.min(ended.last_contact.max(heard_at)) });
        }
        let (before, after) = (status_of(&was), status_of(&is));
        if before != after {
            self.since = Some(now);
            if before == Status::Offline || is.setting.status == ManualStatus::Invisible {
                evidence.push(now);
            }
        }
        self.last_seen = evidence.into_iter().map(Some).chain([self.last_seen]).max().flatten();
    }
}

fn expected(done: &Done, times: Times) -> PublicPresence {
    let record = done.after.known();
    let status = status_of(&record);
    let offline = status == Status::Offline;
    let hides = |audience| audience == Audience::Nobody;
    let devices: BTreeSet<_> = record.sessions.iter().map(|s| s.device.clone()).collect();
    let mut presence = PublicPresence::never_seen(done.command.user.clone());
    presence.status = status;
    presence.version = record.shown.version;
    presence.since = times.since.filter(|_| !(offline && hides(record.privacy.last_seen)));
    presence.last_seen = times.last_seen.filter(|_| offline && !hides(record.privacy.last_seen));
    if !offline {
        let of_session = session_status_of(&record).filter(|_| record.setting.status == ManualStatus::Online).flatten();
        presence.text = record.setting.text.clone().or(of_session);
        presence.meta = record.setting.meta.clone();
        presence.devices = devices.into_iter().filter(|_| !hides(record.privacy.devices)).collect();
    }
    presence
}

fn bytes_without_version(mut presence: PublicPresence) -> Vec<u8> {
    presence.version = 0;
    codec::encode(&presence)
}

proptest! {
    #[test]
    fn public_presence_is_a_pure_function_of_sessions_manual_status_and_privacy(history in any_history()) {
        let mut world = World::new();
        let mut times = [Times::default(); 3];
        for step in &history {
            let done = world.act(step);
            times[done.user].follow(&done);
            prop_assert_eq!(done.shown_after(), expected(&done, times[done.user]), "after {:?}", done.command);
        }
    }

    #[test]
    fn the_version_rises_exactly_when_the_bytes_change_and_is_never_reused(history in any_history()) {
        let mut world = World::new();
        let mut given = BTreeSet::new();
        for step in &history {
            let done = world.act(step);
            let (before, after) = (done.shown_before(), done.shown_after());
            let same = bytes_without_version(before.clone()) == bytes_without_version(after.clone());
            if done.outcome.deleted {
                let reported = done.outcome.presence.clone().map(|p| p.version);
                prop_assert_eq!(reported, (before.version > 0).then_some(0));
            } else if same {
                prop_assert_eq!(after.version, before.version);
                prop_assert_eq!(&done.outcome.presence, &None);
            } else {
                prop_assert!(after.version > before.version);
                prop_assert!(given.insert((done.user, after.version)), "version {} was given before", after.version);
                prop_assert_eq!(after.version, if before.version == 0 { done.outcome.revision } else { before.version + 1 });
                prop_assert_eq!(done.outcome.presence.as_ref(), Some(&after));
            }
        }
    }

    #[test]
    fn last_seen_never_moves_back(history in any_history()) {
        let mut world = World::new();
        let mut latest: BTreeMap<usize, UnixMs> = BTreeMap::new();
        for step in &history {
            let done = world.act(step);
            if done.outcome.deleted {
                latest.remove(&done.user);
            }
            if let Some(shown) = done.shown_after().last_seen {
                prop_assert!(Some(&shown) >= latest.get(&done.user));
                prop_assert!(shown <= done.outcome.at, "last seen is never in the future");
                latest.insert(done.user, shown);
            }
        }
    }

    #[test]
    fn a_rejected_command_changes_nothing(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            let revision = world.ledger.revision;
            let done = world.act(step);
            if done.outcome.reply.is_ok() {
                continue;
            }
            prop_assert_eq!(&done.after.record, &done.before.record);
            prop_assert_eq!(&done.after.lists, &done.before.lists);
            prop_assert!(done.outcome.rows.is_empty() && done.outcome.presence.is_none() && done.outcome.ended.is_empty());
            prop_assert_eq!(done.outcome.revision, revision + u64::from(done.outcome.keys_changed));
        }
    }

    #[test]
    fn the_session_count_never_exceeds_the_capacity(history in any_history()) {
        let mut world = World::new();
        for step in &history {
            let done = world.act(step);
            let (was, is) = (done.before.known().sessions.len(), done.after.known().sessions.len());
            prop_assert!(is <= POLICY.sessions_max as usize);
            if let (Some(session), None) = (opened_session(&done.command.intent), &done.command.key) {
                let full = was == POLICY.sessions_max as usize && done.before.known().session(session).is_none();
                let rejected = matches!(done.outcome.reply, Err(Rejection::LimitExceeded { max: 3, .. }));
                prop_assert_eq!(rejected, full);
            }
        }
    }
}
