//! Carries a client's session as the stream of a gateway. Its lease is in every partition, whichever the user is in.

use super::workload::{Server, Workload};
use rollcall_api::service::{
    ConnectRequest, ConnectedGateway, Connection, GatewayRequest, ServiceError, StreamRequest,
};
use rollcall_presence::SessionId;

/// What a client gets when it connects.
pub(super) struct Connected {
    pub(super) session: SessionId,
    pub(super) resumed: bool,
    pub(super) resume: Option<String>,
    pub(super) connection: Box<dyn Connection>,
    pub(super) gateway: Option<ConnectedGateway>,
}

pub(super) async fn connect(
    workload: &Workload,
    server: &Server,
    request: ConnectRequest,
) -> Result<Connected, ServiceError> {
    let (user, wanted) = (request.viewer.user, request.session.ok_or(ServiceError::Internal)?);
    let gateway = server
        .service()
        .connect_gateway(GatewayRequest { subject: user.clone(), name: None, resume: wanted.resume })
        .await?;
    let stream = StreamRequest {
        user,
        device: Some(wanted.device),
        activity: None,
        watch_contacts: request.watch_contacts,
        setting: false,
    };
    let (connection, is_new) = gateway.streams.clone().open(1, stream).await?;
    workload.count("streams");
    let commits = workload.commits();
    let session =
        commits.opened.keys().find(|id| id.gateway() == Some(gateway.gateway) && !commits.ended.contains_key(*id));
    let session = session.ok_or(ServiceError::UnknownSession)?.clone();
    Ok(Connected {
        session,
        resumed: !is_new,
        resume: Some(gateway.resume.clone()),
        connection,
        gateway: Some(gateway),
    })
}
