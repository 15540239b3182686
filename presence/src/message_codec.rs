//! Encodes peer messages so that a later release can add fields to them.
//!
//! A struct or variant is its original fields, followed by a list of the added ones, each as its own byte string. The empty list takes one
//! byte. A reader skips the fields that it does not know, and takes the default for those that the writer did not know.

use crate::codec;
use alloc::vec::{self, Vec};
use bincode::{Decode, de::Decoder, error::DecodeError};

/// Implements `Encode` and `Decode` for a peer message, or for a type inside one. Stored types have their own formats.
///
/// List the fields in the order of their encoding. Never change that order, and never use a tag again. A later field goes after a `;`, and
/// its `Default` must mean what the message meant without it. A tuple variant gains a field by naming its fields, which keeps its bytes.
///
/// ```
/// struct Ping { sent_at: u64, zone: Option<String> }
/// rollcall_presence::message_codec!(Ping { sent_at; zone });
///
/// enum Reply { Pong { load: u8, is_draining: bool }, Moved(String), Busy }
/// rollcall_presence::message_codec!(enum Reply {
///     0 => Pong { load; is_draining },
///     1 => Moved(address),
///     3 => Busy,
/// });
/// ```
#[macro_export]
macro_rules! message_codec {
    ($name:ident { $($field:ident),* $(,)? $(; $($added:ident),+)? }) => {
        $crate::message_codec!(@impls $name, |value, encoder| {
            let Self { $($field,)* $($($added,)+)? } = value;
            $crate::message_codec!(@encode encoder [$($field)*] [$($($added)+)?])
        }, |decoder| {
            $crate::message_codec!(@decode decoder [$($field)*] [$($($added)+)?]);
            Ok(Self { $($field,)* $($($added,)+)? })
        });
    };
    (enum $name:ident {
        $($tag:literal => $variant:ident $(($($item:ident),+))? $({ $($field:ident),* $(; $($added:ident),+)? })?,)+
    }) => {
        $crate::message_codec!(@impls $name, |value, encoder| {
            match value {
                $(Self::$variant $(($($item),+))? $({ $($field,)* $($($added,)+)? })? => {
                    <u32 as ::bincode::Encode>::encode(&$tag, encoder)?;
                    $crate::message_codec!(@encode encoder [$($($item)+)? $($($field)*)?] [$($($($added)+)?)?])
                })+
            }
        }, |decoder| {
            #[deny(unreachable_patterns)]
            match <u32 as ::bincode::Decode<C>>::decode(decoder)? {
                $($tag => {
                    $crate::message_codec!(@decode decoder [$($($item)+)? $($($field)*)?] [$($($($added)+)?)?]);
                    Ok(Self::$variant $(($($item),+))? $({ $($field,)* $($($added,)+)? })?)
                })+
                _ => Err(::bincode::error::DecodeError::Other("unknown tag")),
            }
        });
    };
    (@impls $name:ident, |$value:ident, $encoder:ident| $encode:block, |$decoder:ident| $decode:block) => {
        impl ::bincode::Encode for $name {
            fn encode<E: ::bincode::enc::Encoder>(&self, $encoder: &mut E) -> Result<(), ::bincode::error::EncodeError> {
                let $value = self;
                $encode
            }
        }

        impl<C> ::bincode::Decode<C> for $name {
            fn decode<D>($decoder: &mut D) -> Result<Self, ::bincode::error::DecodeError>
            where
                D: ::bincode::de::Decoder<Context = C>,
            $decode
        }

        ::bincode::impl_borrow_decode!($name);
    };
    (@encode $encoder:ident [$($field:ident)*] [$($added:ident)*]) => {{
        $(::bincode::Encode::encode($field, $encoder)?;)*
        let added: &[&[u8]] = &[$(&$crate::codec::encode($added)),*];
        ::bincode::Encode::encode(added, $encoder)
    }};
    (@decode $decoder:ident [$($field:ident)*] [$($added:ident)*]) => {
        $(let $field = ::bincode::Decode::decode($decoder)?;)*
        let _added = &mut $crate::message_codec::AddedFields::read($decoder)?;
        $(let $added = _added.next_or_default()?;)*
    };
}

/// The added fields of a received struct or variant, for [`message_codec!`](crate::message_codec!).
#[doc(hidden)]
pub struct AddedFields(vec::IntoIter<Vec<u8>>);

impl AddedFields {
    pub fn read<D: Decoder>(decoder: &mut D) -> Result<Self, DecodeError> {
        Vec::decode(decoder).map(|fields| Self(fields.into_iter()))
    }

    pub fn next_or_default<T: Decode<()> + Default>(&mut self) -> Result<T, DecodeError> {
        let Some(bytes) = self.0.next() else { return Ok(T::default()) };
        codec::decode(&bytes).map_err(|_| DecodeError::Other("malformed added field"))
    }
}

#[cfg(test)]
mod tests {
    use crate::codec::{CodecError, decode, encode};
    use alloc::{string::String, vec, vec::Vec};

    #[derive(Debug, PartialEq)]
    struct Old {
        id: u8,
    }
    message_codec!(Old { id });

    #[derive(Debug, PartialEq)]
    struct New {
        id: u8,
        zone: Option<String>,
        load: u8,
    }
    message_codec!(New { id; zone, load });

    #[derive(Debug, PartialEq)]
    enum OldRequest {
        Read(Vec<Old>),
        Stop,
    }
    message_codec!(enum OldRequest {
        0 => Read(items),
        2 => Stop,
    });

    #[derive(Debug, PartialEq)]
    enum NewRequest {
        Read { items: Vec<New>, limit: u8 },
        Stop { is_forced: bool },
    }
    message_codec!(enum NewRequest {
        0 => Read { items; limit },
        2 => Stop { ; is_forced },
    });

    #[test]
    fn the_encoding_is_pinned() {
        assert_eq!(encode(&OldRequest::Read(vec![Old { id: 7 }])), [0, 1, 7, 0, 0]);
        assert_eq!(encode(&New { id: 7, zone: Some("z".into()), load: 9 }), [7, 2, 3, 1, 1, b'z', 1, 9]);
    }

    #[test]
    fn an_older_reader_skips_added_fields_at_every_level() {
        let items = vec![New { id: 1, zone: Some("z".into()), load: 9 }, New { id: 2, zone: None, load: 0 }];
        let request = NewRequest::Read { items, limit: 5 };
        assert_eq!(decode(&encode(&request)), Ok(OldRequest::Read(vec![Old { id: 1 }, Old { id: 2 }])));
        assert_eq!(decode(&encode(&NewRequest::Stop { is_forced: true })), Ok(OldRequest::Stop));
        assert_eq!(decode(&encode(&request)), Ok(request));
    }

    #[test]
    fn a_newer_reader_takes_the_default_of_added_fields() {
        let expected = NewRequest::Read { items: vec![New { id: 1, zone: None, load: 0 }], limit: 0 };
        assert_eq!(decode(&encode(&OldRequest::Read(vec![Old { id: 1 }]))), Ok(expected));
        assert_eq!(decode(&encode(&OldRequest::Stop)), Ok(NewRequest::Stop { is_forced: false }));
    }

    #[test]
    fn an_unknown_tag_and_a_malformed_added_field_are_rejected() {
        assert_eq!(decode::<NewRequest>(&[1, 0]), Err(CodecError::Malformed));
        assert_eq!(decode::<NewRequest>(&[2, 1, 1, 7]), Err(CodecError::Malformed), "7 is not a bool");
    }
}
