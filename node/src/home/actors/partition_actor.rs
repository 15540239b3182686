//! The actor of a partition. It begins and ends this node's leader terms, and is the only owner of their state.
//!
//! It never waits for anything, so the order of its mailbox is the order of everything that happens to that state:
//! - A watch that is sent before a read of the store is registered before any entry that is applied after the read is published.
//! - Entries are published in log order, and before the responses to their writes, which pass through the mailbox too.
//! - An unsubscribe takes effect before a later subscribe, and batches leave in the order of their numbers.

use super::{leader::Leader, messages::PartitionMsg, tick_schedule::ALWAYS};
use crate::home::{nodes::Nodes, partition::HomePartition, rooms::Moment};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use rollcall_cluster::{panic_text, spawn_boxed};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

/// The actor of a partition. Its arguments are the partition, and the nodes that it sends updates to.
pub struct PartitionActor;

pub struct PartitionState {
    home: Arc<HomePartition>,
    nodes: Arc<dyn Nodes>,
    /// `None` while another node is the home.
    leader: Option<Leader>,
}

impl Actor for PartitionActor {
    type Msg = PartitionMsg;
    type State = PartitionState;
    type Arguments = (Arc<HomePartition>, Arc<dyn Nodes>);

    async fn pre_start(
        &self,
        myself: ActorRef<PartitionMsg>,
        (home, nodes): Self::Arguments,
    ) -> Result<PartitionState, ActorProcessingErr> {
        home.mailbox.set_actor(myself.clone());
        let mut role = home.role_changes();
        role.mark_changed();
        spawn_boxed(async move {
            while role.changed().await.is_ok() && myself.send_message(PartitionMsg::RoleChanged).is_ok() {}
        });
        Ok(PartitionState { home, nodes, leader: None })
    }

    async fn handle(
        &self,
        myself: ActorRef<PartitionMsg>,
        message: PartitionMsg,
        state: &mut PartitionState,
    ) -> Result<(), ActorProcessingErr> {
        state.end_term_on_failure(|state| state.handle(&myself, message))
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<PartitionMsg>,
        event: SupervisionEvent,
        state: &mut PartitionState,
    ) -> Result<(), ActorProcessingErr> {
        let SupervisionEvent::ActorFailed(actor, error) = event else { return Ok(()) };
        tracing::error!(partition = %state.home.id(), %error, "user actor failed; restarting it");
        state.end_term_on_failure(|state| {
            if let Some(leader) = &mut state.leader {
                leader.user_actor_failed(actor.get_id());
            }
            Ok(())
        })
    }

    async fn post_stop(&self, _: ActorRef<PartitionMsg>, state: &mut PartitionState) -> Result<(), ActorProcessingErr> {
        state.end_term();
        Ok(())
    }
}

impl PartitionState {
    fn handle(&mut self, myself: &ActorRef<PartitionMsg>, message: PartitionMsg) -> Result<(), String> {
        // A leader term ends only with this message, so that the entries ahead of it in the mailbox are still published.
        if matches!(message, PartitionMsg::RoleChanged)
            && self.leader.as_ref().is_some_and(|leader| !leader.is_current())
        {
            tracing::debug!(partition = %self.home.id(), role = ?self.home.role(), "the leader term has ended");
            self.end_term();
        }
        // It begins with any message, so that a request need not wait for the notification.
        if self.leader.is_none() {
            self.leader = Leader::begin(&self.home, &self.nodes, myself);
        }
        match (message, &mut self.leader) {
            (PartitionMsg::Tick { unix_ms, monotonic_ms, is_trusted }, leader) => {
                if let Some(leader) = leader.as_mut().filter(|leader| leader.is_current()) {
                    leader.tick(is_trusted, Moment { unix_ms, monotonic_ms });
                }
            }
            (PartitionMsg::Leader(envelope), Some(leader)) => leader.handle(envelope),
            (PartitionMsg::Leader(_) | PartitionMsg::RoleChanged, _) => {}
            (PartitionMsg::Fail(reason), _) => return Err(reason),
        }
        Ok(())
    }

    fn end_term(&mut self) {
        self.home.mailbox.set_leader_term(None);
        if let Some(leader) = self.leader.take() {
            leader.end();
        }
    }

    /// Runs `work`, and publishes the user counts and when a tick is due. If it fails or panics, the leader term has ended by the time the
    /// supervisor starts another actor.
    fn end_term_on_failure(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), ActorProcessingErr> {
        let result = catch_unwind(AssertUnwindSafe(|| work(self)));
        self.home.ticks.set_due(self.leader.as_ref().map_or(ALWAYS, Leader::due_at));
        *self.home.users_by_status.lock() = self.leader.as_ref().map(Leader::users_by_status).unwrap_or_default();
        result.unwrap_or_else(|panic| Err(panic_text(&*panic))).map_err(|reason| {
            self.end_term();
            reason.into()
        })
    }
}
