//! The formats of standard library types.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use super::{Codec, DecodeError, Decoded, Decoder, Encoder, Printed};

macro_rules! integers {
    ($($name:ident)*) => {$(
        impl Codec for $name {
            fn encode(&self, out: &mut Encoder) {
                out.$name(*self);
            }

            fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
                input.$name()
            }

            fn show(&self) -> Printed {
                Printed::Number((*self).into())
            }
        }
    )*};
}
integers!(u16 u32 u64 i32 i64);

impl Codec for u8 {
    fn encode(&self, out: &mut Encoder) {
        out.u8(*self);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.u8()
    }

    fn show(&self) -> Printed {
        Printed::Number((*self).into())
    }

    fn encode_all(values: &[Self], out: &mut Encoder) {
        out.raw(values);
    }

    fn decode_all(count: usize, input: &mut Decoder<'_>) -> Decoded<Vec<Self>> {
        input.raw(count).map(<[Self]>::to_vec)
    }

    fn show_all(values: &[Self]) -> Printed {
        Printed::Bytes(values.to_vec())
    }
}

impl Codec for bool {
    fn encode(&self, out: &mut Encoder) {
        out.bool(*self);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.bool()
    }

    fn show(&self) -> Printed {
        Printed::Bool(*self)
    }
}

impl Codec for String {
    fn encode(&self, out: &mut Encoder) {
        out.str(self);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.str().map(str::to_owned)
    }

    fn show(&self) -> Printed {
        Printed::Text(self.clone())
    }
}

impl Codec for Rc<str> {
    fn encode(&self, out: &mut Encoder) {
        out.str(self);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.str().map(Self::from)
    }
}

impl Codec for Rc<[u8]> {
    fn encode(&self, out: &mut Encoder) {
        out.bytes(self);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.bytes().map(Self::from)
    }
}

/// Encoded in nanoseconds. A duration of more than 584 years is encoded as the maximum.
impl Codec for Duration {
    fn encode(&self, out: &mut Encoder) {
        out.u64(u64::try_from(self.as_nanos()).unwrap_or(u64::MAX));
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.u64().map(Self::from_nanos)
    }
}

impl<const N: usize> Codec for [u8; N] {
    fn encode(&self, out: &mut Encoder) {
        out.raw(self);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.array()
    }
}

impl<T: Codec> Codec for Option<T> {
    fn encode(&self, out: &mut Encoder) {
        out.option(self.as_ref(), |out, value| value.encode(out));
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.option(T::decode)
    }

    fn show(&self) -> Printed {
        match self {
            Some(value) => value.show(),
            None => Printed::Null,
        }
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn encode(&self, out: &mut Encoder) {
        assert!(u32::try_from(self.len()).is_ok(), "a list must have fewer than 2^32 values");
        out.u32(self.len() as u32);
        T::encode_all(self, out);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let count = input.u32()? as usize;
        // Each value takes at least one byte.
        if count > input.remaining() {
            return Err(DecodeError::Short);
        }
        T::decode_all(count, input)
    }

    fn show(&self) -> Printed {
        T::show_all(self)
    }
}

impl<T: Codec> Codec for VecDeque<T> {
    fn encode(&self, out: &mut Encoder) {
        out.list(self.iter(), |out, value| value.encode(out));
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.get::<Vec<T>>().map(Self::from)
    }
}

impl<T: Codec + Ord> Codec for BTreeSet<T> {
    fn encode(&self, out: &mut Encoder) {
        out.list(self.iter(), |out, value| value.encode(out));
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        input.get::<Vec<T>>().map(Self::from_iter)
    }
}

/// The format of a set in a message between nodes, which must have only one encoding.
pub enum SortedSet {}

impl SortedSet {
    /// Writes the elements in their order.
    pub fn encode<T: Codec + Ord>(set: &BTreeSet<T>, out: &mut Encoder) {
        set.encode(out);
    }

    /// Refuses any other order, and a repeated element.
    pub fn decode<T: Codec + Ord>(input: &mut Decoder<'_>) -> Decoded<BTreeSet<T>> {
        let list: Vec<T> = input.get()?;
        if !list.is_sorted_by(|first, second| first < second) {
            return Err(DecodeError::Invalid("order of a set"));
        }
        Ok(BTreeSet::from_iter(list))
    }
}

impl<T: Codec> Codec for Rc<T> {
    fn encode(&self, out: &mut Encoder) {
        T::encode(self, out);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        T::decode(input).map(Self::new)
    }
}

impl<T: Codec> Codec for Box<T> {
    fn encode(&self, out: &mut Encoder) {
        T::encode(self, out);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        T::decode(input).map(Self::new)
    }

    fn show(&self) -> Printed {
        T::show(self)
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.0).put(&self.1);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        Ok((input.get()?, input.get()?))
    }
}

impl<A: Codec, B: Codec, C: Codec> Codec for (A, B, C) {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.0).put(&self.1).put(&self.2);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        Ok((input.get()?, input.get()?, input.get()?))
    }
}
