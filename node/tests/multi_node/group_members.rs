//! Group membership across homes: lost homes, tokens' claims, and groups that take many steps to read.

use super::{
    client::{Client, Services},
    stage::{PARTITIONS, Stage},
};
use rollcall_api::service::{Caller, GroupScope, ServiceError, StatusQuery, prelude::*};
use rollcall_node::base::limits::{GROUP_LEASE_MS, MEMBER_PAGE_SCAN_MAX, MEMBER_SCAN_STEP};
use rollcall_presence::{GroupId, Status, UserId, Viewer, groups::ActiveGroups, partition_of};
use std::sync::atomic::Ordering;

fn group(name: &str) -> GroupId {
    GroupId::new(name).unwrap()
}

fn is_unavailable<T>(result: &Result<T, ServiceError>) -> bool {
    matches!(result, Err(ServiceError::Unavailable { .. }))
}

fn wanted(status: Status) -> StatusQuery {
    StatusQuery { statuses: vec![status], limit: 100, after: None }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_about_groups_is_served_without_a_home() {
    let stage = Stage::new().await;
    let (service, acme, alice) = (stage.service(1), group("acme"), Stage::user_at(0, 0));
    let viewer = Viewer { user: alice.clone(), service: true };
    let rejected = async || {
        let results = tokio::join!(
            service.change_members(&acme, vec![alice.clone()], Vec::new()),
            service.delete_group(&acme),
            service.sync_groups(&Caller::EXEMPT, &alice, vec![acme.clone()], 1),
            async { service.group_size(&acme).await.map(drop) },
            async {
                service
                    .group_members(&Caller::EXEMPT, &viewer, &GroupScope::All, &acme, wanted(Status::Offline))
                    .await
                    .map(drop)
            },
            async { service.user_groups(&Caller::EXEMPT, &alice, &GroupScope::All, None, 1).await.map(drop) },
        );
        <[_; 6]>::from(results).map(|result| is_unavailable(&result))
    };
    assert_eq!(rejected().await, [false; 6]);
    let bob = Stage::user_at(0, 1);
    service.sync_groups(&Caller::EXEMPT, &bob, vec![acme.clone()], 1).await.unwrap();
    stage.no_home(partition_of(&bob, PARTITIONS));
    service.sync_groups(&Caller::EXEMPT, &bob, vec![acme.clone()], 2).await.unwrap(); // a replica shows that nothing changes
    let (change, size) =
        tokio::join!(service.sync_groups(&Caller::EXEMPT, &bob, Vec::new(), 2), service.group_size(&acme));
    assert!(is_unavailable(&change) && is_unavailable(&size), "{change:?} {size:?}");
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connected_user_can_follow_a_group_after_joining_it() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut client = Client::connect(&stage, 1, &alice).await;
    stage.service(1).change_members(&group("acme"), vec![alice], Vec::new()).await.unwrap();
    assert_eq!(client.connection.follow_group(group("acme")).await.unwrap().online, 1);
    drop(client);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_is_written_only_if_it_changes_the_list() {
    let stage = Stage::new().await;
    let (service, alice) = (stage.service(1), Stage::user_at(0, 0));
    let claims: [(&[&str], u64, u32); 5] =
        [(&[], 9, 0), (&["b", "a", "b"], 10, 1), (&["a", "b"], 11, 1), (&["c"], 9, 1), (&["a", "c"], 10, 2)];
    for (names, issued_at_s, writes) in claims {
        service
            .sync_groups(&Caller::EXEMPT, &alice, names.iter().map(|name| group(name)).collect(), issued_at_s)
            .await
            .unwrap();
        assert_eq!(stage.group(0, &alice).proposed.load(Ordering::Relaxed), writes, "{names:?}");
    }
    let groups = service.user_groups(&Caller::EXEMPT, &alice, &GroupScope::All, None, 9).await.unwrap().items;
    assert_eq!(Vec::from_iter(groups.into_iter().map(|(group, _)| group)), [group("a")]);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_group_that_takes_many_steps_is_counted_listed_and_deleted_completely() {
    let stage = Stage::new().await;
    let (service, acme, size) = (stage.service(2), group("acme"), MEMBER_PAGE_SCAN_MAX + 4 * MEMBER_SCAN_STEP);
    let users: Vec<_> = (0..size).map(|n| UserId::new(&format!("u{n:04}")).unwrap()).collect();
    service.change_members(&acme, users.clone(), Vec::new()).await.unwrap();
    let online: Vec<_> = users.iter().step_by(size / 20).cloned().collect();
    let mut clients = Vec::new();
    for user in &online {
        clients.push(Client::connect(&stage, 1, user).await);
    }
    let counted = service.group_size(&acme).await.unwrap();
    assert_eq!((counted.members, counted.online), (size as u64, 20));
    let viewer = Viewer { user: users[0].clone(), service: true };
    let first =
        service.group_members(&Caller::EXEMPT, &viewer, &GroupScope::All, &acme, wanted(Status::Online)).await.unwrap();
    assert!(first.next.is_some(), "the work for one page is limited");
    let second = service.group_members(
        &Caller::EXEMPT,
        &viewer,
        &GroupScope::All,
        &acme,
        StatusQuery { after: first.next, ..wanted(Status::Online) },
    );
    let second = second.await.unwrap();
    let mut listed: Vec<_> =
        first.presences.into_iter().chain(second.presences).map(|seen| seen.presence.user).collect();
    listed.sort_unstable();
    assert_eq!((listed, second.next), (online, None));
    // The scan of the live index does not reach the last member of a small group.
    let small = group("small");
    service.change_members(&small, vec![users[size - size / 20].clone(), users[1].clone()], Vec::new()).await.unwrap();
    service.delete_group(&acme).await.unwrap();
    let (acme, small) = (service.group_size(&acme).await.unwrap(), service.group_size(&small).await.unwrap());
    assert_eq!((acme.members, small.members, small.online), (0, 2, 1));
    drop(clients);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_active_claim_needs_a_write_only_to_join_a_group() {
    let stage = Stage::new().await;
    let (service, alice) = (stage.service(1), Stage::user_at(0, 0));
    let claim = |name, issued_at_s| {
        service.use_groups(
            &Caller::EXEMPT,
            &alice,
            ActiveGroups { groups: vec![group(name)], issued_at_s, keep_s: 86_400 },
        )
    };
    service.sync_groups(&Caller::EXEMPT, &alice, vec![group("a"), group("b")], 10).await.unwrap();
    claim("a", 11).await.unwrap();
    claim("c", 10).await.unwrap();
    for (name, issued_at_s) in [("c", 11), ("a", 12), ("c", 13)] {
        claim(name, issued_at_s).await.unwrap();
        assert_eq!(stage.group(0, &alice).proposed.load(Ordering::Relaxed), 2);
    }
    stage.no_home(partition_of(&alice, PARTITIONS));
    claim("c", 14).await.unwrap(); // a replica shows that nothing changes
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_watch_through_a_group_goes_on_while_the_viewers_node_announces_itself() {
    let stage = Stage::new().await;
    let (viewer, colleague) = (Stage::user_at(0, 0), Stage::user_at(1, 0));
    let members = vec![viewer.clone(), colleague.clone()];
    stage.service(2).change_members(&group("acme"), members, Vec::new()).await.unwrap();
    let (online, mut client) =
        (Client::connect(&stage, 1, &colleague).await, Client::connect(&stage, 2, &viewer).await);
    client.watch(&[&colleague]).await;
    stage.nodes[2].links.stalls_announcements.store(true, Ordering::SeqCst);
    stage.make_home(partition_of(&viewer, PARTITIONS), 1);
    tokio::time::sleep(std::time::Duration::from_millis(2 * GROUP_LEASE_MS)).await;
    stage.put(1, &colleague, "meanwhile").await;
    client.until("the change", |client| client.sees(&colleague, "text", "meanwhile")).await;
    drop((online, client));
    stage.end().await;
}
