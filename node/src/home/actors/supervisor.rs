//! Supervises the actors of all partitions. An actor that fails is restarted, and starts as if this node had just become the home.
//!
//! Relies on all nodes announcing their connections and watches to it again. Guarantees that a failure affects only its own partition.
//! After [`FAILURES_MAX`] failures within a minute, the partition stays stopped for a minute, has no home during that time, and a log
//! message says so.

use super::{failures::Failures, messages::SupervisorMsg, partition_actor::PartitionActor};
use crate::{
    base::limits::{FAILURES_MAX, TICK_MS},
    home::{nodes::Nodes, partition::HomePartition},
};
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use std::{sync::Arc, time::Duration};

/// The supervisor of the partitions' actors. Its arguments are the partitions, and the nodes that they send updates to.
pub struct Supervisor;

/// A partition under the supervisor.
pub struct Supervised {
    home: Arc<HomePartition>,
    nodes: Arc<dyn Nodes>,
    actor: Option<ActorId>,
    failures: Failures,
}

impl Actor for Supervisor {
    type Msg = SupervisorMsg;
    type State = Vec<Supervised>;
    type Arguments = (Vec<Arc<HomePartition>>, Arc<dyn Nodes>);

    async fn pre_start(
        &self,
        myself: ActorRef<SupervisorMsg>,
        (homes, nodes): Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        let mut partitions = Vec::with_capacity(homes.len());
        for home in homes {
            let mut partition = Supervised { home, nodes: nodes.clone(), actor: None, failures: Failures::default() };
            partition.start(&myself).await?;
            partitions.push(partition);
        }
        Ok(partitions)
    }

    async fn handle(
        &self,
        myself: ActorRef<SupervisorMsg>,
        SupervisorMsg::Resume(id): SupervisorMsg,
        partitions: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let Some(partition) = partitions.iter_mut().find(|partition| partition.home.id() == id) else { return Ok(()) };
        if !partition.failures.is_pause_over(partition.home.clock.monotonic_ms()) {
            partition.resume_later(&myself);
            return Ok(());
        }
        tracing::info!(partition = %id, "restarting the suspended partition");
        partition.home.set_suspended(false);
        if let Err(error) = partition.start(&myself).await {
            partition.restart(&myself, error.to_string()).await;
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
            && let Some(partition) = partitions.iter_mut().find(|partition| partition.actor == Some(actor.get_id()))
        {
            partition.restart(&myself, error.to_string()).await;
        }
        Ok(())
    }
}

impl Supervised {
    async fn start(&mut self, parent: &ActorRef<SupervisorMsg>) -> Result<(), SpawnErr> {
        let arguments = (self.home.clone(), self.nodes.clone());
        let (actor, _) = PartitionActor::spawn_linked(None, PartitionActor, arguments, parent.get_cell()).await?;
        self.actor = Some(actor.get_id());
        Ok(())
    }

    /// Starts another actor after a failure, unless it failed too often.
    async fn restart(&mut self, parent: &ActorRef<SupervisorMsg>, mut error: String) {
        let id = self.home.id();
        while self.failures.record_failure(self.home.clock.monotonic_ms()) {
            tracing::error!(partition = %id, %error, "partition actor failed; restarting it");
            match self.start(parent).await {
                Ok(()) => return,
                Err(next_error) => error = next_error.to_string(),
            }
        }
        self.home.set_suspended(true);
        // The nodes fail to announce to this term, and so mark the partition's presences as stale.
        if let Some(leader_term) = self.home.next_leader_term(self.nodes.this()) {
            self.nodes.term_started(id, &leader_term);
        }
        self.resume_later(parent);
        tracing::error!(
            partition = %id, %error,
            "partition actor failed {FAILURES_MAX} times within a minute; suspending the partition for one minute \
             (other partitions are not affected)"
        );
    }

    fn resume_later(&self, parent: &ActorRef<SupervisorMsg>) {
        let id = self.home.id();
        drop(parent.send_after(Duration::from_millis(TICK_MS), move || SupervisorMsg::Resume(id)));
    }
}
