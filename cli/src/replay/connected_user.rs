//! A connected user of a replay: the task that reads the socket until the player disconnects it.
//!
//! Owns the socket from the upgrade to the close. Through faults, a new socket replaces a lost one. Before the session is
//! closed, everything acknowledged must have been seen, or the wait for it must be over.

use super::{
    account::Disturbance, frames::take, judge::ConnectionId, patience::connection_may_pass,
    resumable_session::ResumableSession, stage::Stage, verdict::Fault,
};
use crate::client::Advise as _;
use rollcall_client::{Socket, SocketError, SocketEvent, Status};
use std::sync::Arc;
use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{Instant, timeout_at},
};

/// How a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leave {
    /// With close code 1000. The session ends.
    Close,
    /// Without a close frame. The session waits to be resumed.
    Vanish,
}

/// A connected user.
#[derive(Debug)]
pub(crate) struct ConnectedUser {
    leave: oneshot::Sender<Leave>,
    task: JoinHandle<ResumableSession>,
}

impl ConnectedUser {
    /// Connects `resumable_session`, for the first time or again, and reads what is new about the contacts.
    pub(crate) async fn connect(
        stage: &Arc<Stage>,
        mut resumable_session: ResumableSession,
    ) -> Result<Self, SocketError> {
        let (connection, socket) = resumable_session.connect(stage).await?;
        let (leave, order) = oneshot::channel();
        let task = tokio::spawn(run(stage.clone(), resumable_session, connection, socket, order));
        Ok(Self { leave, task })
    }

    /// Ends the connection. The returned session can connect again.
    pub(crate) async fn leave(self, how: Leave) -> Option<ResumableSession> {
        // Fails if the task has already ended. In that case it has reported the cause to the checker.
        let _ = self.leave.send(how);
        self.task.await.ok()
    }
}

/// Reads the socket until the order to leave arrives.
async fn run(
    stage: Arc<Stage>,
    mut resumable_session: ResumableSession,
    mut connection: ConnectionId,
    mut socket: Socket,
    mut order: oneshot::Receiver<Leave>,
) -> ResumableSession {
    loop {
        tokio::select! {
            biased;
            how = &mut order => {
                match how {
                    Ok(Leave::Close) => close(&stage, &mut resumable_session, connection, socket).await,
                    // Without a player, no one will resume the session, so it is enough to drop the socket.
                    Ok(Leave::Vanish) | Err(_) => {
                        stage.judge().left(connection, None);
                        resumable_session.lost(&stage);
                    }
                }
                return resumable_session;
            }
            event = socket.recv() => {
                if heard(&stage, connection, event) {
                    continue;
                }
                // An order to leave that arrives meanwhile is handled after the attempt.
                match recover(&stage, &mut resumable_session, connection).await {
                    Some(came) => (connection, socket) = came,
                    None => return resumable_session,
                }
            }
        }
    }
}

/// Reports an event to the checker. Returns whether the connection can still be used.
fn heard(stage: &Stage, connection: ConnectionId, event: SocketEvent) -> bool {
    let (fault, expected) = match event {
        SocketEvent::Ping => return true,
        SocketEvent::Text(text) => match take(stage, connection, &text, false) {
            Ok(_) => return true,
            Err(e) => (e.advised(), connection_may_pass(&e)),
        },
        SocketEvent::Over(code) => (format!("the connection closed unexpectedly, code {code:?}"), true),
    };
    if !(stage.through_faults() && expected) {
        stage.judge().report(Fault::Lost, || format!("user #{}: {fault}", connection.user));
    }
    false
}

/// Handles a connection that ended unexpectedly. With `--through-faults`, its user reconnects.
async fn recover(
    stage: &Stage,
    resumable_session: &mut ResumableSession,
    connection: ConnectionId,
) -> Option<(ConnectionId, Socket)> {
    stage.judge().left(connection, None);
    if !stage.through_faults() {
        return None;
    }
    let started = Instant::now();
    stage.disruptions.lost();
    resumable_session.lost(stage);
    stage.judge().disturb(connection.user, Disturbance::Lost, stage.now_us());
    let came = resumable_session.connect(stage).await;
    stage.disruptions.found(started.elapsed(), came.is_ok());
    if let Err(e) = &came {
        stage.judge().report(Fault::Lost, || format!("user #{} failed to reconnect: {}", connection.user, e.advised()));
    }
    came.ok()
}

/// Ends the session, once everything acknowledged so far has been seen.
async fn close(
    stage: &Stage,
    resumable_session: &mut ResumableSession,
    mut connection: ConnectionId,
    mut socket: Socket,
) {
    let due = stage.judge().due(connection);
    let mut deadline = Instant::now() + stage.sight_max();
    while !stage.judge().caught_up(connection, &due) {
        let Ok(event) = timeout_at(deadline, socket.recv()).await else { break };
        if heard(stage, connection, event) {
            continue;
        }
        if !stage.through_faults() {
            break;
        }
        let Some(came) = recover(stage, resumable_session, connection).await else { break };
        (connection, socket) = came;
        deadline = Instant::now() + stage.sight_max();
    }
    stage.judge().left(connection, Some(&due));
    stage.judge().begin(connection.user, Status::Offline, stage.now_us());
    if !resumable_session.close(stage, socket).await {
        stage
            .judge()
            .report(Fault::Lost, || format!("user #{}: the server did not acknowledge the close", connection.user));
    }
}
