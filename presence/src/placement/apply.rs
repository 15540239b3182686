//! Applies one command to the placement. The placement changes nowhere else.
//!
//! The result depends only on the arguments, so it is the same on every replica. A rejected command changes nothing, and commands are
//! idempotent.

use super::{
    assignment::{Assignment, TargetReplicas, WantedReplicas},
    command::{JoiningNode, PlacementCommand, PlacementRejection as Rejection},
    member::{Member, MemberPhase, MemberState},
    quorum_repair::{fence, repair},
    state::{Placement, majority},
};
use crate::{
    id::{NodeName, ZoneName},
    limits::{ADDRESS_MAX_BYTES, CLUSTER_ID_MAX_BYTES, MEMBERS_MAX, PARTITIONS_MAX, VERSION_MAX_BYTES},
    protocol::{PROTOCOL_WITH_FIVE_REPLICAS, PROTOCOL_WITH_TWO_VOTERS, PROTOCOL_WITH_UNDRAIN, PROTOCOL_WITH_ZONES},
    ring::PartitionId,
};
use alloc::{borrow::ToOwned, vec, vec::Vec};
use bincode::{Decode, Encode};

/// What an accepted command did.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Applied {
    /// It changed the placement; the epoch rose.
    Changed = 0,
    /// The placement was already in the requested state.
    Unchanged = 1,
}

type ApplyResult = Result<Applied, Rejection>;

/// Applies `command` to `placement`.
///
/// # Errors
/// [`PlacementRejection`](Rejection) if the command is invalid for the current placement. Nothing has changed then.
pub fn apply_placement(placement: &mut Placement, command: &PlacementCommand) -> ApplyResult {
    use PlacementCommand as C;
    if !placement.is_bootstrapped() && !matches!(command, C::Bootstrap { .. } | C::BootstrapForRestore { .. }) {
        return Err(Rejection::NotBootstrapped);
    }
    let applied = match command {
        C::Bootstrap { cluster_id, partitions, replication, first } => {
            bootstrap(placement, cluster_id, *partitions, *replication, first)
        }
        C::BootstrapForRestore { cluster_id, partitions, replication, first } => {
            bootstrap(placement, cluster_id, *partitions, *replication, first)
                .inspect(|applied| placement.awaits_restore |= *applied == Applied::Changed)
        }
        C::CompleteRestore => {
            Ok(if core::mem::take(&mut placement.awaits_restore) { Applied::Changed } else { Applied::Unchanged })
        }
        C::Admit(joining_node) => admit(placement, joining_node),
        C::DeclareDown { name, generation } => declare_down(placement, name, *generation),
        C::DeclareUp { name, generation } => declare_up(placement, name, *generation),
        C::Drain { name } => drain(placement, name),
        C::FinishDrain { name } => finish_drain(placement, name),
        C::Undrain { name } => undrain(placement, name),
        C::Remove { name } => remove(placement, name),
        C::Forget { name } => forget(placement, name),
        C::ReplaceGone { name, generation } => replace_gone(placement, name, *generation),
        C::Begin { partition, voters, learners } => begin(placement, *partition, voters, learners),
        C::Cancel { partition, change } => cancel(placement, *partition, *change),
        C::Reached { partition, change, voters, learners } => reached(placement, *partition, *change, voters, learners),
        C::PreferLeader { partition, node } => prefer_leader(placement, *partition, node),
        C::Salvage { cluster_id, name } => salvage(placement, cluster_id, name),
        C::SetZone { name, zone } => set_zone(placement, name, zone.as_ref()),
        C::Fence { raft_ids } => Ok(fence(placement, raft_ids)),
        C::Repair { previous, restart, partitions } => Ok(repair(placement, *previous, *restart, partitions)),
        C::RaiseProtocol { version } => Ok(raise_protocol(placement, *version)),
        C::SetReplication { replication } => set_replication(placement, *replication),
    }?;
    if applied == Applied::Changed {
        placement.epoch += 1;
        let lowest_version = placement.members.values().map(|member| member.protocol_version).min();
        placement.protocol_version = placement.protocol_version.max(lowest_version.unwrap_or(0));
    }
    Ok(applied)
}

