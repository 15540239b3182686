//! A user's groups, and the mark that keeps an old token from undoing a removal.
//!
//! The mark counts whole seconds, as a token's `iat` does. A token from the mark's own second may be older or newer than the mark, so it
//! may only remove groups.

use crate::{
    UnixMs,
    codec::ExtendedFlag,
    id::GroupId,
    limits::{GROUP_MARK_RETENTION_S, GROUP_REMOVAL_SKEW_S, GROUP_REMOVALS_MAX, ISSUED_AHEAD_MAX_S},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use core::cmp::Ordering;

/// A membership is renewed at most this often within the time for which it is kept, so that most tokens cost no write.
const RENEWALS_MAX: u64 = 10;

/// The shortest time between two stored renewals of a membership that is kept for `keep_s`, ms.
#[must_use]
pub fn renewal_interval_ms(keep_s: u64) -> u64 {
    keep_s.saturating_mul(1_000) / RENEWALS_MAX
}

/// The claim of a token that names only the groups in use.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ActiveGroups {
    /// The groups that it names.
    pub groups: Vec<GroupId>,
    /// The token's `iat`.
    pub issued_at_s: u64,
    /// How long a group that such a token added is kept after one last named it.
    pub keep_s: u64,
}

/// When a user's groups were last decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct GroupMark {
    /// Seconds since the Unix epoch. Only a time correction lowers it.
    pub at_s: u64,
    /// Whether the user's deletion set it. Backups hold nothing about deletions.
    pub is_deletion: bool,
}

/// What is stored about a user's groups. The default is not stored.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UserGroups {
    /// The groups in byte order, each with the time the user was added.
    pub list: Vec<(GroupId, UnixMs)>,
    /// The mark. A user without a record can have one too.
    pub mark: Option<GroupMark>,
    /// The groups of the list that [`ActiveGroups`] added, each with the time a token last named it.
    pub expiring: BTreeMap<GroupId, UnixMs>,
    /// When a service removed the user from each group. An entry is kept until the mark excludes the same tokens.
    pub removed: BTreeMap<GroupId, UnixMs>,
}

impl Encode for UserGroups {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { list, mark, expiring, removed } = self;
        (list, ExtendedFlag(mark.is_some(), self.has_times().then_some((expiring, removed)))).encode(encoder)?;
        mark.map_or(Ok(()), |mark| mark.encode(encoder))
    }
}

impl<C> Decode<C> for UserGroups {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let list = Decode::decode(decoder)?;
        let ExtendedFlag(has_mark, times) = ExtendedFlag::<(_, _)>::decode(decoder)?;
        let (expiring, removed) = times.unwrap_or_default();
        let mark = if has_mark { Some(Decode::decode(decoder)?) } else { None };
        Ok(Self { list, mark, expiring, removed })
    }
}

bincode::impl_borrow_decode!(UserGroups);

impl UserGroups {
    /// Whether its encoding needs protocol version 6.
    #[must_use]
    pub fn has_times(&self) -> bool {
        !self.expiring.is_empty() || !self.removed.is_empty()
    }

    /// All times apart from the mark.
    pub(crate) fn times(&self) -> impl Iterator<Item = UnixMs> {
        self.list.iter().map(|(_, added)| added).chain(self.expiring.values()).chain(self.removed.values()).copied()
    }

    /// When the user was added to `group`; `None` if not a member.
    #[must_use]
    pub fn added_at(&self, group: &GroupId) -> Option<UnixMs> {
        self.list.binary_search_by(|(listed, _)| listed.cmp(group)).ok().map(|at| self.list[at].1)
    }

    /// The groups without their times.
    pub fn ids(&self) -> impl Iterator<Item = &GroupId> {
        self.list.iter().map(|(group, _)| group)
    }

    /// The groups after a token claims `groups` at `now`; `None` if the list stays as it is.
    #[must_use]
    pub fn after_claim(&self, groups: &[GroupId], issued_at_s: u64, now: UnixMs) -> Option<Self> {
        let claimed =
            groups.iter().filter(|group| self.added_at(group).is_some() || self.may_add(group, issued_at_s, now));
        let changed = match self.compare_with_mark(issued_at_s, now) {
            Ordering::Less => return None,
            Ordering::Equal => self.with_list(claimed, now),
            Ordering::Greater => self.with_list(claimed, now).marked(issued_at_s, false),
        };
        (changed.list != self.list).then_some(changed)
    }

