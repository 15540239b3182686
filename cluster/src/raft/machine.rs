//! The state machine of a group for openraft: applies entries to the state, and streams and installs snapshots.
//!
//! Applied rows are in memory at once and on disk a little later. Until then the log holds them. The observer is called once for each
//! applied entry, after its rows are readable and before any proposer gets its result.

use super::{
    commit_point::CommitPoint,
    incoming_snapshot::{stage, writer_stopped},
    log::SharedLog,
    observer::Observer,
    placement_watch::PlacementWatch,
    writer_guard::WriterGuard,
};
use crate::{
    base::{
        injected::{self, InjectedClusterBug},
        limits::RECOVER_STEP_USERS,
    },
    protocol::{
        types::{EntryResult, LogId, Proposal, SnapshotMeta, StoredMembership, TypeConfig},
        wire::{StoredLogId, StoredMembers},
    },
    state::{
        apply_placement::{PlacementOutcome, apply_placement_command, apply_timed_entry, placement},
        event_rows::event_summary,
        partition_state::State,
        republish::republish,
        shared_state::{SharedState, StepChanges},
        step::apply_entry,
        stream::{SnapshotStream, StateStream},
    },
    storage::{
        key,
        metadata::StateHeader,
        work::{BulkWork, StateWork, completion},
        writer::Writer,
    },
};
use futures::{Stream, TryStreamExt};
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot,
    entry::RaftEntry as _,
    storage::{EntryResponder, RaftStateMachine},
};
use rollcall_presence::{CommandReply, Outcome, RestoreOutcome, protocol::PROTOCOL_WITH_TERM_HISTORY};
use std::{io, sync::Arc};

/// The result of applying an entry.
enum Effect {
    Presence(Vec<Arc<Outcome>>),
    Placement(PlacementOutcome),
}

type Payload = openraft::type_config::alias::EntryPayloadOf<TypeConfig>;
type StreamedSnapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotStream>;

#[derive(Clone)]
pub(crate) struct StateMachine {
    state: Arc<SharedState>,
    log: Arc<SharedLog>,
    writer: Arc<Writer>,
    receiver: ApplyReceiver,
    _guard: WriterGuard,
}

/// The receiver of what was applied.
#[derive(Clone)]
pub(crate) enum ApplyReceiver {
    /// For a partition: the layer above.
    Observer(Arc<dyn Observer>),
    /// For the placement group: the watch that publishes the placement.
    Placement(PlacementWatch),
}

impl ApplyReceiver {
    /// Reports that the whole state was replaced.
    fn state_replaced(&self, state: &SharedState) -> io::Result<()> {
        if let Self::Placement(board) = self {
            board.publish_summary(state.with_rows(event_summary)?);
            board.publish(Arc::new(state.with_rows(placement)?));
        }
        Ok(())
    }
}

impl StateMachine {
    /// Creates the state machine that applies to `state` and reports to `receiver`. The placement watch immediately gets the placement as
    /// applied so far.
    ///
    /// # Errors
    /// When the placement cannot be read.
    pub(crate) fn new(
        state: Arc<SharedState>,
        log: Arc<SharedLog>,
        writer: Arc<Writer>,
        receiver: ApplyReceiver,
        guard: WriterGuard,
    ) -> io::Result<Self> {
        receiver.state_replaced(&state)?;
        Ok(Self { state, log, writer, receiver, _guard: guard })
    }

    async fn apply_one(&self, entry: crate::protocol::types::RaftEntry) -> io::Result<EntryResult> {
        let id = StoredLogId::from(entry.log_id);
        if let EntryPayload::Normal(Proposal::RaiseVersions(revision)) = entry.payload
            && !injected::is_active(InjectedClusterBug::RepairKeepsVersions)
        {
            self.raise_versions(revision).await?;
        }
        if let EntryPayload::Normal(Proposal::Presence(entry)) = &entry.payload {
            self.state.read_ahead(entry);
        }
        let members = match &entry.payload {
            EntryPayload::Membership(_) => entry
                .get_membership()
                .map(|membership| StoredMembers::from(&StoredMembership::new(Some(entry.log_id), membership))),
            _ => None,
        };
        let (done, step) = self.state.step(id, members, |state| {
            let effect = self.apply_payload(state, id.term, &entry.payload)?;
            let may_begin = protocol_version(&entry.payload, &effect) >= Some(PROTOCOL_WITH_TERM_HISTORY);
            state.record_term(id, CommitPoint::from(&entry).at, may_begin)?;
            Ok(effect)
        })?;
        if let Effect::Placement(PlacementOutcome { placement: Some(placement), .. }) = &done {
            // The version also rises with the admission or the removal of the last member that held it back.
            self.writer.require_protocol(placement.protocol_version).await?;
        }
        self.log.record_deletion(&entry);
        if matches!(&done, Effect::Presence(outcomes) if outcomes.iter().any(|outcome| concerns_deleted_data(outcome)))
        {
            self.writer.queue().require_erasure();
        }
        self.store(step).await;
        self.log.applied(id.index);
        let mut reply = EntryResult::default();
        match done {
            Effect::Presence(outcomes) => reply.outcomes = outcomes,
            Effect::Placement(PlacementOutcome { result, placement, summary }) => {
                if let ApplyReceiver::Placement(board) = &self.receiver {
                    // The summary comes first: a task that sees a node down also finds since when.
                    if let Some(summary) = summary {
                        board.publish_summary(summary);
                    }
                    if let Some(placement) = placement {
                        board.publish(placement);
                    }
                }
                reply.placement = Some(result);
            }
        }
        if let ApplyReceiver::Observer(observer) = &self.receiver {
            observer.applied(self.state.partition(), id.term, &reply.outcomes);
        }
        self.state.applied_in(id.term);
        Ok(reply)
    }

