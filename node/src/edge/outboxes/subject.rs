//! The node's half of a subscription: one view of a watched user, and the relation of each watcher to that user's lists.
//!
//! **Every relation that a slot holds is true of the lists of the held view.** A view with other lists is taken only together with the
//! relations that they change: from the edits of an update, or from the whole lists. Messages that are lost, late or repeated can therefore
//! leave a view old, but never expose its presence to an unauthorized viewer.

use super::{
    held_view::{Doubt, HeldView, KEEP_ENCODED_FROM},
    outbox::Outbox,
    partition_status::PartitionStatus,
    watchers::Watchers,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::PREFETCHED_LOOKUPS,
    },
    wire::{
        subscription::{Answer, Question, Source, ViewStamp},
        user_view::{UserUpdate, UserView},
    },
};
use parking_lot::{Mutex, MutexGuard};
use rollcall_presence::{PartitionId, UserId, visibility::Relation};
use std::{collections::HashMap, hint::black_box, sync::Arc};

/// A user that connections of this node watch.
#[derive(Debug)]
pub struct Subject {
    user: UserId,
    /// Locked during every change of the view or of a relation.
    watchers: Mutex<Watchers<Outbox>>,
    view: Mutex<HeldView>,
    pub(super) status: Arc<PartitionStatus>,
}

// With the counters of its `Arc`, it fills a block of 160 bytes.
const _: () = assert!(size_of::<Subject>() <= 144);

/// An outbox, and the number of its slot for the subject.
pub(crate) type Watcher<'a> = (&'a Outbox, u32);

/// The held view at the time of a question.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Asked {
    known: Option<ViewStamp>,
    revision: u64,
    replacements: u8,
}

/// An answer, with what applies to all answers of its response.
pub(crate) struct Answered<'a> {
    pub(crate) asked: Asked,
    pub(crate) answer: &'a Answer,
    pub(crate) revision: u64,
    pub(crate) source: Source,
}

/// Why an answer could not be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unusable {
    /// It has newer lists than the held view, so the relations of all watchers are needed.
    NeedsLists,
    /// It has older lists, and the edits since then are not known.
    TooOld,
}

/// An update builds on lists that this node does not have, because it has missed an earlier one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MissedEdits;

impl Subject {
    pub(super) fn new(user: UserId, status: Arc<PartitionStatus>) -> Arc<Self> {
        Arc::new(Self { user, watchers: Mutex::default(), view: Mutex::default(), status })
    }

    /// Applies an update from the home. `connections_of` finds a viewer's outboxes, so that an edit costs nothing for other watchers.
    pub(crate) fn apply_update(
        &self,
        update: &UserUpdate,
        connections_of: impl Fn(&UserId) -> Vec<Arc<Outbox>>,
    ) -> Result<(), MissedEdits> {
        tracing::trace!(target: "rollcall::path", hop = "Subject::apply_update");
        let watchers = self.watchers.lock();
        let mut held = self.view();
        if held.has_reached(update.view.revision) {
            return Ok(());
        }
        match held.stamp() {
            // No slot has a relation yet.
            None => held.replacements = held.replacements.wrapping_add(1),
            Some(stamp) if [0, stamp.lists_revision].contains(&update.previous_lists_revision) => {}
            Some(_) => return Err(MissedEdits),
        }
        // A watcher must not learn from `stale` that something has changed which the presence does not show.
        let is_visible = held.stamp().is_none_or(|stamp| stamp.version != update.view.presence.version);
        let confirmed_at = is_visible.then_some(update.view.revision);
        drop(held);
        let edits = update.edits.iter().map(|edit| (&edit.other, edit.relation));
        if update.previous_lists_revision == 0 {
            let listed: HashMap<_, _> = edits.collect();
            let relations = all_relations(&watchers, |viewer| listed.get(viewer).copied().unwrap_or_default());
            self.change(&watchers, &relations, Some(&update.view), confirmed_at);
        } else {
            let edited = Vec::from_iter(edits.map(|(viewer, relation)| (connections_of(viewer), relation)));
            let outboxes = edited.iter().flat_map(|(all, relation)| all.iter().map(|outbox| (&**outbox, *relation)));
            let relations = outboxes.filter_map(|(outbox, relation)| Some(((outbox, outbox.slot_of(self)?), relation)));
            self.change(&watchers, &Vec::from_iter(relations), Some(&update.view), confirmed_at);
        }
        Ok(())
    }

    /// The question for a new watcher.
    pub(crate) fn question(&self, wants_lists: bool) -> (Question, Asked) {
        let held = self.view();
        self.ask(&held, held.stamp(), held.is_subscribed, wants_lists)
    }

    /// The question for an announcement. If a watch is unconfirmed, it asks for the whole lists, whether or not they have changed.
    pub(crate) fn question_again(&self) -> (Question, Asked) {
        let mut held = self.view();
        if held.doubt == Doubt::None {
            return self.ask(&held, held.stamp(), false, true);
        }
        held.doubt = Doubt::Asked;
        self.ask(&held, None, false, true)
    }

