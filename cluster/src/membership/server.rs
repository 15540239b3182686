//! Passes each control request of a peer to the handler of its [`Call`].

use super::{
    admission::{Join, JoinServer},
    call::{Call, Caller},
    health_probes::{Probe, ProbeServer},
    identify::{Identify, IdentityServer},
    leases::Heartbeat,
    pressure_reports::PressureReport,
    propose::Propose,
    survivor::{SurveyRequest, Survivor},
    verification::{Inquiry, Verifier},
};
use rollcall_presence::codec;
use std::sync::Arc;

/// The parts that the handlers of calls work with.
pub(crate) struct ControlServer {
    pub(super) identity: Arc<IdentityServer>,
    pub(super) joins: JoinServer,
    pub(super) probes: ProbeServer,
    pub(super) survivor: Arc<Survivor>,
    pub(super) verifier: Arc<Verifier>,
}

impl ControlServer {
    /// The encoded reply; `None` if the request is malformed, or has none for this caller.
    pub(crate) async fn handle(&self, caller: Caller<'_>, request: &[u8]) -> Option<Vec<u8>> {
        let leader = &self.joins.client.service;
        // A tag that is used twice does not compile.
        #[deny(unreachable_patterns)]
        match *request.first()? {
            Identify::TAG => serve::<Identify>(&self.identity, caller, request).await,
            Join::TAG => serve::<Join>(&self.joins, caller, request).await,
            Heartbeat::TAG => serve::<Heartbeat>(leader, caller, request).await,
            Propose::TAG => serve::<Propose>(leader, caller, request).await,
            Probe::TAG => serve::<Probe>(&self.probes, caller, request).await,
            PressureReport::TAG => serve::<PressureReport>(&leader.node, caller, request).await,
            Inquiry::TAG => serve::<Inquiry>(&self.verifier, caller, request).await,
            SurveyRequest::TAG => {
                let _permit = leader.request_permits.try_acquire().ok()?;
                serve::<SurveyRequest>(&self.survivor, caller, request).await
            }
            _ => None,
        }
    }
}

async fn serve<C: Call>(server: &C::Server, caller: Caller<'_>, request: &[u8]) -> Option<Vec<u8>> {
    Some(codec::encode(&C::decoded(request)?.handle(server, caller).await?))
}
