//! `groups_mode = "active"`: a token adds the groups that it names, and can use no others.

use super::{ME, groups_of, holder, mock::Signer, stage};
use rollcall_tests::{Claims, Client, Socket, eventually, now_s};
use serde_json::{Value, json};

/// A client whose token of the key `kid` names `groups`.
fn signed(kid: &str, user: &str, groups: Value) -> Client {
    holder(Signer::p256().named(kid).sign(Claims::of(user).with("iat", now_s()).with("org", groups)))
}

/// One of a user's organizations.
struct Organization {
    group: String,
    room: String,
    /// Another member, who is online and has a profile.
    colleague: Client,
    _session: Socket,
    /// The user with a token for this organization.
    tab: Client,
}

/// A new user who has signed in to two new organizations.
async fn user_in_two() -> (String, Organization, Organization) {
    let [user, one, other] = stage().people(["user", "a", "b"]);
    let join = async |colleague: Client| {
        let group = format!("of-{}", colleague.id);
        let _ = stage().service().put_bare(&format!("/v1/groups/{group}/members/{}", colleague.id)).await.must(204);
        let _ = stage()
            .service()
            .put(&format!("/v1/users/{}/profile", colleague.id), json!({"name": "Colleague"}))
            .await
            .must(200);
        let tab = signed("active", &user.id, json!(group));
        let _ = tab.get(ME).await.must(200);
        Organization {
            room: format!("{group}:general"),
            group,
            _session: colleague.connect("watch=none").await,
            colleague,
            tab,
        }
    };
    (user.id.clone(), join(one).await, join(other).await)
}

/// The users who are shown as online.
fn online(presences: &Value) -> Vec<&str> {
    let online = presences.as_array().expect("a list").iter().filter(|presence| presence["status"] == "online");
    online.map(|presence| presence["user"].as_str().expect("a user")).collect()
}

async fn assert_forbidden(socket: &mut Socket, of: &Organization) {
    assert_eq!(socket.ask(json!({"type": "follow", "group": of.group})).await["code"], "forbidden");
    assert_eq!(socket.ask(json!({"type": "join", "room": of.room})).await["code"], "forbidden");
}

#[tokio::test]
async fn a_token_reads_only_through_the_groups_that_it_names() {
    let (user, a, b) = user_in_two().await;
    let _session = a.tab.connect("watch=none").await;
    for (own, other) in [(&a, &b), (&b, &a)] {
        let (tab, seen, hidden) = (&own.tab, &own.colleague.id, &other.colleague.id);
        let both = tab.post("/v1/presence/query", json!({"users": [seen, hidden]})).await.must(200);
        assert_eq!(online(&both["presences"]), [seen]);
        assert_eq!(tab.sees(hidden).await["version"], 0);
        assert_eq!(tab.get(&format!("/v1/users/{seen}/profile")).await.must(200)["name"], "Colleague");
        assert_eq!(tab.get(&format!("/v1/users/{hidden}/profile")).await.must(200)["name"], Value::Null);
        assert_eq!(
            online(&tab.get(&format!("/v1/groups/{}/members", own.group)).await.must(200)["presences"]).len(),
            2
        );
        tab.get(&format!("/v1/groups/{}/members", other.group)).await.problem(403, "forbidden");
        let page = tab.get("/v1/users/me/groups?limit=1").await.must(200);
        assert_eq!((&page["groups"][0]["group"], &page["next"]), (&json!(own.group), &Value::Null));
        assert_eq!(own.colleague.sees(&user).await["status"], "online", "the user is visible to all groups");
    }
    assert_eq!(signed("active", &user, Value::Null).sees(&a.colleague.id).await["version"], 0);
    assert_eq!(groups_of(&user).await.len(), 2);
    b.colleague.adds(&stage().client(&user, "user")).await;
    assert_eq!(a.tab.sees(&b.colleague.id).await["status"], "online", "contacts still apply");
}

