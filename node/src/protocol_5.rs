//! What a node does only while its cluster runs protocol 5, so that it works beside release 0.1.
//!
//! The next release deletes this file, `messages/protocol_5.rs` and the calls of both, and retires the messages marked "Protocol 5".

use crate::{
    grace_clock::Holder,
    home::partition::HomePartition,
    limits::{GRACE_CHECK_MS, HOME_WAIT_MS},
    messages::{
        announcement::HeldSession,
        call,
        grace::{GraceReply, GraceRequest, LostConnection, PauseReport},
        peer::{PeerReply, PeerRequest, UpdateBatch},
        protocol_5::{ConnectedUser, ListedMember, LocalMembers, LocalMembersQuery},
        request::{HomeError, HomeReply, HomeRequest, Open, Opened, Update},
        room::{InvisibleSession, MemberChange, RoomAnnouncement, RoomMember, RoomRequest, member_id},
        user_state::{HIDDEN_DEVICE, UserSnapshot},
    },
    node::Node,
    peers::PeerNodes,
    routing::homes::Homes,
    subscriptions::{registry::ConnectionRegistry, rooms::room::LocalMember},
};
use futures::future::{join, join_all};
use rollcall_api::service::ServiceError;
use rollcall_cluster::aligned_sleep;
use rollcall_presence::{
    ConnectionRef, Device, Intent, MemberId, Meta, NodeInstance, NodeName, RoomId, StatusSetting, UserId,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const PROTOCOL: u16 = 5;

impl PeerNodes {
    pub(crate) fn runs_protocol_5(&self) -> bool {
        self.protocol_version() <= PROTOCOL
    }

    pub(crate) fn is_previous_release(&self, node: &NodeName) -> bool {
        self.runs_protocol_5()
            && self.placement().members.get(node).is_none_or(|member| member.release().protocol <= PROTOCOL)
    }

    /// Such a node knows no pauses. If it runs, a node that starts is being upgraded, and the cluster has not stopped.
    pub(crate) fn pauses_of_previous_release(&self, node: &NodeName) -> Option<PauseReport> {
        let has_registered = self.placement().members.get(&self.this().node)?.generation == self.this().generation;
        (has_registered && self.links().reaches(node))
            .then(|| PauseReport { is_settled: true, ..PauseReport::default() })
    }

    /// The batch as `node` can read it.
    pub(crate) fn downgrade_batch(&self, node: &NodeName, mut batch: UpdateBatch) -> UpdateBatch {
        for update in &mut batch.updates {
            if let Update::User(state) = update
                && self.is_previous_release(node)
            {
                *update = Update::Setting {
                    numbers: state.connections.clone(),
                    setting: state.setting.clone(),
                    revision: state.revision,
                };
            }
        }
        batch
    }

    /// The request as every home can read it.
    pub(crate) fn downgrade(&self, request: RoomRequest) -> RoomRequest {
        match request {
            request if !self.runs_protocol_5() => request,
            RoomRequest::Announce { page, invisible, .. } if invisible.is_empty() => RoomRequest::AnnounceVisible(page),
            RoomRequest::Announce { page, invisible, order } => {
                let listed = invisible.into_iter().filter_map(|(room, of)| Some((room, of.session, of.listed?.user)));
                RoomRequest::AnnounceInvisible(page.instance, page.leader_term, order, listed.collect())
            }
            RoomRequest::Report(mut report) => {
                if let MemberChange::JoinsInvisibly(InvisibleSession { session, listed }) = report.change {
                    report.change = match listed {
                        Some(listed) => MemberChange::Hides(session, listed.user),
                        None => MemberChange::Leaves(session),
                    };
                }
                RoomRequest::Report(report)
            }
            request => request,
        }
    }
}

/// An invisible member of which only the user is known. No read lists it, and its node announces the rest once protocol 6 runs.
fn invisible(room: &RoomId, node: &NodeInstance, session: HeldSession, user: UserId) -> InvisibleSession {
    let member = member_id(&session.id, room, 0);
    let listed = Device::new(HIDDEN_DEVICE).ok().map(|device| RoomMember {
        member,
        user,
        device,
        state: Meta::empty(),
        since: 0,
        node: node.clone(),
    });
    InvisibleSession { session, listed }
}

impl RoomRequest {
    /// The request as a home of this release serves it.
    pub(crate) fn upgrade(self) -> Self {
        match self {
            Self::AnnounceVisible(page) => Self::Announce { page, invisible: Vec::new(), order: 0 },
            Self::AnnounceInvisible(instance, leader_term, order, members) => {
                let members = members
                    .into_iter()
                    .map(|(room, session, user)| (room.clone(), invisible(&room, &instance, session, user)));
                let invisible = members.collect();
                let page =
                    RoomAnnouncement { instance, leader_term, is_first: false, is_last: false, rooms: Vec::new() };
                Self::Announce { page, invisible, order }
            }
            Self::Report(mut report) => {
                if let MemberChange::Hides(session, user) = report.change {
                    report.change =
                        MemberChange::JoinsInvisibly(invisible(&report.room, &report.instance, session, user));
                }
                Self::Report(report)
            }
            request => request,
        }
    }
}

impl HomePartition {
    pub(crate) async fn serve_protocol_5(self: &Arc<Self>, request: HomeRequest) -> Result<HomeReply, HomeError> {
        let open = |user, at, wanted| self.open(Open { user, at, wanted, follow: false, track: false, intent: None });
        match request {
            HomeRequest::Connect { user, at, wanted } => {
                let Opened { session, resumed, .. } = open(user, at, wanted).await?;
                Ok(HomeReply::Connected { session, resumed })
            }
            HomeRequest::FollowManualStatuses { instance, connections } => {
                // This request may come before `Connect`.
                let observe = |of: &ConnectedUser| {
                    open(of.user.clone(), ConnectionRef { instance: instance.clone(), number: of.number }, None)
                };
                futures::future::try_join_all(connections.iter().map(observe)).await?;
                let states = self.track(instance, connections.into_iter().map(|of| of.user).collect()).await?;
                let revision = states.first().map_or(0, |state| state.revision);
                Ok(HomeReply::ManualStatuses {
                    settings: states.into_iter().map(|state| state.setting).collect(),
                    revision,
                })
            }
            _ => Err(HomeError::NoHome),
        }
    }

    pub(crate) fn user_snapshots(&self, users: &[UserId]) -> Result<Vec<UserSnapshot>, HomeError> {
        self.group().read(|view| {
            users
                .iter()
                .map(|user| Ok(view.resident_record(user)?.as_deref().map(UserSnapshot::new).unwrap_or_default()))
                .collect()
        })?
    }
}

impl Homes {
    pub(crate) async fn open_in_protocol_5(&self, Open { user, at, wanted, .. }: Open) -> Result<Opened, HomeError> {
        match self.request(&user, call::any(HomeRequest::Connect { user: user.clone(), at, wanted })).await? {
            HomeReply::Connected { session, resumed } => Ok(Opened { session, resumed, contacts: None, state: None }),
            _ => Err(HomeError::OutcomeUnknown),
        }
    }

    /// Subscribes the connections of `users` to their manual statuses, and reads the users' snapshots.
    pub(crate) async fn track_in_protocol_5(
        &self,
        registry: &ConnectionRegistry,
        users: &[UserId],
    ) -> Result<Vec<UserSnapshot>, HomeError> {
        let request = |request| self.request(&users[0], call::any(request));
        let open: Vec<_> = users.iter().flat_map(|user| registry.open_connections(user)).collect();
        let connections =
            open.iter().map(|of| ConnectedUser { user: of.outbox.viewer().user.clone(), number: of.number }).collect();
        let following =
            request(HomeRequest::FollowManualStatuses { instance: registry.instance().clone(), connections });
        let HomeReply::ManualStatuses { settings, revision } = following.await? else {
            return Err(HomeError::OutcomeUnknown);
        };
        open.iter().zip(settings).for_each(|(of, setting)| of.outbox.set_manual_status(setting, revision));
        // The response has no revision. It is at least as new as what is known now, and as every read that began earlier.
        let order = registry.rooms().next_order();
        let versions: Vec<_> = users.iter().map(|user| (registry.tracked.revision(user).unwrap_or(0), order)).collect();
        let reading = request(HomeRequest::Grace(Box::new(GraceRequest::Users(users.to_vec()))));
        let HomeReply::Grace(reply) = reading.await? else { return Err(HomeError::OutcomeUnknown) };
        let GraceReply::Users(snapshots) = *reply else { return Err(HomeError::OutcomeUnknown) };
        for ((user, snapshot), version) in users.iter().zip(&snapshots).zip(versions) {
            registry.tracked.set(user, snapshot.clone(), version);
        }
        Ok(snapshots)
    }
}

impl ConnectionRegistry {
    pub(crate) fn set_manual_statuses(&self, numbers: &[u64], setting: &StatusSetting, revision: u64) {
        for outbox in numbers.iter().filter_map(|number| self.outbox(*number)) {
            outbox.set_manual_status(setting.clone(), revision);
            self.tracked.mark_outdated(&outbox.viewer().user);
        }
    }
}

impl Node {
    /// Has the users of lost members read regularly, since no connection receives their changes. Once protocol 6 runs, announces
    /// everything in its terms. Never returns.
    pub(crate) async fn run_protocol_5(self: Arc<Self>) {
        let (peers, mut placement) = (self.homes.peers(), self.homes.peers().links().placement());
        loop {
            // A node that joins learns the version later.
            while !peers.runs_protocol_5() {
                if placement.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
            while peers.runs_protocol_5() {
                for room in self.registry.rooms().all() {
                    let users = room.map_members(|local| local.loss.map(|_| local.user.clone()));
                    users.iter().for_each(|user| self.registry.tracked.mark_outdated(user));
                }
                aligned_sleep(Duration::from_millis(GRACE_CHECK_MS)).await;
            }
            self.homes.partitions().iter().for_each(|home| self.nodes.home_sync().announce_soon(home.id()));
        }
    }

    /// Ends the sessions whose grace period is over. A home of the previous release leaves that to the node.
    pub(crate) fn end_lost_sessions(self: &Arc<Self>) {
        let is_over =
            |since| self.grace.elapsed(since, Holder::Current, self.clock.monotonic_ms()) >= self.presence.grace_ms;
        while let Some((_, LostConnection { user, at, last_contact })) =
            self.lost.lock().pop_front_if(|(since, _)| is_over(*since))
        {
            let (partition, intent) =
                (self.homes.partition_of(&user), Intent::EndByConnection { held_by: at, last_contact });
            tokio::spawn(self.clone().request_until_served(partition, HomeRequest::Write { user, intent, key: None }));
        }
    }

    /// Makes every node show or hide the devices of a user's members.
    pub(crate) fn broadcast_privacy_change(&self, user: &UserId) {
        if self.homes.peers().runs_protocol_5() {
            self.registry.tracked.mark_outdated(user);
            for other in self.homes.peers().live().into_iter().skip(1) {
                let (peers, request) = (self.homes.peers().clone(), PeerRequest::RefreshRoomDevices(user.clone()));
                tokio::spawn(
                    async move { peers.request(&other.node, &request, Duration::from_millis(HOME_WAIT_MS)).await },
                );
            }
        }
    }

    /// The total and a page of a room with its invisible members, and whether they are stale. Every live node lists the members that it
    /// holds, and the home adds the visible members of nodes that did not respond.
    pub(crate) async fn members_of_all_nodes(
        &self,
        id: &RoomId,
        after: Option<MemberId>,
        limit: u32,
        live: Option<Vec<NodeInstance>>,
    ) -> Result<((u64, Vec<(RoomMember, bool)>), bool), ServiceError> {
        let query = LocalMembersQuery { room: id.clone(), after: after.clone(), limit };
        let from_home = self.read_rooms(
            self.homes.partition_of_room(id),
            call::room_members(id.clone(), after, limit),
            live.as_deref(),
        );
        let (from_home, nodes) = join(from_home, self.members_of_live_nodes(&query)).await;
        let ((visible_total, mut orphans), stale) = from_home?;
        let has_responded = |instance: &_| nodes.iter().any(|node| node.instance == *instance);
        let stale = stale || !live.iter().flatten().all(has_responded);
        orphans.retain(|member| stale && !has_responded(&member.node));
        let total = if stale {
            visible_total + nodes.iter().map(|node| node.invisible).sum::<u64>()
        } else {
            nodes.iter().map(|node| node.total).sum()
        };
        let held = nodes.into_iter().flat_map(|node| node.page).map(|listed| (listed.shown, listed.is_invisible));
        let all = orphans.into_iter().map(|shown| (shown, false)).chain(held);
        // A session that is moving between nodes has the same id on both.
        let by_id: BTreeMap<MemberId, _> = all.map(|listed| (listed.0.member.clone(), listed)).collect();
        Ok(((total, by_id.into_values().collect()), stale))
    }

    /// The responses of all live nodes that respond, starting with this one.
    async fn members_of_live_nodes(&self, query: &LocalMembersQuery) -> Vec<LocalMembers> {
        let (peers, request) = (self.homes.peers(), &PeerRequest::LocalMembers(query.clone()));
        let requests = peers.live().into_iter().skip(1).map(|other| async move {
            match peers.request(&other.node, request, Duration::from_millis(HOME_WAIT_MS)).await {
                Ok(PeerReply::LocalMembers(members)) => Some(members),
                _ => None,
            }
        });
        let others = join_all(requests).await;
        std::iter::once(self.local_members(query)).chain(others.into_iter().flatten()).collect()
    }

    /// The members of a room that this node holds.
    pub(crate) fn local_members(&self, query: &LocalMembersQuery) -> LocalMembers {
        let instance = self.registry.instance().clone();
        let member =
            |local: &LocalMember| local.entry.as_ref().map(|_| (local.listed(&query.room, &instance), local.is_hidden));
        let all = self.registry.rooms().get(&query.room).map(|room| room.map_members(member)).unwrap_or_default();
        let (total, invisible) =
            (all.len() as u64, all.iter().filter(|(_, is_invisible)| *is_invisible).count() as u64);
        let listed =
            all.into_iter().filter_map(|(shown, is_invisible)| Some(ListedMember { shown: shown?, is_invisible }));
        let mut page: Vec<_> = listed.filter(|listed| Some(&listed.shown.member) > query.after.as_ref()).collect();
        page.sort_unstable_by(|a, b| a.shown.member.cmp(&b.shown.member));
        page.truncate(query.limit as usize);
        LocalMembers { instance, total, invisible, page }
    }
}
