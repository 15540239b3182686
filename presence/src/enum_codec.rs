//! Encodes enums with explicit tags, so that one variant in memory can have several encodings.

/// Implements `Encode` and `Decode` for an enum from a table of `tag => pattern` rows.
///
/// A value is encoded by the first row that matches it, so list the tags of a variant oldest first. The tag is followed by the row's
/// variables, in the order in which they appear. Constants (`None`, literals and `Enum::Variant`) take no bytes, and decoding fills them
/// in. A tag without a row does not decode. The compiler checks that every value has a row.
///
/// For what a pattern cannot express, such as an empty list or the content of a box, add `encode(encoder) { arms }` and
/// `decode(decoder) { arms }` after the table. Their arms match the value and the `u32` tag, and take precedence over the rows.
#[macro_export]
macro_rules! enum_codec {
    (
        $name:ident { $($tag:literal => $variant:ident $(($($tuple:tt)*))? $({$($named:tt)*})?,)* }
        $(encode($encoder:ident) { $($encode:tt)* } decode($decoder:ident) { $($decode:tt)* })?
    ) => {
        impl ::bincode::Encode for $name {
            fn encode<E: ::bincode::enc::Encoder>(&self, out: &mut E) -> Result<(), ::bincode::error::EncodeError> {
                $(let $encoder = &mut *out;)?
                match self {
                    $($($encode)*)?
                    $(Self::$variant $(($($tuple)*))? $({$($named)*})? => {
                        <u32 as ::bincode::Encode>::encode(&$tag, out)?;
                        $crate::enum_codec!(@encode out $($($tuple)*)? $($($named)*)?);
                        Ok(())
                    })*
                }
            }
        }

        impl<C> ::bincode::Decode<C> for $name {
            #[deny(unreachable_patterns)]
            fn decode<D>(input: &mut D) -> Result<Self, ::bincode::error::DecodeError>
            where
                D: ::bincode::de::Decoder<Context = C>,
            {
                let tag = <u32 as ::bincode::Decode<C>>::decode(input)?;
                $(let $decoder = &mut *input;)?
                Ok(match tag {
                    $($($decode)*)?
                    $($tag => {
                        $crate::enum_codec!(@decode input $($($tuple)*)? $($($named)*)?);
                        Self::$variant $(($($tuple)*))? $({$($named)*})?
                    })*
                    _ => return Err(::bincode::error::DecodeError::Other("unknown tag")),
                })
            }
        }

        ::bincode::impl_borrow_decode!($name);
    };
    // The remaining rules walk through a pattern, and encode or decode each variable.
    (@$op:ident $io:ident) => {};
    (@$op:ident $io:ident , $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($rest)*); };
    (@$op:ident $io:ident None $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($rest)*); };
    (@$op:ident $io:ident $constant:literal $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($rest)*); };
    (@$op:ident $io:ident $field:ident : $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($rest)*); };
    (@$op:ident $io:ident $enum:ident :: $variant:ident $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($rest)*); };
    (@$op:ident $io:ident $($name:ident)? ($($inner:tt)*) $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($inner)*, $($rest)*); };
    (@$op:ident $io:ident $($name:ident)? {$($inner:tt)*} $($rest:tt)*) => { $crate::enum_codec!(@$op $io $($inner)*, $($rest)*); };
    (@encode $io:ident $variable:ident $($rest:tt)*) => {
        ::bincode::Encode::encode($variable, $io)?;
        $crate::enum_codec!(@encode $io $($rest)*);
    };
    (@decode $io:ident $variable:ident $($rest:tt)*) => {
        let $variable = ::bincode::Decode::decode($io)?;
        $crate::enum_codec!(@decode $io $($rest)*);
    };
}
