//! Has no tests. Cargo builds a package's binary only for that package's own integration tests, so `cargo test-extended` selects this
//! target to get an up-to-date `rollcall` from the same compilation as its tests.
