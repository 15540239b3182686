//! The task that verifies peers, opens the gate for them, and ends the node when the gate closes.

use super::{
    foreign::{ForeignPeer, is_untouched},
    judgment::{Verdict, judge},
    local_copy::LocalCopy,
    message::{Evidence, Inquiry},
};
use crate::membership::call::{Call, Caller};
use crate::{
    base::{
        group_ids::{PLACEMENT, name_of},
        limits::{
            DIVERGENCE_REPORTS, LONGEST_LOG_ELECTIONS, PEER_RECORDS_INTERVAL, READMISSION_WAIT, SURVEY_TIMEOUT,
            VERIFICATION_INTERVAL, VERIFICATION_RETRY, VERIFICATION_TIMEOUT,
        },
        tasks::OnFatal,
        time::ticks::aligned_interval,
    },
    membership::{
        address_book::AddressBook,
        call::{call_address, call_member},
        local_node::{LocalNode, name_by_id},
        quorum_contact::Contact,
        removal::Removal,
    },
    protocol::messages::SyncPosition,
    raft::{
        commit_point::Agreement,
        gate_state::{Closure, Hold, VerifiedRun},
    },
    storage::{copy_markers, start_error::StartError},
};
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use rollcall_presence::{ClusterEvent, EventDetail, NodeName, limits::EVENTS_MAX};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// What this node has found out about its peers that needs an operator.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PeerFindings {
    /// The members that have exited because their logs contradict the cluster's.
    pub diverged: Vec<NodeName>,
    /// The members whose logs contradict this node's, and that have not exited.
    pub conflicting: Vec<NodeName>,
    /// The members that had taken part in a group as old copies before this node met them.
    pub old_copies: Vec<NodeName>,
    /// The nodes of other clusters that this one is in contact with.
    pub foreign: Vec<ForeignPeer>,
}

struct Target {
    name: NodeName,
    raft_id: u64,
    /// Where to ask it, if it has no link.
    address: Option<String>,
}

/// What a finished step of the task leaves to do.
enum Step {
    /// A request to this linked peer has ended.
    Asked(u64),
    Surveyed,
    Nothing,
}

pub(crate) struct Verifier {
    pub(crate) copy: Arc<LocalCopy>,
    pub(in crate::membership) node: Arc<LocalNode>,
    pub(in crate::membership) addresses: Arc<AddressBook>,
    pub(in crate::membership) contact: Arc<Contact>,
    pub(in crate::membership) removal: Arc<Removal>,
    pub(in crate::membership) data_dir: PathBuf,
    /// The addresses in `cluster.join`.
    pub(in crate::membership) join: Vec<String>,
    pub(in crate::membership) on_fatal: OnFatal,
}

impl Call for Inquiry {
    const TAG: u8 = 6;
    /// The error is the id of the responding node's cluster, if that is another one.
    type Reply = Result<Evidence, String>;
    type Server = Verifier;

    async fn handle(self, verifier: &Verifier, _: Caller<'_>) -> Option<Self::Reply> {
        verifier.respond(self)
    }
}

impl Verifier {
    /// Runs until the node is removed, or must exit.
    pub(crate) async fn run(self: Arc<Self>) {
        let (gate, started) = (&self.copy.gate, Instant::now());
        let (mut ticks, mut steps) = (aligned_interval(PEER_RECORDS_INTERVAL), FuturesUnordered::new());
        // When each peer may be asked again, by its Raft id and whether it has a link.
        let (mut next_at, mut is_surveying) = (BTreeMap::<(u64, bool), Instant>::new(), false);
        let mut is_awaited = false;
        while !self.removal.is_removed() {
            tokio::select! {
                Some(step) = steps.next() => match step {
                    Step::Asked(raft_id) if gate.state().is_verified(raft_id, Instant::now()) => {
                        next_at.remove(&(raft_id, true));
                    }
                    Step::Asked(raft_id) => drop(next_at.insert((raft_id, true), Instant::now() + VERIFICATION_RETRY)),
                    Step::Surveyed => is_surveying = false,
                    Step::Nothing => {}
                },
                _ = ticks.tick() => self.maintain_records(),
                () = gate.needs_attention() => {}
                () = sleep(VERIFICATION_RETRY), if is_awaited => {}
            }
            let closure = gate.state().closure().cloned();
            if let Some(closure) = closure {
                return self.exit(closure).await;
            }
            let (targets, now) = (self.unverified(), Instant::now());
            is_awaited = targets.iter().any(|target| gate.state().wanted().contains_key(&target.raft_id));
            next_at.retain(|_, at| now < *at);
            if self.needs_survey(started, &targets) && !std::mem::replace(&mut is_surveying, true) {
                steps.push(self.survey().boxed());
            }
            for target in targets {
                let key = (target.raft_id, target.address.is_none());
                if let Entry::Vacant(next) = next_at.entry(key) {
                    next.insert(now + VERIFICATION_INTERVAL);
                    steps.push(self.verify(target));
                }
            }
        }
    }

