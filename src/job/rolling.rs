//! The key `rolling` of a job.

use super::SpecReader;

/// On how many nodes at a time the definition with the canonical form `stored` runs; `None` if it
/// does not roll.
pub fn of(stored: &[u8]) -> Option<usize> {
    // Few jobs roll, and this search is much faster than reading all keys.
    if !std::str::from_utf8(stored).ok()?.contains(",\"rolling\":") {
        return None;
    }
    match SpecReader::new(stored).rolling().get() {
        0 => None,
        nodes => usize::try_from(nodes).ok(),
    }
}
