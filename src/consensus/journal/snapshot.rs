//! The snapshot file: chunks of opaque bytes that replace all records up to an index.
//!
//! | at | bytes | field |
//! |---:|------:|-------|
//! |  0 | 64 | [`super::header`]; flag 1: sent by the leader, may replace a log without a match |
//! | 64 | … | chunks: crc (4), length (4, from 1 to [`CHUNK_MAX_BYTES`]), bytes |
//! | end | 56 | trailer: crc (4), 0 (4), number and total length of chunks (8, 8), digest (32) |
//!
//! The digest is the SHA-256 of the contents of all chunks in order.
//!
//! Each crc is the CRC-32 of the whole file up to the end of its own chunk, without any crc. The
//! crc of the trailer therefore covers everything. A new snapshot is written step by step next to
//! the old one, synced, read back and verified before it gets the final name.

use std::fmt;

use ring::digest::{Context, SHA256};

use bellwether_base::codec::{Decoder, Encoder};
use bellwether_base::ident::{DIGEST_BYTES, Digest};

use super::error::{Damage, OpenError};
use super::frame::LogPosition;
use super::header::{DirectoryOwner, FILE_HEADER_BYTES, FileHeader, Magic, seal};
use super::storage::{Storage, Stored, remove_if_there};

/// Maximum length of a chunk, in bytes. One step also writes or verifies at most this much.
pub const CHUNK_MAX_BYTES: usize = 704 * 1024;

/// The name of the snapshot.
pub const SNAPSHOT_FILE: &str = "snapshot";
/// The temporary name of a new snapshot.
pub(crate) const SNAPSHOT_BESIDE: &str = "snapshot.tmp";

const MAGIC: Magic = *b"bwsnapsh";
const FLAG_PEER: u32 = 1;
const CHUNK_HEADER_BYTES: usize = 8;
const TRAILER_BYTES: usize = 24 + DIGEST_BYTES;
/// A new snapshot is synced each time after this many bytes. An append must wait for such a sync,
/// so it must be short.
const SYNC_EVERY_BYTES: u64 = 1024 * 1024;

/// The range and the origin of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotMeta {
    /// The position after the last record that the snapshot includes.
    pub position: LogPosition,
    /// The origin of the snapshot.
    pub origin: SnapshotOrigin,
}

/// The origin of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotOrigin {
    /// This node made it from its own journal, so the records must match it.
    Own,
    /// The leader sent it. It replaces the log if no record of the log matches it.
    Peer,
}

/// A complete snapshot under its final name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InstalledSnapshot {
    pub(crate) meta: SnapshotMeta,
    /// The length of the file.
    pub(crate) bytes: u64,
    /// The SHA-256 of the contents of all chunks.
    pub(crate) digest: Digest,
}

/// A snapshot that is being written. It can't be used after an error.
pub(crate) struct SnapshotWriter {
    meta: SnapshotMeta,
    owner: DirectoryOwner,
    crc: u32,
    length: u64,
    synced: u64,
    chunks: u64,
    payload: u64,
    hasher: Context,
    verify: Option<SnapshotReader>,
}

impl fmt::Debug for SnapshotWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotWriter of {:?}", self.meta)
    }
}

impl SnapshotWriter {
    /// Starts a new snapshot next to the current one.
    pub(crate) fn begin(
        storage: &mut dyn Storage,
        owner: DirectoryOwner,
        meta: SnapshotMeta,
    ) -> Stored<Self> {
        remove_if_there(storage, SNAPSHOT_BESIDE)?;
        storage.create_new(SNAPSHOT_BESIDE)?;
        let flags = if meta.origin == SnapshotOrigin::Peer { FLAG_PEER } else { 0 };
        let header = seal(MAGIC, &FileHeader::of_snapshot(owner, meta.position, flags));
        storage.append(SNAPSHOT_BESIDE, &header)?;
        Ok(Self {
            meta,
            owner,
            crc: header_crc(&header),
            length: header.len() as u64,
            synced: 0,
            chunks: 0,
            payload: 0,
            hasher: Context::new(&SHA256),
            verify: None,
        })
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        self.meta
    }

    /// The snapshot, if [`Self::finish_step`] has verified it.
    pub(crate) fn verified(&self) -> Option<InstalledSnapshot> {
        self.verify.as_ref()?.installed()
    }

    /// Writes one chunk.
    ///
    /// # Panics
    /// When it is empty or longer than [`CHUNK_MAX_BYTES`], or follows the end.
    pub(crate) fn chunk(&mut self, storage: &mut dyn Storage, bytes: &[u8]) -> Stored<()> {
        assert!((1..=CHUNK_MAX_BYTES).contains(&bytes.len()), "a chunk of {} bytes", bytes.len());
        assert!(self.verify.is_none(), "a chunk after the end");
        self.chunks += 1;
        self.payload += bytes.len() as u64;
        self.hasher.update(bytes);
        let mut body = Encoder::new();
        body.bytes(bytes);
        self.put(storage, body)?;
        if self.length - self.synced >= SYNC_EVERY_BYTES {
            storage.sync_data(SNAPSHOT_BESIDE)?;
            self.synced = self.length;
        }
        Ok(())
    }

