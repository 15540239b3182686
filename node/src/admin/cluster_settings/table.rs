//! The last report of each member, and the effective settings that follow from them. It has no clock and does no I/O.

use crate::wire::settings::{ReportVersions, SettingsExchange, SettingsReport};
use rollcall_presence::{
    Member, MemberState, NodeName, Placement, Visibility,
    limits::{HISTORY_AGE_S, HISTORY_MAX_ENTRIES},
};
use std::collections::BTreeMap;

/// Which history limits the settings have written out. Any value other than the default counts as written out too.
///
/// A limit that is not written out never falls, or a start without the settings would delete history.
#[derive(Debug, Clone, Copy, Default)]
pub struct WrittenLimits {
    /// `limits.history_entries`.
    pub(crate) entries: bool,
    /// `limits.history_age_s`.
    pub(crate) age: bool,
}

/// The reports that this node holds.
pub(super) struct ReportTable {
    own: SettingsReport,
    written: WrittenLimits,
    /// By Raft id.
    others: BTreeMap<u64, SettingsReport>,
    /// What each peer held when it last responded to this process, by its Raft id.
    acknowledged: BTreeMap<u64, ReportVersions>,
    /// Whether this process has caught up with what changed while the node was not running.
    caught_up: bool,
}

/// Whether a member is expected to respond. A joining one has no replicas yet.
fn is_live(member: &Member) -> bool {
    !member.is_down() && member.state != MemberState::Joining
}

/// Raises the limits of `own` that are not written out to the highest of the `known` ones. Logs that, unless they were so `before`.
fn with_kept_limits<'a>(
    own: SettingsReport,
    written: WrittenLimits,
    known: impl Iterator<Item = &'a SettingsReport>,
    before: Option<&SettingsReport>,
) -> SettingsReport {
    let limits = |report: &SettingsReport| (report.history_entries, report.history_age_s);
    let (mut history_entries, mut history_age_s) = limits(&own);
    for report in known {
        if !written.entries && own.history_entries == HISTORY_MAX_ENTRIES {
            history_entries = history_entries.max(report.history_entries);
        }
        if !written.age && own.history_age_s == HISTORY_AGE_S {
            history_age_s = history_age_s.max(report.history_age_s);
        }
    }
    if (history_entries, history_age_s) != limits(before.unwrap_or(&own)) {
        tracing::warn!(
            history_entries,
            history_age_s,
            "keeping the cluster's history limits, which the settings omit; to lower one, write it out in [limits] on every node"
        );
    }
    SettingsReport { history_entries, history_age_s, ..own }
}

impl ReportTable {
    pub(super) fn new(own: SettingsReport, stored: Vec<SettingsReport>, written: WrittenLimits) -> Self {
        let own = with_kept_limits(own, written, stored.iter(), None);
        let mut table = Self { own, written, others: BTreeMap::new(), acknowledged: BTreeMap::new(), caught_up: false };
        table.merge(stored);
        table
    }

    /// Replaces this node's report if its content has changed.
    pub(super) fn set_own(&mut self, own: SettingsReport) {
        let mut own = with_kept_limits(own, self.written, self.reports(), Some(&self.own));
        own.version = self.own.version;
        if own != self.own {
            own.version.sequence += 1;
            self.own = own;
        }
    }

    /// Keeps the reports that are newer than those held.
    pub(super) fn merge(&mut self, reports: Vec<SettingsReport>) {
        for report in reports {
            let is_newer = self.others.get(&report.raft_id).is_none_or(|held| held.version < report.version);
            if is_newer && report.raft_id != self.own.raft_id {
                self.others.insert(report.raft_id, report);
            }
        }
    }

    /// Applies the response of the peer with this Raft id.
    pub(super) fn apply_response(&mut self, peer: u64, response: SettingsExchange) {
        self.merge(response.reports);
        self.acknowledged.insert(peer, response.versions);
    }

