//! The commands about the cluster: its nodes, its voters, its creation, and the pause of all
//! schedules.
//!
//! `cluster recover` works on a data directory, and is in [`datadir`](crate::datadir).

pub(crate) mod nodes;
pub(crate) mod pause;
pub(crate) mod setup;
pub(crate) mod voters;
