//! Makes the settings of an agent or a launcher from flags, environment variables and the
//! configuration file.
//!
//! [`load`] combines the sources, and `value` parses each value as its row in the table of settings
//! says. `listen`, `tls`, `peers`, `notify` and `pass_env` check and combine the settings that
//! depend on each other. `dkron` translates those of Dkron.

pub(crate) mod credentials;
mod dkron;
pub(crate) mod file;
pub mod given;
mod listen;
pub mod load;
mod notify;
pub(crate) mod notify_value;
pub(crate) mod pass_env;
mod peers;
mod tls;
pub(crate) mod value;
mod world;

pub use world::World;

#[cfg(test)]
pub(crate) mod tests;
