//! Nodes with real Raft groups that are killed, cut off and drained while clients watch.

use super::{
    client::{Client, Services},
    stage::{DEADLINE, node_name},
    whole_nodes::WholeNodes,
};
use rollcall_api::service::{Caller, GoodbyeReason, GroupScope, prelude::*};
use rollcall_presence::{ListKind, Reason};
use std::time::Duration;
use tokio::time::Instant;

/// Writes at node `at` until the write is acknowledged. Returns how long that took.
async fn put_again(real: &WholeNodes, at: usize, user: &rollcall_presence::UserId, text: &str) -> Duration {
    let began = Instant::now();
    let written = async {
        while real.write(at, user, super::client::status(text)).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE, written).await.unwrap();
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn after_a_node_is_killed_writes_resume_and_only_users_that_stay_away_go_offline_once() {
    let mut real = WholeNodes::new().await;
    let (alice, dave, bob) = (real.user_at(2, 0), real.user_at(2, 1), real.user_at(0, 0));
    for user in [&alice, &dave] {
        real.list(1, user, ListKind::Contacts, &[&bob], &[]).await;
    }
    let mut friend = Client::connect(&real, 0, &bob).await;
    friend.watch(&[&alice, &dave]).await;
    let (returns, stays_away) = (Client::connect(&real, 2, &alice).await, Client::connect(&real, 2, &dave).await);
    friend.until("both online", |c| c.sees(&alice, "status", "online") && c.sees(&dave, "status", "online")).await;
    real.kill(2).await;
    let took = put_again(&real, 1, &alice, "again").await;
    println!("written again after {took:?}");
    friend.until("the text", |c| c.sees(&alice, "text", "again")).await;
    let back = returns.resume(&real, 1, &alice).await;
    assert!(back.welcome.resumed);
    std::mem::forget((returns, stays_away)); // their process is dead
    friend.until("dave offline", |c| c.sees(&dave, "status", "offline")).await;
    real.put(0, &alice, "alive").await;
    friend.until("alice alive", |c| c.sees(&alice, "text", "alive")).await;
    assert_eq!(friend.offlines(), 1, "{:?}", friend.reported);
    assert_eq!(real.reasons(1, &dave).await, [Reason::Connected, Reason::NodeLost]);
    assert_eq!(real.reasons(1, &alice).await, [Reason::Connected, Reason::StatusSet, Reason::StatusSet]);
    drop((friend, back));
    real.end().await;
}

#[tokio::test(start_paused = true)]
async fn an_isolated_node_acknowledges_nothing_reports_stale_and_converges_once_it_is_back() {
    let real = WholeNodes::with_grace(15_000).await;
    let (alice, bob) = (real.user_at(2, 0), real.user_at(0, 0));
    real.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let online = Client::connect(&real, 0, &alice).await;
    let (mut inside, mut outside) = (Client::connect(&real, 2, &bob).await, Client::connect(&real, 1, &bob).await);
    inside.watch(&[&alice]).await;
    outside.watch(&[&alice]).await;
    assert!(inside.sees(&alice, "status", "online") && outside.sees(&alice, "status", "online"));
    real.cluster.network.isolate(&node_name(2));
    inside.until("stale", |c| c.sees(&alice, "stale", true)).await;
    assert!(real.write(2, &alice, super::client::status("never")).await.is_err(), "no majority, no acknowledgement");
    let viewer = rollcall_presence::Viewer { user: bob.clone(), service: false };
    let seen = real
        .service(2)
        .presences(&Caller::EXEMPT, &viewer, &GroupScope::All, std::slice::from_ref(&alice))
        .await
        .unwrap();
    assert!(seen[0].stale, "{seen:?}");
    put_again(&real, 1, &alice, "meanwhile").await;
    outside.until("the text", |c| c.sees(&alice, "text", "meanwhile")).await;
    real.cluster.network.heal_all();
    let healed = Instant::now();
    inside.until("the text", |c| c.sees(&alice, "text", "meanwhile") && c.sees(&alice, "stale", false)).await;
    assert!(healed.elapsed() < Duration::from_secs(10), "{:?}", healed.elapsed());
    assert_eq!(inside.offlines() + outside.offlines(), 0);
    drop((online, inside, outside));
    real.end().await;
}

#[tokio::test(start_paused = true)]
async fn draining_a_node_under_writes_is_invisible_to_clients_except_for_the_goodbye() {
    let real = WholeNodes::new().await;
    let (alice, bob) = (real.user_at(2, 0), real.user_at(0, 0));
    real.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let mut online = Client::connect(&real, 2, &alice).await;
    let mut friend = Client::connect(&real, 0, &bob).await;
    friend.watch(&[&alice]).await;
    real.service(0).drain(&node_name(2)).await.unwrap();
    let mut longest = Duration::ZERO;
    let mut writes = 0_u64;
    while real.cluster.led()[&node_name(2)] > 0 {
        writes += 1;
        longest = longest.max(put_again(&real, 1, &alice, &format!("write {writes}")).await);
    }
    println!("{writes} writes while leaderships moved, the longest took {longest:?}");
    assert!(longest < Duration::from_secs(1), "{longest:?}");
    online.until("drain", |c| c.goodbye == Some(GoodbyeReason::Drain)).await;
    let again = online.resume(&real, 1, &alice).await;
    assert!(again.welcome.resumed);
    real.put(1, &alice, "moved").await;
    friend.until("the text", |c| c.sees(&alice, "text", "moved")).await;
    assert_eq!(friend.offlines(), 0, "{:?}", friend.reported);
    drop((online, again, friend));
    real.end().await;
}

#[tokio::test(start_paused = true)]
async fn with_one_link_cut_no_connected_user_goes_offline_and_requests_are_relayed() {
    let real = WholeNodes::new().await;
    // The placement leader must reach all nodes. It declares a node dead if its leases do not arrive, even if other nodes still reach it.
    assert_eq!(real.cluster.get(2).placement_leader(), Some(node_name(0)));
    let (alice, bob) = (real.user_at(1, 0), real.user_at(0, 0));
    real.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let online = Client::connect(&real, 2, &alice).await; // her home is across the link that is cut
    let mut friends = Vec::new();
    for at in 0..3 {
        let mut friend = Client::connect(&real, at, &bob).await;
        friend.watch(&[&alice]).await;
        friends.push(friend);
    }
    for (round, cuts) in [&[(1, 2)][..], &[(2, 1)], &[(1, 2), (2, 1)]].into_iter().enumerate() {
        for (from, to) in cuts {
            real.cluster.network.cut(&node_name(*from), &node_name(*to));
        }
        // Longer than a grace period and a lease, so that a node would be declared dead by then.
        let until = Instant::now() + Duration::from_secs(9);
        let mut writes = 0_u32;
        while Instant::now() < until {
            let text = format!("round {round} write {writes}");
            let took = put_again(&real, 2, &alice, &text).await;
            assert!(took < Duration::from_secs(6), "{took:?}");
            writes += 1;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        real.cluster.network.heal_all();
        put_again(&real, 1, &alice, &format!("healed {round}")).await;
        let text = format!("healed {round}");
        for friend in &mut friends {
            friend.until(&text, |c| c.sees(&alice, "text", text.as_str()) && c.sees(&alice, "stale", false)).await;
            assert_eq!(friend.offlines(), 0, "{:?}", friend.reported);
        }
    }
    let reasons = real.reasons(1, &alice).await;
    assert!(reasons[1..].iter().all(|reason| *reason == Reason::StatusSet), "{reasons:?}");
    drop((online, friends));
    real.end().await;
}

#[tokio::test(start_paused = true)]
async fn clients_whose_sessions_ended_while_their_node_was_presumed_dead_must_reconnect() {
    let real = WholeNodes::new().await;
    let bob = real.user_at(0, 0);
    let mut inside = Client::connect(&real, 2, &bob).await;
    real.cluster.network.isolate(&node_name(2));
    let ended = async {
        while real.reasons(1, &bob).await != [Reason::Connected, Reason::NodeLost] {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(DEADLINE, ended).await.unwrap();
    real.cluster.network.heal_all();
    inside.until("goodbye", |c| c.goodbye == Some(GoodbyeReason::Isolated)).await;
    drop(inside);
    real.end().await;
}
