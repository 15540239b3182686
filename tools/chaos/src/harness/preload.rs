//! Users who exist before the first fault, are not touched during the run, and must be intact at its end.
//!
//! They make snapshots, startups and repairs as large as in production. Each has a manual status, its history entry, and contacts,
//! but no session, which would expire within seconds.

use super::members::ClusterMembers;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rollcall_tests::{Client, looked_for};
use serde_json::{Value, json};
use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    time::Duration,
};

/// The contacts of each user.
const CONTACTS: usize = 8;
/// Requests in flight: enough to fill the commits.
const IN_FLIGHT: usize = 128;
/// How long a request is retried. There is no fault meanwhile.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// Hashed, so that the users are spread among the rows of a partition.
fn id(user: usize) -> String {
    let mut hasher = DefaultHasher::new();
    user.hash(&mut hasher);
    format!("{:016x}-{user:08}", hasher.finish())
}

fn text(user: usize) -> String {
    format!("preloaded {user}")
}

/// Sorted, as the server lists them.
fn contacts(user: usize) -> Vec<String> {
    let mut contacts: Vec<String> = (1..=CONTACTS).map(|n| id(user + n)).collect();
    contacts.sort();
    contacts
}

/// A service client that uses all members in turn.
fn client(members: &ClusterMembers) -> Client {
    let addresses = members.all().into_iter().map(|at| members.cluster.node(at).address.clone()).collect();
    Client::in_turn(addresses, "the-service", members.endpoints.token("the-service", "service"))
}

/// Retries a request until it succeeds, and returns the response.
async fn request(client: &Client, method: &str, path: String, body: Option<Value>) -> Result<Value, String> {
    let attempt = async || client.try_send(method, &path, &[], body.as_ref()).await.ok().filter(|r| r.status == 200);
    let reply = looked_for(RETRY_MAX, attempt).await;
    reply.map(|reply| reply.json()).ok_or_else(|| format!("{method} {path} did not succeed within {RETRY_MAX:?}"))
}

/// Creates `users` users.
pub(super) async fn create(members: &ClusterMembers, users: usize) -> Result<(), String> {
    let client = &client(members);
    let create_one = async |user: usize| {
        let (path, status) = (format!("/v1/users/{}", id(user)), json!({"status": "dnd", "text": text(user)}));
        request(client, "PUT", format!("{path}/status"), Some(status)).await?;
        request(client, "POST", format!("{path}/contacts"), Some(json!({"add": contacts(user)}))).await.map(drop)
    };
    stream::iter(0..users).map(create_one).buffer_unordered(IN_FLIGHT).try_collect().await
}

/// Reads all users back. Fails at the first one that differs from what was created.
pub(super) async fn verify(members: &ClusterMembers, users: usize) -> Result<(), String> {
    let client = &client(members);
    let verify_one = async |user: usize| {
        let get = |resource: &str| request(client, "GET", format!("/v1/users/{}/{resource}", id(user)), None);
        compare(user, &get("status").await?, &get("contacts").await?, &get("history").await?)
    };
    stream::iter(0..users).map(verify_one).buffer_unordered(IN_FLIGHT).try_collect().await
}

fn compare(user: usize, status: &Value, listed: &Value, history: &Value) -> Result<(), String> {
    let column = |rows: &Value, name: &str| -> Vec<Value> {
        rows.as_array().into_iter().flatten().map(|row| row[name].clone()).collect()
    };
    let is_intact = status["setting"]["status"] == "dnd"
        && status["setting"]["text"] == text(user)
        && column(&listed["contacts"], "user") == contacts(user)
        && column(&history["entries"], "reason") == ["status_set"];
    if is_intact {
        Ok(())
    } else {
        Err(format!("the preloaded user {} has changed: {status} {listed} {history}", id(user)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_status_contact_or_history_entry_is_detected() {
        let status = json!({"setting": {"status": "dnd", "text": text(7)}});
        let listed = |from: usize| json!({"contacts": contacts(7)[from..].iter().map(|id| json!({"user": id})).collect::<Value>()});
        let history = json!({"entries": [{"reason": "status_set"}]});
        assert_eq!(compare(7, &status, &listed(0), &history), Ok(()));
        assert!(compare(7, &json!({"setting": {"status": "online"}}), &listed(0), &history).is_err());
        assert!(compare(7, &status, &listed(1), &history).is_err());
        assert!(compare(7, &status, &listed(0), &json!({"entries": []})).is_err());
    }
}
