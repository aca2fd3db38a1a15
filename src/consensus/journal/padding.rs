//! The padding of a log file: zeros from its last record to the end of that block.
//!
//! A write into the padding leaves the length of the file as it is. Its sync then overwrites one
//! block, and the file system need not commit its own journal.

use bellwether_base::fault::{InjectedFault, is_injected};

use super::storage::{Storage, Stored};

/// The size of a block, in bytes.
pub(crate) const BLOCK_BYTES: u64 = 4_096;

/// The length of a padded file whose records end at the offset `end`.
pub(crate) fn padded_length(end: u64) -> u64 {
    end.next_multiple_of(BLOCK_BYTES)
}

/// Whether `rest`, the bytes of a file from `offset` to its end, is padding. It may be empty. One
/// block of a longer rest is enough to tell.
pub(crate) fn is_padding(offset: u64, rest: &[u8]) -> bool {
    let ends_in_block = offset + rest.len() as u64 <= padded_length(offset);
    let is_zeros = rest.iter().all(|&byte| byte == 0);
    (ends_in_block || is_injected(InjectedFault::AnyZerosArePadding))
        && (is_zeros || is_injected(InjectedFault::RestOfBlockIsPadding))
}

/// Writes `records` at `offset`, the end of the earlier ones, with one call. Pads the file if they
/// pass its end.
pub(crate) fn write_padded(
    storage: &mut dyn Storage,
    file: &str,
    offset: u64,
    mut records: Vec<u8>,
) -> Stored<()> {
    // The lookup by name also notices a file that was deleted.
    let length = storage.length(file).map_err(|error| error.of_expected_file("write", file))?;
    let end = offset + records.len() as u64;
    if end > length {
        records.resize((padded_length(end) - offset) as usize, 0);
    }
    storage.write_at(file, offset, &records)
}