    /// Does the next step to finish the snapshot. The first step writes the trailer and syncs the
    /// file. Each later step reads back and verifies about [`CHUNK_MAX_BYTES`]. Returns true when
    /// the whole file is verified.
    pub(crate) fn finish_step(&mut self, storage: &mut dyn Storage) -> Result<bool, OpenError> {
        let Some(reader) = &mut self.verify else {
            let digest = self.hasher.clone().finish();
            let mut body = Encoder::new();
            body.u32(0).u64(self.chunks).u64(self.payload).raw(digest.as_ref());
            self.put(storage, body)?;
            storage.sync_data(SNAPSHOT_BESIDE)?;
            self.verify = Some(SnapshotReader::open(storage, SNAPSHOT_BESIDE, self.owner)?);
            return Ok(false);
        };
        let start = reader.offset;
        while reader.offset - start < CHUNK_MAX_BYTES as u64 {
            if reader.next_chunk(storage)?.is_none() {
                return if reader.crc == self.crc && reader.meta == self.meta {
                    Ok(true)
                } else {
                    Err(reader.damage("it differs from what was written"))
                };
            }
        }
        Ok(false)
    }

    fn put(&mut self, storage: &mut dyn Storage, body: Encoder) -> Stored<()> {
        let body = body.into_bytes();
        self.crc = continued(self.crc, &body);
        let frame = [&self.crc.to_le_bytes(), body.as_slice()].concat();
        storage.append(SNAPSHOT_BESIDE, &frame)?;
        self.length += frame.len() as u64;
        Ok(())
    }
}

/// Reads a snapshot chunk by chunk and verifies each chunk. Holds at most one chunk in memory.
#[derive(Debug)]
pub struct SnapshotReader {
    file: &'static str,
    meta: SnapshotMeta,
    offset: u64,
    crc: u32,
    chunks: u64,
    payload: u64,
    /// The digest in the trailer, when that has been verified.
    digest: Option<Digest>,
    buffer: Vec<u8>,
}

impl SnapshotReader {
    /// Opens `file` and reads its header. The file must belong to `owner`.
    ///
    /// # Errors
    /// An [`OpenError`], as for [`Self::next_chunk`].
    pub(crate) fn open(
        storage: &dyn Storage,
        file: &'static str,
        owner: DirectoryOwner,
    ) -> Result<Self, OpenError> {
        let header = FileHeader::read(storage, file, MAGIC, Some(owner))?;
        let origin = match header.flags {
            0 => SnapshotOrigin::Own,
            FLAG_PEER => SnapshotOrigin::Peer,
            _ => {
                let what = "its flags are unknown";
                return Err(Damage { file: file.to_owned(), offset: 56, what }.into());
            }
        };
        Ok(Self {
            file,
            meta: SnapshotMeta { position: header.end_of_snapshot(), origin },
            offset: FILE_HEADER_BYTES as u64,
            crc: header_crc(&seal(MAGIC, &header)),
            chunks: 0,
            payload: 0,
            digest: None,
            buffer: Vec::new(),
        })
    }

    /// The range and the origin of the snapshot.
    pub fn meta(&self) -> SnapshotMeta {
        self.meta
    }

    /// The offset of the next chunk, in bytes.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// The snapshot, when all of it has been read.
    pub(crate) fn installed(&self) -> Option<InstalledSnapshot> {
        self.digest.map(|digest| InstalledSnapshot { meta: self.meta, bytes: self.offset, digest })
    }

    /// Reads the next chunk; `None` after the last one, when the trailer has been verified too. If
    /// a new snapshot has replaced the file in the meantime, this returns an error about damage. To
    /// detect that, compare [`super::Journal::snapshot`] with [`Self::meta`], and start again.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] with the offset, or [`OpenError::Storage`]. The chunks that were
    /// returned before must then be discarded.
    pub fn next_chunk(&mut self, storage: &dyn Storage) -> Result<Option<&[u8]>, OpenError> {
        if self.digest.is_some() {
            return Ok(None);
        }
        let mut head = [0; CHUNK_HEADER_BYTES];
        let read = storage.read_at(self.file, self.offset, &mut head)?;
        let Ok((crc, length)) = Decoder::new(&head[..read]).get::<(u32, u32)>() else {
            return Err(self.damage("it ends inside a chunk"));
        };
        let body_bytes = match length as usize {
            0 => TRAILER_BYTES - CHUNK_HEADER_BYTES,
            bytes if bytes <= CHUNK_MAX_BYTES => bytes,
            _ => return Err(self.damage("a chunk exceeds the maximum length")),
        };
        self.buffer.resize(body_bytes, 0);
        let body_at = self.offset + CHUNK_HEADER_BYTES as u64;
        if storage.read_at(self.file, body_at, &mut self.buffer)? < body_bytes {
            return Err(self.damage("it ends inside a chunk"));
        }
        let sum = continued(continued(self.crc, &head[4..]), &self.buffer);
        if sum != crc {
            return Err(self.damage("the checksum of a chunk is wrong"));
        }
        self.crc = sum;
        if length == 0 {
            return self.end(storage).map(|()| None);
        }
        self.offset = body_at + body_bytes as u64;
        self.chunks += 1;
        self.payload += u64::from(length);
        Ok(Some(&self.buffer))
    }

    /// Checks the trailer, which is in the buffer.
    fn end(&mut self, storage: &dyn Storage) -> Result<(), OpenError> {
        let digest = match Decoder::new(&self.buffer).get() {
            Ok((chunks, payload, digest)) if (chunks, payload) == (self.chunks, self.payload) => {
                digest
            }
            _ => return Err(self.damage("chunks are missing before its end")),
        };
        self.offset += TRAILER_BYTES as u64;
        if self.offset != storage.length(self.file)? {
            return Err(self.damage("bytes follow its end"));
        }
        self.digest = Some(digest);
        Ok(())
    }

    fn damage(&self, what: &'static str) -> OpenError {
        Damage { file: self.file.to_owned(), offset: self.offset, what }.into()
    }
}

/// The crc of a header without its own crc.
fn header_crc(header: &[u8]) -> u32 {
    crc32fast::hash(header.get(..FILE_HEADER_BYTES - 4).unwrap_or_default())
}

fn continued(crc: u32, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(crc);
    hasher.update(bytes);
    hasher.finalize()
}
