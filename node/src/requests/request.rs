//! What a request to a home is, and the checks that come before every handler.
//!
//! A request to a home on this node is a plain call. Only one to another node is encoded.

use crate::{home::partition::HomePartition, wire::error::HomeError};
use bincode::{Decode, Encode};
use futures::FutureExt as _;
use rollcall_presence::{RequestKey, restrictions::UserToken};
use std::sync::Arc;
use tokio::task::JoinSet;

/// A request to the home of a partition. A read of the store alone implements [`StoreRead`] instead.
pub trait HomeRequest: Clone + Send + Sync + 'static {
    type Reply: Encode + Decode<()> + Send;

    /// Whether a replica may respond without the home, through [`serve_stale`](Self::serve_stale).
    const MAY_BE_STALE: bool = false;
    /// Whether the reply is the first state of a watch, which replaces what the client knows.
    const BEGINS_WATCH: bool = false;

    /// Serves the request at the home.
    fn serve(self, home: &Arc<HomePartition>) -> impl Future<Output = Result<Self::Reply, HomeError>> + Send;

    /// The same on behalf of a token that has just passed its check.
    fn serve_for(
        self,
        home: &Arc<HomePartition>,
        _token: Option<&UserToken>,
    ) -> impl Future<Output = Result<Self::Reply, HomeError>> + Send {
        self.serve(home)
    }

    /// Serves it without waiting, or else returns `None`.
    fn serve_now(&self, _home: &HomePartition) -> Option<Result<Self::Reply, HomeError>> {
        None
    }

    /// Serves it from this node's replica while no home can be reached.
    fn serve_stale(&self, _home: &HomePartition) -> Result<Self::Reply, HomeError> {
        Err(HomeError::NoHome)
    }

    /// Whether the reply depends on `presence.visibility`.
    fn needs_visibility(&self) -> bool {
        false
    }

    /// Whether it can safely be executed twice.
    fn is_idempotent(&self) -> bool {
        true
    }

    /// Whether it changes what a client has stored.
    fn is_write(&self) -> bool {
        false
    }

    /// The idempotency key of a write.
    fn key_mut(&mut self) -> Option<&mut RequestKey> {
        None
    }

    /// Whether `reply` comes from a home without a lease, so that a successor is worth waiting for.
    fn is_unconfirmed(_reply: &Self::Reply) -> bool {
        false
    }

    /// Adjusts the reply of a home that has no link to this node.
    fn mark_relayed(_reply: &mut Self::Reply) {}
}

/// A short read of a partition's store. It runs in the caller's task, and needs no actor.
pub trait StoreRead: Clone + Send + Sync + 'static {
    type Reply: Encode + Decode<()> + Send;

    /// Whether a replica, or a home without a lease, may respond.
    const MAY_BE_STALE: bool = false;

    /// Reads the reply. It is `stale` unless a home has confirmed its lease.
    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError>;

    /// See [`HomeRequest::needs_visibility`].
    fn needs_visibility(&self) -> bool {
        false
    }

    /// See [`HomeRequest::is_unconfirmed`].
    fn is_unconfirmed(_reply: &Self::Reply) -> bool {
        false
    }
}

impl<R: StoreRead> HomeRequest for R {
    type Reply = <R as StoreRead>::Reply;

    const MAY_BE_STALE: bool = <R as StoreRead>::MAY_BE_STALE;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        match home.confirm_lease().await {
            Ok(()) => self.read(home, false),
            Err(_) => self.serve_stale(home),
        }
    }

    fn serve_now(&self, home: &HomePartition) -> Option<Result<Self::Reply, HomeError>> {
        home.group().is_confirmed().then(|| self.read(home, false))
    }

    fn serve_stale(&self, home: &HomePartition) -> Result<Self::Reply, HomeError> {
        if <R as StoreRead>::MAY_BE_STALE { self.read(home, true) } else { Err(HomeError::NoHome) }
    }

    fn needs_visibility(&self) -> bool {
        StoreRead::needs_visibility(self)
    }

    fn is_unconfirmed(reply: &Self::Reply) -> bool {
        <R as StoreRead>::is_unconfirmed(reply)
    }
}

/// Serves a request at the home, unless `token` is denied.
///
/// # Errors
/// [`HomeError`]. A write may still take effect only after `OutcomeUnknown`.
pub async fn serve<R: HomeRequest>(
    home: &Arc<HomePartition>,
    token: Option<&UserToken>,
    request: R,
) -> Result<R::Reply, HomeError> {
    if home.is_suspended() || lacks_visibility(home, &request) {
        return Err(HomeError::NoHome);
    }
    // A leader has applied every acknowledged ban. If it was replaced, the request itself fails or is marked as stale.
    check_token(home, token)?;
    request.serve_for(home, token).await
}

/// Serves a read immediately, if this node holds the lease. `None` for other requests, and where the lease must be confirmed first, or
/// the partition's actor must respond.
pub(crate) fn serve_now<R: HomeRequest>(
    home: &HomePartition,
    token: Option<&UserToken>,
    request: &R,
) -> Option<Result<R::Reply, HomeError>> {
    if home.is_suspended() || lacks_visibility(home, request) {
        return None;
    }
    request.serve_now(home).map(|reply| check_token(home, token).and(reply))
}

/// Serves a read from the local replica while no home can be reached. A replica can deny a token even if it cannot serve the request.
///
/// # Errors
/// `NoHome` for requests that must not be stale, and where there is no replica.
pub(crate) fn serve_stale<R: HomeRequest>(
    home: &HomePartition,
    token: Option<&UserToken>,
    request: &R,
) -> Result<R::Reply, HomeError> {
    check_token(home, token)?;
    if lacks_visibility(home, request) { Err(HomeError::NoHome) } else { request.serve_stale(home) }
}

fn check_token(home: &HomePartition, token: Option<&UserToken>) -> Result<(), HomeError> {
    token.map_or(Ok(()), |token| home.reads.check_token(token))
}

/// Whether `request` depends on a visibility that is not known yet. Guessing would leak a presence, or hide a public one.
fn lacks_visibility(home: &HomePartition, request: &impl HomeRequest) -> bool {
    request.needs_visibility() && !home.reads.knows_visibility()
}

/// Runs a long read in a task of its own, so that it does not hold up the link of the requesting node. The task ends with the request.
pub(super) async fn in_task<T: Send + 'static>(
    read: impl Future<Output = Result<T, HomeError>> + Send + 'static,
) -> Result<T, HomeError> {
    let mut reading = JoinSet::new();
    reading.spawn(read.boxed());
    reading.join_next().await.and_then(Result::ok).unwrap_or(Err(HomeError::NoHome))
}
