//! Decides which writes a home still proposes when its replicas run out of memory or disk space. A committed write is always applied.

use super::partition::HomePartition;
use rollcall_cluster::Pressure;
use rollcall_presence::{
    Intent, ListChanges, ListKind, UserId, UserRecord,
    gateway::{LeaseCommand, StreamCommand},
};

impl HomePartition {
    pub(super) fn has_room_for(&self, user: &UserId, record: &UserRecord, intent: &Intent) -> bool {
        match self.group.write_pressure() {
            Pressure::Normal | Pressure::High => true,
            Pressure::Full => !self.is_growth(user, record, intent),
            Pressure::Exhausted => is_removal(intent),
        }
    }

    fn is_growth(&self, user: &UserId, record: &UserRecord, intent: &Intent) -> bool {
        match intent {
            Intent::OpenSession { .. }
            | Intent::OpenSessionWithStatus { .. }
            | Intent::OpenSessionWithMeta(..)
            | Intent::Lease(LeaseCommand::Create(_))
            | Intent::Restore(_) => true,
            Intent::Stream(stream, command) => {
                matches!(**command, StreamCommand::Open(_))
                    && !record.sessions.iter().any(|session| stream.owns(session))
            }
            Intent::ChangeList(ListChanges { list: ListKind::Contacts, add, remove }) => {
                let is_listed = |other: &&UserId| {
                    matches!(self.group.read(|view| view.is_listed(user, ListKind::Contacts, other)), Ok(Ok(true)))
                };
                add.len() > add.iter().chain(remove).filter(is_listed).count()
            }
            Intent::ChangeGroups { add, .. } => !add.is_empty(),
            Intent::SetGroups { groups, .. } => groups.len() > record.groups as usize,
            Intent::PutProfile(_) | Intent::ClaimProfile(_) => !record.has_profile,
            Intent::PutStatus { .. } | Intent::PutPrivacy(_) | Intent::UseGroups { .. } => {
                matches!(self.group.read(|view| view.resident_record(user)), Ok(Ok(None)))
            }
            _ => false,
        }
    }
}

/// Whether it ends or deletes something, or records that a webhook was told so.
fn is_removal(intent: &Intent) -> bool {
    match intent {
        Intent::EndSession { .. }
        | Intent::EndByConnection { .. }
        | Intent::ExpireStatus { .. }
        | Intent::DeleteUser
        | Intent::DeleteProfile
        | Intent::DropExpired
        | Intent::SaveWebhookProgress { .. }
        | Intent::UpdateWebhook { .. } => true,
        Intent::Stream(_, command) => matches!(**command, StreamCommand::End | StreamCommand::Release),
        Intent::ChangeList(changes) => changes.add.is_empty(),
        Intent::ChangeGroups { add, .. } => add.is_empty(),
        _ => false,
    }
}
