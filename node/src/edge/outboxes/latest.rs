//! The latest presence that this node knows of a watched user, and earlier ones that are the latest for some watcher.
//!
//! A lost message may have ended a watcher's permission. Therefore a presence that is ahead of the known decisions is shown only to
//! watchers that the home has allowed since. A presence that is not newer than the latest is dropped.

use super::stale_flag::{StaleFlag, StaleMark};
use rollcall_api::{packed_presence::PackedPresence, wire::EncodedPresence};
use rollcall_presence::{PublicPresence, UserId};
use std::{collections::HashSet, sync::Arc};

/// The sentinel version while the client was sent nothing about the subject: the highest that a slot can hold.
pub(crate) const NOTHING_SENT: u64 = (1 << 55) - 1;
/// A user with this many watchers stays encoded, which costs each of them a few bytes and speeds up their snapshots.
pub(super) const KEEP_ENCODED_FROM: u8 = 64;

/// How much this node knows of the home's decisions about who may see a user, when it receives a presence of that user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum KnownDecisions {
    /// It knows all decisions that the home had made by then.
    #[default]
    Complete,
    /// Some may be missing: a message that ended a permission may have been lost.
    Partial,
    /// Some may still be in flight: the presence is the response to a request, and has overtaken the home's batches.
    Ahead,
}

/// A presence that a home has sent, or one that this node had already and the home has confirmed.
pub trait Presence {
    fn version(&self) -> u64;
    /// The form in which this node keeps it.
    fn packed(&self, stale: bool) -> PackedPresence;
}

impl Presence for PublicPresence {
    fn version(&self) -> u64 {
        self.version
    }

    fn packed(&self, stale: bool) -> PackedPresence {
        PackedPresence::new(self, stale)
    }
}

impl Presence for PackedPresence {
    fn version(&self) -> u64 {
        self.version
    }

    fn packed(&self, stale: bool) -> PackedPresence {
        let mut packed = self.clone();
        packed.set_stale(stale);
        packed
    }
}

/// What a watcher was last sent of a user, and what it may see.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WatcherProgress {
    /// The version that it was sent last.
    pub(crate) sent: u64,
    /// Whether the client only claims to know that version, which proves no permission.
    pub(crate) is_claimed: bool,
    /// One more than the revision at which the home decided about it.
    pub(crate) decided: u64,
    /// Whether it may see the presence that was the latest when all decisions were last known.
    pub(super) keeps_access: bool,
    /// Whether the home knows of this watcher, and will report the end of its permission.
    pub(crate) followed: bool,
}

/// A presence, with the first and the last revision at which it is known to have been the user's.
#[derive(Debug)]
struct KnownPresence {
    presence: PackedPresence,
    from: u64,
    until: u64,
}

impl KnownPresence {
    fn version(&self) -> u64 {
        self.presence.version
    }

    /// Whether this was the user's presence at the revision before `decided`, so that a permission given then covers it.
    fn is_decided(&self, decided: u64) -> bool {
        self.from < decided && decided <= self.until + 1
    }
}

/// The presences before the latest.
#[derive(Debug, Default)]
struct EarlierPresences {
    /// The version that was the latest when all decisions were last known.
    complete: Option<u64>,
    /// Ordered from old to new. Only those that are the latest for some watcher are kept.
    held: Vec<KnownPresence>,
}

#[derive(Debug, Default)]
pub(super) struct LatestPresence {
    held: Option<KnownPresence>,
    pub(crate) decisions: KnownDecisions,
    /// The earlier presences. While all decisions are known, only watchers that a replica has allowed need them: all others see the
    /// latest.
    before: Option<Box<EarlierPresences>>,
    /// Whether the presence or a permission came from a replica, and no announcement has verified it since.
    pub(super) is_unverified: bool,
    /// The last setting of the partition's flag that was applied.
    mark: StaleMark,
    /// The latest presence as clients get it, from the first of its readers to the last.
    encoded: Option<Arc<EncodedPresence>>,
    /// How many watchers have yet to read it. A wrong count costs only memory or another encoding.
    readers: u8,
}

