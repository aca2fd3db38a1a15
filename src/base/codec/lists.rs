//! Macros that generate a format from a list of fields. The syntax is described in [`super`].

/// Gives a struct with one unnamed field the format of that field. A function after the name
/// defines how `journal dump` prints the struct, if not like the field.
#[macro_export]
macro_rules! codec_newtype {
    ($name:ident) => {
        $crate::codec::newtype!($name, |value: &$name| $crate::codec::Codec::show(&value.0));
    };
    ($name:ident, $show:expr) => {
        impl $crate::codec::Codec for $name {
            fn encode(&self, out: &mut $crate::codec::Encoder) {
                out.put(&self.0);
            }

            fn decode(input: &mut $crate::codec::Decoder<'_>) -> $crate::codec::Decoded<Self> {
                input.get().map(Self)
            }

            fn show(&self) -> $crate::codec::Printed {
                ($show)(self)
            }
        }
    };
}

/// Defines the format of a struct. The syntax is described in [`super`].
#[macro_export]
macro_rules! codec_fields {
    ($name:ident {
        $($field:ident $(: $with:ident)? $(as $shown:tt)?),* $(,)? $(..$rest:expr)?
    } $(check $check:path)?) => {
        impl $crate::codec::Codec for $name {
            fn encode(&self, out: &mut $crate::codec::Encoder) {
                $(assert_eq!($check(self), Ok(()), "the decoder would refuse this value");)?
                let Self { $($field,)* .. } = self;
                $($crate::codec::field!(encode $field, out $(, $with)?);)*
            }

            fn decode(input: &mut $crate::codec::Decoder<'_>) -> $crate::codec::Decoded<Self> {
                let value = Self {
                    $($field: $crate::codec::field!(decode input $(, $with)?),)*
                    $(..$rest)?
                };
                $($check(&value).map_err($crate::codec::DecodeError::Invalid)?;)?
                Ok(value)
            }

            fn show(&self) -> $crate::codec::Printed {
                let Self { $($field,)* .. } = self;
                let all = [$($crate::codec::field!(show $field $(: $with)? $(as $shown)?)),*];
                $crate::codec::Printed::Fields(all.concat())
            }
        }
    };
}

/// Defines the format of an enum. The syntax is described in [`super`].
#[macro_export]
macro_rules! codec_variants {
    ($name:ident $what:literal {$(
        $variant:ident = $number:tt $($text:literal)?
            $(($($item:ident $(: $item_with:ident)? $(as $item_shown:tt)?),*))?
            $({$($field:ident $(: $with:ident)? $(as $shown:tt)?),*})?
    ),* $(,)?}) => {
        #[allow(dead_code, unreachable_pub, reason = "some enums are private or need less")]
        impl $name {
            /// The number that identifies the variant in the encoding.
            pub fn kind(&self) -> u8 {
                match self {
                    $(Self::$variant { .. } => $number,)*
                }
            }

            /// The name of the variant in the output; empty if it is never printed.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => concat!($($text)?),)*
                }
            }

            /// Encodes the fields without the number of the variant.
            pub fn encode_fields(&self, out: &mut $crate::codec::Encoder) {
                // Unused if no variant has fields.
                let _ = &out;
                match self {$(
                    Self::$variant $(($($item),*))? $({$($field),*})? => {
                        $($($crate::codec::field!(encode $item, out $(, $item_with)?);)*)?
                        $($($crate::codec::field!(encode $field, out $(, $with)?);)*)?
                    }
                )*}
            }

            /// Decodes the fields of the variant with the number `kind`.
            ///
            /// # Errors
            /// When there is no such variant, or the bytes are not valid for its fields.
            pub fn decode_fields(
                kind: u8,
                input: &mut $crate::codec::Decoder<'_>,
            ) -> $crate::codec::Decoded<Self> {
                // Unused if no variant has fields.
                let _ = &input;
                Ok(match kind {
                    $($number => {
                        $($(let $item = $crate::codec::field!(decode input $(, $item_with)?);)*)?
                        $($(let $field = $crate::codec::field!(decode input $(, $with)?);)*)?
                        Self::$variant $(($($item),*))? $({$($field),*})?
                    })*
                    _ => return Err($crate::codec::DecodeError::Invalid($what)),
                })
            }
        }

        impl $crate::codec::Codec for $name {
            fn encode(&self, out: &mut $crate::codec::Encoder) {
                out.u8(self.kind());
                self.encode_fields(out);
            }

            fn decode(input: &mut $crate::codec::Decoder<'_>) -> $crate::codec::Decoded<Self> {
                let kind = input.u8()?;
                Self::decode_fields(kind, input)
            }

            fn show(&self) -> $crate::codec::Printed {
                let all: Vec<Vec<(String, $crate::codec::Printed)>> = match self {$(
                    Self::$variant $(($($item),*))? $({$($field),*})? => vec![
                        $($($crate::codec::field!(show $item $(: $item_with)?
                            $(as $item_shown)?)),*)?
                        $($($crate::codec::field!(show $field $(: $with)? $(as $shown)?)),*)?
                    ],
                )*};
                if all.is_empty() {
                    $crate::codec::Printed::Text(self.name().to_owned())
                } else {
                    $crate::codec::Printed::Fields(all.concat())
                }
            }
        }
    };
}

/// Handles one field in the lists of [`fields`] and [`variants`].
#[macro_export]
macro_rules! codec_field {
    (encode $field:ident, $out:ident) => { $crate::codec::Codec::encode($field, $out) };
    (encode $field:ident, $out:ident, $with:ident) => { $with::encode($field, $out) };
    (decode $input:ident) => { $crate::codec::Codec::decode($input)? };
    (decode $input:ident, $with:ident) => { $with::decode($input)? };
    (show $field:ident) => {
        $crate::codec::field!(show $field as ($crate::codec::Codec::show($field)))
    };
    (show $field:ident : $with:ident) => { $crate::codec::field!(show $field as _) };
    (show $field:ident : $with:ident as $shown:tt) => {
        $crate::codec::field!(show $field as $shown)
    };
    (show $field:ident as _) => {{
        let _ = $field;
        Vec::new()
    }};
    (show $field:ident as ..) => {
        match $crate::codec::Codec::show($field) {
            $crate::codec::Printed::Fields(fields) => fields,
            _ => Vec::new(),
        }
    };
    (show $field:ident as ($shown:expr)) => { vec![(stringify!($field).to_owned(), $shown)] };
    (show $field:ident as $name:literal) => {
        vec![($name.to_owned(), $crate::codec::Codec::show($field))]
    };
}

#[doc(inline)]
pub use {
    codec_field as field, codec_fields as fields, codec_newtype as newtype,
    codec_variants as variants,
};
