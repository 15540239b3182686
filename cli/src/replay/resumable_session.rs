//! A user's session across its connections: opening, resuming and ending it.
//!
//! Owns the resume token, and whether the contacts' presences are known. With `--through-faults`, each of these steps is retried
//! until its outcome is known or the deadline passes. Every unknown outcome is reported to the checker.

use super::{
    account::Disturbance,
    frames::{ask_for_newer, take_snapshot},
    judge::ConnectionId,
    patience::{Patience, connection_may_pass, touched_nothing},
    script::UserIx,
    stage::Stage,
    verdict::Fault,
};
use rollcall_client::{Socket, SocketError, SocketOptions, Status, Welcome};
use tokio::time::Instant;

/// The close code that ends a session. The server echoes it.
const NORMAL: u16 = 1_000;

/// A user with a session, which can outlive its connection.
#[derive(Debug)]
pub(crate) struct ResumableSession {
    pub(crate) user: UserIx,
    device: &'static str,
    resume: Option<String>,
    /// Whether no attempt since the last welcome can have replaced the resume token.
    certain: bool,
    /// Whether the contacts' presences are known from earlier connections.
    knows: bool,
    /// The last acknowledged version of the user's presence when the last connection ended.
    known: u64,
    node: Option<usize>,
}

impl ResumableSession {
    pub(crate) fn new(user: UserIx, device: &'static str) -> Self {
        Self { user, device, resume: None, certain: true, knows: false, known: 0, node: None }
    }

    /// Connects, and reads what is new about the contacts.
    pub(crate) async fn connect(&mut self, stage: &Stage) -> Result<(ConnectionId, Socket), SocketError> {
        let (mut patience, started) = (Patience::new(stage.through_faults()), Instant::now());
        let opening = self.resume.is_none();
        let mut repeated = false;
        loop {
            match self.try_connect(stage).await {
                Err(e) if connection_may_pass(&e) && patience.again().await => repeated = true,
                came => {
                    if opening && repeated && came.is_ok() {
                        stage.disruptions.opening_repeated(started.elapsed());
                    }
                    return came;
                }
            }
        }
    }

    /// Records that the connection ended without a close frame.
    pub(crate) fn lost(&mut self, stage: &Stage) {
        self.known = stage.judge().chain(self.user).latest();
    }

    /// Ends the session. Returns whether the server acknowledged the close, or a read shows that the user is offline.
    pub(crate) async fn close(&mut self, stage: &Stage, socket: Socket) -> bool {
        let (mut patience, started) = (Patience::new(stage.through_faults()), Instant::now());
        let (mut socket, mut repeated) = (Some(socket), false);
        loop {
            if let Some(socket) = socket.take() {
                let answered = socket.close().await;
                if !stage.through_faults() {
                    return answered.is_some();
                }
                // With any other code, the server had closed the connection first.
                if answered == Some(NORMAL) {
                    break;
                }
                self.lost(stage);
                stage.judge().disturb(self.user, Disturbance::Unknown, stage.now_us());
            }
            repeated = true;
            if !patience.again().await {
                return false;
            }
            if stage.read(self.user).await.is_ok_and(|shown| shown.status == Status::Offline && !shown.stale) {
                break;
            }
            socket = self.open(stage, false).await.ok();
        }
        if repeated {
            stage.disruptions.close_repeated(started.elapsed());
        }
        true
    }

    /// One attempt to connect and to read what is new about the contacts.
    async fn try_connect(&mut self, stage: &Stage) -> Result<(ConnectionId, Socket), SocketError> {
        // Transitions acknowledged from here on may be missing in the first snapshot.
        let arriving = (!self.knows).then(|| stage.judge().arriving(self.user));
        let mut socket = self.open(stage, !self.knows).await?;
        let taken = match arriving {
            Some(connection) => take_snapshot(stage, connection, &mut socket, 1).await.map(|()| connection),
            None => {
                let connection = stage.judge().resuming(self.user);
                match ask_for_newer(stage, connection, &mut socket).await {
                    Ok(frames) => take_snapshot(stage, connection, &mut socket, frames).await.map(|()| connection),
                    Err(e) => Err(e),
                }
            }
        };
        if taken.is_err() {
            self.lost(stage);
            stage.judge().disturb(self.user, Disturbance::Lost, stage.now_us());
        }
        let connection = taken?;
        self.knows = true;
        Ok((connection, socket))
    }

    /// One attempt to connect.
    async fn open(&mut self, stage: &Stage, contacts: bool) -> Result<Socket, SocketError> {
        let token = stage.token(self.user)?;
        let (node, server) = stage.node(self.node);
        self.node = Some(node);
        let (device, resume) = (Some(self.device), self.resume.as_deref());
        let options = SocketOptions { server, token: &token, device, contacts, session: true, resume };
        match Socket::open(&options).await {
            Ok((socket, welcome)) => {
                self.welcomed(stage, welcome);
                Ok(socket)
            }
            Err(e) => {
                if !touched_nothing(&e) {
                    self.certain = false;
                    stage.judge().disturb(self.user, Disturbance::Unknown, stage.now_us());
                }
                Err(e)
            }
        }
    }

    fn welcomed(&mut self, stage: &Stage, welcome: Welcome) {
        let user = self.user;
        let again = self.knows || self.resume.is_some();
        if again {
            stage.disruptions.took_up(welcome.resumed);
        }
        if again && !welcome.resumed {
            if !stage.through_faults() {
                stage.judge().report(Fault::Lost, || format!("user #{user}: the session was not resumed"));
            } else if self.certain {
                stage.judge().ended(user, self.known, stage.now_us());
                stage.judge().disturb(user, Disturbance::Lost, stage.now_us());
            } else {
                stage.judge().disturb(user, Disturbance::Unknown, stage.now_us());
            }
        }
        self.resume = welcome.resume;
        self.certain = true;
    }
}
