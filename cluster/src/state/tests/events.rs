//! Tests how many cluster events are kept, and what they cost.

use super::Replica;
use crate::{
    base::limits::VALUE_MAX_BYTES,
    state::{
        apply_placement::apply_timed_entry,
        event_rows::{event_summary, newest_events},
    },
};
use rollcall_presence::{
    EventReport, JoiningNode, NodeName, PROTOCOL_VERSION, PlacementCommand, TimedAction, TimedEntry,
    limits::{EVENTS_MAX, MEMBERS_MAX, NODE_NAME_MAX_BYTES},
};

fn node(n: u64, generation: u64) -> JoiningNode {
    JoiningNode {
        name: NodeName::new(&format!("{n:0NODE_NAME_MAX_BYTES$}")).unwrap(),
        raft_id: n,
        generation,
        http: "h:1".into(),
        peer: "p:1".into(),
        version: "0".into(),
        protocol_version: PROTOCOL_VERSION,
    }
}

/// Applies an entry, and returns whether it changed the placement.
fn apply(replica: &mut Replica, action: TimedAction) -> bool {
    let entry = TimedEntry { at: 1_800_000_000_000, action };
    let outcome = replica.step(|state| Ok(apply_timed_entry(state, &entry)?));
    assert!(outcome.result.is_ok(), "{entry:?}");
    outcome.placement.is_some()
}

fn bootstrapped() -> Replica {
    let mut replica = Replica::new(0);
    let command =
        PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 1, replication: 3, first: node(1, 1) };
    apply(&mut replica, TimedAction::Command(command));
    replica
}

#[test]
fn the_last_thousand_events_are_kept_and_one_more_writes_four_rows() {
    let mut replica = bootstrapped();
    for generation in 2..=EVENTS_MAX + 5 {
        apply(&mut replica, TimedAction::Command(PlacementCommand::Admit(node(1, generation))));
    }
    assert_eq!(replica.changed, 4, "the placement, the summary, the new event and the oldest one");
    assert!(!apply(&mut replica, TimedAction::Report(EventReport::BackupConfirmed)));
    assert_eq!(replica.changed, 1, "a backup changes only the summary");
    replica.restart();
    let ids = |limit| {
        let events = replica.state.with_rows(|rows| newest_events(rows, limit)).unwrap();
        events.iter().map(|event| event.id).collect::<Vec<_>>()
    };
    assert_eq!(ids(usize::MAX), (6..=EVENTS_MAX + 5).rev().collect::<Vec<_>>());
    assert_eq!(ids(2), [EVENTS_MAX + 5, EVENTS_MAX + 4]);
    assert!(replica.state.with_rows(event_summary).unwrap().last_backup_at.is_some());
}

#[test]
fn no_row_is_too_long_when_the_largest_cluster_is_down() {
    let mut replica = bootstrapped();
    for n in 1..=MEMBERS_MAX as u64 {
        let down = PlacementCommand::DeclareDown { name: node(n, 1).name, generation: 1 };
        for command in [PlacementCommand::Admit(node(n, 1)), down] {
            apply(&mut replica, TimedAction::Command(command));
        }
    }
    assert_eq!(replica.state.with_rows(event_summary).unwrap().down_since.len(), MEMBERS_MAX);
    assert!(replica.rows().iter().all(|(_, value)| value.len() <= VALUE_MAX_BYTES));
}
