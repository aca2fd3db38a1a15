//! Turns timers of systemd into jobs that start their services.
//!
//! `bellwether import timer` finds the files with `lookup`, and gives their text to [`Import`].
//! Nothing else here touches the system. The rules are those of systemd.syntax(7), systemd.unit(5),
//! systemd.timer(5) and systemd.time(7).
#![forbid(unsafe_code)]

mod calendar;
mod import;
pub mod lookup;
mod name;
mod schedule;
mod span;
#[cfg(test)]
mod tests;
mod timer;
mod unit;

pub use import::{Host, Import};
pub use name::UnitName;
pub use timer::Timer;
pub use unit::Unit;
