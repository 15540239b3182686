//! The processes that hold the clients of a storm, since one process has too few file descriptors.
//!
//! A generator is this program. It reads a JSON command per line, responds to each with its counts, and exits when its input ends.
//! `library/generator.mjs` does the same with the JavaScript client.

use super::{
    super::{ScalePlan, sockets::lock},
    SOCKETS,
    clients::Client,
    dialer::{DialOptions, Dialer},
    round::{Counts, Round, Storm},
};
use crate::comparison::scale::users::ids::id;
use rollcall_tests::{Claims, cpu_time};
use serde::{Deserialize, Serialize};
use std::{
    env,
    io::{self, Write as _},
    path::Path,
    process::{self, Stdio},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdout},
    sync::{Semaphore, watch},
};

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    /// Connects these users, `in_flight` at a time.
    Connect {
        users: Vec<usize>,
        in_flight: usize,
        options: DialOptions,
        secret: String,
    },
    /// The same for the JavaScript client. It gets the tokens of the first users, and the IDs of all who will be online.
    ConnectLibrary {
        tokens: Vec<String>,
        ids: Vec<String>,
        in_flight: usize,
        options: DialOptions,
    },
    /// Drops all sockets, and starts new counts.
    Cut(Storm),
    /// Leaves `shown_offline` out of the response, because it can be long.
    Progress,
    Report,
}

/// The main function of a generator. It blocks its thread, so that commands do not wait behind the clients.
pub(in super::super::super) fn run_generator() -> ! {
    let rounds = watch::Sender::new(Arc::new(Round::default()));
    for line in io::stdin().lines().map_while(Result::ok) {
        let command = serde_json::from_str(&line).expect("a command");
        let is_report = matches!(command, Command::Report);
        match command {
            Command::Connect { users, in_flight, options, secret } => {
                let (dialer, permits) = (Arc::new(Dialer::new(options)), Arc::new(Semaphore::new(in_flight)));
                for user in users {
                    let client = Client::new(user, token(user, &secret), dialer.clone());
                    tokio::spawn(client.run(permits.clone(), rounds.subscribe()));
                }
            }
            Command::Cut(storm) => {
                drop(rounds.send_replace(Arc::new(Round { storm: Some(storm), ..Round::default() })))
            }
            Command::ConnectLibrary { .. } => unreachable!("a command for Node.js"),
            Command::Progress | Command::Report => {}
        }
        let mut counts = lock(&rounds.borrow().counts).clone();
        if !is_report {
            counts.shown_offline.clear();
        }
        if writeln!(io::stdout(), "{}", serde_json::to_string(&counts).expect("JSON")).is_err() {
            break;
        }
    }
    process::exit(0)
}

pub(super) fn token(user: usize, secret: &str) -> String {
    Claims::of(&id(user)).with("scope", "user").sign(secret)
}

struct Generator {
    process: Child,
    responses: Lines<BufReader<ChildStdout>>,
}

impl Generator {
    fn simulated() -> Self {
        let mut command = tokio::process::Command::new(env::current_exe().expect("this program's path"));
        command.arg("storm-generator").arg("--program").arg(rollcall_tests::program());
        // More threads would take a larger share of the cores from the nodes.
        Self::spawn(command.env("TOKIO_WORKER_THREADS", "1")).expect("failed to start a generator")
    }

    fn library(module: &Path) -> Self {
        let mut command = tokio::process::Command::new("node");
        command.args(["--input-type=module", "--eval", include_str!("library/generator.mjs")]).arg(module);
        Self::spawn(&mut command).expect("--library needs `node` on the PATH")
    }

    fn spawn(command: &mut tokio::process::Command) -> io::Result<Self> {
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        Ok(Self { responses: BufReader::new(process.stdout.take().expect("a pipe")).lines(), process })
    }

    async fn write(&mut self, command: &Command) {
        let line = serde_json::to_string(command).expect("JSON") + "\n";
        let input = self.process.stdin.as_mut().expect("a pipe");
        input.write_all(line.as_bytes()).await.expect("a generator has exited");
    }

    async fn read(&mut self) -> Counts {
        let line = self.responses.next_line().await.ok().flatten().expect("a generator has exited");
        serde_json::from_str(&line).expect("counts")
    }
}

/// All generators. They are killed when this is dropped.
#[derive(Default)]
pub(super) struct Generators {
    simulated: Vec<Generator>,
    library: Option<Generator>,
}

impl Generators {
    /// Starts the generators, which begin to connect the first `sockets` users.
    pub(super) async fn start(plan: &ScalePlan, sockets: usize, options: &DialOptions, secret: &str) -> Self {
        let count = plan.storm.generators.map_or(sockets.div_ceil(SOCKETS), usize::from);
        let library = plan.storm.library.as_deref().map(Generator::library);
        let real = if library.is_some() { plan.storm.library_clients.min(sockets) } else { 0 };
        let mut all = Self { simulated: (0..count).map(|_| Generator::simulated()).collect(), library };
        let connect = |index| {
            let (in_flight, options) = (plan.connections.div_ceil(count), options.clone());
            if index < count {
                let users = (real + index..sockets).step_by(count).collect();
                Command::Connect { users, in_flight, options, secret: secret.into() }
            } else {
                let tokens = (0..real).map(|user| token(user, secret)).collect();
                Command::ConnectLibrary { tokens, ids: (0..sockets).map(id).collect(), in_flight, options }
            }
        };
        all.send(connect).await;
        all
    }

    /// Sends each generator the command for its index, and adds up their counts. Not cancel safe.
    pub(super) async fn send(&mut self, command: impl Fn(usize) -> Command) -> Counts {
        for (index, generator) in self.simulated.iter_mut().chain(&mut self.library).enumerate() {
            generator.write(&command(index)).await;
        }
        let mut sum = Counts::default();
        for generator in self.simulated.iter_mut().chain(&mut self.library) {
            sum.merge(generator.read().await);
        }
        sum
    }

    /// The counts of the JavaScript client alone, if it runs.
    pub(super) async fn library_counts(&mut self) -> Option<Counts> {
        let library = self.library.as_mut()?;
        library.write(&Command::Report).await;
        Some(library.read().await)
    }

    pub(super) fn cpu_time(&self) -> Duration {
        self.simulated.iter().chain(&self.library).filter_map(|generator| generator.process.id()).map(cpu_time).sum()
    }
}
