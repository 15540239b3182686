//! The reads of a user's own data: manual status, privacy, lists, history, and what only an export shows.

use super::request::StoreRead;
use crate::{home::partition::HomePartition, wire::error::HomeError};
use rollcall_presence::{
    HistoryEntry, ListKind, Privacy, PublicPresence, StatusSetting, UnixMs, UserGroups, UserId, UserRecord,
    dnd::DndRules, limits::history_trim_batch, message_codec, restrictions::Restrictions, scheduled::ScheduledStatuses,
};

#[derive(Debug, Clone)]
pub struct ReadStatus {
    pub user: UserId,
}
message_codec!(ReadStatus { user });

impl StoreRead for ReadStatus {
    /// The manual status and the presence, and whether they are stale.
    type Reply = (StatusSetting, PublicPresence, bool);
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        let record = home.record(&self.user)?;
        Ok((record.setting.clone(), PublicPresence::of(&self.user, &record), stale))
    }

    fn is_unconfirmed((.., stale): &Self::Reply) -> bool {
        *stale
    }
}

#[derive(Debug, Clone)]
pub struct ReadPrivacy {
    pub user: UserId,
}
message_codec!(ReadPrivacy { user });

impl StoreRead for ReadPrivacy {
    type Reply = Privacy;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Privacy, HomeError> {
        Ok(home.record(&self.user)?.privacy)
    }
}

/// Part of one of the user's lists.
#[derive(Debug, Clone)]
pub struct ReadList {
    pub user: UserId,
    pub list: ListKind,
    /// Only entries after this id.
    pub after: Option<UserId>,
    /// The most entries to return.
    pub limit: u32,
}
message_codec!(ReadList { user, list, after, limit });

impl StoreRead for ReadList {
    type Reply = Vec<(UserId, UnixMs)>;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Self::Reply, HomeError> {
        Ok(home.group().read(|view| view.list(&self.user, self.list, self.after.as_ref(), self.limit as usize))??)
    }
}

/// Part of the user's history, newest first.
#[derive(Debug, Clone)]
pub struct ReadHistory {
    pub user: UserId,
    /// From this time on.
    pub from: UnixMs,
    /// Before this time.
    pub to: UnixMs,
    /// Only entries with a lower sequence number.
    pub before: Option<u64>,
    /// The most entries to return.
    pub limit: u32,
}
message_codec!(ReadHistory { user, from, to, before, limit });

impl StoreRead for ReadHistory {
    type Reply = Vec<HistoryEntry>;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Vec<HistoryEntry>, HomeError> {
        // Entries that are too old are not shown, even if they are still on the disk.
        let too_old_before = home.clock.unix_ms().saturating_add(1).saturating_sub(home.reads.history_age_ms());
        let (from, history_max) = (self.from.max(too_old_before), home.reads.history_max());
        home.group().read(|view| {
            let mut entries = view.history(&self.user, from, self.to, self.before, self.limit as usize)?;
            if history_trim_batch(history_max) > 1 {
                // Neither are those that wait for the next trim.
                let next = view.record(&self.user)?.map_or(0, |record| record.history_next);
                entries.retain(|entry| entry.seq >= next.saturating_sub(history_max.into()));
            }
            Ok(entries)
        })?
    }
}

/// The user's do not disturb and scheduled statuses, and what only an export shows.
#[derive(Debug, Clone)]
pub struct ReadPrivateData {
    pub user: UserId,
}
message_codec!(ReadPrivateData { user });

/// The stored parts of [`PrivateData`](rollcall_api::service::PrivateData).
#[derive(Debug)]
pub struct PrivateDataReply {
    pub(crate) last_seen: Option<UnixMs>,
    pub(crate) inactive_since: Option<UnixMs>,
    pub(crate) groups: UserGroups,
    pub(crate) restrictions: Restrictions,
    pub(crate) dnd: DndRules,
    pub(crate) before_invisible: Option<Box<StatusSetting>>,
    pub(crate) scheduled: ScheduledStatuses,
    /// By the home's clock, which also times the transitions.
    pub(crate) read_at: UnixMs,
}
message_codec!(PrivateDataReply {
    last_seen,
    inactive_since,
    groups,
    restrictions,
    dnd,
    before_invisible,
    scheduled,
    read_at
});

impl StoreRead for ReadPrivateData {
    type Reply = PrivateDataReply;

    fn read(&self, home: &HomePartition, _: bool) -> Result<PrivateDataReply, HomeError> {
        home.group().read(|view| {
            let (record, read_at) =
                (view.record(&self.user)?.unwrap_or_else(UserRecord::unknown), home.clock.unix_ms());
            Ok(PrivateDataReply {
                last_seen: record.shown.last_seen,
                inactive_since: record.last_session.ended_at(),
                groups: view.user_groups(&self.user)?,
                restrictions: view.restrictions(&self.user)?.at(read_at),
                dnd: record.dnd_rules().cloned().unwrap_or_default(),
                before_invisible: record.before_invisible,
                scheduled: record.scheduled,
                read_at,
            })
        })?
    }
}
