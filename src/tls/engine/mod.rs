//! TLS with rustls, on the cryptography of ring.
//!
//! `pem` reads the files, `x509` a certificate and `key` a private key. `identity` makes of them
//! what one side shows, and `listed` what it trusts. `chain` judges what the other side shows, and
//! `trust` gives that decision to rustls.

mod algorithms;
mod chain;
mod client;
mod der;
mod extensions;
mod handshake;
mod identity;
mod key;
mod listed;
mod pem;
mod server;
mod trust;
mod x509;

pub use client::client;
pub use handshake::{handshake, shared_handshake};
pub use server::server;
pub use trust::Roots;

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;

/// Most warnings about the files of one side that are shown.
const WARNINGS_MAX: usize = 20;

/// The algorithms. All cipher suites have forward secrecy and authenticated encryption.
#[allow(deprecated, reason = "only aws-lc, a second library in C, has post-quantum algorithms")]
static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));

/// The first of these warnings, and the number of the others.
fn limited(mut warnings: Vec<String>) -> Vec<String> {
    if warnings.len() > WARNINGS_MAX {
        let more = warnings.split_off(WARNINGS_MAX).len();
        warnings.push(format!("further warnings about the files for TLS: {more}"));
    }
    warnings
}
