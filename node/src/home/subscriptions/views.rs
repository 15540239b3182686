//! The home's half of a subscription: builds the update for a log entry, and the answers to a node's questions. It is pure.
//!
//! Each result is read at one revision. A presence therefore never travels without the revision of the lists that apply to it.

use super::rows::{ReadForViewer, UserRows};
use crate::{
    base::limits::SUBSCRIBE_RESPONSE_BYTES,
    home::reads::public_presence,
    wire::{
        subscription::{Answer, EntryDigest, ListDigests, Question, ViewStamp},
        user_view::{ListEdit, UserUpdate, UserView, ViewWithBlocks},
    },
};
use rollcall_cluster::ReadError;
use rollcall_presence::{
    ChangedRow, GroupId, ListKind, Outcome, UserId, UserRecord, ring::fingerprint, visibility::Relation,
};

/// The bytes that a response may still take. The item that exceeds them is its last.
pub(crate) struct ResponseBudget(pub(crate) usize);

impl Default for ResponseBudget {
    fn default() -> Self {
        Self(SUBSCRIBE_RESPONSE_BYTES)
    }
}

impl ResponseBudget {
    pub(crate) fn is_spent(&self) -> bool {
        self.0 == 0
    }

    /// Counts an upper estimate of the encoded size of a view and of `list_bytes` beside it.
    pub(crate) fn count(&mut self, UserView { presence, groups, .. }: &UserView, list_bytes: usize) {
        let texts = presence.user.len() + presence.text.as_deref().map_or(0, str::len) + presence.meta.as_json().len();
        let groups: usize = groups.iter().map(|group| group.len() + 1).sum();
        self.0 = self.0.saturating_sub(96 + texts + 33 * presence.devices.len() + groups + list_bytes);
    }

    pub(crate) fn count_with_blocks(&mut self, ViewWithBlocks { view, blocks }: &ViewWithBlocks) {
        self.count(view, 9 * blocks.len());
    }
}

pub(crate) fn lists_revision(record: Option<&UserRecord>) -> u64 {
    record.map_or(0, |record| record.revisions.lists)
}

fn view_of(
    rows: &impl UserRows,
    user: &UserId,
    record: Option<&UserRecord>,
    groups: Option<Vec<GroupId>>,
) -> Result<UserView, ReadError> {
    let groups = match groups {
        Some(groups) => groups,
        None if record.is_some_and(|record| record.groups > 0) => rows.groups(user)?,
        None => Vec::new(),
    };
    let (revision, lists_revision) = (rows.revision(), lists_revision(record));
    Ok(UserView { presence: public_presence(user, record), revision, lists_revision, groups })
}

fn blocks_of(rows: &impl UserRows, user: &UserId, record: Option<&UserRecord>) -> Result<Vec<u64>, ReadError> {
    if record.is_none_or(|record| record.blocks == 0) {
        return Ok(Vec::new());
    }
    let mut blocks = Vec::from_iter(rows.list(user, ListKind::Blocks)?.iter().map(fingerprint));
    blocks.sort_unstable();
    Ok(blocks)
}

pub(crate) fn view_with_blocks(
    rows: &impl UserRows,
    user: &UserId,
    record: Option<&UserRecord>,
) -> Result<ViewWithBlocks, ReadError> {
    Ok(ViewWithBlocks { view: view_of(rows, user, record, None)?, blocks: blocks_of(rows, user, record)? })
}

/// The update for the `outcomes` that one log entry has for one user, of which there is at least one. `rows` and `record` are those right
/// after that entry.
pub(crate) fn update_after(
    rows: &impl UserRows,
    outcomes: &[&Outcome],
    record: Option<&UserRecord>,
) -> Result<UserUpdate, ReadError> {
    let (user, is_deleted) = (&outcomes[0].user, outcomes.iter().any(|outcome| outcome.deleted));
    let has_blocks = record.is_some_and(|record| record.blocks > 0);
    let (mut edits, mut left_groups) = (Vec::new(), Vec::new());
    for row in outcomes.iter().flat_map(|outcome| &outcome.rows) {
        match row {
            ChangedRow::Member { group, added: None } => left_groups.push(group.clone()),
            ChangedRow::Listed { list, other, added } => {
                // Most rows need no read, which matters for imports: they come from the user's only command, and the user blocks no one.
                let is_on = |wanted| match outcomes {
                    [_] if wanted == *list => Ok(added.is_some()),
                    _ => rows.is_listed(user, wanted, other),
                };
                let (is_contact, is_blocked) = (is_on(ListKind::Contacts)?, has_blocks && is_on(ListKind::Blocks)?);
                edits.push(ListEdit {
                    list: *list,
                    other: other.clone(),
                    relation: Relation { is_contact, is_blocked },
                });
            }
            _ => {}
        }
    }
    let mut update = UserUpdate {
        view: view_of(rows, user, record, None)?,
        previous_lists_revision: if is_deleted { 0 } else { outcomes[0].previous_lists_revision },
        edits,
        left_groups,
        blocks: None,
        private: None,
    };
    if update.has_new_lists() || !update.view.groups.is_empty() {
        update.blocks = Some(blocks_of(rows, user, record)?);
    }
    Ok(update)
}

/// The answers to the first `questions`: at least one, and then as many as fit into the `budget`.
pub(crate) fn answer(
    rows: &impl UserRows,
    viewer: Option<&UserId>,
    questions: &[Question],
    budget: &mut ResponseBudget,
) -> Result<Vec<Answer>, ReadError> {
    let mut answers = Vec::with_capacity(questions.len());
    // After a failover, most views are unchanged. A viewer's questions need the lists too, and must take the same time for all users.
    let users = || Vec::from_iter(questions.iter().map(|question| &question.user));
    let mut stamps = if viewer.is_none() { rows.stamps(&users()) } else { Vec::new() }.into_iter();
    for question in questions {
        let answer = match stamps.next().flatten() {
            Some(stamp) if question.known == Some(stamp) => Answer { view: None, relation: None, lists: None },
            _ => answer_one(rows, viewer, question)?,
        };
        if let Some(view) = &answer.view {
            let listed = answer.lists.as_ref().map_or(0, |lists| lists.contacts.len() + lists.blocks.len());
            budget.count(view, listed * size_of::<EntryDigest>());
        }
        answers.push(answer);
        if budget.is_spent() {
            break;
        }
    }
    Ok(answers)
}

fn answer_one(rows: &impl UserRows, viewer: Option<&UserId>, question: &Question) -> Result<Answer, ReadError> {
    let Question { user, known, wants_lists, .. } = question;
    let (record, relation, groups) = match viewer {
        Some(viewer) => {
            let ReadForViewer { record, relation, groups } = rows.read_for(viewer, user, known.is_none())?;
            (record, Some(relation), groups)
        }
        None => (rows.record(user)?, None, None),
    };
    let record = record.as_deref();
    let stamp =
        ViewStamp { version: record.map_or(0, |record| record.shown.version), lists_revision: lists_revision(record) };
    let view = (*known != Some(stamp)).then(|| view_of(rows, user, record, groups)).transpose()?;
    let digests = |list| {
        let mut digests = Vec::from_iter(rows.list(user, list)?.iter().map(EntryDigest::of));
        digests.sort_unstable();
        Ok::<_, ReadError>(digests)
    };
    let mut lists = None;
    if *wants_lists && known.is_none_or(|known| known.lists_revision != stamp.lists_revision) {
        lists =
            Some(Box::new(ListDigests { contacts: digests(ListKind::Contacts)?, blocks: digests(ListKind::Blocks)? }));
    }
    Ok(Answer { view: view.map(Box::new), relation, lists })
}
