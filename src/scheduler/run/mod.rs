//! The life of a run, from its claim to its end.
//!
//! The module has two parts that exchange orders and reports: `dispatch` works on the leader, and
//! `worker` on the node that runs the job. A leader also uses them to run jobs on its own node. The
//! module never reads a schedule, and takes no part in elections. The module `node` drives both
//! parts and delivers their messages.

mod backoff;
pub mod blocked;
pub mod dispatch;
pub mod judge;
pub mod last_lines;
pub mod launch;
mod reported_end;
mod rules;
pub mod running_max;
pub mod runs_log;
pub mod session;
pub mod table;
pub mod tracking;
pub mod wire;
pub mod worker;

pub use rules::{ORDERS_END_AFTER, leased};
