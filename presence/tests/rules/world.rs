//! A replica in memory, which stores exactly what the outcomes say.

use crate::step::{Attachment, Step, USERS, Wish, key, user};
use rollcall_presence::{
    ChangedRow, Command, GroupId, HistoryEntry, Intent, KeyTable, Ledger, ListKind, Outcome, Policy, Profile,
    PublicPresence, Relations, RestorePart, RestoreProgress, UnixMs, UserGroups, UserId, UserRecord, apply,
    command::HISTORY_AGE_NEVER, deletion::DeletionMark, edits::Edits, restrictions::Restrictions,
};
use std::collections::{BTreeMap, BTreeSet};

/// Capacities that are small enough to be reached.
pub(crate) const POLICY: Policy =
    Policy { contacts_max: 4, blocks_max: 3, sessions_max: 3, history_max: 5, history_age_ms: HISTORY_AGE_NEVER };

/// The term of every command in a history.
pub(crate) const TERM: u64 = 7;

/// Everything that is stored of one user.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Stored {
    pub(crate) record: Option<UserRecord>,
    pub(crate) keys: KeyTable,
    pub(crate) lists: BTreeMap<(ListKind, UserId), UnixMs>,
    pub(crate) groups: UserGroups,
    pub(crate) restrictions: Restrictions,
    pub(crate) deletion: Option<DeletionMark>,
    pub(crate) edits: Edits,
    /// The groups whose index has the user.
    pub(crate) members: BTreeSet<GroupId>,
    pub(crate) history: BTreeMap<u64, HistoryEntry>,
    pub(crate) profile: Option<Profile>,
    pub(crate) restored_from: Option<u64>,
    pub(crate) restoring: Option<RestoreProgress>,
    pub(crate) parts: BTreeMap<u32, RestorePart>,
}

impl Stored {
    /// The number of users on `list`.
    pub(crate) fn count(&self, list: ListKind) -> usize {
        self.lists.keys().filter(|(l, _)| *l == list).count()
    }

    /// Everything but the group mark, the recent removals and the deletion mark.
    pub(crate) fn without_mark(&self) -> Self {
        let groups = UserGroups { mark: None, removed: BTreeMap::new(), ..self.groups.clone() };
        Self { groups, deletion: None, ..self.clone() }
    }

    /// The record, or an empty one if the user is unknown.
    pub(crate) fn known(&self) -> UserRecord {
        self.record.clone().unwrap_or_else(UserRecord::unknown)
    }
}

/// What is stored of a user, and the time that the partition had reached before it was corrected.
struct Lists<'a>(&'a Stored, UnixMs);

impl Relations for Lists<'_> {
    fn protocol_version(&self) -> u16 {
        rollcall_presence::PROTOCOL_VERSION
    }

    fn added_at(&self, list: ListKind, other: &UserId) -> Option<UnixMs> {
        self.0.lists.get(&(list, other.clone())).copied()
    }

    fn history_at(&self, seq: u64) -> Option<UnixMs> {
        self.0.history.get(&seq).map(|entry| entry.at)
    }

    fn history(&self, seq: u64) -> Option<HistoryEntry> {
        self.0.history.get(&seq).cloned()
    }

    fn ahead_until(&self) -> UnixMs {
        self.1
    }

    fn listed(&self, list: ListKind) -> Vec<UserId> {
        self.0.lists.keys().filter(|(l, _)| *l == list).map(|(_, other)| other.clone()).collect()
    }

    fn groups(&self) -> UserGroups {
        self.0.groups.clone()
    }

    fn restrictions(&self) -> Restrictions {
        self.0.restrictions
    }

    fn deletion(&self) -> Option<DeletionMark> {
        self.0.deletion
    }

    fn edits(&self) -> Edits {
        self.0.edits.clone()
    }

    fn restored_from(&self) -> Option<u64> {
        self.0.restored_from
    }

    fn restoring(&self) -> Option<RestoreProgress> {
        self.0.restoring
    }

    fn part(&self, part: u32) -> Option<RestorePart> {
        self.0.parts.get(&part).cloned()
    }

    fn profile(&self) -> Option<Profile> {
        self.0.profile.clone()
    }

    fn lease(&self, _: rollcall_presence::GatewayId) -> Option<rollcall_presence::gateway::Lease> {
        None
    }
}

/// A partition with a few users.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct World {
    pub(crate) ledger: Ledger,
    pub(crate) users: Vec<Stored>,
    /// The home's clock, which can go backwards.
    pub(crate) clock: UnixMs,
    pub(crate) policy: Policy,
    /// The time that the partition had reached before it was corrected.
    pub(crate) ahead_until: UnixMs,
}

/// What one step did.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) command: Command,
    pub(crate) before: Stored,
    pub(crate) after: Stored,
    pub(crate) outcome: Outcome,
    pub(crate) user: usize,
}

impl Done {
    /// The public presence before the step.
    pub(crate) fn shown_before(&self) -> PublicPresence {
        PublicPresence::of(&self.command.user, &self.before.known())
    }

    /// The public presence after the step.
    pub(crate) fn shown_after(&self) -> PublicPresence {
        PublicPresence::of(&self.command.user, &self.after.known())
    }
}

impl World {
    pub(crate) fn new() -> Self {
        Self {
            ledger: Ledger::default(),
            users: vec![Stored::default(); USERS.len()],
            clock: 1_000_000,
            policy: POLICY,
            ahead_until: 0,
        }
    }

