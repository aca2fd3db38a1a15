//! Time zones for tests.
#![allow(clippy::unwrap_used, reason = "only tests use it")]

use super::Zone;

impl Zone {
    /// A zone with the current rules of Europe/Paris.
    pub fn paris() -> Self {
        Self::from_tzif("Europe/Paris", &tzif(&[], 3_600, "CET-1CEST,M3.5.0,M10.5.0/3")).unwrap()
    }
}

/// Creates a TZif file (RFC 9636, version 2). It has transitions to new offsets, the offset before
/// the first one, and a rule for the time after the last one, which may be empty.
pub(super) fn tzif(transitions: &[(i64, i64)], first: i64, rule: &str) -> Vec<u8> {
    let header = |times: usize, types: usize| {
        let mut bytes = b"TZif2".to_vec();
        bytes.extend([0; 15]);
        for count in [0, 0, 0, times, types, 4] {
            bytes.extend(u32::try_from(count).unwrap().to_be_bytes());
        }
        bytes
    };
    let local_type = |offset: i64| {
        let mut bytes = i32::try_from(offset).unwrap().to_be_bytes().to_vec();
        bytes.extend([0, 0]);
        bytes
    };
    let mut bytes = header(0, 1);
    bytes.extend(local_type(0));
    bytes.extend(b"XXX\0");
    bytes.extend(header(transitions.len(), transitions.len() + 1));
    bytes.extend(transitions.iter().flat_map(|(at, _)| at.to_be_bytes()));
    bytes.extend((1..).take(transitions.len()));
    bytes.extend(local_type(first));
    bytes.extend(transitions.iter().flat_map(|(_, offset)| local_type(*offset)));
    bytes.extend(b"XXX\0\n");
    bytes.extend(rule.as_bytes());
    bytes.push(b'\n');
    bytes
}
