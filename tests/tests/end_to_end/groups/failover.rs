//! Rosters and watches through a group when the home of its members is killed.

use rollcall_tests::{Client, FORMING_MAX, ProcessCluster, eventually_within};
use serde_json::{Value, json};

/// Repeats a request until a new home serves it, and returns the response.
async fn retry(client: &Client, method: &str, path: &str, body: Option<&Value>) -> String {
    eventually_within(FORMING_MAX, "a new home", async || {
        let reply = client.send(method, path, &[], body).await;
        (reply.status < 300).then_some(reply.body)
    })
    .await
}

async fn set_text(user: &Client, text: &str) -> Value {
    let response = retry(user, "PUT", "/v1/users/me/status", Some(&json!({"status": "dnd", "text": text}))).await;
    serde_json::from_str::<Value>(&response).expect("JSON")["presence"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_member_is_lost_in_a_failover_and_revocation_works_from_both_sides() {
    let mut cluster = ProcessCluster::of(3).await;
    let (service, members) = (cluster.service(0), "/v1/groups/acme/members");
    let mut users = Vec::new();
    for name in ["alice", "bob", "carol"] {
        let user = cluster.person_at_home(0, name, 2).await;
        let _ = service.put_bare(&format!("{members}/{}", user.id)).await.must(204);
        user.open("web", "active").await;
        users.push(user);
    }
    let [alice, bob, viewer] = &users[..] else { panic!("three users") };
    let mut socket = viewer.connect("session=false&watch=none").await;
    socket.watch(json!([alice.id, bob.id])).await;
    assert_eq!(socket.follow("acme").await["online"], 3);

    cluster.kill9(2);
    retry(&service, "DELETE", &format!("{members}/{}", bob.id), None).await;
    set_text(bob, "secret").await;
    let changed = set_text(alice, "after the failover").await;
    while socket.roster("acme").online > 2
        || *socket.roster("acme").of(&alice.id) != changed
        || socket.held(&alice.id) != Some(&changed)
        || socket.version(&bob.id) > 0
    {
        let frame = socket.frame().await;
        assert!(!frame.to_string().contains("secret"), "{frame}");
        assert!(frame["gone"].as_array().into_iter().flatten().all(|user| *user == bob.id), "{frame}");
        assert!(socket.version(&alice.id) > 0, "{frame}");
    }

    retry(&service, "DELETE", &format!("{members}/{}", viewer.id), None).await;
    socket.until(|frame| frame["type"] == "unfollowed").await;
    socket.until_held(&alice.id, |presence| presence["version"] == 0).await;
}
