//! TLS 1.2 and 1.3 for the API, the command line and the requests of jobs.
//!
//! The agent gets a [`Server`] from [`server`], a command gets a [`Client`] from [`client`], and a
//! request calls [`handshake`]. All take the contents of files; `agent::certificates` reads them.
//! `engine` implements them with rustls. Without the Cargo feature `tls`, they return an error.
//! `docs/tls.md` has the rules.
#![forbid(unsafe_code)]

#[cfg(feature = "tls")]
mod engine;
#[cfg(feature = "tls")]
pub use engine::{Roots, client, handshake, server, shared_handshake};

#[cfg(not(feature = "tls"))]
mod absent;
#[cfg(not(feature = "tls"))]
pub use absent::{Roots, client, handshake, server, shared_handshake};

use std::fmt::Debug;
use std::io::{self, Read, Write};

use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;

/// What a program without TLS says to settings and addresses that need it; `None` if it has TLS.
pub const UNSUPPORTED: Option<&str> = if cfg!(feature = "tls") { None } else { Some(NOT_BUILT) };
const NOT_BUILT: &str = "this program was built without TLS; build it with the Cargo feature tls";

/// A file with certificates or a key in the PEM format. It has no `Debug`, because of the key.
pub struct Pem {
    /// The name of the file, for messages.
    pub name: String,
    /// Its content.
    pub bytes: Vec<u8>,
}

/// What one side proves itself with.
pub struct TlsIdentity {
    /// Its own certificate, followed by those of the intermediate CAs.
    pub chain: Pem,
    /// The private key of the first certificate.
    pub key: Pem,
}

/// The servers that a client accepts.
pub enum Trusted {
    /// Those whose certificate is in this file or is issued by one in it, and has their name.
    Authorities(Pem),
    /// Only the one that has the first certificate in this file, under any name.
    Exactly(Pem),
    /// Like `Authorities`, for the files of a trust store.
    System {
        /// Where they are, for messages.
        name: String,
        /// Some of them may have no certificate.
        files: Vec<Pem>,
    },
}

impl Trusted {
    /// Where the certificates are, for messages.
    pub fn name(&self) -> &str {
        match self {
            Self::Authorities(file) | Self::Exactly(file) => &file.name,
            Self::System { name, .. } => name,
        }
    }
}

/// Why a [`handshake`] has failed, with a message.
#[derive(Debug)]
pub enum HandshakeError {
    /// The certificate or the key of the client cannot be used.
    Identity(String),
    /// The certificate of the server is refused.
    Certificate(String),
    /// The two sides have not agreed, or the connection has failed.
    Protocol(String),
}

/// A certificate in the file for clients.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ListedCertificate {
    /// Its subject, such as `O=Shop, CN=ann`, without control characters and shortened if long.
    pub subject: String,
    /// Its fingerprint, as `openssl x509 -fingerprint -sha256` prints it.
    pub sha256: String,
    /// Whether it also admits the certificates that it has issued.
    pub is_ca: bool,
}

/// When peers accept a chain: while its first certificate is valid, and the intermediate CA that
/// has issued it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lifetime {
    /// That time.
    pub validity: Validity,
    /// The file, line and name of the certificate that begins it, as the subject of a sentence.
    pub last_to_begin: String,
    /// The same for the one that ends it.
    pub first_to_end: String,
}

impl Lifetime {
    /// Which certificate is not valid at `now`, and why.
    pub fn error(&self, now: Wall) -> Option<String> {
        let is_over = now > self.validity.until;
        let which = if is_over { &self.first_to_end } else { &self.last_to_begin };
        Some(format!("{which} {}", self.validity.error(now)?))
    }
}

/// The time in which a certificate is valid. It includes both ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Validity {
    /// Its beginning.
    pub from: Wall,
    /// Its end.
    pub until: Wall,
}

impl Validity {
    /// Whether `now` is in this time.
    pub fn includes(self, now: Wall) -> bool {
        (self.from..=self.until).contains(&now)
    }

    /// What is wrong at `now`, as the predicate of a sentence about a certificate.
    pub fn error(self, now: Wall) -> Option<String> {
        if now > self.until {
            Some(format!("expired at {}", format_utc(self.until)))
        } else if now < self.from {
            Some(format!("is not valid before {}", format_utc(self.from)))
        } else {
            None
        }
    }
}

/// A certificate with its key, and the CAs of clients.
pub trait Server: Debug {
    /// The state of a new connection.
    ///
    /// # Errors
    /// If the system has no random numbers.
    fn accept(&self) -> io::Result<Box<dyn Session>>;

    /// When the certificate is valid.
    fn lifetime(&self) -> &Lifetime;

    /// A message with file and line for each part of the files that is of no use.
    fn warnings(&self) -> &[String];

    /// The certificates in the file for clients, in its order; none if clients need no certificate.
    fn listed_clients(&self) -> Vec<ListedCertificate>;

    /// A server with another certificate that accepts the same clients.
    ///
    /// # Errors
    /// Those of [`server`].
    fn renewed(&self, identity: &TlsIdentity, now: Wall) -> Result<Box<dyn Server>, String>;

    /// Checks the client of `session`, which may come from an earlier `Server`. A handshake only
    /// proves that the client has the key of its certificate, so that a client without a valid one
    /// can check the health of the node, and can be told in HTTP what is wrong.
    ///
    /// # Errors
    /// A message for the client, if a certificate is required and it has no valid one.
    fn check_client(&self, session: &dyn Session, now: Wall) -> Result<(), String>;
}

/// The state of one connection of a server. It owns no socket, and never waits.
pub trait Session: Debug {
    /// Reads from `socket` once, and decrypts the complete records. Call it only if there is no
    /// plaintext to read.
    ///
    /// # Errors
    /// Those of the socket, and `InvalidData` if the protocol fails. Then send the alert.
    fn receive(&mut self, socket: &mut dyn Read) -> io::Result<()>;

    /// Whether [`Session::read`] has bytes or the end of the stream.
    fn has_input(&self) -> bool;

    /// Takes plaintext. Returns 0 at the end of the stream.
    ///
    /// # Errors
    /// `WouldBlock` if there is none.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize>;

    /// Encrypts the beginning of `bytes`, and returns its length.
    ///
    /// # Errors
    /// If the protocol has failed.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize>;

    /// Writes all waiting records to `socket`.
    ///
    /// # Errors
    /// Those of the socket. The rest of the records keeps waiting.
    fn send(&mut self, socket: &mut dyn Write) -> io::Result<()>;

    /// Adds the record that tells the client that nothing was cut off.
    fn close(&mut self);

    /// Whether the handshake is incomplete.
    fn is_handshaking(&self) -> bool;

    /// The certificates of the client in the DER format, its own first. They are not checked.
    fn client_chain(&self) -> Vec<&[u8]>;
}

/// Whom a command trusts, and its own certificate.
pub trait Client {
    /// Completes a handshake over the blocking `socket` with the server `host`, which is a name or
    /// an IP address.
    ///
    /// # Errors
    /// Its message says what to do. Its kind is that of the socket's error, or else `InvalidData`
    /// or `InvalidInput`.
    fn connect(&self, host: &str, socket: Box<dyn Stream>) -> io::Result<Box<dyn Stream>>;

    /// A message with file and line for each part of the user's files that is of no use.
    fn warnings(&self) -> &[String];

    /// The same for the trust store of the system.
    fn remarks(&self) -> &[String];
}

/// A connection in both directions.
pub trait Stream: Read + Write {}

impl<S: Read + Write> Stream for S {}
