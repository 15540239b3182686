//! `rollcall replay`: plays the sessions of many users, recorded or generated, and checks what each of them was shown.
//!
//! Owns the command: input, contacts, playback, checks and report. `trace` and `synthetic` provide the script, `player` plays
//! it, and the checker, which is pure, finds the violations: differences between what was received and what should have been.
//! The exit code is 1 if there are any. The users are deleted at the end, except those that existed before.
//!
//! A replay *through faults* (`--through-faults`) allows nodes to fail while it runs.

mod api_client;
mod checker;
mod connected_user;
mod context;
mod disruptions;
mod final_checks;
mod frames;
mod ledger;
mod player;
mod report;
mod resumable_session;
mod retry;
mod script;
mod shown;
mod synthetic;
mod trace;
mod transition_log;
mod verdict;

use super::{
    client::{self, Credentials, WithHint as _},
    command_line::ReplayOptions,
    failure::{FAILED, Failure},
    open_files, stop, table,
    terminal::{note, progress_bar},
};
use checker::{Checker, Strictness};
use context::ReplayContext;
use player::{Pace, PlaybackStats, Player, STEPS_IN_FLIGHT};
use report::Report;
use rollcall_client::{ClientError, Status};
use script::{Script, UserIx};
use std::{
    io::Write as _,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

/// Open files besides the users' connections: HTTP, the runtime, standard streams, and connections that are closing.
const OTHER_FILES: u64 = 64 + 2 * STEPS_IN_FLIGHT as u64;
/// How often the progress bar shows the new number of reconnects.
const TICK: Duration = Duration::from_millis(200);

/// Why a replay could not start or did not finish.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    /// Nothing was sent.
    #[error("cannot read {}: {source}", file.display())]
    Unreadable { file: PathBuf, source: std::io::Error },
    /// Nothing was sent.
    #[error("{}: {source}", file.display())]
    Trace { file: PathBuf, source: trace::TraceError },
    /// The file may be incomplete.
    #[error("cannot write {}: {source}", file.display())]
    Unwritable { file: PathBuf, source: std::io::Error },
    /// Nothing was sent.
    #[error("replay signs a token for each user in the trace: use --auth-key FILE instead of --token")]
    NoKey,
    /// Nothing was sent.
    #[error("--prefix {0:?} produces invalid user IDs: {1}")]
    Prefix(String, rollcall_presence::InvalidId),
    /// Nothing was sent.
    #[error("the trace has {0} concurrent users, but the open file limit is {1}: raise it with `ulimit -n`")]
    OpenFileLimit(usize, u64),
    /// Nothing was sent.
    #[error(
        "a replay requires at least two users and a file descriptor for each connection (the open file limit is {0})"
    )]
    TooFewUsers(u64),
    /// Contacts may have been added. All connections are closed.
    #[error("{}", .0.with_hint())]
    Client(#[from] ClientError),
    /// Contacts were added, but nothing was played.
    #[error("user {0} is already online: use a different --prefix, or wait until the user's sessions have ended")]
    AlreadyOnline(String),
}

/// Plays a script and prints the report. Returns `false` if there was a violation.
pub(crate) async fn run(options: &ReplayOptions) -> Result<bool, Failure> {
    let open_files = open_files::raise();
    let (script, what) = load_script(options, open_files)?;
    if let Some(file) = &options.write {
        let text = trace::write(&synthetic::messages(&script, options.seed));
        std::fs::write(file, text).map_err(|source| ReplayError::Unwritable { file: file.clone(), source })?;
        return Ok(true);
    }
    let pace = match options.speed {
        Some(times) => Pace::Speed(times),
        None if options.fast => Pace::Fast,
        None => Pace::Lockstep,
    };
    let prefix = match &options.prefix {
        Some(prefix) => prefix.clone(),
        None => fresh_prefix()?,
    };
    let context = Arc::new(context(options, script, &prefix)?);
    if options.prefix.is_none() {
        context.mark_all_created();
    }
    let faults = if options.through_faults { ", tolerating faults" } else { "" };
    let title = format!("{what}, {}{faults}, user IDs {prefix}*", describe_pace(pace));
    let played = tokio::select! {
        played = play(&context, pace, title) => played,
        () = stop::signaled() => Err(Failure { code: FAILED, message: None }),
    };
    context.delete_users().await;
    played
}

fn describe_pace(pace: Pace) -> String {
    match pace {
        Pace::Lockstep => "in lockstep".into(),
        Pace::Fast => "at full speed".into(),
        Pace::Speed(times) => format!("at {times}x speed"),
    }
}

