//! Passes events to the state machine of a partition's rooms, and executes each of its calls in a task of its own.

use super::node_losses::NodeLosses;
use crate::{
    base::limits::{GRACE_USERS_PER_REQUEST, ROOM_REJOIN_MS, SUPERSEDED_WAIT_MS, SYNC_DEADLINE_MS},
    edge::{
        local_rooms::events::{Call, Event, KnownUser, Outcome, Purpose, Responder, Review},
        registry::connections::ConnectionRegistry,
        sync::{HomeSync, driver::AnnounceRooms, fence},
    },
    requests::writes::Write,
    routing::homes::Homes,
    time::{
        clock::Clock,
        grace_clock::{GraceClock, Holder},
    },
    wire::{
        announcement::HeldSession,
        error::HomeError,
        message::PeerMessage,
        room::{RoomReply, RoomRequest},
    },
};
use futures::{FutureExt as _, future::join_all};
use parking_lot::Mutex;
use rollcall_api::service::ServiceError;
use rollcall_presence::{Intent, PartitionId, UserId};
use std::{
    collections::{BTreeMap, BTreeSet},
    panic::AssertUnwindSafe,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{runtime::Handle, sync::oneshot, time::timeout};

/// The room members of this node's connections, and the way to the homes of their rooms.
pub(crate) struct Rooms {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) registry: Arc<ConnectionRegistry>,
    pub(crate) sync: Arc<HomeSync>,
    pub(crate) grace: Arc<GraceClock>,
    pub(crate) grace_ms: u64,
    /// The most rooms of one connection.
    pub(crate) rooms_max: u32,
    /// The most rooms that it observes in addition.
    pub(crate) observed_max: u32,
    pub(crate) node_losses: Mutex<NodeLosses>,
    pub(crate) is_stopping: AtomicBool,
}

/// Turns a panic into an error, because the state machine would wait for the response forever. The box keeps the driver's tasks small.
fn guarded<T>(work: impl Future<Output = Result<T, HomeError>>) -> impl Future<Output = Result<T, HomeError>> {
    AssertUnwindSafe(Box::pin(work)).catch_unwind().map(|done| done.unwrap_or(Err(HomeError::OutcomeUnknown)))
}

impl Rooms {
    pub(super) fn on(self: &Arc<Self>, partition: PartitionId, event: Event<'_>) {
        for call in self.registry.rooms().on(partition, event) {
            // A connection can be dropped after the runtime.
            let (Ok(runtime), this) = (Handle::try_current(), self.clone()) else { return };
            let executing = async move {
                if let Some(response) = this.execute(partition, call).await {
                    this.on(partition, response);
                }
            };
            runtime.spawn(executing.boxed());
        }
    }

    /// Passes on an event that has a response. Dropping the future does not cancel the event's work.
    pub(super) async fn ask(
        self: &Arc<Self>,
        partition: PartitionId,
        event: impl FnOnce(Responder) -> Event<'static>,
    ) -> Outcome {
        let (responder, response) = oneshot::channel();
        self.on(partition, event(responder));
        response.await.unwrap_or(Err(ServiceError::Internal))
    }

    pub(crate) fn announcer(this: Weak<Self>) -> AnnounceRooms {
        Box::new(move |partition, leader_term| {
            let (this, event) = (this.upgrade(), |responder| Event::Announce(leader_term, responder));
            Box::pin(
                async move { if let Some(this) = this { this.ask(partition, event).await.is_ok() } else { false } },
            )
        })
    }

    /// Call it every [`ROOMS_CHECK_MS`](crate::base::limits::ROOMS_CHECK_MS).
    pub(crate) fn tick(self: &Arc<Self>) {
        let (now, may_miss_removals) = (self.clock.monotonic_ms(), self.may_miss_removals());
        let is_over = |since| self.grace.elapsed(since, Holder::Current, now) >= self.grace_ms + ROOM_REJOIN_MS;
        for home in self.homes.partitions() {
            if may_miss_removals {
                self.on(home.id(), Event::MayMissRemovals);
            }
            self.on(home.id(), Event::Tick(&is_over));
        }
    }