#[tokio::test]
async fn an_event_stream_shows_only_the_named_groups_also_when_it_resumes() {
    let (_, a, b) = user_in_two().await;
    a.tab.adds(&a.colleague).await;
    a.tab.adds(&b.colleague).await;
    let address = stage().address();
    let tab = |of: &Organization| Client::new(&address, "", of.tab.token.clone());
    for query in [format!("users={},{}", a.colleague.id, b.colleague.id), "watch=contacts".into()] {
        let first = tab(&a).events(&query, None).await.next().await;
        assert_eq!(online(&first.data["presences"]), [&a.colleague.id]);
        let resumed = tab(&b).events(&query, Some(&first.id)).await.next().await;
        assert_eq!(online(&resumed.data["presences"]), [&b.colleague.id]);
        assert_eq!(resumed.data["presences"].as_array().map(Vec::len), Some(2), "the other one is withdrawn");
    }
}

#[tokio::test]
async fn a_token_frame_or_a_resume_switches_watches_rosters_and_rooms() {
    let (_, a, b) = user_in_two().await;
    let both = json!([a.colleague.id, b.colleague.id]);
    let mut socket = a.tab.connect("watch=none").await;
    assert_eq!(online(&socket.watch(both.clone()).await.into()), [&a.colleague.id]);
    assert_forbidden(&mut socket, &b).await;
    socket.follow(&a.group).await;
    socket.join(&a.room, json!({})).await;

    socket.send(&json!({"type": "token", "token": b.tab.token})).await;
    for _ in 0..2 {
        socket.until(|frame| frame["type"] == "removed" || frame["type"] == "unfollowed").await;
    }
    socket.until_held(&a.colleague.id, |presence| presence["version"] == 0).await;
    socket.until_status(&b.colleague.id, "online").await;
    assert_forbidden(&mut socket, &a).await;
    socket.follow(&b.group).await;
    socket.join(&b.room, json!({})).await;

    let mut resumed = a.tab.connect(&format!("watch=none&resume={}", socket.resume())).await;
    assert_eq!(resumed.session(), socket.session());
    assert_eq!(online(&resumed.watch(both).await.into()), [&a.colleague.id]);
    assert_forbidden(&mut resumed, &b).await;
}

#[tokio::test]
async fn a_token_cannot_use_a_group_from_which_its_user_was_removed() {
    let (user, a, b) = user_in_two().await;
    let token = signed("active", &user, json!([a.group, b.group]));
    let _ = stage().service().delete(&format!("/v1/groups/{}/members/{user}", a.group)).await.must(204);
    assert_forbidden(&mut token.connect("watch=none").await, &a).await;
    assert_eq!(token.sees(&a.colleague.id).await["version"], 0);
    assert_eq!(groups_of(&user).await, [b.group]);
}

#[tokio::test]
async fn a_group_that_no_token_names_expires_unless_a_service_added_it() {
    let _ = signed("brief", "uma", json!(["left", "used"])).get(ME).await.must(200);
    let _ = stage().service().put_bare("/v1/groups/assigned/members/uma").await.must(204);
    let tab = signed("brief", "uma", json!("used"));
    eventually("the expiry", async || {
        let _ = tab.get(ME).await.must(200);
        (groups_of("uma").await == ["assigned", "used"]).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_token_from_a_clock_that_is_ahead_does_not_restore_the_group_of_a_deleted_user() {
    let ([user], began_s) = (stage().people(["user"]), now_s());
    let ahead = |by_s: u64| {
        holder(
            Signer::p256()
                .named("active")
                .sign(Claims::of(&user.id).with("iat", began_s + by_s).with("org", "acme-skewed")),
        )
    };
    let _ = ahead(9).get(ME).await.must(200);
    assert_eq!(groups_of(&user.id).await, ["acme-skewed"]);
    let _ = stage().service().delete(&format!("/v1/users/{}", user.id)).await.must(204);
    let _ = ahead(10).get(ME).await.must(200);
    assert!(groups_of(&user.id).await.is_empty());
}
