//! The export of a user, and the list of bans.

use super::usual;
use rollcall_tests::eventually;
use serde_json::json;

#[tokio::test]
async fn an_export_has_what_the_single_calls_return_and_what_they_hide() {
    let ([alice], service) = (usual().people(["alice"]), usual().service());
    let path = |part: &str| format!("/v1/users/{}/{part}", alice.id);
    let read = async |part: &str| service.get(&path(part)).await.must(200);
    alice.get(&path("export")).await.problem(403, "forbidden");
    service.get(&path("export?limit=1")).await.problem(400, "invalid_request");
    assert_eq!(read("export").await["contacts"], json!([]));

    let contacts = Vec::from_iter((0..1_001).map(|number| format!("contact-{number:04}")));
    for some in contacts.chunks(500) {
        let _ = service.post(&path("contacts"), json!({"add": some})).await.must(200);
    }
    let _ = service.post(&path("blocks"), json!({"add": ["mallory"]})).await.must(200);
    let _ = service.put(&path("profile"), json!({"name": "Alice", "meta": {"a": 1}})).await.must(200);
    let _ = service.put(&path("privacy"), json!({"last_seen": "nobody"})).await.must(200);
    assert_eq!(service.put_bare(&format!("/v1/groups/exported/members/{}", alice.id)).await.status, 204);
    assert_eq!(service.delete(&format!("/v1/groups/former/members/{}", alice.id)).await.status, 204);
    let session = alice.open("web", "active").await;
    alice.set_status(json!({"status": "invisible", "text": "hidden"})).await;
    let online = read("export").await;
    assert!(online["sessions"][0]["session"] == session && online["inactive_since"].is_null(), "{online}");

    let _ = service.put(&path("ban"), json!({})).await.must(200);
    assert_eq!(service.post(&path("revoke-tokens"), json!({"issued_before": 1_732_400_000_000_u64})).await.status, 204);
    let export = read("export").await;
    for part in ["privacy", "profile", "ban"] {
        assert_eq!(export[part], read(part).await, "{part}");
    }
    for (part, call) in [("setting", "status"), ("blocks", "blocks"), ("groups", "groups"), ("sessions", "sessions")] {
        assert_eq!(export[part], read(call).await[part], "{part}");
    }
    assert_eq!(export["history"], read("history").await["entries"]);
    assert_eq!(export["presence"]["version"], read("presence").await["version"]);
    let exported = export["contacts"].as_array().unwrap().iter().map(|contact| contact["user"].clone());
    assert_eq!(Vec::from_iter(exported), contacts);
    assert!(export["presence"]["last_seen"].is_null() && export["last_seen"].is_u64(), "{export}");
    assert_eq!(export["inactive_since"], export["history"][0]["at"]);
    assert_eq!(export["revocation"]["issued_before"], 1_732_400_000_000_u64);
    assert_eq!(export["group_removals"][0]["group"], "former");
}

#[tokio::test]
async fn the_pages_of_bans_have_each_current_ban_once() {
    let ([alice], service) = (usual().people(["alice"]), usual().service());
    alice.get("/v1/bans").await.problem(403, "forbidden");
    for query in ["limit=0", "limit=1001", "cursor=x", "user=a"] {
        service.get(&format!("/v1/bans?{query}")).await.problem(400, "invalid_request");
    }
    let mut expected = Vec::new();
    for (number, seconds) in [None, Some(3_600), None, None, Some(1)].into_iter().enumerate() {
        let user = format!("listed-ban-{number}");
        let ban = service.put(&format!("/v1/users/{user}/ban"), json!({"expires_in_s": seconds})).await.must(200);
        expected.push(json!({"user": user, "expires_at": ban["expires_at"]}));
    }
    assert_eq!(service.delete("/v1/users/listed-ban-2").await.status, 204);
    assert_eq!(service.delete("/v1/users/listed-ban-3/ban").await.status, 204);
    assert_eq!(service.post("/v1/users/listed-ban-3/revoke-tokens", json!({})).await.status, 204);
    let has_expired = async || service.get("/v1/users/listed-ban-4/ban").await.must(200)["banned"] == false;
    eventually("the short ban expires", async || has_expired().await.then_some(())).await;
    let (mut listed, mut cursor) = (Vec::new(), Some(String::new()));
    while let Some(query) = cursor {
        let page = service.get(&format!("/v1/bans?limit=2{query}")).await.must(200);
        let bans = page["bans"].as_array().unwrap();
        assert!(bans.len() <= 2, "{page}");
        listed.extend(bans.iter().filter(|ban| ban["user"].as_str().unwrap().starts_with("listed-ban-")).cloned());
        cursor = page["next"].as_str().map(|next| format!("&cursor={next}"));
    }
    assert_eq!(listed, expected[..3]);
}
