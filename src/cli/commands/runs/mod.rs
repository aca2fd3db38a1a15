//! The commands about runs: they start, list, follow and end runs, show the locks and processes
//! that runs hold, and deal with work that has failed or was missed.

pub(crate) mod ack;
mod follow;
pub(crate) mod kill;
pub(crate) mod leftovers;
pub(crate) mod list;
pub(crate) mod locks;
pub(crate) mod lookup;
pub(crate) mod output;
pub(crate) mod rerun;
pub(crate) mod start;
pub(crate) mod why;
