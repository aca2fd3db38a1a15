//! Byte formats for the journal, the runs log, and the messages between processes.
//!
//! Each format is defined once, as a list of fields. The list generates the encoder, the decoder
//! and the output of `journal dump`:
//!
//! ```text
//! fields!(Retry { run, node, not_before });          // a struct, in the order of its bytes
//! variants!(Operation "operation" {                  // an enum; its name in error messages
//!     Kill = 0 "kill" (run),                         // one byte with the number, then the fields
//!     Unpause = 4 "unpause",
//! });
//! ```
//!
//! Each field may be followed by options:
//! - `note: Note` encodes it with the functions `encode` and `decode` of the type `Note`, if the
//!   default format of its type is not wanted. It is not printed unless `as` follows.
//! - `job as "job_id"` prints it under this name. `digest as _` does not print it. `ending as ..`
//!   prints its fields in place of itself. `tags as (shown(tags))` prints the result of the
//!   expression.
//!
//! A struct may end with `..Default::default()` for fields that are not encoded. After the list,
//! `check Claim::check` names a function that returns what is invalid about a value: the decoder
//! refuses such a value, and the encoder panics.
//!
//! Integers are little-endian and have a fixed width. Strings, byte strings and lists start with
//! their length as a `u32`, options with 0 or 1. [`Decoder`] accepts hostile input: it never reads
//! beyond its slice and never allocates more than the slice can fill. [`Decoder::finish`] refuses
//! trailing bytes.

mod lists;
mod values;

use std::fmt;

pub use lists::{field, fields, newtype, variants};
pub use values::SortedSet;

/// Encodes values into a buffer.
#[derive(Debug, Default)]
pub struct Encoder {
    bytes: Vec<u8>,
}

impl Encoder {
    /// An empty encoder.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty encoder with room for `bytes` bytes.
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    /// The encoded bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Returns the encoded bytes and empties the encoder.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    /// The number of encoded bytes.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether nothing has been encoded.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Writes one byte.
    pub fn u8(&mut self, value: u8) -> &mut Self {
        self.bytes.push(value);
        self
    }

    /// Writes one byte: 0 or 1.
    pub fn bool(&mut self, value: bool) -> &mut Self {
        self.u8(u8::from(value))
    }

    /// Writes two bytes.
    pub fn u16(&mut self, value: u16) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Writes four bytes.
    pub fn u32(&mut self, value: u32) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Writes eight bytes.
    pub fn u64(&mut self, value: u64) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Writes four bytes in two's complement.
    pub fn i32(&mut self, value: i32) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Writes eight bytes in two's complement.
    pub fn i64(&mut self, value: i64) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    /// Writes the length of `value` as a `u32`, then its bytes.
    ///
    /// # Panics
    /// When `value` is longer than 4 GiB. Every caller has a much lower limit.
    pub fn bytes(&mut self, value: &[u8]) -> &mut Self {
        assert!(u32::try_from(value.len()).is_ok(), "a field must be shorter than 4 GiB");
        self.u32(value.len() as u32);
        self.raw(value)
    }

    /// Writes the length of `value` as a `u32`, then its bytes in UTF-8.
    pub fn str(&mut self, value: &str) -> &mut Self {
        self.bytes(value.as_bytes())
    }

    /// Writes 1 and the value, which `write` encodes, or 0 if there is no value.
    pub fn option<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) -> &mut Self {
        self.bool(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
        self
    }

    /// Writes the number of values as a `u32`, then each value, which `write` encodes.
    ///
    /// # Panics
    /// When there are more than `u32::MAX` values.
    pub fn list<T>(
        &mut self,
        values: impl ExactSizeIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) -> &mut Self {
        assert!(u32::try_from(values.len()).is_ok(), "a list must have fewer than 2^32 values");
        self.u32(values.len() as u32);
        for value in values {
            write(self, value);
        }
        self
    }

    /// Writes `value` in the format of its type.
    pub fn put<T: Codec>(&mut self, value: &T) -> &mut Self {
        value.encode(self);
        self
    }

    /// Writes `bytes` without their length.
    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.bytes.extend_from_slice(bytes);
        self
    }
}

