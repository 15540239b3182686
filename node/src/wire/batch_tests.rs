//! The bytes and the size limits of batched messages.

use super::*;
use crate::wire::batch::{KnownSubject, PartitionSubjects, SubjectGrant};

/// A subscribe to `subjects` users in each of `partitions` partitions.
fn subscribe_batch(partitions: usize, subjects: usize) -> PeerRequest {
    let subjects = vec![KnownSubject { user: user("b"), version: Some(7) }; subjects];
    let partitions = vec![PartitionSubjects { partition: PartitionId(5), registration: Some(6), subjects }; partitions];
    let viewer = Viewer { user: user("a"), service: false };
    PeerRequest::Subscribe(vec![SubscribeBatch { instance: leader_term().instance, viewer, partitions }])
}

fn unsubscribe_batch(partitions: usize, subjects: usize) -> PeerMessage {
    let request = HomeRequest::Unsubscribe { instance: leader_term().instance, subjects: vec![user("b"); subjects] };
    PeerMessage::Requests(vec![PartitionRequest { partition: PartitionId(5), request }; partitions])
}

#[test]
fn batches_have_pinned_bytes() {
    assert_eq!(hex(&encode_request(&subscribe_batch(1, 1))), "0e026e31020161000105010601016201070101");
    assert_eq!(hex(&encode_message(&unsubscribe_batch(1, 1))), "06010508026e31020101620301");
    let presence = Some(Box::new(PublicPresence::never_seen(user("b"))));
    let grants = vec![SubjectGrant { allowed: true, presence: None }, SubjectGrant { allowed: false, presence }];
    let reply = PeerReply::Subscribed(vec![None, Some(PartitionGrants { revision: 8, registration: Some(6), grants })]);
    assert_eq!(hex(&encode_reply(&reply)), "0c020001080106020100000101620300027b7d000000000201");
    assert_eq!(decode_reply(&encode_reply(&reply)), Some(reply));
}

#[test]
fn shared_subscribes_have_pinned_bytes_and_one_size_limit() {
    let one = subscribe_batch(1, 1).subscribes()[0].clone();
    let shared = |viewers| encode_request(&PeerRequest::Subscribe(vec![one.clone(); viewers]));
    let batch = "026e3102016100010501060101620107";
    assert_eq!(hex(&shared(2)), format!("1502{batch}{batch}0101"));
    let of_one = base16ct::lower::decode_vec("1501026e31020161000105010601016201070101").unwrap();
    assert_eq!(decode_request(&of_one), Some(subscribe_batch(1, 1)));
    let max = crate::base::limits::SUBJECTS_PER_REQUEST;
    assert_eq!(decode_request(&shared(max)).unwrap().subscribed_users(), max);
    assert_eq!(decode_request(&shared(max + 1)), None);
}

#[test]
fn a_batch_with_too_many_subjects_or_partitions_is_rejected() {
    const MAX: usize = crate::base::limits::SUBJECTS_PER_REQUEST;
    let cases = [(1, MAX, true), (MAX, 1, true), (1, MAX + 1, false), (2, MAX / 2 + 1, false), (MAX + 1, 0, false)];
    for (partitions, subjects, fits) in cases {
        let (request, message) = (subscribe_batch(partitions, subjects), unsubscribe_batch(partitions, subjects));
        assert_eq!(decode_request(&encode_request(&request)), fits.then_some(request));
        assert_eq!(decode_message(&encode_message(&message)), fits.then_some(message));
    }
}

#[test]
fn shared_opens_have_pinned_bytes_and_a_size_limit() {
    let at = rollcall_presence::ConnectionRef { instance: leader_term().instance, number: 6 };
    let open =
        crate::wire::request::Open { user: user("a"), at, wanted: None, follow: true, track: false, intent: None };
    let open = HomeRequest::Open(Box::new(open));
    let shared = |count| PeerRequest::Opens { partition: PartitionId(5), requests: vec![open.clone(); count] };
    check(shared(1), "1805011b0161026e31020600010000");
    check(PeerReply::Opened(vec![Err(HomeError::Busy)]), "17010101");
    assert!(decode_request(&encode_request(&shared(OPENS_PER_REQUEST))).is_some());
    assert_eq!(decode_request(&encode_request(&shared(OPENS_PER_REQUEST + 1))), None);
}
