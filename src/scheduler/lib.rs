//! The replicated state: which due times are claimed, and what happens to their runs. A module uses
//! only those above it.
#![forbid(unsafe_code)]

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
