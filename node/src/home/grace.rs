//! Serves requests about sessions in their grace period: the current state of their users, and how long the sessions of lost nodes last.

use super::partition::HomePartition;
use crate::{
    limits::ROOM_REJOIN_MS,
    messages::{
        grace::{GraceReply, GraceRequest, UserSnapshot},
        request::{HomeError, HomeReply},
    },
};
use rollcall_cluster::ReadError;
use rollcall_presence::{NodeInstance, SessionKind, UserId};

/// What a home knows about its sessions whose node was lost.
#[derive(Debug, Default)]
pub(super) struct LostSessions {
    /// The live nodes at the start of the last complete pass over all sessions. Empty before the first.
    pub(super) checked_against: Vec<NodeInstance>,
    /// When the last of these sessions must have joined its rooms again, ms of the monotonic clock.
    until: u64,
}

impl HomePartition {
    pub(super) async fn serve_grace(&self, request: GraceRequest) -> Result<HomeReply, HomeError> {
        self.confirm_lease().await?;
        let reply = match request {
            GraceRequest::Users(users) => GraceReply::Users(self.user_snapshots(&users)?),
            GraceRequest::Remaining { live } => GraceReply::Remaining(self.remaining_grace(&live)),
            GraceRequest::Read { request, live } => {
                let (reply, is_complete) = self.serve_room_for(request, &live)?;
                GraceReply::Read { reply, is_complete }
            }
        };
        Ok(HomeReply::Grace(Box::new(reply)))
    }

    fn user_snapshots(&self, users: &[UserId]) -> Result<Vec<UserSnapshot>, HomeError> {
        let snapshots = self.group.read(|view| {
            let snapshot = |user| {
                let Some(record) = view.cached_record(user)? else { return Ok(UserSnapshot::default()) };
                let sessions = record.sessions.iter().filter(|session| session.kind == SessionKind::WebSocket);
                Ok(UserSnapshot::new(&record.setting, record.privacy, sessions))
            };
            users.iter().map(snapshot).collect::<Result<Vec<_>, ReadError>>()
        });
        Ok(snapshots??)
    }

    fn remaining_grace(&self, live: &[NodeInstance]) -> Option<u64> {
        self.leader_term()?;
        let lost = self.lost_sessions.lock();
        let checked = &lost.checked_against;
        let is_same = checked.len() == live.len() && live.iter().all(|node| checked.contains(node));
        is_same.then(|| lost.until.saturating_sub(self.clock.monotonic_ms()))
    }

    /// Records that the grace period of a session of a lost node starts now.
    pub(super) fn start_lost_node_grace(&self) {
        self.lost_sessions.lock().until = self.clock.monotonic_ms() + self.config.grace_ms + ROOM_REJOIN_MS;
    }

    /// Keeps a running grace period from ending. Session timers are paused while the home has no quorum.
    pub(super) fn extend_lost_node_grace(&self) {
        let until = self.lost_sessions.lock().until;
        if until > self.clock.monotonic_ms() {
            self.start_lost_node_grace();
        }
    }
}
