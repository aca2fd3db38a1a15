//! What version 0.3.0 exported, and the program no longer uses. The modules that had these names
//! export them again.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bellwether_base::time::Mono;

use crate::file::{Dir, TMPFS_MAGIC, try_lock_exclusive};
use crate::logger::report_suppressed;
use crate::path::{PathHandle, check_root_file};
use crate::spawn::DirFallback;

impl Dir {
    /// Whether this directory is on a tmpfs.
    #[deprecated(since = "0.4.0", note = "use `file_system`")]
    pub fn is_in_memory(&self) -> bool {
        self.file_system() == Some(TMPFS_MAGIC)
    }
}

/// The name in version 0.3.0.
#[deprecated(since = "0.4.0", note = "use `try_lock_exclusive`")]
pub fn lock_exclusive(file: &File) -> io::Result<bool> {
    try_lock_exclusive(file)
}

/// Checks that only root can have written a file. The path to it is not checked.
#[deprecated(since = "0.4.0", note = "use `PathHandle::of_root_file`")]
pub fn check_of_root(metadata: &std::fs::Metadata) -> io::Result<()> {
    check_root_file(metadata)
}

/// Reads at most `max_bytes` of a file that only root can have written or replaced.
#[deprecated(since = "0.4.0", note = "use `PathHandle::of_root_file`")]
pub fn read_of_root(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let file = PathHandle::of_root_file(path)?.open_for_reading(path)?;
    let mut bytes = Vec::new();
    file.take(max_bytes).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The name in version 0.3.0.
#[deprecated(since = "0.4.0", note = "use `report_suppressed`")]
pub fn tell_left_out(now: Mono) -> Option<Mono> {
    report_suppressed(now)
}

/// The name in version 0.3.0.
#[deprecated(since = "0.4.0", note = "use `DirFallback`")]
pub type OrRoot = DirFallback;
