//! Pins every byte that is stored or sent. A changed tag, order or width fails here.
//!
//! With such a change, existing disks would be misread. Change the golden bytes only together with a migration.

use crate::step::{connection, device, key, meta, session, user};
use base16ct::lower::encode_string as hex;
use rollcall_presence::{
    Activity, Audience, Cause, Command, CommandReply, Correction, EndCause, Entry, GatewayId, HistoryEntry, Intent,
    KeyTable, Ledger, ListChanges, ListKind, ManualStatus, Meta, Policy, Privacy, Profile, PublicPresence, Reason,
    Rejection, RestoreTerms, Session, SessionEnd, SessionKind, SessionSpec, SessionStatus, SessionStatusKind,
    SessionUpdate, Status, StatusSetting, StatusWrite, TrueStatus, UserRecord, codec,
    command::HISTORY_AGE_NEVER,
    gateway::{Lease, LeaseCommand, OpenStream, StreamCommand, StreamRef},
    outcome::Capacity,
    profile_claim::ProfileClaim,
    record::{SessionMeta, SessionStream, Shown},
};
use std::fmt::Debug;

/// Checks that `value` is encoded as `golden`, whose blanks are ignored, and that it can be decoded again.
#[track_caller]
pub(crate) fn golden<T: bincode::Encode + bincode::Decode<()> + PartialEq + Debug>(value: &T, golden: &str) {
    let bytes = codec::encode(value);
    assert_eq!(hex(&bytes), golden.replace([' ', '\n'], ""), "of {value:?}");
    assert_eq!(&codec::decode::<T>(&bytes).unwrap(), value);
}

fn a_session() -> Session {
    Session {
        id: session(1),
        device: device(0),
        activity: Activity::Idle,
        session_status: SessionStatus::default(),
        kind: SessionKind::WebSocket,
        opened_at: 1_000,
        last_contact: 2_000,
        attachment: 3,
        held_by: Some(connection(2)),
        resume_hash: Some([0xab; 32]),
        meta: None,
        stream: None,
        room_removals: None,
    }
}

