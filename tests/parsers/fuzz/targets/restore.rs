//! The body of a restore: a backup or a JSON array, by itself or as the file of a form.

use super::checks::{check_message, in_pieces};
use bellwether::api::{ApiError, ObjectReader, ReadStep};
use serde_json::{Map, Value};

type Object = Map<String, Value>;

/// The objects, their positions and the error do not depend on how the body is split. An array is
/// accepted only if it is JSON, and accepted objects are read again from an array.
pub(crate) fn restore_read(bytes: &[u8]) {
    let form = bytes.starts_with(b"--").then_some("multipart/form-data; boundary=b");
    let (placed, error) = in_pieces(bytes, |size| read(form, bytes, size));
    if let Some(error) = error {
        let lines = 1 + bytes.iter().filter(|byte| **byte == b'\n').count();
        assert!(error.line.is_none_or(|line| (1..=lines).contains(&line)), "{error:?}");
        return check_message(&error.message);
    }
    let objects: Vec<Object> = placed.into_iter().map(|(_, object)| object).collect();
    // An array is one level deeper than its objects, and may exceed the limit of serde_json.
    if bytes.starts_with(b"[") {
        match serde_json::from_slice::<Vec<Object>>(bytes) {
            Ok(expected) => assert_eq!(objects, expected),
            Err(error) => assert!(error.to_string().starts_with("recursion limit"), "{error}"),
        }
    }
    let array = serde_json::to_vec(&objects).expect("JSON");
    let (again, error) = read(None, &array, array.len());
    // The values are not compared: a floating-point number may be rounded differently.
    assert_eq!((again.len(), error), (objects.len(), None));
}

/// Drives the reader as a restore does: a backup starts with `format` and needs a line with `end`.
fn read(
    form: Option<&str>,
    bytes: &[u8],
    size: usize,
) -> (Vec<(String, Object)>, Option<ApiError>) {
    let mut reader = ObjectReader::new(form);
    let mut objects = Vec::new();
    let mut pieces = bytes.chunks(size).peekable();
    let mut is_fed = false;
    loop {
        match reader.next() {
            Ok(ReadStep::Item((place, object))) => {
                match (reader.is_array(), objects.is_empty()) {
                    (false, true) if !object.contains_key("format") => reader.may_end(),
                    (false, false) if object.contains_key("end") => reader.expect_end(),
                    _ => {}
                }
                objects.push((place.to_string(), object));
            }
            Ok(ReadStep::NeedsMore) => {
                assert!(!is_fed, "the reader waits after the last piece");
                let piece = pieces.next().unwrap_or_default();
                is_fed = pieces.peek().is_none();
                reader.feed(piece, is_fed);
            }
            Ok(ReadStep::Done) => {
                assert!(is_fed, "the reader is done before the last piece");
                return (objects, None);
            }
            Err(error) => return (objects, Some(error)),
        }
    }
}
