//! Bans and revoked tokens.

use super::{error::ServiceError, page::Page};
use async_trait::async_trait;
use rollcall_presence::{UnixMs, UserId, restrictions::UserToken};

/// Bans and revoked tokens.
#[async_trait]
pub trait BanService: Send + Sync {
    /// When the ban of a user ends, if there is one.
    async fn banned_until(&self, user: &UserId) -> Result<Option<UnixMs>, ServiceError>;

    /// One page of the banned users in byte order, each with the end of the ban. A page before the last may be short, or empty.
    async fn bans(&self, after: Option<UserId>, limit: usize) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError>;

    /// Fails with `Denied` if the token is revoked or its user is banned. Without the user's home, a replica decides.
    async fn check_token(&self, token: UserToken) -> Result<(), ServiceError>;
}
