//! Routes that act on a job without changing its definition: `trigger` starts it, `silence` stops
//! its notifications, and `acknowledge` closes its incidents.
//!
//! A silence shares two modules with the disabling of a job and the pause of the cluster: `expiry`
//! reads the end from a request, and `suspension` handles a request while one is already in force.

pub(crate) mod acknowledge;
pub(crate) mod expiry;
pub(crate) mod silence;
pub(crate) mod suspension;
pub(crate) mod trigger;
