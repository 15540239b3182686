//! The cluster's control plane: its members, which of them are alive, which replicas each one hosts, and the steps towards that state.
//!
//! It acts on committed state only: the placement is the desired state, and a group's own membership is the observed state. So a crash at
//! any step loses nothing. The number of timers does not grow with the number of partitions.
//!
//! Each job is a struct that holds only the parts that it uses. [`control_plane`] connects them. From the bottom up:
//!
//! - Shared state: [`local_node`], [`quorum_contact`], [`removal`] and [`address_book`].
//! - On the placement leader: [`placement_writer`], [`placement_leader`] and [`leader_service`].
//! - Requests: [`call`], [`identify`], [`propose`], [`admission`], [`leader_client`], [`admin`], [`upgrade`], [`event_reports`], [`survivor`] and [`server`].
//! - Tasks of every node: [`registration`], [`heartbeat`], [`local_replicas`], [`reconciler`], [`verification`] and the monitors.

mod address_book;
mod admin;
pub(crate) mod admission;
mod bootstrap;
pub(crate) mod call;
mod clock;
pub(crate) mod control_plane;
mod duplicates;
mod event_reports;
pub(crate) mod extra_peers;
mod fence;
pub(crate) mod fenced_nodes;
pub(crate) mod health_probes;
mod heartbeat;
pub(crate) mod identify;
mod join_reply;
mod joining;
mod leader_choice;
pub(crate) mod leader_client;
mod leader_service;
pub(crate) mod leases;
pub(crate) mod local_node;
mod local_replicas;
mod long_wait;
mod next_step;
mod placement_leader;
mod placement_writer;
pub(crate) mod pressure_reports;
pub(crate) mod propose;
mod quorum_contact;
mod reachability;
mod reconciler;
pub(crate) mod registration;
pub(crate) mod removal;
pub(crate) mod server;
pub(crate) mod survivor;
pub(crate) mod survivor_report;
mod upgrade;
pub(crate) mod verification;
mod vote_probe;

pub use admin::AdminError;
pub(crate) use duplicates::DuplicateSearch;
pub(crate) use identify::WaitingNode;
pub(crate) use joining::{JoinOutcome, JoinParams, join, verify_cluster};
pub use quorum_contact::QuorumContact;
