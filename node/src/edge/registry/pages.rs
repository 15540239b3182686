//! Builds what this node's sockets announce to a partition's home: pages of connections and watches.

use super::connections::{ConnectionRegistry, PartitionConnections, RegisteredConnection};
use crate::{
    base::limits::{ENTRIES_PER_PAGE, RESUMED_SUBJECTS_PER_PAGE},
    edge::outboxes::subject::Subject,
    wire::{
        announcement::{AnnouncementPage, ConnectionEntry, ContactsDigest, SubjectEntry},
        resume::{ResumePage, ResumePoint},
    },
};
use rollcall_presence::PartitionId;
use std::sync::Arc;

/// What this node announces when it resumes.
#[derive(Debug)]
pub struct Resumption {
    /// Connections and watched users, in pages of limited size.
    pub pages: Vec<ResumePage>,
    /// The watched users that the resume point does not cover. They are on no page, and must be announced with their viewers.
    pub recheck: Vec<Arc<Subject>>,
    /// Connections from this number on are not included.
    pub below: u64,
}

impl ConnectionRegistry {
    /// Whether any connection, watch or room here concerns the home of a partition.
    pub fn has_any_of(&self, partition: PartitionId) -> bool {
        self.subjects().watches(partition) || self.serves(partition) || self.rooms().lock(partition).has_rooms()
    }

    /// The connections and watched users of a partition, without viewers and contacts, so that the cost does not grow with the number of watches.
    #[must_use]
    pub fn resumption(&self, partition: PartitionId, from: ResumePoint) -> Resumption {
        let PartitionConnections { connections, below } = self.of_partition(partition);
        let (mut subjects, mut recheck) = (Vec::new(), Vec::new());
        for subject in self.subjects().of_partition(partition) {
            match subject.resumed() {
                Some(resumed) => subjects.push(resumed),
                None => recheck.push(subject),
            }
        }
        let (mut connections, mut subjects) = (connections.iter().map(connection_entry), subjects.into_iter());
        let pages = std::iter::repeat_with(|| ResumePage {
            from,
            connections: connections.by_ref().take(ENTRIES_PER_PAGE).collect(),
            subjects: subjects.by_ref().take(RESUMED_SUBJECTS_PER_PAGE).collect(),
        });
        let pages = pages.take_while(|page| !(page.connections.is_empty() && page.subjects.is_empty())).collect();
        Resumption { pages, recheck, below }
    }
}

/// The page that announces `connections` with their contacts.
pub(crate) fn connection_page(connections: &[RegisteredConnection]) -> AnnouncementPage {
    let with_contacts = |of| {
        let mut entry = connection_entry(of);
        if let Some(known) = &mut entry.follows {
            of.outbox.contacts().iter().for_each(|user| known.add(user));
        }
        entry
    };
    AnnouncementPage { connections: connections.iter().map(with_contacts).collect(), subjects: Vec::new() }
}

/// The pages that announce `subjects` with their viewers.
#[must_use]
pub(crate) fn subject_pages(subjects: &[Arc<Subject>]) -> Vec<AnnouncementPage> {
    let mut paged = PageBuilder::default();
    subjects.iter().for_each(|subject| paged.add_subject(subject));
    paged.pages
}

/// The entry of a connection, with an empty digest of its contacts.
fn connection_entry(of: &RegisteredConnection) -> ConnectionEntry {
    ConnectionEntry {
        number: of.number,
        user: of.outbox.viewer().user.clone(),
        session: of.session.clone(),
        follows: of.follows.then(ContactsDigest::default),
        blocks: of.outbox.has_blocks(),
        last_contact: of.last_contact,
    }
}

/// The pages of an announcement while they are filled, each with a limited number of entries.
#[derive(Default)]
struct PageBuilder {
    pages: Vec<AnnouncementPage>,
    /// Entries of the last page.
    held: usize,
}

impl PageBuilder {
    /// The page that has room for `more` entries.
    fn with(&mut self, more: usize) -> &mut AnnouncementPage {
        if self.pages.is_empty() || self.held + more > ENTRIES_PER_PAGE {
            self.pages.push(AnnouncementPage::default());
            self.held = 0;
        }
        self.held += more;
        let last = self.pages.len() - 1;
        &mut self.pages[last]
    }

    fn add_subject(&mut self, subject: &Subject) {
        let (viewers, version) = (subject.viewers(), subject.version());
        let mut parts = viewers.chunks(ENTRIES_PER_PAGE);
        // A subject that only services watch has no viewers to decide about, but the home must know that it is watched.
        let first = parts.next().unwrap_or_default();
        for part in std::iter::once(first).chain(parts) {
            let entry = SubjectEntry { user: subject.user().clone(), version, viewers: part.to_vec() };
            self.with(1 + part.len()).subjects.push(entry);
        }
    }
}
