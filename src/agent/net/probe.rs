//! Finds out for a restore whether a server of the cluster of its backup still accepts connections.
//!
//! A host that is off lets a connection wait, so each probe has a thread. The limit of restores is
//! also that of these threads.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};
use mio::Waker;

use bellwether_base::ident::RequestId;

/// How long a probe waits for each server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Stack size of a thread, in bytes.
const STACK_BYTES: usize = 128 * 1024;

/// A request, and the first of its addresses that has accepted a connection.
type Probed = (RequestId, Option<SocketAddr>);

/// The probes of one agent.
#[derive(Debug)]
pub(crate) struct Probes {
    waker: Arc<Waker>,
    sender: Sender<Probed>,
    results: Receiver<Probed>,
}

impl Probes {
    /// Each result wakes the event loop through `waker`.
    pub(crate) fn new(waker: Arc<Waker>) -> Self {
        let (sender, results) = unbounded();
        Self { waker, sender, results }
    }

    /// Begins to try `addresses`. Nothing is sent to them.
    ///
    /// # Errors
    /// When the thread can't be started.
    pub(crate) fn start(
        &self,
        request: RequestId,
        addresses: Vec<SocketAddr>,
    ) -> std::io::Result<()> {
        let sender = self.sender.clone();
        let waker = Arc::clone(&self.waker);
        let run = move || {
            let responds =
                |address: &_| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok();
            let _ = sender.send((request, addresses.into_iter().find(responds)));
            let _ = waker.wake();
        };
        thread::Builder::new().name("probe".into()).stack_size(STACK_BYTES).spawn(run).map(drop)
    }

    /// The next result.
    pub(crate) fn poll(&self) -> Option<Probed> {
        self.results.try_recv().ok()
    }
}
