//! Creates data directories: for a cluster of one node, or for a newcomer, which belongs to no
//! cluster yet and becomes a member of one later.
//!
//! The agent first writes a plan into one file, atomically. As long as this file exists, each start
//! creates the directory again from the plan. The agent removes the plan when everything is
//! durable. An interrupted creation is therefore completed as planned, with the same identity, and
//! a directory that has lost a file is never mistaken for an empty one.

use bellwether_base::codec::{Codec, DecodeError, Decoder, Encoder};
use bellwether_base::ident::{ClusterId, Epoch, Index, Lineage, NodeId, StoreId};
use bellwether_base::time::Wall;
use bellwether_consensus::cluster::Voters;
use bellwether_consensus::journal::hard::HARD_FILE;
use bellwether_consensus::journal::runs_log::RUNS_FILE;
use bellwether_consensus::journal::snapshot::SNAPSHOT_FILE;
use bellwether_consensus::journal::storage::{remove_if_there, replace};
use bellwether_consensus::journal::{
    Damage, Hard, HardFile, Journal, OpenError, RawRecord, RunsLog, Storage, StorageError,
};
use bellwether_consensus::mesh::Beginning;
use bellwether_consensus::mesh::genesis::Genesis;
use bellwether_scheduler::store;

use super::{BootError, journal_settings};

/// The file with the plan, which exists while a directory is being created.
pub const GENESIS: &str = "genesis";
/// The file with the genesis that this node has agreed to. It exists until the cluster exists.
pub const AGREED: &str = "genesis-agreed";
/// The temporary name of both files while they are written.
const BESIDE: &str = "genesis.tmp";
/// Maximum size of either file, in bytes.
const FILE_MAX_BYTES: usize = 256;

/// What a new data directory is created for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Birth {
    /// A cluster of this node alone.
    Alone,
    /// A node that will create a cluster with others, or join one.
    Newcomer,
}

/// Random numbers for a new directory, and the time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Drawn {
    pub(super) node: NodeId,
    pub(super) store: StoreId,
    /// Not 0.
    pub(super) cluster: ClusterId,
    pub(super) wall: Wall,
}

/// The planned contents of a directory.
#[derive(Clone, PartialEq, Eq, Debug)]
struct DirectoryPlan {
    node: NodeId,
    store: StoreId,
    /// The previous starts.
    starts: Lineage,
    /// `None` for a newcomer.
    begin: Option<Beginning>,
}

/// Returns the identity that the last start stored in the directory, and whether one copy of it was
/// unreadable. Creates the files if the directory is new, or if a newcomer becomes a cluster of one
/// node.
pub(super) fn identity(
    storage: &mut dyn Storage,
    birth: Birth,
    drawn: &Drawn,
) -> Result<(Hard, HardFile, bool), BootError> {
    if let Some(plan) = read(storage, GENESIS, DirectoryPlan::decode)? {
        plan.carry_out(storage)?;
    }
    let loaded = HardFile::load(storage)?;
    let known = loaded.as_ref().map(|(_, copy)| copy.hard);
    if known.is_none()
        && storage.list()?.iter().any(|name| is_of_journal(name) || name == RUNS_FILE)
    {
        return Err(BootError::NoIdentity);
    }
    let alone = |node| Voters::new(vec![node]).map(|founders| drawn.genesis(founders));
    let plan = match (known, birth) {
        (Some(hard), Birth::Alone) if hard.cluster == ClusterId(0) => {
            if agreed_on(storage)?.is_some() {
                return Err(BootError::Agreed);
            }
            Some(DirectoryPlan::of(&hard, alone(hard.node).map(Beginning::Founded)))
        }
        (Some(_), Birth::Alone | Birth::Newcomer) => None,
        (None, birth) => {
            let Drawn { node, store, .. } = *drawn;
            let genesis = if birth == Birth::Alone { alone(node) } else { None };
            Some(DirectoryPlan {
                node,
                store,
                starts: Lineage::default(),
                begin: genesis.map(Beginning::Founded),
            })
        }
    };
    let loaded = match plan {
        None => loaded,
        Some(plan) => {
            plan.announce(storage)?;
            plan.carry_out(storage)?;
            HardFile::load(storage)?
        }
    };
    let (file, copy) = loaded.ok_or(BootError::NoIdentity)?;
    Ok((copy.hard, file, copy.other_copy_bad))
}

/// Durably stores what the directory of a newcomer becomes at the next start.
pub(super) fn announce(storage: &mut dyn Storage, begin: Beginning) -> Result<(), BootError> {
    let hard = HardFile::read(storage)?.ok_or(BootError::NoIdentity)?.hard;
    assert!(hard.cluster == ClusterId(0), "a member belongs to one cluster for ever");
    if let Beginning::Founded(genesis) = &begin {
        assert!(genesis.founders.contains(hard.node), "other nodes create that cluster");
    }
    DirectoryPlan::of(&hard, Some(begin)).announce(storage)
}

/// Durably stores that the directory becomes that of a new newcomer at the next start.
pub(super) fn announce_newcomer(storage: &mut dyn Storage, drawn: &Drawn) -> Result<(), BootError> {
    let Drawn { node, store, .. } = *drawn;
    DirectoryPlan { node, store, starts: Lineage::default(), begin: None }.announce(storage)
}

/// The genesis that this node has agreed to, if there is one and its cluster does not exist yet.
pub(super) fn agreed_on(storage: &dyn Storage) -> Result<Option<Genesis>, BootError> {
    read(storage, AGREED, Genesis::decode)
}

