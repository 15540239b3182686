//! The nodes of a run: which of them are members, which have a fault, and whether the cluster is whole.

use super::last_output::{is_fenced, last_lines};
use rollcall_tests::{
    Client, Endpoints, ProcessCluster, StatusAnswer,
    history::{History, RESTART, Recorder},
    looked_for,
};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::timeout;

/// How long the cluster may take to become whole after a fault.
const WHOLE_MAX: Duration = Duration::from_secs(90);
/// How long a node may take to become ready. After that its state is printed, and it gets the same time again.
const READY_MAX: Duration = Duration::from_secs(30);
/// The time limit for one answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// How long to wait for a node to end after its disk failed.
const ENDING_MAX: Duration = Duration::from_secs(3);

/// How many partitions each node led, according to the last record of each partition.
fn last_led(history: &History) -> BTreeMap<String, usize> {
    let last: BTreeMap<u64, &str> = history.roles.iter().map(|role| (role.partition, role.leader.as_str())).collect();
    let mut led = BTreeMap::new();
    for leader in last.into_values() {
        *led.entry(leader.to_owned()).or_insert(0) += 1;
    }
    led
}

/// A cluster, and the state of its nodes.
#[derive(Debug)]
pub(super) struct ClusterMembers {
    pub(super) cluster: ProcessCluster,
    pub(super) recorder: Recorder,
    pub(super) endpoints: Endpoints,
    /// The places of the nodes that are members, whether they run or not.
    members: Vec<usize>,
    /// Members that have a fault.
    pub(super) struck: BTreeSet<usize>,
    /// Nodes whose disk failed in this round. Each may end late if its output contains this word.
    pub(super) excused: BTreeMap<usize, &'static str>,
    /// What nodes did although they must not.
    pub(super) findings: Vec<String>,
    /// What the run itself failed to do.
    pub(super) failures: Vec<String>,
}

impl ClusterMembers {
    pub(super) fn new(cluster: ProcessCluster, recorder: Recorder, endpoints: Endpoints) -> Self {
        let members = (0..cluster.len()).collect();
        let (struck, excused) = (BTreeSet::new(), BTreeMap::new());
        let (findings, failures) = (Vec::new(), Vec::new());
        Self { cluster, recorder, endpoints, members, struck, excused, findings, failures }
    }

    /// The places of all members.
    pub(super) fn all(&self) -> Vec<usize> {
        self.members.clone()
    }

    pub(super) fn name(&self, at: usize) -> String {
        self.cluster.name(at).to_owned()
    }

    /// The names of these nodes.
    pub(super) fn names(&self, at: &[usize]) -> Vec<String> {
        at.iter().map(|at| self.name(*at)).collect()
    }

    /// Records a wrong behaviour of a node. Prints it at once, since the run may end before its report.
    pub(super) fn find(&mut self, what: String) {
        eprintln!("  FOUND: {what}");
        self.findings.push(what);
    }

    /// Records that the run itself failed to do something.
    pub(super) fn fail(&mut self, what: String) {
        eprintln!("  incomplete: {what}");
        self.failures.push(what);
    }

    /// Whether to stop the run: something was found, or has failed.
    pub(super) fn is_over(&self) -> bool {
        !(self.findings.is_empty() && self.failures.is_empty())
    }

    /// Members that run and have no fault.
    pub(super) fn sound(&self) -> Vec<usize> {
        let is_sound = |at: &usize| !self.struck.contains(at) && self.cluster.node(*at).is_running();
        self.members.iter().copied().filter(is_sound).collect()
    }

    /// One of the sound members, chosen by `draw`.
    pub(super) fn any_sound(&self, draw: u64) -> Option<usize> {
        let sound = self.sound();
        let count = u64::try_from(sound.len()).ok().filter(|count| *count > 0)?;
        sound.get(usize::try_from(draw % count).ok()?).copied()
    }