/// The script to play, and its title.
fn load_script(options: &ReplayOptions, open_files: u64) -> Result<(Script, String), ReplayError> {
    let Some(users) = options.synthetic else {
        let file = options.file.clone().unwrap_or_default();
        let unreadable = |source| ReplayError::Unreadable { file: file.clone(), source };
        let input = table::open(&file).map_err(unreadable)?;
        let parsed = trace::parse(input).map_err(|source| ReplayError::Trace { file: file.clone(), source })?;
        if let Some(columns) = &parsed.columns {
            note(columns);
        }
        let script = trace::script(&parsed.messages());
        let peak = script.peak().0;
        if peak as u64 + OTHER_FILES > open_files {
            return Err(ReplayError::OpenFileLimit(peak, open_files));
        }
        return Ok((script, format!("replay of {}", file.display())));
    };
    let most = u32::try_from(open_files.saturating_sub(OTHER_FILES)).unwrap_or(u32::MAX);
    let held = if options.write.is_some() { users } else { users.min(most) };
    if held < 2 {
        return Err(ReplayError::TooFewUsers(open_files));
    }
    let mut what = format!("replay of {held} synthetic users, seed {}", options.seed);
    if held < users {
        what = format!("{what} ({users} requested, but the open file limit is {open_files})");
    }
    Ok((synthetic::script(held, options.seed), what))
}

/// A prefix that no other run has, not even one that starts at the same moment.
fn fresh_prefix() -> Result<String, Failure> {
    let mut chosen = [0u8; 6];
    getrandom::fill(&mut chosen).map_err(Failure::failed)?;
    let hexadecimal = base16ct::lower::encode_string(&chosen);
    Ok(format!("r{hexadecimal}-"))
}

fn context(options: &ReplayOptions, script: Script, prefix: &str) -> Result<ReplayContext, Failure> {
    for name in &script.users {
        rollcall_presence::UserId::new(&format!("{prefix}{name}"))
            .map_err(|e| ReplayError::Prefix(prefix.into(), e))?;
    }
    let nodes = client::servers(&options.nodes, &options.client)?;
    let credentials = Credentials::of(&options.client)?;
    if !credentials.can_mint() {
        return Err(Failure::usage(ReplayError::NoKey));
    }
    let convergence_max = options.through_faults.then_some(options.convergence_max);
    Ok(ReplayContext::new(script, prefix, credentials, nodes, convergence_max)?)
}

async fn play(context: &Arc<ReplayContext>, pace: Pace, title: String) -> Result<bool, Failure> {
    let shown = progress_bar("loading contacts", context.script.users.len());
    context.load_contacts(|| shown.inc(1)).await?;
    shown.finish_and_clear();
    let before = context.read_all().await?;
    if let Some(busy) = before.iter().position(|s| s.status != Status::Offline) {
        return Err(ReplayError::AlreadyOnline(context.name(busy as UserIx).into()).into());
    }
    let strictness = match pace {
        _ if context.through_faults() => Strictness::ThroughFaults,
        Pace::Lockstep => Strictness::EachTransition,
        Pace::Fast | Pace::Speed(_) => Strictness::LatestState,
    };
    let bases: Vec<u64> = before.iter().map(|s| s.version).collect();
    context.mark_created(&bases);
    context.begin(Checker::new(strictness, context.script.friends.clone(), &bases));

    let started = Instant::now();
    let played = play_with_progress(context, pace).await?;
    let wall = started.elapsed();
    // Read before the checks below, which are not part of the measurement.
    let memory = context.memory().await?;

    if context.through_faults() {
        final_checks::wait_until_all_offline(context).await?;
    }
    let shown = progress_bar("checking histories", context.script.users.len());
    let history = final_checks::check_histories(context, || shown.inc(1)).await?;
    shown.finish_and_clear();
    final_checks::check_final(context, &played, pace).await?;
    let disruptions = context.through_faults().then(|| context.disruptions.counts());
    let checker = context.checker();
    let (script, played, verdict, memory) = (&context.script, &played, &checker.verdict(), &memory);
    let report =
        Report { title, script, played, verdict, disruptions, history, latency: checker.latency(), wall, memory };
    write!(std::io::stdout(), "{}", rollcall_config::printable::message(&report.to_string()))
        .map_err(Failure::output)?;
    Ok(verdict.violations() == 0)
}

/// Plays the script and shows the progress.
async fn play_with_progress(context: &Arc<ReplayContext>, pace: Pace) -> Result<PlaybackStats, ClientError> {
    let shown = progress_bar("replaying", context.script.steps.len());
    let player = Player::new(context.clone(), pace);
    let play = player.play(|done| shown.set_position(done as u64));
    let mut tick = tokio::time::interval(TICK);
    tokio::pin!(play);
    let played = loop {
        tokio::select! {
            played = &mut play => break played,
            _ = tick.tick(), if context.through_faults() => {
                let (reconnects, away) = (context.disruptions.counts().reconnects, context.disruptions.disconnected());
                shown.set_message(format!("replaying, {reconnects} reconnects, {away} disconnected"));
            }
        }
    };
    shown.finish_and_clear();
    played
}
