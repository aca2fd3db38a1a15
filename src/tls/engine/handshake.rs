//! The side of the request of a job. It reads no more of the trust store than one handshake
//! takes, and keeps nothing of it while it waits for the response.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::pki_types::{ServerName, UnixTime};
use rustls::{CertificateError, ClientConnection, Error};

use super::client::{RustlsStream, config, wrong_name};
use super::trust::{OneServer, Roots};
use super::{PROVIDER, identity, listed};
use crate::{HandshakeError, Stream, TlsIdentity, Trusted};

/// Completes a handshake over the blocking `socket` with the server `host`, which is a name or an
/// IP address. Without `trusted`, it accepts any certificate.
///
/// # Errors
/// If there is no connection. Nothing but the handshake was sent then.
pub fn handshake(
    host: &str,
    socket: Box<dyn Stream>,
    trusted: Option<Trusted>,
    identity: Option<&TlsIdentity>,
) -> Result<Box<dyn Stream>, HandshakeError> {
    Ok(Box::new(connect(host, socket, trusted.map(Roots::new), identity)?))
}

/// Like [`handshake`], for threads that share certificates and connections.
///
/// # Errors
/// Those of [`handshake`].
pub fn shared_handshake(
    host: &str,
    socket: Box<dyn Stream + Send>,
    trusted: Option<Arc<Roots>>,
    identity: Option<&TlsIdentity>,
) -> Result<Box<dyn Stream + Send>, HandshakeError> {
    Ok(Box::new(connect(host, socket, trusted, identity)?))
}

fn connect<S: Stream>(
    host: &str,
    mut socket: S,
    trusted: Option<Arc<Roots>>,
    identity: Option<&TlsIdentity>,
) -> Result<RustlsStream<S>, HandshakeError> {
    let trusted_name = trusted.as_deref().map_or("", Roots::name).to_owned();
    let own = identity.map(|files| identity::load(files, listed::wall(UnixTime::now())));
    let own = own.transpose().map_err(HandshakeError::Identity)?;
    let server = Arc::new(OneServer::new(trusted));
    let config = config(provider(), server, own.as_ref()).map_err(failed)?;
    let name = ServerName::try_from(host.to_owned()).map_err(failed)?;
    let mut tls = ClientConnection::new(Arc::new(config), name).map_err(failed)?;
    while tls.is_handshaking() {
        let Err(error) = tls.complete_io(&mut socket) else { continue };
        return Err(match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(Error::InvalidCertificate(error)) => refused(error, host, &trusted_name),
            Some(Error::InvalidMessage(_)) => failed("the port does not use TLS"),
            Some(_) | None => failed(error),
        });
    }
    Ok(RustlsStream { tls, socket })
}

/// Prefers the key exchanges that curl prefers. rustls begins with P-384, which costs a receiver
/// with OpenSSL 3.0 several times as much as the rest of a request.
fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![X25519, SECP256R1, SECP384R1];
    Arc::new(CryptoProvider { kx_groups, ..CryptoProvider::clone(&PROVIDER) })
}

fn failed(why: impl std::fmt::Display) -> HandshakeError {
    HandshakeError::Protocol(format!("the TLS handshake failed: {why}"))
}

fn refused(error: &CertificateError, host: &str, trusted_name: &str) -> HandshakeError {
    let what = match error {
        CertificateError::NotValidForNameContext { presented, .. } => wrong_name(host, presented),
        _ => listed::describe(error, trusted_name),
    };
    HandshakeError::Certificate(format!("the certificate of the server {what}"))
}
