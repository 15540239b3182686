//! Rosters and watches through a group, on a node that cannot reach the homes of the members.

use rollcall_tests::{Client, Cut, HttpCluster, Socket};
use serde_json::{Value, json};

const GROUP: &str = "acme";

/// An online user whose home is the node at `home`, as a client of that node.
async fn online_user(cluster: &HttpCluster, home: usize, stem: &str) -> Client {
    let mut number = 0;
    while cluster.home_of(home, &format!("{stem}-{number}")).await != home {
        number += 1;
    }
    let user = cluster.client(home, &format!("{stem}-{number}"), "user");
    user.open("web", "active").await;
    user
}

async fn join_group(cluster: &HttpCluster, home: usize, user: &Client) {
    let _ = cluster.admin(home).put_bare(&format!("/v1/groups/{GROUP}/members/{}", user.id)).await.must(204);
}

async fn member(cluster: &HttpCluster, home: usize, stem: &str) -> Client {
    let user = online_user(cluster, home, stem).await;
    join_group(cluster, home, &user).await;
    user
}

async fn follower(cluster: &HttpCluster, at: usize, viewer: &Client, watched: &Client) -> Socket {
    let mut socket = Socket::connect(&cluster.endpoints.address(at), &viewer.token, "session=false&watch=none").await;
    socket.watch(json!([watched.id])).await;
    socket.follow(GROUP).await;
    socket
}

