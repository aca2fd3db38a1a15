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
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

/// The algorithms. All cipher suites have forward secrecy and authenticated encryption.
#[allow(deprecated, reason = "only aws-lc, a second library in C, has post-quantum algorithms")]
static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    // Most clients send a key share only for X25519. Another first choice costs a round trip.
    let kx_groups = vec![X25519, SECP256R1, SECP384R1];
    Arc::new(CryptoProvider { kx_groups, ..rustls::crypto::ring::default_provider() })
});
