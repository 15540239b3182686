//! Many users in rooms, each with its own connection, and the history of what all of them were shown.

use super::{
    Micros, RoomHistory, RoomList,
    room_member::{MADE_AT, MemberRecord, MemberTask, SharedRecord, lock, micros_since},
};
use crate::{clients::client::Client, servers::endpoints::Endpoints, wait::eventually_within};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};

/// How often the lists are compared until all are equal.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How the members of a crowd behave, and what they are guaranteed.
#[derive(Debug, Clone)]
pub struct RoomPlan {
    /// How long a lost member stays, as the nodes are configured.
    pub grace: Duration,
    /// How much later than that every user must have been told.
    pub late: Duration,
    /// How often a member sends a ping.
    pub ping_every: Duration,
    /// After this time without a frame, a member gives its connection up.
    pub silence_max: Duration,
}

#[derive(Debug)]
struct CrowdMember {
    room: String,
    states: watch::Sender<Value>,
    record: SharedRecord,
    task: JoinHandle<()>,
}

/// Users in rooms. Each is in one room, and is known by the number in which it entered. Dropping the crowd ends all connections.
#[derive(Debug)]
pub struct RoomCrowd {
    endpoints: Endpoints,
    plan: RoomPlan,
    begun: Instant,
    members: Vec<CrowdMember>,
}

impl RoomCrowd {
    /// A crowd without members.
    #[must_use]
    pub fn new(endpoints: &Endpoints, plan: RoomPlan) -> Self {
        Self { endpoints: endpoints.clone(), plan, begun: Instant::now(), members: Vec::new() }
    }

    /// How many have entered, the dead included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether nobody has entered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// A new user enters a room, first at the node at `place`, or at the address `via` alone. Returns the user's number.
    pub fn enter(&mut self, user: &str, room: &str, place: usize, via: Option<String>) -> usize {
        let (states, wanted) = watch::channel(json!({}));
        let record: SharedRecord = Arc::new(Mutex::new(MemberRecord::new(user, room)));
        let task = MemberTask {
            begun: self.begun,
            endpoints: self.endpoints.clone(),
            user: user.into(),
            room: room.into(),
            place,
            via,
            ping_every: self.plan.ping_every,
            silence_max: self.plan.silence_max,
            states: wanted,
            record: record.clone(),
        };
        self.members.push(CrowdMember { room: room.into(), states, record, task: tokio::spawn(task.live()) });
        self.members.len() - 1
    }

    /// Waits until every user alive holds as many members as are alive in the room.
    ///
    /// # Panics
    /// If this does not happen within `deadline`.
    pub async fn all_are_in(&self, deadline: Duration) {
        eventually_within(deadline, "all members are in the room", async || {
            let mut alive: BTreeMap<&str, usize> = BTreeMap::new();
            for member in self.alive() {
                *alive.entry(&member.room).or_default() += 1;
            }
            let knows_all = |member: &CrowdMember| lock(&member.record).held() == alive.get(&*member.room).copied();
            self.alive().all(knows_all).then_some(())
        })
        .await;
    }

    fn alive(&self) -> impl Iterator<Item = &CrowdMember> {
        self.members.iter().filter(|member| !lock(&member.record).is_dead())
    }

    /// The member changes its state. Others note how long that takes to reach them.
    pub fn change(&self, number: usize) {
        self.members[number].states.send_replace(json!({MADE_AT: micros_since(self.begun)}));
    }

    /// The member is lost for good: its connection ends without a goodbye, and nobody comes back.
    pub fn dies(&self, number: usize) {
        let member = &self.members[number];
        lock(&member.record).dies(micros_since(self.begun));
        member.task.abort();
    }

    /// Takes how long each change took to reach each member since the last call, shortest first.
    #[must_use]
    pub fn take_delays(&self) -> Vec<Duration> {
        let taken = self.members.iter().flat_map(|member| lock(&member.record).take_delays());
        let mut delays: Vec<Duration> = taken.map(Duration::from_micros).collect();
        delays.sort_unstable();
        delays
    }

    /// Waits until every user has the same list as the room's home, or until `patience` is over, and ends all connections. `service` reads
    /// the homes' lists.
    pub async fn settle(self, service: &Client, patience: Duration) -> RoomHistory {
        let until = Instant::now() + patience;
        let rooms: BTreeSet<&str> = self.members.iter().map(|member| member.room.as_str()).collect();
        let lists = loop {
            let mut lists = BTreeMap::new();
            for room in &rooms {
                if let Some(list) = read_list(service, room).await {
                    lists.insert((*room).to_owned(), list);
                }
            }
            let has_list = |member: &CrowdMember| {
                lists.get(&member.room).is_some_and(|list: &RoomList| lock(&member.record).holds(list))
            };
            if self.alive().all(has_list) || Instant::now() >= until {
                break lists;
            }
            sleep(LOOK_EVERY).await;
        };
        let micros = |time: Duration| Micros::try_from(time.as_micros()).unwrap_or(Micros::MAX);
        RoomHistory {
            grace_us: micros(self.plan.grace),
            late_us: micros(self.plan.late),
            end: micros_since(self.begun),
            views: self.members.iter().map(|member| lock(&member.record).take_view()).collect(),
            lists,
        }
    }
}

impl Drop for RoomCrowd {
    fn drop(&mut self) {
        self.members.iter().for_each(|member| member.task.abort());
    }
}

/// The list that the home of a room has, or `None` if it does not answer now.
async fn read_list(service: &Client, room: &str) -> Option<RoomList> {
    let (mut list, mut cursor) = (RoomList::default(), String::new());
    loop {
        let path = format!("/v1/rooms/{room}?limit=500{cursor}");
        let page = service.try_send("GET", &path, &[], None).await.ok().filter(|reply| reply.status == 200)?.json();
        for member in page["members"].as_array()? {
            list.members.insert(member["member"].as_str()?.into(), member.clone());
        }
        list.total = page["total"].as_u64()?;
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Some(list),
        }
    }
}
