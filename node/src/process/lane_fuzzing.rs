//! The entry point of the fuzz target `presence_lane`. A test runs it over the stored inputs.

use super::lane::visit_types;
use crate::wire::{
    message::decode_message,
    peer::{TypeVisitor, decode_reply},
};
use bincode::{Decode, Encode};
use rollcall_presence::codec::{decode, encode};
use std::fmt::Debug;

/// Decodes untrusted bytes as each type of request, reply and message. Nothing may panic, and everything that decodes must survive
/// encoding unchanged.
pub fn read_any(bytes: &[u8]) {
    let _ = decode_message(bytes);
    visit_types(&mut RoundTrip(bytes));
}

struct RoundTrip<'a>(&'a [u8]);

impl TypeVisitor for RoundTrip<'_> {
    fn visit<T: Encode + Decode<()> + Debug>(&mut self, label: &'static str) {
        // A reply is decoded like any value, except that more may follow it.
        if let Some(value) = decode_reply::<T>(self.0) {
            let again = decode::<T>(&encode(&value)).map(|again| format!("{again:?}"));
            assert_eq!(again, Ok(format!("{value:?}")), "{label}");
        }
    }
}
