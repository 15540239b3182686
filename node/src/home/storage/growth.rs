//! Decides which writes a home still proposes when its replicas run out of memory or disk space. A committed write is always applied.

use crate::home::replica::Replica;
use rollcall_cluster::Pressure;
use rollcall_presence::{
    Intent, ListChanges, ListKind, ManualStatus, UserId, UserRecord,
    displacement::Displace,
    gateway::{Grant, LeaseCommand, StreamCommand},
};

/// The frequent writes that neither keep a session nor protect a user. Their history would take the last space of a disk.
fn is_dispensable(intent: &Intent) -> bool {
    match intent {
        Intent::UpdateSession(..) | Intent::PutProfile(_) | Intent::ClaimProfile(..) => true,
        Intent::PutStatus(write) => write.status != ManualStatus::Invisible,
        Intent::Stream(_, command) => match &**command {
            StreamCommand::PutStatus(write) => write.status != ManualStatus::Invisible,
            other => matches!(other, StreamCommand::Update(_)),
        },
        _ => false,
    }
}

pub(crate) fn has_room_for(replica: &Replica, user: &UserId, record: &UserRecord, intent: &Intent) -> bool {
    match replica.group.write_pressure() {
        Pressure::Normal | Pressure::High => true,
        Pressure::Full => !is_growth(replica, user, record, intent),
        Pressure::Exhausted => !is_growth(replica, user, record, intent) && !is_dispensable(intent),
    }
}

fn is_growth(replica: &Replica, user: &UserId, record: &UserRecord, intent: &Intent) -> bool {
    match intent {
        Intent::OpenSession(opening) => opening.displace != Displace::Idle,
        Intent::Lease(LeaseCommand::Create(_) | LeaseCommand::Claim(_, Grant { epoch: 1, .. }))
        | Intent::Restore(..) => true,
        Intent::Stream(stream, command) => {
            matches!(**command, StreamCommand::Open(_)) && !record.sessions.iter().any(|session| stream.owns(session))
        }
        Intent::ChangeList(ListChanges { list: ListKind::Contacts, add, remove }) => {
            let is_listed = |other: &&UserId| {
                matches!(replica.group.read(|view| view.is_listed(user, ListKind::Contacts, other)), Ok(Ok(true)))
            };
            add.len() > add.iter().chain(remove).filter(is_listed).count()
        }
        Intent::PutScheduledStatus { content, .. } => {
            record.scheduled.entries().iter().all(|entry| entry.content.id != content.id)
        }
        Intent::SyncCalendar(calendar) => {
            let synced = calendar.apply_to(&mut record.scheduled.clone(), replica.clock.unix_ms());
            synced.scheduled.entries().len() > record.scheduled.entries().len()
        }
        Intent::ChangeGroups { add, .. } => !add.is_empty(),
        Intent::PutProfile(_) | Intent::ClaimProfile(..) => !record.has_profile,
        // Rejecting the groups of a token would fail every request of a connected user.
        Intent::PutStatus(_)
        | Intent::ChangeDnd(..)
        | Intent::PutPrivacy { .. }
        | Intent::ImportLastSeen(_)
        | Intent::SetGroups { .. }
        | Intent::UseGroups { .. } => {
            matches!(replica.group.read(|view| view.resident_record(user)), Ok(Ok(None)))
        }
        _ => false,
    }
}
