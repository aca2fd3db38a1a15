//! The rights with which a launcher that runs as root accesses files, and the users that may be at
//! the other end of its socket.

use std::io;
use std::path::Path;

use bellwether_base::codec::fields;
use bellwether_sys::file::Dir;
use bellwether_sys::user::{self, ProcessIdentity};

/// The user and the group of the agent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AgentIds {
    /// The user ID.
    pub uid: u32,
    /// The ID of the primary group.
    pub gid: u32,
}

fields!(AgentIds { uid, gid });

/// With whose rights this process accesses files. By default, these are the rights of the agent's
/// user, so that nothing in the data directory can make the launcher touch a file that the agent
/// could not touch itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct FileRights {
    /// `None` if this process has no other rights than the agent.
    agent: Option<AgentIds>,
}

impl FileRights {
    /// The rights of a launcher without a policy, which never change.
    pub(super) const OWN: Self = Self { agent: None };

    /// Makes this process access files as the agent from now on.
    ///
    /// # Errors
    /// If this process is not root.
    pub(super) fn switch_to_agent(agent: AgentIds) -> io::Result<Self> {
        user::drop_groups()?;
        user::access_files_as(agent.uid, agent.gid)?;
        Ok(Self { agent: Some(agent) })
    }

    /// Runs `action` with the rights of root. The group of new files is that of the agent.
    pub(super) fn as_root<T>(self, action: impl FnOnce() -> T) -> T {
        let Some(agent) = self.agent else { return action() };
        // If this fails, `action` fails for lack of rights.
        let _ = user::access_files_as(0, agent.gid);
        let result = action();
        switch_back(agent);
        result
    }

    /// Runs `action` with the rights of a job.
    ///
    /// # Errors
    /// If this process cannot switch to them.
    pub(super) fn as_job<T>(
        self,
        job: Option<&ProcessIdentity>,
        action: impl FnOnce() -> T,
    ) -> io::Result<T> {
        let (Some(agent), Some(job)) = (self.agent, job) else { return Ok(action()) };
        let result = match user::access_files_as(job.uid, job.gid) {
            Ok(()) => Ok(action()),
            Err(error) => Err(error),
        };
        switch_back(agent);
        result
    }

    /// The user and the group of the agent, if there is a policy.
    pub(super) fn agent(self) -> Option<AgentIds> {
        self.agent
    }

    /// Whether [`FileRights::as_root`] gives other rights than this process has already.
    pub(super) fn is_privileged(self) -> bool {
        self.agent.is_some()
    }

    /// Opens a directory in which this process will work [as root](FileRights::as_root).
    pub(super) fn open_dir(self, path: &Path) -> io::Result<Dir> {
        if self.is_privileged() { Dir::open_of_root(path) } else { Dir::open(path) }
    }

    /// Makes sure that the agent can read the directory, and only root can write it. A directory of
    /// a third user is refused.
    pub(super) fn make_read_only_for_agent(self, dir: &Dir) -> io::Result<()> {
        let Some(agent) = self.agent else { return Ok(()) };
        let owner = dir.owner()?;
        if owner != 0 && owner != agent.uid {
            let message = "the directory belongs to another user";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        dir.give_to_root(agent.gid)
    }
}

/// Whether a process of the user `uid` may be at the other end of a connection. Only the current
/// user and root may.
pub(super) fn is_trusted(uid: u32) -> bool {
    uid == 0 || uid == user::uid()
}

/// The error for a connection that is not trusted.
pub(super) fn other_user() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "the other end belongs to another user")
}

/// Switches to the rights of the agent again. Root can always do this.
fn switch_back(agent: AgentIds) {
    let switched = user::access_files_as(agent.uid, agent.gid);
    assert!(switched.is_ok(), "a launcher must not continue with another user's privileges");
}
