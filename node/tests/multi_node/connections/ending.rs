//! A session ends once, with the right reason, and only when its client is gone: with dead nodes, resumed sessions, forgotten connections
//! and homes that move.

use crate::{
    multi_node::{
        client::{Client, Services},
        stage::{PARTITIONS, Stage},
    },
    single_home::until,
};
use rollcall_api::service::{Caller, Disconnect, GoodbyeReason, prelude::*};
use rollcall_node::{
    admin::report::Report,
    base::limits::PAUSE_THRESHOLD_MS,
    home::partition::{HomePartition, Nodes},
    process::grace_pauses::ExchangePauses,
    time::clock::Clock,
    wire::{batch::HomeMessage, message::SessionSeen},
};
use rollcall_presence::{
    Device, EndCause, Intent, ListKind, MemberPhase, MemberState, Reason, SessionId, SessionSpec, UserId, partition_of,
    restrictions::RestrictionChange,
};
use std::{sync::atomic::Ordering, time::Duration};

async fn watched(stage: &Stage, at: usize) -> (UserId, Client) {
    let (alice, bob) = (Stage::user_at(0, 0), Stage::user_at(1, 0));
    stage.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let mut friend = Client::connect(stage, at, &bob).await;
    friend.watch(&[&alice]).await;
    (alice, friend)
}

/// Waits for `count` grace periods: each time, a user connects to a healthy node, leaves, and is shown offline.
async fn graces(stage: &Stage, count: usize) {
    let carol = Stage::user_at(0, 9);
    let mut watcher = Client::connect(stage, 0, &carol).await;
    for nth in 0..count {
        let passing = Stage::user_at(0, 10 + nth);
        stage.list(0, &passing, ListKind::Contacts, &[&carol], &[]).await;
        watcher.watch(&[&passing]).await;
        let online = Client::connect(stage, 0, &passing).await;
        watcher.until("a user came online", |c| c.sees(&passing, "status", "online")).await;
        drop(online);
        watcher.until("a grace has passed", |c| c.sees(&passing, "status", "offline")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_of_a_dead_node_end_once_after_their_grace_period() {
    let stage = Stage::new().await;
    let (alice, mut friend) = watched(&stage, 0).await;
    let online = Client::connect(&stage, 2, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    stage.nodes[2].assembled.stop();
    std::mem::forget(online); // its process is dead, so it cannot end the session
    stage.member(2, |member| member.state = MemberState::Down(MemberPhase::Staying));
    friend.until("offline", |c| c.sees(&alice, "status", "offline")).await;
    // A new home checks again, and finds no session to end.
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    stage.put(0, &alice, "still off").await;
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected, Reason::NodeLost, Reason::StatusSet]);
    assert_eq!(friend.offlines(), 1, "{:?}", friend.reported);
    drop(friend);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_session_resumed_on_another_node_survives_the_death_of_the_first() {
    let stage = Stage::new().await;
    let (alice, mut friend) = watched(&stage, 0).await;
    let first = Client::connect(&stage, 2, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    let second = first.resume(&stage, 1, &alice).await;
    assert!(second.welcome.resumed);
    assert_eq!(second.welcome.session, first.welcome.session);
    stage.nodes[2].assembled.stop();
    std::mem::forget(first);
    stage.member(2, |member| member.state = MemberState::Down(MemberPhase::Staying));
    graces(&stage, 3).await; // nothing must happen during this time
    stage.put(0, &alice, "alive").await;
    friend.until("the text", |c| c.sees(&alice, "text", "alive")).await;
    assert_eq!(friend.offlines(), 0, "{:?}", friend.reported);
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected, Reason::StatusSet]);
    drop((second, friend));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn an_older_connection_is_notified_that_it_was_replaced_on_another_node() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut first = Client::connect(&stage, 2, &alice).await;
    // The home moves in between. The new one knows the connection only from the node's announcement.
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    stage.until("announced", || stage.nodes.iter().all(|n| n.assembled.home_sync.is_settled())).await;
    let second = first.resume(&stage, 0, &alice).await;
    assert!(second.welcome.resumed);
    first.until("replaced", |c| c.goodbye == Some(GoodbyeReason::Replaced)).await;
    let Client { connection, .. } = first;
    connection.close(Disconnect::Lost { last_contact: 0, cause: None }).await;
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected]);
    drop(second);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_session_that_ended_while_its_node_was_out_of_reach_is_not_revived() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut online = Client::connect(&stage, 2, &alice).await;
    let names = [stage.nodes[0].instance.node.clone(), stage.nodes[2].instance.node.clone()];
    stage.net.cut(&names[0], &names[1]);
    stage.net.cut(&names[1], &names[0]);
    let session = online.welcome.session.clone().unwrap();
    let cause = EndCause::Closed;
    stage.write(0, &alice, Intent::EndSession { session, attachment: None, cause, last_contact: 0 }).await.unwrap();
    stage.net.heal_all();
    online.until("revoked", |c| c.goodbye == Some(GoodbyeReason::Revoked)).await;
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected, Reason::Disconnected]);
    drop(online);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_client_of_a_node_presumed_dead_must_reconnect_regardless_of_that_nodes_clocks() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut online = Client::connect(&stage, 2, &alice).await;
    let names = [stage.nodes[0].instance.node.clone(), stage.nodes[2].instance.node.clone()];
    stage.net.cut(&names[0], &names[1]);
    stage.net.cut(&names[1], &names[0]);
    let session = online.welcome.session.clone().unwrap();
    let cause = EndCause::NodeLost;
    stage.write(0, &alice, Intent::EndSession { session, attachment: None, cause, last_contact: 0 }).await.unwrap();
    // The node has not learned of its death when its links are back. By its own clocks it was never away.
    stage.net.heal_all();
    online.until("instructed to reconnect", |c| c.goodbye == Some(GoodbyeReason::Isolated)).await;
    drop(online);
    stage.end().await;
}

