//! The expiry of guests on whole nodes.

use crate::settings::reload_mistakes::Configured;
use rollcall_config::{Settings, settings::Retention};
use rollcall_tests::{Client, FORMING_MAX, HttpCluster, Piped, Server, eventually, stored::log_rows};
use serde_json::json;
use std::time::Duration;

/// Long enough for a guest to expire, and for two passes after that.
const PASSES: Duration = Duration::from_secs(3);

fn expire_at_once(settings: &mut Settings) {
    (settings.cluster.partitions, settings.cluster.erase_within_s) = (1, 1);
    settings.retention = Retention { user_prefix: Some("guest-".into()), inactive_s: Some(1) };
}

async fn visit_invisibly(user: &Client) {
    user.set_status(json!({"status": "invisible"})).await;
    user.close(&user.open("web", "active").await).await;
}

async fn exists(user: &Client) -> bool {
    let read = async || Some(user.get("/v1/users/me/history").await).filter(|reply| reply.status == 200);
    eventually("the history is read", read).await.json()["entries"] != json!([])
}

async fn until_deleted(user: &Client) {
    eventually("the guest is deleted", async || (!exists(user).await).then_some(())).await;
}

#[test]
fn retention_needs_both_settings_and_a_valid_prefix() {
    for (prefix, inactive_s) in
        [(Some("g"), None), (None, Some(1)), (Some(""), Some(1)), (Some("g*"), Some(1)), (Some("g"), Some(0))]
    {
        let retention = Retention { user_prefix: prefix.map(Into::into), inactive_s };
        let error = Settings { retention, ..Settings::default() }.validate().unwrap_err();
        assert!(error.to_string().starts_with("retention"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guests_are_deleted_only_while_all_members_agree() {
    let plan = HttpCluster::plan(2).with(|settings| {
        expire_at_once(settings);
        if settings.node.name == "n2" {
            settings.retention.user_prefix = Some("guest".into());
        }
    });
    let mut cluster = plan.start().await;
    let [guest, alice] = ["guest-1", "alice"].map(|user| cluster.client(0, user, "user"));
    visit_invisibly(&alice).await;
    visit_invisibly(&guest).await;
    tokio::time::sleep(PASSES).await;
    assert!(exists(&guest).await);
    cluster.restart(1, expire_at_once).await;
    cluster.await_formed(FORMING_MAX).await;
    until_deleted(&guest).await;
    assert!(exists(&alice).await);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_guest_is_erased_from_the_log() {
    let mut cluster = HttpCluster::plan(1).with(expire_at_once).start().await;
    let guest = cluster.client(0, "guest-1", "user");
    visit_invisibly(&guest).await;
    until_deleted(&guest).await;
    eventually("the log is erased", async || {
        tokio::time::sleep(PASSES).await;
        let log = cluster.restart(0, |settings| log_rows(&settings.node.data_dir)).await;
        log.iter().all(|(_, entry)| !String::from_utf8_lossy(entry).contains("guest-1")).then_some(())
    })
    .await;
    cluster.stop().await;
}

#[tokio::test]
async fn restored_guests_expire_only_once_the_restore_is_complete() {
    let launch = || Server::launch().set("cluster.partitions", 1);
    let old = launch().start();
    visit_invisibly(&old.client("guest-1", "user")).await;
    let new = launch()
        .set("cluster.await_restore", true)
        .set("retention.user_prefix", "guest-")
        .set("retention.inactive_s", 1)
        .start();
    for (server, command) in [(&old, "backup users.backup"), (&new, "restore users.backup --user guest-1")] {
        let line = format!("{command} --url http://{} --token {}", server.address, server.admin().token);
        let mut run = Piped::start(&old.directory, &Vec::from_iter(line.split(' ')), &[]);
        assert!(run.finish().success(), "{}", run.output);
    }
    tokio::time::sleep(PASSES).await;
    let users = async || new.admin().get("/v1/cluster/status").await.json()["partitions"][0]["users"].as_u64();
    assert_eq!(eventually("the users are counted", users).await, 1);
    assert_eq!(new.admin().post("/v1/cluster/restore/complete", json!({})).await.status, 204);
    until_deleted(&new.client("guest-1", "user")).await;
    eventually("the log line", async || new.output().err().contains("retention.inactive_s count=1").then_some(()))
        .await;
    assert_eq!(new.metric("rollcall_guests_deleted_total").await, 1);
}

#[tokio::test]
async fn a_reload_that_lengthens_or_disables_retention_keeps_guests() {
    let retention = |seconds| format!("retention = {{ user_prefix = 'guest-', inactive_s = {seconds} }}");
    let check = async |next: &str| {
        let node = Configured::start(&retention(1));
        node.reload(next).await;
        let audit = node.reload(&retention(1)).await;
        assert!(audit.contains("skipped=\"retention."), "{audit}");
        let guest = node.server.client("guest-1", "user");
        visit_invisibly(&guest).await;
        tokio::time::sleep(PASSES).await;
        assert!(exists(&guest).await);
    };
    let longer = retention(86_400);
    tokio::join!(check(&longer), check("webhooks = []"));
}
