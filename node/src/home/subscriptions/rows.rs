//! The reads that views are built from. They are a trait, so that a test can build views without a store.

use crate::wire::subscription::ViewStamp;
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{GroupId, ListKind, UserId, UserRecord, visibility::Relation};
use std::{cell::Cell, sync::Arc};

/// A user as read for one viewer.
pub(crate) struct ReadForViewer {
    pub(crate) record: Option<Arc<UserRecord>>,
    pub(crate) relation: Relation,
    /// The user's groups, if they had to be read.
    pub(crate) groups: Option<Vec<GroupId>>,
}

/// The users of a partition at one revision.
pub(crate) trait UserRows {
    fn revision(&self) -> u64;

    fn record(&self, user: &UserId) -> Result<Option<Arc<UserRecord>>, ReadError>;

    /// The stamp of each user's view, where that is cheaper than the record.
    fn stamps(&self, users: &[&UserId]) -> Vec<Option<ViewStamp>>;

    /// In byte order.
    fn groups(&self, user: &UserId) -> Result<Vec<GroupId>, ReadError>;

    /// A whole list, in byte order.
    fn list(&self, user: &UserId, list: ListKind) -> Result<Vec<UserId>, ReadError>;

    fn is_listed(&self, user: &UserId, list: ListKind, other: &UserId) -> Result<bool, ReadError>;

    /// Takes the same reads for an unknown user as for one who is hidden from `viewer`. With `with_groups`, those include the groups.
    fn read_for(&self, viewer: &UserId, user: &UserId, with_groups: bool) -> Result<ReadForViewer, ReadError>;
}

/// The rows of a replica.
pub(crate) struct StoredRows<'a> {
    pub(crate) view: &'a View<'a>,
    /// Whether everyone may see a presence. That only decides which reads may be served from memory.
    pub(crate) is_public: bool,
}

impl UserRows for StoredRows<'_> {
    fn revision(&self) -> u64 {
        self.view.ledger().revision
    }

    fn record(&self, user: &UserId) -> Result<Option<Arc<UserRecord>>, ReadError> {
        Ok(self.view.record(user)?.map(Arc::new))
    }

    fn stamps(&self, users: &[&UserId]) -> Vec<Option<ViewStamp>> {
        let stamp = |(version, lists_revision)| ViewStamp { version, lists_revision };
        self.view.stamps(users).into_iter().map(|found| found.map(stamp)).collect()
    }

    fn groups(&self, user: &UserId) -> Result<Vec<GroupId>, ReadError> {
        Ok(self.view.user_groups(user)?.ids().cloned().collect())
    }

    fn list(&self, user: &UserId, list: ListKind) -> Result<Vec<UserId>, ReadError> {
        match list {
            ListKind::Contacts => self.view.contacts(user, usize::MAX),
            ListKind::Blocks => {
                Ok(self.view.list(user, list, None, usize::MAX)?.into_iter().map(|(id, _)| id).collect())
            }
        }
    }

    fn is_listed(&self, user: &UserId, list: ListKind, other: &UserId) -> Result<bool, ReadError> {
        self.view.is_listed(user, list, other)
    }

    fn read_for(&self, viewer: &UserId, user: &UserId, with_groups: bool) -> Result<ReadForViewer, ReadError> {
        let found = Cell::new((Relation::default(), None));
        let viewed = self.view.as_viewer(viewer, user, |subject| {
            // Most viewers are contacts of a user who blocks no one.
            if subject.has_in_last_contacts(viewer)? && subject.has_no_blocks() {
                found.set((Relation { is_contact: true, is_blocked: false }, None));
                return Ok(Some(()));
            }
            let (is_contact, is_blocked) =
                (subject.lists(ListKind::Contacts, viewer)?, subject.lists(ListKind::Blocks, viewer)?);
            found.set((Relation { is_contact, is_blocked }, with_groups.then(|| subject.groups()).transpose()?));
            Ok(((is_contact || self.is_public) && !is_blocked).then_some(()))
        })?;
        let (relation, groups) = found.into_inner();
        Ok(ReadForViewer { record: viewed.record, relation, groups })
    }
}
