//! Sets how long a TCP connection waits for a silent peer, and how many may wait until they are
//! accepted.

use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::net::{self, sockopt};

/// Makes the kernel close a connection whose peer has acknowledged nothing for `timeout`, at least
/// a second (tcp(7), `TCP_USER_TIMEOUT`). Also enables keepalive probes after the same time of
/// silence. Without the timeout, a connection with unacknowledged data stays open for up to a
/// quarter of an hour after the peer has lost its power. Without the probes, an idle connection
/// stays open forever.
///
/// # Errors
/// Those of setsockopt(2).
pub fn give_up_after(socket: &impl AsFd, timeout: Duration) -> io::Result<()> {
    let ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    sockopt::set_tcp_user_timeout(socket, ms)?;
    sockopt::set_tcp_keepidle(socket, timeout.max(Duration::from_secs(1)))?;
    sockopt::set_tcp_keepintvl(socket, Duration::from_secs(1))?;
    Ok(sockopt::set_socket_keepalive(socket, true)?)
}

/// Sends a keepalive probe after each `interval` of silence, so that no firewall forgets the
/// connection.
///
/// # Errors
/// Those of setsockopt(2).
pub fn keep_alive(socket: &impl AsFd, interval: Duration) -> io::Result<()> {
    sockopt::set_tcp_keepidle(socket, interval)?;
    sockopt::set_tcp_keepintvl(socket, interval)?;
    Ok(sockopt::set_socket_keepalive(socket, true)?)
}

/// Lets up to `count` connections wait until `listener` accepts them, or fewer if the system has a
/// lower limit (`net.core.somaxconn`). The kernel drops further ones, and their clients try again
/// only after a second.
///
/// # Errors
/// Those of listen(2).
pub fn queue_up_to(count: i32, listener: &impl AsFd) -> io::Result<()> {
    Ok(net::listen(listener, count)?)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn as_many_connections_wait_as_the_listener_allows() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        queue_up_to(250, &listener).unwrap();
        let address = listener.local_addr().unwrap();
        // Without that, the last ones would wait in vain.
        let wait = Duration::from_secs(5);
        let waiting: io::Result<Vec<TcpStream>> =
            (0..250).map(|_| TcpStream::connect_timeout(&address, wait)).collect();
        assert_eq!(waiting.unwrap().len(), 250);
    }

    #[test]
    fn a_timeout_can_be_set_on_a_stream_but_not_on_a_file() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        give_up_after(&stream, Duration::from_secs(5)).unwrap();
        let file = tempfile::tempfile().unwrap();
        assert!(give_up_after(&file, Duration::from_secs(5)).is_err());
    }
}
