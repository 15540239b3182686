//! Lists a partition's users by the status that they are shown with, in byte order of their ids.

use crate::{
    base::limits::{BY_STATUS_SCAN_USERS, BY_STATUS_STEP_USERS, SUBJECTS_PER_REQUEST},
    home::replica::Replica,
    wire::request::{HomeError, HomeReply},
};
use rollcall_cluster::ReadError;
use rollcall_presence::{PublicPresence, Status, UserId};

/// At most `limit` users after `after` that are shown with one of `statuses`. Looks at a limited number of users.
///
/// # Errors
/// `NoHome` when the lease cannot be confirmed: a replica that is behind could leave someone out.
pub(super) async fn users_by_status(
    replica: &Replica,
    statuses: &[Status],
    mut after: Option<UserId>,
    limit: u32,
) -> Result<HomeReply, HomeError> {
    replica.confirm_lease().await?;
    let limit = (limit as usize).min(SUBJECTS_PER_REQUEST);
    let mut presences = Vec::new();
    for _ in 0..BY_STATUS_SCAN_USERS / BY_STATUS_STEP_USERS {
        let last = replica.group.read(|view| {
            // Every user with a session is among them.
            let users = view.live_users(after.as_ref(), BY_STATUS_STEP_USERS)?;
            for user in &users {
                let presence = view.record(user)?.map(|record| PublicPresence::of(user, &record));
                presences.extend(presence.filter(|presence| statuses.contains(&presence.status)));
                if presences.len() >= limit {
                    return Ok(Some(user.clone()));
                }
            }
            Ok::<_, ReadError>(users.into_iter().next_back())
        })??;
        if last.is_none() || presences.len() >= limit {
            return Ok(HomeReply::UsersByStatus { presences, last });
        }
        after = last;
        tokio::task::yield_now().await;
    }
    Ok(HomeReply::UsersByStatus { presences, last: after })
}
