//! Bans and revoked tokens.

use super::NodeService;
use crate::{edge::reads::presences::Reads, requests::bans::ReadRestrictions};
use rollcall_api::service::{BanService, Caller, Page, ServiceFuture};
use rollcall_presence::{UnixMs, UserId, restrictions::UserToken};

impl BanService for NodeService {
    fn banned_until<'a>(&'a self, user: &'a UserId) -> ServiceFuture<'a, Option<UnixMs>> {
        Box::pin(async move {
            let request = ReadRestrictions { users: vec![user.clone()] };
            let (all, _) =
                Reads::of(&self.node, &Caller::EXEMPT).request_fresh(user, request, |(_, stale)| *stale).await?;
            Ok(all.first().and_then(|restrictions| restrictions.at(self.node.clock.unix_ms()).banned_until))
        })
    }

    fn bans(&self, after: Option<UserId>, limit: usize) -> ServiceFuture<'_, Page<(UserId, UnixMs), UserId>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.homes.bans(after, limit).await
        })
    }

    fn check_token(&self, token: UserToken) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            // The request reads nothing: it only carries the token.
            let user = token.user.clone();
            self.node
                .homes
                .request_as(&Caller::new(Some(token)), &user, ReadRestrictions { users: Vec::new() })
                .await?;
            Ok(())
        })
    }
}
