//! Entry points to the decoders of bytes from disks and from other nodes, for the fuzz targets in `fuzz/` and for the test that replays
//! their saved inputs.
//!
//! Compiled for fuzzing and tests only. No input may make a function panic. It checks that an accepted value
//! is encoded and decoded again without a change.

use crate::{
    membership::{
        admission::Join, call::Call, health_probes::Probe, identify::Identify, leases::Heartbeat,
        pressure_reports::PressureReport, propose::Propose, survivor::SurveyRequest, verification::Inquiry,
    },
    protocol::{
        envelope::{self, ContentKind},
        wire::{self as stored, open_entry},
    },
    recovery::backup::{BackupValidator, Item},
    state::{format, stream::Chunk},
    storage::metadata::{BatchRow, LogMetadata, MetadataRow, StateHeader, StoredIdentity},
    transport::{
        frame::FrameDecoder,
        handshake::{Hello, HelloReply},
        wire::{self, RaftLaneRequest, SnapshotDescriptor},
    },
};
use bincode::{Decode, Encode};
use bytes::BytesMut;
use rollcall_presence::{HistoryEntry, KeyTable, Profile, UserRecord, codec};
use tokio_util::codec::Decoder as _;

/// Reads the decrypted bytes of a lane: its frames, and their bodies as requests, responses and handshakes.
pub fn peer_frame(bytes: &[u8]) {
    let (mut decoder, mut received) = (FrameDecoder::new(bytes.len()), BytesMut::from(bytes));
    while let Ok(Some(message)) = decoder.decode(&mut received) {
        peer_message(&message.body);
    }
    peer_message(bytes);
}

fn peer_message(body: &[u8]) {
    match RaftLaneRequest::decoded(body) {
        Ok(RaftLaneRequest::Control(request)) => control(&request),
        Ok(request) => assert!(RaftLaneRequest::decoded(&request.encoded()).is_ok()),
        Err(_) => {}
    }
    if let Ok(response) = wire::decode_response(body) {
        assert!(wire::decode_response(&wire::encode_response(response)).is_ok());
    }
    if let Ok(response) = wire::decode_snapshot_response(body) {
        assert!(wire::decode_snapshot_response(&wire::encode_snapshot_response(&response)).is_ok());
    }
    control(body);
    assert_round_trip::<Hello>(body);
    assert_round_trip::<HelloReply>(body);
}

/// Reads a control request or reply of every type.
fn control(body: &[u8]) {
    call::<Identify>(body);
    call::<Join>(body);
    call::<Heartbeat>(body);
    call::<Propose>(body);
    call::<Probe>(body);
    call::<PressureReport>(body);
    call::<Inquiry>(body);
    call::<SurveyRequest>(body);
}

fn call<C: Call<Reply: PartialEq> + PartialEq>(body: &[u8]) {
    if let Some(request) = C::decoded(body) {
        assert!(C::decoded(&request.encoded()) == Some(request));
    }
    assert_round_trip::<C::Reply>(body);
}

/// Reads a log entry, or a row that describes a store, both as it came and inside an envelope.
pub fn log_record(bytes: &[u8]) {
    let _ = open_entry(bytes);
    if let Ok(entry) = stored::decode_entry(bytes) {
        assert_eq!(stored::decode_entry(&stored::encode_entry(&entry)).ok(), Some(entry));
    }
    metadata_row::<StoredIdentity>(bytes);
    metadata_row::<BatchRow>(bytes);
    metadata_row::<crate::storage::lineage::Lineage>(bytes);
    metadata_row::<crate::storage::lineage::PeerRecords>(bytes);
    metadata_row::<LogMetadata>(bytes);
    metadata_row::<StateHeader>(bytes);
}

/// Reads the description of a snapshot, its chunks, and their rows.
pub fn snapshot_record(bytes: &[u8]) {
    if let Ok(of) = SnapshotDescriptor::decoded(bytes) {
        let again = SnapshotDescriptor::decoded(&of.encoded());
        assert_eq!(again.map(|again| again.meta.last_log_id).ok(), Some(of.meta.last_log_id));
    }
    for sealed in [bytes, &envelope::seal(ContentKind::SnapshotChunk, bytes)] {
        match Chunk::opened(sealed) {
            Ok(Chunk::Rows(rows)) => rows.iter().for_each(|(_, value)| row(value)),
            Ok(header) => assert_eq!(Chunk::opened(&header.sealed()).ok(), Some(header)),
            Err(_) => {}
        }
    }
    row(bytes);
}

/// Reads the items of a backup, both as they came and inside an envelope, from memory and as from a file.
pub fn backup_item(bytes: &[u8]) {
    for sealed in [bytes, &envelope::seal(ContentKind::Backup, bytes)] {
        let (mut rest, mut file, mut check) = (sealed, sealed, BackupValidator::default());
        while let Ok(Some((len, item))) = Item::split_off(rest) {
            assert!(len > 0 && Item::read(&mut file).is_ok_and(|read| read == Some((len, item.clone()))));
            assert!(Item::split_off(&item.sealed()).is_ok_and(|again| again.is_some_and(|(_, again)| again == item)));
            rest = &rest[len..];
            if check.push(len, &item).is_err() {
                break;
            }
        }
        let _ = check.finish();
    }
}

fn row(value: &[u8]) {
    let value = envelope::open(ContentKind::StateRow, value).unwrap_or(value);
    assert_round_trip::<UserRecord>(value);
    assert_round_trip::<HistoryEntry>(value);
    assert_round_trip::<KeyTable>(value);
    assert_round_trip::<Profile>(value);
    let [first, second] = [1, 2].map(|version| envelope::seal_row(version, |bytes| bytes.extend_from_slice(value)));
    if let Ok(entries) = format::history::open(&first) {
        assert_eq!(format::history::open(&format::history::seal(&entries)), Ok(entries));
    }
    let _ = format::list::ListRow::open(&[], &second).and_then(|row| row.entries());
    if let Ok((record, Some(tail))) = format::record::open(&second) {
        let _ = tail.entries(&record);
    }
}

fn metadata_row<T: MetadataRow + PartialEq>(bytes: &[u8]) {
    let _ = T::opened(bytes);
    if let Ok(row) = T::opened(&envelope::seal(T::KIND, bytes)) {
        assert!(T::opened(&row.sealed()).is_ok_and(|again| again == row));
    }
}

fn assert_round_trip<T: Encode + Decode<()> + PartialEq>(bytes: &[u8]) {
    if let Ok(value) = codec::decode::<T>(bytes) {
        assert!(codec::decode::<T>(&codec::encode(&value)).is_ok_and(|again| again == value));
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};
    use std::{fs, path::Path};

    type Read = fn(&[u8]);

    #[test]
    fn every_corpus_input_is_parsed_without_a_panic() {
        let targets: [(&str, Read); 4] = [
            ("peer_frame", super::peer_frame),
            ("log_record", super::log_record),
            ("snapshot_record", super::snapshot_record),
            ("backup_item", super::backup_item),
        ];
        for (name, read) in targets {
            let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../fuzz/inputs/{name}.txt"));
            let packed = fs::read_to_string(&file).unwrap();
            assert!(!packed.is_empty(), "{} is empty", file.display());
            for line in packed.lines() {
                read(&STANDARD.decode(line.rsplit_once(':').unwrap().1).unwrap());
            }
        }
    }
}
