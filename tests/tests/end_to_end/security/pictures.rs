//! A user cannot make viewers load a picture from a host of the user's choice.

use rollcall_tests::{Client, Server, exchange};
use serde_json::json;

async fn set_picture(client: &Client, name: &str, picture: &str) -> u16 {
    client.put("/v1/users/mallory/profile", json!({"name": name, "meta": {"picture": picture}})).await.status
}

#[tokio::test]
async fn a_user_sets_only_an_inline_picture_the_stored_one_or_one_from_a_listed_origin() {
    const OWN_HOST: &str = "https://mallory.example/me.png";
    let server = Server::launch().start();
    let mallory = server.client("mallory", "user");
    assert_eq!(set_picture(&mallory, "Mallory", OWN_HOST).await, 403);
    assert_eq!(mallory.get("/v1/users/me/profile").await.must(200), json!({"name": null, "meta": {}}));
    let repeated = format!(r#"{{"meta":{{"picture":"{OWN_HOST}","picture":null}}}}"#);
    let head = format!(
        "PUT /v1/users/me/profile HTTP/1.1\nContent-Type: application/json\nContent-Length: {}\nAuthorization: Bearer {}",
        repeated.len(),
        mallory.token
    );
    let _ = mallory.put("/v1/users/me/profile", json!({"meta": {"picture": null}})).await.must(200);
    exchange(&server.address, &head, repeated.as_bytes()).await.problem(403, "forbidden");
    assert_eq!(set_picture(&server.service(), "Mallory", OWN_HOST).await, 200);
    assert_eq!(set_picture(&mallory, "Renamed", OWN_HOST).await, 200);
    assert_eq!(set_picture(&mallory, "Mallory", &format!("{OWN_HOST}?2")).await, 403);
    assert_eq!(set_picture(&mallory, "Mallory", "data:image/png;base64,AA==").await, 200);

    let server = Server::launch().set("presence.picture_origins", "https://cdn.example:443/").start();
    let mallory = server.client("mallory", "user");
    assert_eq!(set_picture(&mallory, "Mallory", "https://cdn.example/me.png").await, 200);
    assert_eq!(set_picture(&mallory, "Mallory", OWN_HOST).await, 403);
}
