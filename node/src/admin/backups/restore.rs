//! Restores users from a backup. Each part of a user is a write at the user's home. The parts of one user are written in order, different
//! users in parallel.
//!
//! Guarantees that nothing is written if anything in the request is wrong, and that repeating a request does no harm.

use crate::{
    base::limits::{RESTORE_CONCURRENCY, RETRY_AFTER_MS},
    edge::node::Node,
    requests::{change_feed::RaiseRevision, writes::Write},
    routing::homes::Homes,
    wire::error::HomeError,
};
use futures::{StreamExt, TryStreamExt, stream};
use rollcall_api::service::{RestoreCounts, ServiceError};
use rollcall_cluster::backup::{Item, Wrapper};
use rollcall_presence::{
    CommandReply, EventReport, Intent, RequestKey, RestoreOutcome, RestorePart, UnixMs, UserId,
    restored::SKIPPED_USERS_NAMED_MAX,
    restrictions::{RestrictionChange, Restrictions},
};
use std::collections::BTreeMap;

/// Restores the users in `body`, which contains items of a backup. A retry with the same `key` counts the users that an earlier
/// attempt has restored as restored.
///
/// # Errors
/// `Malformed` when anything is wrong; nothing was written then.
/// After `Unavailable` some users may be restored, and the request can safely be repeated.
pub(crate) async fn restore(
    node: &Node,
    body: &[u8],
    overwrite: bool,
    key: Option<&RequestKey>,
) -> Result<RestoreCounts, ServiceError> {
    let users = users(body, overwrite, node.clock.unix_ms()).map_err(ServiceError::Malformed)?;
    if !users.is_empty() {
        node.homes.peers().links().report(EventReport::Restoring { overwrite }).await;
    }
    let tasks = users.into_iter().enumerate().map(|(position, restored)| async move {
        let user = restored.user.clone();
        restore_user(&node.homes, restored, key).await.map(|outcome| (position, (user, outcome)))
    });
    let done: BTreeMap<_, _> = stream::iter(tasks).buffer_unordered(RESTORE_CONCURRENCY).try_collect().await?;
    let counts = count(done.into_values());
    // An earlier run may have been interrupted just here.
    if counts.restored + counts.restored_earlier > 0 {
        raise_revisions(&node.homes).await?;
    }
    Ok(counts)
}

/// Raises the partitions in which no user was restored, so that their new users get versions above those of a previous cluster too.
pub(crate) async fn raise_revisions(homes: &Homes) -> Result<(), ServiceError> {
    let low = Vec::from_iter(homes.partitions().iter().filter(|it| !it.change_feed.is_raised()).map(|it| Ok(it.id())));
    let raise = |id| async move { homes.request_partition(id, RaiseRevision { only_once: true }).await };
    stream::iter(low).try_for_each_concurrent(RESTORE_CONCURRENCY, raise).await.map_err(|_| ServiceError::Unavailable {
        why: "a partition leader did not respond, so its versions may be too low for open apps; it is safe to retry",
        after_ms: RETRY_AFTER_MS,
    })
}

fn count(outcomes: impl Iterator<Item = (UserId, Option<RestoreOutcome>)>) -> RestoreCounts {
    let mut counts = RestoreCounts::default();
    for (user, outcome) in outcomes {
        match outcome {
            Some(RestoreOutcome::Accepted) => counts.restored += 1,
            Some(RestoreOutcome::RestoredEarlier) => counts.restored_earlier += 1,
            Some(RestoreOutcome::Skipped) => counts.skipped_users.push(user),
            None => {}
        }
    }
    counts.left_alone = counts.restored_earlier + counts.skipped_users.len() as u64;
    counts.skipped_users.truncate(SKIPPED_USERS_NAMED_MAX);
    counts
}

struct RestoredUser {
    user: UserId,
    parts: Vec<RestorePart>,
    restrictions: Option<Restrictions>,
}

/// The users in the request, or the reason why the request is wrong.
fn users(mut body: &[u8], overwrite: bool, now: UnixMs) -> Result<Vec<RestoredUser>, String> {
    if let Some(Wrapper { description, command }) = Wrapper::detect(body) {
        return Err(format!("the data is {description}: run `{command} FILE | rollcall restore -`"));
    }
    let mut users: Vec<RestoredUser> = Vec::new();
    while !body.is_empty() {
        let (len, item) =
            Item::split_off(body).map_err(|e| e.to_string())?.ok_or("the last backup item is truncated")?;
        body = &body[len..];
        if let Item::Restrictions(user, restrictions) = item {
            users.push(RestoredUser { user, parts: Vec::new(), restrictions: Some(restrictions) });
            continue;
        }
        let Item::User { user, part } = item else {
            return Err("the body must contain only the user items of a backup".into());
        };
        if let Some(fault) = part.validation_error(now) {
            return Err(format!("{user}: {fault}"));
        }
        let metas = part.last.iter().flat_map(|kept| {
            let scheduled = kept.extension.scheduled.entries().iter().map(|entry| &entry.content.meta);
            kept.settings()
                .map(|setting| &setting.meta)
                .chain(scheduled)
                .chain(kept.profile.as_ref().map(|profile| &profile.meta))
        });
        if metas.into_iter().any(|meta| serde_json::from_str::<serde_json::Map<_, _>>(meta.as_json()).is_err()) {
            return Err(format!("{user}: `meta` is not a JSON object"));
        }
        let part = RestorePart { overwrite, ..part };
        match users.last_mut().filter(|last| last.user == user) {
            Some(last) => last.parts.push(part),
            None => users.push(RestoredUser { user, parts: vec![part], restrictions: None }),
        }
    }
    Ok(users)
}

/// A user has few stored responses, so only two parts get a key: the first must not begin again, and the last has the outcome. The others are ignored
/// when they are repeated.
fn key_of_part(key: &RequestKey, part: &RestorePart) -> Option<RequestKey> {
    // No client's key contains a space.
    let name = format!("{} {} {}", key.key, part.part, u8::from(part.overwrite));
    (part.part == 0 || part.last.is_some())
        .then(|| RequestKey { is_service: true, ..RequestKey::new(name, key.digest) })
}

/// Restores the parts of a user. Returns the result of the last part, if it is among them.
async fn restore_user(
    homes: &Homes,
    restored: RestoredUser,
    key: Option<&RequestKey>,
) -> Result<Option<RestoreOutcome>, ServiceError> {
    let RestoredUser { user, parts, restrictions } = restored;
    if let Some(restrictions) = restrictions {
        let intent = Intent::Restrict(RestrictionChange::Restore(restrictions));
        homes.request(&user, Write { user: user.clone(), intent, key: None }).await?;
    }
    let mut done = None;
    for part in parts {
        let is_last = part.last.is_some();
        let key = key.and_then(|key| key_of_part(key, &part));
        let intent = Intent::Restore(Box::new(part));
        let written = homes.request(&user, Write { user: user.clone(), intent, key }).await;
        match written {
            Ok(CommandReply::Restored(outcome)) => done = is_last.then_some(outcome),
            Ok(_) | Err(HomeError::OutcomeUnknown) => {
                let reason =
                    "a partition leader did not respond; some users may have been restored, and it is safe to retry";
                return Err(ServiceError::Unavailable { why: reason, after_ms: RETRY_AFTER_MS });
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(done)
}
