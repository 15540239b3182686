//! The requests about connections: their opening, their loss, and the grace periods of their sessions.

use super::{
    request::HomeRequest,
    watches::{SubscribePrivate, read_own_lists},
};
use crate::{
    base::limits::CONTACTS_WITH_OPEN_MAX,
    home::{
        actors::{
            messages::{LeaderMsg, UserMsg},
            responder::ActorReply,
        },
        partition::HomePartition,
        sessions::gateways::open_for_gateway,
        term::TermEvent,
    },
    wire::{
        announcement::HeldSession, error::HomeError, grace::LostConnection, requested_session::RequestedSession,
        user_state::UserState, user_view::ViewWithBlocks,
    },
};
use rollcall_presence::{
    Cause, ConnectionRef, EndCause, Intent, NodeInstance, Session, UserId, message_codec, restrictions::UserToken,
};
use std::sync::Arc;

/// Remembers a connection, opens or resumes its session, and reads what it needs first.
#[derive(Debug, Clone)]
pub struct Open {
    pub user: UserId,
    pub at: ConnectionRef,
    /// The session; `None` for a connection that only observes.
    pub wanted: Option<RequestedSession>,
    /// Whether to read the user's contacts too.
    pub follow: bool,
    /// Whether to execute [`SubscribePrivate`] too.
    pub track: bool,
    /// For a lease or a stream of a gateway: what opens its session, in place of `wanted`.
    pub intent: Option<Intent>,
}
message_codec!(Open { user, at, wanted, follow, track, intent });

/// The reply to an [`Open`]. The node must request separately what is missing in it.
#[derive(Debug)]
pub struct Opened {
    /// The session; `None` for an observer.
    pub session: Option<Session>,
    /// Whether an existing session was resumed.
    pub resumed: bool,
    /// The connection's user.
    pub viewer: Option<ViewWithBlocks>,
    /// The contacts at the same revision, unless there are many.
    pub contacts: Option<Vec<UserId>>,
    pub state: Option<UserState>,
}
message_codec!(Opened { session, resumed, viewer, contacts, state });

impl HomeRequest for Open {
    type Reply = Opened;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Opened, HomeError> {
        let Self { user, at, wanted, follow, track, intent } = self;
        let mut opened = Opened { session: None, resumed: false, viewer: None, contacts: None, state: None };
        if let Some(intent) = intent {
            opened.session = Some(Box::pin(open_for_gateway(home, &user, &at, intent)).await?);
        } else if let Some(wanted) = wanted {
            let message = |reply| Box::new(UserMsg::Connect { at: at.clone(), wanted, reply });
            let reply = home.call(|reply| LeaderMsg::Forward { user: user.clone(), message: message(reply) }).await?;
            let ActorReply::Connected { session, resumed } = reply else { return Err(HomeError::OutcomeUnknown) };
            (opened.session, opened.resumed) = (Some(session), resumed);
        } else {
            let observing = TermEvent::Observing { user: user.clone(), at: at.clone() };
            home.mailbox.ask_with_effects(|state, cx| ((), state.on(observing, cx))).await?;
        }
        // The connection is open, so nothing may fail from here on.
        if track {
            let request = SubscribePrivate { instance: at.instance.clone(), users: vec![user.clone()] };
            opened.state = request.serve(home).await.ok().and_then(|mut all| all.pop());
        }
        if let Ok((viewer, contacts)) = read_own_lists(home, &user, follow.then_some(CONTACTS_WITH_OPEN_MAX)) {
            (opened.viewer, opened.contacts) = (Some(viewer), contacts);
        }
        Ok(opened)
    }

    /// Checks the token again once the connection is registered: a revocation that was applied in between did not close it.
    async fn serve_for(self, home: &Arc<HomePartition>, token: Option<&UserToken>) -> Result<Opened, HomeError> {
        let opened = self.serve(home).await?;
        if let Some(token) = token
            && let Err(denied) = home.reads.check_token(token)
        {
            if let Some(session) = opened.session {
                // Without an attachment, the end counts as a revocation.
                let (attachment, last_contact) = (None, session.last_contact);
                let end = Intent::EndSession { session: session.id, attachment, cause: EndCause::Closed, last_contact };
                // If this fails, the session ends after its grace period.
                let _ = Box::pin(home.write(token.user.clone(), end, None)).await;
            }
            return Err(denied);
        }
        Ok(opened)
    }

    fn is_idempotent(&self) -> bool {
        false
    }
}

/// Repeats the notice of these disconnects, in case it was lost or went to an earlier home.
#[derive(Debug, Clone)]
pub struct ReportLost {
    pub cause: Option<Cause>,
    pub connections: Vec<LostConnection>,
}
message_codec!(ReportLost { cause, connections });

impl HomeRequest for ReportLost {
    type Reply = ();

    async fn serve(self, home: &Arc<HomePartition>) -> Result<(), HomeError> {
        home.confirm_lease().await?;
        let (Self { cause, connections }, reader) = (self, home.clone());
        let reporting = home.mailbox.ask(move |state, cx| {
            connections
                .iter()
                .try_for_each(|lost| reader.record(&lost.user).map(|record| state.lost(lost, cause, &record, cx)))
        });
        reporting.await?
    }
}

/// How much longer sessions of lost nodes are in their grace period.
#[derive(Debug, Clone)]
pub struct RemainingGrace {
    /// The nodes that the sender considers live.
    pub live: Vec<NodeInstance>,
}
message_codec!(RemainingGrace { live });

impl HomeRequest for RemainingGrace {
    /// In ms. `None` until the home has checked its sessions against the same live nodes.
    type Reply = Option<u64>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Option<u64>, HomeError> {
        home.confirm_lease().await?;
        Ok(home.mailbox.ask(move |state, cx| state.sessions.remaining_grace(&self.live, cx)).await.ok().flatten())
    }
}

/// Whether each of these sessions has ended, or has a newer connection.
#[derive(Debug, Clone)]
pub struct CheckSuperseded {
    pub sessions: Vec<(UserId, HeldSession)>,
}
message_codec!(CheckSuperseded { sessions });

impl HomeRequest for CheckSuperseded {
    /// In request order.
    type Reply = Vec<bool>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Vec<bool>, HomeError> {
        home.confirm_lease().await?;
        self.sessions.iter().map(|(user, held)| is_superseded(home, user, held)).collect()
    }
}

fn is_superseded(home: &HomePartition, user: &UserId, held: &HeldSession) -> Result<bool, HomeError> {
    Ok(match (home.record(user)?.session(&held.id), held.id.gateway()) {
        (None, _) => true,
        (Some(session), None) => session.attachment > held.attachment,
        (Some(_), Some(gateway)) => {
            home.group().read(|view| view.lease(gateway))??.is_some_and(|lease| lease.epoch > held.attachment)
        }
    })
}
