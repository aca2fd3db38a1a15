//! Ends a call from another thread, as a signal would end its process.

use std::io::{self, ErrorKind};
use std::net::{Shutdown, TcpStream};
use std::process::Child;
use std::sync::{Arc, Mutex, Weak};

use crate::lock;

/// Knows the connection or the curl through which a call can send. The call must register each
/// before it gives it a byte.
#[derive(Default)]
pub(super) struct Canceller(Mutex<CancelState>);

#[derive(Default)]
struct CancelState {
    is_cancelled: bool,
    socket: Weak<TcpStream>,
    curl: Option<Child>,
}

impl Canceller {
    /// After this, the call can send nothing more.
    pub(super) fn cancel(&self) {
        let mut state = lock(&self.0);
        state.is_cancelled = true;
        state.enforce();
    }

    /// Fails if the call was cancelled.
    pub(super) fn check(&self) -> io::Result<()> {
        if lock(&self.0).is_cancelled { Err(ErrorKind::BrokenPipe.into()) } else { Ok(()) }
    }

    pub(super) fn register_socket(&self, socket: &Arc<TcpStream>) {
        let mut state = lock(&self.0);
        state.socket = Arc::downgrade(socket);
        state.enforce();
    }

    /// Forgets the socket, so that another call can have it.
    pub(super) fn release_socket(&self) {
        lock(&self.0).socket = Weak::new();
    }

    pub(super) fn register_curl(&self, curl: Child) {
        let mut state = lock(&self.0);
        state.curl = Some(curl);
        state.enforce();
    }

    pub(super) fn release_curl(&self) -> Option<Child> {
        lock(&self.0).curl.take()
    }
}

impl CancelState {
    fn enforce(&mut self) {
        if !self.is_cancelled {
            return;
        }
        // These fail only if the connection or the process has already ended.
        if let Some(socket) = self.socket.upgrade() {
            let _ = socket.shutdown(Shutdown::Both);
        }
        if let Some(curl) = &mut self.curl {
            let _ = curl.kill().and_then(|()| curl.wait());
        }
    }
}
