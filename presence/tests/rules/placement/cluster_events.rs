//! Which events the entries of the placement group cause, what canceling a drain does, and the bytes of both.

use super::world::{newcomer, node};
use crate::encoding::golden_bytes::golden;
use rollcall_presence::{
    Applied, ClusterEvent, EventDetail, EventReport, EventSummary, JoiningNode, MemberPhase, MemberState, PartitionId,
    PartitionRepair, Placement, PlacementCommand as Command, PlacementRejection as Rejection, RepairMode, RestartPoint,
    TimedAction, TimedEntry, apply_placement, apply_timed, limits::RESTORE_GAP_MS,
};

#[derive(Default)]
struct Log {
    placement: Placement,
    summary: EventSummary,
    now: u64,
}

fn joining(at: usize, generation: u64, protocol_version: u16) -> JoiningNode {
    JoiningNode { protocol_version, ..newcomer(at, generation) }
}

fn bootstrap(protocol_version: u16) -> Command {
    Command::Bootstrap { cluster_id: "c".into(), partitions: 2, replication: 3, first: joining(0, 1, protocol_version) }
}

impl Log {
    /// A cluster of four nodes that are up.
    fn of_four() -> Self {
        let mut log = Self::default();
        assert_eq!(log.commit(bootstrap(5)), ["cluster_created: Node n00 created the cluster"]);
        for at in 1..4 {
            let joined = format!("node_joined: Node n0{at} joined the cluster");
            assert_eq!(log.commit(Command::Admit(joining(at, 1, 5))), [joined]);
            assert!(log.commit(Command::DeclareUp { name: node(at), generation: 1 }).is_empty());
        }
        log
    }

    fn apply(&mut self, action: TimedAction) -> Result<Vec<String>, Rejection> {
        self.now += 1;
        let (first_id, entry) = (self.summary.last_id + 1, TimedEntry { at: self.now, action });
        let (_, events) = apply_timed(&mut self.placement, &mut self.summary, &entry)?;
        assert!(events.iter().zip(first_id..).all(|(event, id)| (event.id, event.at) == (id, self.now)), "{events:?}");
        Ok(events.iter().map(|event| format!("{}: {event}", event.kind())).collect())
    }

    /// Applies `command` twice, as after a lost response. Only the first time may record anything.
    fn commit(&mut self, command: Command) -> Vec<String> {
        let events = self.apply(TimedAction::Command(command.clone())).unwrap();
        let recorded = self.summary.clone();
        assert_eq!(self.apply(TimedAction::Command(command)).unwrap_or_default(), Vec::<String>::new());
        assert_eq!(self.summary, recorded);
        events
    }

    fn report(&mut self, report: EventReport) -> Vec<String> {
        let placement = self.placement.clone();
        let events = self.apply(TimedAction::Report(report)).unwrap();
        assert_eq!(self.placement, placement);
        events
    }

    fn state(&self, at: usize) -> MemberState {
        self.placement.members[&node(at)].state
    }
}

#[test]
fn each_change_of_a_member_is_one_event() {
    let (mut log, name) = (Log::of_four(), || node(1));
    let upgraded = JoiningNode { version: "0.2.0".into(), ..joining(1, 3, 5) };
    for (command, event) in [
        (Command::DeclareDown { name: name(), generation: 1 }, "node_down: Node n01 was declared dead"),
        (
            Command::ReplaceGone { name: name(), generation: 1 },
            "node_replaced: Node n01 was down for too long, so other nodes take over its replicas",
        ),
        (Command::DeclareUp { name: name(), generation: 1 }, "node_up: Node n01 is up again"),
        (Command::Drain { name: name() }, "drain_started: Node n01 started draining"),
        (Command::FinishDrain { name: name() }, "drain_finished: Node n01 finished draining"),
        (Command::Undrain { name: name() }, "drain_canceled: The drain of node n01 was canceled"),
        (Command::Admit(joining(1, 2, 5)), "node_restarted: Node n01 restarted"),
        (Command::Admit(upgraded), "upgrade: Node n01 restarted with version 0.2.0 (commit unknown, protocol 5)"),
        (Command::Remove { name: name() }, "removal_started: The removal of node n01 started"),
        (Command::Forget { name: name() }, "node_removed: Node n01 was removed from the cluster"),
        (
            Command::Salvage { cluster_id: "d".into(), name: node(0) },
            "repair: The cluster was recovered from the data of node n00",
        ),
    ] {
        assert_eq!(log.commit(command), [event]);
    }
}

#[test]
fn a_node_is_down_from_when_it_is_declared_down_until_it_returns() {
    let mut log = Log::of_four();
    let declared_at = log.now + 1;
    log.commit(Command::DeclareDown { name: node(1), generation: 1 });
    log.commit(Command::ReplaceGone { name: node(1), generation: 1 });
    assert_eq!(Vec::from_iter(log.summary.down_since.clone()), [(node(1), declared_at)]);
    log.commit(Command::Admit(joining(1, 2, 5)));
    assert!(log.summary.down_since.is_empty());
}

