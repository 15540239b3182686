//! The state that all tasks of a replay share: the nodes, the users' names, and the checker.
//!
//! Owns the control requests: adding contacts, and reading presences and histories. The checker's lock is held for
//! microseconds, and never across an `await`.

use super::{
    account::{Entry, History},
    api_client::ApiClient,
    chain::Shown,
    disruptions::Disruptions,
    frames::SIGHT_MAX,
    judge::{Judge, Strictness},
    patience::{Patience, may_pass},
    script::{Script, UserIx},
};
use crate::{
    client::{self, Advise as _, Credentials},
    connect::note,
    stop,
    terminal::bar,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::{Mutex, MutexGuard};
use rollcall_client::{ClientError, Server, Status, UnreadableFrame};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    hash::{DefaultHasher, Hasher as _},
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};
use tokio::sync::Notify;

/// Control requests in flight. Enough to fill the server's commits, and few enough to be admitted.
const REFEREE_IN_FLIGHT: usize = 32;
/// How long the tokens of a run are valid.
const RUN_TTL: Duration = Duration::from_secs(7 * 86_400);

/// The state that all tasks of a replay share.
pub(crate) struct Stage {
    pub(crate) script: Script,
    pub(crate) credentials: Credentials,
    pub(crate) api_client: ApiClient,
    /// Counts lost connections and retried steps.
    pub(crate) disruptions: Disruptions,
    /// Notified when the last contact that must see a transition has seen it.
    pub(crate) seen: Notify,
    names: Vec<String>,
    index: HashMap<String, UserIx>,
    judge: Mutex<Judge>,
    /// The users that this run creates, which are deleted at the end.
    invented: Mutex<Vec<usize>>,
    nodes: Vec<Server>,
    next_node: AtomicUsize,
    /// How long convergence may take after a fault. Only set in a replay through faults.
    convergence_max: Option<Duration>,
    started: Instant,
}

#[derive(Deserialize)]
struct Sight<'a> {
    #[serde(borrow)]
    user: Cow<'a, str>,
    status: Status,
    version: u64,
    #[serde(default)]
    stale: bool,
}

impl Stage {
    /// `prefix` is put before every user's name. With `convergence_max`, nodes may fail during the replay.
    pub(crate) fn new(
        script: Script,
        prefix: &str,
        credentials: Credentials,
        nodes: Vec<Server>,
        convergence_max: Option<Duration>,
    ) -> Result<Self, ClientError> {
        let bases = vec![0; script.users.len()];
        let judge = Judge::new(Strictness::EachTransition, script.friends.clone(), &bases);
        let names: Vec<String> = script.users.iter().map(|u| format!("{prefix}{u}")).collect();
        let index = names.iter().cloned().zip(0..).collect();
        let service = credentials.token("rollcall-replay", "service", RUN_TTL)?;
        Ok(Self {
            api_client: ApiClient::new(&nodes, &service, convergence_max.is_some())?,
            disruptions: Disruptions::default(),
            convergence_max,
            script,
            credentials,
            seen: Notify::new(),
            names,
            index,
            judge: Mutex::new(judge),
            invented: Mutex::default(),
            nodes,
            next_node: AtomicUsize::new(0),
            started: Instant::now(),
        })
    }

    /// Marks all users as created by this run.
    pub(crate) fn are_all_invented(&self) {
        *self.invented.lock() = (0..self.names.len()).collect();
    }

    /// Marks the users that did not exist before the run, given the versions of all presences at its start.
    pub(crate) fn are_invented(&self, versions: &[u64]) {
        let mut invented = self.invented.lock();
        if invented.is_empty() {
            *invented = (0..versions.len()).filter(|user| versions[*user] == 0).collect();
        }
    }

    /// Deletes the users that this run created, and reports how many could not be deleted.
    pub(crate) async fn delete_people(&self) {
        let invented = std::mem::take(&mut *self.invented.lock());
        let (shown, mut left) = (bar("deleting users", invented.len()), invented.len());
        let calls = invented.into_iter().map(|user| self.api_client.delete_user(&self.names[user]));
        let mut outcomes = stream::iter(calls).buffer_unordered(REFEREE_IN_FLIGHT);
        let (mut first, mut stopped) = (None, Box::pin(stop::signalled()));
        loop {
            let outcome = tokio::select! {
                outcome = outcomes.next() => outcome,
                () = &mut stopped => break,
            };
            match outcome {
                Some(Ok(())) => left -= 1,
                Some(Err(error)) => {
                    // A transient error here means that no server responded for longer than a failover takes.
                    let is_vain = may_pass(&error);
                    first.get_or_insert(error);
                    if is_vain {
                        break;
                    }
                }
                None => break,
            }
            shown.inc(1);
        }
        shown.finish_and_clear();
        if left > 0 {
            let why = first.map_or_else(|| "interrupted".into(), |error| error.advised());
            note(&format!("failed to delete {left} users: {why}"));
        }
    }

