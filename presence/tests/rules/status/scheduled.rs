//! Scheduled statuses match a reference, and do not reveal who is invisible.

use super::{
    dnd::opening,
    invisibility::{ALICE, shown, sign_off, step},
};
use crate::{
    encoding::golden_bytes::golden,
    restoring::parts,
    step::{hidden, user},
    world::World,
};
use proptest::{collection::vec, option, prelude::*, sample::select};
use rollcall_presence::{
    BackupRecord, CommandReply, Intent, ManualStatus, Meta, PublicPresence, Reason, Rejection, ScheduledStatusId,
    Status, StatusWrite, UnixMs, UserRecord, codec,
    gateway::StreamCommand,
    last_session::LastSession,
    outcome::Capacity,
    restrictions::RestrictionChange,
    scheduled::{
        InvalidEnd, Phase, ScheduledContent,
        ScheduledStatusKind::{self, Away, Dnd, Online},
    },
};

const YEAR_MS: u64 = 365 * 86_400_000;

pub(super) fn content(id: &str, status: ScheduledStatusKind, text: Option<&str>, ends_at: UnixMs) -> ScheduledContent {
    let id = ScheduledStatusId::new(id).unwrap();
    ScheduledContent { id, status, text: text.map(Into::into), ends_at, show_offline: false, meta: Meta::empty() }
}

pub(super) fn put(content: ScheduledContent, starts_at: Option<UnixMs>) -> Intent {
    Intent::PutScheduledStatus { content: Box::new(content), starts_at }
}

/// Adds `dismiss` to a write of the manual status.
pub(super) fn dismissing(write: Intent, ids: &[impl AsRef<str>]) -> Intent {
    let Intent::PutStatus(write) = write else { panic!("not a manual status: {write:?}") };
    let dismiss = ids.iter().map(|id| ScheduledStatusId::new(id.as_ref()).unwrap()).collect();
    Intent::PutStatus(StatusWrite { dismiss: Some(dismiss), ..write })
}

fn leave(ends_at: UnixMs) -> ScheduledContent {
    ScheduledContent { show_offline: true, ..content("leave", Away, Some("On leave"), ends_at) }
}

fn manual(status: ManualStatus) -> Intent {
    Intent::PutStatus(StatusWrite::new(status, Some("manual".into()), Meta::empty(), None))
}

fn presence(world: &World) -> PublicPresence {
    PublicPresence::of(&user(ALICE), &world.users[ALICE].known())
}

/// Lets time pass, with what the home's timer does.
fn wait(world: &mut World, ms: u64) {
    let until = world.clock + ms;
    while let Some(at) = world.users[ALICE].known().scheduled.next_transition().filter(|at| *at <= until) {
        world.clock = world.clock.max(at);
        assert!(world.put(ALICE, Intent::AdvanceScheduledStatuses).outcome.record_changed, "the timer would spin");
    }
    world.clock = until;
}

/// A write of an entry. Its times are in seconds from now, so that starts and ends often coincide.
#[derive(Debug, Clone)]
enum Edit {
    Put { id: u8, status: ScheduledStatusKind, text: Option<u8>, start: Option<i64>, end: i64, show_offline: bool },
    Delete(u8),
}

impl Edit {
    fn intent(&self, now: UnixMs) -> Intent {
        let time = |seconds: i64| now.saturating_add_signed(seconds * 1_000);
        match *self {
            Self::Put { id, status, text, start, end, show_offline } => {
                let plain = content(&id.to_string(), status, text.map(|it| it.to_string()).as_deref(), time(end));
                put(ScheduledContent { show_offline, ..plain }, start.map(time))
            }
            Self::Delete(id) => Intent::DeleteScheduledStatus(ScheduledStatusId::new(&id.to_string()).unwrap()),
        }
    }
}

fn edit() -> impl Strategy<Value = Edit> {
    let fields = (0..4u8, select(vec![Online, Away, Dnd]), option::of(0..3u8), option::of(-3..6i64), -1..12i64);
    let put = (fields, any::<bool>()).prop_map(|((id, status, text, start, end), show_offline)| Edit::Put {
        id,
        status,
        text,
        start,
        end,
        show_offline,
    });
    prop_oneof![5 => put, 1 => (0..4u8).prop_map(Edit::Delete)]
}

