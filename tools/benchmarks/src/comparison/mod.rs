//! The scenarios, and the order of their rounds.
//!
//! Each scenario starts its servers on free ports of this machine, measures, and stops them, so that nothing idles beside what is being
//! measured. The smoke test in `tools/benchmarks/src/smoke_tests.rs` runs the same code.

mod connects;
mod deliveries;
mod disk;
mod durable;
mod friend_graph;
mod kills;
mod nodes;
mod pace;
mod references;
mod scale;
mod table;

use clap::ValueEnum;
use rollcall_tests::program;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

pub(crate) use deliveries::socket::Socket;
pub(crate) use friend_graph::FriendGraph;
pub(crate) use scale::ScalePlan;
pub(crate) use table::Table;

/// What can be measured by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// Durable write throughput on three nodes, beside etcd
    Writes,
    /// The CPU time of three nodes for a durable change, beside etcd
    Changes,
    /// CPU and memory usage of idle nodes
    Idle,
    /// Latency of friends' status changes against load, beside Centrifugo and Redis
    Deliveries,
    /// Latency of state changes in rooms against load, beside Centrifugo
    RoomUpdates,
    /// The same as `deliveries`, while half of the users use long polling
    Polling,
    /// The highest delivery throughput of one node, to compare two builds
    Saturation,
    /// A connection storm and the memory per user, beside Redis
    Connects,
    /// Write failover time after a node is killed
    Kills,
    /// A million users: throughput, recovery and disk space beside their targets; runs only if named
    Scale,
    /// `kill -9` of a node with a third of the sockets and millions of watches, once per round; runs only if named
    Failover,
    /// A million HTTP sessions with heartbeats across a `kill -9`: memory, rate and expiry; runs only if named
    Heartbeats,
    /// Onboarding, and rosters of small and large groups: time, disk space, memory and latency; runs only if named
    Groups,
    /// All sockets drop and resume: lost sessions, waits of writes, and CPU time per connection; runs only if named
    Storm,
    /// A million users on twelve gateways, who watch 44 friends each: time, memory, latency and failures; runs only if named
    Gateways,
    /// Only stores the users of `storm`, `gateways` and `repartition` in --keep; runs only if named
    Import,
    /// The downtime of changing the partition count through a backup and a restore; runs only if named
    Repartition,
    /// A process that `storm` starts
    #[value(hide = true)]
    StormGenerator,
}

impl Scenario {
    /// Whether it takes so long that it runs only if named.
    pub(crate) fn is_large(self) -> bool {
        matches!(
            self,
            Self::Scale
                | Self::Failover
                | Self::Heartbeats
                | Self::Groups
                | Self::Storm
                | Self::Gateways
                | Self::Import
                | Self::Repartition
                | Self::StormGenerator
        )
    }

    /// Whether it also measures [`Plan::baseline`].
    pub(crate) fn takes_baseline(self) -> bool {
        matches!(self, Self::Writes | Self::Idle | Self::Deliveries | Self::RoomUpdates | Self::Saturation)
    }
}

/// Which binary the nodes run.
#[derive(Debug, Clone, Copy)]
enum Build<'a> {
    Measured,
    Baseline(&'a Path),
}

