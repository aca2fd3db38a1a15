//! The lines `secret` of a policy file, and the files from which the values of secrets are read.
//!
//! No message contains a value, or a part of a line that may be one.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bellwether_base::codec::fields;
use bellwether_base::exec::secret::{DIRECTORY_VARIABLE, is_name};
use bellwether_base::text::without_bom;
use bellwether_sys::file::read_limited;
use bellwether_sys::path::PathHandle;
use bellwether_sys::user;

/// Largest value of a secret, in bytes.
const VALUE_MAX_BYTES: u64 = 64 * 1024;
/// How a source begins that names a credential of the launcher's service.
const CREDENTIAL: &str = "credential:";

/// One line `secret` of a policy file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SecretGrant {
    /// The name by which jobs ask for it.
    pub name: String,
    /// An absolute path, or `credential:` and the name of a credential.
    pub source: String,
    /// The users and groups whose jobs get it.
    pub users: Vec<String>,
}

fields!(SecretGrant { name, source, users });

impl SecretGrant {
    /// Reads the value of a line.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let words = text.split([' ', '\t', ',']).filter(|word| !word.is_empty());
        let mut words = words.map(str::to_owned);
        let name = words.next().unwrap_or_default();
        let source = words.next().unwrap_or_default();
        let users: Vec<String> = words.collect();
        if users.is_empty() {
            return Err("must be a name, a file and the users that get it");
        }
        if !is_name(&name) {
            return Err(
                "a name has at most 64 letters, digits, _, . and -, and does not begin with . or -",
            );
        }
        let is_credential = source.strip_prefix(CREDENTIAL).is_some_and(is_name);
        if !source.starts_with('/') && !is_credential {
            return Err("the file must be an absolute path, or credential:NAME");
        }
        Ok(Self { name, source, users })
    }

    /// The file with the value.
    pub(crate) fn path(&self) -> Result<PathBuf, String> {
        let Some(name) = self.source.strip_prefix(CREDENTIAL) else {
            return Ok(self.source.clone().into());
        };
        let dir = std::env::var_os(DIRECTORY_VARIABLE).ok_or_else(|| {
            format!("the launcher has no credentials; add LoadCredential={name} to its service")
        })?;
        Ok(Path::new(&dir).join(name))
    }

    /// What is wrong with its file, for root. Only the launcher can check a credential.
    pub fn error(&self) -> Option<String> {
        if !self.source.starts_with('/') {
            return None;
        }
        read_value(Path::new(&self.source), PathOwner::Root).err()
    }
}

/// Who may control the path of a secret.
#[derive(Clone, Copy)]
pub(crate) enum PathOwner {
    /// No user but root must have been able to choose the file.
    Root,
    Any,
}

/// Reads a secret from a private file.
///
/// # Errors
/// A message that begins with the path.
pub(crate) fn read_value(path: &Path, owner: PathOwner) -> Result<Vec<u8>, String> {
    read(path, owner).map_err(|error| format!("{}: {error}", path.display()))
}

fn read(path: &Path, owner: PathOwner) -> io::Result<Vec<u8>> {
    let handle = match owner {
        PathOwner::Root => PathHandle::of_root(path)?,
        PathOwner::Any => PathHandle::open(path)?,
    };
    let metadata = handle.metadata()?;
    // With an ACL, as systemd sets it, the bits of the group are the mask of the ACL.
    let group_may_read = [0, user::gid()].contains(&metadata.gid());
    let forbidden_bits = if group_may_read { 0o027 } else { 0o067 };
    if !metadata.is_file() {
        return Err(io::Error::other("is not a regular file"));
    }
    if metadata.mode() & forbidden_bits != 0 {
        return Err(io::Error::other(
            "other users have access to it; correct that with chmod 600, or in a volume with \
             defaultMode: 0400 (Kubernetes) or mode: 0400 (Docker)",
        ));
    }
    let value = read_limited(handle.open_for_reading(path)?, VALUE_MAX_BYTES)?;
    if without_bom(&value).trim_ascii().is_empty() {
        return Err(io::Error::other("is empty"));
    }
    Ok(value)
}
