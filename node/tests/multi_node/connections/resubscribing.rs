//! A node subscribes again with a new home, and learns of everything that it has missed.

use crate::multi_node::{
    client::{Client, Services},
    stage::{PARTITIONS, Stage, node_name},
};
use rollcall_presence::{ListKind, PartitionId, UserId, Visibility, partition_of};
use std::sync::atomic::Ordering;

/// The partition of all users here. Node 0 is its first home, and the clients connect to node 2.
const PARTITION: PartitionId = PartitionId(0);

fn users<const N: usize>() -> [UserId; N] {
    let mut all = (0..).map(|nth| Stage::user_at(0, nth)).filter(|user| partition_of(user, PARTITIONS) == PARTITION);
    [(); N].map(|()| all.next().unwrap())
}

fn lose_batches(stage: &Stage) {
    stage.net.lose_notifications(&node_name(0), &node_name(2), 1_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_home_sends_the_updates_that_the_old_one_could_not() {
    let stage = Stage::new().await;
    let [bob, quiet, changing, revoking, granting, added] = users();
    for user in [&quiet, &changing, &revoking, &granting, &added] {
        stage.put(0, user, "before").await;
    }
    let _online = [
        Client::connect(&stage, 0, &changing).await,
        Client::connect(&stage, 0, &revoking).await,
        Client::connect(&stage, 0, &granting).await,
    ];
    for user in [&quiet, &changing, &revoking, &added] {
        stage.list(0, user, ListKind::Contacts, &[&bob], &[]).await;
    }
    stage.list(0, &bob, ListKind::Contacts, &[&quiet, &changing, &revoking, &granting], &[]).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.follow().await;

    lose_batches(&stage);
    stage.put(0, &changing, "missed").await;
    stage.list(0, &revoking, ListKind::Contacts, &[], &[&bob]).await;
    stage.put(0, &revoking, "not for bob").await;
    stage.list(0, &granting, ListKind::Contacts, &[&bob], &[]).await;
    stage.list(0, &bob, ListKind::Contacts, &[&added], &[]).await;
    stage.make_home(PARTITION, 1);

    friend.until("the missed change", |c| c.sees(&changing, "text", "missed")).await;
    friend.until("the revocation", |c| c.sees(&revoking, "version", 0)).await;
    friend.until("the grant", |c| c.sees(&granting, "text", "before")).await;
    friend.until("the new contact", |c| c.held.contains_key(&added)).await;
    assert!(friend.reported.iter().all(|p| p["text"] != "not for bob"), "{:?}", friend.reported);
    let _also = Client::connect(&stage, 1, &quiet).await;
    friend.until("a later change of a user who had not changed", |c| c.sees(&quiet, "status", "online")).await;
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stricter_visibility_applies_to_existing_watches() {
    let stage = Stage::with(|settings| settings.presence.visibility = Visibility::Everyone).await;
    let [alice, bob] = users();
    let _online = Client::connect(&stage, 0, &alice).await;
    let mut stranger = Client::connect(&stage, 2, &bob).await;
    stranger.watch(&[&alice]).await;
    assert!(stranger.sees(&alice, "status", "online"));
    stage.nodes[2].assembled.home_sync.set_visibility(Visibility::Contacts);
    stranger.until("the end of the permission", |c| c.sees(&alice, "version", 0)).await;
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_permission_from_a_home_without_a_lease_is_confirmed_although_no_list_has_changed() {
    let stage = Stage::new().await;
    let [alice, bob] = users();
    stage.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let _online = Client::connect(&stage, 0, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    stage.group(0, &alice).confirms.store(false, Ordering::Relaxed);
    friend.watch(&[&alice]).await;
    assert!(friend.sees(&alice, "stale", true), "{:?}", friend.held);
    stage.make_home(PARTITION, 1);
    friend.until("fresh", |c| c.sees(&alice, "stale", false)).await;
    stage.put(1, &alice, "later").await;
    friend.until("the next change", |c| c.sees(&alice, "text", "later")).await;
    stage.end().await;
}
