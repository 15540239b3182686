//! The kinds of faults: their names, what each needs from the machine, and how long each lasts.

use super::cut_links::HOLD_MS;
use rollcall_tests::history::{CUT_ALL, CUT_OFF, KILL, PAUSE};
use std::{fmt, str::FromStr};

/// What a fault needs from the machine beyond processes and signals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MachineNeed {
    /// A network namespace for each node, and nftables.
    Network,
    /// An ext4 file system on a loop device for each node.
    Volume,
    /// The library libfaketime.
    Clock,
}

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum FaultKind {
    Kill,
    KillHome,
    KillAll,
    PauseLease,
    PauseTtl,
    CutMinority,
    CutHome,
    CutAll,
    CutOneWay,
    CutBridge,
    CutLinks,
    Loss,
    Delay,
    PowerCut,
    PowerCutAll,
    FullDisk,
    FrozenDisk,
    SlowDisk,
    ClockJump,
    TornTail,
    FlippedBits,
    Wiped,
    RollingRestart,
    JoinAndLeave,
    CutSockets,
    SlowReaders,
    ThinLink,
    Distant,
    Stutter,
    RevertedDisk,
}

/// One row of the table of faults.
struct FaultRow {
    kind: FaultKind,
    name: &'static str,
    /// The name that histories use for it. Several kinds can share one.
    recorded: &'static str,
    /// The minimum duration in milliseconds.
    hold_ms: u64,
    need: Option<MachineNeed>,
    what: &'static str,
}

const fn row(
    kind: FaultKind,
    name: &'static str,
    recorded: &'static str,
    hold_ms: u64,
    need: Option<MachineNeed>,
    what: &'static str,
) -> FaultRow {
    FaultRow { kind, name, recorded, hold_ms, need, what }
}

const NETWORK: Option<MachineNeed> = Some(MachineNeed::Network);
const VOLUME: Option<MachineNeed> = Some(MachineNeed::Volume);

/// How long a killed or cut-off node stays away, in milliseconds. This is longer than the other nodes may take to replace it, at the
/// default slack.
const LOST_MS: u64 = 11_000;
/// How long a node is slow, in milliseconds: until the cluster has noticed, and has moved its leaderships.
const SLOW_MS: u64 = 20_000;

/// All kinds, in the order of the enum. The durations assume a node lease of 5 s and a session TTL of [`super::TTL_MS`].
const ROWS: [FaultRow; 30] = [
    row(FaultKind::Kill, "kill", KILL, LOST_MS, None, "kill -9 of a random node"),
    row(FaultKind::KillHome, "kill-home", KILL, LOST_MS, None, "kill -9 of the node that leads most partitions"),
    row(FaultKind::KillAll, "kill-all", KILL, 500, None, "kill -9 of all nodes at once"),
    row(FaultKind::PauseLease, "pause-lease", PAUSE, 7_000, None, "SIGSTOP of a node past its lease"),
    row(FaultKind::PauseTtl, "pause-ttl", PAUSE, 13_000, None, "SIGSTOP of a node past every TTL"),
    row(
        FaultKind::CutMinority,
        "cut-minority",
        CUT_OFF,
        LOST_MS,
        NETWORK,
        "fewer than half of the nodes cut off from the rest",
    ),
    row(FaultKind::CutHome, "cut-home", CUT_OFF, LOST_MS, NETWORK, "the node that leads most partitions cut off"),
    row(FaultKind::CutAll, "cut-all", CUT_ALL, 8_000, NETWORK, "every node cut off from every other"),
    row(
        FaultKind::CutOneWay,
        "cut-one-way",
        "cut_one_way",
        8_000,
        NETWORK,
        "one-way partition: a node receives but cannot send",
    ),
    row(
        FaultKind::CutBridge,
        "cut-bridge",
        "cut_bridge",
        8_000,
        NETWORK,
        "two partitioned sides, and one node that reaches both",
    ),
    row(
        FaultKind::CutLinks,
        "cut-links",
        "cut_links",
        HOLD_MS,
        NETWORK,
        "single links between nodes cut at random, and possibly one node killed",
    ),
    row(FaultKind::Loss, "loss", "loss", 8_000, NETWORK, "30 % of the packets between nodes lost"),
    row(FaultKind::Delay, "delay", "delay", 8_000, NETWORK, "all links of a node slow: 50 to 150 ms each way"),
    row(FaultKind::PowerCut, "power-cut", KILL, 1_000, VOLUME, "power cut of a node: unsynced data is lost"),
    row(FaultKind::PowerCutAll, "power-cut-all", KILL, 500, VOLUME, "power cut of all nodes at once"),
    row(FaultKind::FullDisk, "full-disk", "full_disk", 5_000, VOLUME, "a node's disk is full"),
    row(FaultKind::FrozenDisk, "frozen-disk", "frozen_disk", 5_000, VOLUME, "a node's disk accepts no writes for 5 s"),
    row(FaultKind::SlowDisk, "slow-disk", "slow_disk", 8_000, VOLUME, "a node's disk repeatedly stalls for 200 ms"),
    row(
        FaultKind::ClockJump,
        "clock-jump",
        "clock_jump",
        6_000,
        Some(MachineNeed::Clock),
        "a node's wall clock an hour off",
    ),
    row(FaultKind::TornTail, "torn-tail", KILL, 500, None, "a stopped node's log is truncated"),
    row(FaultKind::FlippedBits, "flipped-bits", KILL, 500, None, "bits of a stopped node's store are flipped"),
    row(FaultKind::Wiped, "wiped", KILL, 500, None, "a node loses its data directory"),
    row(FaultKind::RollingRestart, "rolling-restart", "rolling_restart", 0, None, "nodes restarted one at a time"),
    row(FaultKind::JoinAndLeave, "join-leave", "join_leave", 500, None, "a node joins, and is removed again"),
    row(FaultKind::CutSockets, "cut-sockets", "cut_sockets", 1_000, NETWORK, "all client sockets reset at once"),
    row(FaultKind::SlowReaders, "slow-readers", "slow_readers", 8_000, None, "watchers that read nothing"),
    row(FaultKind::ThinLink, "thin-link", "thin_link", SLOW_MS, NETWORK, "all links of a node share 2 Mbit/s"),
    row(FaultKind::Distant, "distant", "delay", SLOW_MS, NETWORK, "a node is a round trip of 220 ms away"),
    row(FaultKind::Stutter, "stutter", "stutter", SLOW_MS, None, "SIGSTOP of a node for 700 ms of every second"),
    row(FaultKind::RevertedDisk, "reverted-disk", KILL, 500, None, "a node's disk is reverted to an earlier moment"),
];