    /// The members that are not verified, and the other linked peers for which a message waits.
    fn unverified(&self) -> Vec<Target> {
        let (members, link) = (self.addresses.members(), self.node.link());
        let wanted = self.copy.gate.state().wanted().clone();
        let others = wanted.into_iter().filter(|(raft_id, name)| link.reaches(name, *raft_id));
        let mut targets: BTreeMap<u64, Target> =
            others.map(|(raft_id, name)| (raft_id, Target { name, raft_id, address: None })).collect();
        for member in members.into_iter().filter(|member| member.name != *self.node.me()) {
            let address = (!link.reaches(&member.name, member.raft_id)).then_some(member.peer);
            targets.insert(member.raft_id, Target { name: member.name, raft_id: member.raft_id, address });
        }
        let (mut state, now) = (self.copy.gate.state(), Instant::now());
        targets.retain(|raft_id, _| !state.is_verified(*raft_id, now));
        state.retain_wanted(|raft_id| targets.get(&raft_id).is_some_and(|target| target.address.is_none()));
        targets.into_values().collect()
    }

    /// Whether the gate waits for a survey. A readmitted copy instead waits for all members, so that the newest replicas are elected.
    fn needs_survey(&self, started: Instant, unverified: &[Target]) -> bool {
        let hold = self.copy.gate.state().hold(&Vec::from_iter(unverified.iter().map(|target| target.raft_id)));
        if let Some(Hold::Members(awaited)) = &hold
            && (awaited.is_empty() || started.elapsed() > READMISSION_WAIT)
        {
            let absent = unverified.iter().filter(|target| awaited.contains(&target.raft_id));
            let absent: Vec<&str> = absent.map(|target| target.name.as_str()).collect();
            tracing::info!(?absent, "this readmitted node has stopped waiting for the other members");
            self.release();
        }
        hold == Some(Hold::Survey)
    }

    /// Asks all members that are not verified, so that the first one to respond does not decide alone.
    async fn survey(&self) -> Step {
        let members = join_all(self.unverified().into_iter().map(|target| self.verify(target)));
        let _ = timeout(SURVEY_TIMEOUT, members).await; // a member that stays silent proves nothing
        self.release();
        Step::Surveyed
    }

    /// Lets the messages of verified peers pass.
    fn release(&self) {
        self.copy.gate.update(|state| state.release(Instant::now()));
    }

