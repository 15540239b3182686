//! `rollcall replay`: plays the sessions of many users, recorded or generated, and checks what each of them was shown.
//!
//! Owns the command: input, contacts, playback, checks and report. `trace` and `synthetic` provide the script, `player` plays
//! it, and the checker, which is pure, finds the violations: differences between what was received and what should have been.
//! The exit code is 1 if there are any. The users are deleted at the end, except those that existed before.
//!
//! A replay *through faults* (`--through-faults`) allows nodes to fail while it runs.

mod account;
mod api_client;
mod chain;
mod connected_user;
mod disruptions;
mod ending;
mod frames;
mod judge;
mod patience;
mod player;
mod report;
mod resumable_session;
mod script;
mod stage;
mod synthetic;
mod trace;
mod verdict;

use super::{
    client::{self, Advise as _, Credentials},
    command_line::ReplayOptions,
    failure::{FAILED, Failure},
    open_files, stop,
    terminal::bar,
};
use judge::{Judge, Strictness};
use player::{Pace, Played, Player, STEPS_IN_FLIGHT};
use report::Report;
use rollcall_client::{ClientError, Status};
use rollcall_config::text_file;
use script::{Script, UserIx};
use stage::Stage;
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
    FewFiles(usize, u64),
    /// Nothing was sent.
    #[error(
        "a replay requires at least two users and a file descriptor for each connection (the open file limit is {0})"
    )]
    TooFew(u64),
    /// Contacts may have been added. All connections are closed.
    #[error("{}", .0.advised())]
    Client(#[from] ClientError),
    /// Contacts were added, but nothing was played.
    #[error("user {0} is already online: use a different --prefix, or wait until the user's sessions have ended")]
    Busy(String),
}

/// Plays a script and prints the report. Returns `false` if there was a violation.
pub(crate) async fn run(options: &ReplayOptions) -> Result<bool, Failure> {
    let open_files = open_files::raise();
    let (script, what) = script_of(options, open_files)?;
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
    let stage = Arc::new(stage(options, script, &prefix)?);
    if options.prefix.is_none() {
        stage.are_all_invented();
    }
    let faults = if options.through_faults { ", tolerating faults" } else { "" };
    let title = format!("{what}, {}{faults}, user IDs {prefix}*", said(pace));
    let played = tokio::select! {
        played = play(&stage, pace, title) => played,
        () = stop::signalled() => Err(Failure { code: FAILED, message: None }),
    };
    stage.delete_people().await;
    played
}

fn said(pace: Pace) -> String {
    match pace {
        Pace::Lockstep => "in lockstep".into(),
        Pace::Fast => "at full speed".into(),
        Pace::Speed(times) => format!("at {times}x speed"),
    }
}

/// The script to play, and its title.
fn script_of(options: &ReplayOptions, open_files: u64) -> Result<(Script, String), ReplayError> {
    let Some(users) = options.synthetic else {
        let file = options.file.clone().unwrap_or_default();
        let unreadable = |source| ReplayError::Unreadable { file: file.clone(), source };
        let text = text_file::decode(&std::fs::read(&file).map_err(unreadable)?);
        let text = text.map_err(|why| unreadable(std::io::Error::other(why)))?;
        let messages = trace::messages(&text).map_err(|source| ReplayError::Trace { file: file.clone(), source })?;
        let script = trace::script(&messages);
        let peak = script.peak().0;
        if peak as u64 + OTHER_FILES > open_files {
            return Err(ReplayError::FewFiles(peak, open_files));
        }
        return Ok((script, format!("replay of {}", file.display())));
    };
    let most = u32::try_from(open_files.saturating_sub(OTHER_FILES)).unwrap_or(u32::MAX);
    let held = if options.write.is_some() { users } else { users.min(most) };
    if held < 2 {
        return Err(ReplayError::TooFew(open_files));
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
    let hexadecimal: String = chosen.iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("r{hexadecimal}-"))
}

fn stage(options: &ReplayOptions, script: Script, prefix: &str) -> Result<Stage, Failure> {
    for name in &script.users {
        rollcall_presence::UserId::new(&format!("{prefix}{name}"))
            .map_err(|e| ReplayError::Prefix(prefix.into(), e))?;
    }
    let nodes = client::servers(&options.nodes, &options.client)?;
    let credentials = Credentials::of(&options.client)?;
    if !credentials.mints() {
        return Err(Failure::usage(ReplayError::NoKey));
    }
    let convergence_max = options.through_faults.then_some(options.convergence_max);
    Ok(Stage::new(script, prefix, credentials, nodes, convergence_max)?)
}

async fn play(stage: &Arc<Stage>, pace: Pace, title: String) -> Result<bool, Failure> {
    let shown = bar("loading contacts", stage.script.users.len());
    stage.load_contacts(|| shown.inc(1)).await?;
    shown.finish_and_clear();
    let before = stage.read_all().await?;
    if let Some(busy) = before.iter().position(|s| s.status != Status::Offline) {
        return Err(ReplayError::Busy(stage.name(busy as UserIx).into()).into());
    }
    let strictness = match pace {
        _ if stage.through_faults() => Strictness::ThroughFaults,
        Pace::Lockstep => Strictness::EachTransition,
        Pace::Fast | Pace::Speed(_) => Strictness::LatestState,
    };
    let bases: Vec<u64> = before.iter().map(|s| s.version).collect();
    stage.are_invented(&bases);
    stage.begin(Judge::new(strictness, stage.script.friends.clone(), &bases));

    let started = Instant::now();
    let played = perform(stage, pace).await?;
    let wall = started.elapsed();
    // Read before the checks below, which are not part of the measurement.
    let memory = stage.memory().await?;

    if stage.through_faults() {
        ending::everybody_offline(stage).await?;
    }
    let shown = bar("checking histories", stage.script.users.len());
    let history = ending::check_histories(stage, || shown.inc(1)).await?;
    shown.finish_and_clear();
    ending::check_final(stage, &played, pace).await?;
    let disruptions = stage.through_faults().then(|| stage.disruptions.counts());
    let judge = stage.judge();
    let (script, played, verdict, memory) = (&stage.script, &played, &judge.verdict(), &memory);
    let report =
        Report { title, script, played, verdict, disruptions, history, latency: judge.latency(), wall, memory };
    write!(std::io::stdout(), "{report}").map_err(Failure::output)?;
    Ok(verdict.faults() == 0)
}

/// Plays the script and shows the progress.
async fn perform(stage: &Arc<Stage>, pace: Pace) -> Result<Played, ClientError> {
    let shown = bar("replaying", stage.script.steps.len());
    let player = Player::new(stage.clone(), pace);
    let play = player.play(|done| shown.set_position(done as u64));
    let mut tick = tokio::time::interval(TICK);
    tokio::pin!(play);
    let played = loop {
        tokio::select! {
            played = &mut play => break played,
            _ = tick.tick(), if stage.through_faults() => {
                let (reconnects, away) = (stage.disruptions.counts().reconnects, stage.disruptions.away());
                shown.set_message(format!("replaying, {reconnects} reconnects, {away} disconnected"));
            }
        }
    };
    shown.finish_and_clear();
    played
}