    pub(crate) fn judge(&self) -> MutexGuard<'_, Judge> {
        self.judge.lock()
    }

    /// Installs the checker, once the initial presences are known.
    pub(crate) fn begin(&self, judge: Judge) {
        *self.judge.lock() = judge;
    }

    pub(crate) fn name(&self, user: UserIx) -> &str {
        &self.names[user as usize]
    }

    /// A token for `user`, valid for the whole run.
    pub(crate) fn token(&self, user: UserIx) -> Result<String, ClientError> {
        Ok(self.credentials.token(self.name(user), "user", RUN_TTL)?)
    }

    /// Whether nodes may fail during the replay.
    pub(crate) fn through_faults(&self) -> bool {
        self.convergence_max.is_some()
    }

    /// How long a connected watcher may wait for a notification.
    pub(crate) fn sight_max(&self) -> Duration {
        self.convergence_max.unwrap_or(SIGHT_MAX)
    }

    /// The node for the next connection. Nodes take turns. Through faults, `left` is skipped if there is another node.
    pub(crate) fn node(&self, left: Option<usize>) -> (usize, &Server) {
        let next = || self.next_node.fetch_add(1, Ordering::Relaxed) % self.nodes.len();
        let node = match next() {
            same if self.through_faults() && left == Some(same) => next(),
            node => node,
        };
        (node, &self.nodes[node])
    }

    pub(crate) fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Parses a presence and identifies its user. Returns `None` if the user is not in the script.
    pub(crate) fn frames(&self, raw: &RawValue) -> Result<Option<(UserIx, Shown)>, UnreadableFrame> {
        let frames: Sight<'_> = serde_json::from_str(raw.get())?;
        let Some(user) = self.index.get(&*frames.user) else { return Ok(None) };
        let digest = (!frames.stale).then(|| {
            let mut hasher = DefaultHasher::new();
            hasher.write(raw.get().as_bytes());
            hasher.finish() as u32 // 32 bits are enough to notice different bytes
        });
        Ok(Some((*user, Shown { version: frames.version, status: frames.status, stale: frames.stale, digest })))
    }

    /// Adds the contacts of every user, in bulk requests.
    pub(crate) async fn load_contacts(&self, progress: impl Fn()) -> Result<(), ClientError> {
        let calls = (0..self.names.len() as UserIx).map(|user| {
            let progress = &progress;
            async move {
                let others: Vec<&str> = self.script.friends.of(user).iter().map(|f| self.name(*f)).collect();
                self.api_client.add_contacts(self.name(user), &others).await?;
                progress();
                Ok(())
            }
        });
        stream::iter(calls).buffer_unordered(REFEREE_IN_FLIGHT).try_collect().await
    }

    /// The server's current presence of `user`. Through faults, waits until it is not stale.
    pub(crate) async fn read(&self, user: UserIx) -> Result<Shown, ClientError> {
        let mut patience = Patience::new(self.through_faults());
        loop {
            let shown = self.read_once(user).await?;
            if !shown.stale || !patience.again().await {
                return Ok(shown);
            }
        }
    }

    async fn read_once(&self, user: UserIx) -> Result<Shown, ClientError> {
        let text = self.api_client.get(&format!("/v1/users/{}/presence", self.name(user))).await?;
        let raw: &RawValue = self.api_client.first().read(&text)?;
        match self.frames(raw) {
            Ok(Some((found, shown))) if found == user => Ok(shown),
            _ => Err(self.foreign("the presence does not match the requested user")),
        }
    }

    /// The server's current presences of all users. Through faults, waits until none is stale.
    pub(crate) async fn read_all(&self) -> Result<Vec<Shown>, ClientError> {
        let mut patience = Patience::new(self.through_faults());
        loop {
            let all = self.read_all_once().await?;
            if all.iter().all(|shown| !shown.stale) || !patience.again().await {
                return Ok(all);
            }
        }
    }

    async fn read_all_once(&self) -> Result<Vec<Shown>, ClientError> {
        #[derive(Serialize)]
        struct Query<'a> {
            users: &'a [String],
        }
        #[derive(Deserialize)]
        struct Answer<'a> {
            #[serde(borrow)]
            presences: Vec<&'a RawValue>,
        }
        let mut all = Vec::with_capacity(self.names.len());
        for users in self.names.chunks(rollcall_presence::limits::QUERY_MAX_IDS) {
            let text = self.api_client.post("/v1/presence/query", &Query { users }).await?;
            let answer: Answer<'_> = self.api_client.first().read(&text)?;
            for raw in answer.presences {
                match self.frames(raw) {
                    Ok(Some((user, shown))) if user as usize == all.len() => all.push(shown),
                    _ => return Err(self.foreign("the presences do not match the requested users and their order")),
                }
            }
        }
        Ok(all)
    }

    /// `user`'s history after the version `base`, as far back as the server keeps it.
    pub(crate) async fn history(&self, user: UserIx, base: u64) -> Result<History, ClientError> {
        #[derive(Deserialize)]
        struct Page {
            entries: Vec<Entry>,
        }
        let limit = rollcall_presence::limits::PAGE_MAX;
        let path = format!("/v1/users/{}/history?limit={limit}", self.name(user));
        let text = self.api_client.get(&path).await?;
        let page: Page = self.api_client.first().read(&text)?;
        let complete = page.entries.len() < limit;
        let entries = page.entries.into_iter().rev().filter(|e| e.version > base).collect();
        Ok(History { entries, complete })
    }

    /// Each node's resident memory in bytes. `None` for a node that does not report it.
    pub(crate) async fn memory(&self) -> Result<BTreeMap<String, Option<u64>>, ClientError> {
        let text = self.api_client.get_with(&self.credentials.admin()?, "/v1/cluster/status").await?;
        client::resident_bytes(self.api_client.first(), &text)
    }

    fn foreign(&self, detail: &str) -> ClientError {
        ClientError::Foreign { url: self.api_client.first().server().url().to_owned(), detail: detail.into() }
    }
}
