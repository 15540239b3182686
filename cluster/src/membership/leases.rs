//! The leases of all members at the placement leader: which members are alive, and which to declare up or dead.
//!
//! The caller supplies the time, in ms of any monotonic clock. A node is declared dead only after a full lease of silence. The lease counts
//! from when this leader first knew of the node instance, and only while this leader was awake all the time. Broken links do not count.

use super::clock;
use crate::base::limits::{AWAKE_MAX_MS, CLOCK_SKEW_MAX_MS, CLOCKS_MIN, LEASE_MS};
use rollcall_presence::{
    Member, MemberPhase, MemberState, NodeName, Placement, PlacementCommand, UnixMs, message_codec,
};
use std::collections::{BTreeMap, BTreeSet};

/// A node instance, and what it is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    pub name: NodeName,
    pub raft_id: u64,
    pub generation: u64,
    /// Its wall clock.
    pub unix_ms: UnixMs,
    /// The partitions that it leads.
    pub leads: Vec<u16>,
}
message_codec!(Heartbeat { name, raft_id, generation, unix_ms, leads });

/// The response to a heartbeat, given once a quorum has confirmed that the responding node leads the placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HeartbeatResponse {
    /// The epoch of its placement.
    pub epoch: u64,
    /// The median time of the clocks of a majority, if the leader knows that.
    pub median_unix_ms: Option<UnixMs>,
}
message_codec!(HeartbeatResponse { epoch, median_unix_ms });

#[derive(Debug, Clone)]
struct LastHeartbeat {
    generation: u64,
    at_ms: u64,
    leads: Vec<u16>,
    measured: clock::ClockOffset,
    clock: clock::ClockVerdict,
}

/// What the placement says of a member, and since when this leader knows that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LeasedMember {
    raft_id: u64,
    generation: u64,
    is_down: bool,
    since_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct LeaseTable {
    /// By Raft id. A wiped node that comes back under its old name has a new id, and its starts are counted from 1 again.
    last_seen: BTreeMap<u64, LastHeartbeat>,
    known: BTreeMap<NodeName, LeasedMember>,
    /// When this node was last awake.
    awake_ms: Option<u64>,
}

impl LeaseTable {
    /// Records a heartbeat. `unix_ms` is this node's wall clock. Returns whether the leader should plan again.
    pub(crate) fn record_heartbeat(&mut self, raft_id: u64, heartbeat: &Heartbeat, now_ms: u64, unix_ms: u64) -> bool {
        let before = self.last_seen.get(&raft_id);
        if before.is_some_and(|before| before.generation > heartbeat.generation) {
            return false;
        }
        let needs_replan = before.is_none_or(|before| {
            before.generation != heartbeat.generation
                || before.leads.is_empty() != heartbeat.leads.is_empty()
                || before.at_ms + LEASE_MS <= now_ms
        });
        let measured = clock::LocalClocks { unix_ms, now_ms }.measure(heartbeat.unix_ms);
        let same_incarnation = before.filter(|before| before.generation == heartbeat.generation);
        let clock = same_incarnation.map(|before| before.clock).unwrap_or_default();
        let leads = heartbeat.leads.clone();
        if before.is_none() {
            self.last_seen.values_mut().for_each(|last_seen| last_seen.clock.reset_samples());
        }
        self.last_seen
            .insert(raft_id, LastHeartbeat { generation: heartbeat.generation, at_ms: now_ms, leads, measured, clock });
        let all = self.last_seen.values().map(|last_seen| last_seen.measured);
        let far = all.len() >= CLOCKS_MIN && clock::is_outlier(measured.ahead_ms, all);
        let mut now = clock;
        now.observe(far);
        if let Some(last_seen) = self.last_seen.get_mut(&raft_id) {
            last_seen.clock = now;
        }
        let is_off = now.is_skewed;
        if is_off != clock.is_skewed {
            tracing::warn!(
                raft_id,
                ahead_ms = measured.ahead_ms,
                is_off,
                "a node's clock drifted away from the median of the cluster's clocks, or returned to it"
            );
        }
        needs_replan || is_off != clock.is_skewed || now.is_known() != clock.is_known()
    }

