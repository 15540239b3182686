//! Checks the room events that a receiver got against what the users did. All times are from one wall clock.
//!
//! Deliveries are late, repeated and out of order, so events are placed by their `at` and `version`, never by their arrival. Rejected
//! requests are checked too. Versions are compared over the whole history, so it must not contain a restore.

use super::model::{RoomChange, RoomModel, Seat};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// How much later than the change itself its `at` may be, because changes are replicated in batches.
const BATCH_DELAY_MS: u64 = 1_000;

/// One visit of a user to a room. From `joined_at` to `ended_at`, the user must not be reported absent.
///
/// A stay continues across a lost connection if the user joins again within the grace period. Otherwise it ends with the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stay {
    /// The room and the user.
    pub seat: Seat,
    /// When the user began to request the join.
    pub requested_at: u64,
    /// When the join was acknowledged, if it was.
    pub joined_at: Option<u64>,
    /// When the user sent `leave` or lost the connection. `None` if the user is still there.
    pub ended_at: Option<u64>,
}

impl Stay {
    fn covers(&self, at: u64) -> bool {
        self.joined_at.is_some_and(|joined| joined < at) && self.ended_at.is_none_or(|ended| at < ended)
    }
}

/// A request to the receiver.
#[derive(Debug, Clone)]
pub struct Delivery {
    /// When it arrived.
    pub at: u64,
    /// Its body.
    pub body: Value,
    /// Whether the receiver accepted it.
    pub is_accepted: bool,
}

/// A run that has ended, or is expected to have settled.
#[derive(Debug, Clone, Default)]
pub struct RoomEventHistory {
    /// All stays, in the order of their requests for each seat.
    pub stays: Vec<Stay>,
    /// All requests, in the order of their arrival.
    pub deliveries: Vec<Delivery>,
    /// How long after a stay its user may still be counted in `users`, if no exit was received.
    pub linger_ms: u64,
}

/// The rules that events can break.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViolationKind {
    /// A user was reported absent during a stay.
    FalseExit,
    /// The receiver ends with a user who is gone.
    LostExit,
    /// The receiver ends without a user who is there.
    LostJoin,
    /// An event names a user who had not tried to join the room.
    Phantom,
    /// `users` is impossible.
    WrongCount,
    /// The highest version that the receiver holds of a room has another `users` than the receiver's own count.
    WrongFinalCount,
    /// A later change has a lower version.
    VersionFell,
    /// One version has two contents.
    VersionReused,
}

/// A broken rule.
#[derive(Debug, Clone)]
pub struct Violation {
    /// The rule.
    pub kind: ViolationKind,
    /// Where it was broken.
    pub seat: Seat,
    /// The evidence.
    pub detail: String,
}

/// The result of a check.
#[derive(Debug, Clone, Default)]
pub struct CheckReport {
    /// The number of distinct changes with `present: true`.
    pub joins: usize,
    /// The number of distinct changes with `present: false`.
    pub exits: usize,
    /// For how many changes only one value of `users` was possible. Skipped steps leave a range for the others.
    pub exact_counts: usize,
    /// All violations.
    pub violations: Vec<Violation>,
}

impl CheckReport {
    fn add(&mut self, kind: ViolationKind, seat: Seat, detail: String) {
        self.violations.push(Violation { kind, seat, detail });
    }
}

/// The stays in one room, by user.
type StaysByUser<'a> = BTreeMap<&'a str, Vec<&'a Stay>>;

/// Checks a history.
#[must_use]
pub fn check(history: &RoomEventHistory) -> CheckReport {
    let mut report = CheckReport::default();
    let mut stays: BTreeMap<&str, StaysByUser<'_>> = BTreeMap::new();
    for stay in &history.stays {
        stays.entry(&stay.seat.0).or_default().entry(&stay.seat.1).or_default().push(stay);
    }
    let none = StaysByUser::new();
    for (room, changes) in distinct_changes(history, &mut report) {
        let changes: Vec<RoomChange> = changes.into_values().collect();
        let stays = stays.get(room.as_str()).unwrap_or(&none);
        report.joins += changes.iter().filter(|change| change.present).count();
        report.exits += changes.iter().filter(|change| !change.present).count();
        check_versions(&changes, &mut report);
        check_exits(&changes, stays, &mut report);
        check_counts(&changes, stays, history.linger_ms, &mut report);
    }
    check_receiver(history, &mut report);
    report
}

/// The changes of each room, by version and user.
fn distinct_changes(
    history: &RoomEventHistory,
    report: &mut CheckReport,
) -> BTreeMap<String, BTreeMap<(u64, String), RoomChange>> {
    let mut rooms: BTreeMap<String, BTreeMap<(u64, String), RoomChange>> = BTreeMap::new();
    for change in history.deliveries.iter().flat_map(|delivery| RoomChange::all_in(&delivery.body)) {
        let room = rooms.entry(change.room.clone()).or_default();
        let first = room.entry((change.version, change.user.clone())).or_insert_with(|| change.clone());
        if *first != change {
            report.add(ViolationKind::VersionReused, change.seat(), format!("{first:?}, then {change:?}"));
        }
    }
    rooms
}

fn check_versions(changes: &[RoomChange], report: &mut CheckReport) {
    let mut previous_of_user: BTreeMap<&str, &RoomChange> = BTreeMap::new();
    for (lower, change) in changes.iter().zip(changes.iter().skip(1)) {
        previous_of_user.insert(&lower.user, lower);
        if lower.version == change.version && lower.users != change.users {
            report.add(ViolationKind::VersionReused, change.seat(), format!("{lower:?} and {change:?}"));
        }
        let of_user = previous_of_user.get(change.user.as_str()).copied().filter(|own| own.at > change.at);
        let of_room =
            Some(lower).filter(|lower| lower.version < change.version && lower.at > change.at + BATCH_DELAY_MS);
        if let Some(later) = of_user.or(of_room) {
            report.add(ViolationKind::VersionFell, change.seat(), format!("{later:?} happened after {change:?}"));
        }
    }
}

