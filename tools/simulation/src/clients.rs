//! Simulated clients. They write and read through any node that considers itself the home, and record the responses.
//!
//! Some wait between finding the home and proposing a command, like a home that was paused. Some repeat unanswered writes with the same
//! idempotency key.

use super::{
    history::{Read, Write, WriteOutcome},
    incarnation::Incarnation,
    lock,
    world::World,
};
use rollcall_cluster::{Cluster, ProposeError, Role};
use rollcall_presence::{
    Activity, Command, Device, Intent, ListChanges, ListKind, ManualStatus, Meta, PartitionId, RequestKey, SessionId,
    SessionSpec, StatusWrite, UserId, partition_of,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// How many users each partition has.
const USERS_EACH: usize = 2;
/// How long a read waits until its home is confirmed. The real server waits less.
const CONFIRM: Duration = Duration::from_secs(5);
/// How often a client looks for a home or repeats an unanswered write. Each round takes at least 50 ms.
const ATTEMPTS: usize = 60;
/// The longest pause between finding a home and using it, in milliseconds. It is longer than an election takes.
const PAUSE_MAX_MS: u64 = 4_000;

/// The users of all partitions, in the order of the partitions.
pub(crate) fn users(partitions: u16) -> Vec<UserId> {
    let mut found: Vec<Vec<UserId>> = vec![Vec::new(); usize::from(partitions)];
    let names = (0_u32..).filter_map(|n| UserId::new(&format!("user{n}")).ok());
    for user in names {
        let of = &mut found[usize::from(partition_of(&user, partitions).0)];
        if of.len() < USERS_EACH {
            of.push(user);
        }
        if found.iter().all(|users| users.len() >= USERS_EACH) {
            break;
        }
    }
    found.concat()
}

fn put_status(text: &str) -> Intent {
    let (status, text) = (ManualStatus::Dnd, Some(text.into()));
    Intent::PutStatus(StatusWrite::new(status, text, Meta::empty(), None))
}

#[allow(clippy::expect_used, reason = "the input is a valid constant format")]
fn session(user: &UserId) -> SessionId {
    SessionId::new(&format!("session-{}", user.as_str())).expect("a session id")
}

#[allow(clippy::expect_used, reason = "the input is a valid constant format")]
fn open_session(user: &UserId) -> Intent {
    SessionSpec::Http(session(user), Device::new("web").expect("a device"), Activity::Active.into()).into()
}

/// A node that considers itself the home of a partition, and its term.
struct Home {
    node: u64,
    incarnation: Arc<Incarnation>,
    cluster: Arc<Cluster>,
    id: PartitionId,
    term: u64,
}

/// One client.
pub(crate) struct Client {
    pub(crate) world: Arc<World>,
    pub(crate) number: u64,
    pub(crate) users: Vec<UserId>,
    made: u64,
    /// For each node and partition, the first term in which the client saw the node as the home.
    terms: Mutex<BTreeMap<(u64, PartitionId), u64>>,
}

impl Client {
    pub(crate) fn new(world: &Arc<World>, number: u64, users: Vec<UserId>) -> Self {
        Self { world: Arc::clone(world), number, users, made: 0, terms: Mutex::default() }
    }

    /// Brings every user online and sets a status, before the first fault. Returns whether everything was acknowledged.
    pub(crate) async fn settle(&mut self) -> bool {
        let mut all_acknowledged = true;
        for user in self.users.clone() {
            let intents = [open_session(&user), put_status(&format!("first-{}", user.as_str()))];
            for (number, intent) in intents.into_iter().enumerate() {
                let began = self.world.now();
                let key = Some(format!("first-{}-{number}", user.as_str()));
                let write_outcome = self.propose_with_retry(&user, key, |_| intent.clone()).await;
                all_acknowledged &= matches!(write_outcome, WriteOutcome::Acknowledged(_));
                if number == 1 {
                    self.record_write(&user, &format!("first-{}", user.as_str()), began, write_outcome);
                }
            }
        }
        all_acknowledged
    }

    /// Writes something for every user.
    pub(crate) async fn touch(&self) {
        for user in &self.users {
            let activity = Activity::Idle;
            self.propose_with_retry(user, None, |_| Intent::UpdateSession(session(user), activity.into())).await;
        }
    }

    /// Proposes `intent` once at the newest home, without a pause. Returns whether it was acknowledged.
    pub(crate) async fn write_now(&self, user: &UserId, intent: Intent) -> bool {
        let Some(home) = self.homes(user).pop() else { return false };
        matches!(self.propose(&home, user, None, intent).await, WriteOutcome::Acknowledged(_))
    }

    /// Performs this many random operations.
    pub(crate) async fn work(mut self, operations: u64) {
        for _ in 0..operations {
            sleep(Duration::from_millis(self.world.rng.within(20..400))).await;
            let Some(user) = self.world.rng.one(&self.users) else { return };
            match self.world.rng.within(0..100) {
                0..30 => self.write_once(&user).await,
                30..45 => self.write_with_retry(&user).await,
                45..52 => self.add_contact(&user).await,
                52..60 => self.toggle_activity(&user).await,
                _ => self.read(&user).await,
            }
        }
    }

    fn text(&mut self) -> String {
        self.made += 1;
        format!("c{}-{}", self.number, self.made)
    }

    async fn write_once(&mut self, user: &UserId) {
        let (text, began) = (self.text(), self.world.now());
        let Some(home) = self.home(user).await else { return };
        let text = format!("{text}@{}", home.term);
        let write_outcome = self.propose(&home, user, None, put_status(&text)).await;
        self.record_write(user, &text, began, write_outcome);
    }

    async fn write_with_retry(&mut self, user: &UserId) {
        let (text, began) = (self.text(), self.world.now());
        let write_outcome = self.propose_with_retry(user, Some(text.clone()), |_| put_status(&text)).await;
        self.record_write(user, &text, began, write_outcome);
    }

    #[allow(clippy::expect_used, reason = "the input is a valid constant format")]
    async fn add_contact(&mut self, user: &UserId) {
        let friend = UserId::new(&self.text()).expect("a user id");
        let add = vec![friend.clone()];
        let changes = ListChanges { list: ListKind::Contacts, add, remove: Vec::new() };
        let write_outcome = self.propose_with_retry(user, None, |_| Intent::ChangeList(changes.clone())).await;
        if matches!(write_outcome, WriteOutcome::Acknowledged(_)) {
            lock(&self.world.seen).contacts.entry(user.clone()).or_default().push(friend);
        }
    }

    async fn toggle_activity(&mut self, user: &UserId) {
        let activity = if self.world.rng.percent(50) { Activity::Active } else { Activity::Idle };
        let Some(home) = self.home(user).await else { return };
        self.propose(&home, user, None, Intent::UpdateSession(session(user), activity.into())).await;
    }

    async fn read(&mut self, user: &UserId) {
        let Some(home) = self.home(user).await else { return };
        self.read_at(&home, user).await;
    }

    /// If several nodes consider themselves the home, writes at the newest and then reads at the others. Does so only for a term after
    /// `tried_term`, and returns the last term that was tried.
    pub(crate) async fn read_from_replaced_leaders(&mut self, user: &UserId, tried_term: u64) -> u64 {
        let mut homes = self.homes(user);
        let Some(newest) = homes.pop().filter(|newest| newest.term > tried_term && !homes.is_empty()) else {
            return tried_term;
        };
        newest.incarnation.awake().await;
        let (text, began) = (self.text(), self.world.now());
        let write_outcome = self.propose(&newest, user, None, put_status(&text)).await;
        self.record_write(user, &text, began, write_outcome);
        // The checker treats a read that begins at the instant of the acknowledgment as concurrent with the write.
        sleep(Duration::from_millis(1)).await;
        for replaced in &homes {
            replaced.incarnation.awake().await;
            self.read_at(replaced, user).await;
        }
        newest.term
    }

    async fn read_at(&self, home: &Home, user: &UserId) {
        let began = self.world.now();
        let partition = home.cluster.partition(home.id);
        let confirmed = timeout(CONFIRM, partition.confirm()).await.ok().and_then(Result::ok);
        if confirmed.is_none() {
            return;
        }
        let read = partition.read(|view| view.record(user));
        let (ended, is_alive) = (self.world.now(), home.incarnation.is_alive());
        let text = match read {
            Ok(Ok(record)) if is_alive => record.and_then(|record| record.setting.text),
            _ => return,
        };
        let text = text.map_or_else(|| "nothing".to_owned(), |text| text.to_string());
        self.world.note(format_args!("c{} reads {text} of {user} at n{}", self.number, home.node));
        lock(&self.world.seen).reads.entry(user.clone()).or_default().push(Read { text, began, ended });
    }

    fn record_write(&self, user: &UserId, text: &str, began: u64, write_outcome: WriteOutcome) {
        self.world.note(format_args!("c{} sets {text} of {user}: {write_outcome:?}", self.number));
        let write = Write { text: text.to_owned(), began, outcome: write_outcome };
        lock(&self.world.seen).writes.entry(user.clone()).or_default().push(write);
    }

    /// The nodes that consider themselves the home of the user, the newest last.
    fn homes(&self, user: &UserId) -> Vec<Home> {
        let id = partition_of(user, self.world.partitions);
        let homes = self.world.running().into_iter().filter_map(|(node, incarnation, cluster)| {
            let Role::Leader { term } = *cluster.partition(id).role().borrow() else { return None };
            Some(Home { node, incarnation, cluster, id, term })
        });
        let mut homes: Vec<Home> = homes.collect();
        homes.sort_by_key(|home| home.term);
        homes
    }

    /// A node that considers itself the home of the user.
    async fn home(&self, user: &UserId) -> Option<Home> {
        let id = partition_of(user, self.world.partitions);
        for _ in 0..ATTEMPTS {
            let homes = self.world.running().into_iter().filter_map(|(node, incarnation, cluster)| {
                let Role::Leader { term } = *cluster.partition(id).role().borrow() else { return None };
                Some((node, incarnation, cluster, term))
            });
            if let Some((node, incarnation, cluster, term)) = self.world.rng.one(&homes.collect::<Vec<_>>()) {
                if self.world.rng.percent(15) {
                    sleep(Duration::from_millis(self.world.rng.within(0..PAUSE_MAX_MS))).await;
                }
                incarnation.awake().await;
                let term = self.remembered(node, id, term);
                return Some(Home { node, incarnation, cluster, id, term });
            }
            sleep(Duration::from_millis(100)).await;
        }
        None
    }

    /// Sometimes returns the earlier term in which this node was the home. Commands with that term must be rejected.
    fn remembered(&self, node: u64, id: PartitionId, term: u64) -> u64 {
        let earlier = *lock(&self.terms).entry((node, id)).or_insert(term);
        if self.world.rng.percent(10) { earlier } else { term }
    }

    async fn propose(&self, home: &Home, user: &UserId, key: Option<&str>, intent: Intent) -> WriteOutcome {
        let key = key.map(|key| RequestKey::new(key, [7; 32]));
        let at = self.world.clock(home.node);
        let command = Command { user: user.clone(), term: home.term, at, key, intent };
        let answered = home.cluster.partition(home.id).propose(command).await;
        if !home.incarnation.is_alive() {
            return WriteOutcome::Unknown;
        }
        match answered {
            Ok(outcome) if outcome.reply.is_ok() => {
                let now = self.world.now();
                lock(&self.world.seen).acknowledged(now, home.node, home.id, home.term);
                WriteOutcome::Acknowledged(now)
            }
            Ok(_) | Err(ProposeError::Busy | ProposeError::NotLeader { .. }) => WriteOutcome::Rejected,
            Err(ProposeError::Unknown) => WriteOutcome::Unknown,
        }
    }

    /// Repeats a command until it is acknowledged, or the client gives up.
    async fn propose_with_retry(
        &self,
        user: &UserId,
        key: Option<String>,
        intent: impl Fn(u64) -> Intent,
    ) -> WriteOutcome {
        let mut write_outcome = WriteOutcome::Rejected;
        for _ in 0..ATTEMPTS {
            let Some(home) = self.home(user).await else { return write_outcome };
            match self.propose(&home, user, key.as_deref(), intent(home.term)).await {
                WriteOutcome::Rejected => {}
                WriteOutcome::Unknown => write_outcome = WriteOutcome::Unknown,
                acknowledged @ WriteOutcome::Acknowledged(_) => return acknowledged,
            }
            sleep(Duration::from_millis(self.world.rng.within(50..500))).await;
        }
        write_outcome
    }
}
