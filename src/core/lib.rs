//! What a job is, when it is due, and what happens to its runs. A module uses only those above it.
#![forbid(unsafe_code)]

// When a job is due.
pub mod cron;

// Reads and writes JSON.
pub mod json;

// The definition of a job.
pub mod job;

// The replicated state, and the records that change it.
pub mod store;

// The audit log.
pub mod audit;

// Which due times are claimed.
pub mod schedule;

// Finds what is certain to go wrong.
pub mod problems;

// Orders runs, and follows them to their end.
pub mod run;

// What a monitoring system learns.
pub mod metrics;

// The table of settings, and their values.
pub mod settings;