fn check_exits(changes: &[RoomChange], stays: &StaysByUser<'_>, report: &mut CheckReport) {
    let mut previous_exit: BTreeMap<&str, u64> = BTreeMap::new();
    for change in changes {
        let own = stays.get(change.user.as_str()).map_or(&[][..], Vec::as_slice);
        if own.first().is_none_or(|first| change.at < first.requested_at) {
            report.add(ViolationKind::Phantom, change.seat(), format!("{change:?}"));
        }
        if change.present {
            continue;
        }
        let previous_exit = previous_exit.insert(&change.user, change.at);
        let Some(index) = own.iter().position(|stay| stay.covers(change.at)) else { continue };
        // The exit from the previous stay may be stamped just after the next one began, unless it was reported before.
        let previous_end = own[..index].last().and_then(|stay| stay.ended_at);
        let is_owed = previous_end.is_some_and(|ended| previous_exit.is_none_or(|exit| exit < ended));
        let is_prompt = own[index].joined_at.is_some_and(|joined| change.at <= joined + BATCH_DELAY_MS);
        if !(is_owed && is_prompt) {
            report.add(ViolationKind::FalseExit, change.seat(), format!("{change:?} during {:?}", own[index]));
        }
    }
}

fn check_counts(changes: &[RoomChange], stays: &StaysByUser<'_>, linger_ms: u64, report: &mut CheckReport) {
    let mut known: BTreeMap<&str, &RoomChange> = BTreeMap::new();
    for same_version in changes.chunk_by(|a, b| a.version == b.version) {
        known.extend(same_version.iter().map(|change| (change.user.as_str(), change)));
        let Some(change) = same_version.iter().max_by_key(|change| change.at) else { continue };
        let (mut least, mut most) = (0, 0);
        for (user, own) in stays {
            let last = known.get(user).copied();
            let (is_certain, is_possible) = match last {
                Some(last) if last.version == change.version => (last.present, last.present),
                _ => (
                    own.iter().any(|stay| is_certainly_counted(stay, last, change.at)),
                    own.iter().any(|stay| is_possibly_counted(stay, last, change.at, linger_ms)),
                ),
            };
            (least, most) = (least + usize::from(is_certain), most + usize::from(is_possible));
        }
        if !(least..=most).contains(&change.users) {
            report.add(ViolationKind::WrongCount, change.seat(), format!("{change:?}, but {least} to {most} users"));
        }
        report.exact_counts += if least == most { same_version.len() } else { 0 };
    }
}

/// Whether the stay's join has a lower version, and the stay still lasts. `last` is the user's latest known change.
fn is_certainly_counted(stay: &Stay, last: Option<&RoomChange>, at: u64) -> bool {
    let lasts = stay.covers(at) && stay.covers(at + BATCH_DELAY_MS);
    lasts && last.is_some_and(|last| last.present && last.at >= stay.requested_at)
}

/// Whether the user was last known to be present, or the stay may have begun and is not known to have ended.
fn is_possibly_counted(stay: &Stay, last: Option<&RoomChange>, at: u64, linger_ms: u64) -> bool {
    // An exit that is stamped just after a short stay may belong to the stay before it.
    let has_exited =
        |ended: u64| last.is_some_and(|last| !last.present && last.at >= ended.max(stay.requested_at + BATCH_DELAY_MS));
    let has_ended = stay.ended_at.is_some_and(|ended| has_exited(ended) || ended + linger_ms < at);
    last.is_some_and(|last| last.present) || (stay.requested_at <= at + BATCH_DELAY_MS && !has_ended)
}

/// Replays the accepted requests into the reference receiver, and compares its final state with the truth.
fn check_receiver(history: &RoomEventHistory, report: &mut CheckReport) {
    let (mut model, mut reset_at) = (RoomModel::default(), 0);
    for delivery in history.deliveries.iter().filter(|delivery| delivery.is_accepted) {
        if delivery.body["type"] == "room.reset" {
            reset_at = delivery.at;
        }
        model.apply(&delivery.body);
        for seat in std::mem::take(&mut model.freed_by_sync) {
            let stays = |stay: &&Stay| stay.seat == seat && stay.covers(reset_at) && stay.covers(delivery.at);
            if let Some(stay) = history.stays.iter().find(stays) {
                report.add(ViolationKind::FalseExit, seat, format!("room.synced at {} during {stay:?}", delivery.at));
            }
        }
    }
    let lasting = history.stays.iter().filter(|stay| stay.ended_at.is_none());
    let truth: BTreeSet<Seat> = lasting.map(|stay| stay.seat.clone()).collect();
    for seat in model.present.symmetric_difference(&truth) {
        let kind = if truth.contains(seat) { ViolationKind::LostJoin } else { ViolationKind::LostExit };
        report.add(kind, seat.clone(), format!("the receiver ends with {:?}", model.latest.get(seat)));
    }
    let rooms: BTreeSet<&str> = model.latest.keys().map(|(room, _)| room.as_str()).collect();
    for newest in rooms.into_iter().filter_map(|room| model.newest(room)) {
        let held = model.users(&newest.room).len();
        if newest.users != held {
            report.add(
                ViolationKind::WrongFinalCount,
                newest.seat(),
                format!("{newest:?} is last, but {held} users remain"),
            );
        }
    }
}
