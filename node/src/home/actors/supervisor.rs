//! Supervises the actors of all partitions. An actor that fails is restarted, and starts as if this node had just become the home.
//!
//! Relies on all nodes announcing their connections and watches to it again. Guarantees that a failure affects only its own partition.
//! After [`FAILURES_MAX`] failures within a minute, the partition stays stopped for a minute, has no home during that time, and a log
//! message says so.

use super::{
    messages::{PartitionMsg, SupervisorMsg},
    partition_actor::PartitionActor,
};
use crate::{home::partition::HomePartition, limits::FAILURES_MAX};
use futures::FutureExt as _;
use ractor::{Actor, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use rollcall_cluster::panic_text;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::Ordering},
};

/// The supervisor of the partitions' actors.
pub struct Supervisor;

impl Actor for Supervisor {
    type Msg = SupervisorMsg;
    type State = Vec<Arc<HomePartition>>;
    type Arguments = Vec<Arc<HomePartition>>;

    async fn pre_start(
        &self,
        myself: ActorRef<SupervisorMsg>,
        partitions: Vec<Arc<HomePartition>>,
    ) -> Result<Self::State, ActorProcessingErr> {
        for partition in &partitions {
            let _ = partition.failures.supervisor.set(myself.clone());
            start(partition, &myself).await?;
        }
        Ok(partitions)
    }

    async fn handle(
        &self,
        myself: ActorRef<SupervisorMsg>,
        SupervisorMsg::Resume(id): SupervisorMsg,
        partitions: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let Some(partition) = partitions.iter().find(|partition| partition.id() == id) else { return Ok(()) };
        // The message may have been sent twice.
        if partition.failures.is_suspended.swap(false, Ordering::AcqRel) {
            tracing::info!(partition = %id, "restarting the suspended partition");
            if let Err(error) = start(partition, &myself).await {
                restart(partition, &myself, error.to_string()).await;
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<SupervisorMsg>,
        event: SupervisionEvent,
        partitions: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let SupervisionEvent::ActorFailed(actor, error) = event
            && let Some(partition) =
                partitions.iter().find(|p| p.supervisor().is_some_and(|a| a.get_id() == actor.get_id()))
        {
            restart(partition, &myself, error.to_string()).await;
        }
        Ok(())
    }
}

async fn start(partition: &Arc<HomePartition>, parent: &ActorRef<SupervisorMsg>) -> Result<(), SpawnErr> {
    PartitionActor::spawn_linked(None, PartitionActor, partition.clone(), parent.get_cell()).await.map(drop)
}

/// Cleans up after a failed actor and starts another one, unless it failed too often.
async fn restart(partition: &Arc<HomePartition>, parent: &ActorRef<SupervisorMsg>, mut error: String) {
    let id = partition.id();
    while partition.failures.record_failure(partition.clock.monotonic_ms()) {
        tracing::error!(partition = %id, %error, "partition actor failed; restarting it");
        partition.discard_state();
        match start(partition, parent).await {
            Ok(()) => return,
            Err(next_error) => error = next_error.to_string(),
        }
    }
    partition.discard_state();
    partition.mark_unavailable();
    tracing::error!(
        partition = %id, %error,
        "partition actor failed {FAILURES_MAX} times within a minute; suspending the partition for one minute \
         (other partitions are not affected)"
    );
}

impl HomePartition {
    /// Whether the partition's actor failed too often to be restarted immediately. A suspended partition has no home.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.failures.is_suspended()
    }

    /// Starts the partition again once its suspension is over.
    pub(crate) fn resume_if_due(&self, now: u64) {
        if self.failures.is_suspension_over(now)
            && let Some(parent) = self.failures.supervisor.get()
        {
            let _ = parent.send_message(SupervisorMsg::Resume(self.id())); // the supervisor is gone only while the node stops
        }
    }

    /// Drops the state that a failed actor has left. No user's actor can start until there is a new partition actor.
    fn discard_state(&self) {
        self.supervisor.lock().take();
        self.retire();
    }

    /// Makes every node notice that this partition has no home. Otherwise watchers of its users would not learn that presences may be
    /// stale.
    fn mark_unavailable(&self) {
        if let Some(term) = self.term() {
            self.begin_term(term);
            self.retire();
        }
    }

    /// Runs work for this partition alone. If it panics, the partition is restarted, and other partitions are not affected.
    pub(crate) fn guard(&self, what: &str, work: impl FnOnce()) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(work)) {
            self.fail(what, &*panic);
        }
    }

    /// The same for asynchronous work.
    pub(crate) async fn guard_async(&self, what: &str, work: impl Future<Output = ()>) {
        if let Err(panic) = AssertUnwindSafe(work).catch_unwind().await {
            self.fail(what, &*panic);
        }
    }

    fn fail(&self, what: &str, panic: &(dyn std::any::Any + Send)) {
        let why = format!("{what} panicked: {}", panic_text(panic));
        match self.supervisor() {
            // If the actor is gone, it has failed itself, and the restart covers this failure too.
            Some(actor) => drop(actor.send_message(PartitionMsg::Fail(why))),
            None => tracing::error!(partition = %self.id(), why, "partition failed while its actor was not running"),
        }
    }
}
