//! The `rollcall` binary: runs one command and returns its exit code.
//!
//! Owns the command line, the client commands and the exit codes: 0 for a clean stop, 2 for bad usage or configuration, 1
//! for anything else. Client commands use only the server's public API, like any other client. The commands that need the
//! server's internals are in `rollcall_node::process::commands`.

mod backup;
mod backup_input;
mod bench;
mod client;
mod command_line;
mod connect;
mod decommission;
mod dev;
mod events;
mod explain;
mod failure;
mod finalize;
mod health;
mod import;
mod latency;
mod manual;
mod open_files;
mod playground;
mod rebalance;
mod repair;
mod replay;
mod replication;
mod restore;
mod retry;
mod signing;
mod status;
mod stop;
mod table;
mod terminal;
mod token;
mod top;
mod users;
mod watch;

use clap::Parser as _;
use client::WithHint as _;
use command_line::{Command, CommandLine};
use failure::{FAILED, Failure};
use futures::FutureExt as _;
use rollcall_client::{ClientError, SocketError};
use rollcall_node::process::commands::{
    compact::{self, CompactCommandError},
    configuration::{self, ConfigError},
    recover::{self, RecoverError},
    serve::{self, ServeCommandError},
};
use std::process::ExitCode;
use terminal::note;

/// The commit that `build.rs` has found; empty if there is none.
const COMMIT: &str = env!("BUILD_COMMIT");

macro_rules! fails {
    ($($error:ty),*) => {
        $(impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self::failed(error)
            }
        })*
    };
}

fails!(connect::ConnectError, dev::DevError, replay::ReplayError, restore::RestoreError, watch::WatchError);

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::failed(error.with_hint())
    }
}

impl From<SocketError> for Failure {
    fn from(error: SocketError) -> Self {
        Self::failed(error.with_hint())
    }
}

impl From<token::MintError> for Failure {
    fn from(error: token::MintError) -> Self {
        if error.is_configuration() { Self::usage(error) } else { Self::failed(error) }
    }
}

impl From<ServeCommandError> for Failure {
    fn from(error: ServeCommandError) -> Self {
        let failure = if error.is_configuration() { Self::usage(&error) } else { Self::failed(&error) };
        let is_reported = matches!(error, ServeCommandError::Logged(_));
        Self { message: failure.message.filter(|_| !is_reported), ..failure }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        match error {
            ConfigError::Output(error) => Self::output(error),
            error => Self::usage(error),
        }
    }
}

impl From<RecoverError> for Failure {
    fn from(error: RecoverError) -> Self {
        match error {
            RecoverError::Output(error) => Self::output(error),
            error => Self::failed(error),
        }
    }
}

impl From<CompactCommandError> for Failure {
    fn from(error: CompactCommandError) -> Self {
        match error {
            CompactCommandError::Output(error) => Self::output(error),
            error => Self::failed(error),
        }
    }
}

/// Runs the command given by the process's arguments.
pub fn run() -> ExitCode {
    if !COMMIT.is_empty() {
        rollcall_api::release::set_commit(COMMIT);
    }
    let line = CommandLine::parse();
    let outcome = match line.command {
        None => serve::run(&line.serve).map_err(Failure::from),
        Some(Command::Serve(options)) => serve::run(&options).map_err(Failure::from),
        Some(Command::Playground(options)) => playground::print(&options),
        Some(Command::Token(options)) => token::print(&options),
        Some(Command::Config(options)) => {
            signing::note_packaged(options.serve.config.as_deref());
            configuration::print(&options).map_err(Failure::from)
        }
        Some(Command::Status(options)) => run_async(status::run(&options)),
        Some(Command::Events(options)) => run_async(events::run(&options)),
        Some(Command::Top(options)) => run_async(top::run(&options)),
        Some(Command::Drain(options)) => run_async(decommission::drain(&options)),
        Some(Command::Undrain(options)) => run_async(decommission::undrain(&options)),
        Some(Command::Replication(options)) => run_async(replication::run(&options)),
        Some(Command::Rebalance(options)) => run_async(rebalance::run(&options)),
        Some(Command::Finalize(options)) => run_async(finalize::run(&options)),
        Some(Command::Remove(options)) => run_async(decommission::remove(&options)),
        Some(Command::Connect(options)) => run_async(connect::run(&options)),
        Some(Command::Dev(options)) => run_async(dev::run(&options)),
        Some(Command::Repair(options)) => run_async(repair::run(&options)),
        Some(Command::Recover(options)) => recover::run(&options).map_err(Failure::from),
        Some(Command::Readmit(options)) => compact::readmit(&options).map_err(Failure::from),
        Some(Command::Compact(options)) => compact::run(&options).map_err(Failure::from),
        Some(Command::Backup(options)) => run_async(backup::run(&options)),
        Some(Command::Completions(options)) => manual::complete(&options),
        Some(Command::Manual(options)) => manual::write(&options),
        Some(Command::Restore(options)) => run_async(restore::run(&options)),
        Some(Command::Import(options)) => import::run(&options),
        Some(Command::Export(options)) => run_async(users::export(&options)),
        Some(Command::Bans(options)) => run_async(users::bans(&options)),
        Some(Command::Explain(options)) => run_async(explain::run(&options)),
        Some(Command::Watch(options)) => run_async(watch::run(&options)),
        Some(Command::Replay(options)) => run_async(replay::run(&options)).and_then(verdict_to_result),
        Some(Command::Bench(options)) => run_async(bench::run(&options)).and_then(verdict_to_result),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Some(message) = failure.message {
                note(&format!("rollcall: {message}"));
            }
            ExitCode::from(failure.code)
        }
    }
}

/// Turns the verdict of a replay or a benchmark into an outcome. A fault needs no message here: the report names it.
fn verdict_to_result(passed: bool) -> Result<(), Failure> {
    if passed { Ok(()) } else { Err(Failure { code: FAILED, message: None }) }
}

/// Runs a command on its own runtime.
fn run_async<T>(command: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(Failure::failed)?;
    // Boxed, so that `block_on` is not compiled for each command.
    let outcome = runtime.block_on(command.boxed_local());
    // Doesn't wait for blocking tasks, such as a slow name lookup.
    runtime.shutdown_background();
    outcome
}
