//! The placement of replicas, and other state of the whole cluster.

mod awaited_restore;
mod balance;
mod bytes;
mod cluster_events;
mod commands;
mod histories;
mod replication;
mod two_members;
mod world;
mod zones;
