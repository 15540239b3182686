//! Histories: what clients asked for and saw while a cluster had faults. Checkers check them afterwards.
//!
//! [`History`] is plain data and needs no running server. It is filled with [`Record`]s; within each kind their times must rise. The
//! clients of a live run share a [`Recorder`]. The module `invariants` checks the result.

mod connected_user;
mod fault;
mod file;
mod group_follower;
mod group_load;
mod groups;
mod guarantees;
mod line;
mod observed;
mod record;
mod recorder;
mod room_crowd;
mod room_member;
mod rooms;
mod sampling;
mod settling;
mod watcher;
mod writer;

pub use connected_user::RecordedUser;
pub use fault::{CUT_ALL, CUT_OFF, Fault, KILL, LostPartitions, NO_QUORUM, PAUSE, RESTART};
pub use group_load::GroupLoad;
pub use groups::{
    FinalMember, GroupEnd, GroupRecord, HeldViews, Presences, Relation, RelationChange, RosterFrame, RosterFrameKind,
};
pub use guarantees::Guarantees;
pub use line::Record;
pub use observed::{Observed, ObservedPlan};
pub(crate) use record::LATE_US;
pub use record::{
    FinalRead, Life, Link, Micros, Op, OpKind, Pages, Phase, Presence, ReadEntry, ReportedLeader, RequestOutcome,
    Sample, Sighting, Sign, Source,
};
pub use recorder::{FaultId, Recorder};
pub use room_crowd::{RoomCrowd, RoomPlan};
pub use rooms::{Absence, RoomHistory, RoomList, RoomSighting, RoomView};
pub use sampling::{sample_process, sample_roles};
pub(crate) use settling::SERVICE;
pub use watcher::RecordedWatcher;
pub use writer::RecordedWriter;

use std::collections::BTreeMap;

/// The maximum number of records. `chaos` with all faults on five nodes filled two million in 24 minutes. Further records are only counted.
pub const RECORDS_MAX: usize = 5_000_000;

/// All records of a run by kind, each kind in the order of time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    /// The settings and time limits that the run is checked by.
    pub guarantees: Guarantees,
    /// Requests of clients, in the order of their answers.
    pub ops: Vec<Op>,
    /// When connections of watchers opened and closed.
    pub links: Vec<Link>,
    /// What watchers were shown.
    pub sightings: Vec<Sighting>,
    /// Signs that users are alive, or have left.
    pub lives: Vec<Life>,
    /// The injected faults.
    pub faults: Vec<Fault>,
    /// The partitions that cut links left without a quorum.
    pub lost_partitions: Vec<LostPartitions>,
    /// Which node led which partition.
    pub roles: Vec<ReportedLeader>,
    /// What each node reports of each user at the end.
    pub reads: Vec<FinalRead>,
    /// The users' histories at the end.
    pub pages: Vec<Pages>,
    /// The resources that nodes used.
    pub samples: Vec<Sample>,
    /// Everything about groups. Empty in a run without them.
    pub groups: Vec<GroupRecord>,
    /// When everything had come to rest.
    pub quiet_at: Option<Micros>,
    /// How many records were left out.
    pub dropped: usize,
    /// Wrong behaviour of nodes that clients do not see. Each entry is a violation.
    pub findings: Vec<String>,
    /// What the run itself failed to do. Each entry makes the run invalid.
    pub failures: Vec<String>,
}

impl History {
    /// An empty history that is checked by `guarantees`.
    #[must_use]
    pub fn new(guarantees: Guarantees) -> Self {
        Self { guarantees, ..Self::default() }
    }