async fn set_text(user: &Client, text: &str) -> Value {
    user.set_status(json!({"status": "dnd", "text": text})).await["presence"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_roster_survives_a_broken_link_and_turns_stale_on_an_isolated_node() {
    let cluster = HttpCluster::plan(3).start().await;
    let near = cluster.placement_leader(0).expect("a placement leader");
    let (far, at, names) = ((near + 1) % 3, (near + 2) % 3, cluster.names());
    let colleague = member(&cluster, far, "colleague").await;
    let (leaver, stayer) = (member(&cluster, far, "leaver").await, member(&cluster, near, "stayer").await);
    let mut of_leaver = follower(&cluster, at, &leaver, &colleague).await;
    let mut of_stayer = follower(&cluster, at, &stayer, &colleague).await;

    cluster.links.cut(&names[far], &names[at], Cut::Broken);
    let relayed = set_text(&colleague, "relayed").await;
    for socket in [&mut of_leaver, &mut of_stayer] {
        socket.until_roster(GROUP, |roster| *roster.of(&colleague.id) == relayed).await;
        socket.until_held(&colleague.id, |presence| *presence == relayed).await;
    }

    cluster.links.cut(&names[near], &names[at], Cut::Broken);
    for socket in [&mut of_leaver, &mut of_stayer] {
        socket.until_roster(GROUP, |roster| roster.presences.values().all(|presence| presence["stale"] == true)).await;
        assert_eq!(socket.roster(GROUP).online, 3, "no member is gone");
        socket.until_held(&colleague.id, |presence| presence["stale"] == true && presence["text"] == "relayed").await;
    }
    let _ = cluster.admin(near).delete(&format!("/v1/groups/{GROUP}/members/{}", leaver.id)).await.must(204);
    let secret = set_text(&colleague, "secret").await;

    cluster.links.heal();
    let mut is_unfollowed = false;
    while !is_unfollowed || of_leaver.version(&colleague.id) > 0 {
        let frame = of_leaver.frame().await;
        is_unfollowed |= frame["type"] == "unfollowed";
        assert!(!frame.to_string().contains("secret"), "{frame}");
    }
    let expected = [secret.clone(), stayer.sees("me").await];
    let frames = of_stayer.until_roster(GROUP, |roster| roster.presences.values().eq(&expected)).await;
    let mut gone = frames.iter().filter_map(|frame| frame["gone"].as_array()).flatten();
    assert!(gone.all(|user| *user == leaver.id), "{frames:?}");
    of_stayer.until_held(&colleague.id, |presence| *presence == secret).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watched_user_who_joins_a_first_group_is_shown_across_a_broken_link() {
    let cluster = HttpCluster::plan(3).start().await;
    let near = cluster.placement_leader(0).expect("a placement leader");
    let (far, at, names) = ((near + 1) % 3, (near + 2) % 3, cluster.names());
    let (newcomer, viewer) = (online_user(&cluster, far, "newcomer").await, member(&cluster, near, "viewer").await);
    let mut socket = follower(&cluster, at, &viewer, &newcomer).await;
    assert_eq!(socket.version(&newcomer.id), 0);

    cluster.links.cut(&names[far], &names[at], Cut::Broken);
    join_group(&cluster, far, &newcomer).await;
    socket.until_held(&newcomer.id, |presence| presence["status"] == "online").await;
    cluster.links.heal();
    cluster.stop().await;
}

/// Users with the names of their replicas, enough to cover every partition.
async fn located_users(cluster: &HttpCluster) -> Vec<(String, Vec<Value>)> {
    let (admin, mut users) = (cluster.admin(0), Vec::new());
    for id in (0..80).map(|number| format!("user-{number}")) {
        let located = admin.get(&format!("/v1/cluster/locate/{id}")).await.must(200);
        users.push((id, located["replicas"].as_array().expect("replicas").clone()));
    }
    users
}

/// Takes five nodes: with three, a node that reaches one home reaches all of them, if need be through a relay.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_that_only_a_group_permits_are_withheld_while_the_viewer_has_no_home() {
    let cluster = HttpCluster::plan(5).start().await;
    let (users, names) = (located_users(&cluster).await, cluster.names());
    // Losing the two nodes without the colleague's data costs the viewers' partitions their quorum.
    let ((colleague, kept), [viewer, friend]) = users
        .iter()
        .find_map(|user| {
            let mut others = users.iter().filter(|(_, of)| of.iter().filter(|node| user.1.contains(node)).count() == 1);
            Some((user, [&others.next()?.0, &others.next()?.0]))
        })
        .expect("partitions that share only one node");
    let (running, lost): (Vec<usize>, Vec<usize>) = (0..5).partition(|at| kept.contains(&json!(names[*at])));
    let at = running[0];
    let [colleague, viewer, friend] = [colleague, viewer, friend].map(|id| cluster.client(at, id, "user"));
    let members = json!({"add": [colleague.id, viewer.id, friend.id]});
    let _ = cluster.admin(at).post(&format!("/v1/groups/{GROUP}/members"), members).await.must(204);
    colleague.open("web", "active").await;
    colleague.adds(&friend).await;
    let mut of_viewer = follower(&cluster, at, &viewer, &colleague).await;
    let mut of_friend = follower(&cluster, at, &friend, &colleague).await;
    let mut of_service = follower(&cluster, at, &cluster.admin(at), &colleague).await;

    lost.iter().for_each(|node| cluster.cut_off(*node, Cut::Broken));
    of_viewer.until_roster(GROUP, |roster| roster.of(&colleague.id)["stale"] == true).await;
    let secret = set_text(&colleague, "secret").await;
    of_service.until_roster(GROUP, |roster| *roster.of(&colleague.id) == secret).await;
    of_friend.until_held(&colleague.id, |presence| presence["text"] == "secret").await;
    let read = viewer.get(&format!("/v1/users/{}/presence", colleague.id)).await;
    assert!(!read.body.contains("secret"), "{read:?}");
    of_viewer.fence().await;
    let held = [of_viewer.roster(GROUP).of(&colleague.id), of_viewer.held(&colleague.id).expect("a presence")];
    assert!(held.iter().all(|presence| presence["status"] == "online"), "{held:?}");

    cluster.links.heal();
    of_viewer.until_roster(GROUP, |roster| *roster.of(&colleague.id) == secret).await;
    of_viewer.until_held(&colleague.id, |presence| *presence == secret).await;
    cluster.stop().await;
}