/// The goodbye for a session that ends while its node is cut off from the home, and perhaps declared dead.
async fn goodbye_after_cut(was_dead: bool, end: impl FnOnce(SessionId) -> Intent) -> GoodbyeReason {
    let (stage, alice) = (Stage::new().await, Stage::user_at(0, 0));
    let mut online = Client::connect(&stage, 2, &alice).await;
    stage.net.isolate(&stage.nodes[2].instance.node);
    stage.write(0, &alice, end(online.welcome.session.clone().unwrap())).await.unwrap();
    stage.put(0, &alice, "the user exists").await;
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    stage.nodes[2].links.deaths.store(was_dead.into(), Ordering::SeqCst);
    stage.net.heal_all();
    online.until("a goodbye", |c| c.goodbye.is_some()).await;
    drop(online.connection);
    stage.end().await;
    online.goodbye.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_new_home_knows_whether_a_session_was_revoked() {
    use GoodbyeReason::{Isolated, Revoked};
    let end = |cause| move |session| Intent::EndSession { session, attachment: None, cause, last_contact: 0 };
    assert_eq!(goodbye_after_cut(true, end(EndCause::Closed)).await, Revoked);
    assert_eq!(goodbye_after_cut(true, |_| Intent::Restrict(RestrictionChange::Ban(None))).await, Revoked);
    assert_eq!(goodbye_after_cut(true, |_| Intent::DeleteUser).await, Revoked);
    assert_eq!(goodbye_after_cut(false, end(EndCause::Expired)).await, Isolated);
}

#[tokio::test(start_paused = true)]
async fn a_goodbye_distinguishes_a_lost_session_from_a_revoked_one_after_any_node_failure() {
    let stage = Stage::new().await;
    let reported = async |nth, cause| {
        let alice = Stage::user_at(0, nth);
        let mut online = Client::connect(&stage, 2, &alice).await;
        // By its own clock the node was paused, as after a jump of the wall clock.
        stage.nodes[2].clock.missed_ms.fetch_add(2 * PAUSE_THRESHOLD_MS, Ordering::Relaxed);
        stage.nodes[2].assembled.home_sync.tick();
        let session = online.welcome.session.clone().unwrap();
        stage.write(0, &alice, Intent::EndSession { session, attachment: None, cause, last_contact: 0 }).await.unwrap();
        online.until("a goodbye", |c| c.goodbye.is_some()).await;
        online.goodbye.unwrap()
    };
    assert_eq!(reported(0, EndCause::Closed).await, GoodbyeReason::Revoked);
    assert_eq!(reported(1, EndCause::NodeLost).await, GoodbyeReason::Isolated);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_user_deleted_while_their_node_was_presumed_dead_is_not_instructed_to_reconnect() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut online = Client::connect(&stage, 2, &alice).await;
    let names = [stage.nodes[0].instance.node.clone(), stage.nodes[2].instance.node.clone()];
    stage.net.cut(&names[0], &names[1]);
    stage.net.cut(&names[1], &names[0]);
    stage.write(0, &alice, Intent::DeleteUser).await.unwrap();
    stage.nodes[2].links.deaths.store(1, Ordering::SeqCst);
    stage.net.heal_all();
    online.until("revoked", |c| c.goodbye == Some(GoodbyeReason::Revoked)).await;
    drop(online);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_session_unknown_to_its_live_node_ends_after_its_grace_period() {
    let stage = Stage::new().await;
    let (alice, mut friend) = watched(&stage, 0).await;
    // This is what a node leaves behind that forgot a connection without ending its session.
    let at = rollcall_presence::ConnectionRef { instance: stage.nodes[2].instance.clone(), number: 0 };
    let open = SessionSpec::WebSocket(
        SessionId::new("ghost").unwrap(),
        Device::new("web").unwrap(),
        rollcall_presence::Activity::Active,
        Some(at),
        None,
    )
    .into();
    stage.write(0, &alice, open).await.unwrap();
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    friend.until("offline", |c| c.sees(&alice, "status", "offline")).await;
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected, Reason::Expired]);
    drop(friend);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_home_does_not_end_sessions_that_a_live_node_has_not_announced_yet() {
    let stage = Stage::new().await;
    let (alice, mut friend) = watched(&stage, 0).await;
    let online = Client::connect(&stage, 2, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    let (one, two) = (stage.nodes[1].instance.node.clone(), stage.nodes[2].instance.node.clone());
    stage.net.cut(&one, &two);
    stage.net.cut(&two, &one);
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    graces(&stage, 3).await; // nothing must happen during this time
    stage.net.heal_all();
    stage.put(0, &alice, "alive").await;
    friend.until("the text", |c| c.sees(&alice, "text", "alive")).await;
    assert_eq!(friend.offlines(), 0, "{:?}", friend.reported);
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_handed_over_session_keeps_its_remaining_ttl_and_its_last_heartbeat_time() {
    let stage = Stage::with(|settings| {
        settings.presence.session_ttl_ms = 6_000;
        settings.presence.heartbeat_ms = 1_000;
    })
    .await;
    let (alice, mut friend) = watched(&stage, 0).await;
    let (bob, dave) = (Stage::user_at(1, 0), Stage::user_at(2, 0));
    stage.list(2, &dave, ListKind::Contacts, &[&bob], &[]).await;
    friend.watch(&[&dave]).await;
    stage.write(0, &alice, http(&SessionId::new("http").unwrap())).await.unwrap();
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    graces(&stage, 1).await;
    // His session begins after hers and before the leadership transfer. He must stay online longer, which he would not if her TTL began
    // again.
    stage.write(2, &dave, http(&SessionId::new("later").unwrap())).await.unwrap();
    friend.until("online", |c| c.sees(&dave, "status", "online")).await;
    graces(&stage, 1).await;
    let partition = partition_of(&alice, PARTITIONS);
    stage.lane(0).transfer_state(partition, &stage.nodes[1].instance.node).await;
    stage.make_home(partition, 1);
    assert_eq!(
        stage.nodes[1].service.sessions(&Caller::EXEMPT, &alice).await.unwrap().len(),
        1,
        "her time is not over"
    );
    friend.until("offline", |c| c.sees(&alice, "status", "offline")).await;
    assert!(friend.sees(&dave, "status", "online"), "with a fresh time to live she would outlast him");
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected, Reason::Expired]);
    drop(friend);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn replicas_know_the_last_heartbeat_time_of_each_session() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let open = http(&SessionId::new("http").unwrap());
    stage.write(0, &alice, open).await.unwrap();
    let session = SessionId::new("http").unwrap();
    let opened = stage.nodes[0].service.sessions(&Caller::EXEMPT, &alice).await.unwrap()[0].opened;
    let heard = async || stage.nodes[2].service.sessions(&Caller::EXEMPT, &alice).await.unwrap()[0].last_heartbeat;
    while heard().await <= opened {
        tokio::time::sleep(Duration::from_millis(1)).await;
        stage.nodes[2].service.heartbeat(&Caller::EXEMPT, &alice, &session, Default::default(), None).await.unwrap();
    }
    let last = heard().await;
    stage.nodes[0].assembled.node.homes.replicate_last_seen().await;
    let partition = partition_of(&alice, PARTITIONS);
    // Messages arrive in order, so once this request has a response, the times have arrived, too.
    stage.nodes[0]
        .assembled
        .node
        .homes
        .peers()
        .request(&stage.nodes[1].instance.node, &Report::default(), crate::multi_node::stage::DEADLINE)
        .await
        .unwrap();
    stage.make_home(partition, 1);
    stage.until("taken up", || stage.group_home(1, partition).leader_term().is_some()).await;
    assert_eq!(heard().await, last);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_report_of_last_seen_times_reaches_the_other_replicas() {
    let stage = Stage::new().await;
    let (user, session) = (Stage::user_at(0, 0), SessionId::new("http").unwrap());
    let (partition, at) = (partition_of(&user, PARTITIONS), 1_234);
    Nodes::replicate(&*stage.nodes[0].assembled.nodes, partition, vec![SessionSeen { user, session, at, ago_ms: 0 }]);
    for replica in [1, 2] {
        until("the report has arrived", async || stage.group_home(replica, partition).alive_until().await == at).await;
    }
    stage.end().await;
}

/// Waits until `home` knows when a session of `user` was last seen.
async fn until_seen(home: &HomePartition, user: &UserId) {
    let known = async {
        while !home.last_seen(true).await.concat().iter().any(|seen| seen.user == *user) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(crate::multi_node::stage::DEADLINE, known).await.unwrap();
}

fn http(session: &SessionId) -> Intent {
    SessionSpec::Http(session.clone(), Device::new("web").unwrap(), rollcall_presence::Activity::Active.into()).into()
}

#[tokio::test(start_paused = true)]
async fn a_liveness_signal_is_recorded_at_a_new_home_even_for_an_idle_user() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let online = Client::connect(&stage, 2, &alice).await;
    let partition = partition_of(&alice, PARTITIONS);
    stage.make_home(partition, 1);
    until_seen(stage.group_home(1, partition), &alice).await;
    assert_eq!(stage.group_home(1, partition).user_actors(), 0);
    let session = online.welcome.session.clone().unwrap();
    let opened = stage.nodes[2].service.sessions(&Caller::EXEMPT, &alice).await.unwrap()[0].last_heartbeat;
    stage.until("time has passed", || stage.nodes[2].clock.unix_ms() > opened).await;
    let at = stage.nodes[2].clock.unix_ms();
    stage.nodes[2].assembled.node.homes.send(&alice, HomeMessage::Touch { user: alice.clone(), session, at });
    // Messages arrive in order, so the liveness signal arrives before this request.
    assert_eq!(stage.nodes[2].service.sessions(&Caller::EXEMPT, &alice).await.unwrap()[0].last_heartbeat, at);
    drop(online);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_drops_the_last_heartbeat_time_of_an_ended_session() {
    let stage = Stage::new().await;
    let (alice, session) = (Stage::user_at(0, 0), SessionId::new("http").unwrap());
    let partition = partition_of(&alice, PARTITIONS);
    stage.write(0, &alice, http(&session)).await.unwrap();
    let at = u64::MAX / 2;
    let heard = SessionSeen { user: alice.clone(), session: session.clone(), at, ago_ms: 0 };
    stage.group_home(1, partition).merge_last_seen(vec![heard], false);
    let cause = EndCause::Closed;
    let end = Intent::EndSession { session: session.clone(), attachment: None, cause, last_contact: 0 };
    stage.write(0, &alice, end).await.unwrap();
    stage.write(0, &alice, http(&session)).await.unwrap();
    stage.make_home(partition, 1);
    stage.until("taken up", || stage.group_home(1, partition).leader_term().is_some()).await;
    stage.put(2, &alice, "here").await;
    until_seen(stage.group_home(1, partition), &alice).await;
    assert!(stage.nodes[2].service.sessions(&Caller::EXEMPT, &alice).await.unwrap()[0].last_heartbeat < at);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_is_not_drained_while_a_closing_connection_waits_for_its_session_to_end() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let Client { connection, .. } = Client::connect(&stage, 2, &alice).await;
    let sockets = &stage.nodes[2].assembled.node.registry;
    stage.no_home(partition_of(&alice, PARTITIONS));
    let closing = tokio::spawn(connection.close(Disconnect::Closed));
    stage.until("the connection is gone", || sockets.count() == 0).await;
    assert!(!sockets.have_all_ended() && !closing.is_finished(), "the session has not ended yet");
    stage.make_home(partition_of(&alice, PARTITIONS), 1);
    closing.await.unwrap();
    assert!(sockets.have_all_ended());
    assert_eq!(stage.reasons(0, &alice).await, [Reason::Connected, Reason::Disconnected]);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn the_actor_of_an_idle_user_stops_and_the_session_stays_open() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let home = stage.group_home(0, partition_of(&alice, PARTITIONS));
    let online = Client::connect(&stage, 2, &alice).await;
    stage.until("the actor rests", || home.user_actors() == 0).await;
    stage.put(1, &alice, "back at work").await;
    let sessions = stage.nodes[2].service.sessions(&Caller::EXEMPT, &alice).await.unwrap();
    assert_eq!(sessions.first().map(|live| &live.session), online.welcome.session.as_ref());
    drop(online);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_storm_of_six_minutes_loses_no_session_while_resumes_shrink_its_backlog() {
    storm_of_six_minutes(usize::MAX).await;
}

#[tokio::test(start_paused = true)]
async fn a_storm_that_outlasts_the_overload_loses_no_session_while_resumes_shrink_its_backlog() {
    storm_of_six_minutes(3).await;
}

/// A client resumes every 10 s. A node reports overload before each of the first `overloaded`.
async fn storm_of_six_minutes(overloaded: usize) {
    let (stage, mut waiting, mut resumed) =
        (Stage::with(|it| it.presence.grace_ms = 15_000).await, Vec::new(), Vec::new());
    // The home of the last user sees no progress of its own.
    for user in (0..36).map(|nth| Stage::user_at(0, nth)).chain([Stage::user_at(1, 0)]) {
        waiting.push((Client::connect(&stage, 2, &user).await.welcome.resume, user));
    }
    let (peers, overload) =
        (stage.nodes[2].assembled.node.homes.peers(), ExchangePauses { is_overloaded: true, with_past: false });
    for (resume, user) in waiting {
        for home in stage.nodes[..2].iter().filter(|_| resumed.len() < overloaded) {
            peers.request(&home.instance.node, &overload, Duration::from_secs(1)).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(10)).await; // the clock is paused
        let client = Client::try_connect(&stage, 2, &user, resume).await.unwrap();
        assert!(client.welcome.resumed, "after {} resumes", resumed.len());
        resumed.push(client);
    }
    drop(resumed);
    stage.end().await;
}
