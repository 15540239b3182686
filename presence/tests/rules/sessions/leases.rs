//! Which connection of a gateway gets a partition's lease, and what a resume carries over.

use crate::encoding::golden_bytes::golden;
use rollcall_presence::{
    Activity, Command, ConnectionRef, Device, GatewayId, Intent, Ledger, NodeInstance, SessionId, SessionSpec,
    SessionStatus, SessionUpdate, apply_to_lease,
    displacement::Displaceable,
    gateway::{
        Grant, Lease,
        LeaseCommand::{self, Attach, Claim, Create, Install, Synced},
        OpenStream, StreamCommand, StreamRef,
    },
    limits::LEASE_RESUMES_MAX,
};

const GATEWAY: GatewayId = GatewayId(5);

fn at(node: &str, number: u64) -> ConnectionRef {
    ConnectionRef { instance: NodeInstance { node: node.parse().unwrap(), generation: 1 }, number }
}

fn grant(epoch: u32) -> Grant {
    Grant { epoch, ..Grant::FIRST }
}

fn accepts(lease: &mut Option<Lease>, command: LeaseCommand) -> bool {
    let command = Command { user: GATEWAY.lease_holder(0), term: 1, at: 10, key: None, intent: Intent::Lease(command) };
    apply_to_lease(&mut Ledger::default(), 1, GATEWAY, lease, &command).reply.is_ok()
}

#[test]
fn only_the_winner_of_an_epoch_takes_it_from_another_connection() {
    let mut lease = None;
    for (command, expected) in [
        (Claim(at("a", 1), grant(7)), true),
        (Claim(at("b", 1), grant(7)), false),
        (Install(at("b", 3), grant(7)), true),
        (Install(at("b", 2), grant(7)), false),
        (Install(at("c", 9), grant(6)), false),
        (Claim(at("a", 2), grant(8)), true),
    ] {
        assert_eq!(accepts(&mut lease, command.clone()), expected, "{command:?}");
    }
}

#[test]
fn a_resume_carries_the_first_unsynced_one_over_except_from_protocol_6() {
    let mut lease = None;
    assert!(accepts(&mut lease, Create(at("a", 1))) && accepts(&mut lease, Attach(at("a", 2), None)));
    for now in 100..200 {
        let next = lease.as_ref().unwrap().resume(now - 1, now);
        assert_eq!((next.unsynced_since, next.resumes[0].last_seen), (Some(100), 99));
        assert!(next.resumes.len() <= LEASE_RESUMES_MAX && accepts(&mut lease, Claim(at("a", now), next)));
    }
    let missed_synced = lease.clone().unwrap();
    assert!(accepts(&mut lease, Synced(missed_synced.epoch)));
    let next = Lease::newest([&lease.unwrap(), &missed_synced]).unwrap().resume(299, 300);
    assert_eq!((next.unsynced_since, next.resumes.len()), (Some(300), 1));
    let epoch_at = |now| missed_synced.resume(0, now).epoch;
    assert!(epoch_at(1_800_000_000_000) < epoch_at(1_800_000_001_000), "an outdated lease repeats no epoch");
}

#[test]
fn the_additions_of_protocol_7_are_pinned() {
    let mut lease = None;
    accepts(&mut lease, Create(at("a", 1)));
    let claim = Claim(at("a", 2), lease.as_ref().unwrap().resume(8, 9));
    golden(&claim, "03 01610102 02 0109 010208");
    accepts(&mut lease, claim);
    golden(&lease.unwrap(), "05 02 01610102 0a 03 010208 09");
    golden(&(Install(at("a", 2), grant(4)), StreamCommand::Expire(3)), "04 01610102 040000 0603");
    let (id, device) = (|| SessionId::new("s").unwrap(), || Device::new("d").unwrap());
    let stream = StreamRef { gateway: GATEWAY, epoch: 2, number: 0 };
    let with_status = SessionUpdate { session_status: Some(SessionStatus::default()), ..Activity::Idle.into() };
    for (opening, bytes) in [
        (SessionSpec::Http(id(), device(), Activity::Idle.into()), "00 0173 0164 01000000"),
        (SessionSpec::Http(id(), device(), with_status), "01 0173 0164 010000"),
        (SessionSpec::Http(id(), device(), SessionUpdate::default()), "02 0173 0164 000000"),
        (
            SessionSpec::Stream(stream, OpenStream { session: id(), device: None, activity: None }),
            "03 050200 0173 0000",
        ),
    ] {
        let intent =
            Intent::from(opening).displacing(&[Displaceable { session: id(), attachment: 1, last_contact: 2 }]);
        golden(&intent, &format!("1d {bytes} 01 0173 0102"));
    }
}
