//! Makes sure that no response reaches a token that is revoked, or whose user is banned.
//!
//! The user's home decides. Nearly every call goes there anyway, and all that change anything do, so the node attaches the token of the
//! current task to those requests. If a handler has made none, the token is checked on its own before the response leaves.

use crate::{
    problem::{Code, Problem},
    service::PresenceService,
};
use rollcall_presence::{UserId, restrictions::UserToken};
use std::cell::{Cell, OnceCell};

struct TokenCheck {
    token: OnceCell<UserToken>,
    is_settled: Cell<bool>,
}

tokio::task_local! {
    static CURRENT: TokenCheck;
}

/// Runs `work` on behalf of `token`, or of the one that it passes to [`begin`].
pub(crate) fn scope<F: Future>(token: Option<UserToken>, work: F) -> impl Future<Output = F::Output> {
    let token = token.map_or_else(OnceCell::new, OnceCell::from);
    CURRENT.scope(TokenCheck { token, is_settled: Cell::new(false) }, work)
}

/// Names the token of the current request. `None` is one that is exempt.
pub(crate) fn begin(token: Option<UserToken>) {
    if let Some(token) = token {
        CURRENT.with(|check| {
            check.token.get_or_init(|| token);
        });
    }
}

/// The token that the current task serves, if it is one of `user`.
#[must_use]
pub fn token_of(user: &UserId) -> Option<UserToken> {
    CURRENT.try_with(|check| check.token.get().filter(|token| token.user == *user).cloned()).ok().flatten()
}

/// Records that the token of the current task has passed its check.
pub fn settle() {
    let _ = CURRENT.try_with(|check| check.is_settled.set(true)); // other tasks send no response
}

/// Checks the token, unless that is done. `failure` is the handler's error, which a denial replaces.
pub(crate) async fn finish(service: &dyn PresenceService, failure: Option<Code>) -> Result<(), Problem> {
    let unchecked = CURRENT.with(|check| check.token.get().filter(|_| !check.is_settled.replace(true)).cloned());
    match (unchecked, failure) {
        // A request that was shed must cause no more work.
        (None, _) | (_, Some(Code::Banned | Code::ClaimRejected | Code::RateLimited | Code::Unavailable)) => Ok(()),
        (Some(token), _) => Ok(service.check_token(token).await?),
    }
}
