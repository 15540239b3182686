//! The networks, disks and clocks that the chosen faults need, as far as the host can provide them.

use super::{
    network::FaultyNetwork,
    system::{is_left_over, own_name, run},
    volume::Volumes,
};
use crate::harness::{FaultKind, kind::MachineNeed};
use rollcall_tests::NodeHost;
use std::{collections::BTreeSet, env, fs, path::PathBuf};

/// Where Debian installs the library, below the architecture's directory.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";
/// The prefix of the directories that hold the clock files.
const PREFIX: &str = "rollcall-clocks-";

/// One file for each node, which tells libfaketime how far the node's clock is off.
#[derive(Debug)]
pub(crate) struct Clocks {
    preloaded: PathBuf,
    root: PathBuf,
}

impl Clocks {
    fn new(nodes: usize) -> Result<Self, String> {
        for entry in fs::read_dir(env::temp_dir()).into_iter().flatten().flatten() {
            if is_left_over(&entry.file_name().to_string_lossy(), PREFIX) {
                fs::remove_dir_all(entry.path()).ok();
            }
        }
        let kinds = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
        let preloaded = kinds.map(|kind| kind.path().join(LIBRARY)).find(|path| path.exists());
        let preloaded = preloaded.ok_or("no libfaketime (package libfaketime)")?;
        let clocks = Self { preloaded, root: env::temp_dir().join(own_name(PREFIX)) };
        fs::create_dir_all(&clocks.root).map_err(|e| e.to_string())?;
        (0..nodes).try_for_each(|at| clocks.set(at, 0))?;
        Ok(clocks)
    }

    fn file(&self, at: usize) -> PathBuf {
        self.root.join(format!("n{}", at + 1))
    }

    /// Sets the wall clock of the node at `at` off by this many seconds. The monotonic clock is never changed.
    pub(crate) fn set(&self, at: usize, seconds: i64) -> Result<(), String> {
        // Renaming the file keeps readers from seeing a half-written one.
        let new = self.root.join("new");
        fs::write(&new, format!("{seconds:+}\n"))
            .and_then(|()| fs::rename(&new, self.file(at)))
            .map_err(|e| e.to_string())
    }

    fn env(&self, at: usize) -> Vec<(String, String)> {
        let file = self.file(at).to_string_lossy().into_owned();
        let preloaded = self.preloaded.to_string_lossy().into_owned();
        let pair = |name: &str, value: String| (name.to_owned(), value);
        vec![
            pair("LD_PRELOAD", preloaded),
            pair("FAKETIME_TIMESTAMP_FILE", file),
            pair("FAKETIME_NO_CACHE", "1".into()),
            pair("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
            pair("DONT_FAKE_MONOTONIC", "1".into()),
        ]
    }
}

impl Drop for Clocks {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.root).ok();
    }
}

/// What was set up for the run. Only what a chosen fault needs is set up.
#[derive(Debug, Default)]
pub(crate) struct FaultEquipment {
    pub(crate) network: Option<FaultyNetwork>,
    pub(crate) volumes: Option<Volumes>,
    pub(crate) clocks: Option<Clocks>,
    nodes: usize,
}

/// A kind of fault that the host cannot run, and the reason.
pub(crate) type NotRun = (FaultKind, String);

impl FaultEquipment {
    /// Sets up what `kinds` need for `nodes` nodes and `users` preloaded users. Also returns the kinds that can run, and those that cannot.
    pub(crate) fn make(kinds: &[FaultKind], nodes: usize, users: usize) -> (Self, Vec<FaultKind>, Vec<NotRun>) {
        let mut equipment = Self { nodes, ..Self::default() };
        let needs: BTreeSet<MachineNeed> = kinds.iter().filter_map(|kind| kind.need()).collect();
        let mut missing: Vec<(MachineNeed, String)> = Vec::new();
        for need in needs {
            let made = match need {
                MachineNeed::Network => FaultyNetwork::new(nodes).map(|network| equipment.network = Some(network)),
                MachineNeed::Volume => Volumes::new(nodes, users).map(|volumes| equipment.volumes = Some(volumes)),
                MachineNeed::Clock => Clocks::new(nodes).map(|clocks| equipment.clocks = Some(clocks)),
            };
            if let Err(why) = made {
                missing.push((need, why));
            }
        }
        let why =
            |kind: &FaultKind| missing.iter().find(|(need, _)| kind.need() == Some(*need)).map(|(_, why)| why.clone());
        let not_run = kinds.iter().filter_map(|kind| Some((*kind, why(kind)?))).collect();
        let run = kinds.iter().filter(|kind| why(kind).is_none()).copied().collect();
        (equipment, run, not_run)
    }

    /// How many nodes there is room for, including nodes that join later.
    pub(crate) fn nodes(&self) -> usize {
        self.nodes
    }

    /// The place of every node.
    pub(crate) fn places(&self) -> Vec<NodeHost> {
        (0..self.nodes).map(|at| self.place(at)).collect()
    }

    fn place(&self, at: usize) -> NodeHost {
        let mut place = NodeHost::here();
        if let Some(network) = &self.network {
            (place.http, place.peer, place.within) = (network.http(at), network.peer(at), network.within(at));
        }
        place.data = self.volumes.as_ref().map(|volumes| volumes.data(at));
        place.env = self.clocks.as_ref().map(|clocks| clocks.env(at)).unwrap_or_default();
        place
    }
}

/// Sends a signal to a process that this run started.
pub(crate) fn signal(name: &str, process: u32) -> Result<(), String> {
    run("sh", &["-c", "kill -s \"$1\" \"$2\"", "signal", name, &process.to_string()]).map(drop)
}
