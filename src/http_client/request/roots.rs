//! The files with root certificates that the calls of a caller share.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bellwether_agent::certificates::read_public;
use bellwether_sys::file::FileVersion;
use bellwether_tls::{Roots, Trusted};

use crate::lock;

/// Most files that are kept.
const FILES_MAX: usize = 8;

#[derive(Default)]
pub(super) struct RootFiles(Mutex<BTreeMap<PathBuf, (FileVersion, Arc<Roots>)>>);

impl RootFiles {
    /// The present content of the file at `path`.
    pub(super) fn get(&self, path: &Path) -> Result<Arc<Roots>, String> {
        // A file that changes while it is read has another version the next time.
        let Ok(version) = FileVersion::of(path) else { return read(path) };
        if let Some((known, roots)) = lock(&self.0).get(path)
            && *known == version
        {
            return Ok(Arc::clone(roots));
        }
        // Without the lock, because a file system may hang.
        let roots = read(path)?;
        let mut files = lock(&self.0);
        if files.len() >= FILES_MAX {
            files.clear();
        }
        files.insert(path.to_owned(), (version, Arc::clone(&roots)));
        Ok(roots)
    }
}

pub(super) fn read(path: &Path) -> Result<Arc<Roots>, String> {
    Ok(Roots::new(Trusted::Authorities(read_public(path)?)))
}
