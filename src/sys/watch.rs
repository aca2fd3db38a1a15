//! Reports changes of the entries of directories: inotify(7).

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::path::Path;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};

/// Room for more than one event with the longest name.
const BUFFER_BYTES: usize = 4_096;

/// A descriptor that becomes readable after a change.
#[derive(Debug)]
pub struct DirWatch(OwnedFd);

impl DirWatch {
    /// Watches those of `dirs` that can be watched.
    ///
    /// # Errors
    /// If the first one cannot be watched, as when a limit of the system is reached.
    pub fn new(dirs: &[&Path]) -> io::Result<Self> {
        let watch = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        let entries = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE;
        let changes = entries | WatchFlags::CLOSE_WRITE | WatchFlags::ATTRIB;
        if let Some((required, optional)) = dirs.split_first() {
            inotify::add_watch(&watch, *required, changes)?;
            for dir in optional {
                let _ = inotify::add_watch(&watch, *dir, changes);
            }
        }
        Ok(Self(watch))
    }

    /// Reads all events. Returns whether a file has been written completely, or moved into place.
    pub fn take_events(&self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); BUFFER_BYTES];
        let mut events = Reader::new(&self.0, &mut buffer);
        let mut is_complete = false;
        while let Ok(event) = events.next() {
            is_complete |= event.events().intersects(ReadFlags::CLOSE_WRITE | ReadFlags::MOVED_TO);
        }
        is_complete
    }
}

impl AsRawFd for DirWatch {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_a_complete_file_counts_as_written() {
        let dir = tempfile::tempdir().unwrap();
        assert!(DirWatch::new(&[&dir.path().join("none"), dir.path()]).is_err());
        let watch = DirWatch::new(&[dir.path(), &dir.path().join("none")]).unwrap();
        let path = dir.path().join("a");
        fs::write(&path, "a").unwrap();
        assert_eq!([watch.take_events(), watch.take_events()], [true, false]);
        fs::remove_file(&path).unwrap();
        assert!(!watch.take_events());
    }
}
