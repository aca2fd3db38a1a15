//! Makes the settings of an agent or a launcher from flags, environment variables and the
//! configuration file.
//!
//! [`args`] parses the flags, [`load`] combines the sources, and `value` parses each value as its
//! row in the table of settings says. `listen`, `tls`, `peers`, `notify` and `pass_env` check and
//! combine the settings that depend on each other. `dkron` translates those of Dkron.
#![forbid(unsafe_code)]

pub mod args;
pub mod credentials;
mod crypto_policy;
mod dkron;
pub mod file;
pub mod given;
mod listen;
pub mod load;
mod notify;
pub mod notify_value;
pub(crate) mod pass_env;
mod peers;
mod tls;
pub mod value;
mod world;

pub use world::World;

#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
