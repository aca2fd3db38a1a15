//! bellwether: a distributed cron daemon that reports failed and missed runs.
//!
//! # Use as a library
//! The crates are internal to the program, and change with any release. Only four parsers keep
//! their paths and entry points: [`cron`] for schedules, [`job`] for definitions, [`crontab`] and
//! [`timers`].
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
//! 6. [`store::DueTime`] decides the outcome over all nodes, attempts and reruns. Work that is left
//!    undone becomes a [`store::Incident`], which the API, the metrics and the notifications read.
//! 7. A [`store::ParentResult`] starts the job's children. One that follows each host has a single
//!    claim for all of them, and each run waits for the parent's result on its host.
//!
//! [`agent`] is the event loop around all this. A request arrives through [`http`] and [`api`] and
//! continues with step 2. Messages from other nodes arrive through [`mesh`]. The agent reads
//! [`job_files`], and the leader turns their differences into records.
//!
//! # Rules that always hold
//! - No process without a claim: a start is decided once and is on disk before anything starts.
//! - A retry, a callback, or a run that waits for its parent or for its turn in a roll gets no
//!   order before its release is committed. Until then, it can't be lost.
//! - A node records that it accepts an order before it asks for a process. A repeated order starts
//!   nothing.
//! - An order expires soon after the last message of its node. A run moves to another node only if
//!   it was never ordered, or its node has given the order back.
//! - The launcher starts no order after its deadline, however long it was suspended.
//! - Each log keeps space in reserve, so that runs go on on a full disk, and can be stopped.
//! - A request needs its rights until its change is in the journal.
//! - The state depends only on the journal: `apply` sees the record and the state, but not the
//!   clock, a time zone or a setting. Of a schedule, it reads only the time of `@at` or `@after`.
//! - A leader decides nothing below [`store::SCHEMA_MIN`]. Older rules exist only in `apply`.
//! - An effect that depends on a write leaves the node only after that write is on disk. The report
//!   of a run's end depends on none, but the launcher keeps that end until it is in the runs log.
//! - The first reported end that is committed stays, whatever its node reports after a crash.
//! - A single node is a cluster with one voter. No code asks how many voters there are.
//! - Tests can break each rule that the safety of a cluster depends on ([`fault`]). A simulated
//!   cluster must then fail.
//! - The [`launcher`] may run as root. Its program, `bellwether-launcher`, contains only the crates
//!   `launcher`, `sys` and `base`.
//!
//! # The crates, lowest layer first
//! Each is a directory below `src`. This package adds only the two programs and the paths below.
//!
//! | crate | modules | what it knows |
//! |---|---|---|
//! | `base` | [`ident`], [`time`], [`codec`], [`text`], [`exec`] and others | the vocabulary |
//! | `consensus` | [`journal`], [`cluster`], [`mesh`] | what is durable, who leads, who is alive |
//! | [`cron`] | | schedules and time zones |
//! | [`json`] | | strict JSON, and its canonical form |
//! | [`job`] | | the definition of a job |
//! | `scheduler` | [`store`], [`schedule`], [`run`] and others | the state, due times, runs |
//! | [`settings`] | | the table of settings |
//! | [`http`] | | HTTP/1.1, but no route |
//! | `api_types` | [`api::types`] and others | the JSON objects, and the words for a failure |
//! | [`api`] | | the routes |
//! | [`notification`] | | alerts and their delivery |
//! | [`node`] | | the state machine that contains all of these, and its metrics |
//! | [`sys`] | | the operating system: the only `libc`, the only `unsafe` |
//! | [`launcher`] | | the processes of jobs |
//! | [`tls`] | | TLS for the API and the command line |
//! | [`crontab`] | | how cron reads a crontab |
//! | [`job_files`] | | the files that define jobs |
//! | [`timers`] | | the timers of systemd |
//! | [`agent`] | | the event loop: sockets, disks and the launcher |
//! | [`config`] | | flags, variables and the configuration file |
//! | `http_client` | | the client that sends the requests of jobs and of commands |
//! | [`cli`] | | the command line |
//!
//! Cargo keeps the crates in their layers. `tests/tidy` checks the order of the modules inside a
//! crate, that the crates up to `node` stay pure, and the code style.
#![forbid(unsafe_code)]

// Pure decisions: no clock, file, socket, thread, environment or random source.
pub use bellwether_base::{
    buffer, codec, english, exec, fault, ident, key_value, rng, text, time, timer,
};
pub use bellwether_consensus::{cluster, journal, mesh};
pub use bellwether_scheduler::{audit, problems, run, schedule, store};
pub use bellwether_settings as settings;
pub use {bellwether_api as api, bellwether_http as http};
pub use {bellwether_cron as cron, bellwether_job as job, bellwether_json as json};
pub use {bellwether_node as node, bellwether_notification as notification};

// What may run as root.
pub use {bellwether_launcher as launcher, bellwether_sys as sys};

// The rest of the program `bellwether`.
pub use {bellwether_agent as agent, bellwether_cli as cli, bellwether_config as config};
pub use {bellwether_crontab as crontab, bellwether_job_files as job_files};
pub use {bellwether_timers as timers, bellwether_tls as tls};
