//! Rollcall's nodes, and `rollcall bench` as the load on them.

use super::{Build, Plan};
use rollcall_tests::{ProcessCluster, StatusAnswer, cpu_time, resident_kib};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::Command,
    time::sleep,
};

/// The largest `presence.session_ttl_ms`, for populations that send no heartbeats.
pub(super) const LONG_SESSION_TTL_MS: &str = "86400000";

/// Running nodes with default settings.
pub(super) struct Nodes {
    pub(super) cluster: ProcessCluster,
    /// The program whose `bench` is the load.
    load: PathBuf,
}

/// What the nodes had used at a moment of a benchmark.
#[derive(Debug, Clone, Copy)]
struct Reading {
    used: Duration,
}

/// What the nodes used in one phase of a benchmark.
#[derive(Debug, Clone, Copy)]
pub(super) struct Phase {
    pub(super) used: Duration,
}

/// What came of a benchmark.
pub(super) struct Benched {
    /// What `rollcall bench --json` printed.
    figures: Value,
    phases: BTreeMap<String, Phase>,
    /// The memory of all nodes when each phase began.
    memory_kib: BTreeMap<String, u64>,
}

impl Nodes {
    /// Starts a cluster and lets it come to rest.
    pub(super) async fn start(count: usize, plan: &Plan) -> Self {
        Self::start_with(Build::Measured, count, plan, &[]).await
    }

    /// Like [`start`](Self::start), for either build, and with these settings changed.
    pub(super) async fn start_with(build: Build<'_>, count: usize, plan: &Plan, settings: &[(&str, &str)]) -> Self {
        let mut usual = ProcessCluster::plan(count).set("cluster.partitions", plan.scale.partitions);
        if let Build::Baseline(program) = build {
            usual = usual.program(program.to_owned());
        }
        let cluster = settings.iter().fold(usual, |cluster, (name, value)| cluster.set(name, value)).start().await;
        sleep(plan.settling).await;
        Self { cluster, load: plan.load.clone() }
    }

    /// The sum of the terms of all partitions.
    pub(super) async fn terms(&self) -> u64 {
        self.cluster
            .until_status(0, "all leaders", StatusAnswer::healthy)
            .await
            .terms()
            .expect("a term for each leader")
    }

    /// The reads of all nodes' state stores.
    pub(super) async fn disk_reads(&self) -> u64 {
        let mut reads = 0;
        for at in self.cluster.running() {
            reads += self.cluster.node(at).metric("rollcall_state_disk_reads_total").await;
        }
        reads
    }

    pub(super) fn processes(&self) -> Vec<u32> {
        self.cluster.running().iter().map(|at| self.cluster.node(*at).process()).collect()
    }

    /// The CPU time of all nodes.
    pub(super) fn used(&self) -> Duration {
        self.processes().into_iter().map(cpu_time).sum()
    }

    pub(super) fn memory_kib(&self) -> u64 {
        self.processes().into_iter().map(resident_kib).sum()
    }

    /// Runs `rollcall bench` on all nodes. It says on standard error which phase begins.
    pub(super) async fn bench(&self, args: &[&str]) -> Benched {
        let urls: Vec<String> = self.cluster.addresses().iter().map(|address| format!("http://{address}")).collect();
        let mut running = bench_command(&self.load, &urls, args)
            .arg("--auth-key")
            .arg(self.cluster.keys.join("auth.key"))
            .spawn()
            .expect("the program starts");
        let mut lines = BufReader::new(running.stderr.take().expect("a pipe")).lines();
        let mut begun: Vec<(String, Reading)> = Vec::new();
        let mut memory_kib = BTreeMap::new();
        while let Some(line) = lines.next_line().await.expect("a readable pipe") {
            // Progress lines are indented.
            if line.starts_with(' ') {
                eprintln!("  {line}");
                continue;
            }
            memory_kib.insert(line.clone(), self.memory_kib());
            begun.push((line, Reading { used: self.used() }));
        }
        let figures = figures(&mut running).await;
        let phases = begun.windows(2).map(|pair| {
            let [(name, from), (_, to)] = pair else { unreachable!("windows of two") };
            (name.clone(), Phase { used: to.used.saturating_sub(from.used) })
        });
        let phases = phases.collect();
        assert!(!figures.is_null(), "the benchmark failed: {begun:?}");
        if figures["complete"] == false {
            eprintln!("  some clients did NOT receive an acknowledged state");
        }
        Benched { figures, phases, memory_kib }
    }
}

/// `rollcall bench` on the servers with these addresses.
pub(super) fn bench_command(program: &Path, urls: &[String], args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(["bench", "--json", "--url", &urls[0], "--nodes", &urls.join(",")]).args(args);
    for name in ["ROLLCALL_URL", "ROLLCALL_TOKEN", "ROLLCALL_CA_FILE"] {
        command.env_remove(name);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// What a benchmark prints in the end, or `null` if it fails.
pub(super) async fn figures(running: &mut tokio::process::Child) -> Value {
    let mut printed = String::new();
    running.stdout.take().expect("a pipe").read_to_string(&mut printed).await.expect("text");
    running.wait().await.expect("its end");
    serde_json::from_str(&printed).unwrap_or_default()
}

impl Benched {
    /// A figure by its path, such as `/notifications/p99_ms`.
    pub(super) fn figure(&self, path: &str) -> f64 {
        let found = self.figures.pointer(path).and_then(Value::as_f64);
        found.unwrap_or_else(|| panic!("no {path} in {}", self.figures))
    }

    /// What the nodes used in a phase.
    pub(super) fn phase(&self, name: &str) -> Phase {
        *self.phases.get(name).unwrap_or_else(|| panic!("no {name:?} in {:?}", self.phases))
    }

    pub(super) fn memory_kib(&self, phase: &str) -> u64 {
        *self.memory_kib.get(phase).unwrap_or_else(|| panic!("no {phase:?} in {:?}", self.phases))
    }
}
