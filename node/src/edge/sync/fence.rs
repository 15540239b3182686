//! Keeps a node that has missed a resume from undoing what the new connection did in rooms. The user's home knows which one is newest.

use crate::{
    base::limits::{GRACE_USERS_PER_REQUEST, SUPERSEDED_WAIT_MS},
    requests::connections::CheckSuperseded,
    routing::homes::Homes,
    wire::announcement::HeldSession,
};
use futures::future::join_all;
use rollcall_presence::UserId;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::timeout;

/// Those of `members` whose session has ended, or has a newer connection. If a home does not respond, its users are not among them.
pub(crate) async fn superseded<T: Copy>(homes: &Homes, members: Vec<(T, &UserId, &HeldSession)>) -> Vec<T> {
    let mut by_partition: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for member in members {
        by_partition.entry(homes.partition_of(member.1)).or_default().push(member);
    }
    let mut requests = Vec::new();
    for (partition, members) in by_partition {
        for page in members.chunks(GRACE_USERS_PER_REQUEST) {
            let (keys, sessions): (Vec<T>, _) =
                page.iter().map(|&(key, user, held)| (key, (user.clone(), held.clone()))).unzip();
            requests.push(async move {
                let request = homes.request_partition(partition, CheckSuperseded { sessions });
                let flags = timeout(Duration::from_millis(SUPERSEDED_WAIT_MS), request).await.ok()?.ok()?;
                Some(keys.into_iter().zip(flags))
            });
        }
    }
    let responses = join_all(requests).await.into_iter().flatten().flatten();
    responses.filter_map(|(key, is_superseded)| is_superseded.then_some(key)).collect()
}
