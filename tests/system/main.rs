//! The tests that run the program. `cargo test --test system api::` runs those of one module.
//!
//! They are threads of one process, and start other processes at any moment. So a test changes
//! nothing that the whole process has, such as the environment, the umask or the working directory.
//! It opens descriptors with `O_CLOEXEC`, and makes executable files with
//! [`common::write_program`] or [`common::copy_program`]. It starts processes with
//! [`common::isolated`], so that they depend on nothing that the host has.
#![allow(clippy::expect_used, clippy::panic, reason = "what fails here fails the test")]

mod answers;
mod api;
mod api_walk;
mod audit;
mod backup;
mod bad_input;
mod browser;
mod callbacks;
mod causes;
mod cli;
mod cluster;
mod commands;
mod common;
mod crontab;
mod defaults;
mod disk_full;
mod durability;
mod files;
mod get_started;
mod golden;
mod harness;
mod import;
mod import_timer;
mod incidents;
mod journal_tools;
mod manual;
mod metrics;
mod next;
mod notify;
mod outputs;
mod processes;
mod security;
mod service;
mod setup;
mod skips;
mod soak;
mod survival;
#[cfg(feature = "tls")]
mod tls;