    /// The groups after a token names those in use at `now`; `None` if there is nothing to store. The mark stays, so that the tokens for
    /// different groups do not outrank each other.
    #[must_use]
    pub fn after_active_claim(&self, claim: &ActiveGroups, now: UnixMs) -> Option<Self> {
        let mut expiring = self.expiring.clone();
        for group in &claim.groups {
            let is_stored = match self.expiring.get(group) {
                Some(named) => now.saturating_sub(*named) >= renewal_interval_ms(claim.keep_s),
                None => self.added_at(group).is_none() && self.may_add(group, claim.issued_at_s, now),
            };
            if is_stored {
                expiring.insert(group.clone(), now);
            }
        }
        expiring.retain(|_, named| now.saturating_sub(*named) / 1_000 < claim.keep_s);
        if expiring == self.expiring {
            return None;
        }
        let permanent = self.ids().filter(|group| !self.expiring.contains_key(*group));
        let changed = self.with_list(permanent.chain(expiring.keys()), now);
        Some(Self { expiring, ..changed })
    }

    fn compare_with_mark(&self, issued_at_s: u64, now: UnixMs) -> Ordering {
        if issued_at_s > latest_mark_s(now) {
            return Ordering::Equal; // it would outrank every removal until then, and its mark every other token
        }
        self.mark.map_or(Ordering::Greater, |mark| issued_at_s.cmp(&mark.at_s))
    }

    pub(crate) fn may_add(&self, group: &GroupId, issued_at_s: u64, now: UnixMs) -> bool {
        self.compare_with_mark(issued_at_s, now).is_gt()
            && self.removed.get(group).is_none_or(|at| issued_at_s > last_excluded_s(*at))
    }

    /// The same state with exactly these groups. Those that are new are added at `now`.
    pub(crate) fn with_list<'a>(&self, groups: impl Iterator<Item = &'a GroupId>, now: UnixMs) -> Self {
        let groups: BTreeSet<&GroupId> = groups.collect();
        let list = groups.into_iter().map(|group| (group.clone(), self.added_at(group).unwrap_or(now)));
        Self { list: list.collect(), mark: self.mark, expiring: self.expiring.clone(), removed: self.removed.clone() }
    }

    /// Raises the mark to `at_s`. It stays higher if a token from a clock that is ahead has set it, so that token cannot add groups again.
    pub(crate) fn marked(self, at_s: u64, is_deletion: bool) -> Self {
        let at_s = self.mark.map_or(at_s, |mark| mark.at_s.max(at_s));
        Self { mark: Some(GroupMark { at_s, is_deletion }), ..self }
    }

    /// Drops the times that no longer have an effect. If there are too many removals, a higher mark replaces them.
    pub(crate) fn pruned(mut self) -> Self {
        let mut expiring = core::mem::take(&mut self.expiring);
        expiring.retain(|group, _| self.added_at(group).is_some());
        if let Some(mark) = self.mark {
            self.removed.retain(|_, at| last_excluded_s(*at) > mark.at_s);
        }
        if self.removed.len() > GROUP_REMOVALS_MAX {
            let latest = core::mem::take(&mut self.removed).into_values().max().unwrap_or_default();
            self = self.marked(last_excluded_s(latest), false);
        }
        Self { expiring, ..self }
    }

    /// Whether the mark is old enough to be dropped, if the user has no record.
    #[must_use]
    pub fn has_expired(&self, now: UnixMs) -> bool {
        self.mark.is_some_and(|mark| mark.at_s.saturating_add(GROUP_MARK_RETENTION_S) <= now / 1_000)
    }

    /// Whether a wrong clock has put any time into the future.
    #[must_use]
    pub fn is_ahead(&self, now: UnixMs) -> bool {
        self.mark.is_some_and(|mark| mark.at_s > latest_mark_s(now)) || self.times().any(|at| at > now)
    }

    /// Sets such times to `now`.
    pub(crate) fn clamped(mut self, now: UnixMs) -> Self {
        let added = self.list.iter_mut().map(|(_, added)| added);
        for at in added.chain(self.expiring.values_mut()).chain(self.removed.values_mut()) {
            *at = now.min(*at);
        }
        if let Some(mark) = self.mark.as_mut().filter(|mark| mark.at_s > latest_mark_s(now)) {
            mark.at_s = now / 1_000;
        }
        self
    }
}

/// The last `iat` that cannot undo a removal at this time.
fn last_excluded_s(removed: UnixMs) -> u64 {
    removed / 1_000 + GROUP_REMOVAL_SKEW_S
}

fn latest_mark_s(now: UnixMs) -> u64 {
    now / 1_000 + ISSUED_AHEAD_MAX_S
}
