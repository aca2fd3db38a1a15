//! The HTTP/1.1 client that the commands and the requests of jobs share. It blocks, and sends one
//! request on each connection.

pub(crate) mod body;
pub(crate) mod head;
pub(crate) mod tcp;
pub(crate) mod trust;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks `mutex`. A panic ends the program, so poisoning needs no handling.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
