//! Runs that start a service of systemd instead of a program.
//!
//! The process of such a run is a *supervisor*: this program again, as root, with nothing from the
//! order but the name of the unit. So the table treats the run like any other. The supervisor
//! starts the unit, stops it on SIGTERM, prints its output, and leaves the result in a `record`.
//! After a crash, the next launcher finds the record and starts another supervisor, which starts
//! nothing. `verdict` decides, `bus` talks to systemd in the format of `message`, and `output`
//! prints. For that, `journal` runs journalctl(1), and `streams` finds the output of processes that
//! have left the unit.

mod bus;
mod journal;
mod message;
mod output;
pub(super) mod record;
mod shutdown;
mod streams;
pub(super) mod supervisor;
pub(super) mod timers;
mod verdict;

pub use message::decode_reply;
pub(super) use shutdown::is_shutting_down;
pub use supervisor::supervise;
