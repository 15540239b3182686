//! Passes each control request of a peer to the handler of its [`Call`].

use super::{
    address_book::AddressBook,
    admission::Join,
    call::{Call, Caller},
    duplicates::DuplicateMonitor,
    health_probes::Probe,
    heartbeat::Heartbeat,
    identify::Identify,
    leader_client::LeaderClient,
    local_node::LocalNode,
    placement_writer::Propose,
    pressure_reports::PressureReport,
    survivor::{SurveyRequest, Survivor},
    verification::{Inquiry, Verifier},
};
use crate::{health::detector::Detector, replicas::proposer::ProposeError};
use parking_lot::Mutex;
use rollcall_presence::codec;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The parts that the handlers of calls work with.
pub(crate) struct ControlServer {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) client: Arc<LeaderClient>,
    pub(super) duplicates: Arc<DuplicateMonitor>,
    pub(super) survivor: Arc<Survivor>,
    pub(super) health: Arc<Mutex<Detector>>,
    pub(super) verifier: Arc<Verifier>,
    /// The setting `cluster.name`.
    pub(super) cluster_name: Option<String>,
    pub(super) request_permits: Semaphore,
}

impl ControlServer {
    /// The encoded reply; `None` if the request is malformed, or has none for this caller.
    pub(crate) async fn handle(&self, caller: Caller<'_>, request: &[u8]) -> Option<Vec<u8>> {
        // A tag that is used twice does not compile.
        #[deny(unreachable_patterns)]
        match *request.first()? {
            Identify::TAG => self.serve::<Identify>(caller, request).await,
            Join::TAG => self.serve::<Join>(caller, request).await,
            Heartbeat::TAG => self.serve::<Heartbeat>(caller, request).await,
            Propose::TAG => self.serve::<Propose>(caller, request).await,
            Probe::TAG => self.serve::<Probe>(caller, request).await,
            PressureReport::TAG => self.serve::<PressureReport>(caller, request).await,
            Inquiry::TAG => self.serve::<Inquiry>(caller, request).await,
            SurveyRequest::TAG => self.serve::<SurveyRequest>(caller, request).await,
            _ => None,
        }
    }

    async fn serve<C: Call>(&self, caller: Caller<'_>, request: &[u8]) -> Option<Vec<u8>> {
        Some(codec::encode(&C::decoded(request)?.handle(self, caller).await?))
    }

    /// Runs a handler that may wait, unless too many do so already.
    pub(super) async fn limited<T>(
        &self,
        handling: impl Future<Output = Result<T, ProposeError>>,
    ) -> Result<T, ProposeError> {
        let _permit = self.request_permits.try_acquire().map_err(|_| ProposeError::Busy)?;
        handling.await
    }
}