    /// The sound member that leads the most partitions, according to the first node that answers. If no node answers, for example while
    /// client sockets are reset, the last recorded leaders decide.
    pub(super) async fn home_of_most(&self) -> Option<usize> {
        let sound = self.sound();
        let led = match self.any_status(&sound).await {
            Some(status) => status.led(),
            None => self.recorder.look(last_led),
        };
        let count = |at: &usize| led.get(self.cluster.name(*at)).copied().unwrap_or(0);
        sound.into_iter().max_by_key(count)
    }

    async fn any_status(&self, of: &[usize]) -> Option<StatusAnswer> {
        for at in of {
            if let Some(status) = self.cluster.status(*at).await {
                return Some(status);
            }
        }
        None
    }

    /// Waits until a started node serves.
    ///
    /// # Errors
    /// If it does not; contains what it printed.
    pub(super) async fn serves(&mut self, at: usize) -> Result<(), String> {
        let (name, admin) = (self.name(at), self.cluster.admin(at));
        let said = looked_for(READY_MAX, async || {
            let ready = self.is_ready(at, &admin).await;
            ready.then_some(())
        });
        if said.await.is_none() {
            let answer = admin.try_send("GET", "/readyz", &[], None).await;
            let status = self.cluster.status(at).await.map(|status| status.0.to_string());
            eprintln!("  {name} is not ready: {answer:?}\n  {status:?}");
        }
        let ready = tokio::task::block_in_place(|| self.cluster.server(at).get_ready());
        if let Err(failure) = &ready {
            self.check_exit(at, &failure.printed);
        }
        ready.map_err(|refusal| format!("{name} did not serve ({:?}):\n{}", refusal.status, refusal.printed))
    }

    /// Whether the wait is over: the node is ready, or has ended.
    async fn is_ready(&self, at: usize, admin: &Client) -> bool {
        let asked =
            async { admin.try_send("GET", "/readyz", &[], None).await.is_ok_and(|answer| answer.status == 200) };
        self.cluster.node(at).output().is_closed() || timeout(ANSWER_MAX, asked).await.unwrap_or(false)
    }

    /// The last output lines of the node at `at` if its process ended by itself. The process is reaped then.
    pub(super) fn has_ended(&mut self, at: usize) -> Option<String> {
        let server = self.cluster.server(at);
        if !server.is_running() || !server.output().is_closed() {
            return None;
        }
        let printed = server.output().to_string();
        server.kill9();
        self.check_exit(at, &printed);
        Some(last_lines(&printed))
    }

    /// Kills a node. If it has already exited, the reason is still checked.
    pub(super) fn kill(&mut self, at: usize) {
        self.has_ended(at);
        self.cluster.kill9(at);
    }

    /// Records a finding if a node has exited as an old copy or as diverged, even under a fault that permits other exits. The starts from
    /// a reverted disk do not come here.
    fn check_exit(&mut self, at: usize, printed: &str) {
        if is_fenced(printed) {
            let (name, lines) = (self.name(at), last_lines(printed));
            self.find(format!("{name} exited as an old copy or as diverged, but its disk was not reverted:\n{lines}"));
        }
    }

    /// Restarts members that ended by themselves. Each of them is a finding, unless its disk had failed and its output says so.
    pub(super) fn look_for_ended(&mut self, after: &str) {
        for at in self.all() {
            if let Some(printed) = self.has_ended(at) {
                let name = self.name(at);
                if !self.excused.get(&at).is_some_and(|word| printed.to_lowercase().contains(word)) {
                    self.find(format!("{name} exited unexpectedly after {after}:\n{printed}"));
                }
                self.cluster.awake(at);
            }
        }
    }

    /// Waits briefly for a node to end because of a disk failure that is over by now. Returns its last output lines if it ends.
    pub(super) async fn ends_late(&mut self, at: usize) -> Option<String> {
        looked_for(ENDING_MAX, async || self.has_ended(at)).await
    }