    /// The command for `step` in the current state.
    pub(crate) fn command(&self, step: &Step, at: UnixMs) -> Command {
        let record = self.users[step.user].known();
        let intent = match &step.wish {
            Wish::Plain(intent) => intent.clone(),
            Wish::End { session, attachment, cause, heard_ago_ms } => {
                let current = record.session(session).map_or(0, |s| s.attachment);
                Intent::EndSession {
                    session: session.clone(),
                    attachment: match attachment {
                        Attachment::Any => None,
                        Attachment::Current => Some(current),
                        Attachment::Older => Some(current.wrapping_sub(1)),
                    },
                    cause: *cause,
                    last_contact: at.saturating_add_signed(-heard_ago_ms),
                }
            }
            Wish::Expire { due } => {
                let due_at = record.setting.expires_at.filter(|_| *due);
                Intent::ExpireStatus { expires_at: due_at.unwrap_or(1) }
            }
        };
        Command { user: user(step.user), term: TERM, at, key: step.key.map(key), intent }
    }

    /// Corrects the partition's time, as the correction in an entry does.
    pub(crate) fn correct(&mut self, present: UnixMs) -> Option<UnixMs> {
        let ahead = self.ledger.correct(present);
        self.ahead_until = self.ahead_until.max(ahead.unwrap_or_default());
        ahead
    }

    /// Takes a step.
    pub(crate) fn act(&mut self, step: &Step) -> Done {
        self.clock = self.clock.saturating_add_signed(step.after_ms);
        let command = self.command(step, self.clock);
        self.take(step.user, command)
    }

    /// Applies `intent` for the user `who` at the current time.
    pub(crate) fn put(&mut self, who: usize, intent: Intent) -> Done {
        let at = self.clock;
        self.take(who, Command { user: user(who), term: TERM, at, key: None, intent })
    }

    /// Applies `command` in its own term, and stores what the outcome says.
    pub(crate) fn take(&mut self, user: usize, command: Command) -> Done {
        self.take_in_term(TERM, user, command)
    }

    /// Applies `command` in `term`, and stores what the outcome says.
    pub(crate) fn take_in_term(&mut self, term: u64, user: usize, command: Command) -> Done {
        let stored = &mut self.users[user];
        let before = stored.clone();
        let mut keys = if command.reads_keys() { stored.keys.clone() } else { KeyTable::default() };
        let given = keys.clone();
        let mut record = stored.record.clone();
        let lists = Lists(&before, self.ahead_until);
        let outcome = apply(&mut self.ledger, term, &self.policy, &mut record, &mut keys, &lists, &command);
        if outcome.deleted {
            *stored = Stored { members: before.members.clone(), deletion: before.deletion, ..Stored::default() };
        }
        assert!(outcome.record_changed || outcome.deleted || record == before.record, "a record changed silently");
        assert!(outcome.keys_changed || outcome.deleted || keys == given, "keys changed silently");
        if outcome.record_changed {
            stored.record = record;
        }
        if outcome.keys_changed {
            stored.keys = keys;
        }
        for row in &outcome.rows {
            store(stored, row);
        }
        Done { command, before, after: stored.clone(), outcome, user }
    }
}

fn store(stored: &mut Stored, row: &ChangedRow) {
    match row {
        ChangedRow::Listed { list, other, added: Some(at) } => {
            assert_ne!(stored.lists.insert((*list, other.clone()), *at), Some(*at), "added twice");
        }
        ChangedRow::Listed { list, other, added: None } => {
            assert!(stored.lists.remove(&(*list, other.clone())).is_some(), "removed what was not there");
        }
        ChangedRow::History(entry) => {
            assert_eq!(stored.history.insert(entry.seq, entry.clone()), None, "a sequence was reused");
        }
        ChangedRow::HistoryTimeCorrected(entry) => {
            let was = stored.history.insert(entry.seq, entry.clone()).unwrap();
            assert_eq!(HistoryEntry { at: entry.at, ..was }, *entry, "more than its time changed");
        }
        ChangedRow::ListTimeCorrected { list, other, added } => {
            assert!(stored.lists.insert((*list, other.clone()), *added).is_some(), "it was there");
        }
        ChangedRow::HistoryDropped { from, first } => {
            let (oldest, kept) = (stored.history.keys().next().copied(), stored.history.split_off(first));
            assert_eq!(oldest, Some(*from), "entries below what is dropped stay for ever");
            stored.history = kept;
        }
        ChangedRow::Member { group, added: Some(_) } => assert!(stored.members.insert(group.clone()), "joined twice"),
        ChangedRow::Member { group, added: None } => assert!(stored.members.remove(group), "was not a member"),
        ChangedRow::Groups(groups) => stored.groups.clone_from(groups),
        ChangedRow::Restrictions { restrictions, .. } => stored.restrictions = *restrictions,
        ChangedRow::Edits(edits) => stored.edits.clone_from(edits),
        ChangedRow::Deletion(mark) => stored.deletion = Some(*mark),
        ChangedRow::Profile(profile) => stored.profile.clone_from(profile),
        ChangedRow::RestoredFrom { backup, is_new_user } => {
            assert!(stored.record.is_some(), "no deletion would remove it");
            assert!(stored.restored_from.replace(*backup).is_none() || !is_new_user, "the row is not new");
        }
        ChangedRow::Restoring(mark) => stored.restoring = *mark,
        ChangedRow::Part { part, kept: Some(kept) } => {
            assert_eq!(stored.parts.insert(*part, (**kept).clone()), None, "a part came twice");
        }
        ChangedRow::Part { part, kept: None } => {
            assert!(stored.parts.remove(part).is_some(), "removed what was not there");
        }
    }
}
