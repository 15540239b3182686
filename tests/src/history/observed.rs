//! A recorded load: users with connections, a writer for each, readers and watchers. It runs until the test ends it.

use super::{
    History, OpKind, RecordedUser, RecordedWatcher, RecordedWriter, Recorder, RequestOutcome,
    settling::{self, SERVICE},
};
use crate::{
    servers::endpoints::Endpoints,
    wait::{eventually, eventually_within, looked_for},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinHandle, time::sleep};

/// How long to wait for more acknowledgements. Only failures take this long.
const MORE_MAX: Duration = Duration::from_secs(60);
/// After this many writes, a writer adds friends to its contacts or removes them. Half of the writers do it often, so that it happens
/// during faults. The others do it rarely, so that checkers can check whether every watcher learned of it in time.
const BEFRIEND_EVERY: [usize; 2] = [8, 120];
/// How many reads a reader sends in the time of one writer's pause.
const READS_A_PAUSE: u32 = 4;

/// The size and pace of a load.
#[derive(Debug, Clone)]
pub struct ObservedPlan {
    /// The prefix of the users' ids. Each run on a cluster needs its own, so that its users are new.
    pub stem: String,
    /// How many users have a connection and a writer.
    pub users: usize,
    /// How many watchers watch all users with a service's token, spread over the nodes.
    pub watchers: usize,
    /// How many watchers use the token of a friend. The users add these friends to their contacts and remove them again.
    pub friends: usize,
    /// How many clients only read: every user at every node, with a service's token.
    pub readers: usize,
    /// How many users have an HTTP session instead of a connection, and do not write. They stay online until they [fall
    /// silent](Observed::falls_silent).
    pub passing: usize,
    /// The interval between the heartbeats of these sessions.
    pub heartbeat: Duration,
    /// How long a client waits between an answer and its next request.
    pub pace: Duration,
    /// After how many writes a writer reads what it has just written. `None` is never.
    pub read_every: Option<usize>,
    /// How often a write without an answer is sent, always with the same idempotency key.
    pub attempts_max: u32,
}

impl Default for ObservedPlan {
    fn default() -> Self {
        Self {
            stem: "observed".into(),
            users: 20,
            watchers: 3,
            friends: 1,
            readers: 1,
            passing: 2,
            heartbeat: Duration::from_millis(500),
            pace: Duration::from_millis(60),
            read_every: Some(2),
            attempts_max: 1,
        }
    }
}

/// A running load.
#[derive(Debug)]
pub struct Observed {
    recorder: Recorder,
    endpoints: Endpoints,
    users: Vec<String>,
    passers: Vec<String>,
    people: Vec<RecordedUser>,
    watchers: Vec<RecordedWatcher>,
    writing: Vec<JoinHandle<()>>,
    staying: Vec<JoinHandle<()>>,
    passing: Vec<JoinHandle<()>>,
    silence: Arc<AtomicBool>,
    enough: Arc<AtomicBool>,
    over: Arc<AtomicBool>,
}