impl LatestPresence {
    /// Applies the partition's flag, if it was set since the last call.
    pub(super) fn apply_flag(&mut self, flag: &StaleFlag) {
        let mark = flag.mark();
        if std::mem::replace(&mut self.mark, mark) != mark {
            self.set_stale(mark.is_stale());
        }
    }

    /// Reports to the flag that a presence is stored as `stale`, if that differs from it.
    pub(super) fn report_to(&self, flag: &StaleFlag, stale: bool) {
        if stale != self.mark.is_stale() {
            flag.note_exception();
        }
    }

    pub(super) fn expect_readers(&mut self, count: usize) {
        self.readers = count.min(KEEP_ENCODED_FROM.into()) as u8;
    }

    /// Counts a watcher that has read the presence, or will not.
    pub(super) fn count_reader(&mut self) {
        match self.readers {
            KEEP_ENCODED_FROM => {}
            0 | 1 => (self.readers, self.encoded) = (0, None),
            _ => self.readers -= 1,
        }
    }

    /// Encodes the presence [`of`](Self::of) a watcher, or without one the latest.
    pub(super) fn read(&mut self, user: &UserId, watcher: Option<WatcherProgress>) -> Option<Arc<EncodedPresence>> {
        let latest = self.held.as_ref().map(|held| &held.presence)?;
        let encoded = match watcher.map_or(Some(latest), |progress| self.of(progress)) {
            Some(chosen) if std::ptr::eq(chosen, latest) => {
                Some(self.encoded.get_or_insert_with(|| Arc::new(latest.encode(user))).clone())
            }
            earlier => earlier.map(|earlier| Arc::new(earlier.encode(user))),
        };
        self.count_reader();
        encoded
    }

    pub(crate) fn presence(&self) -> Option<&PackedPresence> {
        self.held.as_ref().map(|held| &held.presence)
    }

    /// The latest presence that a watcher may see. That is the latest known, unless the end of the watcher's permission may have been
    /// missed.
    pub(crate) fn of(&self, progress: WatcherProgress) -> Option<&PackedPresence> {
        let held = self.held.as_ref()?;
        let is_for_all = (self.decisions == KnownDecisions::Complete && progress.followed) || held.version() == 0;
        let was_sent = |known: &KnownPresence| !progress.is_claimed && known.version() == progress.sent;
        if is_for_all || was_sent(held) || held.is_decided(progress.decided) {
            return Some(&held.presence);
        }
        let complete = self.before.as_ref().and_then(|before| before.complete).filter(|_| progress.keeps_access);
        if complete == Some(held.version()) {
            return Some(&held.presence);
        }
        let may_see = |before: &&KnownPresence| {
            let is_older = progress.sent != NOTHING_SENT && before.version() < progress.sent;
            let is_allowed = complete == Some(before.version()) || before.is_decided(progress.decided);
            was_sent(before) || (is_allowed && !is_older)
        };
        self.before.as_ref()?.held.iter().rev().find(may_see).map(|before| &before.presence)
    }

    /// Whether the latest presence is newer than a decision made at the revision before `decided`.
    pub(super) fn is_after(&self, decided: u64) -> bool {
        self.held.as_ref().is_some_and(|held| held.from >= decided)
    }

    /// Whether some watchers will need the older one of two presences when this one is taken.
    pub(super) fn keeps(&self, version: u64, revision: u64, stale: bool, decisions: KnownDecisions) -> bool {
        let other = self.held.as_ref().filter(|held| held.version() != version);
        other.is_some_and(|held| if revision > held.until { decisions != KnownDecisions::Complete } else { stale })
    }

