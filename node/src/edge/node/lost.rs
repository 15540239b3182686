//! Makes sure that homes know of lost connections, since only a home ends a session after its grace period.
//!
//! The first notice is a one-way message, which can be lost or reach a home that then fails. After a grace period the node repeats it until
//! a home responds. For a session that was resumed, that writes nothing. Both name the cause, so that it outlasts a failover.

use super::mass_drops::MassDrops;
use crate::{
    base::limits::ENTRIES_PER_PAGE,
    requests::connections::ReportLost,
    routing::homes::Homes,
    time::clock::Clock,
    wire::{batch::HomeMessage, grace::LostConnection},
};
use parking_lot::Mutex;
use rollcall_cluster::spawn_boxed;
use rollcall_presence::Cause;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// The connections that were lost within the last grace period.
pub(crate) struct LostConnections {
    clock: Arc<dyn Clock>,
    homes: Arc<Homes>,
    grace_ms: u64,
    /// Each with the time of its loss by the monotonic clock, oldest first.
    lost: Mutex<VecDeque<(u64, LostConnection, Option<Cause>)>>,
    pub(crate) mass_drops: Mutex<MassDrops>,
}

impl LostConnections {
    pub(crate) fn new(clock: Arc<dyn Clock>, homes: Arc<Homes>, grace_ms: u64) -> Self {
        Self { clock, homes, grace_ms, lost: Mutex::default(), mass_drops: Mutex::default() }
    }

    /// Remembers a connection for the repeated notice. Returns the first one.
    pub(crate) fn record(&self, connection: LostConnection, cause: Option<Cause>) -> HomeMessage {
        self.lost.lock().push_back((self.clock.monotonic_ms(), connection.clone(), cause));
        HomeMessage::Disconnect { user: connection.user, at: connection.at, cause }
    }

    /// Reports the connections that were lost a grace period ago. Call it on every tick.
    pub(crate) fn report_due(&self) {
        let (now, mut due) = (self.clock.monotonic_ms(), BTreeMap::<_, Vec<_>>::new());
        while let Some((_, lost, cause)) = self.lost.lock().pop_front_if(|(since, ..)| *since + self.grace_ms <= now) {
            due.entry((self.homes.partition_of(&lost.user), cause)).or_default().push(lost);
        }
        for ((partition, cause), lost) in due {
            for connections in lost.chunks(ENTRIES_PER_PAGE).map(<[_]>::to_vec) {
                let request = ReportLost { cause, connections };
                spawn_boxed(self.homes.clone().request_until_served(partition, request));
            }
        }
    }
}
