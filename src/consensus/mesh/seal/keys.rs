//! The keys of a cluster, and the files that contain them.
//!
//! There are gossip keys, server keys and worker keys. The same secret gives different keys for
//! each purpose, so it does no harm if it is in two files by mistake. The key of a worker is
//! derived from a server key and the name of the worker. Therefore, a server can derive the keys of
//! all workers, but a worker knows only its own key. No code in this file prints a key. The id of a
//! key is a digest of it, and is public.

use std::fmt;

use bellwether_base::codec::newtype;
use bellwether_base::text::{from_base64, to_base64};

use super::crypto::{KEY_BYTES, RootSecret};

/// Maximum number of keys in a file. This is enough to replace keys, and limits how many keys a
/// node must try.
pub const KEYS_MAX: usize = 8;

/// The allowed lengths of a key in bytes, as in Serf.
pub const KEY_LENGTHS: [usize; 3] = [16, 24, 32];

/// Length of a [`KeyId`].
pub(crate) const KEY_ID_BYTES: usize = 4;

/// The purpose of keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyPurpose {
    /// Datagrams, and streams between nodes that have no other keys.
    Gossip,
    /// Streams between servers.
    Server,
    /// Streams between a worker and servers.
    Worker,
}

impl KeyPurpose {
    fn salt(self) -> &'static [u8] {
        match self {
            Self::Gossip => b"bellwether 1 gossip",
            Self::Server => b"bellwether 1 server",
            Self::Worker => b"bellwether 1 worker",
        }
    }
}

/// The public name of a key: a digest of it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct KeyId(pub [u8; KEY_ID_BYTES]);

newtype!(KeyId);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

/// One key.
#[derive(Clone)]
pub(super) struct SealKey {
    pub(super) id: KeyId,
    pub(super) root: RootSecret,
}

impl SealKey {
    fn new(secret: &[u8], purpose: KeyPurpose) -> Self {
        let root = RootSecret::extract(purpose.salt(), secret);
        Self { id: KeyId(root.derive("key id", &[])), root }
    }

    /// The secret of the worker `name`, derived from this server key.
    fn secret_of_worker(&self, name: &str) -> [u8; KEY_BYTES] {
        self.root.derive("worker key", &[name.as_bytes()])
    }
}

/// The keys of one file. The first one seals, each of them opens. To replace a key, add the new one
/// on all nodes, then move it to the front on all nodes, then remove the old one.
#[derive(Clone)]
pub struct Keys {
    purpose: KeyPurpose,
    first: SealKey,
    others: Vec<SealKey>,
}

impl Keys {
    /// Reads a keys file. It has one key per line in base64 (RFC 4648). Blank lines and comments
    /// after `#` are ignored.
    ///
    /// # Errors
    /// The position of the first mistake, and how to correct it. The error contains no text from
    /// the file.
    pub fn parse(text: &str, purpose: KeyPurpose) -> Result<Self, KeysError> {
        let mut found: Vec<(usize, SealKey)> = Vec::new();
        for (index, line) in text.lines().enumerate() {
            let written = line.split('#').next().unwrap_or_default();
            let start = written.len() - written.trim_start().len();
            let error = |at: usize, what: String| {
                Err(KeysError { line: index + 1, column: start + at + 1, what })
            };
            let written = written.trim();
            if written.is_empty() {
                continue;
            }
            let secret = match from_base64(written) {
                Ok(secret) => secret,
                Err(at) if at < written.len() => return error(at, NO_SYMBOL.to_owned()),
                Err(at) => return error(at, CUT_OFF.to_owned()),
            };
            let key = SealKey::new(&secret, purpose);
            let bytes = secret.len();
            if !KEY_LENGTHS.contains(&bytes) {
                return error(0, format!("a key has 16, 24 or 32 bytes, but this one has {bytes}"));
            }
            if let Some((line, _)) = found.iter().find(|(_, other)| other.id == key.id) {
                return error(0, format!("this key is already in line {line}"));
            }
            if found.len() == KEYS_MAX {
                return error(
                    0,
                    format!("a file has at most {KEYS_MAX} keys, and this is one more"),
                );
            }
            found.push((index + 1, key));
        }
        let mut keys = found.into_iter().map(|(_, key)| key);
        let Some(first) = keys.next() else {
            let what = "there is no key; `bellwether keygen` makes one".to_owned();
            return Err(KeysError { line: 1, column: 1, what });
        };
        Ok(Self { purpose, first, others: keys.collect() })
    }

