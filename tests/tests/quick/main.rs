//! The tests that `cargo test --workspace` runs besides the contract tests. All others are in `end_to_end/`.

mod failover;
mod reference;
mod structure;
