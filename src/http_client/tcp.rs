//! Finds the addresses of a host, and connects to the first one that responds (RFC 8305).

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use mio::{Events, Interest, Poll, Token};

use super::lock;

/// How long an address may be silent before the next one is tried beside it.
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);
/// Most addresses of a host that are tried.
const ADDRESSES_MAX: usize = 64;

/// When to give up; `None` means never.
#[derive(Clone, Copy, Debug)]
pub struct Deadline(pub Option<Instant>);

impl Deadline {
    /// The time until then, which is never zero.
    ///
    /// # Errors
    /// `TimedOut` if it has passed.
    pub(crate) fn left(self) -> io::Result<Option<Duration>> {
        match self.0.map(|at| at.saturating_duration_since(Instant::now())) {
            Some(Duration::ZERO) => Err(ErrorKind::TimedOut.into()),
            left => Ok(left),
        }
    }
}

/// The addresses of `host`, in the order in which to try them.
pub fn resolve(host: &str, port: u16, deadline: Deadline) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![(ip, port).into()]);
    }
    // RFC 6761, section 6.3. A container may have no hosts file.
    if host.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")) {
        return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
    }
    let name = (host.to_owned(), port);
    let Some(left) = deadline.left()? else { return name.to_socket_addrs().map(interleaved) };
    // getaddrinfo(3) has no timeout.
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new().spawn(move || sender.send(name.to_socket_addrs()))?;
    receiver.recv_timeout(left).map_err(|_| ErrorKind::TimedOut)?.map(interleaved)
}

/// Lets IPv4 and IPv6 alternate, because often all addresses of one family are unreachable.
fn interleaved(addresses: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut rest: Vec<SocketAddr> = addresses.collect();
    let mut ordered: Vec<SocketAddr> = Vec::new();
    while !rest.is_empty() && ordered.len() < ADDRESSES_MAX {
        let last_family = ordered.last().map(SocketAddr::is_ipv4);
        let next = rest.iter().position(|address| Some(address.is_ipv4()) != last_family);
        ordered.push(rest.remove(next.unwrap_or(0)));
    }
    ordered
}

/// A blocking connection to one of `addresses`.
///
/// # Errors
/// That of the attempt that has failed last, or `TimedOut` at the deadline.
pub fn connect(addresses: &[SocketAddr], deadline: Deadline) -> io::Result<TcpStream> {
    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(ADDRESSES_MAX);
    let mut untried = addresses.iter().enumerate();
    let mut attempts = BTreeMap::<Token, mio::net::TcpStream>::new();
    let mut failure = None;
    loop {
        if let Some((index, address)) = untried.next() {
            match mio::net::TcpStream::connect(*address) {
                Ok(mut socket) => {
                    poll.registry().register(&mut socket, Token(index), Interest::WRITABLE)?;
                    attempts.insert(Token(index), socket);
                }
                Err(error) => {
                    // That this host lacks IPv6 says less than the answer of a server.
                    failure.get_or_insert(error);
                    continue;
                }
            }
        }
        if attempts.is_empty() {
            return Err(failure.unwrap_or_else(|| ErrorKind::AddrNotAvailable.into()));
        }
        let mut timeout = deadline.left()?;
        if untried.len() > 0 {
            timeout = Some(timeout.map_or(ATTEMPT_DELAY, |left| left.min(ATTEMPT_DELAY)));
        }
        match poll.poll(&mut events, timeout) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            result => result?,
        }
        for event in &events {
            let Some(socket) = attempts.remove(&event.token()) else { continue };
            match socket.take_error()? {
                Some(error) => failure = Some(error),
                None => return blocking(socket.into()),
            }
        }
    }
}

fn blocking(socket: TcpStream) -> io::Result<TcpStream> {
    socket.set_nonblocking(false)?;
    // Without this option, a request waits for the acknowledgement of the TLS handshake.
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// A handle to a connection whose reads and writes fail with `TimedOut` after the deadline.
#[derive(Clone)]
pub(crate) struct TimedStream {
    pub(crate) socket: Arc<TcpStream>,
    deadline: Arc<Mutex<Deadline>>,
}

impl TimedStream {
    pub(crate) fn new(socket: TcpStream, deadline: Deadline) -> Self {
        Self { socket: Arc::new(socket), deadline: Arc::new(Mutex::new(deadline)) }
    }

    /// Sets the deadline of all handles.
    pub(crate) fn set_deadline(&self, deadline: Deadline) {
        *lock(&self.deadline) = deadline;
    }
}

impl Read for TimedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            self.socket.set_read_timeout(lock(&self.deadline).left()?)?;
            match self.socket.as_ref().read(buffer) {
                Err(error) if is_temporary(&error) => {}
                result => return result,
            }
        }
    }
}

impl Write for TimedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            self.socket.set_write_timeout(lock(&self.deadline).left()?)?;
            match self.socket.as_ref().write(bytes) {
                Err(error) if is_temporary(&error) => {}
                result => return result,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_temporary(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_families_alternate_up_to_the_limit() {
        let addresses =
            ["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:4"].map(|it| it.parse().unwrap());
        let ports = Vec::from_iter(interleaved(addresses.into_iter()).iter().map(SocketAddr::port));
        assert_eq!(ports, [1, 4, 2, 3]);
        assert_eq!(interleaved(addresses.into_iter().cycle().take(99)).len(), ADDRESSES_MAX);
    }

    #[test]
    fn a_silent_address_does_not_keep_the_next_one_from_being_tried() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [silent, working] = listeners.each_ref().map(|it| it.local_addr().unwrap());
        // The kernel drops what exceeds the queue of a listener.
        bellwether_sys::tcp::queue_up_to(0, &listeners[0]).unwrap();
        let queued = TcpStream::connect(silent).unwrap();
        let closed = queued.local_addr().unwrap();
        for (addresses, seconds, wanted) in [
            (&[silent, closed, working][..], 60, Ok(working)),
            (&[closed], 60, Err(ErrorKind::ConnectionRefused)),
            (&[closed, silent], 1, Err(ErrorKind::TimedOut)),
        ] {
            let deadline = Deadline(Some(Instant::now() + Duration::from_secs(seconds)));
            let found = connect(addresses, deadline).and_then(|socket| socket.peer_addr());
            assert_eq!(found.map_err(|error| error.kind()), wanted, "{addresses:?}");
        }
    }
}