impl FaultKind {
    /// All kinds, in the order of the table.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        ROWS.iter().map(|row| row.kind)
    }

    fn row(self) -> &'static FaultRow {
        &ROWS[self as usize]
    }

    /// The name on the command line.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        self.row().name
    }

    /// A short description.
    #[must_use]
    pub(crate) fn what(self) -> &'static str {
        self.row().what
    }

    /// The name that histories use for it.
    #[must_use]
    pub(crate) fn recorded(self) -> &'static str {
        self.row().recorded
    }

    /// What the machine must provide for it.
    #[must_use]
    pub(crate) fn need(self) -> Option<MachineNeed> {
        self.row().need
    }

    /// The minimum duration in milliseconds.
    #[must_use]
    pub(crate) fn hold_ms(self) -> u64 {
        self.row().hold_ms
    }

    /// Whether it never overlaps with another fault, because it changes the members or hits all of them.
    #[must_use]
    pub(crate) fn is_alone(self) -> bool {
        matches!(
            self,
            Self::KillAll
                | Self::PowerCutAll
                | Self::CutAll
                | Self::CutLinks
                | Self::TornTail
                | Self::FlippedBits
                | Self::Wiped
                | Self::RevertedDisk
                | Self::RollingRestart
                | Self::JoinAndLeave
        )
    }

    /// Whether it takes effect at one moment, and checkers draw conclusions from it.
    #[must_use]
    pub(crate) fn takes_effect_at_once(self) -> bool {
        [KILL, PAUSE, CUT_OFF, CUT_ALL].contains(&self.recorded())
    }

    /// Whether it hits the links between all nodes rather than single nodes, so that each node can have another fault as well.
    #[must_use]
    pub(crate) fn spares_nodes(self) -> bool {
        matches!(self, Self::Loss | Self::CutSockets | Self::CutBridge)
    }

    /// Whether it may overlap with `other`. Two faults with packet rules may not, since ending one removes the rules of both. Slow readers
    /// cannot connect while all client sockets are reset.
    #[must_use]
    pub(crate) fn overlaps(self, other: Self) -> bool {
        let both_rule = self.need() == Some(MachineNeed::Network) && other.need() == Some(MachineNeed::Network);
        let no_readers = [self, other].contains(&Self::CutSockets) && [self, other].contains(&Self::SlowReaders);
        !self.is_alone() && !other.is_alone() && !both_rule && !no_readers
    }

    /// Whether a node may have to be started under a new name, which needs a further place.
    #[must_use]
    pub(crate) fn takes_a_place(self) -> bool {
        matches!(self, Self::TornTail | Self::FlippedBits | Self::Wiped | Self::RevertedDisk | Self::JoinAndLeave)
    }

    /// Parses a list such as `kill,loss`, or `all`.
    ///
    /// # Errors
    /// If a word is not the name of a kind.
    pub(crate) fn list(words: &str) -> Result<Vec<Self>, String> {
        if words == "all" {
            return Ok(Self::all().collect());
        }
        words.split(',').map(str::parse).collect()
    }
}

impl FromStr for FaultKind {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let names = || Self::all().map(Self::name).collect::<Vec<_>>().join(", ");
        Self::all()
            .find(|kind| kind.name() == word)
            .ok_or_else(|| format!("unknown fault {word:?}: expected one of {}", names()))
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_its_own_row_and_is_found_by_its_name() {
        for (at, kind) in FaultKind::all().enumerate() {
            assert_eq!(kind as usize, at, "{kind}");
            assert_eq!(FaultKind::list(kind.name()), Ok(vec![kind]));
        }
        assert_eq!(FaultKind::list("all").map(|kinds| kinds.len()), Ok(ROWS.len()));
        assert!(FaultKind::list("kill,nonsense").is_err_and(|why| why.contains("nonsense")));
    }
}