#[derive(Debug, Clone)]
enum Action {
    Edit(Edit),
    /// Sets the manual status with a text, or clears it.
    Manual(Option<ManualStatus>),
    /// Sets it with `dismiss`.
    Dismissing(ManualStatus, Vec<String>),
    ToggleSession,
    Wait(u64),
}

fn action() -> impl Strategy<Value = Action> {
    let statuses = vec![ManualStatus::Online, ManualStatus::Away, ManualStatus::Dnd, ManualStatus::Invisible];
    prop_oneof![
        5 => edit().prop_map(Action::Edit),
        2 => option::of(select(statuses.clone())).prop_map(Action::Manual),
        3 => (select(statuses), vec((0..4u8).prop_map(|id| id.to_string()), 0..3))
            .prop_map(|(status, ids)| Action::Dismissing(status, ids)),
        1 => Just(Action::ToggleSession),
        4 => (1..4u64).prop_map(Action::Wait),
    ]
}

/// The documented rules, evaluated from the time alone.
#[derive(Default)]
struct Reference {
    /// Each with its start, and whether it is dismissed.
    entries: Vec<(ScheduledContent, UnixMs, bool)>,
    manual: Option<ManualStatus>,
    /// The entries, by id and start, whose texts lose to the manual one.
    overridden: Vec<(ScheduledStatusId, UnixMs)>,
    has_session: bool,
}

impl Reference {
    /// Returns whether the write is accepted.
    fn write(&mut self, intent: &Intent, now: UnixMs) -> bool {
        match intent {
            Intent::PutScheduledStatus { content, starts_at } => {
                let replaced = self.entries.iter().find(|(other, ..)| other.id == content.id);
                let start = starts_at.or(replaced.map(|it| it.1)).unwrap_or(now);
                let is_dismissed = replaced.is_some_and(|it| it.2 && it.1 == start);
                let is_replacement = replaced.is_some();
                if content.ends_at <= start.max(now) {
                    return false;
                }
                self.entries.retain(|(other, ..)| other.id != content.id);
                self.overridden.retain(|(id, at)| *id != content.id || (is_replacement && *at == start));
                self.entries.push(((**content).clone(), start, is_dismissed));
            }
            Intent::DeleteScheduledStatus(id) => self.entries.retain(|(other, ..)| other.id != *id),
            _ => unreachable!(),
        }
        true
    }

    fn set_manual(&mut self, status: Option<ManualStatus>, dismiss: Option<&[String]>, now: UnixMs) {
        self.overridden.clear();
        if self.manual != Some(ManualStatus::Invisible) && status != Some(ManualStatus::Invisible) {
            for (content, start, is_dismissed) in self.entries.iter_mut().filter(|it| it.1 <= now) {
                *is_dismissed |= dismiss.is_none_or(|ids| ids.iter().any(|id| id == content.id.as_str()));
                self.overridden.push((content.id.clone(), *start));
            }
        }
        self.manual = status;
    }

    fn running(&self, now: UnixMs) -> impl Iterator<Item = &(ScheduledContent, UnixMs, bool)> {
        self.entries.iter().filter(move |(_, start, is_dismissed)| *start <= now && !is_dismissed)
    }

    fn shown(&self, now: UnixMs) -> (Status, Option<Box<str>>) {
        let is_offline = !self.has_session || self.manual == Some(ManualStatus::Invisible);
        let with_text = self.running(now).filter(|(it, ..)| it.text.is_some() && (it.show_offline || !is_offline));
        let with_text = with_text.filter(|it| is_offline || !self.overridden.contains(&(it.0.id.clone(), it.1)));
        let text = with_text.max_by_key(|(it, start, _)| (*start, it.id.clone())).and_then(|(it, ..)| it.text.clone());
        let has =
            |manual, scheduled| self.manual == Some(manual) || self.running(now).any(|it| it.0.status == scheduled);
        let status = match () {
            () if is_offline => return (Status::Offline, text),
            () if has(ManualStatus::Dnd, Dnd) => Status::Dnd,
            () if has(ManualStatus::Away, Away) => Status::Away,
            () => Status::Online,
        };
        (status, text.or(self.manual.map(|_| "manual".into())))
    }
}