    /// Waits until every member serves and the cluster is whole.
    pub(super) async fn whole(&mut self, after: &str) -> Result<(), String> {
        for at in self.all() {
            if !self.cluster.node(at).is_running() {
                self.cluster.awake(at);
            }
            self.serves(at).await.map_err(|why| format!("after {after} {why}"))?;
        }
        let members: Vec<&str> = self.members.iter().map(|at| self.cluster.name(*at)).collect();
        let had_fault = |name: &&str| {
            self.recorder.look(|history| history.faults.iter().flat_map(|fault| &fault.nodes).any(|node| node == name))
        };
        let disturbed: Vec<&str> = members.iter().copied().filter(had_fault).collect();
        let missing = RefCell::new(String::new());
        let found = looked_for(WHOLE_MAX, async || {
            for at in &self.members {
                let formed = match self.cluster.status(*at).await {
                    Some(status) => status.formed_after_faults(&members, &disturbed),
                    None => Err("nothing".into()),
                };
                if let Err(why) = formed {
                    missing.replace(format!("{} reports {why}", self.cluster.name(*at)));
                    return None;
                }
            }
            Some(())
        });
        found
            .await
            .ok_or_else(|| format!("the cluster is not healthy {WHOLE_MAX:?} after {after}: {}", missing.borrow()))
    }

    /// Checks that in the end all replicas of a partition have applied the same entries. Clients would notice a difference only after a
    /// change of leader.
    pub(super) async fn replicas_are_equal(&mut self) {
        let differing = RefCell::new(String::new());
        let members = &self.members;
        let found = looked_for(WHOLE_MAX, async || {
            let mut status = None;
            for at in members {
                status = status.or(self.cluster.status(*at).await);
            }
            let unequal = status?.unequal();
            let equal = unequal.is_empty();
            differing.replace(unequal);
            equal.then_some(())
        });
        if found.await.is_none() {
            let differing = differing.take();
            self.find(format!("replicas have not converged {WHOLE_MAX:?} after the run: {differing}"));
        }
    }

    /// Stops and starts one node after the other.
    ///
    /// # Errors
    /// If the cluster does not become whole after a restart.
    pub(super) async fn restart_each(&mut self) -> Result<(), String> {
        for at in self.all() {
            let fault = self.recorder.fault_begins(RESTART, &[self.cluster.name(at)]);
            let output = self.cluster.node(at).output().clone();
            if !tokio::task::block_in_place(|| self.cluster.terminate(at)).success() {
                self.check_exit(at, &output.to_string());
            }
            let whole = self.whole("a rolling restart").await;
            self.recorder.fault_ends(fault);
            whole?;
        }
        Ok(())
    }

    /// Adds a new node and tells the clients about it. Returns its place.
    ///
    /// # Errors
    /// If it does not serve; contains what it printed.
    pub(super) async fn join(&mut self) -> Result<usize, String> {
        let at = self.cluster.begin_join(|launch| launch);
        self.serves(at).await.map_err(|why| format!("no node could join: {why}"))?;
        self.recorder.name(self.cluster.name(at), &self.cluster.node(at).address);
        self.members.push(at);
        self.tell_clients();
        Ok(at)
    }

    /// Removes the node at `at` from the cluster by a request to another member. The node then ends.
    ///
    /// # Errors
    /// If no member accepts the request.
    pub(super) async fn remove(&mut self, at: usize) -> Result<(), String> {
        let name = self.name(at);
        self.members.retain(|member| *member != at);
        self.struck.remove(&at);
        self.tell_clients();
        let others = self.members.clone();
        let asked = looked_for(WHOLE_MAX, async || {
            for via in &others {
                let path = format!("/v1/cluster/nodes/{name}");
                let answer = self.cluster.admin(*via).try_send("DELETE", &path, &[], None).await;
                if answer.is_ok_and(|answer| answer.status == 202) {
                    return Some(());
                }
            }
            None
        });
        asked.await.ok_or_else(|| format!("{name} could not be removed"))?;
        Ok(())
    }

    /// Gives the clients the addresses of all members, whether they run or not.
    fn tell_clients(&self) {
        self.endpoints.set(self.members.iter().map(|at| self.cluster.node(*at).address.clone()).collect());
    }
}
