//! Makes sure that no response reaches a token that is revoked, or whose user is banned.
//!
//! The user's home decides. Nearly every call goes there anyway, and all that change anything do, so the node attaches the token of the
//! [`Caller`] to those requests. If a handler has made none, the token is checked on its own before the response leaves.

use super::synced_claims::SyncedClaims;
use crate::{
    http::problem::{Code, Problem},
    service::{BanService, Caller, ServiceError},
};
use http::Extensions;
use rollcall_presence::restrictions::UserToken;

/// The caller that the router has attached to a request.
pub(crate) fn caller_of(extensions: &Extensions) -> Result<Caller, ServiceError> {
    extensions.get().cloned().ok_or(ServiceError::Internal)
}

/// Begins and completes the check of each request.
#[derive(Debug, Default)]
pub(crate) struct TokenChecker {
    /// The users who were denied recently. Their tokens are checked first, so that a stolen one cannot use up their rate limits.
    denied: SyncedClaims,
}

impl TokenChecker {
    /// Sets the token of `caller`. `None` is one that is exempt.
    pub(crate) async fn begin(
        &self,
        service: &dyn BanService,
        caller: &Caller,
        token: Option<UserToken>,
    ) -> Result<(), Problem> {
        let Some(token) = token else { return Ok(()) };
        let was_denied = self.denied.contains(&token.user, 0);
        caller.authenticate(token);
        if was_denied { self.finish(service, caller, None).await } else { Ok(()) }
    }

    /// Checks the token, unless that is done. `failure` is the handler's error, which a denial replaces.
    pub(crate) async fn finish(
        &self,
        service: &dyn BanService,
        caller: &Caller,
        failure: Option<Code>,
    ) -> Result<(), Problem> {
        let Some(token) = caller.take_unchecked() else { return Ok(()) };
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
