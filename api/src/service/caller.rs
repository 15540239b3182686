//! The caller of the service, for the enforcement of bans and revocations.

use rollcall_presence::{UserId, restrictions::UserToken};
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

/// The token behind a call. Each request to the home of its user carries it, and the home checks it first.
///
/// Clones share their state, so the API learns that a check has taken place, in whichever task.
#[derive(Debug, Clone)]
pub struct Caller(Option<Arc<TokenCheck>>);

#[derive(Debug, Default)]
struct TokenCheck {
    token: OnceLock<UserToken>,
    is_done: AtomicBool,
}

impl Caller {
    /// A caller without a token to check: a service, an operator, or the node itself.
    pub const EXEMPT: Self = Self(None);

    /// The holder of `token`. Without one, the caller is exempt.
    #[must_use]
    pub fn new(token: Option<UserToken>) -> Self {
        Self(token.map(|token| Arc::new(TokenCheck { token: token.into(), is_done: false.into() })))
    }

    /// The sender of a request that has yet to be [authenticated](Self::authenticate).
    pub(crate) fn pending() -> Self {
        Self(Some(Arc::default()))
    }

    /// Sets the token of a [pending](Self::pending) caller.
    pub(crate) fn authenticate(&self, token: UserToken) {
        if let Some(check) = &self.0 {
            check.token.get_or_init(|| token);
        }
    }

    /// The token, if it belongs to `user`.
    pub fn token_of(&self, user: &UserId) -> Option<&UserToken> {
        self.0.as_ref()?.token.get().filter(|token| token.user == *user)
    }

    /// Records that the home has accepted the token.
    pub fn mark_checked(&self) {
        self.take_unchecked();
    }

    /// The token, if it still needs a check. It counts as checked afterward.
    pub(crate) fn take_unchecked(&self) -> Option<&UserToken> {
        let check = self.0.as_ref()?;
        check.token.get().filter(|_| !check.is_done.swap(true, Ordering::Relaxed))
    }
}
