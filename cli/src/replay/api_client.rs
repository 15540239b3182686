//! Sends the control requests of a replay: to one node or, with `--through-faults`, to any available node.
//!
//! Owns a client for each node, and the retries. A retry is safe, because every request is a read or an idempotent write.

use super::retry::{Retry, is_transient};
use rollcall_client::{Answer, Client, ClientError, Server};
use serde::Serialize;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Sends requests that are not steps of the script, such as reads of the final presences.
pub(crate) struct ApiClient {
    clients: Vec<Client>,
    next: AtomicUsize,
    through_faults: bool,
}

impl ApiClient {
    /// Needs at least one node, and a token that may act for every user. Without `through_faults`, requests go to the first node
    /// and are not retried.
    pub(crate) fn new(nodes: &[Server], service: &str, through_faults: bool) -> Result<Self, ClientError> {
        let clients = nodes.iter().map(|node| Client::new(node.clone(), service.to_owned()));
        Ok(Self { clients: clients.collect::<Result<_, _>>()?, next: AtomicUsize::new(0), through_faults })
    }

    /// The first node's client, which also parses responses.
    pub(crate) fn first(&self) -> &Client {
        self.client(0)
    }

    /// Sends a GET, and returns the response body.
    pub(crate) async fn get(&self, path: &str) -> Result<String, ClientError> {
        self.call(&|client| client.get(path)).await
    }

    /// Sends a GET with another token, and returns the response body.
    pub(crate) async fn get_with(&self, token: &str, path: &str) -> Result<String, ClientError> {
        self.call(&|client| client.with_tokens(token.to_owned()).get(path)).await
    }

    /// Sends a POST that changes nothing, and returns the response body.
    pub(crate) async fn post(&self, path: &str, body: &(impl Serialize + Sync)) -> Result<String, ClientError> {
        self.call(&|client| client.post(path, body)).await
    }

    /// Makes `others` contacts of `user`. Doing so twice changes nothing.
    pub(crate) async fn add_contacts(&self, user: &str, others: &[&str]) -> Result<(), ClientError> {
        self.call(&|client| client.add_contacts(user, others)).await
    }

    /// Deletes a user. Idempotent. Always retries, even without `through_faults`, so that no user is left behind.
    pub(crate) async fn delete_user(&self, user: &str) -> Result<(), ClientError> {
        let path = format!("/v1/users/{user}?revoke=false");
        self.call_with_retry(Retry::new(true), &|client| client.delete(&path)).await.map(drop)
    }

    async fn call<T>(&self, request: &(dyn Fn(&Client) -> Answer<'static, T> + Sync)) -> Result<T, ClientError> {
        self.call_with_retry(Retry::new(self.through_faults), request).await
    }

    /// Retries a request on the next node after a transient error.
    async fn call_with_retry<T>(
        &self,
        mut retry: Retry,
        request: &(dyn Fn(&Client) -> Answer<'static, T> + Sync),
    ) -> Result<T, ClientError> {
        loop {
            match request(self.current()).await {
                Err(e) if is_transient(&e) && retry.wait().await => self.fail_over(),
                response => return response,
            }
        }
    }

    /// The current node. It stays the same until a request fails.
    fn current(&self) -> &Client {
        self.client(self.next.load(Ordering::Relaxed))
    }

    fn fail_over(&self) {
        self.next.fetch_add(1, Ordering::Relaxed);
    }

    fn client(&self, index: usize) -> &Client {
        &self.clients[index % self.clients.len()]
    }
}