    /// The number of records whose kinds grow with the run.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ops.len()
            + self.links.len()
            + self.sightings.len()
            + self.lives.len()
            + self.faults.len()
            + self.roles.len()
            + self.reads.len()
            + self.pages.len()
            + self.samples.len()
            + self.groups.len()
    }

    /// Whether there are none of these records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds a record. Beyond [`RECORDS_MAX`] it is only counted, which makes the run invalid.
    pub fn push(&mut self, record: Record) {
        self.push_within(record, RECORDS_MAX);
    }

    fn push_within(&mut self, record: Record, most: usize) {
        match record {
            Record::Guarantees(guarantees) => self.guarantees = guarantees,
            Record::Quiet { at } => self.quiet_at = Some(at),
            Record::Dropped { count } => self.dropped += count,
            Record::Finding { what } => self.findings.push(what),
            Record::Failure { what } => self.failures.push(what),
            _ if self.len() >= most => self.dropped += 1,
            Record::Op(op) => self.ops.push(op),
            Record::Link(link) => self.links.push(link),
            Record::Sighting(sighting) => self.sightings.push(sighting),
            Record::Life(life) => self.lives.push(life),
            Record::Fault(fault) => self.faults.push(fault),
            Record::LostPartitions(lost) => self.lost_partitions.push(lost),
            Record::Role(role) => self.roles.push(role),
            Record::Read(read) => self.reads.push(read),
            Record::Pages(pages) => self.pages.push(pages),
            Record::Sample(sample) => self.samples.push(sample),
            Record::Group(record) => self.groups.push(record),
        }
    }

    /// The acknowledged requests of this kind.
    pub fn acknowledged(&self, kind: OpKind) -> impl Iterator<Item = &Op> {
        self.ops.iter().filter(move |op| op.kind == kind && op.outcome == RequestOutcome::Ok)
    }

    /// The requests that concern each user, in the order of their answers.
    #[must_use]
    pub fn ops_by_user(&self) -> BTreeMap<&str, Vec<&Op>> {
        grouped(&self.ops, |op| op.user.as_str())
    }

    /// What each watcher was shown of each subject, in the order of time.
    #[must_use]
    pub fn sightings_by_watch(&self) -> BTreeMap<(&str, &str), Vec<&Sighting>> {
        grouped(&self.sightings, |s| (s.watcher.as_str(), s.subject.as_str()))
    }

    /// The signs of life of each user, in the order of time.
    #[must_use]
    pub fn lives_by_user(&self) -> BTreeMap<&str, Vec<&Life>> {
        grouped(&self.lives, |life| life.user.as_str())
    }

    /// The connections of each watcher, in the order in which they opened.
    #[must_use]
    pub fn connections(&self) -> BTreeMap<&str, Vec<WatcherConnection<'_>>> {
        let mut all: BTreeMap<&str, Vec<WatcherConnection<'_>>> = BTreeMap::new();
        for link in &self.links {
            let of_watcher = all.entry(&link.watcher).or_default();
            if link.up {
                of_watcher.push(WatcherConnection { link, until: Micros::MAX });
            } else if let Some(ended) = of_watcher.iter_mut().find(|c| c.link.connection == link.connection) {
                ended.until = link.at;
            }
        }
        all
    }

    /// Whether no fault was in effect between `from` and `to`, or ended less than `rest` before `from`.
    #[must_use]
    pub fn is_calm(&self, from: Micros, to: Micros, rest: Micros) -> bool {
        !self.faults.iter().any(|f| f.start <= to && f.end.unwrap_or(Micros::MAX).saturating_add(rest) >= from)
    }
}

/// One connection of a watcher.
#[derive(Debug, Clone, Copy)]
pub struct WatcherConnection<'a> {
    /// The record of its opening.
    pub link: &'a Link,
    /// When it closed, or [`Micros::MAX`] if it lasted until the end.
    pub until: Micros,
}

fn grouped<'a, T, K: Ord>(all: &'a [T], key: impl Fn(&'a T) -> K) -> BTreeMap<K, Vec<&'a T>> {
    let mut groups: BTreeMap<K, Vec<&T>> = BTreeMap::new();
    for one in all {
        groups.entry(key(one)).or_default().push(one);
    }
    groups
}
