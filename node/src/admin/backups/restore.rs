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
use rollcall_api::service::{RestoreCounts, RestoreOptions, ServiceError};
use rollcall_cluster::backup::{Item, Wrapper};
use rollcall_presence::{
    CommandReply, EventReport, Intent, RequestKey, RestoreOutcome, RestorePart, RestoreTerms, UnixMs, UserId,
    deletion::DeletionMark,
    limits::RESTORED_AHEAD_MAX_MS,
    restored::SKIPPED_USERS_NAMED_MAX,
    restrictions::{RestrictionChange, Restrictions},
    ring::UserDigest,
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
    options: RestoreOptions,
    key: Option<&RequestKey>,
) -> Result<RestoreCounts, ServiceError> {
    let RestoreOptions { overwrite, revives, taken_at } = options;
    let Items { users, marks } = parse(body, overwrite, node.clock.unix_ms()).map_err(ServiceError::Malformed)?;
    if !users.is_empty() {
        node.homes.peers().links().report(EventReport::Restoring { overwrite }).await;
    }
    node.homes.restore_deletions(marks).await?;
    let tasks = users.into_iter().enumerate().map(|(position, restored)| async move {
        let (user, latest) = (restored.user.clone(), restored.parts.iter().map(RestorePart::latest).max());
        let terms =
            RestoreTerms { taken_at: taken_at.or(latest).unwrap_or(0), revives, groups_max: node.limits.groups };
        restore_user(&node.homes, restored, terms, key).await.map(|outcome| (position, (user, outcome)))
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
        let Some(outcome) = outcome else { continue };
        *if outcome.is_applied() { &mut counts.restored } else { &mut counts.left_alone } += 1;
        match outcome {
            RestoreOutcome::Accepted => {}
            RestoreOutcome::Merged => counts.merged += 1,
            RestoreOutcome::MergedOverLimit => {
                counts.merged += 1;
                counts.over_limit += 1;
                counts.over_limit_users.push(user);
            }
            RestoreOutcome::RestoredEarlier => counts.restored_earlier += 1,
            RestoreOutcome::Deleted => counts.deleted += 1,
            RestoreOutcome::Skipped => counts.skipped_users.push(user),
        }
    }
    counts.skipped_users.truncate(SKIPPED_USERS_NAMED_MAX);
    counts.over_limit_users.truncate(SKIPPED_USERS_NAMED_MAX);
    counts
}

#[derive(Default)]
struct Items {
    users: Vec<RestoredUser>,
    marks: Vec<(UserDigest, DeletionMark)>,
}

struct RestoredUser {
    user: UserId,
    parts: Vec<RestorePart>,
    restrictions: Option<Restrictions>,
}

/// The items in the request, or the reason why the request is wrong.
fn parse(mut body: &[u8], overwrite: bool, now: UnixMs) -> Result<Items, String> {
    if let Some(Wrapper { description, command }) = Wrapper::detect(body) {
        return Err(format!("the data is {description}: run `{command} FILE | rollcall restore -`"));
    }
    let Items { mut users, mut marks } = Items::default();
    while !body.is_empty() {
        let (len, item) =
            Item::split_off(body).map_err(|e| e.to_string())?.ok_or("the last backup item is truncated")?;
        body = &body[len..];
        if let Item::Deletion(user, mark) = item {
            if mark.issued_before.max(Some(mark.deleted_at)) > Some(now + RESTORED_AHEAD_MAX_MS) {
                // A wrong clock must not lock an id out for good, nor keep the backup from being restored.
                let issued_before = mark.issued_before.map(|_| now);
                marks.push((user, DeletionMark { deleted_at: mark.deleted_at.min(now), issued_before }));
            } else {
                marks.push((user, mark));
            }
            continue;
        }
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
    Ok(Items { users, marks })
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
    terms: RestoreTerms,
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
        let contacts = Vec::from_iter(part.contacts.iter().map(|(other, _)| other.clone()));
        let intent = Intent::Restore(Box::new(part), Some(terms));
        let written = homes.request(&user, Write { user: user.clone(), intent, key }).await;
        match written {
            Ok(CommandReply::Restored(outcome)) => {
                done = is_last.then_some(outcome);
                if outcome == RestoreOutcome::Deleted {
                    // The log has the user's data again, and the backup has the user among the contacts of others.
                    homes.request(&user, Write { user: user.clone(), intent: Intent::DropRemains, key: None }).await?;
                    homes.remove_deleted_contact(&user, contacts, Some(terms.taken_at)).await?;
                }
            }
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
