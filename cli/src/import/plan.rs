//! The validated rows of an import, grouped by user or group, and the requests that store them.
//!
//! A request costs the cluster one commit, whether it adds one contact or a thousand. Grouping therefore decides the speed of an
//! unsorted file. Each id is stored once, and a row takes four bytes.

use super::options::Kind;
use crate::table::Ids;
use rollcall_presence::limits::{BLOCKS_MAX, CONTACTS_MAX, GROUPS_MAX, LIST_CHANGE_MAX_IDS};
use serde_json::{Value, json};

/// The entries of a list that count as one more write, so that long lists are sent with less concurrency.
const ENTRIES_PER_WRITE: usize = 64;

/// What is imported for one id.
#[derive(Default)]
enum Record {
    #[default]
    Nothing,
    List(Vec<u32>),
    Time(u64),
    /// The JSON, which is much smaller than a parsed value, and its line.
    Profile(Box<str>, usize),
}

/// An idempotent request.
pub(super) struct Request {
    pub(super) body: Value,
    pub(super) entries: usize,
}

/// Everything that an import writes.
pub(super) struct Plan {
    pub(super) kind: Kind,
    pub(super) ids: Ids,
    /// Indexed by the number of the id.
    records: Vec<Record>,
    /// The ids that have a record, in byte order. [`Self::finish`] sets it.
    pub(super) owners: Vec<u32>,
}

impl Plan {
    pub(super) fn new(kind: Kind) -> Self {
        Self { kind, ids: Ids::default(), records: Vec::new(), owners: Vec::new() }
    }

    fn record(&mut self, owner: u32) -> &mut Record {
        self.records.resize_with(self.ids.count(), Record::default);
        &mut self.records[owner as usize]
    }

    pub(super) fn add_entry(&mut self, owner: u32, entry: u32) {
        match self.record(owner) {
            Record::List(list) => list.push(entry),
            record => *record = Record::List(vec![entry]),
        }
    }

    /// Keeps the latest of a user's times.
    pub(super) fn add_time(&mut self, user: u32, at: u64) {
        match self.record(user) {
            Record::Time(latest) => *latest = at.max(*latest),
            record => *record = Record::Time(at),
        }
    }

    /// Fails with the line of another profile of this user.
    pub(super) fn add_profile(&mut self, user: u32, profile: &Value, line: usize) -> Result<(), usize> {
        let profile = profile.to_string().into_boxed_str();
        match self.record(user) {
            Record::Profile(earlier, line) if *earlier != profile => return Err(*line),
            record => *record = Record::Profile(profile, line),
        }
        Ok(())
    }

    /// Removes duplicates, and orders the owners.
    pub(super) fn finish(&mut self) {
        for (owner, record) in (0..).zip(&mut self.records) {
            if let Record::List(list) = record {
                list.sort_unstable();
                list.dedup();
            }
            if !matches!(record, Record::Nothing) {
                self.owners.push(owner);
            }
        }
        self.owners.sort_unstable_by_key(|owner| self.ids.text(*owner));
    }

    fn list(&self, owner: u32) -> &[u32] {
        if let Record::List(list) = &self.records[owner as usize] { list } else { &[] }
    }

    pub(super) fn entries(&self) -> usize {
        self.owners.iter().map(|owner| self.list(*owner).len().max(1)).sum()
    }

    /// The load of one request of `owner`, in writes. Each member of a group is a write to that user.
    pub(super) fn cost(&self, owner: u32) -> usize {
        let entries = self.list(owner).len().min(LIST_CHANGE_MAX_IDS);
        if self.kind == Kind::Groups { entries } else { 1 + entries / ENTRIES_PER_WRITE }
    }

    pub(super) fn path(&self, owner: u32) -> String {
        let id = self.ids.text(owner);
        match self.kind {
            Kind::Contacts => format!("/v1/users/{id}/contacts"),
            Kind::Blocks => format!("/v1/users/{id}/blocks"),
            Kind::Groups => format!("/v1/groups/{id}/members"),
            Kind::Profiles => format!("/v1/users/{id}/profile"),
            Kind::LastSeen => format!("/v1/users/{id}/last-seen"),
        }
    }

    pub(super) fn requests(&self, owner: u32) -> impl Iterator<Item = Request> {
        let single = match &self.records[owner as usize] {
            Record::Time(at) => Some(json!({"at": at})),
            // The server reports a profile that is nested too deeply to be parsed again.
            Record::Profile(profile, _) => Some(serde_json::from_str(profile).unwrap_or_default()),
            Record::Nothing | Record::List(_) => None,
        };
        let chunks = self.list(owner).chunks(LIST_CHANGE_MAX_IDS).map(|chunk| {
            let add: Vec<&str> = chunk.iter().map(|entry| self.ids.text(*entry)).collect();
            Request { body: json!({"add": add}), entries: chunk.len() }
        });
        chunks.chain(single.map(|body| Request { body, entries: 1 }))
    }

    /// Warns of the longest list, if it exceeds the default limit. The API does not report the configured one.
    pub(super) fn limit_warning(&self) -> Option<String> {
        let (setting, limit) = match self.kind {
            Kind::Contacts => ("limits.contacts", CONTACTS_MAX),
            Kind::Blocks => ("limits.blocks", BLOCKS_MAX),
            Kind::Groups => ("limits.groups", GROUPS_MAX),
            Kind::Profiles | Kind::LastSeen => return None,
        };
        let mut counts = vec![0_u32; self.ids.count()];
        for owner in &self.owners {
            for entry in self.list(*owner) {
                counts[*if self.kind == Kind::Groups { entry } else { owner } as usize] += 1;
            }
        }
        let (most, user) = counts.into_iter().zip(self.ids.iter()).max().filter(|(most, _)| *most > limit)?;
        Some(format!("warning: {user} needs {setting} of at least {most}, and the default is {limit}"))
    }
}
