//! TLS with rustls, on the cryptography of ring.
//!
//! `pem` parses certificates and keys, `x509` finds the dates in a certificate, and `trust`
//! decides whether to accept the other side.

mod client;
mod pem;
mod server;
mod trust;
mod x509;

pub use client::client;
pub use server::server;

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;

/// The algorithms. All cipher suites have forward secrecy and authenticated encryption.
#[allow(deprecated, reason = "only aws-lc, a second library in C, has post-quantum algorithms")]
static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));
