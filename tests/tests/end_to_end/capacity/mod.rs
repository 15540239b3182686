//! Nodes that run out of memory or disk space.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

mod cgroup;
mod disk;
mod flood;
mod memory;
mod merges;
mod uploads;

use rollcall_tests::{Client, Server, Socket, StatusAnswer, befriend, eventually};
use serde_json::json;

async fn until_warning(node: &Server, code: &str, is_raised: bool) {
    let series = format!(r#"rollcall_warnings{{code="{code}"}}"#);
    eventually(&format!("{code} is {is_raised}"), async || {
        (node.metric(&series).await == u64::from(is_raised)).then_some(())
    })
    .await;
}

/// Whether the cluster is healthy without a leader on n1.
fn leads_nothing(status: &StatusAnswer) -> bool {
    status.healthy() && status.led().get("n1").is_none_or(|led| *led == 0)
}

/// Two friends who connected while there was room.
struct Connected {
    alice: Client,
    session: String,
    bob: Client,
    socket: Socket,
}

impl Connected {
    async fn to(node: &Server) -> Self {
        let [alice, bob] = node.people(["alice", "bob"]);
        befriend(&alice, &bob).await;
        Self { session: alice.open("web", "active").await, socket: bob.connect("").await, alice, bob }
    }

    async fn must_keep_working(&mut self) {
        let Self { alice, session, bob, socket } = self;
        let _ = alice.put_bare(&format!("/v1/users/me/sessions/{session}")).await.must(204);
        alice.set_status(json!({"status": "dnd"})).await;
        socket.until_status(&alice.id, "dnd").await;
        assert_eq!(bob.sees(&alice.id).await["status"], "dnd");
        let _ = alice.put_bare("/v1/users/me/blocks/mallory").await.must(204);
        let _ = alice.delete("/v1/users/me/blocks/mallory").await.must(204);
    }

    async fn must_resume(&mut self) {
        self.socket = self.bob.connect(&format!("watch=none&resume={}", self.socket.resume())).await;
        assert_eq!(self.socket.welcome["resumed"], true);
        assert_eq!(self.socket.watch(json!([self.alice.id])).await.len(), 1);
    }
}
