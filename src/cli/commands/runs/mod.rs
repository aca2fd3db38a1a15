//! The commands about runs: they start, list, follow and end runs, show the locks and processes
//! that runs hold, and deal with work that has failed or was missed.

pub(crate) mod follow;
pub(crate) mod leftovers;
pub(crate) mod locks;
pub(crate) mod rerun;
pub(crate) mod why;
