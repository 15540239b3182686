//! Users are listed by status over all homes, or not at all.

use super::{
    client::{Client, Services},
    stage::{PARTITIONS, Stage},
};
use rollcall_api::service::{Page, ServiceError, StatusQuery, prelude::*};
use rollcall_presence::{PartitionId, Status, UserId};
use std::collections::BTreeSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_are_not_listed_while_one_of_their_homes_is_unavailable() {
    let stage = Stage::new().await;
    let users: BTreeSet<UserId> = (0..3).flat_map(|at| (0..4).map(move |nth| Stage::user_at(at, nth))).collect();
    let mut online = Vec::new();
    for user in &users {
        online.push(Client::connect(&stage, 1, user).await);
    }
    let page = async |limit| {
        let wanted = StatusQuery { statuses: vec![Status::Online], limit, after: None };
        stage.service(2).users_by_status(wanted).await
    };
    let rejected = |page: Result<Page<_, _>, ServiceError>| matches!(page, Err(ServiceError::Unavailable { .. }));
    let all = page(100).await.unwrap();
    assert_eq!((all.items.into_iter().map(|p| p.user).collect::<BTreeSet<_>>(), all.next), (users, None));
    let last = PartitionId(PARTITIONS - 1);
    stage.no_home(last);
    assert!(rejected(page(100).await), "a replica may be behind, and omit a user");
    stage.make_home(last, 0);
    assert_eq!(page(100).await.unwrap().items.len(), 12);
    drop(online);
    stage.end().await;
}