/// Why bytes could not be decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DecodeError {
    /// The bytes end inside a value.
    Short,
    /// Bytes are left after the last value.
    Trailing,
    /// A value is not allowed. The text names what it stands for.
    Invalid(&'static str),
    /// The bytes have this schema, which only a later version can read.
    Newer(u16),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Short => f.write_str("ends too early"),
            Self::Trailing => f.write_str("has bytes after its end"),
            Self::Invalid(what) => write!(f, "has an invalid {what}"),
            Self::Newer(schema) => {
                write!(f, "has schema {schema}, which a later version of bellwether reads")
            }
        }
    }
}

impl std::error::Error for DecodeError {}

/// Decodes values from a slice, in the order in which an [`Encoder`] wrote them.
#[derive(Clone, Debug)]
pub struct Decoder<'a> {
    rest: &'a [u8],
}

/// The result of decoding a value.
pub type Decoded<T> = Result<T, DecodeError>;

impl<'a> Decoder<'a> {
    /// A decoder at the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Decoder { rest: bytes }
    }

    /// Reads the next `count` bytes.
    ///
    /// # Errors
    /// [`DecodeError::Short`] when the bytes end too early, as in all methods below.
    pub fn raw(&mut self, count: usize) -> Decoded<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(DecodeError::Short)?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads the next `N` bytes.
    pub fn array<const N: usize>(&mut self) -> Decoded<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk::<N>().ok_or(DecodeError::Short)?;
        self.rest = rest;
        Ok(*taken)
    }

    /// Reads one byte.
    pub fn u8(&mut self) -> Decoded<u8> {
        Ok(self.array::<1>()?[0])
    }

    /// Reads one byte that must be 0 or 1.
    pub fn bool(&mut self) -> Decoded<bool> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::Invalid("truth value")),
        }
    }

    /// Reads two bytes.
    pub fn u16(&mut self) -> Decoded<u16> {
        self.array().map(u16::from_le_bytes)
    }

    /// Reads four bytes.
    pub fn u32(&mut self) -> Decoded<u32> {
        self.array().map(u32::from_le_bytes)
    }

    /// Reads eight bytes.
    pub fn u64(&mut self) -> Decoded<u64> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads four bytes in two's complement.
    pub fn i32(&mut self) -> Decoded<i32> {
        self.array().map(i32::from_le_bytes)
    }

    /// Reads eight bytes in two's complement.
    pub fn i64(&mut self) -> Decoded<i64> {
        self.array().map(i64::from_le_bytes)
    }

    /// Reads a length and that many bytes.
    pub fn bytes(&mut self) -> Decoded<&'a [u8]> {
        let length = self.u32()?;
        self.raw(length as usize)
    }

    /// Reads a length and that many bytes, which must be UTF-8.
    pub fn str(&mut self) -> Decoded<&'a str> {
        std::str::from_utf8(self.bytes()?).map_err(|_| DecodeError::Invalid("text"))
    }

    /// Reads a byte that is 0 or 1 and, after a 1, the value, which `read` decodes.
    pub fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Decoded<T>) -> Decoded<Option<T>> {
        if self.bool()? { read(self).map(Some) } else { Ok(None) }
    }

    /// Reads a number and that many values, which `read` decodes. Each value takes at least one
    /// byte, so a number that exceeds the remaining bytes is refused before memory is allocated.
    pub fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Decoded<T>) -> Decoded<Vec<T>> {
        let count = self.u32()? as usize;
        if count > self.rest.len() {
            return Err(DecodeError::Short);
        }
        (0..count).map(|_| read(self)).collect()
    }

    /// Reads a value in the format of its type.
    ///
    /// # Errors
    /// When the bytes are not a valid value of that type.
    pub fn get<T: Codec>(&mut self) -> Decoded<T> {
        T::decode(self)
    }

    /// The number of remaining bytes.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Finishes decoding.
    ///
    /// # Errors
    /// [`DecodeError::Trailing`] when bytes remain.
    pub fn finish(self) -> Decoded<()> {
        if self.rest.is_empty() { Ok(()) } else { Err(DecodeError::Trailing) }
    }
}

