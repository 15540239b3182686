//! The commands of `rollcall` that need a node's own parts: `serve`, `config`, `compact`, `readmit` and `recover`.
//!
//! The crate `cli/` owns the command line and all other commands. It turns the errors of these into messages and exit codes.

pub mod compact;
pub mod configuration;
pub mod recover;
pub mod serve;
