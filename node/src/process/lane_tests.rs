//! The bytes and the size limits of what nodes send each other.

use super::{lane::visit_types, lane_fuzzing::read_any};
use crate::{
    base::limits::{OPENS_PER_REQUEST, SUBJECTS_PER_REQUEST},
    requests::change_feed::ReadRevision,
    routing::{
        to_home::{HomeCall, Opens, Target, ToHome},
        watch_requests::SubscribeMany,
    },
    wire::{
        batch::{HomeMessage, PartitionMessage, PartitionQuestions, SubscribeBatch},
        message::{PeerMessage, decode_message, encode_message},
        peer::{TypeVisitor, decode_request, encode_request},
        subscription::Question,
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bincode::{Decode, Encode};
use rollcall_presence::{NodeInstance, NodeName, PartitionId, UserId, codec};
use std::{fmt::Debug, path::Path};

/// The lines of `lane_golden.txt` that are not checked yet: a label, bytes in hex, and the value that they encode.
struct Golden<'a>(Vec<[&'a str; 3]>);

impl TypeVisitor for Golden<'_> {
    fn visit<T: Encode + Decode<()> + Debug>(&mut self, label: &'static str) {
        let samples = Vec::from_iter(self.0.extract_if(.., |[of, ..]| *of == label));
        assert!(!samples.is_empty(), "lane_golden.txt has no line for `{label}`");
        for [_, hex, expected] in samples {
            let bytes = base16ct::lower::decode_vec(hex).unwrap();
            let value: T = codec::decode(&bytes).unwrap_or_else(|error| panic!("{label} | {hex}: {error}"));
            assert_eq!(format!("{value:?}"), expected, "{label}");
            assert_eq!(codec::encode(&value), bytes, "{label}");
            assert!(codec::decode::<T>(&[&bytes[..], &[0]].concat()).is_err(), "{label} with a trailing byte");
        }
    }
}

#[test]
fn every_request_reply_and_message_has_pinned_bytes() {
    let text =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/process/lane_golden.txt")).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let mut golden = Golden(lines.map(|line| Vec::from_iter(line.splitn(3, " | ")).try_into().unwrap()).collect());
    visit_types(&mut golden);
    assert_eq!(golden.0, Vec::<[&str; 3]>::new(), "these tags are gone");
}

fn call() -> HomeCall {
    HomeCall { token: None, request: ReadRevision.into() }
}

#[test]
fn a_request_begins_with_its_tag_and_decodes_only_as_its_own_type() {
    let bytes = encode_request(&ToHome { partition: PartitionId(5), target: Target::Replica, call: call() });
    assert_eq!(bytes, [0, 5, 1, 0, 0, 37, 0, 0, 0, 0]);
    assert!(decode_request::<ToHome>(&bytes).is_some() && decode_request::<Opens>(&bytes).is_none());
    assert!(decode_request::<ToHome>(&bytes[..bytes.len() - 1]).is_none());
}

#[test]
fn a_batch_with_too_many_subjects_partitions_or_viewers_is_rejected() {
    const MAX: usize = SUBJECTS_PER_REQUEST;
    let (user, partition) = (UserId::new("a").unwrap(), PartitionId(5));
    let instance = NodeInstance { node: NodeName::new("n1").unwrap(), generation: 2 };
    for (viewers, partitions, subjects, fits) in [
        (1, 1, MAX, true),
        (1, MAX, 1, true),
        (MAX, 1, 1, true),
        (1, 1, MAX + 1, false),
        (1, 2, MAX / 2 + 1, false),
        (1, MAX + 1, 0, false),
        (MAX + 1, 1, 1, false),
    ] {
        let questions =
            vec![Question { user: user.clone(), known: None, is_subscribed: false, wants_lists: false }; subjects];
        let batch = SubscribeBatch {
            instance: instance.clone(),
            viewer: Some(user.clone()),
            partitions: vec![PartitionQuestions { partition, questions }; partitions],
        };
        let request = encode_request(&SubscribeMany { batches: vec![batch; viewers] });
        assert_eq!(decode_request::<SubscribeMany>(&request).is_some(), fits);

        let message = HomeMessage::Unsubscribe { instance: instance.clone(), subjects: vec![user.clone(); subjects] };
        let message = PeerMessage::ToHomes(vec![PartitionMessage { partition, message }; viewers * partitions]);
        assert_eq!(decode_message(&encode_message(&message)), fits.then_some(message));
    }
}

#[test]
fn too_many_opens_are_rejected() {
    let decodes = |count| {
        let opens = Opens { partition: PartitionId(5), calls: (0..count).map(|_| call()).collect() };
        decode_request::<Opens>(&encode_request(&opens)).is_some()
    };
    assert!(decodes(OPENS_PER_REQUEST) && !decodes(OPENS_PER_REQUEST + 1));
}

#[test]
fn every_fuzz_corpus_input_is_decoded_without_a_panic() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/inputs/presence_lane.txt");
    let packed = std::fs::read_to_string(&file).unwrap();
    assert!(!packed.is_empty(), "{} is empty", file.display());
    for line in packed.lines() {
        read_any(&STANDARD.decode(line.rsplit_once(':').unwrap().1).unwrap());
    }
}
