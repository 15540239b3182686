//! A node as a child process with its own directory and ports, started as an operator would.
//!
//! Settings are passed through the environment and as options; addresses are read from the first lines of output. `Drop` stops the node,
//! and if the test process dies, the [`Reaper`] does.

use super::{node_host::NodeHost, output::Output, program::command, reaper::Reaper};
use crate::{
    clients::{client::Client, token::Claims},
    wait::{DEADLINE, poll},
};
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, ExitStatus, Stdio},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    thread,
};

/// The default number of partitions: enough to spread users, but few enough for a quick start.
const PARTITIONS: &str = "8";

/// Lets the node choose a free port when it starts.
const ANY_PORT: &str = "127.0.0.1:0";

/// How to start a node.
#[derive(Debug, Clone, Default)]
pub struct Launch {
    settings: Vec<(String, String)>,
    args: Vec<String>,
    /// The `host:port` for clients and the one for other nodes, if they must stay the same after a restart.
    fixed: Option<[String; 2]>,
    /// The file with the key that signs tokens, if it is not the generated one.
    auth_key: Option<PathBuf>,
    /// The command that starts the program, if it is not started directly, such as `nsenter` with its options.
    within: Vec<String>,
    /// The data directory, if it is not the default one.
    data: Option<PathBuf>,
    /// The program, if it is not the one under test.
    pub program: Option<PathBuf>,
}

/// The environment variable of a setting.
fn variable(setting: &str) -> String {
    format!("ROLLCALL_{}", setting.to_uppercase().replace('.', "__"))
}

impl Launch {
    /// Changes a setting through the environment, by its dotted name.
    #[must_use]
    pub fn set(mut self, name: &str, value: impl ToString) -> Self {
        self.settings.push((variable(name), value.to_string()));
        self
    }

    /// Removes a setting that [`set`](Self::set) has changed.
    #[must_use]
    pub fn unset(mut self, name: &str) -> Self {
        self.settings.retain(|(set, _)| *set != variable(name));
        self
    }

    /// Sets an environment variable that is not a setting.
    #[must_use]
    pub fn env(mut self, name: &str, value: impl ToString) -> Self {
        self.settings.push((name.into(), value.to_string()));
        self
    }

    /// Adds an option of `rollcall serve`.
    #[must_use]
    pub fn arg(mut self, arg: impl Into<String>) -> Self {
        self.args.push(arg.into());
        self
    }

    /// Listens for clients on `http` and for other nodes on `peer`, also after every restart.
    #[must_use]
    pub(crate) fn at(mut self, http: &str, peer: &str) -> Self {
        self.fixed = Some([http.into(), peer.into()]);
        self
    }

    /// Sets the file with the key that signs tokens.
    #[must_use]
    pub(crate) fn auth_key(mut self, file: &Path) -> Self {
        self.auth_key = Some(file.into());
        self.set("auth.key_file", file.display())
    }

    /// Uses the addresses, the data directory and the environment of a place.
    #[must_use]
    pub fn on(mut self, place: NodeHost) -> Self {
        self.settings.extend(place.env);
        (self.within, self.data) = (place.within, place.data);
        self.at(&place.http, &place.peer)
    }

    /// Creates the node's directory without starting a process.
    pub(crate) fn prepare(self) -> Server {
        let directory = tempfile::Builder::new().prefix("rollcall-test-").tempdir().expect("a directory").keep();
        let data = self.data.clone().unwrap_or_else(|| directory.join("data"));
        Server::prepared(self, directory, data)
    }

    /// Starts the node in a new directory.
    ///
    /// # Panics
    /// If it does not become ready.
    #[must_use]
    pub fn start(self) -> Server {
        let directory = tempfile::Builder::new().prefix("rollcall-test-").tempdir().expect("a directory").keep();
        let data = directory.join("data");
        match self.start_in(directory, data) {
            Ok(server) => server,
            Err(refusal) => panic!("the node did not start ({:?}):\n{}", refusal.status, refusal.printed),
        }
    }

    /// Starts the node on a copy of `data`, after `damage` has changed the copy. The node may refuse to start.
    ///
    /// # Errors
    /// [`FailedStart`] if it ended before it was ready.
    ///
    /// # Panics
    /// If it neither becomes ready nor ends.
    pub fn start_on_copy(self, data: &Path, damage: impl FnOnce(&Path)) -> Result<Server, FailedStart> {
        let directory = tempfile::Builder::new().prefix("rollcall-test-").tempdir().expect("a directory").keep();
        let copy = directory.join("data");
        copy_directory(data, &copy);
        damage(&copy);
        self.start_in(directory, copy)
    }

    /// Starts the node on `data` itself, which another node may be using.
    ///
    /// # Errors
    /// [`FailedStart`] if it ended before it was ready.
    pub fn start_on(self, data: &Path) -> Result<Server, FailedStart> {
        let directory = tempfile::Builder::new().prefix("rollcall-test-").tempdir().expect("a directory").keep();
        self.start_in(directory, data.to_owned())
    }

