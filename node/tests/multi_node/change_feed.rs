//! A reader of the change feed scans a partition at most once, however far it falls behind.

use super::{
    client::{Services, status},
    stage::{DEADLINE, PARTITIONS, Stage},
};
use crate::single_home::open;
use futures::{StreamExt as _, future::join_all};
use rollcall_api::{
    change_feed::{FeedPosition, FeedStart},
    service::{Caller, prelude::*},
};
use rollcall_node::base::limits::{CHANGES_KEPT, SUBJECTS_PER_REQUEST};
use rollcall_presence::{Intent, PartitionId, UserId, partition_of};
use std::collections::BTreeMap;

const PARTITION: PartitionId = PartitionId(0);
const BUSY_USERS: usize = 100;

/// Reads the feed on node 2 until it has delivered the partition's current revision. Returns the position there and each user's version.
async fn catch_up(stage: &Stage, from: FeedStart) -> (FeedPosition, BTreeMap<UserId, u64>) {
    let revision = stage.group_home(0, PARTITION).group().read(|view| view.ledger().revision).unwrap();
    let (mut feed, mut versions) = (stage.service(2).change_feed(from).await.unwrap(), BTreeMap::new());
    loop {
        let update = tokio::time::timeout(DEADLINE, feed.next()).await.unwrap().unwrap();
        versions.extend(update.presences.iter().map(|presence| (presence.user.clone(), presence.version)));
        if update.position.revisions[0] >= revision {
            return ((*update.position).clone(), versions);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_falls_behind_gets_the_changed_users_without_a_scan() {
    let stage = Stage::new().await;
    let users = (0..).map(|n| UserId::new(&format!("user{n}")).unwrap());
    let users: Vec<_> = users.filter(|user| partition_of(user, PARTITIONS) == PARTITION).take(BUSY_USERS + 2).collect();
    let (quiet, deleted, busy) = (&users[0], &users[1], &users[2..]);
    let write =
        async |user: &UserId, intent| stage.service(0).write(&Caller::EXEMPT, user, intent, None).await.unwrap();
    let scans = |at| stage.group_home(at, PARTITION).change_feed.full_scans();
    join_all(users.iter().map(|user| write(user, open()))).await;
    let (position, listed) = catch_up(&stage, FeedStart::Start).await;
    assert_eq!((listed.len(), scans(0)), (users.len(), 1));

    write(deleted, Intent::DeleteUser).await;
    for round in 0..=CHANGES_KEPT / BUSY_USERS {
        join_all(busy.iter().map(|user| write(user, status(&round.to_string())))).await;
    }
    let (_, changed) = catch_up(&stage, FeedStart::Position(position.clone())).await;
    assert_eq!(scans(0), 1, "the home remembers who has changed");
    assert!(!changed.contains_key(quiet) && changed[deleted] > listed[deleted]);

    stage.make_home(PARTITION, 1);
    let (_, scanned) = catch_up(&stage, FeedStart::Position(position)).await;
    assert_eq!((scanned, scans(1)), (changed, 1), "a new home finds the same changes in the store");
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletions_come_in_pages() {
    const PAGE: usize = SUBJECTS_PER_REQUEST;
    let stage = Stage::new().await;
    let (position, _) = catch_up(&stage, FeedStart::Now).await;
    let users = (0..).map(|n| UserId::new(&format!("user{n}")).unwrap());
    let users: Vec<_> = users.filter(|user| partition_of(user, PARTITIONS) == PARTITION).take(PAGE + 3).collect();
    let write =
        async |user: &UserId, intent| stage.service(0).write(&Caller::EXEMPT, user, intent, None).await.unwrap();
    for (users, intent) in [(&users[..], open()), (&users[1..], Intent::DeleteUser)] {
        for chunk in users.chunks(BUSY_USERS) {
            join_all(chunk.iter().map(|user| write(user, intent.clone()))).await;
        }
    }
    stage.make_home(PARTITION, 1);
    let mut feed = stage.service(2).change_feed(FeedStart::Position(position.clone())).await.unwrap();
    let (mut pages, mut revision) = (Vec::new(), position.revisions[0]);
    while revision == position.revisions[0] {
        let update = tokio::time::timeout(DEADLINE, feed.next()).await.unwrap().unwrap();
        pages.extend(Some(update.presences.len()).filter(|count| *count > 0));
        revision = update.position.revisions[0];
    }
    assert_eq!(pages, [PAGE, 3]);
    stage.end().await;
}
