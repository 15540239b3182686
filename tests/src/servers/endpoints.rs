//! The nodes that clients know: their addresses, and the secret that signs tokens.
//!
//! All clients of a load share one list, and a test may change it while they run. A client that is refused at one address goes on to the
//! next.

use super::cluster::ProcessCluster;
use crate::clients::{client::Client, socket::Socket, token::Claims};
use rollcall_client::Server;
use std::sync::{Arc, Mutex, PoisonError};

/// The node at a `host:port`, for the client library.
pub(crate) fn server_at(address: &str) -> Server {
    Server::at(&format!("http://{address}")).expect("an address")
}

/// The list of nodes. Clones share the same list.
#[derive(Debug, Clone)]
pub struct Endpoints {
    addresses: Arc<Mutex<Vec<String>>>,
    secret: Arc<str>,
    /// Whether every other group follower connects through a gateway.
    pub has_gateways: bool,
}

impl Endpoints {
    /// Creates a list of `host:port` addresses for clients.
    ///
    /// # Panics
    /// If it is empty.
    #[must_use]
    pub fn new(addresses: Vec<String>, secret: &str) -> Self {
        assert!(!addresses.is_empty(), "a client knows a node");
        Self { addresses: Arc::new(Mutex::new(addresses)), secret: secret.into(), has_gateways: false }
    }

    /// The running nodes of a cluster.
    #[must_use]
    pub fn of(cluster: &ProcessCluster) -> Self {
        Self::new(cluster.addresses(), cluster.secret())
    }

    /// Replaces the addresses.
    ///
    /// # Panics
    /// If there are none.
    pub fn set(&self, addresses: Vec<String>) {
        assert!(!addresses.is_empty(), "a client knows a node");
        *self.addresses.lock().unwrap_or_else(PoisonError::into_inner) = addresses;
    }

    /// The address at `at`. Numbers beyond the last address start again at the first.
    #[must_use]
    pub fn address(&self, at: usize) -> String {
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        addresses[at % addresses.len()].clone()
    }

    /// How many addresses there are now.
    #[must_use]
    pub fn count(&self) -> usize {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Signs a token for the user `id`.
    #[must_use]
    pub fn token(&self, id: &str, scope: &str) -> String {
        Claims::of(id).with("scope", scope).sign(&self.secret)
    }

    /// Signs a token for the user `id`, who may join every room.
    #[must_use]
    pub fn room_token(&self, id: &str) -> String {
        Claims::of(id).with("rooms", vec!["*"]).sign(&self.secret)
    }

    /// A client of the node at `at`.
    #[must_use]
    pub fn client(&self, at: usize, id: &str, scope: &str) -> Client {
        Client::new(&self.address(at), id, self.token(id, scope))
    }

    /// Connects `user`, always in the same way.
    pub(crate) async fn connect(&self, user: &str, address: &str, token: &str, query: &str) -> Result<Socket, String> {
        if self.has_gateways && user.ends_with(['1', '3', '5', '7', '9']) {
            return Socket::try_stream(address, &self.token("gateway", "service"), token, query).await;
        }
        Socket::try_connect(address, token, query).await
    }
}
