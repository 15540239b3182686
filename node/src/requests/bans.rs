//! The reads of bans and revoked tokens.

use super::request::{HomeRequest, StoreRead, in_task};
use crate::{home::partition::HomePartition, wire::error::HomeError};
use rollcall_presence::{UnixMs, UserId, message_codec, restrictions::Restrictions};
use std::sync::Arc;

/// The users of one step of a search, during which no entry can be applied.
const STEP_USERS: u32 = 64;
/// The steps of one search, which must end well before its sender gives up.
const STEPS_MAX: u32 = 32;

/// The bans and revoked tokens of these users, all of this partition.
#[derive(Debug, Clone)]
pub struct ReadRestrictions {
    pub users: Vec<UserId>,
}
message_codec!(ReadRestrictions { users });

impl StoreRead for ReadRestrictions {
    /// In request order, and whether they are stale.
    type Reply = (Vec<Restrictions>, bool);
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        home.group().read(|view| {
            let all: Result<_, _> = view.batch(|| self.users.iter().map(|user| view.restrictions(user)).collect());
            Ok((all?, stale))
        })?
    }
}

/// Searches the partition for bans. They have no index, so this reads its users in short steps.
#[derive(Debug, Clone)]
pub struct SearchBans {
    /// Only users after this one.
    pub after: Option<UserId>,
    /// It ends after the step in which it has found this many bans.
    pub bans: u32,
    /// The same for the users that it has read.
    pub users: u32,
}
message_codec!(SearchBans { after, bans, users });

#[derive(Debug)]
pub struct FoundBans {
    /// The banned users in byte order, each with the end of the ban.
    pub bans: Vec<(UserId, UnixMs)>,
    /// The last user that was read; `None` if there are no others.
    pub last: Option<UserId>,
}
message_codec!(FoundBans { bans, last });

impl HomeRequest for SearchBans {
    type Reply = FoundBans;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<FoundBans, HomeError> {
        in_task(self.search(home.clone())).await
    }
}

impl SearchBans {
    async fn search(self, home: Arc<HomePartition>) -> Result<FoundBans, HomeError> {
        home.confirm_lease().await?;
        let (mut bans, mut last, now) = (Vec::new(), self.after, home.clock.unix_ms());
        for _ in 0..self.users.div_ceil(STEP_USERS).clamp(1, STEPS_MAX) {
            let scan =
                home.group().read(|view| view.batch(|| view.bans(last.as_ref(), STEP_USERS as usize, now)))??;
            bans.extend(scan.found);
            last = scan.next;
            if last.is_none() || bans.len() >= self.bans as usize {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(FoundBans { bans, last })
    }
}
