//! Makes sure that no response reaches a token that is revoked, or whose user is banned.
//!
//! The user's home decides. Nearly every call goes there anyway, and all that change anything do, so the node attaches the token of the
//! current task to those requests. If a handler has made none, the token is checked on its own before the response leaves.

use super::synced_claims::SyncedClaims;
use crate::{
    http::problem::{Code, Problem},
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

/// Runs `work` on behalf of `token`, or of the one that it passes to [`TokenChecker::begin`].
pub(crate) fn scope<F: Future>(token: Option<UserToken>, work: F) -> impl Future<Output = F::Output> {
    let token = token.map_or_else(OnceCell::new, OnceCell::from);
    CURRENT.scope(TokenCheck { token, is_settled: Cell::new(false) }, work)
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

/// Begins and completes the check of each request.
#[derive(Debug, Default)]
pub(crate) struct TokenChecker {
    /// The users who were denied recently. Their tokens are checked first, so that a stolen one cannot use up their rate limits.
    denied: SyncedClaims,
}

impl TokenChecker {
    /// Names the token of the current request. `None` is one that is exempt.
    pub(crate) async fn begin(&self, service: &dyn PresenceService, token: Option<UserToken>) -> Result<(), Problem> {
        let Some(token) = token else { return Ok(()) };
        let was_denied = self.denied.contains(&token.user, 0);
        CURRENT.with(|check| {
            check.token.get_or_init(|| token);
        });
        if was_denied { self.finish(service, None).await } else { Ok(()) }
    }

    /// Checks the token, unless that is done. `failure` is the handler's error, which a denial replaces.
    pub(crate) async fn finish(&self, service: &dyn PresenceService, failure: Option<Code>) -> Result<(), Problem> {
        let unchecked = CURRENT.with(|check| check.token.get().filter(|_| !check.is_settled.replace(true)).cloned());
        let Some(token) = unchecked else { return Ok(()) };
        let checked = match failure {
            // A request that was shed must cause no more work.
            Some(Code::Banned | Code::ClaimRejected | Code::RateLimited | Code::Unavailable) => Ok(()),
            _ => service.check_token(token.clone()).await.map_err(Problem::from),
        };
        if let Some(Code::Banned | Code::ClaimRejected) = checked.as_ref().err().map(|problem| problem.code).or(failure)
        {
            self.denied.insert(&token.user, 0, None);
        } else if failure.is_some() {
            return Ok(()); // a retry would not help an invalid request
        }
        checked
    }
}
