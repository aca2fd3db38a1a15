//! What an agent and its launcher share: the orders to start processes, the reports about them,
//! their output, and the state of the launcher's policy.
//!
//! The launcher may run as root and imports this module, so keep it small and free of jobs,
//! schedules and JSON.

pub mod crontab;
pub mod leftover;
pub mod order;
pub mod output;
pub mod policy;
pub mod secret;
pub mod unit;

use crate::codec::{fields, variants};
use crate::ident::RunId;

/// The lowest priority of a process.
pub const NICE_MAX: u64 = 19;
/// What an account without a home has in its place. Any other home that is missing may only be
/// away, and a relative path would then lead to the wrong files.
pub const NO_HOME: [&str; 3] = ["", "/nonexistent", "/dev/null"];
/// The variable by which an order asks for an empty directory instead of `/`, if its user has no
/// home. The process does not get it.
pub const EMPTY_DIRECTORY_MARK: &str = "BELLWETHER_EMPTY_DIRECTORY";
/// The variable with the path of the file that gets a copy of the output of a run.
pub const OUTPUT_FILE: &str = "BELLWETHER_OUTPUT_FILE";
/// Marks the ids of the processes that deliver notifications. No record has such a high index.
pub const DELIVERY: u64 = 1 << 63;
/// curl, with its options on the standard input. `-q` ignores the file with a user's own options.
pub const CURL: [&str; 4] = ["curl", "-q", "-K", "-"];
/// The launcher's own program as an HTTP client, with the input and the output of [`CURL`].
/// `bellwether-launcher` passes this on to `bellwether`.
pub const REQUEST: [&str; 2] = ["/proc/self/exe", "job-request"];
/// The same program as a *caller*: a resident process that sends the requests of many runs.
pub const CALLER: [&str; 2] = ["/proc/self/exe", "job-caller"];
/// The variable that marks an order for [`REQUEST`] which a caller may carry out. The variables
/// before it are those of the node.
pub const CALL_MARK: &str = "BELLWETHER_CALL";
/// The value of [`CALL_MARK`] for a call that may share a connection.
pub const KEEP_ALIVE: &str = "keep-alive";
/// The variable and its value with which [`REQUEST`] leaves all to curl.
pub const PREFERS_CURL: (&str, &str) = ("BELLWETHER_HTTP_CLIENT", "curl");
/// The variables from which curl takes a proxy.
pub const PROXY_VARIABLES: [&str; 5] =
    ["http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];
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

/// Limits of all processes of a run together. `None` means no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RunLimits {
    /// Memory in use, in bytes.
    pub memory: Option<u64>,
    /// Processor time, in percent of one processor.
    pub cpu_percent: Option<u64>,
    /// The number of processes and threads.
    pub tasks: Option<u64>,
}

fields!(RunLimits { memory, cpu_percent, tasks });

impl RunLimits {
    /// The key of a limit that only a cgroup can enforce, if one is set.
    pub fn needs_cgroup(self) -> Option<&'static str> {
        if self.cpu_percent.is_some() {
            Some("cpu_percent")
        } else if self.tasks.is_some() {
            Some("tasks")
        } else {
            None
        }
    }
}

/// How a launcher finds the processes of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tracking {
    /// Each run has a cgroup.
    Cgroup,
    /// It searches /proc for the session of the run and for its descendants.
    Session,
    /// It knows only the process group. Only stored registrations have this method.
    ProcessGroup,
}

variants!(Tracking "method of tracking" {
    Cgroup = 0 "cgroup",
    Session = 1 "session",
    ProcessGroup = 2 "process-group",
});

/// Whether `run` is the id of a process that delivers notifications.
pub fn is_delivery(run: RunId) -> bool {
    run.group.0 & DELIVERY != 0
}
