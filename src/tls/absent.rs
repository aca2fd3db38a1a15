//! Stands in for `engine` in a program without the Cargo feature `tls`.

use std::sync::Arc;

use bellwether_base::time::Wall;

use super::{Client, HandshakeError, NOT_BUILT, Pem, Server, Stream, TlsIdentity, Trusted};

/// Certificates that no handshake will use.
pub struct Roots;

impl Roots {
    /// Drops them.
    pub fn new(_: Trusted) -> Arc<Self> {
        Arc::new(Self)
    }
}

/// Refuses to make a server.
///
/// # Errors
/// Always.
pub fn server(_: &TlsIdentity, _: Option<&Pem>, _: Wall) -> Result<Box<dyn Server>, String> {
    Err(NOT_BUILT.into())
}

/// Refuses to make a client.
///
/// # Errors
/// Always.
pub fn client(_: &Trusted, _: Option<&TlsIdentity>) -> Result<Box<dyn Client>, String> {
    Err(NOT_BUILT.into())
}

/// Refuses to make a handshake.
///
/// # Errors
/// Always.
pub fn handshake(
    _: &str,
    _: Box<dyn Stream>,
    _: Option<Trusted>,
    _: Option<&TlsIdentity>,
) -> Result<Box<dyn Stream>, HandshakeError> {
    Err(HandshakeError::Protocol(NOT_BUILT.into()))
}

/// Refuses to make a handshake.
///
/// # Errors
/// Always.
pub fn shared_handshake(
    _: &str,
    _: Box<dyn Stream + Send>,
    _: Option<Arc<Roots>>,
    _: Option<&TlsIdentity>,
) -> Result<Box<dyn Stream + Send>, HandshakeError> {
    Err(HandshakeError::Protocol(NOT_BUILT.into()))
}
