//! The WebSocket workloads: connected users change their status, and their friends are notified.
//!
//! Notification latency runs from the scheduled time of the change to the frame that a friend receives, which avoids coordinated
//! omission. Without a rate, it runs from the time the change is sent.

use super::{
    Bench, BenchError, IN_FLIGHT,
    entrance::Entrance,
    person::{Due, Person, Turn},
    report::{ChangesReport, FriendsReport},
    tally::Tally,
};
use crate::{client, command_line::BenchLoad, connect::note};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rollcall_client::{ClientError, Frame, Server, Socket, SocketError, SocketEvent};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{Semaphore, mpsc},
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

/// How long the users may take to receive the latest states after the last change.
const SETTLING_MAX: Duration = Duration::from_secs(30);
/// Capacity of a user's command channel: one change, and the request to settle.
const TURNS_MAX: usize = 2;
/// The default rate of changes per second.
const CHANGES_PER_S: u32 = 200;
/// If nothing is received for this long, all users have been notified that their friends are online.
const QUIET: Duration = Duration::from_millis(250);
/// How many times to wait for [`QUIET`]. A busy cluster never goes quiet.
const QUIET_TRIES: usize = 40;

impl Bench<'_> {
    pub(super) async fn measure_friends(&self) -> Result<FriendsReport, BenchError> {
        note("adding contacts");
        self.make_contacts().await?;
        let empty = self.memory().await?;
        note("connecting");
        let tally = Arc::new(Tally::new(self.names.len()));
        let connecting = Instant::now();
        let (settled, settling) = mpsc::channel(self.names.len().max(1));
        let mut lives = JoinSet::new();
        let turns = self.connect_people(&tally, &settled, &mut lives).await?;
        let connected = connecting.elapsed();
        for _ in 0..QUIET_TRIES {
            let before = tally.received();
            sleep(QUIET).await;
            if tally.received() == before {
                break;
            }
        }
        let full = self.memory().await?;
        let people = self.names.len();
        let mut report = FriendsReport {
            people,
            friends_each: self.friends.each(),
            connected_per_s: people as f64 / connected.as_secs_f64(),
            bytes_each: full.saturating_sub(empty) as f64 / people.max(1) as f64,
            changed: None,
        };
        if self.options.load == BenchLoad::Friends {
            note("changing statuses");
            let changing = Instant::now();
            self.change(&turns, &tally).await;
            let changed = changing.elapsed();
            note("waiting for notifications");
            let complete = settle(&turns, settling).await;
            report.changed = Some(ChangesReport::of(&tally, changed, complete));
        }
        note("disconnecting");
        drop(turns);
        while let Some(life) = lives.join_next().await {
            life??;
        }
        Ok(report)
    }

    async fn make_contacts(&self) -> Result<(), ClientError> {
        let calls = (0..self.names.len()).map(|person| async move {
            let friends: Vec<&str> = self.friends.of(person).iter().map(|f| self.names[*f].as_str()).collect();
            self.client.add_contacts(&self.names[person], &friends).await
        });
        stream::iter(calls).buffer_unordered(IN_FLIGHT).try_collect().await
    }

    async fn connect_people(
        &self,
        tally: &Arc<Tally>,
        settled: &mpsc::Sender<usize>,
        lives: &mut JoinSet<Result<(), SocketError>>,
    ) -> Result<Vec<mpsc::Sender<Turn>>, BenchError> {
        let nodes: Arc<[Server]> = self.servers().into();
        let opened = (0..self.names.len()).map(|index| {
            let nodes = nodes.clone();
            async move { Ok::<_, BenchError>((index, self.open(index, nodes).await?)) }
        });
        let mut opened = stream::iter(opened).buffer_unordered(IN_FLIGHT);
        let mut turns: Vec<Option<mpsc::Sender<Turn>>> = vec![None; self.names.len()];
        while let Some((index, (entrance, socket))) = opened.try_next().await? {
            let (sender, receiver) = mpsc::channel(TURNS_MAX);
            turns[index] = Some(sender);
            let friends: HashMap<String, usize> =
                self.friends.of(index).iter().map(|friend| (self.names[*friend].clone(), *friend)).collect();
            let (tally, settled) = (tally.clone(), settled.clone());
            lives.spawn(Person { index, socket, entrance, friends, tally, turns: receiver, settled }.live());
        }
        Ok(turns.into_iter().flatten().collect())
    }

    /// Opens a user's socket, and reads the snapshot of the contacts.
    async fn open(&self, index: usize, nodes: Arc<[Server]>) -> Result<(Entrance, Socket), BenchError> {
        let token =
            self.credentials.token(&self.names[index], "user", self.options.duration + Duration::from_secs(3_600));
        let mut entrance = Entrance { nodes, next: index, token: token.map_err(ClientError::from)? };
        let mut socket = entrance.open().await?;
        loop {
            match socket.recv().await {
                SocketEvent::Text(text) => {
                    let read = Frame::read(&text).map_err(SocketError::from)?;
                    if read.kind == "snapshot" && !read.more {
                        return Ok((entrance, socket));
                    }
                }
                SocketEvent::Ping => {}
                SocketEvent::Over(code) => {
                    return Err(socket.broken(&format!("closed before the snapshot, code {code:?}")).into());
                }
            }
        }
    }

    /// Schedules changes until the time is up. The stride is a prime number, so that neighbors do not change consecutively.
    async fn change(&self, turns: &[mpsc::Sender<Turn>], tally: &Tally) {
        const STRIDE: usize = 7_919;
        let changing = self.friends.changing;
        // With a multiple of the stride, the same user would make every change.
        let stride = if changing.is_multiple_of(STRIDE) { 1 } else { STRIDE };
        let under_way = Arc::new(Semaphore::new(self.options.in_flight as usize));
        let rate = self.options.changes_per_s.unwrap_or(CHANGES_PER_S);
        let mut paced = (rate > 0).then(|| interval(Duration::from_secs_f64(1.0 / f64::from(rate.max(1)))));
        if let Some(ticks) = &mut paced {
            ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
        }
        let giving = async {
            let mut person = 0;
            loop {
                let due_us = match &mut paced {
                    // A late tick still reports its scheduled time.
                    Some(ticks) => Some(tally.us_at(ticks.tick().await.into_std())),
                    None => None,
                };
                let Ok(permit) = under_way.clone().acquire_owned().await else { return };
                person = (person + stride) % changing.max(1);
                if turns[person].send(Turn::Change(Due { at_us: due_us, permit })).await.is_err() {
                    return;
                }
            }
        };
        let _ = timeout(self.options.duration, giving).await;
        // Waits for the last responses, so that all acknowledged changes are known before the users settle.
        let _ = timeout(SETTLING_MAX, under_way.acquire_many(self.options.in_flight)).await;
    }

    /// The resident memory in bytes of all nodes that report it.
    async fn memory(&self) -> Result<u64, ClientError> {
        let client = self.client.with_tokens(self.credentials.admin_tokens());
        let text = client.get("/v1/cluster/status").await?;
        Ok(client::resident_bytes(&client, &text)?.into_values().flatten().sum())
    }
}

/// Whether every user receives the latest acknowledged state of all friends.
async fn settle(turns: &[mpsc::Sender<Turn>], mut settling: mpsc::Receiver<usize>) -> bool {
    for turn in turns {
        let _ = turn.send(Turn::Settle).await;
    }
    let all = async {
        for _ in turns {
            if settling.recv().await.is_none() {
                return false;
            }
        }
        true
    };
    timeout(SETTLING_MAX, all).await.unwrap_or(false)
}
