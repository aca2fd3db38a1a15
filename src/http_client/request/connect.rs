//! All that the built-in client does before the first byte of a hop.

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bellwether_agent::certificates::read_public;
use bellwether_tls::{self as tls, HandshakeError, Roots, Stream, TlsIdentity};

use super::failure::{Code, RequestFailure, text_of};
use super::hop::Hop;
use super::pool::{ConnectionKey, PooledConnection};
use super::url::Destination;
use super::{message, roots};
use crate::tcp::{self, TimedStream};

/// The time between keepalive probes, as in curl.
const KEEPALIVE: Duration = Duration::from_mins(1);

/// A hop of which nothing was sent yet.
pub(super) struct Prepared {
    pub(super) connection: PooledConnection,
    /// The head and the body of the request.
    pub(super) message: String,
}

pub(super) fn open(hop: &Hop<'_>) -> Result<Prepared, RequestFailure> {
    let target = Destination::parse(hop.url())
        .map_err(|why| RequestFailure::new(Code::BadUrl, format!("the URL {why}")))?;
    let message = message::write(hop.request, &target)?;
    if target.is_https && tls::UNSUPPORTED.is_some() {
        let why = "this program was built without TLS, so HTTPS needs curl";
        return Err(RequestFailure::new(Code::NotBuiltIn, why));
    }
    let route = ConnectionKey {
        is_https: target.is_https,
        host: target.host.clone(),
        port: target.port,
        is_insecure: hop.request.has("insecure"),
        ca_file: hop.request.get("cacert").map(str::to_owned),
    };
    if let Some(connection) = hop.context.pool.and_then(|pool| pool.take(&route)) {
        connection.transport.set_deadline(hop.deadline());
        hop.context.canceller.register_socket(&connection.transport.socket);
        return Ok(Prepared { connection, message });
    }
    let transport = TimedStream::new(connect(hop, &target)?, hop.connect_deadline());
    hop.context.canceller.register_socket(&transport.socket);
    // The request works without it.
    let _ = bellwether_sys::tcp::keep_alive(&transport.socket, KEEPALIVE);
    let mut stream: Box<dyn Stream + Send> = Box::new(transport.clone());
    if route.is_https {
        stream = handshake(hop, &route, stream)?;
    }
    transport.set_deadline(hop.deadline());
    let connection = PooledConnection { stream, transport, route, since: hop.context.started };
    Ok(Prepared { connection, message })
}

fn connect(hop: &Hop<'_>, target: &Destination) -> Result<TcpStream, RequestFailure> {
    let Destination { host, port, .. } = target;
    let mut shown_host = host.clone();
    let mut shown_port = port.to_string();
    if hop.request.redirects() > 0 {
        shown_host = hop.mask.masked(host);
        shown_port = hop.mask.masked(&shown_port);
    }
    let is_timeout = |error: &io::Error| error.kind() == ErrorKind::TimedOut;
    let addresses = tcp::resolve(host, *port, hop.connect_deadline()).map_err(|error| {
        if is_timeout(&error) {
            let why = format!("Resolving timed out after {} milliseconds", hop.elapsed_ms());
            return RequestFailure::new(Code::TimedOut, why);
        }
        RequestFailure::new(Code::UnknownHost, format!("Could not resolve host: {shown_host}"))
    })?;
    tcp::connect(&addresses, hop.connect_deadline()).map_err(|error| {
        let ms = hop.elapsed_ms();
        let what = format!("Failed to connect to {shown_host} port {shown_port} after {ms} ms");
        if is_timeout(&error) {
            return RequestFailure::new(Code::TimedOut, format!("{what}: Timeout was reached"));
        }
        RequestFailure::new(Code::NoConnection, format!("{what}: {}", text_of(&error)))
    })
}

fn handshake(
    hop: &Hop<'_>,
    route: &ConnectionKey,
    socket: Box<dyn Stream + Send>,
) -> Result<Box<dyn Stream + Send>, RequestFailure> {
    // These messages quote paths, and the names in certificates.
    let failure = |code, why: String| RequestFailure::new(code, hop.mask.masked(&why));
    let trusted = trusted(hop, route).map_err(|why| failure(Code::TrustStore, why))?;
    let identity = identity(hop).map_err(|why| failure(Code::OwnCertificate, why))?;
    let stream = tls::shared_handshake(&route.host, socket, trusted, identity.as_ref());
    stream.map_err(|error| match error {
        _ if hop.connect_deadline().left().is_err() => {
            let why = format!("Connection timed out after {} milliseconds", hop.elapsed_ms());
            RequestFailure::new(Code::TimedOut, why)
        }
        HandshakeError::Identity(why) => failure(Code::OwnCertificate, why),
        HandshakeError::Certificate(why) => failure(Code::ServerCertificate, why),
        HandshakeError::Protocol(why) => {
            failure(Code::Handshake, format!("{why}; an old server may need curl"))
        }
    })
}

/// `None` if the job accepts any certificate.
fn trusted(hop: &Hop<'_>, route: &ConnectionKey) -> Result<Option<Arc<Roots>>, String> {
    if route.is_insecure {
        return Ok(None);
    }
    let store = hop.trust_store();
    let Some(path) = store.only_file() else {
        let system = store.read()?;
        let system = system.ok_or("this host has no trust store; install ca-certificates")?;
        return Ok(Some(Roots::new(system)));
    };
    match hop.context.roots {
        Some(shared) => shared.get(&path).map(Some),
        None => roots::read(&path).map(Some),
    }
}

fn identity(hop: &Hop<'_>) -> Result<Option<TlsIdentity>, String> {
    let Some(escaped) = hop.request.get("cert") else { return Ok(None) };
    let chain = escaped.replace("\\:", ":").replace("\\\\", "\\");
    let key = hop.request.get("key").unwrap_or(&chain);
    // Like curl, this does not ask who else can read the key.
    Ok(Some(TlsIdentity {
        chain: read_public(Path::new(&chain))?,
        key: read_public(Path::new(key))?,
    }))
}
