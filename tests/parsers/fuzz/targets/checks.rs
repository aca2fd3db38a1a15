//! Checks that several targets share.

use bellwether::codec::Codec;

/// A message for a terminal or a log is one line without control characters.
#[track_caller]
pub(crate) fn check_message(message: &str) {
    assert!(!message.is_empty());
    assert!(!message.contains(char::is_control), "{message:?}");
}

/// Decodes `bytes`. If that succeeds, they are the only encoding of the value.
#[track_caller]
pub(crate) fn decode_canonical<T: Codec>(bytes: &[u8]) -> Option<T> {
    let value = T::from_bytes(bytes).inspect_err(|error| check_message(&error.to_string())).ok()?;
    assert_eq!(value.to_bytes(), bytes);
    Some(value)
}

/// The bytes before and after the first `separator`. Without one, the second part is empty.
pub(crate) fn split_once(bytes: &[u8], separator: u8) -> (&[u8], &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == separator);
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

/// Calls `read` with several sizes of pieces for `bytes`, and returns its result, which must be the
/// same for all. One size depends on the content, so that a fuzzer reaches every split.
#[track_caller]
pub(crate) fn in_pieces<T: PartialEq + std::fmt::Debug>(
    bytes: &[u8],
    read: impl Fn(usize) -> T,
) -> T {
    let whole = read(bytes.len().max(1));
    let sum: usize = bytes.iter().copied().map(usize::from).sum();
    for size in [1, 7, 1 + sum % bytes.len().max(1)] {
        assert_eq!(read(size), whole, "in pieces of {size}");
    }
    whole
}
