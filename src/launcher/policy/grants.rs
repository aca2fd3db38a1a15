//! What a policy file grants, and what is left of that while the file has an error.
//!
//! A file with an error grants only what both its valid lines and the last valid file grant. So it
//! can revoke, but not add. The last valid grants are kept in the data directory, for the next
//! start. The agent could change them there, but gains nothing that root has not written into the
//! policy file.

use std::collections::BTreeSet;
use std::io::Read;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields};
use bellwether_base::exec::policy::GROUP_PREFIX;
use bellwether_sys::file::{Access, Dir};

use super::secret_source::SecretGrant;

/// The file with the last valid grants.
const FILE: &str = "launcher.grants";
/// How much of it is read: more than the largest policy takes.
const FILE_MAX_BYTES: u64 = 4 * 1024 * 1024;

/// The values of the valid lines of a policy file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Grants {
    /// The user of jobs that name none.
    pub default_user: Option<String>,
    /// The users that jobs may name.
    pub users: Vec<String>,
    /// Further such users, for which the role `write` is enough.
    pub any_writer: Vec<String>,
    /// The directory for the output of runs; that in the data directory if `None`.
    pub spool_dir: Option<String>,
    /// The secrets that jobs may get.
    pub secrets: Vec<SecretGrant>,
    /// The names and patterns of the units that jobs may start.
    pub units: Vec<String>,
}

fields!(Grants { default_user, users, any_writer, spool_dir, secrets, units: TrailingList });

impl Grants {
    /// All users and groups that jobs may run as.
    pub fn names(&self) -> BTreeSet<&String> {
        self.all().collect()
    }

    /// The groups in all lines.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &String> {
        let secret_users = self.secrets.iter().flat_map(|secret| &secret.users);
        self.all().chain(secret_users).filter(|name| name.starts_with(GROUP_PREFIX))
    }

    /// What both `self` and `limit` grant.
    pub fn within(mut self, limit: &Self) -> Self {
        self.users = self.names().intersection(&limit.names()).map(|&name| name.clone()).collect();
        self.any_writer.retain(|name| limit.any_writer.contains(name));
        self.units.retain(|pattern| limit.units.contains(pattern));
        if self.default_user != limit.default_user {
            self.default_user = None;
        }
        if self.spool_dir != limit.spool_dir {
            self.spool_dir = None;
        }
        for secret in &mut self.secrets {
            secret.users.retain(|user| limit.grants_secret(&secret.name, &secret.source, user));
        }
        self
    }

    /// Whether a line gives the secret `name` from `source` to the user or group `user`.
    fn grants_secret(&self, name: &str, source: &str, user: &String) -> bool {
        self.secrets.iter().any(|secret| {
            secret.name == name && secret.source == source && secret.users.contains(user)
        })
    }

    /// The grants that were saved last; none if the file is missing or damaged.
    pub(crate) fn load(dir: &Dir) -> Self {
        let Ok(file) = dir.file(FILE, Access::Read) else { return Self::default() };
        let mut bytes = Vec::new();
        if file.take(FILE_MAX_BYTES).read_to_end(&mut bytes).is_err() {
            return Self::default();
        }
        Self::from_bytes(&bytes).unwrap_or_default()
    }

    /// Saves the grants of a valid file. Logs a failure.
    pub(crate) fn save(&self, dir: &Dir) {
        if let Err(why) = dir.replace(FILE, &self.to_bytes()) {
            log::warn!(file = FILE, why:%; "cannot save the last valid policy");
        }
    }

    /// Like [`Grants::names`], with repetitions.
    pub(crate) fn all(&self) -> impl Iterator<Item = &String> {
        self.default_user.iter().chain(&self.users).chain(&self.any_writer)
    }
}

/// A list at the end of a structure. An empty one has no bytes.
pub(crate) enum TrailingList {}

impl TrailingList {
    pub(crate) fn encode<T: Codec>(list: &[T], out: &mut Encoder) {
        if !list.is_empty() {
            out.list(list.iter(), |out, item| item.encode(out));
        }
    }

    pub(crate) fn decode<T: Codec>(input: &mut Decoder<'_>) -> Decoded<Vec<T>> {
        if input.remaining() == 0 {
            return Ok(Vec::new());
        }
        let list: Vec<T> = input.get()?;
        if list.is_empty() { Err(DecodeError::Invalid("last list")) } else { Ok(list) }
    }
}