impl Observed {
    /// Starts the load. All users are online and watched before the first write.
    ///
    /// # Panics
    /// If the users do not get online.
    pub async fn begin(recorder: &Recorder, endpoints: &Endpoints, plan: &ObservedPlan) -> Self {
        let named =
            |kind: &str, count| -> Vec<String> { (0..count).map(|n| format!("{}-{kind}{n:04}", plan.stem)).collect() };
        let (users, passing, friends) = (named("", plan.users), named("p", plan.passing), named("f", plan.friends));
        let [enough, over, silence] = [(); 3].map(|()| Arc::new(AtomicBool::new(false)));
        let person = |(at, user): (usize, &String)| RecordedUser::new(recorder, endpoints, user, at);
        let people: Vec<RecordedUser> = users.iter().enumerate().map(person).collect();
        let mut staying: Vec<JoinHandle<()>> =
            people.iter().map(|p| tokio::spawn(p.clone().run(over.clone()))).collect();
        eventually("all users are online", async || people.iter().all(|p| p.connections() > 0).then_some(())).await;
        let passer = |(at, user): (usize, &String)| {
            let writer = RecordedWriter::new(recorder, endpoints, user, user, at);
            tokio::spawn(pass(writer, plan.heartbeat, silence.clone()))
        };
        let passing_on = passing.iter().enumerate().map(passer).collect();
        let opened = async || {
            recorder.look(|history| history.acknowledged(OpKind::OpenSession).count() >= passing.len()).then_some(())
        };
        eventually("the short-lived users are online", opened).await;
        let all: Vec<String> = users.iter().chain(&passing).cloned().collect();
        let services = (0..plan.watchers).map(|at| (format!("{}-w{at}", plan.stem), (SERVICE, "service"), at));
        let eyes = friends.iter().enumerate().map(|(at, friend)| (friend.clone(), (friend.as_str(), "user"), at));
        let watcher = |(name, viewer, at): (String, _, _)| {
            RecordedWatcher::new(recorder, endpoints, &name, viewer, at).watching(&all)
        };
        let watchers: Vec<RecordedWatcher> = services.chain(eyes).map(watcher).collect();
        staying.extend(watchers.iter().map(|w| tokio::spawn(w.clone().run(over.clone()))));
        eventually("all users are watched", async || watchers.iter().all(|w| w.count() == all.len()).then_some(()))
            .await;
        let writer = |(at, user): (usize, &String)| {
            let name = format!("{}-{at}", plan.stem);
            let writer = RecordedWriter::new(recorder, endpoints, &name, user, at).repeating(plan.attempts_max);
            let befriend_every = BEFRIEND_EVERY[at % BEFRIEND_EVERY.len()];
            let habits =
                Habits { pace: plan.pace, read_every: plan.read_every, friends: friends.clone(), befriend_every };
            tokio::spawn(write(writer, user.clone(), habits, enough.clone()))
        };
        let reader = |at: usize| {
            let reader =
                RecordedWriter::new(recorder, endpoints, &format!("{}-r{at}", plan.stem), SERVICE, at).as_service();
            tokio::spawn(read(reader, all.clone(), plan.pace / READS_A_PAUSE, enough.clone()))
        };
        let writing = users.iter().enumerate().map(writer).chain((0..plan.readers).map(reader)).collect();
        let (recorder, endpoints) = (recorder.clone(), endpoints.clone());
        Self {
            recorder,
            endpoints,
            users: all,
            passers: passing,
            people,
            watchers,
            writing,
            staying,
            passing: passing_on,
            silence,
            enough,
            over,
        }
    }

    /// Stops the heartbeats of the users with HTTP sessions.
    pub fn falls_silent(&self) {
        self.silence.store(true, Ordering::Relaxed);
    }

    /// Waits until every watcher sees the silent users as offline.
    pub async fn all_are_shown_offline(&self) {
        eventually_within(MORE_MAX, "the silent users go offline", async || self.are_shown_offline().then_some(()))
            .await;
    }

    fn are_shown_offline(&self) -> bool {
        let gone = |watcher: &RecordedWatcher, user| watcher.holds(user).is_some_and(|p| p.is_offline() && !p.stale);
        self.passers.iter().all(|user| self.watchers.iter().all(|w| !w.watches(user) || gone(w, user)))
    }

    /// Makes every user with a connection abandon it and resume at another node. Waits until all have done so.
    pub async fn all_go_on(&self) {
        let before: Vec<usize> = self.people.iter().map(RecordedUser::connections).collect();
        self.people.iter().for_each(RecordedUser::goes_on);
        let has_gone_on = |(person, before): (&RecordedUser, &usize)| person.connections() > *before;
        let gone_on = async || self.people.iter().zip(&before).all(has_gone_on).then_some(());
        eventually("all users are online at another node", gone_on).await;
    }

    /// The users who can fall silent.
    #[must_use]
    pub fn passing(&self) -> &[String] {
        &self.passers
    }

    /// All users of this load.
    #[must_use]
    pub fn users(&self) -> &[String] {
        &self.users
    }

