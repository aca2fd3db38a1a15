//! The HTTP/1.1 client, which blocks. [`request`] sends the requests of HTTP jobs, webhooks and
//! heartbeats. The commands use the other modules for their connections to an agent.
#![forbid(unsafe_code)]

pub mod body;
pub mod head;
pub mod request;
pub mod tcp;
pub mod trust;

use std::ffi::{OsStr, OsString};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The target of the debug records that `--verbose` shows.
pub const LOG_TARGET: &str = "client";

/// The environment variables of a client. It has no `Debug`, because they may be secrets.
#[derive(Clone)]
pub struct Environment(pub Vec<(OsString, OsString)>);

impl Environment {
    /// The value of a variable, if it is UTF-8.
    fn variable(&self, name: &str) -> Option<String> {
        self.raw_variable(name)?.to_str().map(str::to_owned)
    }

    fn raw_variable(&self, name: &str) -> Option<&OsStr> {
        let (_, value) = self.0.iter().find(|(known, _)| known == name)?;
        Some(value)
    }
}

/// Locks `mutex`. A panic ends the program, so poisoning needs no handling.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