fn bootstrap(
    placement: &mut Placement,
    cluster_id: &str,
    partitions: u16,
    replication: u8,
    first: &JoiningNode,
) -> ApplyResult {
    if placement.is_bootstrapped() {
        let same = placement.cluster_id == cluster_id
            && placement.members.get(&first.name).is_some_and(|member| member.raft_id == first.raft_id);
        return if same {
            Ok(Applied::Unchanged)
        } else {
            Err(Rejection::AlreadyBootstrapped(placement.cluster_id.clone()))
        };
    }
    let is_in_range =
        (1..=CLUSTER_ID_MAX_BYTES).contains(&cluster_id.len()) && (1..=PARTITIONS_MAX).contains(&partitions);
    if !is_in_range || !is_replication_factor(replication.into(), first.protocol_version) {
        return Err(Rejection::BadCluster);
    }
    validate_node(first)?;
    let kept =
        Assignment { voters: vec![first.name.clone()], leader: Some(first.name.clone()), ..Assignment::default() };
    cluster_id.clone_into(&mut placement.cluster_id);
    placement.replication = replication;
    placement.members.insert(first.name.clone(), member_of(first, MemberState::Up));
    placement.partitions = vec![kept; usize::from(partitions)];
    Ok(Applied::Changed)
}

fn salvage(placement: &mut Placement, cluster_id: &str, name: &NodeName) -> ApplyResult {
    if !(1..=CLUSTER_ID_MAX_BYTES).contains(&cluster_id.len()) {
        return Err(Rejection::BadCluster);
    }
    let mut left = member(placement, name)?.clone();
    if placement.cluster_id == cluster_id {
        return Ok(Applied::Unchanged);
    }
    left.state = MemberState::Up;
    let kept = Assignment { voters: vec![name.clone()], leader: Some(name.clone()), ..Assignment::default() };
    cluster_id.clone_into(&mut placement.cluster_id);
    placement.members.clear();
    placement.members.insert(name.clone(), left);
    placement.zones.retain(|node, _| node == name);
    placement.partitions.fill(kept);
    placement.repairs.pending.clear();
    Ok(Applied::Changed)
}

fn set_zone(placement: &mut Placement, name: &NodeName, zone: Option<&ZoneName>) -> ApplyResult {
    member(placement, name)?;
    if placement.protocol_version < PROTOCOL_WITH_ZONES {
        return Err(Rejection::IncompatibleProtocol { ours: placement.protocol_version, offered: PROTOCOL_WITH_ZONES });
    }
    if placement.zones.get(name) == zone {
        return Ok(Applied::Unchanged);
    }
    match zone {
        Some(zone) => placement.zones.insert(name.clone(), zone.clone()),
        None => placement.zones.remove(name),
    };
    Ok(Applied::Changed)
}

/// Whether a cluster may want `count` replicas under this protocol version.
const fn is_replication_factor(count: usize, protocol_version: u16) -> bool {
    matches!((count, protocol_version), (1 | 3, _) | (5, PROTOCOL_WITH_FIVE_REPLICAS..))
}

/// Whether a partition may have `count` voters under this protocol version.
const fn is_voter_count(count: usize, protocol_version: u16) -> bool {
    is_replication_factor(count, protocol_version) || (count == 2 && protocol_version >= PROTOCOL_WITH_TWO_VOTERS)
}

fn set_replication(placement: &mut Placement, replication: u8) -> ApplyResult {
    let ours = placement.protocol_version;
    if ours < PROTOCOL_WITH_FIVE_REPLICAS {
        return Err(Rejection::IncompatibleProtocol { ours, offered: PROTOCOL_WITH_FIVE_REPLICAS });
    }
    if !is_replication_factor(replication.into(), ours) {
        return Err(Rejection::BadCluster);
    }
    if placement.replication == replication {
        return Ok(Applied::Unchanged);
    }
    placement.replication = replication;
    Ok(Applied::Changed)
}

fn raise_protocol(placement: &mut Placement, version: u16) -> Applied {
    if version <= placement.protocol_version {
        return Applied::Unchanged;
    }
    placement.protocol_version = version;
    for member in placement.members.values_mut().filter(|member| member.release().protocol >= version) {
        member.protocol_version = member.protocol_version.max(version);
    }
    Applied::Changed
}

