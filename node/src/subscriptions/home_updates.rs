//! What this node's sockets announce to a partition's home, and how they apply the home's corrections.

use super::{
    latest::KnownDecisions,
    registry::{ConnectionRegistry, PartitionConnections},
};
use crate::{
    limits::ENTRIES_PER_PAGE,
    messages::announcement::{
        AnnouncementDigest, AnnouncementPage, ConnectionCorrection, ConnectionEntry, ConnectionFix, ContactsDigest,
        Corrections, SubjectEntry,
    },
};
use rollcall_api::service::GoodbyeReason;
use rollcall_presence::PartitionId;
use std::{collections::HashMap, sync::atomic::Ordering};

/// Everything that this node announces to the home of a partition.
#[derive(Debug)]
pub struct Announcement {
    /// Connections and watches, in pages of limited size.
    pub pages: Vec<AnnouncementPage>,
    /// Connections from this number on are not included.
    pub below: u64,
}

impl ConnectionRegistry {
    /// Whether any connection, watch or room here concerns the home of a partition.
    #[must_use]
    pub fn has_any_of(&self, partition: PartitionId) -> bool {
        self.subjects().watches(partition) || self.serves(partition) || self.rooms().has_any_of(partition)
    }

    /// A digest of all connections and watches that concern the home of a partition.
    #[must_use]
    pub fn digest(&self, partition: PartitionId) -> AnnouncementDigest {
        let mut digest = AnnouncementDigest::default();
        for of in self.of_partition(partition).connections {
            digest.connection(of.number, of.session.as_ref(), of.follows);
        }
        self.subjects().of_partition(partition).iter().for_each(|subject| digest.subject(subject.user()));
        digest
    }

    /// All connections and watches that concern the home of a partition.
    #[must_use]
    pub fn announcement(&self, partition: PartitionId) -> Announcement {
        let PartitionConnections { connections, below } = self.of_partition(partition);
        let mut paged = PageBuilder::default();
        for of in connections {
            let follows = of.follows.then(|| {
                let mut known = ContactsDigest::default();
                of.outbox.contacts().iter().for_each(|user| known.add(user));
                known
            });
            let (user, blocks) = (of.outbox.viewer().user.clone(), of.outbox.has_blocks());
            let entry = ConnectionEntry {
                number: of.number,
                user,
                session: of.session,
                follows,
                blocks,
                last_contact: of.last_contact,
            };
            paged.with(1).connections.push(entry);
        }
        for subject in self.subjects().of_partition(partition) {
            let (viewers, version) = (subject.viewers(), subject.latest().map(|held| held.version));
            let mut parts = viewers.chunks(ENTRIES_PER_PAGE);
            // A subject that only services watch has no viewers to decide about, but the home must know that it is watched.
            let first = parts.next().unwrap_or_default();
            for part in std::iter::once(first).chain(parts) {
                let entry = SubjectEntry { user: subject.user().clone(), version, viewers: part.to_vec() };
                paged.with(1 + part.len()).subjects.push(entry);
            }
        }
        Announcement { pages: paged.pages, below }
    }

    /// Marks the partition's users as stale when their home is lost, and as fresh when it is back.
    pub fn set_stale(&self, partition: PartitionId, stale: bool) {
        self.subjects().of_partition(partition).iter().for_each(|subject| subject.set_stale(stale));
    }

    /// Notes that a presence of the partition's users was stored without confirmation of a home. Everything is then announced to the home
    /// again.
    pub fn flag_unconfirmed(&self, partition: PartitionId) {
        if let Some(flag_unconfirmed) = self.unconfirmed.get(usize::from(partition.0)) {
            flag_unconfirmed.store(true, Ordering::Release);
        }
    }

    /// Whether there was such a presence since the last call.
    #[must_use]
    pub fn take_unconfirmed(&self, partition: PartitionId) -> bool {
        self.unconfirmed
            .get(usize::from(partition.0))
            .is_some_and(|flag_unconfirmed| flag_unconfirmed.swap(false, Ordering::AcqRel))
    }

    /// Called when a home knows all connections and watches here, so that its decisions arrive complete and in order from now on. The
    /// latest presences are then shown to all watchers that may see the users.
    pub fn complete_decisions(&self, partition: PartitionId) {
        self.subjects().of_partition(partition).iter().for_each(|subject| subject.complete_decisions());
    }

    /// Applies the home's corrections to a page of an announcement. `announced` are the watched users on that page. Connections whose session
    /// has ended are closed with the reason `ended`. Returns the corrections that need another request.
    #[must_use]
    pub fn correct(
        &self,
        announced: Vec<SubjectEntry>,
        corrections: Corrections,
        ended: GoodbyeReason,
    ) -> Vec<ConnectionCorrection> {
        let revision = corrections.revision;
        let mut differing: HashMap<_, _> =
            corrections.subjects.into_iter().map(|correction| (correction.user.clone(), correction)).collect();
        for entry in announced {
            let Some(subject) = self.subjects().get(&entry.user) else { continue };
            let mut viewers: HashMap<_, _> =
                entry.viewers.into_iter().map(|viewer| (viewer.user, viewer.allowed)).collect();
            let correction = differing.remove(&entry.user);
            let (presence, decisions) =
                correction.map(|correction| (correction.presence, correction.decisions)).unwrap_or_default();
            viewers.extend(decisions.into_iter().map(|viewer| (viewer.user, viewer.allowed)));
            if presence.is_some() {
                subject.mark_unconfirmed(); // a viewer that is allowed only now must not see the previous presence
            }
            // Apply the decisions before the presence, even if none has changed: this makes older ones that come later ineffective.
            subject.correct(revision, !corrections.stale, |outbox| {
                if outbox.viewer().service { None } else { viewers.get(&outbox.viewer().user).copied() }
            });
            match presence {
                Some(presence) => subject.set_presence(&presence, revision, corrections.stale, KnownDecisions::Partial),
                None => subject.confirm(entry.version, revision),
            }
        }
        let mut left = Vec::new();
        for correction in corrections.connections {
            match correction.fix {
                ConnectionFix::Revoked => self.close_connection(correction.number, ended),
                ConnectionFix::Replaced => self.close_connection(correction.number, GoodbyeReason::Replaced),
                ConnectionFix::Follow | ConnectionFix::CheckBlocks => left.push(correction),
            }
        }
        left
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
}
