//! What several layers share of the messages between nodes: their encoding, the one-way messages, and the types inside requests and replies.
//!
//! A request that only one feature knows is declared beside its handler.

pub mod activity;
pub mod announcement;
pub mod announcement_step;
pub mod batch;
pub mod change_feed;
pub mod digest;
pub mod error;
pub mod gateway_report;
pub mod grace;
pub mod leader_term;
pub mod message;
pub mod peer;
pub mod polling;
pub mod rebalance;
pub mod requested_session;
pub mod room;
pub mod settings;
pub mod subscription;
pub mod update;
pub mod user_state;
pub mod user_view;