fn is_address(text: &str) -> bool {
    let port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
    text.len() <= ADDRESS_MAX_BYTES
        && text.bytes().all(|byte| byte.is_ascii_graphic())
        && text.rsplit_once(':').is_some_and(|(host, end)| !host.is_empty() && port(end))
}

fn validate_node(joining_node: &JoiningNode) -> Result<(), Rejection> {
    for address in [&joining_node.http, &joining_node.peer] {
        if !is_address(address) {
            // Truncate the text: it is untrusted and may be very long.
            return Err(Rejection::BadAddress(address.chars().take(ADDRESS_MAX_BYTES).collect()));
        }
    }
    if (1..=VERSION_MAX_BYTES).contains(&joining_node.version.len()) { Ok(()) } else { Err(Rejection::BadVersion) }
}

fn member_of(joining_node: &JoiningNode, state: MemberState) -> Member {
    Member {
        raft_id: joining_node.raft_id,
        generation: joining_node.generation,
        http: joining_node.http.clone(),
        peer: joining_node.peer.clone(),
        version: joining_node.version.clone(),
        protocol_version: joining_node.protocol_version,
        state,
    }
}

fn admit(placement: &mut Placement, joining_node: &JoiningNode) -> ApplyResult {
    validate_node(joining_node)?;
    let known = placement.members.get(&joining_node.name);
    let state = match known {
        Some(member) if member.raft_id != joining_node.raft_id => {
            return Err(Rejection::NameInUse { name: joining_node.name.clone() });
        }
        Some(member) if *member == member_of(joining_node, member.state) => return Ok(Applied::Unchanged),
        Some(member) if joining_node.generation <= member.generation => {
            return Err(Rejection::OldGeneration { known: member.generation, offered: joining_node.generation });
        }
        Some(member) => member.state_after_restart(),
        None => {
            let twin = placement.members.iter().find(|(_, member)| member.raft_id == joining_node.raft_id);
            if let Some((name, _)) = twin {
                return Err(Rejection::IdentityInUse { name: name.clone() });
            }
            if placement.members.len() >= MEMBERS_MAX {
                return Err(Rejection::TooManyMembers);
            }
            MemberState::Joining
        }
    };
    // Stored and sent data is encoded in the cluster's protocol version, which an older binary cannot read. Members are at most one
    // version apart, so only a node without other members may skip versions.
    let is_alone = known.is_some() && placement.members.len() == 1;
    if joining_node.protocol_version < placement.protocol_version
        || (joining_node.protocol_version > placement.protocol_version.saturating_add(1) && !is_alone)
    {
        return Err(Rejection::IncompatibleProtocol {
            ours: placement.protocol_version,
            offered: joining_node.protocol_version,
        });
    }
    placement.members.insert(joining_node.name.clone(), member_of(joining_node, state));
    Ok(Applied::Changed)
}

fn member<'a>(placement: &'a Placement, name: &NodeName) -> Result<&'a Member, Rejection> {
    placement.members.get(name).ok_or_else(|| Rejection::UnknownMember(name.clone()))
}

fn member_in<'a>(placement: &'a Placement, name: &NodeName, generation: u64) -> Result<&'a Member, Rejection> {
    let member = member(placement, name)?;
    let known = member.generation;
    if known == generation { Ok(member) } else { Err(Rejection::OtherGeneration { known, named: generation }) }
}

fn set_state(placement: &mut Placement, name: &NodeName, state: MemberState) -> ApplyResult {
    let member = placement.members.get_mut(name).ok_or_else(|| Rejection::UnknownMember(name.clone()))?;
    if member.state == state {
        return Ok(Applied::Unchanged);
    }
    member.state = state;
    Ok(Applied::Changed)
}

fn declare_down(placement: &mut Placement, name: &NodeName, generation: u64) -> ApplyResult {
    let phase = member_in(placement, name, generation)?.phase();
    set_state(placement, name, MemberState::Down(phase))
}

fn declare_up(placement: &mut Placement, name: &NodeName, generation: u64) -> ApplyResult {
    let state = member_in(placement, name, generation)?.state_after_heartbeat();
    set_state(placement, name, state)
}

