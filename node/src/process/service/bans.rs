//! Bans and revoked tokens.

use super::NodeService;
use crate::{edge::reads::presences::Reads, wire::call};
use async_trait::async_trait;
use rollcall_api::service::{BanService, Caller, Page, ServiceError};
use rollcall_presence::{UnixMs, UserId, restrictions::UserToken};

#[async_trait]
impl BanService for NodeService {
    async fn banned_until(&self, user: &UserId) -> Result<Option<UnixMs>, ServiceError> {
        let call = || call::restrictions(vec![user.clone()]);
        let (all, _) = Reads::of(&self.node, &Caller::EXEMPT).request_fresh(user, call, |(_, stale)| *stale).await?;
        Ok(all.first().and_then(|restrictions| restrictions.at(self.node.clock.unix_ms()).banned_until))
    }

    async fn bans(&self, after: Option<UserId>, limit: usize) -> Result<Page<(UserId, UnixMs), UserId>, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.homes.bans(after, limit).await
    }

    async fn check_token(&self, token: UserToken) -> Result<(), ServiceError> {
        // The request reads nothing: it only carries the token.
        let user = token.user.clone();
        self.node.homes.request_as(&Caller::new(Some(token)), &user, call::restrictions(Vec::new())).await?;
        Ok(())
    }
}