    /// Gives all users the version `revision`, in batches. The entry counts as applied only afterwards. Applying it twice gives the same
    /// rows, so a crash or a snapshot between two batches is harmless.
    async fn raise_versions(&self, revision: u64) -> io::Result<()> {
        let Some(applied) = self.state.header().applied else { return Ok(()) };
        let mut last = None;
        loop {
            let (next, step) = self
                .state
                .step(applied, None, |state| republish(state, revision, last.as_ref(), RECOVER_STEP_USERS))?;
            self.store(step).await;
            if next.is_none() {
                return Ok(());
            }
            last = next;
            tokio::task::yield_now().await;
        }
    }

    /// Applies one payload. A proposal for the other kind of group does nothing, on every replica alike.
    fn apply_payload(&self, state: &mut State, term: u64, payload: &Payload) -> io::Result<Effect> {
        match (payload, &self.receiver) {
            (EntryPayload::Normal(Proposal::Presence(entry)), ApplyReceiver::Observer(_)) => {
                apply_entry(state, term, entry).map(Effect::Presence)
            }
            (EntryPayload::Normal(Proposal::Placement(command)), ApplyReceiver::Placement(_)) => {
                Ok(Effect::Placement(apply_placement_command(state, command)?))
            }
            (EntryPayload::Normal(Proposal::Timed(entry)), ApplyReceiver::Placement(_)) => {
                Ok(Effect::Placement(apply_timed_entry(state, entry)?))
            }
            (EntryPayload::Blank, _) if injected::is_active(InjectedClusterBug::VersionResetAtTakeover) => {
                state.forget_revision();
                Ok(Effect::Presence(Vec::new()))
            }
            _ => Ok(Effect::Presence(Vec::new())),
        }
    }

    async fn store(&self, step: StepChanges) {
        let bytes =
            step.rows.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, |value| value.len())).sum();
        let permit = self.writer.overlay_room(bytes).await;
        let state = Arc::clone(&self.state);
        self.writer.queue().state(StateWork {
            partition: self.state.partition(),
            rows: step.rows,
            header: step.header,
            bytes,
            permit,
            done: Box::new(move || state.synced(step.seq)),
        });
    }

    /// A snapshot of the current state, and the number of the step that must be on disk before the snapshot counts.
    fn streamed(&self) -> (StreamedSnapshot, u64) {
        let (header, seq, stream) = StateStream::start(&self.state);
        let stream = stream.with_protocol_version(self.writer.protocol_version());
        (Snapshot { meta: meta(&header), snapshot: Box::new(stream) as SnapshotStream }, seq)
    }

    /// Replaces the state by a snapshot. Its rows are written to disk first, if that has not happened yet.
    async fn install(&self, meta: &SnapshotMeta, stream: SnapshotStream) -> io::Result<()> {
        let partition = self.state.partition();
        let stream = match stream.staged() {
            Some(_) => stream,
            None => stage(&self.state, &self.writer, stream).await?,
        };
        let staged = stream.staged().ok_or_else(writer_stopped)?;
        let header = StateHeader {
            applied: meta.last_log_id.map(Into::into),
            members: Arc::new(StoredMembers::from(&meta.last_membership)),
            ..staged.clone()
        };
        let (done, wait) = completion();
        self.writer.queue().state(StateWork {
            partition,
            rows: Vec::new(),
            header: header.clone(),
            bytes: 0,
            permit: None,
            done,
        });
        self.writer.queue().flush_state();
        wait.await.map_err(|_| writer_stopped())?;
        self.log.applied(header.applied.map_or(0, |id| id.index));
        let old = key::state_prefix(partition, self.state.header().epoch);
        self.state.switch(header);
        self.receiver.state_replaced(&self.state)?;
        let end = key::after(&old);
        self.writer.queue().bulk(BulkWork::DeleteRange(old, end, Box::new(|| {})));
        Ok(())
    }
}

/// Whether the command has deleted a user, or has brought the data of one into the log.
fn concerns_deleted_data(outcome: &Outcome) -> bool {
    outcome.deleted || matches!(outcome.reply, Ok(CommandReply::Restored(RestoreOutcome::Deleted)))
}

/// The protocol version that an applied entry shows its group to have reached.
fn protocol_version(payload: &Payload, effect: &Effect) -> Option<u16> {
    match (payload, effect) {
        (_, Effect::Placement(outcome)) => outcome.placement.as_ref().map(|placement| placement.protocol_version),
        (EntryPayload::Normal(proposal), Effect::Presence(_)) => proposal.protocol_version(),
        _ => None,
    }
}

fn meta(header: &StateHeader) -> SnapshotMeta {
    SnapshotMeta { last_log_id: header.applied.map(Into::into), last_membership: header.members.to_raft() }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotStream;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let header = self.state.header();
        Ok((header.applied.map(Into::into), header.members.to_raft()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let reply = self.apply_one(entry).await?;
            if let Some(responder) = responder {
                responder.send(reply);
            } else {
                // A follower that catches up applies hundreds of entries in a row.
                tokio::task::coop::consume_budget().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotStream) -> io::Result<()> {
        self.install(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<StreamedSnapshot>> {
        Ok(self.state.header().applied.map(|_| self.streamed().0))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotStream;

    /// The applied rows on disk are the snapshot, so building it means waiting until they are there.
    async fn build_snapshot(&mut self) -> io::Result<StreamedSnapshot> {
        let (snapshot, seq) = self.streamed();
        self.writer.queue().flush_state();
        tokio::select! {
            () = self.state.wait_synced(seq) => {}
            () = self.writer.queue().died() => return Err(writer_stopped()),
        }
        Ok(snapshot)
    }
}
