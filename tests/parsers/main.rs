//! The tests of parsers and schedules, which only compute: against tables, against a second
//! implementation, and with random input.
#![allow(clippy::expect_used, clippy::panic, reason = "what fails here fails the test")]

mod cron_oracle;
mod cron_tables;
mod fuzz;
mod timer_oracle;
