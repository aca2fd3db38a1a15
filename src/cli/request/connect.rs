//! All that the built-in client does before the first byte of a hop.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use bellwether_agent::certificates::read_public;
use bellwether_tls::{self as tls, HandshakeError, Identity, Stream, Trusted};

use super::failure::{Code, Failure, text_of};
use super::hop::Hop;
use super::message;
use super::url::Target;
use crate::http::tcp::{self, TimedStream};
use crate::http::trust;

/// The time between keepalive probes, as in curl.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// A connection on which nothing was sent yet.
pub(super) struct Connection {
    pub(super) stream: Box<dyn Stream>,
    pub(super) address: Option<SocketAddr>,
    /// The head and the body of the request.
    pub(super) message: String,
}

pub(super) fn open(hop: &Hop<'_>) -> Result<Connection, Failure> {
    let target = Target::parse(hop.url())
        .map_err(|why| Failure::new(Code::BadUrl, format!("the URL {why}")))?;
    let message = message::write(hop.request, &target)?;
    if target.is_https && tls::UNSUPPORTED.is_some() {
        let why = "this program was built without TLS, so HTTPS needs curl";
        return Err(Failure::new(Code::NotBuiltIn, why));
    }
    let socket = connect(hop, &target)?;
    let address = socket.peer_addr().ok();
    // The request works without it.
    let _ = bellwether_sys::tcp::keep_alive(&socket, KEEPALIVE);
    let mut stream: Box<dyn Stream> = Box::new(TimedStream { socket, deadline: hop.deadline() });
    if target.is_https {
        stream = handshake(hop, &target, stream)?;
    }
    Ok(Connection { stream, address, message })
}

fn connect(hop: &Hop<'_>, target: &Target) -> Result<TcpStream, Failure> {
    let Target { host, port, .. } = target;
    let is_timeout = |error: &io::Error| error.kind() == ErrorKind::TimedOut;
    let addresses = tcp::resolve(host, *port, hop.deadline()).map_err(|error| {
        if is_timeout(&error) {
            let why = format!("Resolving timed out after {} milliseconds", hop.elapsed_ms());
            return Failure::new(Code::TimedOut, why);
        }
        Failure::new(Code::UnknownHost, format!("Could not resolve host: {host}"))
    })?;
    tcp::connect(&addresses, hop.deadline()).map_err(|error| {
        let what = format!("Failed to connect to {host} port {port} after {} ms", hop.elapsed_ms());
        if is_timeout(&error) {
            return Failure::new(Code::TimedOut, format!("{what}: Timeout was reached"));
        }
        Failure::new(Code::NoConnection, format!("{what}: {}", text_of(&error)))
    })
}

fn handshake(
    hop: &Hop<'_>,
    target: &Target,
    socket: Box<dyn Stream>,
) -> Result<Box<dyn Stream>, Failure> {
    let trusted = trusted(hop).map_err(|why| Failure::new(Code::TrustStore, why))?;
    let identity = identity(hop).map_err(|why| Failure::new(Code::OwnCertificate, why))?;
    tls::handshake(&target.host, socket, trusted, identity.as_ref()).map_err(|error| match error {
        _ if hop.deadline().left().is_err() => {
            let why = format!("Connection timed out after {} milliseconds", hop.elapsed_ms());
            Failure::new(Code::TimedOut, why)
        }
        HandshakeError::Identity(why) => Failure::new(Code::OwnCertificate, why),
        HandshakeError::Certificate(why) => Failure::new(Code::ServerCertificate, why),
        HandshakeError::Protocol(why) => {
            Failure::new(Code::Handshake, format!("{why}; an old server may need curl"))
        }
    })
}

/// `None` if the job accepts any certificate.
fn trusted(hop: &Hop<'_>) -> Result<Option<Trusted>, String> {
    if hop.request.has("insecure") {
        return Ok(None);
    }
    let bundle = hop.world.variable("CURL_CA_BUNDLE").filter(|path| !path.is_empty());
    let trusted = match hop.request.get("cacert").or(bundle.as_deref()) {
        Some(path) => Trusted::Authorities(read_public(Path::new(path))?),
        None => trust::of_system(hop.world)?
            .ok_or("this host has no trust store; install ca-certificates")?,
    };
    Ok(Some(trusted))
}

fn identity(hop: &Hop<'_>) -> Result<Option<Identity>, String> {
    let Some(escaped) = hop.request.get("cert") else { return Ok(None) };
    let chain = escaped.replace("\\:", ":").replace("\\\\", "\\");
    let key = hop.request.get("key").unwrap_or(&chain);
    // Like curl, this does not ask who else can read the key.
    Ok(Some(Identity { chain: read_public(Path::new(&chain))?, key: read_public(Path::new(key))? }))
}
