//! Verifies the new token of an open connection.

use crate::{
    auth::token::Identity,
    context::{api::Api, request::require_user_scope},
    http::problem::{Code, Problem},
    service::Caller,
};
use rollcall_presence::UserId;
use std::sync::Arc;

/// This may wait for a provider's keys. The token must be of the same user, and permit everything that the connection was opened for.
pub(super) async fn verify(api: Api, token: String, user: UserId, sees_all: bool) -> Result<Arc<Identity>, Problem> {
    let identity = api.options().keys.verify_or_fetch(&token).await?;
    require_user_scope(&identity)?;
    if identity.user != user || sees_all && !identity.service {
        return Err(Problem::new(
            Code::Forbidden,
            "the new token must be for the same user and keep the scope that this connection requires",
        ));
    }
    if let Some(token) = identity.user_token() {
        api.service().check_token(token).await?;
    }
    api.sync_claims(&Caller::new(identity.user_token()), &identity).await?;
    Ok(identity)
}
