//! Replaces a file that another program reads.

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::Path;

use bellwether_sys::file::copy_security_context;

/// Replaces or creates the file atomically and durably. A symbolic link stays one. The temporary
/// file has a hidden name, which cron ignores.
pub(super) fn replace(path: &Path, bytes: &[u8], owner: (u32, u32), mode: u32) -> io::Result<()> {
    let target = path.canonicalize().unwrap_or_else(|_| path.into());
    let dir = target.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    file.write_all(bytes)?;
    fchown(&file, Some(owner.0), Some(owner.1))?;
    file.as_file().set_permissions(Permissions::from_mode(mode))?;
    copy_security_context(&target, file.as_file())?;
    file.as_file().sync_all()?;
    file.persist(&target)?;
    File::open(dir)?.sync_all()
}
