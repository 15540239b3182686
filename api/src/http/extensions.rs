//! What the server and the WebSocket routes tell each other in the extensions of a request or response.

use super::problem::Problem;
use std::{net::IpAddr, time::Duration};

/// Where a request for a WebSocket comes from. Its route needs this, because a browser can read a rejection only in a frame.
#[derive(Debug, Clone)]
pub(crate) struct Remote {
    pub(crate) address: IpAddr,
    /// The rejection, if the address sends too many requests or admission has rejected the handshake.
    pub(crate) limited: Option<Problem>,
}

/// A request extension: how long the connection may have waited before its first request was read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Queued(pub(crate) Duration);

/// A request extension: it has arrived on `http.ops_listen`, which only operators can reach.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FromOpsListener;

/// Why a browser was rejected, for the log. The response itself says only that the protocols are switched.
#[derive(Debug, Clone)]
pub(crate) struct RejectedInFrame(pub(crate) Problem);
