//! Derives cluster events from the entries of the placement group.
//!
//! A command causes events only if it changes the placement. Commands are idempotent, so a retry records nothing. The log is not part of
//! the placement, and never changes the epoch.

use super::{
    apply::{Applied, apply_placement},
    command::{JoiningNode, PlacementCommand, PlacementRejection},
    event::{ClusterEvent, EventDetail},
    member::Member,
    quorum_repair::RepairMode,
    state::Placement,
};
use crate::{UnixMs, id::NodeName, limits::RESTORE_GAP_MS};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use bincode::{Decode, Encode};

/// A log entry of the placement group, with its proposer's time. Since protocol version 5.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TimedEntry {
    /// When it was proposed.
    pub at: UnixMs,
    /// What it does.
    pub action: TimedAction,
}

/// The content of a [`TimedEntry`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum TimedAction {
    /// Changes the placement.
    Command(PlacementCommand),
    /// Leaves the placement as it is.
    Report(EventReport),
}

/// Something to record that no placement command shows. Repeating a report adds no event, except for `RestoreCompleted`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum EventReport {
    /// The protocol version rose with an entry that had no time. Only logs of 0.1.0 contain this.
    ProtocolRaised,
    /// A client has confirmed that it stored a complete backup.
    BackupConfirmed,
    /// A node is restoring users.
    Restoring {
        /// Whether existing users are replaced.
        overwrite: bool,
    },
    /// An operator has completed a restore that some nodes awaited, but not the cluster. Since protocol version 9.
    RestoreCompleted,
}

/// What the placement group stores beside the events.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct EventSummary {
    /// Rises with every change of this value.
    pub revision: u64,
    /// The id of the newest event; 0 if there is none.
    pub last_id: u64,
    /// The cluster's protocol version, as far as the events show it.
    pub protocol_version: u16,
    /// When a backup was last confirmed.
    pub last_backup_at: Option<UnixMs>,
    /// The time of the last report of a restore, and whether that restore overwrites.
    pub last_restore: Option<(UnixMs, bool)>,
    /// When each member that is down was declared dead.
    pub down_since: BTreeMap<NodeName, UnixMs>,
}

/// An event without its id and time.
type Draft = (Option<NodeName>, EventDetail);

/// Applies `entry`. Returns what it did to the placement, and the new events, oldest first.
///
/// # Errors
/// [`PlacementRejection`] if the command is invalid for the current placement. Nothing has changed then.
pub fn apply_timed(
    placement: &mut Placement,
    summary: &mut EventSummary,
    entry: &TimedEntry,
) -> Result<(Applied, Vec<ClusterEvent>), PlacementRejection> {
    let (before, was_bootstrapped) = (summary.clone(), placement.is_bootstrapped());
    let (applied, mut drafts) = match &entry.action {
        TimedAction::Command(command) => {
            let drafts = drafts_of(placement, command);
            let applied = apply_placement(placement, command)?;
            (applied, if applied == Applied::Changed { drafts } else { Vec::new() })
        }
        TimedAction::Report(report) => (Applied::Unchanged, summary.record_report(*report, entry.at)),
    };
    if was_bootstrapped && placement.protocol_version > summary.protocol_version {
        drafts.push((None, EventDetail::ProtocolRaised(placement.protocol_version)));
    }
    summary.protocol_version = placement.protocol_version;
    let events = drafts.into_iter().map(|draft| summary.record_event(draft, entry.at)).collect();
    summary.down_since.retain(|name, _| placement.members.get(name).is_some_and(Member::is_down));
    if *summary != before {
        summary.revision += 1;
    }
    Ok((applied, events))
}

impl EventSummary {
    fn record_report(&mut self, report: EventReport, at: UnixMs) -> Vec<Draft> {
        match report {
            EventReport::ProtocolRaised => {}
            EventReport::RestoreCompleted => return vec![(None, EventDetail::RestoreCompleted)],
            EventReport::BackupConfirmed => self.last_backup_at = Some(at),
            EventReport::Restoring { overwrite } => {
                let continues =
                    |(last_at, mode): (UnixMs, bool)| mode == overwrite && at.abs_diff(last_at) <= RESTORE_GAP_MS;
                if !self.last_restore.replace((at, overwrite)).is_some_and(continues) {
                    return vec![(None, EventDetail::RestoreStarted { overwrite })];
                }
            }
        }
        Vec::new()
    }

    fn record_event(&mut self, (node, detail): Draft, at: UnixMs) -> ClusterEvent {
        if let (Some(node), EventDetail::NodeDown | EventDetail::NodeFenced) = (&node, &detail) {
            self.down_since.entry(node.clone()).or_insert(at);
        }
        self.last_id += 1;
        ClusterEvent { id: self.last_id, at, node, detail }
    }
}

/// The events that `command` causes if it changes `placement`.
fn drafts_of(placement: &Placement, command: &PlacementCommand) -> Vec<Draft> {
    use {EventDetail as D, PlacementCommand as C};
    let about = |name: &NodeName, detail| vec![(Some(name.clone()), detail)];
    match command {
        C::Bootstrap { first, .. } | C::BootstrapForRestore { first, .. } => about(&first.name, D::ClusterCreated),
        C::CompleteRestore => vec![(None, D::RestoreCompleted)],
        C::Admit(node) => about(&node.name, admission(placement.members.get(&node.name), node)),
        C::DeclareDown { name, .. } => about(name, D::NodeDown),
        // The first heartbeat of a new member is part of its join.
        C::DeclareUp { name, .. } if placement.is_up(name) => Vec::new(),
        C::DeclareUp { name, .. } => about(name, D::NodeUp),
        C::ReplaceGone { name, .. } => about(name, D::NodeReplaced),
        C::Drain { name } => about(name, D::DrainStarted),
        C::FinishDrain { name } => about(name, D::DrainFinished),
        C::Undrain { name } => about(name, D::DrainCanceled),
        C::Remove { name } => about(name, D::RemovalStarted),
        C::Forget { name } => about(name, D::NodeRemoved),
        C::Salvage { name, .. } => about(name, D::ClusterRecovered),
        C::Fence { raft_ids } => {
            let is_lost = |member: &Member| raft_ids.contains(&member.raft_id) && !placement.is_fenced(member.raft_id);
            let lost = placement.members.iter().filter(|(_, member)| is_lost(member));
            lost.map(|(name, _)| (Some(name.clone()), D::NodeFenced)).collect()
        }
        C::Repair { partitions, .. } => {
            let empty = partitions.iter().filter(|repair| repair.mode == RepairMode::Empty).count() as u64;
            vec![(None, D::PartitionsRepaired { partitions: partitions.len() as u64, empty })]
        }
        C::Begin { .. }
        | C::Cancel { .. }
        | C::Reached { .. }
        | C::PreferLeader { .. }
        | C::SetZone { .. }
        | C::SetReplication { .. }
        | C::RaiseProtocol { .. } => Vec::new(),
    }
}

/// What the admission of `node` means, given the member of that name.
fn admission(known: Option<&Member>, node: &JoiningNode) -> EventDetail {
    match known {
        None => EventDetail::NodeJoined,
        Some(known) if known.version == node.version && known.protocol_version == node.protocol_version => {
            EventDetail::NodeRestarted
        }
        Some(_) => EventDetail::NodeUpgraded { version: node.version.clone(), protocol_version: node.protocol_version },
    }
}