/// A type with a byte format. [`fields`] and [`variants`] implement it for structs and enums.
pub trait Codec: Sized {
    /// Appends the encoded value to `out`.
    fn encode(&self, out: &mut Encoder);

    /// Decodes a value that [`Codec::encode`] wrote.
    ///
    /// # Errors
    /// When the bytes end too early or are not a valid encoding.
    fn decode(input: &mut Decoder<'_>) -> Decoded<Self>;

    /// Encodes only this value.
    fn to_bytes(&self) -> Vec<u8> {
        let mut out = Encoder::new();
        self.encode(&mut out);
        out.into_bytes()
    }

    /// Decodes bytes that contain exactly one value.
    ///
    /// # Errors
    /// Those of [`Codec::decode`], and [`DecodeError::Trailing`].
    fn from_bytes(bytes: &[u8]) -> Decoded<Self> {
        let mut input = Decoder::new(bytes);
        let value = Self::decode(&mut input)?;
        input.finish()?;
        Ok(value)
    }

    /// The value as `journal dump` prints it; `null` for types that are never printed.
    fn show(&self) -> Printed {
        Printed::Null
    }

    /// Encodes `values` without their number.
    fn encode_all(values: &[Self], out: &mut Encoder) {
        for value in values {
            value.encode(out);
        }
    }

    /// Decodes `count` values. `count` must not exceed the number of remaining bytes.
    ///
    /// # Errors
    /// Those of [`Codec::decode`].
    fn decode_all(count: usize, input: &mut Decoder<'_>) -> Decoded<Vec<Self>> {
        (0..count).map(|_| Self::decode(input)).collect()
    }

    /// A list of values as `journal dump` prints it.
    fn show_all(values: &[Self]) -> Printed {
        Printed::List(values.iter().map(Self::show).collect())
    }
}

/// A value as `journal dump` prints it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Printed {
    /// `null`.
    Null,
    /// True or false.
    Bool(bool),
    /// An integer of any type.
    Number(i128),
    /// A text.
    Text(String),
    /// A time, in milliseconds since 1970.
    Time(i64),
    /// Bytes, which the reader of the output must interpret.
    Bytes(Vec<u8>),
    /// Values in order.
    List(Vec<Self>),
    /// Named values in order.
    Fields(Vec<(String, Self)>),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Vec<u8> {
        let mut out = Encoder::new();
        out.u8(7).bool(true).u16(300).u32(70_000).u64(u64::MAX).i32(-5).i64(i64::MIN);
        out.bytes(b"\0\xff").str("é").option(Some(9), |out, value| {
            out.u8(value);
        });
        out.list([1u16, 2].into_iter(), |out, value| {
            out.u16(value);
        });
        out.into_bytes()
    }

    fn read_sample(bytes: &[u8]) -> Decoded<()> {
        let mut input = Decoder::new(bytes);
        assert_eq!(input.u8()?, 7);
        assert!(input.bool()?);
        assert_eq!(input.u16()?, 300);
        assert_eq!(input.u32()?, 70_000);
        assert_eq!(input.u64()?, u64::MAX);
        assert_eq!(input.i32()?, -5);
        assert_eq!(input.i64()?, i64::MIN);
        assert_eq!(input.bytes()?, b"\0\xff");
        assert_eq!(input.str()?, "é");
        assert_eq!(input.option(Decoder::u8)?, Some(9));
        assert_eq!(input.list(Decoder::u16)?, [1, 2]);
        input.finish()
    }

    #[test]
    fn values_survive_encoding_and_truncated_ones_are_refused() {
        let bytes = sample();
        assert_eq!(read_sample(&bytes), Ok(()));
        for end in 0..bytes.len() {
            assert_eq!(read_sample(&bytes[..end]), Err(DecodeError::Short), "{end} bytes");
        }
        let longer = [bytes.as_slice(), &[0]].concat();
        assert_eq!(read_sample(&longer), Err(DecodeError::Trailing));
    }

    #[derive(Clone, PartialEq, Debug, Default)]
    struct Trip {
        from: String,
        stops: Vec<u16>,
        seats: u32,
        cargo: Option<Cargo>,
        notes: u8,
    }

