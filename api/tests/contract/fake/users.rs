//! Users in memory. The real state machine changes them. Lists and histories are not kept, since no test with this service reads them.

use rollcall_api::service::ServiceError;
use rollcall_presence::{
    Command, CommandReply, HistoryEntry, Intent, KeyTable, Ledger, ListKind, Policy, PublicPresence, Rejection,
    Relations, RequestKey, RestorePart, RestoreProgress, UnixMs, UserGroups, UserId, UserRecord, apply,
    restrictions::Restrictions,
};
use std::collections::BTreeMap;

/// What is not kept.
struct Nothing;

impl Relations for Nothing {
    fn protocol_version(&self) -> u16 {
        rollcall_presence::PROTOCOL_VERSION
    }

    fn added_at(&self, _: ListKind, _: &UserId) -> Option<UnixMs> {
        None
    }

    fn history_at(&self, _: u64) -> Option<UnixMs> {
        None
    }

    fn history(&self, _: u64) -> Option<HistoryEntry> {
        None
    }

    fn ahead_until(&self) -> UnixMs {
        0
    }

    fn listed(&self, _: ListKind) -> Vec<UserId> {
        Vec::new()
    }

    fn groups(&self) -> UserGroups {
        UserGroups::default()
    }

    fn restrictions(&self) -> Restrictions {
        Restrictions::default()
    }

    fn deletion(&self) -> Option<rollcall_presence::deletion::DeletionMark> {
        None
    }

    fn edits(&self) -> rollcall_presence::edits::Edits {
        Default::default()
    }

    fn restored_from(&self) -> Option<u64> {
        None
    }

    fn restoring(&self) -> Option<RestoreProgress> {
        None
    }

    fn part(&self, _: u32) -> Option<RestorePart> {
        None
    }

    fn profile(&self) -> Option<rollcall_presence::Profile> {
        None
    }

    fn lease(&self, _: rollcall_presence::GatewayId) -> Option<rollcall_presence::gateway::Lease> {
        None
    }
}

/// The users of one partition.
#[derive(Default)]
pub(super) struct Users {
    ledger: Ledger,
    users: BTreeMap<UserId, (Option<UserRecord>, KeyTable)>,
}

impl Users {
    pub(super) fn record(&self, user: &UserId) -> UserRecord {
        self.users.get(user).and_then(|(record, _)| record.clone()).unwrap_or_else(UserRecord::unknown)
    }

    pub(super) fn seen(&self, user: &UserId) -> PublicPresence {
        PublicPresence::of(user, &self.record(user))
    }

    pub(super) fn write(
        &mut self,
        user: &UserId,
        intent: Intent,
        key: Option<RequestKey>,
        at: UnixMs,
    ) -> Result<CommandReply, ServiceError> {
        let (record, keys) = self.users.entry(user.clone()).or_default();
        let command = Command { user: user.clone(), term: 1, at, key, intent };
        let outcome = apply(&mut self.ledger, 1, &Policy::default(), record, keys, &Nothing, &command);
        outcome.reply.map_err(|rejection| match rejection {
            Rejection::UnknownSession => ServiceError::UnknownSession,
            _ => ServiceError::Internal,
        })
    }
}
