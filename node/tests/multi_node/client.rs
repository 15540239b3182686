//! A client with a connection to one of the nodes. It remembers everything that it was sent.

use super::stage::{DEADLINE, Stage};
use rollcall_api::service::{
    Caller, ConnectRequest, Connection, Delivery, GoodbyeReason, GroupScope, HistoryQuery, NewSession, ServiceError,
    Welcome, prelude::*,
};
use rollcall_node::process::service::NodeService;
use rollcall_presence::{
    Activity, Device, Intent, ListChanges, ListKind, ManualStatus, Meta, Reason, StatusWrite, UserId, Viewer,
};
use serde_json::Value;
use std::{collections::HashMap, future::poll_fn};

pub struct Client {
    pub welcome: Welcome,
    pub connection: Box<dyn Connection>,
    /// The latest presence of every watched user.
    pub held: HashMap<UserId, Value>,
    /// The texts of its own manual statuses, in the order in which they were sent.
    pub settings: Vec<Option<Box<str>>>,
    /// Every presence it was sent, in order.
    pub reported: Vec<Value>,
    pub goodbye: Option<GoodbyeReason>,
}

impl Client {
    pub async fn try_connect(
        stage: &impl Services,
        at: usize,
        user: &UserId,
        resume: Option<String>,
    ) -> Result<Self, ServiceError> {
        let session = Some(NewSession::new(Device::new("web").unwrap(), Activity::Active, resume));
        Self::open(stage, at, user, session, false).await
    }

    async fn open(
        stage: &impl Services,
        at: usize,
        user: &UserId,
        session: Option<NewSession>,
        setting: bool,
    ) -> Result<Self, ServiceError> {
        let viewer = Viewer { user: user.clone(), service: false };
        let request = ConnectRequest {
            token: None,
            viewer,
            session,
            group_scope: GroupScope::All,
            watch_contacts: false,
            setting,
        };
        let (welcome, connection) = stage.service(at).connect(request).await?;
        let (held, reported) = (HashMap::new(), Vec::new());
        Ok(Self { welcome, connection, held, settings: Vec::new(), reported, goodbye: None })
    }

    /// An observer that is sent the user's own manual status.
    pub async fn picker(stage: &impl Services, at: usize, user: &UserId) -> Self {
        Self::open(stage, at, user, None, true).await.unwrap()
    }

    pub async fn connect(stage: &impl Services, at: usize, user: &UserId) -> Self {
        Self::try_connect(stage, at, user, None).await.unwrap()
    }

    pub async fn resume(&self, stage: &impl Services, at: usize, user: &UserId) -> Self {
        Self::try_connect(stage, at, user, self.welcome.resume.clone()).await.unwrap()
    }

    pub async fn watch(&mut self, users: &[&UserId]) {
        let users = users.iter().map(|u| ((*u).clone(), None)).collect();
        let snapshot = self.connection.watch(users).await.unwrap();
        self.take(snapshot.iter().map(|p| p.json.as_ref()));
    }

    pub async fn follow(&mut self) {
        let snapshot = self.connection.contacts_snapshot().await.unwrap();
        self.take(snapshot.iter().map(|p| p.json.as_ref()));
    }

    fn take<'a>(&mut self, presences: impl Iterator<Item = &'a str>) {
        for json in presences {
            let presence: Value = serde_json::from_str(json).unwrap();
            let user = UserId::new(presence["user"].as_str().unwrap()).unwrap();
            if let Some(held) = self.held.get(&user) {
                let (was, is) = (held["version"].as_u64().unwrap(), presence["version"].as_u64().unwrap());
                assert!(is == 0 || is >= was, "versions fell: {held} then {presence}");
            }
            self.reported.push(presence.clone());
            self.held.insert(user, presence);
        }
    }

    /// Takes deliveries until `condition` holds.
    pub async fn until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let met = async {
            while !condition(self) {
                match poll_fn(|cx| self.connection.poll_delivery(cx)).await {
                    Delivery::Presences(presences) => self.take(presences.iter().map(|p| p.json.as_ref())),
                    Delivery::Unwatched(users) => users.iter().for_each(|u| drop(self.held.remove(u))),
                    Delivery::ManualStatus(setting) => self.settings.push(setting.text.clone()),
                    // No test here joins a room, follows a group or tracks the contact list.
                    Delivery::RoomList(_)
                    | Delivery::RoomChanges(_)
                    | Delivery::RoomRemoved(_)
                    | Delivery::Roster(_)
                    | Delivery::RosterChanges(_)
                    | Delivery::Unfollowed(_)
                    | Delivery::Dnd(_)
                    | Delivery::Contacts(_) => {}
                    Delivery::Goodbye { reason, .. } => {
                        self.goodbye = Some(reason);
                        // Nothing else will come, and the poll is always ready. Sleep, so that the timeout can fire.
                        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
                    }
                }
            }
        };
        let met = tokio::time::timeout(DEADLINE, met).await;
        assert!(met.is_ok(), "never: {what}; {:?}; held {:?}", self.goodbye, self.held);
    }

    pub fn sees(&self, user: &UserId, field: &str, value: impl Into<Value>) -> bool {
        self.held.get(user).is_some_and(|p| p[field] == value.into())
    }

    /// How often the client was sent that a visible user is offline.
    pub fn offlines(&self) -> usize {
        self.reported.iter().filter(|p| p["status"] == "offline" && p["version"].as_u64().unwrap() > 0).count()
    }
}

/// Nodes that serve clients.
#[allow(async_fn_in_trait, reason = "tests wait for it where they call it")]
pub trait Services {
    fn service(&self, at: usize) -> &NodeService;

    async fn write(&self, at: usize, user: &UserId, intent: Intent) -> Result<(), ServiceError> {
        self.service(at).write(&Caller::EXEMPT, user, intent, None).await.map(|_| ())
    }

    async fn put(&self, at: usize, user: &UserId, text: &str) {
        self.write(at, user, status(text)).await.unwrap();
    }

    /// Changes a list of `user`.
    async fn list(&self, at: usize, user: &UserId, list: ListKind, add: &[&UserId], remove: &[&UserId]) {
        let of = |all: &[&UserId]| all.iter().map(|u| (*u).clone()).collect();
        let changes = ListChanges { list, add: of(add), remove: of(remove) };
        self.write(at, user, Intent::ChangeList(changes)).await.unwrap();
    }

    async fn reasons(&self, at: usize, user: &UserId) -> Vec<Reason> {
        let query = HistoryQuery { from: 0, to: u64::MAX, limit: 100, before: None };
        let history = self.service(at).history(&Caller::EXEMPT, user, query).await.unwrap();
        history.items.into_iter().rev().map(|entry| entry.reason).collect()
    }
}

impl Services for Stage {
    fn service(&self, at: usize) -> &NodeService {
        &self.nodes[at].service
    }
}

pub fn status(text: &str) -> Intent {
    let (status, text) = (ManualStatus::Online, Some(text.into()));
    Intent::PutStatus(StatusWrite::new(status, text, Meta::empty(), None))
}
