//! Pins the bytes of a restored part. They are in logs, in messages between nodes and in every backup.

use super::golden_bytes::golden;
use crate::step::{meta, user};
use rollcall_presence::{
    Audience, BackupRecord, CommandReply, HistoryEntry, Intent, ManualStatus, Privacy, Profile, Reason, RestoreOutcome,
    RestorePart, RestoreProgress, Status, StatusSetting, TrueStatus, UserGroups, record::Shown,
};

fn a_part() -> RestorePart {
    let entry = HistoryEntry {
        seq: 1,
        version: 2,
        at: 3,
        status: TrueStatus::Invisible,
        text: Some("lunch".into()),
        reason: Reason::StatusExpired,
        end: None,
        gap: None,
    };
    let kept = BackupRecord {
        setting: StatusSetting {
            status: ManualStatus::Dnd,
            text: None,
            meta: meta("{}"),
            expires_at: Some(4),
            show_offline: false,
        },
        privacy: Privacy { last_seen: Audience::Nobody, devices: Audience::Contacts },
        shown: Shown { status: Status::Dnd, since: Some(10), last_seen: Some(11), version: 12 },
        last_contact: Some(13),
        extension: Default::default(),
        profile: Some(Profile { name: Some("A".into()), meta: meta("{}") }),
    };
    RestorePart {
        backup: 14,
        part: 15,
        overwrite: true,
        history_first: 1,
        history_next: 2,
        contacts: vec![(user(1), 16)],
        blocks: vec![(user(2), 17)],
        history: vec![entry],
        groups: UserGroups::default(),
        last: Some(Box::new(kept)),
    }
}

#[test]
fn a_restored_part() {
    golden(
        &Intent::Restore(Box::new(a_part()), None),
        "0e 0e0f010102 0103626f6210 01056361726f6c11 01 0102030401056c756e636808 01 0200027b7d0104 0100 02010a010b0c 010d \
            01010141027b7d",
    );
    golden(
        &RestorePart { last: None, history: Vec::new(), ..a_part() },
        "0e0f010102 0103626f6210 01056361726f6c11 00 00",
    );
}

#[test]
fn restore_outcomes_and_progress() {
    golden(&CommandReply::Restored(RestoreOutcome::Accepted), "0600");
    golden(&CommandReply::Restored(RestoreOutcome::RestoredEarlier), "0602");
    golden(&CommandReply::Restored(RestoreOutcome::Skipped), "0601");
    golden(&RestoreProgress { backup: 1, next: 2 }, "0102");
}

#[test]
fn a_part_with_an_excessive_timestamp_version_or_length_is_rejected() {
    use rollcall_presence::limits::{RESTORED_AHEAD_MAX_MS, RESTORED_VERSION_MAX, TEXT_MAX_BYTES};
    let now = 1_000;
    assert_eq!(a_part().validation_error(now), None);
    let mut late = a_part();
    late.contacts[0].1 = now + RESTORED_AHEAD_MAX_MS;
    assert_eq!(late.validation_error(now), None);
    late.contacts[0].1 += 1;
    assert!(late.validation_error(now).is_some());
    let mut high = a_part();
    high.history[0].version = RESTORED_VERSION_MAX + 1;
    assert!(high.validation_error(now).is_some());
    let mut long = a_part();
    long.history[0].text = Some("x".repeat(TEXT_MAX_BYTES + 1).into());
    assert!(long.validation_error(now).is_some());
    let mut long = a_part();
    long.last.as_mut().unwrap().setting.text = Some("x".repeat(TEXT_MAX_BYTES + 1).into());
    assert!(long.validation_error(now).is_some());
    let with_history = |first, next| RestorePart { history_first: first, history_next: next, ..a_part() };
    assert!(with_history(2, 3).validation_error(now).is_some(), "an entry that is not counted");
    assert!(with_history(1, 1 << 50).validation_error(now).is_some(), "room for that many would take days");
    assert!(with_history(3, 2).validation_error(now).is_some());
}
