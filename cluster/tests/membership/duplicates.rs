//! A copy of a data directory runs beside its original. One of them exits, and the cluster goes on.

use crate::support::{
    self,
    test_cluster::{TestCluster, node},
};
use rollcall_cluster::{Cluster, Environment, NoObserver, NoPresence, Options, StartError};
use std::{
    path::PathBuf,
    process::Command,
    sync::{Arc, OnceLock},
};

/// The number under which the copy of node 3 runs. `TestCluster::moved` gives it that port.
const COPY: u64 = 7;

/// A cluster of three, of which node 3 is stopped, and the options of a copy of node 3 at another address.
async fn with_copy() -> (TestCluster, Options) {
    let several = TestCluster::over_sockets(2);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    several.stop(3).await;
    let copy = Options { data_dir: several.dir.path().join("copy"), ..several.moved(3, &[]) };
    let original = several.options(3, &[]).data_dir;
    assert!(Command::new("cp").arg("-a").arg(original).arg(&copy.data_dir).status().unwrap().success());
    (several, copy)
}

async fn is_admitted(several: &TestCluster, cluster: &Cluster) {
    support::until("the cluster has admitted this process", || {
        let member = cluster.placement().borrow().members[&node(3)].clone();
        (member.generation, member.peer) == (cluster.identity().generation, cluster.peer_addr().to_string())
    })
    .await;
    several.settled(3, 3, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_duplicate_that_starts_second_exits_regardless_of_its_generation() {
    let (several, copy) = with_copy().await;
    let original = several.options(3, &[]);
    // First the copy is a node that has moved. The original then knows neither its address nor any in `cluster.join`.
    for ((first, running), (second, newcomer)) in [((COPY, &copy), (3, &original)), ((3, &original), (COPY, &copy))] {
        if first == 3 {
            // The node has gone on in the other directory, so it moves back with that.
            std::fs::remove_dir_all(&original.data_dir).unwrap();
            assert!(
                Command::new("cp").arg("-a").arg(&copy.data_dir).arg(&original.data_dir).status().unwrap().success()
            );
        }
        let running = several.try_start(first, running.clone(), b"key").await.unwrap();
        is_admitted(&several, &running).await;
        let member = several.placement().members[&node(3)].clone();
        // Each attempt raises the generation: each directory tries an equal and a later one.
        for _ in 0..2 {
            let error = several.try_start(second, newcomer.clone(), b"key").await.err().expect("it must not start");
            assert!(matches!(&error, StartError::Duplicate { address, .. } if *address == member.peer), "{error}");
            std::fs::remove_file(newcomer.data_dir.join("duplicate")).expect("the rejected directory is marked");
        }
        let now = several.placement().members[&node(3)].clone();
        assert_eq!((now.generation, now.peer), (member.generation, member.peer));
        several.write(first).await;
        several.stop(first).await;
    }
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_single_node_cannot_start_while_the_original_runs_or_afterwards() {
    let several = TestCluster::over_sockets(1);
    several.start(1).await;
    several.stop(1).await;
    let copy = Options { data_dir: several.dir.path().join("copy"), ..several.moved(1, &[]) };
    let original = several.options(1, &[]).data_dir;
    assert!(Command::new("cp").arg("-a").arg(original).arg(&copy.data_dir).status().unwrap().success());
    several.start(1).await;
    let error = several.try_start(COPY, copy.clone(), b"key").await.err();
    assert!(matches!(error, Some(StartError::Duplicate { .. })), "{error:?}");
    let error = several.try_start(COPY, several.options(1, &[]), b"key").await.err();
    assert!(matches!(error, Some(StartError::InUse(_))), "{error:?}");
    several.stop(1).await;
    let error = several.try_start(COPY, copy, b"key").await.err();
    assert!(matches!(error, Some(StartError::MarkedDuplicate { .. })), "the copy must not take over: {error:?}");
    // Neither the copy nor the second start from its own directory has marked the original.
    several.start(1).await;
    several.stop_all().await;
}

/// A process that records why it would exit.
struct Process {
    cluster: Arc<Cluster>,
    marker: PathBuf,
    exit_reason: Arc<OnceLock<String>>,
}

impl Process {
    async fn start(options: Options) -> Self {
        let exit_reason = Arc::new(OnceLock::new());
        let reason = Arc::clone(&exit_reason);
        let on_fatal = Arc::new(move |why: &str| drop(reason.set(why.to_owned())));
        let surroundings = Environment { on_fatal: Some(on_fatal), ..Environment::default() };
        let marker = options.data_dir.join("duplicate");
        let options = Options { cluster_keys: vec![b"key".to_vec()], ..options };
        let started = Cluster::start_with(options, Arc::new(NoObserver), Arc::new(NoPresence), surroundings);
        Self { cluster: started.await.unwrap(), marker, exit_reason }
    }

    async fn exits_in_favor_of(self, other: &Self) {
        support::until("the duplicate exits", || self.exit_reason.get().is_some()).await;
        let reason = self.exit_reason.get().unwrap();
        let is_duplicate = reason.contains(&format!("node n3 is already running at {}", other.cluster.peer_addr()));
        // An outdated directory may be fenced first.
        let marker = if is_duplicate { "duplicate" } else { "old-copy" };
        assert!(self.marker.with_file_name(marker).exists(), "{reason}");
        self.cluster.stop().await;
    }

    async fn serves(self, several: &TestCluster) {
        several.nodes.lock().unwrap().insert(3, Arc::clone(&self.cluster));
        is_admitted(several, &self.cluster).await;
        several.write(1).await;
        assert_eq!((self.exit_reason.get(), self.marker.exists()), (None, false));
        several.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_started_first_exits_before_the_other_members_are_back() {
    let (several, copy) = with_copy().await;
    // Without members to report its address, the original cannot find the copy when it starts.
    several.stop_all().await;
    let copy = Process::start(copy).await;
    let original = Process::start(several.options(3, &[])).await;
    copy.exits_in_favor_of(&original).await;
    tokio::join!(several.start(1), several.start(2));
    original.serves(&several).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_directory_that_a_node_moved_from_exits_once_the_other_members_are_back() {
    let (several, moved) = with_copy().await;
    // After two starts, the generation is beyond the one that the old directory starts with.
    for _ in 0..2 {
        let running = several.try_start(COPY, moved.clone(), b"key").await.unwrap();
        is_admitted(&several, &running).await;
        several.write(2).await;
        several.stop(COPY).await;
    }
    several.stop_all().await;
    // Neither knows the address of the other.
    let outdated = Process::start(several.options(3, &[])).await;
    let moved = Process::start(moved).await;
    tokio::join!(several.start(1), several.start(2));
    outdated.exits_in_favor_of(&moved).await;
    moved.serves(&several).await;
}
