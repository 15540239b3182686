//! Unequal election timeouts, and the faults and reads that expose a lease which outlasts the voters' promises.
//!
//! The timeouts come from a random stream of their own, and only some seeds draw them. The other seeds run with the default
//! timeout on every node.

use super::{
    clients::Client,
    faults::{degrade_links, home},
    world::World,
};
use rollcall_presence::UserId;
use rollcall_testkit::{network::LinkFault, rng::SeededRng};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinSet, time::sleep};

/// The election timeouts that a start draws from, ms.
const ELECTION_MS: [u64; 4] = [SHORTEST_MS, SHORTEST_MS, 1_000, LONGEST_MS];
const SHORTEST_MS: u64 = 600;
const LONGEST_MS: u64 = 3_000;
/// Separates this random stream from that of the schedule.
const STREAM: u64 = 0x6c65_6173_6573;
/// The fault number of the isolation of a leader.
const FAULT: u64 = 2_000;
/// How often a reader looks for a replaced leader.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The client number of the first such reader.
const FIRST_READER: u64 = 100;

/// The election timeouts at each node's first start.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Initial {
    /// The longest on all nodes, as before a rolling change that lowers it.
    AllLong,
    /// The longest on node 1 and the shortest on the others, as during a rolling change.
    FounderLong,
    /// Random, as at every later start.
    Drawn,
}

/// The election timeouts of a run in which they differ.
pub(crate) struct Timeouts {
    rng: SeededRng,
    initial: Initial,
    /// The nodes whose responses carry no promise, as those of protocol version 4. One bit for each node number.
    without_promises: u64,
}

impl Timeouts {
    /// The timeouts of `seed`, if it draws any. Seeds that cut single links do not: their deadlines assume the default timeout.
    pub(crate) fn of(seed: u64) -> Option<Self> {
        matches!(seed % 8, 0 | 1 | 6).then(|| {
            let rng = SeededRng::new(seed ^ STREAM);
            let initial = rng.one(&[Initial::AllLong, Initial::FounderLong, Initial::Drawn]).unwrap_or(Initial::Drawn);
            let without_promises = rng.one(&[0, 0, u64::MAX, rng.within(0..u64::MAX)]).unwrap_or(0);
            Self { rng, initial, without_promises }
        })
    }

    /// Draws the election timeout for a start of node `n`, ms.
    pub(crate) fn election_ms(&self, n: u64, is_first_start: bool) -> u64 {
        match if is_first_start { self.initial } else { Initial::Drawn } {
            Initial::FounderLong if n != 1 => SHORTEST_MS,
            Initial::AllLong | Initial::FounderLong => LONGEST_MS,
            Initial::Drawn => self.rng.one(&ELECTION_MS).unwrap_or(LONGEST_MS),
        }
    }

    /// Whether the promises of node `n` reach its leaders.
    pub(crate) fn sends_promises(&self, n: u64) -> bool {
        self.without_promises >> (n % 64) & 1 == 0
    }
}

/// Clients that read from replaced leaders.
#[derive(Default)]
pub(crate) struct Readers {
    tasks: JoinSet<()>,
    is_over: Arc<AtomicBool>,
}

impl Readers {
    /// Lets each reader finish its attempt, so that its write is recorded.
    pub(crate) async fn finish(mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        // The panic hook has recorded any panic.
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Starts a reader for each user, then isolates a leader for longer than any lease. Meanwhile the other nodes may restart with new
/// timeouts. Does nothing in a run with equal timeouts.
pub(crate) async fn test_leases(world: &Arc<World>, users: &[UserId]) -> Readers {
    let mut readers = Readers::default();
    let Some(timeouts) = &world.timeouts else { return readers };
    for (number, user) in (FIRST_READER..).zip(users.iter().cloned()) {
        let mut client = Client::new(world, number, Vec::new());
        let is_over = Arc::clone(&readers.is_over);
        readers.tasks.spawn(async move {
            let mut tried_term = 0;
            while !is_over.load(Ordering::SeqCst) {
                sleep(POLL_INTERVAL).await;
                tried_term = client.read_from_replaced_leaders(&user, tried_term).await;
            }
        });
    }
    let leader = if timeouts.initial == Initial::FounderLong { Some(1) } else { home(world) };
    let Some(leader) = leader else { return readers };
    let all = world.all();
    world.note(format_args!("n{leader} is isolated for longer than any lease"));
    degrade_links(world, FAULT, &all, leader, LinkFault::CUT);
    if timeouts.initial == Initial::AllLong || timeouts.rng.percent(30) {
        for n in all.into_iter().filter(|n| *n != leader) {
            world.kill(n, timeouts.rng.percent(50));
            world.start(n);
        }
    }
    sleep(Duration::from_millis(2 * LONGEST_MS)).await;
    world.net.heal(FAULT);
    readers
}