    /// The users who have a connection.
    pub fn people(&self) -> &[RecordedUser] {
        &self.people
    }

    /// How many writes were acknowledged so far.
    #[must_use]
    pub fn acknowledged(&self) -> usize {
        self.recorder.acknowledged()
    }

    /// Waits for this many more acknowledged writes.
    pub async fn more(&self, count: usize) {
        let wanted = self.acknowledged() + count;
        let enough = async || (self.acknowledged() >= wanted).then_some(());
        eventually_within(MORE_MAX, "writes are acknowledged", enough).await;
    }

    /// Stops writing, waits until everything has come to rest, reads the final state, and returns the history.
    ///
    /// # Panics
    /// If a client panicked.
    pub async fn settle(self) -> History {
        self.settle_with(&[], &[]).await
    }

    /// Like [`settle`](Self::settle), but the final state includes the users `others` and what `watchers` see.
    ///
    /// # Panics
    /// If a client panicked.
    pub async fn settle_with(mut self, others: &[String], watchers: &[RecordedWatcher]) -> History {
        self.users.extend_from_slice(others);
        self.watchers.extend_from_slice(watchers);
        self.enough.store(true, Ordering::Relaxed);
        self.falls_silent();
        // The sessions of silent users still have to expire. Until then, all nodes may agree for a moment and differ again. If the sessions
        // do not expire, the checkers report it.
        let _ = looked_for(MORE_MAX, async || self.are_shown_offline().then_some(())).await;
        for client in self.writing.into_iter().chain(self.passing) {
            client.await.expect("a client");
        }
        settling::settle(&self.recorder, &self.endpoints, &self.users, &self.watchers).await;
        let history = self.recorder.history();
        self.over.store(true, Ordering::Relaxed);
        for client in self.staying {
            client.await.expect("a client");
        }
        history
    }
}

/// What a writer does between its writes.
struct Habits {
    pace: Duration,
    read_every: Option<usize>,
    /// The friends that it adds to its contacts and removes again.
    friends: Vec<String>,
    befriend_every: usize,
}

/// Writes, reads the result at the next node, and adds friends as contacts or removes them from time to time.
async fn write(mut writer: RecordedWriter, user: String, habits: Habits, enough: Arc<AtomicBool>) {
    let mut number = 0;
    while !enough.load(Ordering::Relaxed) {
        let outcome = writer.set_status(if number % 2 == 0 { "dnd" } else { "away" }).await;
        if habits.read_every.is_some_and(|every| number % every == 0 || outcome != RequestOutcome::Ok) {
            writer.elsewhere();
            writer.read(&user).await;
        }
        sleep(habits.pace).await;
        if number % habits.befriend_every == 0 {
            for friend in &habits.friends {
                if (number / habits.befriend_every).is_multiple_of(2) {
                    writer.add_contact(friend).await;
                } else {
                    writer.remove_contact(friend).await;
                }
            }
        }
        number += 1;
    }
}

/// Reads one user after the other, each at the next node. In each round every user is read at another node than before.
async fn read(mut reader: RecordedWriter, users: Vec<String>, pace: Duration, enough: Arc<AtomicBool>) {
    for round in 0.. {
        for (place, user) in users.iter().enumerate() {
            if enough.load(Ordering::Relaxed) {
                return;
            }
            reader.go_to(round + place);
            reader.read(user).await;
            sleep(pace).await;
        }
    }
}

/// Opens a session and keeps it alive until the user should fall silent.
async fn pass(mut writer: RecordedWriter, heartbeat: Duration, silence: Arc<AtomicBool>) {
    let mut session = None;
    while !silence.load(Ordering::Relaxed) {
        match &session {
            None => session = writer.open_session("mobile").await,
            // If a heartbeat is refused, the session has ended. Another one is opened.
            Some(id) => {
                if writer.heartbeat(id).await == RequestOutcome::Fail {
                    session = None;
                }
            }
        }
        sleep(heartbeat).await;
    }
    writer.falls_silent();
}
