//! The lines `secret` of a policy file, and the files from which the values of secrets are read.
//!
//! No message contains a value, or a part of a line that may be one.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bellwether_base::codec::fields;
use bellwether_base::exec::secret::{DIRECTORY_VARIABLE, is_name};
use bellwether_base::text::BYTE_ORDER_MARK;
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
        let mut words = text.split([' ', '\t', ',']).filter(|it| !it.is_empty()).map(str::to_owned);
        let name = words.next().unwrap_or_default();
        let source = words.next().unwrap_or_default();
        let users: Vec<String> = words.collect();
        if users.is_empty() {
            Err("must be a name, a file and the users that get it")
        } else if !is_name(&name) {
            Err("a name has at most 64 letters, digits, _, . and -, and does not begin with . or -")
        } else if !source.starts_with('/') && !source.strip_prefix(CREDENTIAL).is_some_and(is_name)
        {
            Err("the file must be an absolute path, or credential:NAME")
        } else {
            Ok(Self { name, source, users })
        }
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
        self.source.starts_with('/').then(|| read_value(Path::new(&self.source), true).err())?
    }
}

/// Reads a secret from a private file. If it `is_of_root`, no other user must have been able to
/// choose that file.
///
/// # Errors
/// A message that begins with the path.
pub(crate) fn read_value(path: &Path, is_of_root: bool) -> Result<Vec<u8>, String> {
    read(path, is_of_root).map_err(|error| format!("{}: {error}", path.display()))
}

fn read(path: &Path, is_of_root: bool) -> io::Result<Vec<u8>> {
    let handle = if is_of_root { PathHandle::of_root(path)? } else { PathHandle::open(path)? };
    let found = handle.metadata()?;
    // With an ACL, as systemd sets it, the bits of the group are the mask of the ACL.
    let forbidden = if [0, user::gid()].contains(&found.gid()) { 0o027 } else { 0o067 };
    if !found.is_file() {
        return Err(io::Error::other("is not a regular file"));
    } else if found.mode() & forbidden != 0 {
        return Err(io::Error::other(
            "other users have access to it; correct that with chmod 600, or in a volume with \
             defaultMode: 0400 (Kubernetes) or mode: 0400 (Docker)",
        ));
    }
    let value = read_limited(File::open(handle.magic_path())?, VALUE_MAX_BYTES)?;
    let content = value.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&value);
    if content.trim_ascii().is_empty() { Err(io::Error::other("is empty")) } else { Ok(value) }
}