/// How much is measured.
pub(crate) struct Plan {
    /// How often each measurement is made, in turns with its reference.
    pub(crate) rounds: usize,
    /// How long each measurement takes.
    pub(crate) time: Duration,
    /// How long the open-loop generator sends at a rate before that is measured.
    pub(crate) warm_up: Duration,
    /// A second binary, which is measured like a reference.
    pub(crate) baseline: Option<PathBuf>,
    /// The program whose `bench` is the load. It may be a later build than the one that is measured.
    pub(crate) load: PathBuf,
    /// Whether the references are left out.
    pub(crate) alone: bool,
    /// The cluster sizes of `deliveries` and `room-updates`.
    pub(crate) delivery_nodes: Vec<usize>,
    /// Changes per second in `deliveries`, one measurement for each.
    pub(crate) delivery_rates: Vec<u32>,
    /// The same for `room-updates`.
    pub(crate) room_rates: Vec<u32>,
    /// The friends in the scenarios with sockets.
    pub(crate) crowd: FriendGraph,
    /// The nodes that they connect to in the connection storm.
    pub(crate) connect_nodes: usize,
    /// The connections that write at once, one measurement for each number.
    pub(crate) connections: Vec<usize>,
    /// The users that those connections write to at random, and the keys of etcd.
    pub(crate) stored_users: usize,
    /// If set, each of those users has a full history of this length.
    pub(crate) full_history: Option<usize>,
    /// How many people change in turn where the cost of a change is measured.
    pub(crate) people: usize,
    /// Changes a second there.
    pub(crate) changes_per_s: usize,
    /// How often a node is killed.
    pub(crate) kills: usize,
    /// How long servers may come to rest before anything is measured.
    pub(crate) settling: Duration,
    /// The parts and sizes of the scale scenario.
    pub(crate) scale: ScalePlan,
}

impl Plan {
    /// The plan that the published table is made with.
    pub(crate) fn of(crowd: FriendGraph) -> Self {
        Self {
            load: program().to_owned(),
            rounds: 3,
            time: Duration::from_secs(20),
            warm_up: Duration::from_secs(3),
            baseline: None,
            alone: false,
            delivery_nodes: vec![1, 3],
            delivery_rates: vec![300, 1_000],
            room_rates: vec![200, 2_000],
            crowd,
            connect_nodes: 1,
            connections: vec![64, 256, 1_024],
            stored_users: 200_000,
            full_history: None,
            people: 1_000,
            changes_per_s: 300,
            kills: 20,
            settling: Duration::from_secs(10),
            scale: ScalePlan::default(),
        }
    }

    fn builds(&self) -> impl Iterator<Item = Build<'_>> {
        std::iter::once(Build::Measured).chain(self.baseline.as_deref().map(Build::Baseline))
    }
}

/// Runs these scenarios, or all but the large ones if none is named.
pub(crate) async fn compare(plan: &Plan, scenarios: &[Scenario]) -> Table {
    let mut table = Table::default();
    let usual: Vec<Scenario> = Scenario::value_variants().iter().copied().filter(|one| !one.is_large()).collect();
    for scenario in if scenarios.is_empty() { &usual } else { scenarios } {
        // A large scenario sets its cluster up once, and repeats measurements on it by itself.
        let rounds = if scenario.is_large() { 1 } else { plan.rounds };
        for round in 1..=rounds {
            if *scenario != Scenario::StormGenerator {
                eprintln!("{scenario:?}, round {round} of {rounds}");
            }
            match scenario {
                Scenario::Writes => durable::writes(plan, &mut table).await,
                Scenario::Changes => durable::changes(plan, &mut table).await,
                Scenario::Idle => durable::idle(plan, &mut table).await,
                Scenario::Deliveries => deliveries::friends(plan, &mut table).await,
                Scenario::RoomUpdates => deliveries::rooms(plan, &mut table).await,
                Scenario::Polling => deliveries::polling(plan, &mut table).await,
                Scenario::Saturation => deliveries::saturation(plan, &mut table).await,
                Scenario::Connects => connects::measure(plan, &mut table).await,
                // Its kills are its rounds.
                Scenario::Kills if round == 1 => kills::measure(plan, &mut table).await,
                Scenario::Scale => scale::measure(plan, &mut table.scale).await,
                Scenario::Failover => scale::failover::measure(plan, &mut table.scale).await,
                Scenario::Heartbeats => scale::heartbeats::measure(plan, &mut table.scale).await,
                Scenario::Groups => scale::groups::measure(plan, &mut table.scale).await,
                Scenario::Storm => scale::storm::measure(plan, &mut table.scale).await,
                Scenario::Gateways => scale::gateways::measure(plan, &mut table.scale).await,
                Scenario::Import => scale::friends::import_only(plan).await,
                Scenario::Repartition => scale::repartition::measure(plan, &mut table.scale).await,
                Scenario::StormGenerator => scale::storm::run_generator(),
                Scenario::Kills => {}
            }
        }
    }
    table
}