    fn verify(&self, target: Target) -> BoxFuture<'_, Step> {
        Box::pin(async move {
            let Target { name, raft_id, address } = target;
            let seen = self.copy.gate.state().records().positions.get(&raft_id).copied();
            let (link, request) =
                (self.node.link(), self.copy.inquiry(Some(name.clone()), seen, Some(&self.node.replica_set)));
            let response = match &address {
                Some(address) => {
                    timeout(VERIFICATION_TIMEOUT, call_address(link, address, &request)).await.ok().and_then(Result::ok)
                }
                None => call_member(link, &name, &request, VERIFICATION_TIMEOUT).await.ok(),
            };
            match response {
                Some(Ok(evidence)) if evidence.raft_id == raft_id => {
                    self.apply(evidence, seen, address.is_none());
                }
                Some(Err(cluster_id)) => {
                    self.copy.foreign.record(ForeignPeer { name, cluster_id, is_caller: false }, false);
                }
                _ => {}
            }
            if address.is_none() { Step::Asked(raft_id) } else { Step::Nothing }
        })
    }

    /// Acts on a peer's evidence. `seen` is its position from before the request.
    fn apply(&self, evidence: Evidence, seen: Option<SyncPosition>, is_linked: bool) {
        self.copy.check_own_past(&evidence);
        let (gate, replicas, now) = (&self.copy.gate, &self.node.replica_set, Instant::now());
        let verdict = judge(&evidence, seen, |group, theirs| {
            let replica = replicas.replica(group)?;
            Some((replica.compare(theirs), replica.is_serving(&replicas.context().config)))
        });
        // The peer campaigns after its own timeout, and the voters' leases last for theirs.
        let election_ms = evidence.election_timeout_ms.max(replicas.context().config.election_timeout_max);
        let time_to_win = Duration::from_millis(election_ms) * LONGEST_LOG_ELECTIONS;
        let Evidence { name, raft_id, generation, lineage, synced, replicas, .. } = evidence;
        match verdict {
            Verdict::Wait => {}
            Verdict::Diverged(group) => gate.close(Closure::Diverged(group, name)),
            Verdict::Conflict(groups) => gate.state().dispute(raft_id, groups, now),
            Verdict::Pass { is_old_copy } => {
                let position = SyncPosition { run: lineage.run(), batch: synced };
                let logs = replicas.into_iter().flatten().map(|(group, it)| (group, (it.commit.id, it.last))).collect();
                let run = is_linked.then_some(VerifiedRun { position, generation, logs, time_to_win });
                gate.update(|state| state.accept(raft_id, is_old_copy, run, now));
            }
        }
    }

    /// Forgets former members and expired findings, and stores the rest.
    fn maintain_records(&self) {
        let placement = self.node.current_placement();
        let is_current =
            self.node.is_registered(&placement) && self.contact.current().confirmed && !self.contact.is_behind();
        self.copy.gate.state().expire(Instant::now());
        if is_current {
            self.copy.gate.state().retain_members(|raft_id| name_by_id(&placement, raft_id).is_some());
        }
        self.copy.store_records();
        self.copy.foreign.expire(|| self.is_lone_founder());
    }

    /// Marks the data directory, reports a divergence to the members, and ends the process.
    async fn exit(&self, closure: Closure) {
        let path = self.data_dir.clone();
        let error = match closure {
            Closure::OldCopy(witness) => {
                copy_markers::mark_old_copy(&path);
                StartError::OldCopy { path, witness: Some(witness) }
            }
            Closure::Diverged(group, peer) => {
                copy_markers::mark_diverged(&path);
                self.copy.gate.state().record_own_divergence(self.copy.identity.raft_id);
                let members = self.addresses.members().into_iter().map(|member| (member.peer, Some(member.name)));
                let addresses: BTreeMap<_, _> = self.join.iter().map(|it| (it.clone(), None)).chain(members).collect();
                for _ in 0..DIVERGENCE_REPORTS {
                    if self.copy.ask_by_address(self.node.link(), addresses.clone(), VERIFICATION_INTERVAL).await {
                        break;
                    }
                }
                StartError::Diverged { path, conflict: Some((name_of(group), peer)) }
            }
        };
        (self.on_fatal)(&error.to_string());
    }

    /// The response to a peer's inquiry.
    fn respond(&self, inquiry: Inquiry) -> Option<Result<Evidence, String>> {
        // A copy from before the first join knows no peer that could have fenced it, and has committed entries on its own.
        if self.copy.is_behind_for(&inquiry) && self.has_had_no_peer() {
            self.copy.gate.state().record_own_divergence(self.copy.identity.raft_id);
            self.copy.gate.close(Closure::Diverged(PLACEMENT, inquiry.from.clone()));
        }
        let raft_id = inquiry.raft_id;
        let response = self.copy.respond(inquiry, Some(&self.node.replica_set), || self.is_lone_founder());
        // The histories may have forked since this node verified the peer. The peer withholds its appends, so only a new verification shows that.
        if let Some(Ok(evidence)) = &response
            && evidence.replicas.iter().flatten().any(|(_, replica)| replica.agreement == Agreement::Conflict)
        {
            self.copy.gate.state().revoke(raft_id);
        }
        response
    }

    /// The events of the cluster, newest first, if this node is its only member.
    fn events_if_alone(&self) -> Option<Vec<ClusterEvent>> {
        (self.node.current_placement().members.len() == 1).then_some(())?;
        self.node.placement_group()?.events(EVENTS_MAX as usize).ok()
    }

    /// Whether no node has joined this one since its cluster was created or recovered.
    fn has_had_no_peer(&self) -> bool {
        self.events_if_alone().is_some_and(|events| {
            let details = events.into_iter().map(|event| event.detail);
            !details.take_while(|it| *it != EventDetail::ClusterRecovered).any(|it| it == EventDetail::NodeJoined)
        })
    }

    /// Whether this node is still the only member of the empty cluster that it has founded.
    fn is_lone_founder(&self) -> bool {
        !self.node.current_placement().awaits_restore
            && self.events_if_alone().is_some_and(|events| is_untouched(&events))
    }

    pub(crate) fn findings(&self) -> PeerFindings {
        let (placement, state) = (self.node.current_placement(), self.copy.gate.state());
        let names = |ids: &mut dyn Iterator<Item = &u64>| ids.filter_map(|id| name_by_id(&placement, *id)).collect();
        PeerFindings {
            diverged: names(&mut state.records().diverged.iter()),
            conflicting: names(&mut state.conflicting()),
            old_copies: names(&mut state.records().old_copies.iter()),
            foreign: self.copy.foreign.list(),
        }
    }
}