    fn ask(
        &self,
        held: &HeldView,
        known: Option<ViewStamp>,
        is_subscribed: bool,
        wants_lists: bool,
    ) -> (Question, Asked) {
        let asked = Asked { known, revision: held.revision, replacements: held.replacements };
        (Question { user: self.user.clone(), known, is_subscribed, wants_lists }, asked)
    }

    /// Applies the answer to a [`question`](Self::question) of `asker`. The watch is unconfirmed unless the home has answered.
    pub(crate) fn apply_answer(&self, answered: &Answered<'_>, asker: Watcher<'_>) -> Result<(), Unusable> {
        let watchers = self.watchers.lock();
        let (outbox, slot) = asker;
        match self.take_answer(&watchers, answered, Some(asker)) {
            Err(Unusable::TooOld) => self.take_old_answer(answered, asker)?,
            result => result?,
        }
        if answered.source == Source::Home {
            self.view().is_subscribed = true;
        } else {
            self.view().doubt = Doubt::Raised;
        }
        outbox.set_confirmed(self, slot, answered.source == Source::Home);
        Ok(())
    }

    /// Applies an answer without a viewer. That to [`question_again`](Self::question_again) confirms all watches.
    pub(crate) fn apply_answer_for_all(&self, answered: &Answered<'_>) -> Result<(), Unusable> {
        let watchers = self.watchers.lock();
        let is_for_doubt = answered.asked.known.is_none() && self.view().doubt == Doubt::Asked;
        match self.take_answer(&watchers, answered, None) {
            Err(Unusable::TooOld) if !is_for_doubt => {} // the held view is newer, and has its relations
            result => result?,
        }
        if answered.source == Source::Home {
            self.view().is_subscribed = true;
            if is_for_doubt {
                self.view().doubt = Doubt::None;
                watchers.iter().for_each(|(outbox, slot)| outbox.set_confirmed(self, slot, true));
            }
        }
        Ok(())
    }

    /// Takes an answer that has the lists of the held view, or newer ones.
    fn take_answer(
        &self,
        watchers: &Watchers<Outbox>,
        &Answered { asked, answer, revision, source }: &Answered<'_>,
        asker: Option<Watcher<'_>>,
    ) -> Result<(), Unusable> {
        let view = answer.view.as_deref();
        let lists_revision = view.map(|view| view.lists_revision).or(asked.known.map(|known| known.lists_revision));
        let mut held = self.view();
        let held_lists = held.stamp().map(|stamp| stamp.lists_revision);
        let is_replacement = held_lists.is_none() || held_lists != lists_revision;
        if is_replacement {
            if held.has_reached(revision) {
                return Err(Unusable::TooOld);
            }
            if view.is_none() || (held_lists.is_some() && answer.lists.is_none()) {
                return Err(Unusable::NeedsLists);
            }
            held.replacements = held.replacements.wrapping_add(1);
        }
        drop(held);
        let confirmed_at = (source == Source::Home).then_some(revision);
        let keeps_relations = injected_bugs::is_active(InjectedBug::RecoveryIgnoresLists) && asked.known.is_some();
        match answer.lists.as_ref().filter(|_| !keeps_relations) {
            Some(lists) => {
                self.change(watchers, &all_relations(watchers, |viewer| lists.relation_of(viewer)), view, confirmed_at);
            }
            None => self.change(watchers, asker.zip(answer.relation).as_slice(), view, confirmed_at),
        }
        Ok(())
    }

    /// Takes the relation from an answer that later edits have overtaken. It still holds if all edits since the question were applied,
    /// and none of them has given the slot a relation.
    fn take_old_answer(&self, answered: &Answered<'_>, (outbox, slot): Watcher<'_>) -> Result<(), Unusable> {
        let Answered { asked, answer, revision, .. } = answered;
        let has_all_edits = *revision >= asked.revision && self.view().replacements == asked.replacements;
        let relation = answer.relation.filter(|_| has_all_edits);
        if let Some(relation) = answer.relation.filter(|_| injected_bugs::is_active(InjectedBug::LateFrameAfterRevoke))
        {
            outbox.set_relation(self, slot, relation);
        }
        outbox.set_first_relation(self, slot, relation).then_some(()).ok_or(Unusable::TooOld)
    }

