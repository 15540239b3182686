//! Unequal election timeouts, and the faults and reads that expose a lease which outlasts the voters' promises.
//!
//! The timeouts come from a random stream of their own, and only some seeds draw them. The other seeds run with the default
//! timeout on every node.

use super::{
    chance::Chance,
    clients::Client,
    faults::{around, home},
    net::Ill,
    world::World,
};
use rollcall_presence::UserId;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinSet, time::sleep};

/// The election timeouts that a start draws from, ms.
const ELECTION_MS: [u64; 4] = [600, 600, 1_000, LONGEST_MS];
const LONGEST_MS: u64 = 3_000;
/// Separates this random stream from that of the schedule.
const STREAM: u64 = 0x6c65_6173_6573;
/// The fault number of the isolation of a leader.
const FAULT: u64 = 2_000;
/// How often a reader looks for a replaced leader.
const LOOK: Duration = Duration::from_millis(50);
/// The client number of the first such reader.
const FIRST_READER: u64 = 100;

/// The election timeouts of a run in which they differ.
pub(crate) struct Timeouts {
    chance: Chance,
    /// Whether all nodes begin with the longest timeout, as before a rolling change that lowers it.
    begin_long: bool,
    /// The nodes whose responses carry no promise, as those of protocol version 4. One bit for each node number.
    without_promises: u64,
}

impl Timeouts {
    /// The timeouts of `seed`, if it draws any. Seeds that cut single links do not: their deadlines assume the default timeout.
    pub(crate) fn of(seed: u64) -> Option<Self> {
        matches!(seed % 8, 0 | 1 | 6).then(|| {
            let chance = Chance::new(seed ^ STREAM);
            let begin_long = chance.percent(40);
            let without_promises = if chance.percent(30) { chance.within(0..u64::MAX) } else { 0 };
            Self { chance, begin_long, without_promises }
        })
    }

    /// Draws the election timeout for a start of a node, ms.
    pub(crate) fn election_ms(&self, is_first_start: bool) -> u64 {
        let drawn = self.chance.one(&ELECTION_MS).filter(|_| !(is_first_start && self.begin_long));
        drawn.unwrap_or(LONGEST_MS)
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
                sleep(LOOK).await;
                tried_term = client.read_from_replaced_leaders(&user, tried_term).await;
            }
        });
    }
    let Some(leader) = home(world) else { return readers };
    let all = world.all();
    world.note(format_args!("n{leader} is isolated while it holds a lease"));
    around(world, FAULT, &all, leader, Ill { lost_percent: 100, ..Ill::default() });
    if timeouts.begin_long || timeouts.chance.percent(30) {
        for n in all.into_iter().filter(|n| *n != leader) {
            world.kill(n, timeouts.chance.percent(50));
            world.start(n);
        }
    }
    sleep(Duration::from_millis(2 * LONGEST_MS)).await;
    world.net.heal(FAULT);
    readers
}
