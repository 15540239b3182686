//! Detects that many sockets broke at once, as when a proxy restarts. Their clients' backoff can outlast the grace period.
//!
//! Only sockets with a session count, and each user once, so neither a client without a token nor a single user can cause a pause.
//! It is pure: the time is passed in, in ms of the monotonic clock.

use rollcall_api::service::DropKind;
use rollcall_presence::UserId;
use std::collections::{HashMap, VecDeque};

/// The time in which drops count together, ms. A node that is short of CPU time takes seconds to notice all of them.
const WINDOW_MS: u64 = 5_000;
/// The users of a mass drop. Fewer can be one office or one train.
const USERS_MIN: usize = 50;
/// It also takes one in this many of the node's sockets: the share of one proxy among several, and far more than ordinary churn.
const SHARE: usize = 10;
/// How many of those users must resume here. Without that sign, the clients themselves may be gone.
const RESUMES_MIN: usize = 5;
/// After closes with 1001, which browsers send too, one in this many users must resume on any node. This one sees only its share of them.
const GOING_AWAY_SHARE: usize = 20;
/// From this many broken sockets no sign is needed, because their storm may keep all of them out for longer than a grace period.
const STORM_USERS_MIN: usize = 1_000;
/// How long a mass drop is reported, ms: several ticks, in case a message is lost.
const REPORT_MS: u64 = 1_000;

#[derive(Debug)]
struct Dropped {
    at: u64,
    kind: DropKind,
    has_resumed: bool,
}

/// The recent drops of a node.
#[derive(Debug, Default)]
pub(crate) struct MassDrops {
    users: HashMap<UserId, Dropped>,
    /// The time and the open sockets of each tick in the window.
    sockets: VecDeque<(u64, usize)>,
    awaits_resumes_until: u64,
    awaited_resumes: usize,
    reports_until: u64,
}

impl MassDrops {
    pub(crate) fn record_drop(&mut self, user: UserId, kind: DropKind, now: u64) {
        self.users.insert(user, Dropped { at: now, kind, has_resumed: false });
    }

    pub(crate) fn record_resume(&mut self, user: &UserId) {
        if let Some(dropped) = self.users.get_mut(user) {
            dropped.has_resumed = true;
        }
    }

    /// Returns whether grace periods must pause, given the number of `open` sockets and of `nodes`. Call it on every tick.
    pub(crate) fn tick(&mut self, open: usize, nodes: usize, grace_ms: u64, now: u64) -> bool {
        // The window reaches back to the previous tick, however late this one is.
        let from = now.saturating_sub(WINDOW_MS).min(self.sockets.back().map_or(now, |(at, _)| *at));
        while self.sockets.pop_front_if(|(at, _)| *at < from).is_some() {}
        self.sockets.push_back((now, open));
        let peak = self.sockets.iter().map(|(_, open)| *open).max().unwrap_or(open);
        // Short connections that replace each other are no mass drop.
        let recent = || self.users.values().filter(|dropped| dropped.at >= from);
        let (size, threshold) = (recent().take(peak - open).count(), USERS_MIN.max(peak / SHARE));
        let broken = recent().filter(|dropped| dropped.kind == DropKind::Broken).take(size).count();
        if size >= threshold {
            // The size shrinks as the drop leaves the window.
            let earlier = if now < self.awaits_resumes_until { self.awaited_resumes } else { RESUMES_MIN };
            let share = size / (GOING_AWAY_SHARE * nodes.max(1));
            self.awaited_resumes = if broken >= threshold { RESUMES_MIN } else { share.max(earlier) };
            self.awaits_resumes_until = now + grace_ms;
        }
        let awaits_resumes = now < self.awaits_resumes_until;
        self.users.retain(|_, dropped| dropped.at + if awaits_resumes { grace_ms } else { 0 } >= from);
        let resumes = || self.users.values().filter(|dropped| dropped.has_resumed).count();
        if broken >= threshold.max(STORM_USERS_MIN) || (awaits_resumes && resumes() >= self.awaited_resumes) {
            tracing::info!(users = self.users.len(), "many connections broke at once; pausing grace periods");
            (self.users, self.awaits_resumes_until, self.reports_until) = (HashMap::new(), 0, now + REPORT_MS);
        }
        now < self.reports_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE_MS: u64 = 15_000;

    /// The seconds in which a pause is reported, if sockets of `users` break in the first, and some of them resume in the tenth.
    fn pauses(before: usize, after: usize, users: usize, resumes: usize) -> Vec<u64> {
        pauses_after(DropKind::Broken, before, after, users, resumes)
    }

    fn pauses_after(kind: DropKind, before: usize, after: usize, users: usize, resumes: usize) -> Vec<u64> {
        let (mut drops, user) = (MassDrops::default(), |n| UserId::new(&format!("user{n}")).unwrap());
        drops.tick(before, 2, GRACE_MS, 0);
        (0..before).for_each(|n| drops.record_drop(user(n % users), kind, 500));
        let is_paused = |second: &u64| {
            (0..resumes).filter(|_| *second == 10).for_each(|n| drops.record_resume(&user(n)));
            drops.tick(after, 2, GRACE_MS, second * 1_000)
        };
        let seconds = (1..60).filter(is_paused).collect();
        assert!(drops.users.is_empty());
        seconds
    }

    #[test]
    fn a_large_drop_pauses_at_once_and_a_small_one_when_its_users_return() {
        assert_eq!(pauses(10_000, 9_000, 1_000, 0), [1]);
        assert_eq!(pauses(75, 0, 75, RESUMES_MIN), [10]);
    }

    #[test]
    fn ordinary_drops_pause_nothing() {
        assert_eq!(pauses(999, 0, 999, RESUMES_MIN - 1), [0; 0], "the clients are gone");
        assert_eq!(pauses(2_000, 0, USERS_MIN - 1, 40), [0; 0], "few users with many sockets");
        assert_eq!(pauses(20_000, 18_500, 1_500, 40), [0; 0], "a small share");
        assert_eq!(pauses(2_000, 1_990, 2_000, 40), [0; 0], "churn");
    }

    #[test]
    fn closes_with_1001_always_need_a_share_of_resumes() {
        let pauses = |users, resumes| pauses_after(DropKind::GoingAway, users, 0, users, resumes);
        assert_eq!(pauses(100, RESUMES_MIN), [10]);
        assert_eq!(pauses(4_000, 99), [0; 0], "an audience has closed its tabs");
        assert_eq!(pauses(4_000, 100), [10]);
    }
}
