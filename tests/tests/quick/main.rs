//! The tests of this directory that `cargo test --workspace` runs besides the contract tests. All others are in `main.rs`.

mod failover;
mod reference;
mod structure;
