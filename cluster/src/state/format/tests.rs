//! Pins the bytes of each format.

use super::{list::ListRow, record::Tail, *};
use rollcall_presence::{Cause, Device, HistoryEntry, Reason, SessionEnd, TrueStatus, UserId, UserRecord};

/// Checks the format version and the payload of a row.
fn assert_row(sealed: &[u8], format: u8, hex: &str) {
    let (found, payload) = envelope::open_row(sealed, u8::MAX).unwrap();
    let payload = base16ct::lower::encode_string(payload);
    assert_eq!((found, payload), (format, hex.replace(' ', "")));
}

fn entry(seq: u64, text: Option<&str>) -> HistoryEntry {
    let (status, reason) = (TrueStatus::Dnd, Reason::StatusSet);
    HistoryEntry {
        seq,
        version: 10 * seq,
        at: 1_000 + seq,
        status,
        text: text.map(Into::into),
        reason,
        end: None,
        gap: None,
    }
}

#[test]
fn a_chunk_of_a_list() {
    let entries = [("al", 1_000), ("alice", 1_000), ("bo", 998)].map(|(id, at)| (UserId::new(id).unwrap(), at));
    let sealed = list::seal(&entries);
    assert_row(&sealed, 2, "03  00 02616c fbd007  02 03696365 00  00 02626f 03");
    assert_eq!(ListRow::open(&[], &sealed).unwrap().entries().unwrap(), entries);
}

#[test]
fn a_chunk_of_a_history() {
    let entries = [entry(1, Some("hi")), entry(2, None), entry(3, Some("hi"))];
    let sealed = history::seal(&entries);
    assert_row(&sealed, 1, "06 3c fbd607 02 06 02026869  01 13 01 02 06 00  01 13 01 02 06 01");
    assert_eq!(history::open(&sealed).unwrap(), entries);
}

#[test]
fn the_end_of_a_session_precedes_the_text() {
    let end = Some(SessionEnd { device: Device::new("tv").unwrap(), cause: Some(Cause::Slow) });
    let entries = [HistoryEntry { end, ..entry(3, Some("hi")) }];
    let sealed = history::seal(&entries);
    assert_row(&sealed, 1, "06 3c fbd607 02 06  03 027476 0104  02 026869");
    assert_eq!(history::open(&sealed).unwrap(), entries);
}

#[test]
fn a_record_in_both_formats() {
    let mut user = UserRecord::unknown();
    user.setting.text = Some("hi".into());
    let plain = "00 01026869 027b7d00000000030000000000000000";
    assert_row(&record::seal(&user, None), 1, plain);
    let tail = Tail::new(&user, Some(7), &[entry(3, Some("hi"))]);
    let sealed = record::seal(&user, Some(&tail));
    assert_row(&sealed, 2, &format!("0107 08 06 3c fbd607 02 06 01 {plain}"));
    assert_eq!(tail.entries(&user).unwrap(), [entry(3, Some("hi"))]);
    assert_eq!(record::open(&sealed).unwrap(), (user, Some(tail)));
}

#[test]
fn each_kind_rejects_its_own_next_format() {
    let row = |format| envelope::seal_row(format, |_| {});
    let newer = |supported| Some(FormatError::Envelope(EnvelopeError::Newer { found: supported + 1, supported }));
    assert_eq!(record::open(&row(3)).err(), newer(2));
    assert_eq!(ListRow::open(&[], &row(3)).err(), newer(2));
    assert_eq!(history::open(&row(2)).err(), newer(1));
    assert_eq!(decode::<()>(&row(2)).err(), newer(1));
}
