//! A user expires exactly if their last session has ended by the cutoff, and then as if they were deleted.

use crate::{
    encoding::golden_bytes::golden,
    restoring::parts,
    step::{any_history, device, session},
    world::World,
};
use proptest::prelude::*;
use rollcall_presence::{
    Activity, ChangedRow, EndCause, Intent, ManualStatus, Meta, SessionSpec, StatusWrite, UserRecord,
    last_session::LastSession::{EndedAt, Never},
};

proptest! {
    #[test]
    fn only_a_user_whose_last_session_has_ended_by_the_cutoff_is_deleted(history in any_history(), who in 0..3usize) {
        let (mut world, mut ended_at) = (World::new(), None);
        for done in history.iter().map(|step| world.act(step)).filter(|done| done.user == who) {
            if done.outcome.deleted || !done.after.known().sessions.is_empty() {
                ended_at = None;
            } else if !done.outcome.ended.is_empty() {
                ended_at = Some(done.outcome.at);
            }
        }
        let early = world.put(who, Intent::DeleteInactive { cutoff: ended_at.map_or(u64::MAX, |at| at - 1) });
        prop_assert_eq!(early.after, early.before);
        if let Some(cutoff) = ended_at {
            let mut deleted = world.clone();
            let mut wanted = deleted.put(who, Intent::DeleteUser);
            // A guest leaves no mark.
            wanted.outcome.rows.retain(|row| !matches!(row, ChangedRow::Deletion(_)));
            deleted.users[who].deletion = wanted.before.deletion;
            prop_assert_eq!(world.put(who, Intent::DeleteInactive { cutoff }).outcome, wanted.outcome);
            prop_assert_eq!(world, deleted);
        }
    }
}

fn put_status(status: ManualStatus) -> Intent {
    Intent::PutStatus(StatusWrite::new(status, None, Meta::empty(), None))
}

/// User 0 has had an invisible session, and user 1 only an imported last-seen time.
fn visitor_and_imported_user() -> World {
    let (mut world, activity) = (World::new(), Activity::Active);
    world.put(0, put_status(ManualStatus::Invisible));
    world.put(0, SessionSpec::Http(session(1), device(0), activity.into()).into());
    world
        .put(0, Intent::EndSession { session: session(1), attachment: None, cause: EndCause::Closed, last_contact: 0 });
    world.put(1, Intent::ImportLastSeen(1));
    world
}

#[test]
fn a_restored_user_counts_from_the_restore() {
    let old = visitor_and_imported_user();
    for mut new in [World::new(), old.clone()] {
        new.clock += 5_000;
        for (who, expected) in [(0, EndedAt(new.clock)), (1, Never)] {
            for part in parts(&old.users[who], 1, true) {
                new.put(who, Intent::Restore(Box::new(part), None));
            }
            assert_eq!(new.users[who].known().last_session, expected);
        }
    }
}

#[test]
fn an_imported_time_is_no_session_after_the_history_was_trimmed() {
    let mut world = visitor_and_imported_user();
    for status in [ManualStatus::Away, ManualStatus::Dnd].repeat(5) {
        world.put(1, put_status(status));
    }
    assert_eq!(world.put(1, Intent::BackfillLastSession { finalized_at: 0 }).after.known().last_session, Never);
}

#[test]
fn a_backup_records_which_users_had_a_session_after_the_history_was_trimmed() {
    let (mut old, mut new) = (visitor_and_imported_user(), World::new());
    for (who, expected) in [(0, EndedAt(new.clock)), (1, Never)] {
        for status in [ManualStatus::Away, ManualStatus::Dnd].repeat(5) {
            old.put(who, put_status(status));
        }
        for part in parts(&old.users[who], 1, false) {
            new.put(who, Intent::Restore(Box::new(part), None));
        }
        assert_eq!(new.users[who].known().last_session, expected);
    }
}

#[test]
fn a_session_end_time_from_a_wrong_clock_is_corrected() {
    let mut world = visitor_and_imported_user();
    world.clock -= 60_000;
    world.correct(world.clock);
    assert_eq!(world.put(0, Intent::DropExpired).after.known().last_session, EndedAt(world.clock));
}

#[test]
fn records_and_commands_keep_their_bytes() {
    golden(&UserRecord { last_session: Never, ..UserRecord::unknown() }, "0000027b7d000000000300000000000000 08 01");
    let all = UserRecord {
        has_profile: true,
        groups: 2,
        profile_mark_s: 3,
        last_session: EndedAt(4),
        ..UserRecord::unknown()
    };
    golden(&all, "0000027b7d000000000300000000000000 0d 0203 0204");
    golden(&Intent::DeleteInactive { cutoff: 5 }, "22 05");
    golden(&Intent::BackfillLastSession { finalized_at: 6 }, "23 06");
}
