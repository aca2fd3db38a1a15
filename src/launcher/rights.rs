//! The rights with which a launcher that runs as root accesses files.

use std::io;
use std::path::Path;

use bellwether_sys::file::Dir;
use bellwether_sys::user::{self, Identity};

/// With whose rights this process accesses files. By default, these are the rights of the agent's
/// user, so that nothing in the data directory can make the launcher touch a file that the agent
/// could not touch itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct FileRights {
    /// The user and the group of the agent; `None` if this process has no other rights than it.
    agent: Option<(u32, u32)>,
}

impl FileRights {
    /// The rights of a launcher without a policy, which never change.
    pub(super) const OWN: Self = Self { agent: None };

    /// Makes this process access files as the agent from now on.
    ///
    /// # Errors
    /// If this process is not root.
    pub(super) fn of_agent(uid: u32, gid: u32) -> io::Result<Self> {
        user::drop_groups()?;
        user::access_files_as(uid, gid)?;
        Ok(Self { agent: Some((uid, gid)) })
    }

    /// Runs `what` with the rights of root. The group of new files is that of the agent.
    pub(super) fn as_root<T>(self, what: impl FnOnce() -> T) -> T {
        let Some((uid, gid)) = self.agent else { return what() };
        // If this fails, `what` fails for lack of rights.
        let _ = user::access_files_as(0, gid);
        let result = what();
        give_back(uid, gid);
        result
    }

    /// The user and the group of the agent, if there is a policy.
    pub(super) fn agent(self) -> Option<(u32, u32)> {
        self.agent
    }

    /// Whether [`FileRights::as_root`] gives other rights than this process has already.
    pub(super) fn are_of_root(self) -> bool {
        self.agent.is_some()
    }

    /// Opens a directory in which this process will work [as root](FileRights::as_root).
    pub(super) fn open_dir(self, path: &Path) -> io::Result<Dir> {
        if self.are_of_root() { Dir::open_of_root(path) } else { Dir::open(path) }
    }

    /// Makes sure that the agent can read the directory, and only root can write it. A directory of
    /// a third user is refused.
    pub(super) fn keep_from_agent(self, dir: &Dir) -> io::Result<()> {
        let Some((uid, gid)) = self.agent else { return Ok(()) };
        match dir.owner()? {
            owner if owner == 0 || owner == uid => dir.give_to_root(gid),
            _ => Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the directory belongs to another user",
            )),
        }
    }

    /// Runs `what` with the rights of a job.
    ///
    /// # Errors
    /// If this process cannot take them on.
    pub(super) fn as_job<T>(
        self,
        job: Option<&Identity>,
        what: impl FnOnce() -> T,
    ) -> io::Result<T> {
        let (Some((uid, gid)), Some(job)) = (self.agent, job) else { return Ok(what()) };
        let taken = user::access_files_as(job.uid, job.gid);
        let result = taken.map(|()| what());
        give_back(uid, gid);
        result
    }
}

/// Takes on the rights of the agent again. Root can always do this.
fn give_back(uid: u32, gid: u32) {
    let taken = user::access_files_as(uid, gid);
    assert!(taken.is_ok(), "a launcher must not continue with another user's privileges");
}