    /// Records that this node is awake. If it was not for a while, it may have missed heartbeats: every member that is not down gets a
    /// full lease again.
    pub(crate) fn record_awake(&mut self, now_ms: u64) {
        let before = self.awake_ms.replace(now_ms);
        if before.is_some_and(|before| now_ms > before + AWAKE_MAX_MS) {
            tracing::warn!("this process was paused; renewing the leases of all live members");
            self.known.values_mut().filter(|known| !known.is_down).for_each(|known| known.since_ms = now_ms);
        }
    }

    /// Records the members as committed.
    pub(crate) fn sync_members(&mut self, placement: &Placement, now_ms: u64) {
        self.record_awake(now_ms);
        let ids: BTreeSet<u64> = placement.members.values().map(|member| member.raft_id).collect();
        self.last_seen.retain(|raft_id, _| ids.contains(raft_id));
        self.known.retain(|name, _| placement.members.contains_key(name));
        for (name, member) in &placement.members {
            let (raft_id, generation, is_down) = (member.raft_id, member.generation, member.is_down());
            let is_same = |known: &LeasedMember| {
                (known.raft_id, known.generation, known.is_down) == (raft_id, generation, is_down)
            };
            if !self.known.get(name).is_some_and(is_same) {
                self.known.insert(name.clone(), LeasedMember { raft_id, generation, is_down, since_ms: now_ms });
            }
        }
    }

    /// The last heartbeat of this node instance, if any.
    fn lease_of(&self, member: &Member) -> Option<&LastHeartbeat> {
        self.last_seen.get(&member.raft_id).filter(|last_seen| last_seen.generation == member.generation)
    }

    fn has_fresh_heartbeat(&self, member: &Member, now_ms: u64) -> bool {
        self.lease_of(member).is_some_and(|last_seen| now_ms < last_seen.at_ms + LEASE_MS)
    }

    /// Whether a member counts as alive. A member that is not down has a lease from when it is first known.
    fn is_live(&self, name: &NodeName, member: &Member, now_ms: u64) -> bool {
        let known = self.known.get(name);
        let is_new = known.is_none_or(|known| now_ms < known.since_ms + LEASE_MS);
        self.has_fresh_heartbeat(member, now_ms) || (is_new && !member.is_down())
    }

    /// The members that count as alive.
    pub(crate) fn live(&self, placement: &Placement, now_ms: u64) -> BTreeSet<NodeName> {
        let live = placement.members.iter().filter(|(name, member)| self.is_live(name, member, now_ms));
        live.map(|(name, _)| name.clone()).collect()
    }

    /// The members that may get partitions to lead: they are alive, and their clocks are near the median.
    pub(crate) fn trusted(&self, placement: &Placement, now_ms: u64) -> BTreeSet<NodeName> {
        let is_off = |name: &NodeName| {
            placement
                .members
                .get(name)
                .and_then(|member| self.lease_of(member))
                .is_some_and(|last_seen| last_seen.clock.is_skewed)
        };
        self.live(placement, now_ms).into_iter().filter(|name| !is_off(name)).collect()
    }

    /// The live members whose clocks are far from the median. If the clocks are split evenly, that is all of them.
    pub(crate) fn skewed(&self, placement: &Placement, now_ms: u64) -> BTreeSet<NodeName> {
        let fresh = placement.members.iter().filter(|(_, member)| self.has_fresh_heartbeat(member, now_ms));
        let clocks =
            Vec::from_iter(fresh.filter_map(|(name, member)| Some((name, self.lease_of(member)?.measured.ahead_ms))));
        let Some((earlier, later)) = clock::middle_pair(&mut Vec::from_iter(clocks.iter().map(|(_, ms)| *ms))) else {
            return BTreeSet::new();
        };
        let far = clocks.into_iter().filter(|(_, ms)| ms.abs_diff(earlier).max(ms.abs_diff(later)) > CLOCK_SKEW_MAX_MS);
        far.map(|(name, _)| name.clone()).collect()
    }

    /// Whether the clocks of all live members have a verdict.
    pub(crate) fn has_clock_verdicts(&self, placement: &Placement, now_ms: u64) -> bool {
        let mut live = placement.members.iter().filter(|(name, member)| self.is_live(name, member, now_ms));
        live.all(|(_, member)| self.lease_of(member).is_some_and(|last_seen| last_seen.clock.is_known()))
    }