#[test]
fn a_repair_records_each_lost_node_and_the_partitions() {
    let mut log = Log::of_four();
    let lost = |log: &Log, nodes: &[usize]| Command::Fence {
        raft_ids: nodes.iter().map(|at| log.placement.members[&node(*at)].raft_id).collect(),
    };
    assert_eq!(log.commit(lost(&log, &[0])), ["repair: A repair declared node n00 permanently lost"]);
    assert_eq!(log.commit(lost(&log, &[0, 1])), ["repair: A repair declared node n01 permanently lost"]);
    let partitions = vec![PartitionRepair { partition: PartitionId(0), node: node(2), mode: RepairMode::Empty }];
    let (previous, restart) = (RestartPoint::default(), RestartPoint { term: 7, revision: 9 });
    assert_eq!(
        log.commit(Command::Repair { previous, restart, partitions }),
        ["repair: A repair reassigned 1 partition, of which 1 had no surviving replica"]
    );
}

#[test]
fn an_upgrade_by_an_entry_without_a_time_is_recorded_once() {
    let mut log = Log::default();
    for command in [bootstrap(4), Command::Admit(joining(0, 2, 5))] {
        apply_placement(&mut log.placement, &command).unwrap();
    }
    assert_eq!(log.report(EventReport::ProtocolRaised), ["upgrade: The cluster was upgraded to protocol version 5"]);
    assert!(log.report(EventReport::ProtocolRaised).is_empty());
    let events = log.commit(Command::Admit(joining(0, 3, 6)));
    assert!(events.len() == 2 && events[1].ends_with("upgraded to protocol version 6"), "{events:?}");
}

#[test]
fn a_backup_records_no_event_and_a_long_restore_records_one() {
    let mut log = Log::of_four();
    assert!(log.report(EventReport::BackupConfirmed).is_empty());
    assert_eq!(log.summary.last_backup_at, Some(log.now));
    let restoring = |overwrite| EventReport::Restoring { overwrite };
    assert_eq!(log.report(restoring(false)), ["restore: A restore started, skipping existing users"]);
    for _ in 0..10 {
        log.now += RESTORE_GAP_MS / 2;
        assert!(log.report(restoring(false)).is_empty());
    }
    assert_eq!(log.report(restoring(true)), ["restore: A restore started, overwriting existing users"]);
    log.now += RESTORE_GAP_MS;
    assert_eq!(log.report(restoring(true)).len(), 1, "another restore");
}

#[test]
fn undrain_cancels_a_drain_in_any_stage_but_not_a_removal() {
    let mut log = Log::of_four();
    let undrain = |at| Command::Undrain { name: node(at) };
    assert_eq!(apply_placement(&mut log.placement, &undrain(1)), Ok(Applied::Unchanged));
    for at in 1..4 {
        log.commit(Command::Drain { name: node(at) });
    }
    log.commit(Command::FinishDrain { name: node(2) });
    log.commit(Command::DeclareDown { name: node(3), generation: 1 });
    for at in 1..4 {
        log.commit(undrain(at));
    }
    let down = MemberState::Down(MemberPhase::Staying);
    assert_eq!([1, 2, 3].map(|at| log.state(at)), [MemberState::Up, MemberState::Up, down]);
    log.commit(Command::Remove { name: node(1) });
    assert_eq!(apply_placement(&mut log.placement, &undrain(1)), Err(Rejection::InvalidState(node(1))));
    assert_eq!(apply_placement(&mut log.placement, &undrain(9)), Err(Rejection::UnknownMember(node(9))));

    let mut older = Placement::default();
    apply_placement(&mut older, &bootstrap(4)).unwrap();
    assert_eq!(apply_placement(&mut older, &undrain(0)), Err(Rejection::IncompatibleProtocol { ours: 4, offered: 5 }));
}

#[test]
fn the_bytes_of_entries_and_events() {
    let undrain = TimedAction::Command(Command::Undrain { name: node(1) });
    golden(&TimedEntry { at: 7, action: undrain }, "070011036e3031");
    let reports =
        [EventReport::ProtocolRaised, EventReport::BackupConfirmed, EventReport::Restoring { overwrite: true }];
    golden(&reports.map(TimedAction::Report), "01000101010201");
    golden(&ClusterEvent { id: 2, at: 7, node: Some(node(1)), detail: EventDetail::NodeDown }, "020701036e303104");
    let details = [
        EventDetail::ClusterCreated,
        EventDetail::NodeJoined,
        EventDetail::NodeRestarted,
        EventDetail::NodeUpgraded { version: "1".into(), protocol_version: 5 },
        EventDetail::NodeDown,
        EventDetail::NodeUp,
        EventDetail::NodeReplaced,
        EventDetail::DrainStarted,
        EventDetail::DrainFinished,
        EventDetail::DrainCanceled,
        EventDetail::RemovalStarted,
        EventDetail::NodeRemoved,
        EventDetail::NodeFenced,
        EventDetail::PartitionsRepaired { partitions: 2, empty: 1 },
        EventDetail::ClusterRecovered,
        EventDetail::RestoreStarted { overwrite: true },
        EventDetail::ProtocolRaised(5),
    ];
    golden(&details, "000102030131050405060708090a0b0c0d02010e0f011005");
    let summary = EventSummary {
        revision: 1,
        last_id: 2,
        protocol_version: 5,
        last_backup_at: Some(3),
        last_restore: Some((4, true)),
        down_since: [(node(1), 6)].into(),
    };
    golden(&summary, "010205010301040101036e303106");
}