    fn start_in(self, directory: PathBuf, data: PathBuf) -> Result<Server, FailedStart> {
        let mut server = Server::prepared(self, directory, data);
        server.run(ANY_PORT)?;
        Ok(server)
    }
}

/// A node that ended instead of becoming ready.
#[derive(Debug)]
pub struct FailedStart {
    /// The exit status.
    pub status: ExitStatus,
    /// Its whole output.
    pub printed: String,
}

/// A node, running or stopped.
#[derive(Debug)]
pub struct Server {
    launch: Launch,
    /// The data directory.
    pub data: PathBuf,
    /// The parent directory, which tests may use for other files. It is removed at the end.
    pub directory: PathBuf,
    reaper: Reaper,
    running: Option<(Child, Output)>,
    /// The `host:port` for clients.
    pub address: String,
    secret: String,
    /// Whether the test has ever paused it, stopped it or made it fall behind.
    pub(crate) is_disturbed: AtomicBool,
}

impl Server {
    /// Starts a launch with the default settings, which tests can change.
    #[must_use]
    pub fn launch() -> Launch {
        Launch::default().set("cluster.partitions", PARTITIONS)
    }

    fn prepared(launch: Launch, directory: PathBuf, data: PathBuf) -> Self {
        // A test with a hundred clients, beside others, exceeds the default limit of macOS.
        rollcall_node::admin::open_files::raise();
        let address = launch.fixed.as_ref().map_or_else(String::new, |[http, _]| http.clone());
        let reaper = Reaper::new(&directory);
        Self {
            launch,
            data,
            directory,
            reaper,
            running: None,
            address,
            secret: String::new(),
            is_disturbed: false.into(),
        }
    }

    fn run(&mut self, http: &str) -> Result<(), FailedStart> {
        self.begin(http);
        self.get_ready()
    }

    /// Starts the process without waiting for it.
    fn begin(&mut self, http: &str) {
        let (http, peer) = match &self.launch.fixed {
            Some([http, peer]) => (http.as_str(), peer.as_str()),
            None => (http, ANY_PORT),
        };
        let mut child = command(self.launch.program.as_deref(), &self.directory, &self.launch.within)
            .args(["serve", "--http", http, "--peer", peer, "--data-dir"])
            .arg(&self.data)
            .args(&self.launch.args)
            .envs(self.launch.settings.iter().map(|(n, v)| (n, v)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        self.reaper.watch(Some(child.id()));
        let output = Output::follow(child.stdout.take().expect("a pipe"), child.stderr.take().expect("a pipe"));
        self.running = Some((child, output));
    }

    /// Sets the list of nodes to join, from the next start on.
    pub(crate) fn rejoin(&mut self, join: &str) {
        self.launch = self.launch.clone().set("cluster.join", join);
    }

    /// Changes how the node is started, from the next start on.
    pub fn relaunch(&mut self, change: impl FnOnce(Launch) -> Launch) {
        self.launch = change(std::mem::take(&mut self.launch));
    }

    /// Starts the process of a prepared or stopped node without waiting for it.
    pub(crate) fn awake(&mut self) {
        self.begin(ANY_PORT);
    }

    /// Waits until the node is ready.
    ///
    /// # Errors
    /// If the process exits first.
    pub fn get_ready(&mut self) -> Result<(), FailedStart> {
        let output = self.output().clone();
        let address = match &self.launch.fixed {
            Some([http, _]) => Some(http.clone()),
            None => output.find(|lines| lines.iter().find_map(|l| address(l))),
        };
        if !address.as_ref().is_some_and(|a| ready(a, &output)) {
            let (mut child, _) = self.running.take().expect("a started node");
            child.kill().ok();
            let status = child.wait().expect("a child's status");
            self.reaper.watch(None);
            let _ = output.ended();
            return Err(FailedStart { status, printed: output.to_string() });
        }
        self.address = address.unwrap_or_default();
        let key = self.launch.auth_key.clone().unwrap_or_else(|| self.data.join("auth.key"));
        let secret = fs::read_to_string(key).unwrap_or_default();
        self.secret = secret.strip_suffix('\n').unwrap_or(&secret).to_owned();
        Ok(())
    }

    /// Whether a process was started and the test has not ended it.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// The process id.
    ///
    /// # Panics
    /// If the node is not running.
    #[must_use]
    pub fn process(&self) -> u32 {
        self.running.as_ref().expect("a running node").0.id()
    }

    /// Kills the node and removes its data directory, as if the disk were lost.
    ///
    /// # Panics
    /// If the directory cannot be removed.
    pub fn wipe(&mut self) {
        self.kill9();
        fs::remove_dir_all(&self.data).expect("a data directory");
    }

    /// Gives a node that has never run a copy of the directory `data`.
    pub fn copy_data_from(&self, data: &Path) {
        copy_directory(data, &self.data);
    }

    /// Allows the node to count as slow, because the test makes it fall behind. Signals and kills do that by themselves.
    pub fn mark_disturbed(&self) {
        self.is_disturbed.store(true, Ordering::Relaxed);
    }

    /// Kills the node without warning.
    pub fn kill9(&mut self) {
        if let Some((mut child, _)) = self.running.take() {
            self.is_disturbed.store(true, Ordering::Relaxed);
            child.kill().ok();
            child.wait().ok();
            self.reaper.watch(None);
        }
    }

    /// Asks the node to stop and waits for its end. The second signal makes it skip the pause in which load balancers would notice.
    ///
    /// # Panics
    /// If it does not end within the deadline.
    pub fn terminate(&mut self) -> ExitStatus {
        self.ask_to_stop();
        self.ask_to_stop();
        let (mut child, output) = self.running.take().expect("a running node");
        assert!(output.ended(), "SIGTERM did not end the node:\n{output}");
        let status = child.wait().expect("a child's status");
        self.reaper.watch(None);
        status
    }

    /// Starts the node again with the same data, on a new port. Kills it first if it is running.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn restart(&mut self) {
        self.restart_at(ANY_PORT);
    }

    /// Like [`Server::restart`], but with the same address, so that clients find the node again.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn restart_in_place(&mut self) {
        self.restart_at(&self.address.clone());
    }

