//! Stands in for `engine` in a program without the Cargo feature `tls`.

use bellwether_base::time::Wall;

use super::{Client, HandshakeError, Identity, NOT_BUILT, Pem, Server, Stream, Trusted};

/// Refuses to make a server.
///
/// # Errors
/// Always.
pub fn server(_: &Identity, _: Option<&Pem>, _: Wall) -> Result<Box<dyn Server>, String> {
    Err(NOT_BUILT.into())
}

/// Refuses to make a client.
///
/// # Errors
/// Always.
pub fn client(_: &Trusted, _: Option<&Identity>) -> Result<Box<dyn Client>, String> {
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
    _: Option<&Identity>,
) -> Result<Box<dyn Stream>, HandshakeError> {
    Err(HandshakeError::Protocol(NOT_BUILT.into()))
}