    async fn execute(&self, partition: PartitionId, call: Call) -> Option<Event<'static>> {
        Some(match call {
            Call::Home(purpose @ Purpose::Announcement(_), request) => {
                Event::Response(purpose, guarded(self.request_once(partition, request)).await)
            }
            Call::Home(purpose, request) => {
                Event::Response(purpose, guarded(self.homes.request_partition(partition, request)).await)
            }
            Call::Prepare(number) => {
                Event::Response(Purpose::Announcement(number), guarded(self.prepare(partition)).await)
            }
            Call::ResendAfter(ms, report) => {
                tokio::time::sleep(Duration::from_millis(ms)).await;
                Event::Resend(report)
            }
            Call::CheckSession(key, user, session) => {
                let superseded = guarded(fence::superseded(&self.homes, vec![((), &user, &session)]).map(Ok)).await;
                Event::SessionChecked(key, superseded.is_ok_and(|found| !found.is_empty()))
            }
            Call::ReadUser(key, user) => Event::UserRead(key, guarded(self.read_user(user, None)).await),
            Call::ClearRemoval(key, user, session, removal) => {
                let clear = Some(Intent::ClearRoomRemoval(session, removal));
                Event::UserRead(key, guarded(self.read_user(user, clear)).await)
            }
            Call::Review(reviewer, users, sessions) => {
                Event::Reviewed(reviewer, guarded(self.review(users, sessions).map(Ok)).await.unwrap_or_default())
            }
            // If the message is lost, the member of the session's earlier connection expires with its grace period.
            Call::BroadcastMoved(room, session) => {
                let (peers, message) = (self.homes.peers(), PeerMessage::SessionMoved { room, session });
                peers.live().iter().skip(1).for_each(|other| _ = peers.send(&other.node, &message));
                return None;
            }
            Call::AnnounceSoon => {
                self.sync.announce_soon(partition);
                return None;
            }
        })
    }

    async fn read_user(&self, user: UserId, after: Option<Intent>) -> Result<KnownUser, HomeError> {
        if let Some(intent) = after {
            self.homes.request(&user, Write { user: user.clone(), intent, key: None }).await?;
        }
        Ok(self.sync.subscribe_private(&[user]).await?.pop().unwrap_or_default())
    }

    /// An unavailable home must not hold up rooms, so its users are left out.
    async fn review(&self, users: BTreeSet<UserId>, sessions: Vec<(UserId, HeldSession)>) -> Review {
        let (mut by_partition, mut reads) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for user in users {
            by_partition.entry(self.homes.partition_of(&user)).or_default().push(user);
        }
        for page in by_partition.values().flat_map(|users| users.chunks(GRACE_USERS_PER_REQUEST)) {
            let reading = timeout(Duration::from_millis(SUPERSEDED_WAIT_MS), self.sync.subscribe_private(page));
            reads.push(async move { Some(Vec::from_iter(page.iter().cloned().zip(reading.await.ok()?.ok()?))) });
        }
        let checked = sessions.iter().map(|(user, session)| (session, user, session)).collect();
        let (users, superseded) = futures::join!(join_all(reads), fence::superseded(&self.homes, checked));
        Review {
            users: users.into_iter().flatten().flatten().collect(),
            superseded: superseded.into_iter().cloned().collect(),
        }
    }

    async fn prepare(&self, partition: PartitionId) -> Result<RoomReply, HomeError> {
        let reply = match self.is_stopping.load(Ordering::Acquire) {
            true => self.request_once(partition, RoomRequest::Stopping(self.registry.instance().clone())).await,
            false => Ok(RoomReply::Done),
        };
        self.sync.check_declared_dead();
        reply
    }

    async fn request_once(&self, partition: PartitionId, request: RoomRequest) -> Result<RoomReply, HomeError> {
        let reply = self.homes.request_once(partition, request, Duration::from_millis(SYNC_DEADLINE_MS)).await;
        reply.ok_or(HomeError::OutcomeUnknown)
    }
}
