//! The network of a group for openraft, over the links of this node.
//!
//! openraft has no time limit for a replication call, so a response that never comes would stall a follower permanently. The limits here
//! apply to every link.

use super::{
    append_stream::{FollowerLink, append_stream},
    messages::{RaftRequest, RaftResponse},
    read_lease::{ReadLease, VotePromise},
    snapshot_transfers::SnapshotTransfers,
    types::{GroupMember, TypeConfig, Vote},
};
use crate::{
    group_ids::PLACEMENT,
    injected::{self, InjectedClusterBug},
    links::interface::{LinkError, PeerLink},
    state::stream::SnapshotStream,
};
use futures::{Stream, future::BoxFuture, stream::BoxStream};
use openraft::{
    AnyError, LogIdOptionExt, OptionalSend, RaftNetworkFactory,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    type_config::alias::SnapshotOf,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{future::Future, sync::Arc, time::Duration};

/// How many heartbeat intervals an append may take. That is at most the shortest election timeout, as the settings are validated to ensure.
/// openraft's own limit is three quarters of one interval, with which a follower on a slower link or disk could never catch up.
const APPEND_HEARTBEATS: u32 = 3;

/// How often per heartbeat interval a group checks whether the link to an absent member is back.
const LINK_CHECKS: u32 = 2;

/// The results of a stream of appends.
type AppendResults<'s> = BoxStream<'s, Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// Creates a group's links to its members.
pub(crate) struct GroupNetwork {
    partition: PartitionId,
    link: Arc<dyn PeerLink>,
    lease: Arc<ReadLease>,
    transfers: Arc<SnapshotTransfers>,
}

impl GroupNetwork {
    /// The links of the group of `partition`, over `link`. Promises and leadership transfers are recorded in `lease`.
    #[must_use]
    pub(crate) fn new(
        partition: PartitionId,
        link: Arc<dyn PeerLink>,
        lease: Arc<ReadLease>,
        transfers: Arc<SnapshotTransfers>,
    ) -> Self {
        Self { partition, link, lease, transfers }
    }
}

impl RaftNetworkFactory<TypeConfig> for GroupNetwork {
    type Network = MemberLink;

    async fn new_client(&mut self, target: u64, node: &GroupMember) -> MemberLink {
        MemberLink {
            partition: self.partition,
            peer: node.name.clone(),
            raft_id: target,
            link: Arc::clone(&self.link),
            lease: Arc::clone(&self.lease),
            transfers: Arc::clone(&self.transfers),
        }
    }
}

/// The link of one group to one member.
pub(crate) struct MemberLink {
    partition: PartitionId,
    peer: NodeName,
    raft_id: u64,
    link: Arc<dyn PeerLink>,
    lease: Arc<ReadLease>,
    transfers: Arc<SnapshotTransfers>,
}

fn unreachable(text: impl std::fmt::Display) -> Unreachable<TypeConfig> {
    Unreachable::new(&AnyError::error(text))
}

impl MemberLink {
    /// Makes sure that the peer is the expected member. A node that was wiped and came back under its name must not respond for its
    /// predecessor.
    fn check(&self) -> Result<(), Unreachable<TypeConfig>> {
        match self.link.reaches(&self.peer, self.raft_id) {
            true => Ok(()),
            false => Err(unreachable(format_args!("no link to {} with the expected Raft id", self.peer))),
        }
    }

    async fn request(&self, request: RaftRequest, max_wait: Duration) -> Result<RaftResponse, RPCError<TypeConfig>> {
        self.check().map_err(RPCError::Unreachable)?;
        let pending = self.link.request(&self.peer, self.partition, request);
        match tokio::time::timeout(max_wait, pending).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(RPCError::Unreachable(unreachable(error))),
            Err(_) => Err(RPCError::Unreachable(unreachable(format_args!("request to {} timed out", self.peer)))),
        }
    }

    /// Sends a snapshot when it is its turn. There is no time limit: the link is interrupted when the peer falls silent.
    async fn send_snapshot(
        &self,
        vote: Vote,
        mut snapshot: SnapshotOf<TypeConfig, SnapshotStream>,
    ) -> Result<SnapshotResponse<TypeConfig>, Unreachable<TypeConfig>> {
        self.check()?;
        let outgoing = self.transfers.register(self.partition, self.raft_id, snapshot.meta.last_log_id.next_index());
        let turn = self.transfers.turn_to_send(self.partition).await;
        let turn = turn.ok_or_else(|| unreachable("other snapshots are being sent"))?;
        self.check()?;
        snapshot.snapshot = turn.counted(outgoing.paced(snapshot.snapshot));
        let sent = self.link.send_snapshot(&self.peer, self.partition, vote, snapshot).await;
        if !matches!(sent, Err(LinkError::Unreachable(_))) {
            turn.finish(sent.is_ok());
        }
        sent.map_err(unreachable)
    }

    fn unexpected_response(&self) -> RPCError<TypeConfig> {
        RPCError::Unreachable(unreachable(format_args!("unexpected response type from {}", self.peer)))
    }
}

impl FollowerLink for MemberLink {
    async fn await_link(&self, max_wait: Duration) -> Result<(), Unreachable<TypeConfig>> {
        for _ in 0..LINK_CHECKS {
            if self.link.reaches(&self.peer, self.raft_id) {
                return Ok(());
            }
            tokio::time::sleep(max_wait / LINK_CHECKS).await;
        }
        self.check()
    }
}

impl RaftNetworkV2<TypeConfig> for MemberLink {
    type SnapshotData = SnapshotStream;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let (term, sent) = (rpc.vote.leader_id.term, self.lease.now());
        let withheld_ms = match self.request(RaftRequest::Append(rpc), option.hard_ttl() * APPEND_HEARTBEATS).await? {
            RaftResponse::Promised { withheld_ms } => u64::from(withheld_ms),
            RaftResponse::Append(AppendEntriesResponse::Success)
                if injected::is_active(InjectedClusterBug::PromiseAssumed) =>
            {
                self.lease.own_promise_ms()
            }
            RaftResponse::Append(response) => return Ok(response),
            _ => return Err(self.unexpected_response()),
        };
        self.lease.record(self.raft_id, VotePromise { term, sent, withheld_ms });
        Ok(AppendEntriesResponse::Success)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        // Every node waits for each step of the placement, so its followers learn of commits at once.
        let sends_commits = self.partition == PLACEMENT;
        Box::pin(async move { Ok(append_stream(self, requests, option, sends_commits)) })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.request(RaftRequest::Vote(rpc), option.soft_ttl()).await? {
            RaftResponse::Vote(response) => Ok(response),
            _ => Err(self.unexpected_response()),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.request(RaftRequest::PreVote(rpc), option.soft_ttl()).await? {
            RaftResponse::Vote(response) => Ok(response),
            _ => Err(self.unexpected_response()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotStream>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            sent = self.send_snapshot(vote, snapshot) => sent.map_err(StreamingError::Unreachable),
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.lease.record_transfer(rpc.from_leader().leader_id.term);
        match self.request(RaftRequest::TransferLeader(rpc), option.soft_ttl()).await? {
            RaftResponse::TransferLeader(response) => Ok(response),
            _ => Err(self.unexpected_response()),
        }
    }
}