    /// Checks whether this node has caught up, and drops the reports of removed members. Nothing is dropped before the placement here
    /// names this start: until then it may lack members.
    pub(super) fn apply_placement(&mut self, placement: &Placement) {
        let me = placement.members.get(&self.own.node);
        if me.is_none_or(|me| me.raft_id != self.own.raft_id || me.generation != self.own.version.generation) {
            return;
        }
        let member = |raft_id: u64| placement.members.values().find(|member| member.raft_id == raft_id);
        self.acknowledged.retain(|raft_id, _| member(*raft_id).is_some());
        self.others.retain(|raft_id, _| member(*raft_id).is_some());
        let live: Vec<&Member> = self.peers(placement).map(|(_, member)| member).filter(|m| is_live(m)).collect();
        let is_current =
            |m: &&Member| self.others.get(&m.raft_id).is_some_and(|r| r.version.generation >= m.generation);
        // One response is needed in any case: it has the last reports of the members that are down.
        let has_response = live.is_empty() || live.iter().any(|member| self.acknowledged.contains_key(&member.raft_id));
        let caught_up = has_response && live.iter().all(is_current);
        self.caught_up |= caught_up;
    }

    /// The other members that exchange reports.
    pub(super) fn peers<'a>(
        &self,
        placement: &'a Placement,
    ) -> impl Iterator<Item = (&'a NodeName, &'a Member)> + use<'a> {
        let own = self.own.raft_id;
        placement.members.iter().filter(move |(_, m)| m.raft_id != own)
    }

    pub(super) fn is_caught_up(&self) -> bool {
        self.caught_up
    }

    /// Whether the peer with this Raft id holds this node's current report.
    pub(super) fn is_acknowledged_by(&self, peer: u64) -> bool {
        self.acknowledged.get(&peer).and_then(|held| held.get(&self.own.raft_id)) == Some(&self.own.version)
    }

    /// All reports, this node's first.
    pub(super) fn reports(&self) -> impl Iterator<Item = &SettingsReport> {
        std::iter::once(&self.own).chain(self.others.values())
    }

    pub(super) fn versions(&self) -> ReportVersions {
        self.reports().map(|report| (report.raft_id, report.version)).collect()
    }

    /// The request for the peer with this Raft id; `None` if it holds the same reports.
    pub(super) fn request_for(&self, peer: u64) -> Option<SettingsExchange> {
        let held = self.acknowledged.get(&peer).cloned().unwrap_or_default();
        (held != self.versions()).then(|| self.message_for(&held))
    }

    /// The message for a node that holds these versions.
    pub(super) fn message_for(&self, held: &ReportVersions) -> SettingsExchange {
        let lacking = self.reports().filter(|report| held.get(&report.raft_id).is_none_or(|v| *v < report.version));
        SettingsExchange { versions: self.versions(), reports: lacking.cloned().collect() }
    }

    /// The strictest visibility; `None` if a stricter member may be unknown. With `use_stored`, reports from before this start suffice.
    pub(super) fn visibility(&self, placement: &Placement, use_stored: bool) -> Option<Visibility> {
        if self.reports().any(|report| report.visibility == Visibility::Contacts) {
            return Some(Visibility::Contacts);
        }
        let has_all = placement.members.contains_key(&self.own.node)
            && self.peers(placement).all(|(_, member)| !is_live(member) || self.others.contains_key(&member.raft_id));
        (self.caught_up || (use_stored && has_all)).then_some(Visibility::Everyone)
    }

    /// Whether every member has reported this node's values of the settings `keys` since its last start.
    pub(super) fn all_agree_on(&self, placement: &Placement, keys: &[&str]) -> bool {
        let agrees = |member: &Member| {
            self.others.get(&member.raft_id).is_some_and(|report| {
                report.version.generation >= member.generation
                    && keys.iter().all(|key| report.values.get(*key) == self.own.values.get(*key))
            })
        };
        self.caught_up && self.peers(placement).all(|(_, member)| agrees(member))
    }

    /// The highest `limits.history_entries` and `limits.history_age_s`; `None` until this node has caught up.
    pub(super) fn history(&self) -> Option<(u32, u64)> {
        let longest = |(entries, age_s): (u32, u64), report: &SettingsReport| {
            (entries.max(report.history_entries), age_s.max(report.history_age_s))
        };
        self.caught_up.then(|| self.reports().fold((0, 0), longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::settings::tests::report;
    use Visibility::{Contacts, Everyone};
    use rollcall_presence::MemberPhase;

    fn table_of(own: SettingsReport, stored: Vec<SettingsReport>) -> ReportTable {
        ReportTable::new(own, stored, WrittenLimits::default())
    }

    #[test]
    fn a_history_limit_that_is_not_written_out_stays_at_the_highest_known() {
        let with = |number, history_entries| SettingsReport { history_entries, ..report(number, Everyone) };
        let unset = || with(1, HISTORY_MAX_ENTRIES);
        let mut table = table_of(unset(), vec![with(1, 2_000)]);
        assert_eq!(table.own.history_entries, 2_000, "of its last run");
        table.merge(vec![with(2, 3_000)]);
        table.set_own(unset());
        table.apply_placement(&placement(&[(1, 5)]));
        table.set_own(unset());
        assert_eq!(table.history(), Some((3_000, 6)), "of a member that was removed since");
        let written = ReportTable::new(unset(), vec![with(1, 2_000)], WrittenLimits { entries: true, age: false });
        assert_eq!(written.own.history_entries, HISTORY_MAX_ENTRIES);
    }

    /// Members `n1`, `n2`, … with these generations and protocol versions. Generation 0 stands for a member that is down.
    fn placement(members: &[(u64, u16)]) -> Placement {
        let members = (1..).zip(members).map(|(raft_id, &(generation, protocol_version))| {
            let state = if generation == 0 { MemberState::Down(MemberPhase::Staying) } else { MemberState::Up };
            let (http, peer, version) = Default::default();
            (
                report(raft_id, Everyone).node,
                Member { raft_id, generation, http, peer, version, protocol_version, state },
            )
        });
        Placement { members: members.collect(), ..Placement::default() }
    }

    #[test]
    fn a_new_node_decides_nothing_until_a_live_member_relays_the_report_of_a_down_one() {
        let (mut new, members) = (table_of(report(1, Everyone), Vec::new()), placement(&[(1, 5), (1, 5), (0, 5)]));
        new.apply_placement(&members);
        assert_eq!((new.visibility(&members, true), new.history()), (None, None));
        let strict = SettingsReport { history_entries: 50, history_age_s: 1, ..report(3, Contacts) };
        let live = table_of(report(2, Everyone), vec![strict]);
        new.apply_response(2, live.message_for(&new.versions()));
        new.apply_placement(&members);
        assert_eq!((new.visibility(&members, false), new.history()), (Some(Contacts), Some((50, 6))));
        let removed = placement(&[(1, 5), (1, 5)]);
        new.apply_placement(&removed);
        assert_eq!((new.visibility(&removed, false), new.history()), (Some(Everyone), Some((5, 6))));
    }

    #[test]
    fn stored_reports_never_allow_deleting_history() {
        let mut table = table_of(report(1, Everyone), vec![report(2, Everyone)]);
        let members = placement(&[(1, 5), (2, 5)]);
        table.apply_placement(&members);
        assert_eq!((table.visibility(&members, false), table.visibility(&members, true)), (None, Some(Everyone)));
        assert_eq!(table.history(), None);
    }

    #[test]
    fn agreement_needs_a_current_and_equal_report_of_every_member() {
        let with = |number, value: &str| SettingsReport {
            values: [("k".into(), value.into())].into(),
            ..report(number, Everyone)
        };
        let mut table = table_of(with(1, "a"), vec![with(2, "a")]);
        let agrees = |table: &ReportTable, members: &[(u64, u16)]| table.all_agree_on(&placement(members), &["k"]);
        assert!(!agrees(&table, &[(1, 8), (1, 8)]), "stored reports may be outdated");
        table.caught_up = true;
        assert!(agrees(&table, &[(1, 8), (1, 8)]) && agrees(&table, &[(1, 8), (0, 8)]));
        assert!(!agrees(&table, &[(1, 8), (2, 8)]), "n2 has restarted");
        assert!(!agrees(&table, &[(1, 8), (1, 8), (1, 8)]), "n3 has not reported");
        table.merge(vec![with(3, "b")]);
        assert!(!agrees(&table, &[(1, 8), (1, 8), (0, 8)]), "n3 differs, although it is down");
    }

    #[test]
    fn an_outdated_placement_drops_no_report() {
        let mut table = table_of(report(1, Everyone), vec![report(2, Contacts)]);
        let outdated = placement(&[(0, 5)]);
        table.apply_placement(&outdated);
        assert_eq!(table.visibility(&outdated, true), Some(Contacts));
    }
}
