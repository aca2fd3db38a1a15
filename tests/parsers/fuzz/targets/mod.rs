//! What must hold for any bytes, one function a target. Two drivers call them: `tests/parsers` on
//! every `cargo test`, from seeds, and cargo-fuzz through `fuzz/fuzz_targets`.

mod checks;
pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod cron;
pub(crate) mod crontab;
pub(crate) mod gossip;
pub(crate) mod http;
pub(crate) mod job;
pub(crate) mod journal;
pub(crate) mod launcher;
pub(crate) mod notification;
pub(crate) mod restore;
pub(crate) mod seal;
pub(crate) mod secrets;
pub(crate) mod time;
pub(crate) mod timer;
pub(crate) mod tls;
pub(crate) mod wire;
pub(crate) mod zones;