    /// Applies a presence read at `revision`, unless it is older than the latest. Returns whether there may be an update for a watcher.
    pub(crate) fn take(
        &mut self,
        presence: &impl Presence,
        revision: u64,
        stale: bool,
        decisions: KnownDecisions,
    ) -> bool {
        let new = || KnownPresence { presence: presence.packed(stale), from: revision, until: revision };
        let Some(held) = &mut self.held else {
            // This is the first presence, so no watcher has an earlier permission that may have ended.
            (self.held, self.decisions, self.before) = (Some(new()), KnownDecisions::Complete, None);
            return true;
        };
        if held.version() != presence.version() {
            if revision <= held.until {
                if stale {
                    self.keep(new()); // watchers that a replica has allowed see what that replica has
                }
                return false;
            }
            let old = std::mem::replace(held, new());
            self.encoded = None;
            if decisions == KnownDecisions::Complete {
                self.before = None;
            } else {
                self.mark_gap(old.version());
                self.keep(old);
            }
            self.decisions = decisions;
            return true;
        }
        let restaled = revision >= held.until && held.presence.set_stale(stale);
        if restaled {
            self.encoded = None;
        }
        (held.from, held.until) = (held.from.min(revision), held.until.max(revision));
        let was_complete = self.decisions == KnownDecisions::Complete;
        self.merge_decisions(decisions);
        restaled || !was_complete
    }

    /// Keeps a presence that is not the latest, ordered by version.
    fn keep(&mut self, old: KnownPresence) {
        let before = &mut self.before.get_or_insert_default().held;
        match before.binary_search_by_key(&old.version(), KnownPresence::version) {
            Ok(at) => {
                before[at] =
                    KnownPresence { from: old.from.min(before[at].from), until: old.until.max(before[at].until), ..old }
            }
            Err(at) => before.insert(at, old),
        }
    }

    /// Notes that decisions may be missing that were made after `version`, the latest presence until now.
    fn mark_gap(&mut self, version: u64) {
        if self.decisions == KnownDecisions::Complete {
            self.before.get_or_insert_default().complete = Some(version);
        }
    }

    /// Notes that the home has confirmed `version` as the latest at `revision`. Returns whether there may be an update for a watcher.
    pub(crate) fn confirm(&mut self, version: Option<u64>, revision: u64) -> bool {
        if self.held.as_ref().map(KnownPresence::version) != version {
            return false;
        }
        if let Some(held) = &mut self.held {
            held.until = held.until.max(revision);
        }
        let was_complete = self.decisions == KnownDecisions::Complete;
        self.merge_decisions(KnownDecisions::Partial);
        !was_complete
    }

    /// Notes that this node knows at least this much of the home's decisions.
    pub(super) fn merge_decisions(&mut self, decisions: KnownDecisions) {
        self.decisions = self.decisions.min(decisions);
        if self.decisions == KnownDecisions::Complete {
            self.before = None;
        }
    }

    /// Notes that some of the home's decisions may be missing.
    pub(crate) fn mark_unconfirmed(&mut self) {
        if let Some(version) = self.held.as_ref().map(KnownPresence::version) {
            self.mark_gap(version);
        }
        self.decisions = self.decisions.max(KnownDecisions::Partial);
    }

    /// Marks the latest presence as stale, or as fresh again. Earlier ones can only become stale. Returns whether anything has changed.
    pub(crate) fn set_stale(&mut self, stale: bool) -> bool {
        let before = self.before.iter_mut().filter(|_| stale).flat_map(|before| &mut before.held);
        let mut has_changed = false;
        for held in self.held.iter_mut().chain(before) {
            has_changed |= held.presence.set_stale(stale);
        }
        self.encoded.take_if(|_| has_changed);
        has_changed
    }

    /// How many earlier presences are kept.
    #[cfg(test)]
    pub(super) fn count_before(&self) -> usize {
        self.before.as_ref().map_or(0, |before| before.held.len())
    }

    /// Drops the earlier presences that no watcher needs. A watcher needs the one that it was sent last, and the one that it may see now.
    pub(super) fn keep_for(&mut self, watchers: &[WatcherProgress]) {
        let is_for =
            |progress: &WatcherProgress| [Some(progress.sent), self.of(*progress).map(|presence| presence.version)];
        let kept: HashSet<u64> = watchers.iter().flat_map(is_for).flatten().collect();
        if let Some(before) = &mut self.before {
            before.held.retain(|before| kept.contains(&before.version()));
        }
    }
}
