//! Bytes from a disk or another node can be anything. They are decoded or rejected, and never cause a panic.

use crate::{step::any_history, world::World};
use proptest::{collection::vec, prelude::*};
use rollcall_presence::{
    CommandReply, Entry, HistoryEntry, KeyTable, Ledger, Profile, PublicPresence, UserRecord,
    codec::{self, CodecError},
};

/// Decodes `bytes` as each type. A decoded value must not take more bytes when it is encoded again.
fn decode_all(bytes: &[u8]) {
    fn decode<T: bincode::Encode + bincode::Decode<()>>(bytes: &[u8]) {
        if let Ok(value) = codec::decode::<T>(bytes) {
            assert!(codec::encode(&value).len() <= bytes.len());
        }
    }
    decode::<Entry>(bytes);
    decode::<UserRecord>(bytes);
    decode::<KeyTable>(bytes);
    decode::<Ledger>(bytes);
    decode::<HistoryEntry>(bytes);
    decode::<CommandReply>(bytes);
    decode::<Profile>(bytes);
    decode::<PublicPresence>(bytes);
}

proptest! {
    #[test]
    fn random_bytes_never_panic(bytes in vec(any::<u8>(), 0..400)) {
        decode_all(&bytes);
    }

    #[test]
    fn bytes_with_a_flipped_bit_or_a_missing_tail_never_panic(
        history in any_history(),
        at in any::<prop::sample::Index>(),
        bit in 0..8u8,
    ) {
        let mut world = World::new();
        for step in &history {
            world.act(step);
        }
        for stored in &world.users {
            for mut bytes in [codec::encode(&stored.record), codec::encode(&stored.keys)] {
                let at = at.index(bytes.len());
                bytes[at] ^= 1 << bit;
                decode_all(&bytes);
                let _ = codec::decode::<Option<UserRecord>>(&bytes);
                decode_all(&bytes[..at]);
            }
        }
    }
}

#[test]
fn a_hostile_length_is_rejected_without_allocating() {
    // A list that claims to have 2^56 entries.
    let claim = [0xfd, 0, 0, 0, 0, 0, 0, 0, 1];
    assert_eq!(codec::decode::<KeyTable>(&claim), Err(CodecError::Malformed));
    assert_eq!(codec::decode::<Vec<u8>>(&claim), Err(CodecError::Malformed));
}

#[test]
fn trailing_bytes_are_rejected() {
    let mut bytes = codec::encode(&Ledger::default());
    bytes.extend([0, 0]);
    assert_eq!(codec::decode::<Ledger>(&bytes), Err(CodecError::Trailing(2)));
}
