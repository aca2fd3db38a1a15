//! The processes of runs: how they are started, found, signalled and measured.
//!
//! `spawner` starts the first process of a run, and `children` keeps its pipes. `tree` decides
//! which other processes belong to the run, with the help of `cgroups`, and `tracker` signals and
//! measures them. `leftovers` does so after the run has ended. A `caller` is one process for
//! the HTTP requests of many runs.

pub(crate) mod caller;
pub(crate) mod cgroups;
pub(crate) mod children;
pub(crate) mod explain;
pub(crate) mod leftovers;
pub(crate) mod spawner;
pub(crate) mod tracker;
pub(crate) mod tree;