    /// The members that lead partitions, by their own heartbeats.
    pub(crate) fn leading(&self, placement: &Placement) -> BTreeSet<NodeName> {
        // A member that has sent no heartbeat yet may lead.
        let leads = |member: &Member| self.lease_of(member).is_none_or(|last_seen| !last_seen.leads.is_empty());
        placement.members.iter().filter(|(_, member)| leads(member)).map(|(name, _)| name.clone()).collect()
    }

    /// The declarations that are due now.
    #[must_use]
    pub(crate) fn verdicts(&self, placement: &Placement, now_ms: u64, replace_after_ms: u64) -> Vec<PlacementCommand> {
        placement.members.iter().filter_map(|entry| self.verdict(entry.0, entry.1, now_ms, replace_after_ms)).collect()
    }

    fn verdict(
        &self,
        name: &NodeName,
        member: &Member,
        now_ms: u64,
        replace_after_ms: u64,
    ) -> Option<PlacementCommand> {
        let (name, generation) = (name.clone(), member.generation);
        let has_fresh_heartbeat = self.has_fresh_heartbeat(member, now_ms);
        match member.state {
            MemberState::Joining | MemberState::Down(_) if has_fresh_heartbeat => {
                Some(PlacementCommand::DeclareUp { name, generation })
            }
            MemberState::Down(MemberPhase::Gone | MemberPhase::Removing) => None,
            MemberState::Down(_) => {
                let since_ms = self.known.get(&name)?.since_ms;
                (now_ms >= since_ms.saturating_add(replace_after_ms))
                    .then_some(PlacementCommand::ReplaceGone { name, generation })
            }
            _ => (!self.is_live(&name, member, now_ms)).then_some(PlacementCommand::DeclareDown { name, generation }),
        }
    }

    /// When the next declaration may be due if no heartbeat comes.
    pub(crate) fn next_due_ms(&self, placement: &Placement, replace_after_ms: u64) -> Option<u64> {
        let due = placement.members.iter().filter_map(|(name, member)| {
            let known = self.known.get(name)?.since_ms;
            if member.is_down() {
                return Some(known.saturating_add(replace_after_ms));
            }
            let last_seen = self.lease_of(member).map_or(0, |last_seen| last_seen.at_ms);
            Some(last_seen.max(known) + LEASE_MS)
        });
        due.min()
    }