fn drain(placement: &mut Placement, name: &NodeName) -> ApplyResult {
    let state = match member(placement, name)?.state {
        MemberState::Joining | MemberState::Up => MemberState::Draining,
        MemberState::Down(MemberPhase::Joining | MemberPhase::Staying) => MemberState::Down(MemberPhase::Draining),
        // It is draining already, or in a state that includes a drain.
        state => state,
    };
    set_state(placement, name, state)
}

fn undrain(placement: &mut Placement, name: &NodeName) -> ApplyResult {
    let state = match member(placement, name)?.state {
        MemberState::Draining | MemberState::Drained => MemberState::Up,
        MemberState::Down(MemberPhase::Draining) => MemberState::Down(MemberPhase::Staying),
        MemberState::Removing | MemberState::Down(MemberPhase::Removing) => {
            return Err(Rejection::InvalidState(name.clone()));
        }
        state => state,
    };
    if placement.protocol_version < PROTOCOL_WITH_UNDRAIN {
        return Err(Rejection::IncompatibleProtocol {
            ours: placement.protocol_version,
            offered: PROTOCOL_WITH_UNDRAIN,
        });
    }
    set_state(placement, name, state)
}

fn finish_drain(placement: &mut Placement, name: &NodeName) -> ApplyResult {
    match member(placement, name)?.state {
        MemberState::Drained => Ok(Applied::Unchanged),
        MemberState::Draining if placement.partitions.iter().any(|at| at.leader.as_ref() == Some(name)) => {
            Err(Rejection::StillNeeded(name.clone()))
        }
        MemberState::Draining => set_state(placement, name, MemberState::Drained),
        _ => Err(Rejection::InvalidState(name.clone())),
    }
}

fn remove(placement: &mut Placement, name: &NodeName) -> ApplyResult {
    let leaving = member(placement, name)?;
    if leaving.is_removing() {
        return Ok(Applied::Unchanged);
    }
    let others_accept = placement.members.iter().any(|(other, member)| other != name && member.accepts_replicas());
    let is_last = |at: &Assignment| {
        let hosts_it = at.is_hosted_by(name);
        // A sole voter, or one of two, can give up its vote only while it is up. With more voters, another host must be up.
        let can_transfer = match &at.voters[..] {
            [_] | [_, _] if at.voters.contains(name) => !leaving.is_down(),
            _ => at.hosts().any(|host| host != name && placement.is_up(host)),
        };
        hosts_it && !(others_accept && can_transfer)
    };
    if placement.partitions.iter().any(is_last) {
        return Err(Rejection::LastReplica(name.clone()));
    }
    let state = if leaving.is_down() { MemberState::Down(MemberPhase::Removing) } else { MemberState::Removing };
    set_state(placement, name, state)
}

fn forget(placement: &mut Placement, name: &NodeName) -> ApplyResult {
    if !member(placement, name)?.is_removing() {
        return Err(Rejection::InvalidState(name.clone()));
    }
    if placement.partitions.iter().any(|at| at.is_hosted_by(name)) {
        return Err(Rejection::StillNeeded(name.clone()));
    }
    placement.members.remove(name);
    placement.zones.remove(name);
    Ok(Applied::Changed)
}

fn replace_gone(placement: &mut Placement, name: &NodeName, generation: u64) -> ApplyResult {
    let gone = member_in(placement, name, generation)?;
    match gone.state {
        MemberState::Down(MemberPhase::Gone | MemberPhase::Removing) => return Ok(Applied::Unchanged),
        MemberState::Down(_) => {}
        _ => return Err(Rejection::InvalidState(name.clone())),
    }
    // Two of three replicas are safer than one of one, and four of five than three of three. Without a substitute, the absent node
    // keeps its place.
    let remaining =
        placement.members.iter().filter(|(other, member)| *other != name && member.keeps_replicas()).count();
    let needed = placement.voters_wanted().max(3).min(usize::from(placement.replication));
    if gone.keeps_replicas() && remaining < needed {
        return Err(Rejection::TooFewRemain(name.clone()));
    }
    set_state(placement, name, MemberState::Down(MemberPhase::Gone))
}

fn assignment(placement: &mut Placement, partition: PartitionId) -> Result<&mut Assignment, Rejection> {
    placement.partitions.get_mut(usize::from(partition.0)).ok_or(Rejection::UnknownPartition(partition))
}

fn sorted(nodes: &[NodeName]) -> Vec<NodeName> {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    nodes
}

