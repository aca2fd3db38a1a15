//! What an agent and its launcher share: the orders to start processes, the reports about them,
//! their output, and the state of the launcher's policy.
//!
//! The launcher may run as root and imports this module, so keep it small and free of jobs,
//! schedules and JSON.
#![forbid(unsafe_code)]

pub mod order;
pub mod output;
pub mod policy;

use crate::codec::fields;
use crate::ident::RunId;

/// The lowest priority of a process.
pub const NICE_MAX: u64 = 19;
/// The variable with the path of the file that gets a copy of the output of a run.
pub const OUTPUT_FILE: &str = "BELLWETHER_OUTPUT_FILE";
/// Marks the ids of the processes that deliver notifications. No record has such a high index.
pub const DELIVERY: u64 = 1 << 63;
/// Commands that only a shell has. On some systems a few of them are also programs, but these can't
/// change the shell that the author of the command has in mind.
pub const SHELL_COMMANDS: [&str; 38] = [
    "!", ".", ":", "[[", "alias", "bg", "break", "case", "cd", "command", "continue", "declare",
    "eval", "exec", "exit", "export", "fg", "for", "function", "if", "jobs", "local", "popd",
    "pushd", "read", "readonly", "return", "set", "shift", "source", "trap", "type", "ulimit",
    "umask", "unset", "until", "while", "{",
];

/// Limits of each process of a run. `None` means that the process has the same limit as the
/// launcher.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProcessLimits {
    /// The size of its own data in memory, in bytes.
    pub memory: Option<u64>,
    /// Processor time in seconds.
    pub cpu_seconds: Option<u64>,
    /// The number of open file descriptors.
    pub open_files: Option<u64>,
    /// The number of processes of its user.
    pub processes: Option<u64>,
    /// The niceness, 0-19.
    pub nice: Option<u64>,
}

fields!(ProcessLimits { memory, cpu_seconds, open_files, processes, nice });

/// Whether `run` is the id of a process that delivers notifications.
pub fn is_delivery(run: RunId) -> bool {
    run.group.0 & DELIVERY != 0
}
