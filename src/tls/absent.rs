//! Stands in for `engine` in a program without the Cargo feature `tls`.

use bellwether_base::time::Wall;

use super::{Client, Identity, NOT_BUILT, Pem, Server, Trusted};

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
