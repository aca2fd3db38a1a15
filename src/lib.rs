//! bellwether: a distributed cron daemon that neither loses a scheduled run nor starts one twice.
//!
//! # Design
//! All decisions are made by pure state machines; thin modules around them handle sockets, files,
//! processes and clocks. [`node::Node`] takes an input and the time, and returns effects. It has no
//! clock, socket, file, thread or random source, so the agent's event loop and a simulator drive
//! the same code.
//!
//! # Where to start reading
//! Follow one due time of a job:
//!
//! 1. [`schedule`] finds that the job is due and proposes a `Claim`.
//! 2. [`node`] appends the claim to the journal and gives it to the disk.
//! 3. When a majority of the voters has it on disk, [`cluster`] says that it is committed, and
//!    [`store`] applies it to the state.
//! 4. [`run`] orders a node to start the run. That node writes to its runs log that it has accepted
//!    the order, and then asks the [`launcher`] for a process.
//! 5. When the process has ended, the leader appends a `Finished` record.
//!
//! [`agent`] is the event loop around all this. A request arrives through [`http`] and [`api`] and
//! continues with step 2. Messages from other nodes arrive through [`mesh`].
//!
//! # Rules that always hold
//! - No process without a claim: a start is decided once and is on disk before anything starts.
//! - A node records that it accepts an order before it asks for a process. A repeated order starts
//!   nothing.
//! - The state depends only on the journal: `apply` sees the record and the state, but not the
//!   clock, a time zone, a schedule or a setting.
//! - An effect that depends on a write leaves the node only after that write is on disk.
//! - A single node is a cluster with one voter. No code asks how many voters there are.
//! - Tests can break each rule that the safety of a cluster depends on ([`fault`]). A simulated
//!   cluster must then fail.
//! - A module uses only modules that are listed above it here, except that those of the first group
//!   may use each other. `tests/tidy` checks this and the code style.
//! - The [`launcher`] may run as root. It uses only `logger`, [`exec`], [`sys`] and some of the
//!   vocabulary, which have a common limit on their size. Before it starts, [`cli`] and [`config`]
//!   parse the command line of its process, and read nothing else.
//!
//! # The modules, lowest layer first
#![warn(missing_docs)]

#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
compile_error!("bellwether needs Linux on a 64-bit processor");

// Unit tests and integration tests share files, which call this crate by its name.
#[cfg(test)]
extern crate self as bellwether;

// Vocabulary: these use only the standard library.
pub mod buffer;
pub mod codec;
pub mod fault;
pub mod ident;
pub mod key_value;
pub mod rng;
pub mod text;
pub mod time;
pub mod timer;

// Pure decisions: no clock, file, socket, thread, environment or random source.
// What an agent and its launcher share.
pub mod exec;

// When a job is due.
pub mod cron;

// Reads and writes JSON.
pub mod json;

// What a job is, how bytes survive a crash, and the replicated state.
pub mod job;
pub mod journal;
pub mod store;
// The audit log.
pub mod audit;
// Which due times are claimed, and what happens to the runs.
pub mod schedule;

pub mod run;
// What a monitoring system learns.
pub mod metrics;
// Who leads and what is committed; how nodes connect; HTTP.
pub mod cluster;
pub mod http;
pub mod mesh;

// The table of settings, and their values.
pub mod settings;

// The routes of the API.
pub mod api;
// Notifications.
pub mod notification;
// The state machine that contains all of them.
pub mod node;

// The operating system: the only `libc`, the only `unsafe`.
pub mod sys;

// The programs: the only event loops.
// The log of the launcher and the agent.
mod logger;

// Starts and watches the processes of jobs.
pub mod launcher;

// TLS for the API and the command line.
pub mod tls;

// Connects a node to sockets, disks and the launcher.
pub mod agent;

// Reads flags, variables and the configuration file.
pub mod config;

// The command line.
pub mod cli;