fn begin(placement: &mut Placement, partition: PartitionId, voters: &[NodeName], learners: &[NodeName]) -> ApplyResult {
    let (voters, learners) = (sorted(voters), sorted(learners));
    let at = placement.assignment(partition).ok_or(Rejection::UnknownPartition(partition))?;
    if at.wanted() == (WantedReplicas { voters: &voters, learners: &learners }) {
        return Ok(Applied::Unchanged);
    }
    if at.target.is_some() {
        return Err(Rejection::ChangeInProgress(partition));
    }
    let is_repeated = |nodes: &[NodeName]| nodes.windows(2).any(|pair| pair[0] == pair[1]);
    let is_both = voters.iter().any(|voter| learners.contains(voter));
    let kept = voters.iter().filter(|voter| at.voters.contains(voter)).count();
    // Voters are replaced one at a time.
    let is_too_far = at.voters.len() == voters.len() && kept + 1 < voters.len();
    let has_valid_size = is_voter_count(voters.len(), placement.protocol_version) && learners.len() <= 1;
    if !has_valid_size || is_both || is_repeated(&voters) || is_too_far {
        return Err(Rejection::BadTarget(partition));
    }
    for node in voters.iter().chain(&learners) {
        let is_there = at.voters.contains(node) || at.learners.contains(node);
        if !member(placement, node)?.accepts_replicas() && !is_there {
            return Err(Rejection::InvalidState(node.clone()));
        }
    }
    for voters in [&at.voters, &voters] {
        if voters.iter().filter(|voter| placement.is_up(voter)).count() < majority(voters.len()) {
            return Err(Rejection::NoMajority(partition));
        }
    }
    let change = placement.epoch + 1;
    assignment(placement, partition)?.target = Some(TargetReplicas { change, voters, learners });
    Ok(Applied::Changed)
}

fn cancel(placement: &mut Placement, partition: PartitionId, change: u64) -> ApplyResult {
    let next = placement.epoch + 1;
    let at = assignment(placement, partition)?;
    let departing: Vec<NodeName> = at.incoming().cloned().collect();
    let is_canceled = at.wanted() == WantedReplicas { voters: &at.voters, learners: &at.learners };
    match &mut at.target {
        Some(target) if target.change == change && !is_canceled => {
            at.departing = departing;
            *target = TargetReplicas { change: next, voters: at.voters.clone(), learners: at.learners.clone() };
            Ok(Applied::Changed)
        }
        _ => Err(Rejection::NoSuchChange(partition)),
    }
}

fn reached(
    placement: &mut Placement,
    partition: PartitionId,
    change: u64,
    voters: &[NodeName],
    learners: &[NodeName],
) -> ApplyResult {
    let (voters, learners) = (sorted(voters), sorted(learners));
    let at = placement.assignment(partition).ok_or(Rejection::UnknownPartition(partition))?;
    let is_requested = at.target.as_ref().is_some_and(|target| target.change == change);
    let as_wanted = at.wanted() == WantedReplicas { voters: &voters, learners: &learners };
    if !as_wanted || (at.target.is_some() && !is_requested) {
        return Err(Rejection::NoSuchChange(partition));
    }
    if at.target.is_none() {
        return Ok(Applied::Unchanged);
    }
    let sole = if let [only] = &voters[..] { Some(only) } else { None };
    let sole = sole.filter(|only| placement.members.get(*only).is_some_and(Member::accepts_replicas)).cloned();
    let at = assignment(placement, partition)?;
    if at.leader.as_ref().is_none_or(|leader| !voters.contains(leader)) {
        at.leader = sole;
    }
    (at.voters, at.learners) = (voters, learners);
    at.target = None;
    at.departing.clear();
    placement.repairs.pending.remove(&partition);
    Ok(Applied::Changed)
}

fn prefer_leader(placement: &mut Placement, partition: PartitionId, node: &NodeName) -> ApplyResult {
    let may_lead = member(placement, node)?.accepts_replicas();
    let at = assignment(placement, partition)?;
    if !may_lead || !at.voters.contains(node) {
        return Err(Rejection::CannotLead(node.clone()));
    }
    if at.leader.as_ref() == Some(node) {
        return Ok(Applied::Unchanged);
    }
    at.leader = Some(node.clone());
    Ok(Applied::Changed)
}
