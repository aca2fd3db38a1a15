//! The commands that configure the agent and the launcher on this host. They use files and signals,
//! and send no request.

pub(crate) mod check_config;
pub mod keygen;
pub(crate) mod readers;
pub mod reload;