    /// Installs a view together with the relations that it changes. `confirmed_at` is its revision if it comes from the home.
    ///
    /// Outboxes are read meanwhile. A relation that changes is therefore withdrawn first, so that no reader combines it with the wrong view.
    fn change(
        &self,
        watchers: &Watchers<Outbox>,
        relations: &[(Watcher<'_>, Relation)],
        view: Option<&UserView>,
        confirmed_at: Option<u64>,
    ) {
        for &((outbox, slot), relation) in relations.iter().filter(|_| view.is_some()) {
            outbox.withdraw_relation(self, slot, relation);
        }
        let (mut held, flag) = (self.view(), &self.status.stale_flag);
        let mut is_news = view.is_some_and(|view| held.install(view, confirmed_at.is_none(), flag));
        if confirmed_at.is_some_and(|revision| revision >= held.revision) {
            is_news |= held.confirm(flag);
        }
        if is_news {
            held.expect_readers(watchers.count());
        }
        drop(held);
        for &((outbox, slot), relation) in relations {
            outbox.set_relation(self, slot, relation);
        }
        if is_news {
            // Loads the outboxes into the CPU's cache together.
            black_box(watchers.iter().take(PREFETCHED_LOOKUPS).filter(|(outbox, _)| outbox.inner.is_locked()).count());
            watchers.iter().for_each(|(outbox, slot)| outbox.mark_changed(slot));
        }
    }

    /// That of the held view, if the home's updates keep the view current.
    pub fn subscribed_stamp(&self) -> Option<ViewStamp> {
        let held = self.view();
        let is_current = held.is_subscribed && !held.presence()?.is_stale();
        held.stamp().filter(|_| is_current)
    }

    /// Notes where a viewer stands on the lists of this revision. Returns `false` if those are no longer the held ones.
    pub(crate) fn set_relation_at(&self, lists_revision: u64, relation: Relation, (outbox, slot): Watcher<'_>) -> bool {
        let _changing = self.watchers.lock();
        let is_current = self.subscribed_stamp().is_some_and(|stamp| stamp.lists_revision == lists_revision);
        if is_current {
            outbox.set_relation(self, slot, relation);
        }
        is_current
    }

    /// Makes a watch unconfirmed until the next announcement.
    pub(crate) fn doubt(&self, (outbox, slot): Watcher<'_>) {
        let _changing = self.watchers.lock();
        self.view().doubt = Doubt::Raised;
        outbox.set_confirmed(self, slot, false);
    }

    /// Adds the slot that `slot` creates in `outbox`, and returns its number.
    pub(super) fn add_watcher(&self, outbox: &Arc<Outbox>, slot: impl FnOnce() -> u32) -> u32 {
        let (mut watchers, slot) = (self.watchers.lock(), slot());
        watchers.push(outbox.clone(), slot);
        if watchers.count() == usize::from(KEEP_ENCODED_FROM) {
            self.view().expect_readers(watchers.count());
        }
        slot
    }

    /// Returns whether others remain, or `None` if there was no such watcher.
    pub(super) fn remove_watcher(&self, outbox: &Outbox, slot: u32) -> Option<bool> {
        let mut watchers = self.watchers.lock();
        watchers.remove(outbox, slot).then_some(())?;
        self.view().count_reader();
        Some(watchers.iter().next().is_some())
    }

    /// The watcher that `seed` selects, if it was shown a presence before `version`. Any other may not get that version until much later.
    pub(crate) fn sample_watcher(&self, version: u64, seed: u64) -> Option<Arc<Outbox>> {
        let watchers = self.watchers.lock();
        let (outbox, slot) = watchers.iter().nth((seed as usize).checked_rem(watchers.count())?)?;
        (1..version).contains(&outbox.sent_version(slot)?).then(|| Arc::clone(outbox))
    }

    /// Loads subjects and their ids into the CPU's cache. Here the misses overlap, which they cannot do between locks.
    pub(crate) fn prefetch<'a>(subjects: impl Iterator<Item = &'a Arc<Self>> + Clone) {
        for of in subjects.clone() {
            black_box((Arc::strong_count(of), of.view.is_locked(), of.watchers.is_locked(), Arc::as_ptr(&of.status)));
        }
        black_box(subjects.fold(0, |bits, of| bits | of.user.as_bytes()[0]));
    }

    pub(super) fn prefetch_watchers(&self) {
        if let Some(watchers) = self.watchers.try_lock() {
            watchers.prefetch();
        }
    }

    pub(super) fn view(&self) -> MutexGuard<'_, HeldView> {
        let mut view = self.view.lock();
        view.apply_flag(&self.status.stale_flag);
        view
    }

    pub fn user(&self) -> &UserId {
        &self.user
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.status.partition
    }

    /// Whether it matters to any watcher which groups the user is in.
    pub(crate) fn has_group_watchers(&self) -> bool {
        self.watchers.lock().iter().any(|(outbox, slot)| outbox.depends_on_groups(slot))
    }
}

fn all_relations(
    watchers: &Watchers<Outbox>,
    relation_of: impl Fn(&UserId) -> Relation,
) -> Vec<(Watcher<'_>, Relation)> {
    watchers.iter().map(|(outbox, slot)| ((&**outbox, slot), relation_of(&outbox.viewer().user))).collect()
}