proptest! {
    #[test]
    fn the_presence_and_the_list_match_a_reference(actions in vec(action(), 0..60)) {
        let (mut world, mut reference) = (World::new(), Reference::default());
        for action in actions {
            let (now, before) = (world.clock, presence(&world));
            match &action {
                Action::Edit(edit) => {
                    let done = world.put(ALICE, edit.intent(now));
                    prop_assert_eq!(done.outcome.reply.is_ok(), reference.write(&edit.intent(now), now));
                    prop_assert_eq!(done.before.known().setting, done.after.known().setting);
                    prop_assert_eq!(done.outcome.presence.is_some(), !presence(&world).same_fields(&before));
                }
                Action::Manual(status) => {
                    world.put(ALICE, status.map_or(Intent::ClearStatus, manual));
                    reference.set_manual(*status, None, now);
                }
                Action::Dismissing(status, ids) => {
                    world.put(ALICE, dismissing(manual(*status), ids));
                    reference.set_manual(Some(*status), Some(ids), now);
                }
                Action::ToggleSession => {
                    if reference.has_session { sign_off(&mut world) } else { drop(world.put(ALICE, opening().into())) }
                    reference.has_session ^= true;
                }
                Action::Wait(seconds) => wait(&mut world, seconds * 1_000),
            }
            let (now, shown, stored) = (world.clock, presence(&world), world.users[ALICE].known().scheduled);
            reference.entries.retain(|(it, ..)| it.ends_at > now);
            reference.entries.sort_by_key(|(it, start, _)| (*start, it.id.clone()));
            prop_assert_eq!((shown.status, shown.text), reference.shown(now), "after {:?}", action);
            prop_assert_eq!(stored.is_dnd_at(now), reference.running(now).any(|it| it.0.status == Dnd));
            let listed = stored.entries().iter().map(|it| (it.content.clone(), it.starts_at, it.phase == Phase::Dismissed));
            prop_assert_eq!(&Vec::from_iter(listed), &reference.entries);
        }
    }

    /// The timer is often late here, so that a command which started or ended an entry would show.
    #[test]
    fn an_invisible_user_looks_like_an_offline_one(
        before in vec(edit(), 0..5),
        after in vec((0..4u64, any::<bool>(), option::of(edit()), hidden()), 0..25),
    ) {
        let mut invisible = World::new();
        invisible.put(ALICE, opening().into());
        before.iter().for_each(|edit| drop(invisible.put(ALICE, edit.intent(invisible.clock))));
        let mut offline = invisible.clone();
        invisible.put(ALICE, manual(ManualStatus::Invisible));
        sign_off(&mut offline);
        prop_assert_eq!(shown(&invisible), shown(&offline));
        for (seconds, has_timer, edit, wish) in after {
            let shared = has_timer.then_some(Intent::AdvanceScheduledStatuses);
            for intent in shared.into_iter().chain(edit.map(|edit| edit.intent(invisible.clock))) {
                let revision = invisible.ledger.revision.max(offline.ledger.revision);
                (invisible.ledger.revision, offline.ledger.revision) = (revision, revision);
                let published = [&mut invisible, &mut offline].map(|it| it.put(ALICE, intent.clone()).outcome.presence);
                prop_assert_eq!(&published[0], &published[1]);
            }
            [&mut invisible, &mut offline].into_iter().for_each(|world| world.clock += seconds * 1_000);
            let done = invisible.act(&step(wish));
            prop_assert_eq!(shown(&invisible), shown(&offline), "after {:?}", done.command);
        }
    }
}

#[test]
fn a_user_has_16_entries_of_up_to_a_year() {
    let mut world = World::new();
    let now = world.clock;
    let reply = |world: &mut World, id: &str, ends_at| {
        world.put(ALICE, put(content(id, Dnd, None, ends_at), None)).outcome.reply.map(drop)
    };
    assert_eq!(reply(&mut world, "a", now + YEAR_MS + 1), Err(Rejection::InvalidEnd(InvalidEnd::TooLate)));
    assert_eq!(world.users[ALICE].record, None);
    (0..16).for_each(|id| reply(&mut world, &id.to_string(), now + YEAR_MS).unwrap());
    let full = Rejection::LimitExceeded { what: Capacity::ScheduledStatuses, max: 16 };
    assert_eq!(reply(&mut world, "a", now + 1), Err(full));
    reply(&mut world, "7", now + 1).unwrap();
    world.clock += 1;
    assert_eq!(reply(&mut world, "a", now + 2), Ok(()), "an entry that has ended does not wait for the timer");
    assert_eq!(world.users[ALICE].known().scheduled.entries().len(), 16);
}