/// Durably stores that this node agrees to `genesis`.
pub(super) fn agree_on(storage: &mut dyn Storage, genesis: &Genesis) -> Result<(), BootError> {
    let mut out = Encoder::new();
    genesis.encode(&mut out);
    write(storage, AGREED, out)
}

impl Drawn {
    fn genesis(&self, founders: Voters) -> Genesis {
        Genesis { cluster: self.cluster, wall: self.wall, founders }
    }
}

impl DirectoryPlan {
    fn of(hard: &Hard, begin: Option<Beginning>) -> Self {
        Self { node: hard.node, store: hard.store, starts: hard.starts, begin }
    }

    fn announce(&self, storage: &mut dyn Storage) -> Result<(), BootError> {
        let mut out = Encoder::new();
        out.u32(self.node.get()).u64(self.store.0);
        self.starts.encode(&mut out);
        match &self.begin {
            None => out.u8(0),
            Some(Beginning::Founded(genesis)) => {
                genesis.encode(out.u8(1));
                &mut out
            }
            Some(Beginning::Joined(cluster)) => out.u8(2).u64(cluster.0),
        };
        write(storage, GENESIS, out)
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let node = NodeId::decode(input)?;
        let store = StoreId(input.u64()?);
        let starts = Lineage::decode(input)?;
        let begin = match input.u8()? {
            0 => None,
            1 => Some(Beginning::Founded(Genesis::decode(input)?)),
            2 => Some(Beginning::Joined(ClusterId(input.u64()?))),
            _ => return Err(DecodeError::Invalid("beginning")),
        };
        Ok(Self { node, store, starts, begin })
    }

    /// Creates the files of the directory, replaces those of an interrupted attempt, and removes
    /// the plan.
    fn carry_out(&self, storage: &mut dyn Storage) -> Result<(), BootError> {
        let hard = self.hard();
        for name in storage.list()?.iter().filter(|name| is_of_journal(name)) {
            remove_if_there(storage, name)?;
        }
        let mut journal = Journal::create(storage, journal_settings(hard.owner()))?;
        if let Some(Beginning::Founded(genesis)) = &self.begin {
            let founders = genesis.founders.nodes().to_vec();
            let config = store::Record::Config(store::Servers::of(genesis.cluster, founders));
            let first = RawRecord {
                index: Index(1),
                epoch: Epoch(0),
                kind: config.kind(),
                schema: config.schema(),
                payload: config.encode(genesis.wall, "genesis"),
            };
            journal.append_group(storage, &[first.borrowed()]).map_err(BootError::Write)?;
        }
        // A newcomer keeps its runs log when it begins, because that belongs to the directory and
        // not to the cluster.
        if self.begin.is_none() {
            remove_if_there(storage, RUNS_FILE)?;
        }
        match storage.length(RUNS_FILE) {
            Err(StorageError::NotFound) => drop(RunsLog::create(storage, hard.store)?),
            found => drop(found?),
        }
        remove_if_there(storage, HARD_FILE)?;
        HardFile::create(storage, &hard)?;
        // Remove the agreement before the plan: a cluster member must not have an agreement.
        for name in [AGREED, GENESIS] {
            remove_if_there(storage, name)?;
            storage.sync_dir_of(name)?;
        }
        Ok(())
    }

    fn hard(&self) -> Hard {
        let cluster = match &self.begin {
            None => ClusterId(0),
            Some(Beginning::Founded(genesis)) => genesis.cluster,
            Some(Beginning::Joined(cluster)) => *cluster,
        };
        let Self { node, store, starts, .. } = *self;
        Hard { cluster, store, node, starts, promised_epoch: Epoch(0), promised_to: None }
    }
}

fn is_of_journal(name: &str) -> bool {
    name.starts_with("journal/") || name == SNAPSHOT_FILE
}

/// Durably replaces `file` with a small file that has a checksum.
fn write(storage: &mut dyn Storage, file: &str, content: Encoder) -> Result<(), BootError> {
    let mut bytes = content.into_bytes();
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    assert!(bytes.len() <= FILE_MAX_BYTES, "{file} is read up to that length only");
    Ok(replace(storage, BESIDE, file, &mut |storage| storage.append(BESIDE, &bytes))?)
}

/// Reads a file that [`write`] has written. Returns `None` if the file does not exist.
fn read<T>(
    storage: &dyn Storage,
    file: &str,
    decode: impl FnOnce(&mut Decoder<'_>) -> Result<T, DecodeError>,
) -> Result<Option<T>, BootError> {
    let mut bytes = [0; FILE_MAX_BYTES];
    let length = match storage.length(file) {
        Err(StorageError::NotFound) => return Ok(None),
        Err(error) => return Err(error.into()),
        Ok(_) => storage.read_at(file, 0, &mut bytes)?,
    };
    let whole = bytes.get(..length).and_then(|bytes| bytes.split_last_chunk::<4>());
    let content = whole.filter(|(content, sum)| crc32fast::hash(content).to_le_bytes() == **sum);
    let decoded = content.and_then(|(content, _)| {
        let mut input = Decoder::new(content);
        let found = decode(&mut input).ok()?;
        input.finish().ok().map(|()| found)
    });
    let damage = Damage { file: file.to_owned(), offset: 0, what: "it is not what was written" };
    decoded.map(Some).ok_or_else(|| OpenError::from(damage).into())
}

#[cfg(test)]
mod tests;
