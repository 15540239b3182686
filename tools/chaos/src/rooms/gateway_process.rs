//! A gateway in a process of its own, built on the Rust client, and the handle that starts it.

use futures::{StreamExt as _, stream};
use rollcall_client::{Gateway, GatewayOptions, Server, StreamOptions};
use serde::{Deserialize, Serialize};
use serde_json::Map;
use std::{env, io, ops::Range, path::Path, process::Stdio, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, Command},
    task::spawn_blocking,
};

/// Users who connect at once: as many as the four unanswered `open` frames carry.
const CONCURRENCY: usize = 2_000;

/// What a gateway process does. It is the first line of its input.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) nodes: Vec<String>,
    pub(crate) token: String,
    /// The resume token of the previous process, and the time that its users have to return.
    pub(crate) resume: Option<(String, Duration)>,
    pub(crate) users: Range<u64>,
    pub(crate) rooms: u64,
}

/// A running gateway. Dropping it is a `kill -9`.
pub(crate) struct GatewayProcess {
    child: Child,
    pub(crate) resume: String,
}

impl GatewayProcess {
    /// Returns when all users have joined their rooms.
    pub(crate) async fn start(program: &Path, plan: &Plan) -> Self {
        let mut command = Command::new(env::current_exe().expect("the current executable"));
        command
            .args(["rooms", "gateway", "--program"])
            .arg(program)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let mut this = Self { child: command.spawn().expect("a process"), resume: String::new() };
        this.send(serde_json::to_string(plan).expect("JSON")).await;
        let mut output = BufReader::new(this.child.stdout.take().expect("a pipe")).lines();
        this.resume = output.next_line().await.ok().flatten().expect("the gateway starts");
        this
    }

    /// Closes the streams of all users with a lower number.
    pub(crate) async fn close_below(&mut self, user: u64) {
        self.send(user.to_string()).await;
    }

    async fn send(&mut self, line: String) {
        self.child
            .stdin
            .as_mut()
            .expect("a pipe")
            .write_all((line + "\n").as_bytes())
            .await
            .expect("a running gateway");
    }
}

async fn next_line() -> Option<String> {
    spawn_blocking(|| io::stdin().lines().next()?.ok()).await.ok()?
}

/// Runs the gateway until its input ends.
pub(crate) async fn run() {
    let plan: Plan = serde_json::from_str(&next_line().await.expect("a plan")).expect("a plan");
    let mut nodes = plan.nodes.iter().map(|node| Server::at(&format!("http://{node}")).expect("an address"));
    let mut options = GatewayOptions::new(nodes.next().expect("a node"), plan.token).or_at(nodes);
    if let Some((token, window)) = plan.resume {
        options = options.resume(token, window);
    }
    let gateway = Gateway::connect(options).await.expect("a connection");
    let enter = async |user: u64| {
        let options = StreamOptions::from(&*format!("u{user}")).id(user).contacts(false).rooms(&["call-*"]);
        let stream = Arc::new(gateway.open(options).await.expect("a stream"));
        stream.join(&format!("call-{}", user % plan.rooms), Some(Map::new())).await.expect("a join");
        let reader = stream.clone();
        tokio::spawn(async move { while reader.recv().await.is_ok() {} });
        stream
    };
    let streams: Vec<_> = stream::iter(plan.users).map(&enter).buffer_unordered(CONCURRENCY).collect().await;
    println!("{}", gateway.resume_token().expect("a resume token"));
    while let Some(below) = next_line().await.and_then(|line| line.parse::<u64>().ok()) {
        for stream in streams.iter().filter(|stream| stream.id() < below) {
            tokio::spawn(stream.close());
        }
    }
}
