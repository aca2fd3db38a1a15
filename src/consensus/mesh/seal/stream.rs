//! The keys of a node, and the choice of the key for a stream.

use bellwether_base::ident::check_name;

use super::error::{SealError, VERSION};
use super::keys::{KeyId, Keys, SealKey};

/// The beginning of a message: two magic bytes, the version, and the kind of the message.
pub(super) type Head = [u8; 4];

/// The head of a message of this kind.
pub(super) fn head([first, second]: [u8; 2], kind: u8) -> Head {
    [first, second, VERSION, kind]
}

/// The kind of a message, which must begin with these magic bytes and the version.
pub(super) fn kind_of(message: &[u8], magic: [u8; 2]) -> Result<u8, SealError> {
    match message.first_chunk() {
        Some(&[first, second, VERSION, kind]) if [first, second] == magic => Ok(kind),
        Some(&[first, second, version, _]) if [first, second] == magic => {
            Err(SealError::Version(version))
        }
        Some(_) | None => Err(SealError::NotOurs),
    }
}

/// The kind of key that both ends of a stream have. It decides which roles they have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Proof {
    /// Neither end has a key.
    Clear,
    /// A gossip key, which any node may have.
    Gossip,
    /// A server key: both are servers.
    Server,
    /// The key of the worker with this name: the initiator is that worker, the acceptor a server.
    Worker(String),
}

impl Proof {
    /// The proof of this [`Self::kind`] and [`Self::name`]; `None` if there is no such proof.
    pub(super) fn read(kind: u8, name: &[u8]) -> Option<Self> {
        match (kind, str::from_utf8(name).ok()?) {
            (0, "") => Some(Self::Clear),
            (1, "") => Some(Self::Gossip),
            (2, "") => Some(Self::Server),
            (3, name) if check_name(name).is_ok() => Some(Self::Worker(name.to_owned())),
            _ => None,
        }
    }

    pub(super) fn kind(&self) -> u8 {
        match self {
            Self::Clear => 0,
            Self::Gossip => 1,
            Self::Server => 2,
            Self::Worker(_) => 3,
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Self::Worker(name) => name,
            Self::Clear | Self::Gossip | Self::Server => "",
        }
    }
}

/// All keys of a node.
#[derive(Clone, Debug, Default)]
pub struct Keyring {
    /// The keys from the setting `encrypt`.
    pub gossip: Option<Keys>,
    /// The keys from the setting `server-key`, which only servers have.
    pub server: Option<Keys>,
    /// The keys from the setting `worker-key`, which workers have.
    pub worker: Option<Keys>,
}

impl Keyring {
    /// The strongest proof that the node `name` can give.
    pub fn best(&self, name: &str) -> Proof {
        if self.server.is_some() {
            Proof::Server
        } else if self.worker.is_some() {
            Proof::Worker(name.to_owned())
        } else if self.gossip.is_some() {
            Proof::Gossip
        } else {
            Proof::Clear
        }
    }

    /// Whether this node has no keys at all. Only then does it accept streams without keys.
    pub fn is_empty(&self) -> bool {
        self.gossip.is_none() && self.server.is_none() && self.worker.is_none()
    }

    /// Whether a stream that was begun with that proof and key may stay open.
    pub fn accepts(&self, proof: &Proof, key: Option<KeyId>) -> bool {
        let Some(id) = key else { return self.is_empty() };
        let is_own = || self.worker.as_ref().is_some_and(|keys| keys.find(id).is_some());
        self.theirs(proof, id).is_ok() || (matches!(proof, Proof::Worker(_)) && is_own())
    }

    /// The key with which this node begins a stream.
    pub(super) fn own(&self, proof: &Proof) -> Result<Option<&SealKey>, SealError> {
        let keys = match proof {
            Proof::Clear if self.is_empty() => return Ok(None),
            Proof::Clear => None,
            Proof::Gossip => self.gossip.as_ref(),
            Proof::Server => self.server.as_ref(),
            Proof::Worker(_) => self.worker.as_ref(),
        };
        keys.map(|keys| Some(keys.first())).ok_or(SealError::NoKey)
    }

    /// The key with which a peer has begun a stream.
    pub(super) fn theirs(&self, proof: &Proof, id: KeyId) -> Result<Option<SealKey>, SealError> {
        let gossip = self.gossip.as_ref();
        let server = self.server.as_ref();
        let key = match proof {
            Proof::Clear if self.is_empty() => return Ok(None),
            Proof::Clear => return Err(SealError::Clear),
            Proof::Gossip | Proof::Server | Proof::Worker(_) if self.is_empty() => {
                return Err(SealError::Sealed);
            }
            Proof::Gossip => gossip.and_then(|keys| keys.find(id)).cloned(),
            Proof::Server => server.and_then(|keys| keys.find(id)).cloned(),
            Proof::Worker(name) => server.and_then(|keys| keys.find_of_worker(name, id)),
        };
        key.map(Some).ok_or(SealError::UnknownKey(id))
    }
}
