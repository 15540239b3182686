//! A client that watches a user of another node gets every change, even if links break, batches are lost or homes move.

use crate::multi_node::{
    client::{Client, Services},
    links::Sent,
    stage::{PARTITIONS, Stage, batches, node_name},
};
use rollcall_api::service::GoodbyeReason;
use rollcall_cluster::Role;
use rollcall_node::{base::limits::COMPARE_INTERVAL_MS, home::raft_group::RaftGroup, wire::message::PeerMessage};
use rollcall_presence::{EndCause, Intent, ListKind, MemberPhase, MemberState, UserId, partition_of};
use std::{sync::atomic::Ordering, time::Duration};

/// A user whose home is node 0, and a friend whose home is node 1 and who will connect to node 2. Each is the other's contact.
async fn friends(stage: &Stage) -> (UserId, UserId) {
    let (alice, bob) = (Stage::user_at(0, 0), Stage::user_at(1, 0));
    stage.list(2, &alice, ListKind::Contacts, &[&bob], &[]).await;
    stage.list(2, &bob, ListKind::Contacts, &[&alice], &[]).await;
    (alice, bob)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_on_another_node_sees_changes_grants_and_revokes() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let online = Client::connect(&stage, 1, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.follow().await;
    assert!(friend.sees(&alice, "status", "online"), "{:?}", friend.held);
    stage.put(1, &alice, "hello").await;
    friend.until("the change", |c| c.sees(&alice, "text", "hello")).await;
    stage.list(0, &alice, ListKind::Blocks, &[&bob], &[]).await;
    friend.until("the subject's block", |c| c.sees(&alice, "version", 0)).await;
    stage.list(0, &alice, ListKind::Blocks, &[], &[&bob]).await;
    friend.until("the subject's grant", |c| c.sees(&alice, "text", "hello")).await;
    stage.list(0, &bob, ListKind::Blocks, &[&alice], &[]).await;
    friend.until("the viewer's own block", |c| c.sees(&alice, "version", 0)).await;
    stage.list(0, &bob, ListKind::Blocks, &[], &[&alice]).await;
    friend.until("seen again", |c| c.sees(&alice, "text", "hello")).await;
    let carol = Stage::user_at(2, 0);
    stage.list(0, &carol, ListKind::Contacts, &[&bob], &[]).await;
    stage.list(1, &bob, ListKind::Contacts, &[&carol], &[&alice]).await;
    friend.until("contacts that came and went", |c| c.held.contains_key(&carol) && !c.held.contains_key(&alice)).await;
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_is_one_batch_per_watching_node_regardless_of_the_number_of_watchers() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let online = Client::connect(&stage, 1, &alice).await;
    let mut friends = Vec::new();
    for nth in 0..20 {
        let bob = Stage::user_at(1, nth);
        stage.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
        let mut friend = Client::connect(&stage, nth % 3, &bob).await;
        friend.watch(&[&alice]).await;
        friends.push(friend);
    }
    let before = batches(&stage);
    for change in 0..10 {
        stage.put(1, &alice, &format!("change {change}")).await;
    }
    for friend in &mut friends {
        friend.until("the last change", |c| c.sees(&alice, "text", "change 9")).await;
    }
    let after = batches(&stage);
    for index in 0..3 {
        let name = node_name(index);
        assert_eq!(after[&name] - before.get(&name).copied().unwrap_or_default(), 10, "to {name}");
    }
    drop((online, friends));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_cut_heals_a_watcher_converges_to_the_state_of_the_home() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let dave = Stage::user_at(0, 1);
    stage.list(0, &dave, ListKind::Contacts, &[&bob], &[]).await;
    stage.put(0, &dave, "here").await;
    let online = (Client::connect(&stage, 0, &alice).await, Client::connect(&stage, 0, &dave).await);
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.follow().await;
    friend.watch(&[&dave]).await;
    assert!(friend.sees(&dave, "text", "here") && friend.sees(&alice, "status", "online"), "{:?}", friend.held);
    for (from, to) in [(0, 2), (2, 0)] {
        stage.net.cut(&node_name(from), &node_name(to));
    }
    // Node 2 cannot be notified of these changes: a new text, and that bob may no longer see dave.
    stage.put(0, &alice, "meanwhile").await;
    stage.list(0, &dave, ListKind::Contacts, &[], &[&bob]).await;
    friend.until("stale", |c| c.sees(&alice, "stale", true) && c.sees(&dave, "stale", true)).await;
    stage.net.heal_all();
    friend.until("the text", |c| c.sees(&alice, "text", "meanwhile") && c.sees(&alice, "stale", false)).await;
    friend.until("never seen", |c| c.sees(&dave, "version", 0) && c.sees(&dave, "stale", false)).await;
    assert_eq!(friend.offlines(), 0, "{:?}", friend.reported);
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watches_and_connections_are_announced_to_a_moved_home_and_no_user_appears_offline() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let online = Client::connect(&stage, 2, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.follow().await;
    for (round, home) in [1, 2, 0, 2].into_iter().enumerate() {
        stage.make_home(partition_of(&alice, PARTITIONS), home);
        stage.make_home(partition_of(&bob, PARTITIONS), (home + 1) % 3);
        let text = format!("round {round}");
        stage.put(1, &alice, &text).await;
        friend.until(&text, |c| c.sees(&alice, "text", text.as_str())).await;
        // Bob's new home must know that this connection follows his contacts.
        stage.until("announced", || stage.nodes.iter().all(|n| n.assembled.home_sync.is_settled())).await;
        let carol = Stage::user_at(2, round);
        stage.list(0, &bob, ListKind::Contacts, &[&carol], &[]).await;
        friend.until("the new contact", |c| c.held.contains_key(&carol)).await;
    }
    assert_eq!(friend.offlines(), 0, "{:?}", friend.reported);
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_notification_is_repaired_when_the_next_one_reveals_the_gap() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let dave = Stage::user_at(0, 0);
    let erin =
        (1..).map(|n| Stage::user_at(0, n)).find(|u| partition_of(u, PARTITIONS) == partition_of(&dave, PARTITIONS));
    let erin = erin.unwrap();
    stage.list(0, &erin, ListKind::Contacts, &[&bob], &[]).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.watch(&[&alice, &erin]).await;
    let online = Client::connect(&stage, 0, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    stage.net.lose_notifications(&node_name(0), &node_name(2), 1);
    stage.put(0, &alice, "lost").await;
    let also = Client::connect(&stage, 0, &erin).await;
    friend.until("what was lost", |c| c.sees(&alice, "text", "lost") && c.sees(&erin, "status", "online")).await;
    drop((online, also, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_that_missed_a_revocation_is_not_sent_later_changes() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.watch(&[&alice]).await;
    let online = Client::connect(&stage, 0, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    stage.net.lose_notifications(&node_name(0), &node_name(2), 1);
    stage.list(0, &alice, ListKind::Contacts, &[], &[&bob]).await;
    stage.put(0, &alice, "not for bob").await;
    friend.until("the never-seen user", |c| c.sees(&alice, "version", 0)).await;
    assert!(friend.reported.iter().all(|p| p["text"] != "not for bob"), "{:?}", friend.reported);
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_that_missed_a_revocation_is_not_sent_changes_fetched_for_other_watchers() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let carol = Stage::user_at(2, 0);
    stage.list(0, &alice, ListKind::Contacts, &[&carol], &[]).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.watch(&[&alice]).await;
    let online = Client::connect(&stage, 0, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    stage.net.cut(&node_name(0), &node_name(2));
    stage.net.cut(&node_name(2), &node_name(0));
    stage.list(0, &alice, ListKind::Contacts, &[], &[&bob]).await;
    stage.put(0, &alice, "not for bob").await;
    let mut other = Client::connect(&stage, 2, &carol).await;
    other.watch(&[&alice]).await;
    assert!(other.sees(&alice, "text", "not for bob"), "by way of the third node: {:?}", other.held);
    friend.until("the never-seen user", |c| c.sees(&alice, "version", 0)).await;
    stage.net.heal_all();
    assert!(friend.reported.iter().all(|p| p["text"] != "not for bob"), "{:?}", friend.reported);
    stage.put(0, &alice, "for carol").await;
    other.until("the next change", |c| c.sees(&alice, "text", "for carol")).await;
    drop((online, friend, other));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_last_notification_is_repaired_when_digests_are_compared() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.watch(&[&alice]).await;
    let online = Client::connect(&stage, 0, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    stage.net.lose_notifications(&node_name(0), &node_name(2), 1);
    stage.put(0, &alice, "lost").await;
    stage.nodes[2].assembled.home_sync.compare_soon();
    friend.until("what was lost", |c| c.sees(&alice, "text", "lost")).await;
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_is_notified_even_if_the_home_considers_its_node_down() {
    let stage = Stage::with(|settings| settings.presence.grace_ms = 60_000).await;
    let (alice, bob) = friends(&stage).await;
    let online = Client::connect(&stage, 0, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.watch(&[&alice]).await;
    // Node 2 is back and has announced everything, but the home has not learned yet that it is up.
    stage.member(2, |member| member.state = MemberState::Down(MemberPhase::Staying));
    stage.put(0, &alice, "meanwhile").await;
    friend.until("the text", |c| c.sees(&alice, "text", "meanwhile")).await;
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_home_that_loses_its_quorum_turns_stale_without_the_periodic_comparison() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let (partition, group) = (partition_of(&alice, PARTITIONS), stage.group(0, &alice));
    let set_quorum = |is| [&group.has_lease, &group.confirms].map(|flag| flag.store(is, Ordering::Relaxed));
    set_quorum(true);
    stage.make_home(partition, 0);
    stage.put(0, &alice, "here").await;
    let mut watchers = Vec::new();
    for node in [0, 2] {
        let (mut friend, sync) = (Client::connect(&stage, node, &bob).await, &stage.nodes[node].assembled.home_sync);
        friend.watch(&[&alice]).await;
        friend.until("fresh", |c| c.sees(&alice, "stale", false)).await;
        stage.until("the announcement", || sync.is_settled()).await;
        watchers.push(friend);
    }
    for stale in [true, false] {
        set_quorum(!stale);
        for friend in &mut watchers {
            let flagged = friend.until("a changed flag", |c| c.sees(&alice, "stale", stale));
            let deadline = Duration::from_millis(COMPARE_INTERVAL_MS / 2);
            tokio::time::timeout(deadline, flagged).await.expect("the flag waits for the periodic comparison");
        }
    }
    drop(watchers);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_home_does_not_redirect_a_node_without_a_replica() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let (partition, deposed) = (partition_of(&alice, PARTITIONS), stage.group(0, &alice));
    deposed.has_lease.store(true, Ordering::Relaxed);
    stage.make_home(partition, 0);
    stage.put(2, &alice, "here").await;

    stage.group(2, &alice).held.store(false, Ordering::Relaxed);
    stage.elect(partition, 1);
    let (role, expected) = (stage.group(2, &alice).role(), Role::Follower { leader: Some(node_name(1)) });
    stage.until("the new home is known", || *role.borrow() == expected).await;

    let sent = &stage.nodes[0].links.sent;
    sent.lock().unwrap().clear();
    deposed.confirms.store(false, Ordering::Relaxed);
    deposed.has_lease.store(false, Ordering::Relaxed);
    let is_lapse =
        |sent: &Sent| matches!(sent, Sent::Message(message) if **message == PeerMessage::LeaseLapsed(partition));
    let has_reported_twice = || {
        assert_eq!(*role.borrow(), expected);
        sent.lock().unwrap().iter().filter(|(to, sent)| *to == node_name(2) && is_lapse(sent)).count() >= 2
    };
    stage.until("two reports of the lapse", has_reported_twice).await;
    stage.put(2, &alice, "still served").await;
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_home_stops_repeating_its_term_once_its_lease_lapses() {
    let stage = Stage::with(|settings| settings.presence.grace_ms = 60_000).await;
    let alice = Stage::user_at(0, 0);
    let (partition, home) = (partition_of(&alice, PARTITIONS), stage.group(1, &alice));
    let sent = &stage.nodes[1].links.sent;
    let count = |is_wanted: &dyn Fn(&PeerMessage) -> bool| {
        let is_wanted = |sent: &Sent| matches!(sent, Sent::Message(message) if is_wanted(message));
        sent.lock().unwrap().iter().filter(|(to, sent)| *to == node_name(2) && is_wanted(sent)).count()
    };
    let terms =
        || count(&|message| matches!(message, PeerMessage::TermStarted { partition: p, .. } if *p == partition));
    let lapses = || count(&|message| *message == PeerMessage::LeaseLapsed(partition));

    // The other replicas know no leader, so the rooms keep waiting for their announcements.
    stage.no_home(partition);
    home.has_lease.store(true, Ordering::Relaxed);
    stage.elect(partition, 1);
    stage.until("the term is repeated", || terms() >= 2).await;

    home.has_lease.store(false, Ordering::Relaxed);
    stage.until("the lapse is reported", || lapses() >= 1).await;
    let before = terms();
    stage.until("two more reports", || lapses() >= 3).await;
    assert_eq!(terms(), before);
    stage.make_home(partition, 1);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_that_began_stale_is_fresh_once_the_home_can_confirm_its_lease() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    stage.put(0, &alice, "here").await;
    let online = Client::connect(&stage, 0, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    stage.group(0, &alice).confirms.store(false, Ordering::Relaxed);
    friend.watch(&[&alice]).await;
    assert!(friend.sees(&alice, "stale", true), "{:?}", friend.held);
    stage.group(0, &alice).confirms.store(true, Ordering::Relaxed);
    friend.until("fresh", |c| c.sees(&alice, "stale", false) && c.sees(&alice, "text", "here")).await;
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_is_stale_until_the_viewers_own_home_has_confirmed_its_blocks() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let online = Client::connect(&stage, 0, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    stage.group(1, &bob).confirms.store(false, Ordering::Relaxed);
    friend.watch(&[&alice]).await;
    assert!(friend.sees(&alice, "stale", true), "{:?}", friend.held);
    stage.group(1, &bob).confirms.store(true, Ordering::Relaxed);
    friend.until("fresh", |c| c.sees(&alice, "stale", false) && c.sees(&alice, "status", "online")).await;
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failure_to_follow_contacts_leaves_the_connection_unchanged() {
    let stage = Stage::new().await;
    let (alice, bob) = friends(&stage).await;
    let (carol, partition) = (Stage::user_at(2, 0), partition_of(&alice, PARTITIONS));
    let mut friend = Client::connect(&stage, 2, &bob).await;
    let hold = |held| (0..3).for_each(|at| stage.group(at, &alice).held.store(held, Ordering::Relaxed));
    stage.no_home(partition);
    hold(false);
    assert!(friend.connection.watch_contacts(Vec::new()).await.is_err(), "no node can report on alice");
    hold(true);
    stage.make_home(partition, 0);
    stage.until("announced", || stage.nodes.iter().all(|n| n.assembled.home_sync.is_settled())).await;
    // Its home still knows the session of this connection, which ignores contact changes.
    friend.watch(&[&bob]).await;
    stage.list(0, &bob, ListKind::Contacts, &[&carol], &[]).await;
    stage.put(0, &bob, "later").await;
    friend.until("what came after the new contact", |c| c.sees(&bob, "text", "later")).await;
    let watches_carol = || stage.nodes[2].assembled.node.registry.subjects().get(&carol).is_some();
    assert!(!watches_carol());
    assert!(
        friend.connection.watch_contacts(Vec::new()).await.is_ok() && watches_carol(),
        "the repeated request watches them"
    );
    let session = friend.welcome.session.clone().unwrap();
    let end = Intent::EndSession { session, attachment: None, cause: EndCause::Closed, last_contact: 0 };
    stage.write(0, &bob, end).await.unwrap();
    friend.until("the end", |c| c.goodbye == Some(GoodbyeReason::Revoked)).await;
    drop(friend);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn users_without_a_home_are_unconfirmed_whatever_is_claimed_and_are_sent_once_it_responds() {
    let (stage, bob) = (Stage::new().await, Stage::user_at(1, 0));
    let [friend, stranger, unknown] = [0, 1, 2].map(|nth| Stage::user_at(0, nth));
    stage.list(0, &friend, ListKind::Contacts, &[&bob], &[]).await;
    let online = (Client::connect(&stage, 0, &friend).await, Client::connect(&stage, 0, &stranger).await);
    let users = [friend, stranger, unknown];
    for claimed in [None, Some(0), Some(1), Some(1 << 52)] {
        let mut client = Client::connect(&stage, 2, &bob).await;
        users.iter().for_each(|user| stage.no_home(partition_of(user, PARTITIONS)));
        client
            .connection
            .watch(users.iter().chain([&bob]).map(|user| (user.clone(), claimed)).collect())
            .await
            .unwrap();
        assert_eq!(client.connection.take_unconfirmed(), users, "{claimed:?}");
        users.iter().for_each(|user| stage.make_home(partition_of(user, PARTITIONS), 0));
        client.until("all are confirmed", |c| users.iter().all(|user| c.sees(user, "stale", false))).await;
    }
    drop(online);
    stage.end().await;
}
