//! The socket of a connection to the API, with or without TLS.

use std::io::{self, Write};
use std::net::Shutdown;

use mio::event::Source;
use mio::net::{TcpStream, UnixStream};

use super::received::{Received, read_plain};
use super::tls::TlsSocket;

/// The socket of a client.
#[derive(Debug)]
pub(crate) enum ClientSocket {
    Tcp(TcpStream),
    Unix(UnixStream),
    Tls(Box<TlsSocket>),
}

impl ClientSocket {
    /// Reads from the socket at most once.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Received> {
        match self {
            Self::Tcp(stream) => read_plain(stream, buffer),
            Self::Unix(stream) => read_plain(stream, buffer),
            Self::Tls(tls) => tls.read(buffer),
        }
    }

    /// Writes the beginning of `bytes`, and returns how many of them the kernel has. After an
    /// error, the next call must begin with the same bytes.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.write(bytes),
            Self::Unix(stream) => stream.write(bytes),
            Self::Tls(tls) => tls.write(bytes),
        }
    }

    /// Shuts down the sending side, so that the client sees the end of the stream.
    pub(super) fn shut_down_sending(&mut self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.shutdown(Shutdown::Write),
            Self::Unix(stream) => stream.shutdown(Shutdown::Write),
            Self::Tls(tls) => {
                tls.close();
                tls.stream.shutdown(Shutdown::Write)
            }
        }
    }

    /// What to wait for events of.
    pub(super) fn source(&mut self) -> &mut dyn Source {
        match self {
            Self::Tcp(stream) => stream,
            Self::Unix(stream) => stream,
            Self::Tls(tls) => &mut tls.stream,
        }
    }

    /// The state of TLS, if the connection was accepted at a port for it.
    pub(super) fn tls(&mut self) -> Option<&mut TlsSocket> {
        match self {
            Self::Tls(tls) => Some(tls),
            Self::Tcp(_) | Self::Unix(_) => None,
        }
    }
}