#[test]
fn a_write_by_a_wrong_clock_starts_and_erases_no_other_entry() {
    let mut world = World::new();
    let before = world.put(ALICE, put(leave(world.clock + 20), Some(world.clock + 10))).after.known().scheduled;
    world.clock += 3_600_000;
    world.put(ALICE, put(content("1", Dnd, None, world.clock + 1), None));
    assert_eq!(world.put(ALICE, Edit::Delete(1).intent(0)).after.known().scheduled, before);
}

#[test]
fn an_expiring_status_dismisses_nothing_and_a_write_does_not_wait_for_the_timer() {
    let mut world = World::new();
    let expiring = Intent::PutStatus(StatusWrite::new(ManualStatus::Away, None, Meta::empty(), Some(1)));
    let (expires_at, later) = (world.clock + 1_000, world.clock + 2_000);
    for intent in [opening().into(), expiring, put(content("a", Dnd, None, later + 9), None)] {
        world.put(ALICE, intent);
    }
    world.put(ALICE, put(content("b", Dnd, None, later + 9), Some(later)));
    assert_eq!(world.put(ALICE, Intent::ExpireStatus { expires_at }).shown_after().status, Status::Dnd);
    world.clock = later;
    world.put(ALICE, Intent::ClearStatus);
    assert_eq!(world.put(ALICE, Intent::AdvanceScheduledStatuses).shown_after().status, Status::Online);
}

#[test]
fn the_history_has_what_an_entry_changes_and_that_is_no_session() {
    let mut world = World::new();
    let now = world.clock;
    world.put(ALICE, put(content("unseen", Dnd, Some("In a meeting"), now + 5), None));
    world.put(ALICE, put(leave(now + 20), Some(now + 10)));
    assert_eq!(presence(&world), PublicPresence::never_seen(user(ALICE)));
    wait(&mut world, 20);
    let history = world.users[ALICE].history.values().map(|it| (it.at - now, it.reason, it.text.as_deref()));
    assert_eq!(
        Vec::from_iter(history),
        [(10, Reason::ScheduledStatus, Some("On leave")), (20, Reason::ScheduledStatus, None)]
    );
    let backfilled = world.put(ALICE, Intent::BackfillLastSession { finalized_at: 0 }).after.known();
    assert_eq!(backfilled.last_session, LastSession::Never, "it would expire as a guest");
}

#[test]
fn a_restore_starts_and_erases_what_has_become_due() {
    let mut old = World::new();
    let now = old.clock;
    old.put(ALICE, put(content("dismissed", Dnd, None, now + 99), None));
    old.put(ALICE, Intent::ClearStatus);
    old.put(ALICE, put(leave(now + 20), Some(now + 10)));
    for (after_ms, text, count) in [(9, None, 2), (10, Some("On leave"), 2), (20, None, 1)] {
        let mut new = World::new();
        new.clock += after_ms;
        for part in parts(&old.users[ALICE], 9, false) {
            assert_eq!(part.validation_error(now), None);
            let intent = Intent::Restore(Box::new(part), None);
            new.put(ALICE, intent);
        }
        let stored = new.users[ALICE].known().scheduled;
        assert_eq!((presence(&new).text.as_deref(), stored.entries().len()), (text, count));
        assert!(!stored.is_dnd_at(new.clock));
    }
}

#[test]
fn an_entry_that_a_wrong_clock_has_started_waits_again() {
    let mut world = World::new();
    let now = world.clock;
    world.put(ALICE, put(leave(now + YEAR_MS), Some(now + 30_000)));
    wait(&mut world, 60_000);
    world.clock = now;
    world.correct(now);
    let done = world.put(ALICE, Intent::DropExpired);
    assert_eq!(done.outcome.presence.map(|presence| presence.text), Some(None));
    assert_eq!(done.after.known().scheduled.next_transition(), Some(now + 30_000));
}