    fields!(Trip {
        from as "start", stops, seats: Small as (Printed::Bool(*seats > 0)), cargo as ..,
        ..Self::default()
    } check Trip::check);

    impl Trip {
        fn check(&self) -> Result<(), &'static str> {
            if self.from.is_empty() { Err("start") } else { Ok(()) }
        }
    }

    #[derive(Clone, PartialEq, Debug)]
    enum Cargo {
        Mail,
        Crates(u8, Vec<u8>),
        Animals { count: u16 },
    }

    variants!(Cargo "cargo" {
        Mail = 0 "mail",
        Crates = 4 "crates" (crates as _, marks),
        Animals = 7 "animals" { count: Small },
    });

    /// Encodes numbers in one byte.
    enum Small {}

    impl Small {
        fn encode<T: Copy + Into<u32>>(value: &T, out: &mut Encoder) {
            out.u8((*value).into() as u8);
        }

        fn decode<T: From<u8>>(input: &mut Decoder<'_>) -> Decoded<T> {
            input.u8().map(T::from)
        }
    }

    fn trip(cargo: Option<Cargo>) -> Trip {
        Trip { from: "é".into(), stops: vec![1, 2], seats: 3, cargo, notes: 0 }
    }

    #[test]
    fn a_list_of_fields_defines_the_encoding_and_the_output() {
        let start = [2, 0, 0, 0, 0xc3, 0xa9, 2, 0, 0, 0, 1, 0, 2, 0, 3];
        let marks = ("marks".to_owned(), Printed::Bytes(vec![8]));
        for (cargo, bytes, shown) in [
            (None, &[0][..], None),
            (Some(Cargo::Mail), &[1, 0], None),
            (Some(Cargo::Crates(9, vec![8])), &[1, 4, 9, 1, 0, 0, 0, 8], Some(marks)),
            (Some(Cargo::Animals { count: 5 }), &[1, 7, 5], None),
        ] {
            let value = trip(cargo);
            let bytes = [&start, bytes].concat();
            assert_eq!(value.to_bytes(), bytes);
            assert_eq!(Trip::from_bytes(&bytes), Ok(value.clone()));
            for end in 0..bytes.len() {
                assert_eq!(Trip::from_bytes(&bytes[..end]), Err(DecodeError::Short), "{end}");
            }
            let stops = Printed::List(vec![Printed::Number(1), Printed::Number(2)]);
            let mut fields = vec![
                ("start".to_owned(), Printed::Text("é".into())),
                ("stops".to_owned(), stops),
                ("seats".to_owned(), Printed::Bool(true)),
            ];
            fields.extend(shown);
            assert_eq!(value.show(), Printed::Fields(fields));
        }
        assert_eq!((Cargo::Mail.kind(), Cargo::Mail.name()), (0, "mail"));
        assert_eq!(Cargo::Mail.show(), Printed::Text("mail".into()));
    }

    #[test]
    fn invalid_variants_and_failed_checks_are_refused() {
        assert_eq!(Cargo::from_bytes(&[1]), Err(DecodeError::Invalid("cargo")));
        assert_eq!(Trip::from_bytes(&[0; 10]), Err(DecodeError::Invalid("start")));
    }

    #[test]
    #[should_panic(expected = "the decoder would refuse this value")]
    fn encoding_an_invalid_value_panics() {
        Trip::default().to_bytes();
    }

    #[test]
    fn hostile_values_are_refused() {
        assert_eq!(Decoder::new(&[2]).bool(), Err(DecodeError::Invalid("truth value")));
        assert_eq!(Decoder::new(&[1, 0, 0, 0, 0xff]).str(), Err(DecodeError::Invalid("text")));
        let huge = [0xff, 0xff, 0xff, 0xff, 1, 2, 3];
        assert_eq!(Decoder::new(&huge).list(Decoder::u8), Err(DecodeError::Short));
        assert_eq!(Decoder::new(&huge).bytes(), Err(DecodeError::Short));
        for (list, is_set) in [([1, 2], true), ([2, 1], false), ([1, 1], false)] {
            let bytes = Vec::<u8>::from(list).to_bytes();
            assert_eq!(SortedSet::decode::<u8>(&mut Decoder::new(&bytes)).is_ok(), is_set);
        }
    }
}
