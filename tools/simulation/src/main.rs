//! Simulates a whole cluster in one process and one thread, with simulated time, links and disks. Each run belongs to one seed.
//!
//! Everything in the crate `cluster` is real: the log, the state machine, proposals, leases, the placement, and the opening of the store.
//! A run of [whole nodes](nodes) adds the crate `node`.
//!
//! Each run has its own process and draws everything from its seed. `docs/fault-testing.md` explains how to repeat a seed, and
//! `docs/decisions/0011-simulation.md` what is not simulated.
//!
//! A seed is only valid for the code that it was run with. Changes here, or to the use of random numbers in those crates, give it another
//! schedule.
#![allow(clippy::print_stdout, reason = "the simulation prints its results")]

mod batch;
mod bugs;
mod checker;
mod cli;
mod clients;
mod cuts;
mod disk;
mod faults;
mod history;
mod incarnation;
mod losses;
mod nodes;
mod replication;
mod run;
mod runtime;
mod slow_node;
mod timeouts;
mod world;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, even after a panic. A panic already makes the run fail.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn main() -> std::process::ExitCode {
    cli::main()
}
