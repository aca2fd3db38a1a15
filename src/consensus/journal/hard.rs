//! The hard state of a node: its identity, its last starts, and its latest vote. It must survive
//! every crash.
//!
//! The file `hard` has two blocks of 4 KiB. Each starts with one copy of the state, which is small
//! enough for one disk sector. Generation g is written to block g mod 2, so an interrupted write
//! leaves the previous copy intact; the valid copy with the higher generation counts. Each copy has
//! 88 bytes, little-endian: magic `bwhardst` (8), version (4), node id (4), cluster id (8), store
//! id (8), the last starts ([`Lineage`], 28), promised epoch (8), node it was promised to (4, 0 for
//! none), zero (4), generation (8), CRC-32 of all bytes before it (4). The node must not send
//! anything that depends on a [`Hard`] before [`HardFile::store`] has returned.

use bellwether_base::codec::fields;
use bellwether_base::ident::{ClusterId, Epoch, Lineage, NodeId, StoreId, node_or_zero};

use super::error::{Damage, OpenError, Poison, WriteError};
use super::header::{DirectoryOwner, Magic, seal, unseal};
use super::storage::{Storage, StorageError, Stored, remove_if_there, replace};

/// The name of the file.
pub const HARD_FILE: &str = "hard";

const HARD_BESIDE: &str = "hard.tmp";
const MAGIC: Magic = *b"bwhardst";
const BLOCK_BYTES: u64 = 4096;
const COPY_BYTES: usize = 88;
const GENERATION_MAX: u64 = 1 << 62;

/// The hard state of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hard {
    /// The id of the cluster; 0 before it is known.
    pub cluster: ClusterId,
    /// The id of this data directory.
    pub store: StoreId,
    /// The id of this node.
    pub node: NodeId,
    /// The last starts of this data directory, including the newest.
    pub starts: Lineage,
    /// The highest epoch that this node has promised to follow.
    pub promised_epoch: Epoch,
    /// The node that has this node's vote in that epoch.
    pub promised_to: Option<NodeId>,
}

fields!(Hard { node, cluster, store, starts, promised_epoch, promised_to: node_or_zero });

impl Hard {
    /// The owner of the other files in the directory.
    pub fn owner(&self) -> DirectoryOwner {
        DirectoryOwner { cluster: self.cluster, store: self.store }
    }
}

/// The file `hard`, open for writing.
#[derive(Debug)]
pub struct HardFile {
    generation: u64,
    poison: Poison,
}

/// The newest valid copy of the hard state.
#[derive(Clone, Copy, Debug)]
pub struct HardCopy {
    generation: u64,
    /// The hard state.
    pub hard: Hard,
    /// Whether the other copy was unreadable. Most likely its write was interrupted. But if it was
    /// the newer copy and was damaged later, the node has forgotten a vote that it has sent.
    pub other_copy_bad: bool,
}

impl HardFile {
    /// Creates the file with `hard` in both copies.
    ///
    /// # Errors
    /// [`OpenError::Exists`] when the file exists, else [`OpenError::Storage`].
    pub fn create(storage: &mut dyn Storage, hard: &Hard) -> Result<Self, OpenError> {
        match storage.length(HARD_FILE) {
            Err(StorageError::NotFound) => {}
            Ok(_) => return Err(OpenError::Exists { file: HARD_FILE.to_owned() }),
            Err(error) => return Err(error.into()),
        }
        Ok(Self::write_anew(storage, hard, 0)?)
    }

    /// Reads the newest valid copy, makes it durable, and opens the file for writing; `None` when
    /// the file does not exist.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] when no copy is valid, [`OpenError::Newer`] when a later version of
    /// the program wrote one of them, or [`OpenError::Storage`].
    pub fn load(storage: &mut dyn Storage) -> Result<Option<(Self, HardCopy)>, OpenError> {
        remove_if_there(storage, HARD_BESIDE)?;
        let Some(copy) = Self::read(storage)? else { return Ok(None) };
        // The newest copy may exist only in the page cache, and the next write overwrites the other
        // copy. A crash during that write would lose both, so both are written again first.
        let file = match Self::write_anew(storage, &copy.hard, copy.generation) {
            Err(StorageError::NoSpace) => Self::overwrite(storage, &copy)?,
            written => written?,
        };
        Ok(Some((file, copy)))
    }

