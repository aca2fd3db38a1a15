//! The program that a child executes, and the errors of its start.

use std::ffi::{CStr, CString};
use std::os::fd::RawFd;

use bellwether_base::exec::order::Discarded;

use crate::limits::{self, Resource};
use crate::signal;
use crate::user::ProcessIdentity;

/// A program to execute, and its environment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Image {
    /// Files to try, in this order, as execvp(3) tries the directories in `PATH`. A script without
    /// a `#!` line runs under [`SHELL`].
    pub paths: Vec<CString>,
    /// The arguments, beginning with the name of the program.
    pub words: Vec<CString>,
    /// The whole environment, `NAME=value` each.
    pub env: Vec<CString>,
    /// The working directory.
    pub directory: CString,
    /// Whether to use `/` if that directory cannot be entered. Otherwise the start fails.
    pub falls_back_to_root: bool,
    /// Permission bits that new files do not get, umask(2).
    pub umask: u32,
    /// The limit on open descriptors.
    pub descriptors: limits::ResourceLimit,
    /// Lower limits of the program.
    pub limits: Vec<(Resource, u64)>,
    /// The niceness; that of this process if `None`.
    pub nice: Option<u8>,
    /// The user; that of this process if `None`.
    pub user: Option<ProcessIdentity>,
    /// A new file that this child creates or waits for.
    pub new_file: Option<NewFile>,
    /// The streams that go to `/dev/null` instead of the output.
    pub discarded: Discarded,
    /// The signals whose default actions must be restored.
    pub signals: signal::Changed,
}

/// A file that one child creates, and whose name another child needs. Their parent does not look
/// for a free name, because the file system may hang.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewFile {
    /// The end of a pair of sockets between the two. It must be open until the child is spawned.
    pub socket: RawFd,
    /// What this child does.
    pub role: FileRole,
}

/// What a child does for a [`NewFile`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileRole {
    /// Its user creates the file with this mode, at the second path if the first one is taken. The
    /// program gets it as descriptor 4, which is closed if the file cannot be created.
    Create([CString; 2], u32),
    /// It waits for that, until the timeout of its socket. If the first path was taken, the string
    /// replaces the one at this position of its environment.
    Await(usize, CString),
}

/// The step that failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpawnStep {
    /// Making the pipe for the report.
    Pipe,
    /// Making the child, clone(2).
    Fork,
    /// setsid(2).
    Session,
    /// Setting up standard input, output and error, and closing all other descriptors.
    Descriptors,
    /// setrlimit(2) and setpriority(2).
    Limits,
    /// setgroups(2), setresgid(2) and setresuid(2).
    User,
    /// chdir(2).
    Directory,
    /// execve(2), and the signal mask right before it.
    Exec,
}

/// Why a program did not start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StartError {
    /// The step.
    pub step: SpawnStep,
    /// Its errno(3).
    pub errno: i32,
}

/// The shell that runs scripts without a `#!` line.
pub const SHELL: &CStr = c"/bin/sh";

/// Exit code of a child that could not execute its program, the same as in a shell.
pub(crate) const FAILED_CODE: i32 = 127;
