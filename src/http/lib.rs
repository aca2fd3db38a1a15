//! One HTTP/1.x connection, seen from the server: bytes in, requests out, responses in, bytes out.
//!
//! [`Connection`] owns the framing, the limits, the deadlines, and the responses to malformed
//! requests. It uses no socket and no clock, and does not interpret paths. Its caller reads while
//! `wants_read`, writes `output`, and calls `handle_timeout` at `poll_timeout`.
//!
//! The rules are those of RFC 9110 and RFC 9112. Where these allow a choice, the strict one
//! applies: a request that two programs could understand differently is refused.
#![forbid(unsafe_code)]

mod body;
mod connection;
mod error;
mod head;
mod limits;
mod request;
mod response;
mod target;
mod upload;

#[cfg(test)]
mod tests;

pub use connection::Connection;
pub use limits::{ConnectionLimits, ListenerSettings, Streamed};
pub use request::{Headers, Method, Request};
pub use response::{Body, Response};
pub use target::TargetError;
pub use upload::BodyPiece;

/// The code of the error response to a request without TLS at a port for TLS.
pub const HTTPS_REQUIRED: &str = "https_required";
