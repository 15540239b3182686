//! One connection with a session, for the clients that follow a script instead of performing random operations.

use super::workload::Server;
use rollcall_api::service::{
    ConnectRequest, Connection, Delivery, Disconnect, GoodbyeReason, GroupScope, NewSession, ServiceError,
};
use rollcall_presence::{Activity, Device, SessionId, UserId, Viewer, restrictions::UserToken};
use std::future::poll_fn;

pub(super) struct Socket {
    pub(super) server: Server,
    pub(super) session: SessionId,
    pub(super) resume: Option<String>,
    /// `None` only while it is closed or dropped.
    connection: Option<Box<dyn Connection>>,
}

impl Socket {
    /// Opens or resumes a session. The error is `None` if there is no server, or if it dies.
    pub(super) async fn open(
        server: Option<Server>,
        user: &UserId,
        token: Option<UserToken>,
        resume: Option<String>,
    ) -> Result<Self, Option<ServiceError>> {
        let server = server.ok_or(None)?;
        let request = ConnectRequest {
            token,
            viewer: Viewer { user: user.clone(), service: false },
            session: Some(NewSession::new(Device::unknown(), Activity::Active, resume)),
            group_scope: GroupScope::All,
            watch_contacts: false,
            setting: false,
        };
        let (welcome, connection) = server.call(server.service().connect(request)).await.ok_or(None)??;
        Ok(Self { server, session: welcome.session.ok_or(None)?, resume: welcome.resume, connection: Some(connection) })
    }

    pub(super) fn connection(&mut self) -> &mut dyn Connection {
        self.connection.as_deref_mut().unwrap_or_else(|| unreachable!("the socket is open"))
    }

    /// The next delivery, at the moment when the node decides on it, even during a pause. `None` if the node dies.
    pub(super) async fn next(&mut self) -> Option<Delivery> {
        let incarnation = self.server.incarnation.clone();
        tokio::select! {
            biased;
            () = incarnation.ended() => None,
            delivery = poll_fn(|cx| self.connection().poll_delivery(cx)) => Some(delivery),
        }
    }

    /// Waits until the node closes the connection. `None` if it dies.
    pub(super) async fn goodbye(&mut self) -> Option<GoodbyeReason> {
        loop {
            if let Delivery::Goodbye { reason, .. } = self.next().await? {
                return Some(reason);
            }
        }
    }

    /// Ends the session in the background.
    pub(super) fn close(mut self) {
        tokio::spawn(async move {
            self.server.incarnation.awake().await;
            if let Some(connection) = self.connection.take_if(|_| self.server.incarnation.is_alive()) {
                self.server.call(connection.close(Disconnect::Closed)).await;
            }
        });
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if !self.server.incarnation.is_alive() {
            // Dropping it would make the dead node try to end the session forever.
            std::mem::forget(self.connection.take());
        }
    }
}
