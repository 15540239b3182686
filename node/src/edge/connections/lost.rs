//! Makes sure that homes know of lost connections, since only a home ends a session after its grace period.
//!
//! The first notice is a one-way message, which can be lost or reach a home that then fails. After a grace period the node repeats it until
//! a home responds. For a session that was resumed, that writes nothing.

use crate::{
    base::limits::{END_RETRY_MS, ENTRIES_PER_PAGE},
    edge::node::Node,
    wire::{
        call,
        grace::LostConnection,
        request::{HomeError, HomeRequest},
    },
};
use rollcall_presence::{PartitionId, Rejection};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

impl Node {
    pub(super) fn record_lost(&self, connection: LostConnection) {
        self.lost.lock().push_back((self.clock.monotonic_ms(), connection));
    }

    /// Reports the connections that were lost a grace period ago. Call it on every tick.
    pub(crate) fn report_lost_connections(self: &Arc<Self>) {
        let (now, mut due) = (self.clock.monotonic_ms(), BTreeMap::<_, Vec<_>>::new());
        while let Some((_, lost)) = self.lost.lock().pop_front_if(|(since, _)| *since + self.presence.grace_ms <= now) {
            due.entry(self.homes.partition_of(&lost.user)).or_default().push(lost);
        }
        for (partition, connections) in due {
            for page in connections.chunks(ENTRIES_PER_PAGE) {
                tokio::spawn(self.clone().request_until_served(partition, HomeRequest::Lost(page.to_vec())));
            }
        }
    }

    /// Repeats a request until a home has executed or rejected it.
    pub(crate) async fn request_until_served(self: Arc<Self>, partition: PartitionId, request: HomeRequest) {
        loop {
            match self.homes.request_partition(partition, call::any(request.clone())).await {
                // The home was in another term by then, and did nothing.
                Err(HomeError::Rejected(Rejection::Fenced { .. })) => {}
                Ok(_) | Err(HomeError::Rejected(_)) => return,
                Err(
                    HomeError::Busy
                    | HomeError::NoHome
                    | HomeError::OutcomeUnknown
                    | HomeError::Storage
                    | HomeError::Full,
                ) => {}
            }
            tokio::time::sleep(Duration::from_millis(END_RETRY_MS)).await;
        }
    }
}
