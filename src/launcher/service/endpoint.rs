//! The lock and the socket that make a launcher the only one of its data directory.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;

use bellwether_sys::file::{self, Access, Dir};
use bellwether_sys::{process, unix_socket};

use super::upgrade_state::UpgradeState;
use crate::{LOCK, PID, SOCKET};

/// The locked file, and the socket for agents.
pub(super) struct LauncherEndpoint {
    pub(super) lock: File,
    pub(super) listener: UnixListener,
}

impl LauncherEndpoint {
    /// Takes the lock of the directory and listens there; `None` if another launcher has the lock.
    pub(super) fn acquire(dir: &Dir) -> io::Result<Option<Self>> {
        let lock = dir.file(LOCK, Access::Create)?;
        if !file::try_lock_exclusive(&lock)? {
            return Ok(None);
        }
        let mut pid_file = dir.file(PID, Access::Create)?;
        // Only people and scripts read this file, so jobs run without it if the disk is full.
        if let Err(error) = write_pid(&mut pid_file) {
            log::warn!(file = PID, why:% = error; "cannot write the process id");
        }
        // The lock was free, so the launcher that created this socket has ended.
        dir.unlink(SOCKET)?;
        let listener = unix_socket::bind(dir, SOCKET)?;
        Ok(Some(Self { lock, listener }))
    }

    /// Takes over the descriptors of the program before this one.
    ///
    /// # Errors
    /// If they are not open.
    pub(super) fn inherit(state: &UpgradeState) -> io::Result<Self> {
        let lock = process::inherited(state.lock)?.into();
        let listener = process::inherited(state.listener)?.into();
        Ok(Self { lock, listener })
    }
}

/// Whether the file has no name any more, for instance because its directory was deleted.
pub(super) fn is_deleted(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

fn write_pid(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    writeln!(file, "{}", std::process::id())
}