    /// The ids of all keys, in the order of the file.
    pub fn ids(&self) -> impl Iterator<Item = KeyId> + '_ {
        self.all().map(|key| key.id)
    }

    /// The line for the keys file of the worker `name`, without a line end. It is derived from the
    /// first of these keys. `bellwether keygen --worker` prints it.
    ///
    /// # Panics
    /// When these are not server keys.
    pub fn worker_line(&self, name: &str) -> String {
        assert_eq!(self.purpose, KeyPurpose::Server, "a worker's key follows from a server's");
        to_base64(&self.first.secret_of_worker(name))
    }

    /// The key that seals.
    pub(super) fn first(&self) -> &SealKey {
        &self.first
    }

    /// The key with this id.
    pub(super) fn find(&self, id: KeyId) -> Option<&SealKey> {
        self.all().find(|key| key.id == id)
    }

    /// The key with this id of the worker `name`, if it is derived from one of these server keys.
    pub(super) fn find_of_worker(&self, name: &str, id: KeyId) -> Option<SealKey> {
        assert_eq!(self.purpose, KeyPurpose::Server, "a worker's key follows from a server's");
        let mut all =
            self.all().map(|key| SealKey::new(&key.secret_of_worker(name), KeyPurpose::Worker));
        all.find(|key| key.id == id)
    }

    fn all(&self) -> impl Iterator<Item = &SealKey> {
        std::iter::once(&self.first).chain(&self.others)
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.purpose)?;
        self.ids().try_for_each(|id| write!(f, " {id}"))
    }
}

/// A line for a keys file, without a line end. It contains a new key that consists of the given
/// random bytes.
pub fn generate(random: [u8; KEY_BYTES]) -> String {
    to_base64(&random)
}

const NO_SYMBOL: &str =
    "a key is in base64, which has letters, digits, '+' and '/', but no such character";
const CUT_OFF: &str = "the key is cut off or changed at its end; with its '=' signs, a key has 24, \
                       32 or 44 characters";

/// A mistake in a keys file, and its position.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeysError {
    /// The line, from 1.
    pub line: usize,
    /// The byte in the line, from 1.
    pub column: usize,
    /// The mistake, as a clause. It contains no text from the file, because that could be a part of
    /// a key.
    pub what: String,
}

impl fmt::Display for KeysError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: {}", self.line, self.column, self.what)
    }
}

