//! The reads of live sessions. Only the partition's actor knows which of them are connected.

use super::request::HomeRequest;
use crate::{
    home::{
        partition::HomePartition,
        sessions::activity::{self, Connectivity},
    },
    wire::{activity::ActivityReport, error::HomeError},
};
use rollcall_presence::{Session, UnixMs, UserId, UserRecord, message_codec};
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct ReadSessions {
    pub user: UserId,
}
message_codec!(ReadSessions { user });

/// A live session, as its user is shown it.
#[derive(Debug)]
pub struct ListedSession {
    pub session: Session,
    pub last_seen: UnixMs,
    pub is_connected: bool,
}
message_codec!(ListedSession { session, last_seen, is_connected });

impl HomeRequest for ReadSessions {
    type Reply = Vec<ListedSession>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Vec<ListedSession>, HomeError> {
        home.confirm_lease().await?;
        let record = home.record(&self.user)?;
        let listing = home.mailbox.ask(move |state, cx| {
            let listed = |session: &Session| ListedSession {
                session: session.clone(),
                last_seen: state.sessions.shown_last_seen(&self.user, session, cx.now),
                is_connected: state.connectivity(&self.user, session, &[], cx).is_connected,
            };
            record.sessions.iter().map(listed).collect()
        });
        listing.await
    }
}

/// Whether these users, all of this partition, are at a device.
#[derive(Debug, Clone)]
pub struct ReadActivity {
    pub users: Vec<UserId>,
}
message_codec!(ReadActivity { users });

impl ReadActivity {
    /// The records are not loaded into memory: most recipients of a push are offline.
    fn records(&self, home: &HomePartition) -> Result<Vec<UserRecord>, HomeError> {
        home.group().read(|view| {
            let read = |user| Ok(view.record(user)?.unwrap_or_else(UserRecord::unknown));
            view.batch(|| self.users.iter().map(read).collect())
        })?
    }
}

impl HomeRequest for ReadActivity {
    /// In request order.
    type Reply = Vec<ActivityReport>;
    const MAY_BE_STALE: bool = true;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Vec<ActivityReport>, HomeError> {
        home.confirm_lease().await?;
        let records = self.records(home)?;
        let reporting = home.mailbox.ask(move |state, cx| {
            let reachable = cx.nodes.reachable();
            let report = |(user, record)| {
                activity::report(record, cx.now.unix_ms, |session| state.connectivity(user, session, &reachable, cx))
            };
            self.users.iter().zip(&records).map(report).collect()
        });
        reporting.await
    }

    fn serve_stale(&self, home: &HomePartition) -> Result<Vec<ActivityReport>, HomeError> {
        let report = |record: &UserRecord| ActivityReport {
            stale: true,
            ..activity::report(record, home.clock.unix_ms(), Connectivity::stored)
        };
        Ok(self.records(home)?.iter().map(report).collect())
    }
}
