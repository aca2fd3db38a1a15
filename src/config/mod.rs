//! Makes the settings of an agent or a launcher from flags, environment variables and the
//! configuration file.
//!
//! [`load`] combines the sources, and `value` parses each value as its row in the table says.
//! `listen`, `peers`, `notify` and `pass_env` check the settings that depend on each other.

pub(crate) mod dkron;
pub(crate) mod file;
mod listen;
pub mod load;
mod notify;
mod notify_value;
pub(crate) mod pass_env;
mod peers;
pub mod table;
pub mod types;
pub(crate) mod value;
mod world;

pub use world::World;