impl std::error::Error for KeysError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(byte: u8, length: usize) -> String {
        to_base64(&vec![byte; length])
    }

    fn parsed(text: &str) -> Keys {
        Keys::parse(text, KeyPurpose::Gossip).unwrap()
    }

    #[test]
    fn the_first_key_seals_and_all_open() {
        let old = line(1, 32);
        let new = line(2, 16);
        let text = format!("# ours\n\n  {new}\t# since June\r\n{old}\n#{}", line(3, 24));
        let keys = parsed(&text);
        let ids: Vec<KeyId> = keys.ids().collect();
        assert_eq!(ids.len(), 2);
        assert_eq!(keys.first().id, parsed(&new).first().id);
        assert!(ids.iter().all(|&id| keys.find(id).is_some_and(|key| key.id == id)));
        assert!(keys.find(parsed(&line(3, 24)).first().id).is_none());
    }

    #[test]
    fn a_mistake_is_reported_with_its_place_and_without_the_key() {
        let good = line(1, 32);
        let nine: String = (1..=9).map(|byte| line(byte, 32) + "\n").collect();
        for (text, line, column, start) in [
            ("", 1, 1, "there is no key"),
            ("# nothing\n\n", 1, 1, "there is no key"),
            ("\n  AAAA!AAA", 2, 7, "a key is in base64"),
            ("AAAA AAAA", 1, 5, "a key is in base64"),
            ("AAAAé", 1, 5, "a key is in base64"),
            (&good[..43], 1, 44, "the key is cut off"),
            ("AAAA", 1, 1, "a key has 16, 24 or 32 bytes, but this one has 3"),
            (&format!("{good}\n\n {good}"), 3, 2, "this key is already in line 1"),
            (&nine, 9, 1, "a file has at most 8 keys"),
        ] {
            let error = Keys::parse(text, KeyPurpose::Gossip).unwrap_err();
            let shown = error.to_string();
            let wanted = format!("line {line}, column {column}: {start}");
            assert!(shown.starts_with(&wanted), "{text:?}: {shown}");
            assert!(!shown.contains("AAAA") && !shown.contains(&good[..8]), "{shown}");
        }
        let eight = nine.lines().take(KEYS_MAX).collect::<Vec<_>>().join("\n");
        assert_eq!(parsed(&eight).ids().count(), KEYS_MAX);
    }

    #[test]
    fn only_the_allowed_lengths_are_accepted() {
        for length in 1..=40 {
            let read = Keys::parse(&line(9, length), KeyPurpose::Server);
            assert_eq!(read.is_ok(), matches!(length, 16 | 24 | 32), "{length}");
        }
    }

    #[test]
    fn no_part_of_a_key_is_printed() {
        let text = generate(*b"a secret of thirty-two bytes....");
        let keys = parsed(&text);
        let shown = format!("{keys:?} {:?} {}", keys.first().id, keys.first().id);
        assert!(format!("{keys:?}").starts_with("Gossip "), "{keys:?}");
        assert!(!shown.contains(&text[..6]) && !shown.contains("secret"), "{shown}");
        assert_eq!(keys.first().id.to_string().len(), 8);
    }

    #[test]
    fn one_secret_makes_unrelated_keys_for_each_purpose() {
        let text = generate([5; 32]);
        let id = |purpose| Keys::parse(&text, purpose).unwrap().first().id;
        let ids = [id(KeyPurpose::Gossip), id(KeyPurpose::Server), id(KeyPurpose::Worker)];
        assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2], "{ids:?}");
    }

    #[test]
    fn a_server_knows_the_key_of_each_worker_by_its_name() {
        let old = generate([1; 32]);
        let new = generate([2; 32]);
        let servers = |text: &str| Keys::parse(text, KeyPurpose::Server).unwrap();
        let of_worker = |line: &str| Keys::parse(line, KeyPurpose::Worker).unwrap().first().clone();
        let before = servers(&old);
        let during = servers(&format!("{new}\n{old}"));
        let key = of_worker(&before.worker_line("w1"));
        let found = during.find_of_worker("w1", key.id).unwrap();
        assert_eq!(found.root.derive::<8>("x", &[]), key.root.derive::<8>("x", &[]));
        assert!(during.find_of_worker("w2", key.id).is_none(), "the key of another worker");
        assert!(servers(&new).find_of_worker("w1", key.id).is_none(), "the old key is removed");
        assert_eq!(during.worker_line("w1"), servers(&new).worker_line("w1"));
        assert_ne!(during.worker_line("w1"), before.worker_line("w1"));
    }

    #[test]
    #[should_panic(expected = "a worker's key follows from a server's")]
    fn a_worker_key_of_gossip_keys_is_a_broken_invariant() {
        parsed(&generate([1; 32])).worker_line("w1");
    }
}
