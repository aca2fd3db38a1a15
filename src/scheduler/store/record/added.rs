//! Encodes a field that a later schema has added to a struct.

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder};

/// The byte before an added field.
const MARKER: u8 = 255;

/// Encodes nothing for the default value, so that the struct then has the bytes of the earlier
/// schemas. The next field must never begin with [`MARKER`]: it is a truth value, an option, an
/// enum or the tag of a snapshot's next entry.
pub(in crate::store) enum Added {}

impl Added {
    pub(in crate::store) fn encode<T: Codec + Default + PartialEq>(value: &T, out: &mut Encoder) {
        if *value != T::default() {
            out.u8(MARKER).put(value);
        }
    }

    pub(in crate::store) fn decode<T: Codec + Default + PartialEq>(
        input: &mut Decoder<'_>,
    ) -> Decoded<T> {
        if input.remaining() == 0 || input.clone().u8()? != MARKER {
            return Ok(T::default());
        }
        input.u8()?;
        let value: T = input.get()?;
        if value == T::default() { Err(DecodeError::Invalid("added field")) } else { Ok(value) }
    }
}
