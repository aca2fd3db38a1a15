//! The process that starts and watches the jobs of an agent.
//!
//! The launcher starts the processes that its agent orders, reads their output, enforces timeouts,
//! and keeps the result of each run until the agent has stored it on disk. It makes no scheduling
//! decisions and writes no data. It keeps running when its agent ends: jobs continue, and the next
//! agent gets a list of them. The steps to start a process are those of vixie cron's `do_command`.
//! The table of states follows s6-supervise.
//!
//! [`run`] is the launcher; an agent uses [`start`], [`connect`] and [`protocol`]. The program
//! `bellwether-launcher` is [`command::main`].
//!
//! # Where to start an audit
//!
//! The launcher may run as root, and does not trust its agent. Follow an order from the socket to
//! the process:
//!
//! | module | job |
//! |---|---|
//! | [`protocol`] | decodes the requests of the agent, and the replies of callers |
//! | `policy` | decides which users, units and secrets an order may have |
//! | `rights` | switches between the file access rights of the agent, a job and root |
//! | `table` | keeps the state of each run; uses no process, clock or socket |
//! | `secrets` | hands secrets to a run, and masks them in its output |
//! | `process` | starts, signals and measures the processes of runs, and callers |
//! | `unit` | starts and follows units of systemd |
//! | [`spool`] | writes the output of runs to files |
//! | `service` | the event loop that connects all these, and the upgrade in place |
#![forbid(unsafe_code)]

mod client;
pub mod command;
mod daemon;
mod policy;
mod process;
pub mod programs;
pub mod protocol;
pub mod reload;
mod rights;
mod secrets;
mod service;
mod settings;
pub mod spool;
mod table;
#[cfg(test)]
mod testing;
mod unit;

pub use client::{connect, start};
pub use daemon::run;
pub use policy::file::{POLICY_KEYS, ParsedPolicy, PolicyFile, PolicyKey, parse_policy};
pub use policy::grants::Grants;
pub use policy::secret_source::SecretGrant;
pub use process::spawner::JOB_UMASK;
pub use reload::ReloadReport;
pub use rights::AgentIds;
pub use service::upgrade_state::UpgradeState;
pub use settings::{LauncherSettings, Resume};
pub use spool::SpoolLimits;
pub use spool::directories::choose_spool;
pub use table::STOP_GRACE_MAX;
pub use unit::{decode_reply, supervise};

use std::time::Duration;

/// The name of the launcher's socket in the data directory.
pub const SOCKET: &str = "launcher.sock";
/// The socket to which the launcher sends a [`ReloadReport`].
pub const RELOAD_SOCKET: &str = "launcher.reload";
/// The file that a running launcher keeps locked.
pub const LOCK: &str = "launcher.lock";
/// The file with the launcher's process id, for people and scripts.
pub(crate) const PID: &str = "launcher.pid";
/// The log of a launcher that an agent has started.
pub const LOG: &str = "launcher.log";
/// How long a launcher continues to run when it has no agent and no runs.
pub const IDLE_EXIT: Duration = Duration::from_mins(1);

#[cfg(test)]
mod tests;
