//! The public API of a node: HTTP, WebSocket and Server-Sent Events, authentication, wire types, and the mapping from errors to
//! HTTP.
//!
//! This crate sees the presence service only as the trait [`PresenceService`](service::PresenceService). A node loads its
//! [`Keys`], creates an [`Api`] and passes listeners to [`serve`].
//!
//! Each directory is a layer that uses only those below it. `docs/ARCHITECTURE.md` lists them in order.

pub mod admission;
mod auth;
mod base;
mod context;
mod http;
mod model;
mod openapi;
mod routes;
mod server;
pub mod service;
mod sse;
mod telemetry;
mod websocket;

pub use auth::{
    keys::{self, Keys},
    loaded_keys::LoadedKey,
    permitted_rooms::{RoomsClaimError, check_rooms_claim},
    token::{MintError, mint, mint_for_rooms},
};
pub use base::{
    clock::TokenClock,
    latency::{LatencyCounts, LatencyHistogram},
    release, sketch,
};
pub use context::api::{Api, ApiOptions, Connections};
pub use http::{
    certificates::{CertificateFiles, Certificates, CertificatesError, certificates_in, read_pem},
    connection_limit::max_streams,
};
pub use model::{change_feed, packed_presence, repair, rooms, roster, stats, top, warnings, wire};
#[cfg(any(test, fuzzing))]
pub use server::fuzzing;
pub use server::{
    listener::{bind, serve, serve_ops},
    starting::serve_while_starting,
};
pub use service::{BackupChunk, SocketMemory};
pub use telemetry::{
    audit::AUDIT_TARGET,
    callers,
    failed_home::{FailedRequest, NotifyHome, record_failed_home, spawn_detached},
    metrics::client_requests::ClientRequests,
    waits::{record_admission_wait, record_home_wait},
};
