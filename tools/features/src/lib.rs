//! Has no code. As a default member of the workspace, it enables the features that the tests add to the server's dependencies.
//!
//! Otherwise `cargo test` would compile the server again after `cargo run`. Builds of the package `rollcall` alone, such as
//! `cargo install` and the published binaries, do not have these features.