#[test]
fn entries_keep_their_bytes_and_cost_none_once_they_have_ended() {
    let intent = put(content("a", Dnd, Some("b"), 9), Some(5));
    golden(&intent, "2b 0161 02 010162 09 00 0105");
    golden(&(Edit::Delete(1).intent(0), Intent::AdvanceScheduledStatuses, Reason::ScheduledStatus), "2c 0131 2d 0c");
    golden(&Rejection::InvalidEnd(InvalidEnd::BeforeStart), "08 02");
    let mut world = World::new();
    world.clock = 1;
    let done = world.put(ALICE, intent);
    golden::<CommandReply>(&done.outcome.reply.unwrap(), "09 0161 02 010162 09 00 05 00");
    let (record, entries) = (UserRecord { origin: None, ..done.after.known() }, "01 01 0161 02 010162 09 00 05 00");
    golden(&record, &format!("0000027b7d00 00 0000 03000000 00000000 20 {entries}"));
    golden(
        &BackupRecord::of(&record, None),
        &format!("0000027b7d00 0000 03000000 00 02 000000 000000 00 02 {entries}"),
    );
    wait(&mut world, 8);
    assert_eq!(
        codec::encode(&UserRecord { origin: None, ..world.users[ALICE].known() }),
        codec::encode(&UserRecord::unknown())
    );
}

/// Alice is in a meeting, and has written a text that lasts for a second.
fn with_overridden_text() -> World {
    let mut world = World::new();
    world.put(ALICE, opening().into());
    world.put(ALICE, put(content("a", Dnd, Some("In a meeting"), world.clock + 9_000), None));
    let (status, text) = (ManualStatus::Online, Some("manual".into()));
    let write = Intent::PutStatus(StatusWrite::new(status, text, Meta::empty(), Some(1)));
    let shown = world.put(ALICE, dismissing(write, &["unknown"])).shown_after();
    assert_eq!((shown.status, shown.text.as_deref()), (Status::Dnd, Some("manual")));
    world
}

#[test]
fn an_overridden_text_shows_again_when_the_manual_one_expires() {
    let mut world = with_overridden_text();
    let expired = world.put(ALICE, Intent::ExpireStatus { expires_at: world.clock + 1_000 }).shown_after();
    assert_eq!((expired.status, expired.text.as_deref()), (Status::Dnd, Some("In a meeting")));
}

#[test]
fn a_restored_text_stays_overridden_unless_the_manual_one_has_expired() {
    let old = with_overridden_text();
    for (after_ms, text) in [(999, "manual"), (1_000, "In a meeting")] {
        let mut new = World::new();
        new.clock += after_ms;
        let restores = Vec::from_iter(
            parts(&old.users[ALICE], 9, false).into_iter().map(Box::new).map(|part| Intent::Restore(part, None)),
        );
        restores.into_iter().for_each(|intent| drop(new.put(ALICE, intent)));
        assert_eq!(new.put(ALICE, opening().into()).shown_after().text.as_deref(), Some(text));
    }
}

#[test]
fn clearing_the_status_deletes_the_entries_only_during_a_ban() {
    for (after_ms, count) in [(999, 0), (1_000, 2)] {
        let mut world = World::new();
        let now = world.clock;
        world.put(ALICE, put(leave(now + 9_000), None));
        world.put(ALICE, put(content("later", Dnd, Some("soon"), now + 9_000), Some(now + 5_000)));
        world.put(ALICE, manual(ManualStatus::Invisible));
        world.put(ALICE, Intent::Restrict(RestrictionChange::Ban(Some(1))));
        world.clock += after_ms;
        let done = world.put(ALICE, Intent::ClearStatus);
        assert_eq!(done.after.known().scheduled.entries().len(), count);
        assert_eq!(done.shown_after().text.is_some(), count > 0);
    }
}

#[test]
fn a_dismissing_status_keeps_its_bytes() {
    let (status, text) = (ManualStatus::Away, Some("t".into()));
    let intent = dismissing(
        Intent::PutStatus(StatusWrite { show_offline: true, ..StatusWrite::new(status, text, Meta::empty(), Some(7)) }),
        &["a"],
    );
    let bytes = "01 010174 027b7d 0107 01 010161";
    golden(&intent, &format!("2f {bytes}"));
    let Intent::PutStatus(status) = intent else { unreachable!() };
    golden(&StreamCommand::PutStatus(status), &format!("08 {bytes}"));
    golden(&Phase::TextOverridden, "03");
}
