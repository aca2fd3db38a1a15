//! The beginning of every file: magic bytes, a version and a checksum.
//!
//! Segments, the runs log, tail files and snapshots have the same header of 64 bytes,
//! little-endian. It contains a position in the journal: a snapshot ends there, and the first
//! record of a log file follows it.
//!
//! | at | bytes | field |
//! |---:|------:|-------|
//! |  0 | 8 | magic: `bwjournl`, `bwrunlog`, `bwtails\0` or `bwsnapsh` |
//! |  8 | 4 | version: [`FORMAT_VERSION`] |
//! | 12 | 4 | chain at the position |
//! | 16 | 8 | cluster id (0 in the runs log) |
//! | 24 | 8 | store id |
//! | 32 | 8 | index of the first record or, in a snapshot, of the last one |
//! | 40 | 8 | epoch at the position |
//! | 48 | 8 | 0 |
//! | 56 | 4 | flags of a snapshot, otherwise 0 |
//! | 60 | 4 | CRC-32 of bytes 0–59 |
//!
//! The places of magic, version and crc never change, so that an old program can report "newer"
//! instead of "damaged" for a later format.

use bellwether_base::codec::{Codec, Decoder, Encoder, fields};
use bellwether_base::ident::{ClusterId, Epoch, Index, StoreId};

use super::error::{Damage, OpenError};
use super::frame::{INDEX_MAX, LogPosition};
use super::storage::Storage;

/// The format version of all journal files.
const FORMAT_VERSION: u32 = 1;
/// Length of a header, in bytes.
pub(crate) const FILE_HEADER_BYTES: usize = 64;

/// What the first bytes of a file say about its type.
pub(crate) type Magic = [u8; 8];

/// The owner of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DirectoryOwner {
    /// The id of the cluster; 0 if the file does not belong to one.
    pub cluster: ClusterId,
    /// The id of the data directory.
    pub store: StoreId,
}

/// The fields of a header after the version.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FileHeader {
    chain: u32,
    pub(crate) owner: DirectoryOwner,
    index: Index,
    epoch: Epoch,
    zero: u64,
    pub(crate) flags: u32,
}

fields!(DirectoryOwner { cluster, store });
fields!(FileHeader { chain, owner, index, epoch, zero, flags });

impl FileHeader {
    /// The header of a snapshot that ends at `position`.
    pub(crate) fn of_snapshot(owner: DirectoryOwner, position: LogPosition, flags: u32) -> Self {
        let LogPosition { index, epoch, chain } = position;
        Self { chain, owner, index, epoch, zero: 0, flags }
    }

    /// The header of a log file whose first record follows `before`.
    pub(crate) fn of_log(owner: DirectoryOwner, before: LogPosition) -> Self {
        Self { index: before.next(), ..Self::of_snapshot(owner, before, 0) }
    }

    /// The position at which a snapshot ends.
    pub(crate) fn end_of_snapshot(&self) -> LogPosition {
        LogPosition { index: self.index, epoch: self.epoch, chain: self.chain }
    }

    /// The position that the first record of a log file follows.
    pub(crate) fn before_log(&self) -> LogPosition {
        LogPosition { index: Index(self.index.0 - 1), ..self.end_of_snapshot() }
    }

    /// Reads the header of `file`. The file must belong to `owner`, if that is given.
    ///
    /// # Errors
    /// When the header is damaged, written by a later version, or belongs to another owner.
    pub(crate) fn read(
        storage: &dyn Storage,
        file: &str,
        magic: Magic,
        owner: Option<DirectoryOwner>,
    ) -> Result<Self, OpenError> {
        let mut bytes = [0; FILE_HEADER_BYTES];
        let length = storage.read_at(file, 0, &mut bytes)?;
        let complete: &[u8] = if length == FILE_HEADER_BYTES { &bytes } else { &[] };
        let header: Self = unseal(file, complete, magic)?;
        if !(1..=INDEX_MAX + 1).contains(&header.index.0) {
            let what = "the index in its header is out of range";
            return Err(Damage { file: file.to_owned(), offset: 0, what }.into());
        }
        if owner.is_none_or(|owner| owner == header.owner) {
            Ok(header)
        } else {
            Err(OpenError::Foreign { file: file.to_owned() })
        }
    }
}

/// Encodes `content` between the magic bytes with the version and a checksum.
pub(crate) fn seal(magic: Magic, content: &impl Codec) -> Vec<u8> {
    let mut out = Encoder::new();
    out.raw(&magic).u32(FORMAT_VERSION).put(content);
    let mut bytes = out.into_bytes();
    let crc = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&crc.to_le_bytes());
    bytes
}

/// Decodes what [`seal`] has encoded for `file`.
///
/// # Errors
/// [`OpenError::Damaged`], or [`OpenError::Newer`]. The checksum is checked first, so that a
/// flipped bit is never reported as a later format.
pub(crate) fn unseal<T: Codec>(file: &str, bytes: &[u8], magic: Magic) -> Result<T, OpenError> {
    let damaged = |what| OpenError::from(Damage { file: file.to_owned(), offset: 0, what });
    let Some((body, crc)) = bytes.split_last_chunk() else {
        return Err(damaged("its header ends too early"));
    };
    if u32::from_le_bytes(*crc) != crc32fast::hash(body) {
        return Err(damaged("the checksum of its header is wrong"));
    }
    let mut input = Decoder::new(body);
    match input.get::<(Magic, u32)>() {
        Ok((found, FORMAT_VERSION)) if found == magic => {}
        Ok((found, version)) if found == magic && version > FORMAT_VERSION => {
            return Err(OpenError::Newer { file: file.to_owned(), version });
        }
        Ok(_) | Err(_) => return Err(damaged("it does not start like a file of this type")),
    }
    let content = input.get().and_then(|content| input.finish().map(|()| content));
    content.map_err(|_| damaged("its header is invalid"))
}