fn a_setting() -> StatusSetting {
    StatusSetting {
        status: ManualStatus::Dnd,
        text: Some("lunch".into()),
        meta: meta(r#"{"a":1}"#),
        expires_at: Some(1_732_400_000_000),
        show_offline: false,
    }
}

fn a_presence() -> PublicPresence {
    PublicPresence {
        user: user(0),
        status: Status::Away,
        text: None,
        meta: Meta::empty(),
        since: Some(5),
        last_seen: None,
        devices: vec![device(2), device(1)],
        version: 1_042,
    }
}

fn entry(intent: Intent) -> Entry {
    let policy =
        Policy { contacts_max: 1, blocks_max: 2, sessions_max: 3, history_max: 4, history_age_ms: HISTORY_AGE_NEVER };
    let command = Command { user: user(1), term: 6, at: 7, key: None, intent };
    Entry { protocol_version: 1, policy, correction: Correction::None, commands: vec![command] }
}

fn a_profile() -> Profile {
    Profile { name: Some("Alice A.".into()), meta: meta(r#"{"b":2}"#) }
}

#[test]
fn an_entry_of_protocol_version_2_encodes_the_history_age() {
    let mut second = entry(Intent::DropExpired);
    (second.protocol_version, second.policy.history_age_ms) = (2, 300);
    golden(&second, "0201020304 fb2c01 0103626f620607000d");
    second.policy.history_age_ms = HISTORY_AGE_NEVER;
    golden(&second, "0201020304 fdffffffffffffffff 0103626f620607000d");
}

#[test]
fn an_entry_of_protocol_version_4_encodes_a_time_correction() {
    let mut fourth = entry(Intent::ClearStatus);
    (fourth.protocol_version, fourth.policy.history_age_ms) = (4, 300);
    golden(&fourth, "0401020304 fb2c01 00 0103626f6206070005");
    fourth.correction = Correction::Present(9);
    golden(&fourth, "0401020304 fb2c01 0109 0103626f6206070005");
    golden(
        &Entry { correction: Correction::Done(9), commands: Vec::new(), ..fourth.clone() },
        "0401020304 fb2c01 0209 00",
    );
    fourth.protocol_version = 3;
    let third = codec::decode::<Entry>(&codec::encode(&fourth)).unwrap();
    assert_eq!(third.correction, Correction::None, "older nodes never see it");
}

#[test]
fn protocol_version_1_neither_encodes_nor_applies_the_history_age() {
    let first = entry(Intent::ClearStatus);
    let mut aged = first.clone();
    aged.policy.history_age_ms = 300;
    assert_eq!(codec::encode(&aged), codec::encode(&first));
    assert_eq!(aged.policy.for_protocol_version(1), first.policy);
    assert_eq!(aged.policy.for_protocol_version(2), aged.policy);
}

#[test]
fn a_record() {
    golden(&UserRecord::unknown(), "0000027b7d00000000030000000000000000");
    let revisions = rollcall_presence::Revisions { presence: 2, lists: 3 };
    golden(&UserRecord { revisions, ..UserRecord::unknown() }, "0000027b7d000000000300000000000000 80 02 03");
    golden(
        &UserRecord {
            setting: a_setting(),
            sessions: vec![a_session()],
            privacy: Privacy { last_seen: Audience::Nobody, devices: Audience::Contacts },
            shown: Shown { status: Status::Dnd, since: Some(10), last_seen: Some(11), version: 12 },
            contacts: 13,
            blocks: 14,
            history_first: 15,
            history_next: 16,
            has_profile: true,
            groups: 0,
            profile_mark_s: 0,
            revisions: rollcall_presence::Revisions { presence: 12, lists: 1 },
            ..UserRecord::unknown()
        },
        "0201056c756e6368077b2261223a317d01fd002c165b9301000001027331037765620101fbe803fb \
            d0070301026e32020201ababababababababababababababababababababababababababababababab \
            ab010002010a010b0c0d0e0f1001",
    );
}

fn in_a_call() -> SessionStatus {
    SessionStatus { status: SessionStatusKind::Dnd, text: Some("call".into()) }
}

#[test]
fn a_session_with_a_session_status() {
    let plain = "02733103776562 01 01fbe803fbd0070301026e32020201abababababababababababababababababababababababababababababababab";
    golden(&a_session(), plain);
    let carrying = Session { session_status: in_a_call(), ..a_session() };
    golden(&carrying, &plain.replace(" 01 ", "03 010104 63616c6c"));
    golden(&Session { activity: Activity::Active, ..carrying }, &plain.replace(" 01 ", "02 010104 63616c6c"));
}

#[test]
fn an_entry_that_sets_a_session_status() {
    let (session, device, activity) = (session(1), device(0), Activity::Idle);
    golden(
        &entry(
            SessionSpec::Http(
                session.clone(),
                device,
                SessionUpdate { session_status: Some(in_a_call()), ..activity.into() },
            )
            .into(),
        ),
        "01010203040103626f620607000f02733103776562 01 01010463616c6c",
    );
    golden(
        &entry(Intent::UpdateSession(
            session.clone(),
            SessionUpdate { activity: Some(activity), session_status: Some(in_a_call()), meta: None },
        )),
        "01010203040103626f6206070010027331 0101 01010463616c6c",
    );
    golden(
        &entry(Intent::UpdateSession(
            session,
            SessionUpdate { activity: None, session_status: Some(SessionStatus::default()), meta: None },
        )),
        "01010203040103626f6206070010027331 00 0000",
    );
}

#[test]
fn an_entry_that_opens_attaches_or_ends_a_session() {
    golden(
        &entry(SessionSpec::Http(session(1), device(0), Activity::Active.into()).into()),
        "01010203040103626f62060700000273310377656200000000",
    );
    golden(
        &entry(
            SessionSpec::WebSocket(session(1), device(0), Activity::Idle, Some(connection(1)), Some([0xcd; 32])).into(),
        ),
        "01010203040103626f620607000002733103776562010101026e31010101cdcdcdcdcdcdcdcdcdcdcd \
            cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd",
    );
    golden(
        &entry(Intent::AttachSession { session: session(1), resume_hash: [0xcd; 32], held_by: connection(1) }),
        "01010203040103626f6206070001027331cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd \
            cdcdcdcdcdcdcdcdcd026e310101",
    );
    golden(&entry(Intent::UpdateSession(session(1), Activity::Idle.into())), "01010203040103626f620607000202733101");
    let end = |attachment, cause| Intent::EndSession { session: session(1), attachment, cause, last_contact: 9 };
    golden(&entry(end(None, EndCause::Closed)), "01010203040103626f6206070003027331000009");
    golden(&entry(end(Some(3), EndCause::Expired)), "01010203040103626f620607000302733101030109");
    golden(&entry(end(Some(3), EndCause::NodeLost)), "01010203040103626f620607000302733101030209");
    golden(
        &entry(Intent::EndByConnection { held_by: connection(1), last_contact: 9 }),
        "01010203040103626f620607000c026e31010109",
    );
}

#[test]
fn an_entry_that_changes_the_status() {
    golden(
        &entry(Intent::PutStatus(StatusWrite::new(
            ManualStatus::Dnd,
            Some("lunch".into()),
            meta(r#"{"a":1}"#),
            Some(60),
        ))),
        "01010203040103626f62060700040201056c756e6368077b2261223a317d013c",
    );
    golden(&entry(Intent::ClearStatus), "01010203040103626f6206070005");
    golden(&entry(Intent::ExpireStatus { expires_at: 8 }), "01010203040103626f620607000608");
}

#[test]
fn an_entry_that_changes_lists_privacy_or_profile_or_deletes_the_user() {
    let change = |list| ListChanges { list, add: vec![user(0)], remove: vec![user(2)] };
    golden(
        &entry(Intent::ChangeList(change(ListKind::Contacts))),
        "01010203040103626f6206070007000105616c69636501056361726f6c",
    );
    golden(
        &entry(Intent::ChangeList(change(ListKind::Blocks))),
        "01010203040103626f6206070007010105616c69636501056361726f6c",
    );
    golden(
        &entry(Intent::PutPrivacy { last_seen: Some(Audience::Contacts), devices: Some(Audience::Nobody) }),
        "01010203040103626f62060700080001",
    );
    golden(&entry(Intent::PutProfile(a_profile())), "01010203040103626f62060700090108416c69636520412e077b2262223a327d");
    golden(&entry(Intent::DeleteProfile), "01010203040103626f620607000a");
    golden(&entry(Intent::DeleteUser), "01010203040103626f620607000b");
    golden(&Intent::DeleteAndRevoke, "35");
    golden(
        &Intent::RemoveDeletedContact { contact: rollcall_presence::UserId::new("b").unwrap(), backed_up_at: Some(2) },
        "36 0162 0102",
    );
    golden(&RestoreTerms { taken_at: 2, revives: true, groups_max: 3 }, "02 01 03");
    golden(&entry(Intent::ConvertRows { rows: 5 }), "01010203040103626f620607001305");
    golden(
        &entry(Intent::SaveWebhookProgress { webhook: "w".into(), revision: 5 }),
        "01010203040103626f6206070011017705",
    );
}

#[test]
fn a_command_with_a_key() {
    let command = Command { user: user(1), term: 6, at: 7, key: Some(key((3, 0xef))), intent: Intent::ClearStatus };
    golden(
        &command,
        "03626f62060701046b657933efefefefefefefefefefefefefefefefefefefefefefefefefefefef \
            efefefef05",
    );
}

#[test]
fn a_command_reply() {
    golden(&CommandReply::Done, "00");
    golden(
        &CommandReply::Session(a_session()),
        "01027331037765620101fbe803fbd0070301026e32020201ababababababababababababababababab \
            ababababababababababababababab",
    );
    golden(
        &CommandReply::Status { setting: a_setting(), presence: a_presence() },
        "020201056c756e6368077b2261223a317d01fd002c165b9301000005616c6963650100027b7d0105 \
            000203626f74066d6f62696c65fb1204",
    );
    golden(&CommandReply::Total(300), "03fb2c01");
    golden(&CommandReply::Privacy(Privacy::default()), "040000");
    golden(&CommandReply::Profile(a_profile()), "050108416c69636520412e077b2262223a327d");
}

#[test]
fn a_rejection() {
    golden(&Rejection::UnknownSession, "00");
    golden(&Rejection::OldAttachment, "01");
    golden(&Rejection::KeyReused, "02");
    golden(&Rejection::LimitExceeded { what: Capacity::Contacts, max: 1 }, "030001");
    golden(&Rejection::LimitExceeded { what: Capacity::Blocks, max: 1 }, "030101");
    golden(&Rejection::LimitExceeded { what: Capacity::Sessions, max: 1 }, "030201");
    golden(&Rejection::Fenced { made: 1, applied: 2 }, "040102");
    golden(&Rejection::UnsupportedProtocol(9), "0509");
    golden(&Rejection::Overtaken, "07");
    golden(&Rejection::StatusChanged, "09");
    golden(&Rejection::ResponseGone, "0a");
    golden(&Rejection::TooManyKeys { after_ms: 7 }, "0b07");
}

#[test]
fn a_history_entry() {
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
    golden(&entry, "0102030401056c756e636808");
    let end = |cause| Some(SessionEnd { device: rollcall_presence::Device::new("tv").unwrap(), cause });
    golden(&HistoryEntry { end: end(Some(Cause::Slow)), ..entry.clone() }, "01020304 03 027476 0104 056c756e6368 08");
    golden(&HistoryEntry { gap: Some(2..3), text: None, ..entry.clone() }, "01020304 04 0203 08");
    golden(&HistoryEntry { end: end(None), text: None, ..entry }, "01020304 02 027476 00 08");
}

#[test]
fn the_causes_of_protocol_version_10() {
    use Cause::*;
    let causes = [
        Closed,
        ConnectionLost,
        PingTimeout,
        TokenExpired,
        Slow,
        ProtocolError,
        HeartbeatTimeout,
        Revoked,
        Displaced,
        GatewayLost,
        NodeLost,
    ];
    golden(&causes, "000102030405060708090a");
    let session = rollcall_presence::SessionId::new("s").unwrap();
    let end =
        Intent::EndLostSession { session, attachment: 3, cause: EndCause::Expired, last_contact: 7, reported: Slow };
    golden(&end, "2e 0173 03 01 07 04");
}

#[test]
fn a_key_table() {
    let mut keys = KeyTable::default();
    golden(&keys, "00");
    keys.remember(&key((1, 0xaa)), 5, Ok(CommandReply::Total(2)), 10);
    keys.remember(&key((2, 0xbb)), 6, Err(Rejection::UnknownSession), 10);
    golden(
        &keys,
        "02046b657931aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa0500 \
            0302046b657932bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb06 \
            0100",
    );
}

#[test]
fn a_ledger() {
    golden(
        &Ledger { revision: 1, now: 1_732_400_000_000, users: 3, online: 4, sessions: 5 },
        "01fd002c165b93010000030405",
    );
}

#[test]
fn the_variants_of_each_enum() {
    golden(&[ManualStatus::Online, ManualStatus::Away, ManualStatus::Dnd, ManualStatus::Invisible], "00010203");
    golden(&[Activity::Active, Activity::Idle], "0001");
    golden(&[SessionKind::Http, SessionKind::WebSocket], "0001");
    golden(&[SessionStatusKind::Online, SessionStatusKind::Dnd], "0001");
    golden(&[Audience::Contacts, Audience::Nobody], "0001");
    golden(&[Status::Online, Status::Away, Status::Dnd, Status::Offline], "00010203");
    golden(
        &[TrueStatus::Online, TrueStatus::Away, TrueStatus::Dnd, TrueStatus::Offline, TrueStatus::Invisible],
        "0001020304",
    );
    golden(
        &[
            Reason::Connected,
            Reason::Disconnected,
            Reason::Expired,
            Reason::NodeLost,
            Reason::Idle,
            Reason::Active,
            Reason::StatusSet,
            Reason::StatusCleared,
            Reason::StatusExpired,
            Reason::DeviceChanged,
            Reason::SessionStatus,
        ],
        "000102030405060708090a",
    );
    golden(&[ListKind::Contacts, ListKind::Blocks], "0001");
    golden(&[EndCause::Closed, EndCause::Expired, EndCause::NodeLost], "000102");
}

#[test]
fn gateways_session_meta_and_profile_claims() {
    let (gateway, object) = (GatewayId(5), meta(r#"{"a":1}"#));
    let update = SessionUpdate { activity: Some(Activity::Idle), session_status: None, meta: Some(object.clone()) };
    let stream = |command| Intent::Stream(StreamRef { gateway, epoch: 2, number: -3 }, Box::new(command));
    let intents = vec![
        SessionSpec::Http(session(1), device(0), update.clone()).into(),
        Intent::UpdateSession(session(1), SessionUpdate::default()),
        Intent::ClaimProfile(ProfileClaim { name: Some("A".into()), meta: Meta::empty(), issued_at_s: 9 }, None),
        Intent::Lease(LeaseCommand::Create(connection(2))),
        Intent::Lease(LeaseCommand::Attach(connection(2), Some(4))),
        Intent::Lease(LeaseCommand::Synced(4)),
        stream(StreamCommand::Open(OpenStream { session: session(1), device: Some(device(0)), activity: None })),
        stream(StreamCommand::Update(update)),
        stream(StreamCommand::End),
        stream(StreamCommand::Release),
        stream(StreamCommand::PutStatus(StatusWrite::new(ManualStatus::Away, None, Meta::empty(), Some(7)))),
        stream(StreamCommand::ClearStatus),
    ];
    let (meta, stream) =
        (Some(Box::new(SessionMeta { object, order: 6 })), Some(SessionStream { number: 8, is_closed: true }));
    let sessions = vec![Session { kind: SessionKind::Gateway, meta, stream, resume_hash: None, ..a_session() }];
    let lease = Lease {
        gateway,
        epoch: 2,
        held_by: connection(2),
        attached_at: 10,
        unsynced_since: Some(11),
        resumes: Vec::new(),
    };
    golden(
        &(intents, UserRecord { sessions, profile_mark_s: 12, ..UserRecord::unknown() }, lease),
        "0c180273310377656201010001077b2261223a317d190273310000001a010141027b7d091b00026e3202021b01026e32 \
            020201041b02041c050205000273310103776562001c0502050101010001077b2261223a317d1c050205021c05020503 \
            1c050205040100027b7d01071c050205050000027b7d00010273310377656201020201077b2261223a317d06011001fb \
            e803fbd0070301026e320202000000030000000000000004000c0502026e3202020a010b",
    );
}

#[test]
fn the_sweep_of_a_deleted_user() {
    golden(&Intent::DropRemains, "21");
}