    fn restart_at(&mut self, http: &str) {
        self.kill9();
        if let Err(refusal) = self.run(http) {
            panic!("the node did not start again ({:?}):\n{}", refusal.status, refusal.printed);
        }
    }

    /// The output of the running process.
    ///
    /// # Panics
    /// If the node is not running.
    #[must_use]
    pub fn output(&self) -> &Output {
        &self.running.as_ref().expect("a running node").1
    }

    /// The secret that signs tokens.
    #[must_use]
    pub fn secret(&self) -> &str {
        &self.secret
    }

    /// New users that no other test of this process has. Each id is the name with a number; the numbers all have the same length.
    #[must_use]
    pub fn people<const N: usize>(&self, names: [&str; N]) -> [Client; N] {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        names.map(|name| self.client(&format!("{name}-{:04}", NEXT.fetch_add(1, Ordering::Relaxed)), "user"))
    }

    /// A client whose token has this `sub` and `scope`.
    #[must_use]
    pub fn client(&self, id: &str, scope: &str) -> Client {
        Client::new(&self.address, id, Claims::of(id).with("scope", scope).sign(&self.secret))
    }

    /// A client with the scope `service`, which may act for every user.
    #[must_use]
    pub fn service(&self) -> Client {
        self.client("the-service", "service")
    }

    /// A client with the scope `admin`, which may see the cluster.
    #[must_use]
    pub fn admin(&self) -> Client {
        self.client("the-admin", "admin")
    }

    /// The value of a series in its metrics.
    ///
    /// # Panics
    /// If there is none.
    pub async fn metric(&self, series: &str) -> u64 {
        let metrics = self.admin().get("/metrics").await.body;
        let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok());
        value.unwrap_or_else(|| panic!("{series} is not in:\n{metrics}"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if thread::panicking()
            && let Some((_, output)) = &self.running
        {
            eprintln!("--- the node printed ---\n{output}");
        }
        self.kill9();
    }
}

/// Finds the address in a line such as `listening on http://127.0.0.1:40113`.
fn address(line: &str) -> Option<String> {
    let rest = line.split_once("http://")?.1;
    let end = rest.find(|c: char| !(c.is_ascii_alphanumeric() || ".:-[]".contains(c))).unwrap_or(rest.len());
    let address = rest[..end].trim_end_matches('.');
    address.contains(':').then(|| address.to_owned())
}

/// Waits until `/readyz` answers with 200. Returns `false` if the node ends first, or after the deadline.
fn ready(address: &str, output: &Output) -> bool {
    poll(|| match ask_ready(address) {
        Ok(answer) if answer.starts_with("HTTP/1.1 200") => Some(true),
        _ => output.is_closed().then_some(false),
    })
    .unwrap_or(false)
}

fn ask_ready(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    write!(stream, "GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Unpacks the `.gz` files of a fixture.
fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory to copy").flatten() {
        let target = to.join(entry.file_name());
        if entry.metadata().expect("a file").is_dir() {
            copy_directory(&entry.path(), &target);
        } else if target.extension().is_some_and(|extension| extension == "gz") {
            let unpacked = fs::File::create(target.with_extension("")).expect("a file");
            let status = std::process::Command::new("gzip").arg("-dc").arg(entry.path()).stdout(unpacked).status();
            assert!(status.expect("gzip runs").success());
        } else {
            fs::copy(entry.path(), target).expect("a copied file");
        }
    }
}
