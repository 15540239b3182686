//! The bytes of the tags in `encoding.rs` that `peer_tests.rs` does not pin.

use super::*;
use crate::wire::{group_members::MembersRequest, member_feed::FeedRequest, request::CheckedUser};
use rollcall_presence::{Activity::Idle, Cause, ConnectionRef, GatewayId, GroupId, Intent, ListKind};

/// Checks the bytes in both directions. Blanks are ignored.
#[track_caller]
fn golden<T: Encode + Decode<()> + PartialEq + std::fmt::Debug>(value: T, expected: &str) {
    let bytes = codec::encode(&value);
    assert_eq!(hex(&bytes), expected.replace(' ', ""), "of {value:?}");
    assert_eq!(codec::decode(&bytes), Ok(value));
}

#[test]
fn requests_to_homes() {
    use HomeRequest::*;
    let (a, b, session) = (|| user("a"), || vec![user("b")], || SessionId::new("s").unwrap());
    let at = || ConnectionRef { instance: leader_term().instance, number: 6 };
    let (viewer, groups) = (|| Viewer { user: a(), service: false }, || Some(vec![GroupId::new("g").unwrap()]));
    let heartbeat = |update| Heartbeat { user: a(), session: session(), update, key: None };
    let poll = FeedRequest { instance: at().instance, sequence: 1, cursor: None, jobs: Vec::new(), wait_ms: 2 };
    let with_meta = SessionUpdate { meta: Some(Meta::empty()), ..SessionUpdate::default() };
    for (request, bytes) in [
        (Write { user: a(), intent: Intent::ClearStatus, key: None }, "00 0161 05 00"),
        (heartbeat(SessionUpdate::default()), "01 0161 0173 00 00"),
        (heartbeat(Idle.into()), "01 0161 0173 0101 00"),
        (heartbeat(with_meta), "1e 0161 0173 000001027b7d 00"),
        (Touch { user: a(), session: session(), at: 7 }, "02 0161 0173 07"),
        (Disconnect { user: a(), at: at(), loss: None }, "04 0161 026e310206"),
        (Disconnect { user: a(), at: at(), loss: Some((Cause::Slow, 7)) }, "27 04 00 01 0161 026e310206 07"),
        (Lost { cause: Some(Cause::Slow), connections: Vec::new() }, "27 04 01 00"),
        (Follow { user: a(), at: at() }, "05 0161 026e310206"),
        (Subscribe { instance: at().instance, viewer: viewer(), subjects: b() }, "07 026e3102 016100 010162"),
        (Presences { viewer: viewer(), groups: groups(), subjects: b() }, "19 016100 010167 010162"),
        (Sessions(a()), "0a 0161"),
        (Status(a()), "0b 0161"),
        (Privacy(a()), "0c 0161"),
        (Profile { viewer: viewer(), groups: None, user: user("b") }, "0d 016100 0162"),
        (Profile { viewer: viewer(), groups: groups(), user: user("b") }, "1a 016100 010167 0162"),
        (List { user: a(), list: ListKind::Blocks, after: None, limit: 2 }, "0e 0161 01 00 02"),
        (History { user: a(), from: 1, to: 2, before: Some(3), limit: 4 }, "0f 0161 01 02 0103 04"),
        (Members(Box::new(MembersRequest::IsDeleted(a()))), "16 04 0161"),
        (MemberFeed(Box::new(poll)), "17 026e3102 01 00 00 02"),
        (CheckViewer { viewer: a(), subjects: b() }, "18 0161 010162"),
        (Lease(GatewayId(5)), "1f 05"),
        (Streams(GatewayId(5), 1), "20 05 02"),
    ] {
        golden(request, bytes);
    }
    golden(PeerRequest::Gateways, "13");
}

#[test]
fn updates_from_homes() {
    let permissions = || vec![Permission { user: user("b"), allowed: true }];
    let decision =
        |is_in_group| Update::SubjectDecision { subject: user("a"), viewers: permissions(), is_in_group, revision: 2 };
    let added = vec![CheckedUser { user: user("a"), blocked: true }];
    for (update, bytes) in [
        (
            Update::Presence { presence: PublicPresence::never_seen(user("b")), revision: 2 },
            "00 01620300027b7d00000000 02",
        ),
        (decision(false), "01 0161 01016201 02"),
        (decision(true), "0a 0161 01016201 02"),
        (Update::SubjectDeleted { subject: user("a"), allowed: true, revision: 2 }, "02 0161 01 02"),
        (Update::ViewerDecision { number: 6, subjects: permissions(), revision: 2 }, "03 06 01016201 02"),
        (Update::Follow { number: 6, added, removed: vec![user("b")], revision: 2 }, "04 06 01016101 010162 02"),
        (Update::Replaced { number: 6 }, "05 06"),
    ] {
        golden(update, bytes);
    }
}
