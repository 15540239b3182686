//! Long polling: the mailbox of a connection, and the requests that reach it through any node.

use super::error::{ServiceError, ServiceFuture};
use rollcall_presence::UserId;
use std::{
    task::{Context, Poll},
    time::Duration,
};

/// What a polling client has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Incoming {
    Frame(String),
    /// Its first request after a [ping](Mailbox::ping).
    Pong,
    /// It has closed the connection with this WebSocket close code.
    Close(u16),
}

/// The connection's end of a mailbox, which takes the place of a socket. Only one task may poll it. Dropping it ends the connection.
pub trait Mailbox: Send + Sync {
    /// The secret that gives the client access.
    fn id(&self) -> &str;

    /// Ready once the client has polled, and so has received the id.
    fn poll_started(&self, cx: &mut Context<'_>) -> Poll<()>;

    /// Ready once the client has closed the connection, even if frames are unread.
    fn poll_closed(&self, cx: &mut Context<'_>) -> Poll<()>;

    fn poll_incoming(&self, cx: &mut Context<'_>) -> Poll<Incoming>;

    /// Queues a frame. It is pending while the client has too much to acknowledge.
    fn poll_push(&self, cx: &mut Context<'_>, frame: &[u8]) -> Poll<()>;

    /// Makes the client's next request an [`Incoming::Pong`].
    fn ping(&self);

    /// Sends the client a close code after the queued frames.
    fn close(&self, code: u16);
}

/// What a poll returns.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PolledFrames {
    /// All frames after those that the poll has acknowledged, separated by commas.
    pub frames: Vec<u8>,
    /// The close code, if nothing follows them.
    pub close: Option<u16>,
}

/// The frames of a client, of which the first has the number `after + 1`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SentFrames {
    pub after: u64,
    pub frames: Vec<String>,
    /// The code with which the client closes the connection after them.
    pub close: Option<u16>,
}

/// The mailboxes of the cluster. A call returns `None` if the mailbox does not exist anymore. It fails with `Conflict` if its number does
/// not fit, and with `Unavailable` if the mailbox's node does not respond. Every call can be repeated.
pub trait PollService: Send + Sync {
    /// Whether this node accepts connections, and no node of the cluster has just stopped responding.
    fn is_healthy(&self) -> bool;

    /// Creates a mailbox on this node.
    ///
    /// # Errors
    /// `Unavailable` or `LimitExceeded`.
    fn open(&self, user: &UserId) -> Result<Box<dyn Mailbox>, ServiceError>;

    /// The user who has opened a mailbox.
    fn owner<'a>(&'a self, id: &'a str) -> ServiceFuture<'a, Option<UserId>>;

    /// Acknowledges the frames up to the number `after`, and waits for later ones.
    fn receive<'a>(&'a self, id: &'a str, after: u64, wait: Duration) -> ServiceFuture<'a, Option<PolledFrames>>;

    /// Waits until the frames are accepted, and after a close until the connection has ended. Returns the number of the last accepted one.
    fn send<'a>(&'a self, id: &'a str, sent: SentFrames, wait: Duration) -> ServiceFuture<'a, Option<u64>>;
}