    /// Writes both copies again in their places, the newest first. This needs no free space.
    fn overwrite(storage: &mut dyn Storage, copy: &HardCopy) -> Stored<Self> {
        remove_if_there(storage, HARD_BESIDE)?;
        let generation = copy.generation + 1;
        write_copy(storage, &copy.hard, copy.generation)?;
        write_copy(storage, &copy.hard, generation)?;
        storage.sync_dir_of(HARD_FILE)?;
        Ok(Self { generation, poison: Poison::default() })
    }

    /// Reads the newest valid copy without changing the file; `None` when the file does not exist.
    ///
    /// # Errors
    /// As [`Self::load`].
    pub fn read(storage: &dyn Storage) -> Result<Option<HardCopy>, OpenError> {
        let mut newest = None::<(u64, Hard)>;
        let mut other_copy_bad = false;
        for block in [0, 1] {
            match read_copy(storage, block) {
                Ok(copy) if newest.is_none_or(|(generation, _)| generation < copy.0) => {
                    newest = Some(copy);
                }
                Ok(_) => {}
                Err(OpenError::Storage(StorageError::NotFound)) => return Ok(None),
                Err(OpenError::Damaged(_)) => other_copy_bad = true,
                Err(error) => return Err(error),
            }
        }
        let Some((generation, hard)) = newest else {
            let file = HARD_FILE.to_owned();
            let what = "neither of its two copies is valid";
            return Err(Damage { file, offset: 0, what }.into());
        };
        Ok(Some(HardCopy { generation, hard, other_copy_bad }))
    }

    /// Replaces the file by one with two equal copies. Their generations are `generation` or
    /// slightly higher.
    fn write_anew(storage: &mut dyn Storage, hard: &Hard, generation: u64) -> Stored<Self> {
        let even = generation + generation % 2;
        let mut bytes = encode(hard, even);
        bytes.resize(BLOCK_BYTES as usize, 0);
        bytes.extend_from_slice(&encode(hard, even + 1));
        bytes.resize(2 * BLOCK_BYTES as usize, 0);
        replace(storage, HARD_BESIDE, HARD_FILE, &mut |storage| {
            storage.append(HARD_BESIDE, &bytes)
        })?;
        Ok(Self { generation: even + 1, poison: Poison::default() })
    }

    /// Makes `hard` durable with one write and one sync.
    ///
    /// # Errors
    /// A [`WriteError`]. After a restart, either the previous state or this one is found.
    pub fn store(&mut self, storage: &mut dyn Storage, hard: &Hard) -> Result<(), WriteError> {
        self.poison.check()?;
        let generation = self.generation + 1;
        write_copy(storage, hard, generation).map_err(|error| self.poison.judge(error))?;
        self.generation = generation;
        Ok(())
    }
}

fn write_copy(storage: &mut dyn Storage, hard: &Hard, generation: u64) -> Stored<()> {
    storage.write_at(HARD_FILE, generation % 2 * BLOCK_BYTES, &encode(hard, generation))?;
    storage.sync_data(HARD_FILE)
}

/// Reads the copy in this block, with its generation.
fn read_copy(storage: &dyn Storage, block: u64) -> Result<(u64, Hard), OpenError> {
    let mut bytes = [0; COPY_BYTES];
    let read = storage.read_at(HARD_FILE, block * BLOCK_BYTES, &mut bytes)?;
    let copy = unseal(HARD_FILE, bytes.get(..read).unwrap_or_default(), MAGIC)?;
    let (hard, _, generation): (Hard, u32, u64) = copy;
    // A copy in the wrong block, or with an impossibly high generation, was not written by `store`.
    if generation % 2 != block || generation > GENERATION_MAX {
        let file = HARD_FILE.to_owned();
        let what = "a copy has a wrong generation";
        return Err(Damage { file, offset: block * BLOCK_BYTES, what }.into());
    }
    Ok((generation, hard))
}

fn encode(hard: &Hard, generation: u64) -> Vec<u8> {
    seal(MAGIC, &(*hard, 0_u32, generation))
}