    /// The median time when this node's clock shows `unix_ms`; `None` unless the clocks of a majority of the members are known. A member
    /// that is down does not count, unless its heartbeats have resumed.
    pub(crate) fn median_unix_ms(&self, placement: &Placement, now_ms: u64, unix_ms: u64) -> Option<u64> {
        let not_down =
            placement.members.values().filter(|member| !member.is_down() || self.has_fresh_heartbeat(member, now_ms));
        let last_seen =
            not_down.clone().filter(|member| self.has_fresh_heartbeat(member, now_ms)).filter_map(|m| self.lease_of(m));
        clock::median(
            last_seen.map(|last_seen| last_seen.measured),
            not_down.count(),
            clock::LocalClocks { unix_ms, now_ms },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::limits::CLOCK_SKEW_SAMPLES;
    use rollcall_presence::{JoiningNode, apply_placement};

    fn name(text: &str) -> NodeName {
        NodeName::new(text).unwrap()
    }

    fn newcomer(n: u64) -> JoiningNode {
        JoiningNode {
            name: name(&format!("n{n}")),
            raft_id: n,
            generation: 1,
            http: "h:1".into(),
            peer: "p:1".into(),
            version: "0".into(),
            protocol_version: 1,
        }
    }

    fn three() -> Placement {
        let mut placement = Placement::default();
        let found =
            PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 2, replication: 3, first: newcomer(1) };
        for command in [found, PlacementCommand::Admit(newcomer(2)), PlacementCommand::Admit(newcomer(3))] {
            apply_placement(&mut placement, &command).unwrap();
        }
        placement
    }

    fn lease(generation: u64, leads: &[u16]) -> Heartbeat {
        Heartbeat { name: NodeName::new("n").unwrap(), raft_id: 1, generation, unix_ms: 1_000, leads: leads.to_vec() }
    }

    fn carry_out(placement: &mut Placement, verdicts: &[PlacementCommand]) {
        for verdict in verdicts {
            apply_placement(placement, verdict).unwrap();
        }
    }

    #[test]
    fn a_joining_node_is_up_after_a_heartbeat_and_down_after_a_full_lease_without_one() {
        let (mut placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 100);
        assert_eq!(table.verdicts(&placement, 100, 1_000_000), []);
        table.record_heartbeat(1, &lease(1, &[0]), 200, 1_000);
        table.record_heartbeat(2, &lease(1, &[]), 300, 1_000);
        let up = PlacementCommand::DeclareUp { name: name("n2"), generation: 1 };
        let verdicts = table.verdicts(&placement, 300, 1_000_000);
        assert_eq!(verdicts, [up]);
        carry_out(&mut placement, &verdicts);
        table.sync_members(&placement, 300);
        assert_eq!(table.next_due_ms(&placement, 1_000_000), Some(100 + LEASE_MS), "n3 was never heard");
        assert_eq!(table.verdicts(&placement, 99 + LEASE_MS, 1_000_000), []);
        let down = |n: &str| PlacementCommand::DeclareDown { name: name(n), generation: 1 };
        assert_eq!(table.verdicts(&placement, 100 + LEASE_MS, 1_000_000), [down("n3")]);
        assert_eq!(table.verdicts(&placement, 300 + LEASE_MS, 1_000_000), [down("n1"), down("n2"), down("n3")]);
    }

    #[test]
    fn a_node_with_clock_skew_stays_live_but_is_not_trusted_to_lead() {
        let (placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 0);
        let at = |unix_ms| Heartbeat { unix_ms, ..lease(1, &[]) };
        let all: BTreeSet<NodeName> = ["n1", "n2", "n3"].map(name).into();
        for turn in 0..u64::from(CLOCK_SKEW_SAMPLES) {
            assert_eq!(table.trusted(&placement, turn), all, "one that was long on its way says nothing");
            table.record_heartbeat(1, &at(1_000), turn, 1_000);
            table.record_heartbeat(2, &at(1_100), turn, 1_000);
            table.record_heartbeat(3, &at(1_000 + CLOCK_SKEW_MAX_MS + 200), turn, 1_000);
        }
        assert_eq!(table.trusted(&placement, 9), ["n1", "n2"].map(name).into());
        assert_eq!(table.live(&placement, 9), all);
        for turn in 1..u64::from(CLOCK_SKEW_SAMPLES) {
            table.record_heartbeat(3, &at(1_050), 9 + turn, 1_000);
            assert_eq!(table.trusted(&placement, 9), ["n1", "n2"].map(name).into(), "it may be off again at once");
        }
        assert!(table.record_heartbeat(3, &at(1_050), 19, 1_000), "that it is right again is news");
        assert_eq!(table.trusted(&placement, 19), all);
    }

    #[test]
    fn a_new_leader_needs_several_heartbeats_from_every_node_to_assess_clock_skew() {
        let (placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 0);
        for turn in 0..=u64::from(CLOCK_SKEW_SAMPLES) {
            assert!(!table.has_clock_verdicts(&placement, turn));
            for n in 1..=3 {
                table.record_heartbeat(n, &lease(1, &[]), turn, 1_000);
            }
        }
        assert!(table.has_clock_verdicts(&placement, 9));
        // However early the wrong clock is reported, it is flagged before the clocks count as known.
        for wrong in 1..=3 {
            let mut table = LeaseTable::default();
            table.sync_members(&placement, 0);
            for turn in 0..=u64::from(CLOCK_SKEW_SAMPLES) {
                for n in 1..=3 {
                    let ahead_ms = if n == wrong { 3_600_000 } else { 0 };
                    table.record_heartbeat(n, &Heartbeat { unix_ms: 1_000 + ahead_ms, ..lease(1, &[]) }, turn, 1_000);
                    let is_trusted = table.trusted(&placement, turn).contains(&name(&format!("n{wrong}")));
                    assert!(!(is_trusted && table.has_clock_verdicts(&placement, turn)), "n{wrong} in turn {turn}");
                }
            }
            assert!(table.has_clock_verdicts(&placement, 9));
        }
        let restarted = JoiningNode { generation: 2, ..newcomer(1) };
        let mut placement = placement;
        apply_placement(&mut placement, &PlacementCommand::Admit(restarted)).unwrap();
        table.sync_members(&placement, 10);
        assert!(!table.has_clock_verdicts(&placement, 10), "it may have come back with another clock");
    }

    #[test]
    fn heartbeats_of_a_wiped_node_count_only_under_its_new_raft_id() {
        let (mut placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 0);
        table.record_heartbeat(3, &lease(8, &[]), 0, 1_000);
        let member = placement.members.get_mut(&name("n3")).unwrap();
        (member.raft_id, member.generation) = (33, 1);
        table.sync_members(&placement, 10);
        assert!(table.record_heartbeat(33, &lease(1, &[]), 20, 1_000), "its starts are counted afresh");
        table.record_heartbeat(3, &lease(9, &[]), 30, 1_000);
        assert!(table.has_fresh_heartbeat(&placement.members[&name("n3")], 30));
        placement.members.get_mut(&name("n3")).unwrap().raft_id = 333;
        assert!(!table.has_fresh_heartbeat(&placement.members[&name("n3")], 30), "another one's sign of life");
    }

    #[test]
    fn a_leader_that_was_paused_waits_a_full_lease_before_declaring_nodes_down() {
        let (placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 0);
        table.record_awake(AWAKE_MAX_MS);
        let now = 2 * LEASE_MS;
        table.sync_members(&placement, now);
        let down = |verdict: &PlacementCommand| matches!(verdict, PlacementCommand::DeclareDown { .. });
        assert!(!table.verdicts(&placement, now, 1_000_000).iter().any(down), "it was not awake");
        (now..now + LEASE_MS).step_by(500).for_each(|ms| table.record_awake(ms));
        assert!(!table.verdicts(&placement, now + LEASE_MS - 1, 1_000_000).iter().any(down));
        assert!(table.verdicts(&placement, now + LEASE_MS, 1_000_000).iter().any(down), "it was");
    }

    #[test]
    fn every_node_gets_a_full_lease_after_a_leader_change_or_its_own_restart() {
        let (mut placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 1_000_000);
        assert_eq!(table.live(&placement, 1_000_000).len(), 3);
        table.record_heartbeat(1, &lease(1, &[]), 1_000_000 + LEASE_MS, 1_000);
        let restarted = JoiningNode { generation: 2, ..newcomer(1) };
        apply_placement(&mut placement, &PlacementCommand::Admit(restarted)).unwrap();
        let now = 1_000_000 + LEASE_MS + 10;
        table.sync_members(&placement, now);
        assert!(table.live(&placement, now).contains(&name("n1")), "the lease of its earlier start is not its own");
        assert!(!table.live(&placement, now + LEASE_MS).contains(&name("n1")));
        assert!(
            !table.record_heartbeat(1, &lease(1, &[]), now, 1_000)
                || !table.has_fresh_heartbeat(&placement.members[&name("n1")], now)
        );
    }

    #[test]
    fn a_down_node_is_replaced_after_the_timeout_and_is_up_again_after_a_heartbeat() {
        let (mut placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 0);
        let down = PlacementCommand::DeclareDown { name: name("n1"), generation: 1 };
        apply_placement(&mut placement, &down).unwrap();
        table.sync_members(&placement, 7);
        let replace = PlacementCommand::ReplaceGone { name: name("n1"), generation: 1 };
        assert!(!table.verdicts(&placement, 1_006, 1_000).contains(&replace));
        assert!(table.verdicts(&placement, 1_007, 1_000).contains(&replace));
        table.record_heartbeat(1, &lease(1, &[]), 1_008, 1_000);
        let up = PlacementCommand::DeclareUp { name: name("n1"), generation: 1 };
        assert!(table.verdicts(&placement, 1_008, 1_000).contains(&up));
    }

    #[test]
    fn leaders_and_the_median_clock_are_derived_from_heartbeats() {
        let (placement, mut table) = (three(), LeaseTable::default());
        table.sync_members(&placement, 0);
        assert_eq!(table.leading(&placement).len(), 3, "silence is no proof of leading nothing");
        for (n, unix_ms, leads) in [(1, 1_000, &[0_u16][..]), (2, 9_000, &[]), (3, 1_010, &[])] {
            let lease = Heartbeat { unix_ms, ..lease(1, leads) };
            table.record_heartbeat(n, &lease, 1, 1_000);
            let median = table.median_unix_ms(&placement, 1, 1_000);
            assert_eq!(median, [None, None, Some(1_010)][n as usize - 1], "with {n} of three heard");
        }
        assert_eq!(table.leading(&placement), BTreeSet::from([name("n1")]));
        assert_eq!(table.median_unix_ms(&placement, 1 + LEASE_MS, 1_000 + LEASE_MS), None, "they fell silent");
    }
}
