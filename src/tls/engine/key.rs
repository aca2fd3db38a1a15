//! Loads a private key, or says why it cannot be used (RFC 5208, 5915 and 8017).

use std::sync::Arc;

use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

use super::PROVIDER;
use super::algorithms::KeyKind;
use super::der::{self, BIT_STRING, CONTEXT, INTEGER, OCTET_STRING, SEQUENCE, wrapped};
use super::x509::Certificate;

/// Longest number of a key on a supported curve, in bytes.
const SCALAR_MAX_BYTES: usize = 48;

/// The key if it belongs to `certificate`, and `None` if it is another usable one.
///
/// # Errors
/// A clause that says why the key belongs to no usable certificate.
pub(super) fn load(
    key: &PrivateKeyDer<'_>,
    certificate: &Certificate,
) -> Result<Option<Arc<dyn SigningKey>>, String> {
    if let Ok(loaded) = PROVIDER.key_provider.load_private_key(key.clone_key()) {
        let is_its_key = loaded.public_key().is_some_and(|it| *it == *key_info(certificate));
        return Ok(if is_its_key { Some(loaded) } else { None });
    }
    let (kind, scalar) = parse(key).ok_or("the key is malformed")?;
    if let Some(loaded) = with_point_of(certificate, scalar) {
        return Ok(Some(loaded));
    }
    let remedy = match kind {
        KeyKind::P256 | KeyKind::P384 => return Ok(None),
        KeyKind::ExplicitCurve => {
            "convert it with openssl ec -param_enc named_curve, and make the certificate again"
        }
        KeyKind::Ed25519 | KeyKind::Rsa { .. } | KeyKind::Other(_) => {
            "use ECDSA with P-256 or P-384, Ed25519, or RSA with 2048, 3072 or 4096 bits, two \
             primes and the exponent 65537"
        }
    };
    Err(format!("the key is not supported: {kind}; {remedy}"))
}

/// The SubjectPublicKeyInfo of a certificate; empty if it is longer than that of any real key.
fn key_info(certificate: &Certificate) -> Vec<u8> {
    let Certificate { key_algorithm, key, .. } = certificate;
    if key_algorithm.len() + key.len() > usize::from(u16::MAX / 2) {
        return Vec::new();
    }
    let key = wrapped(BIT_STRING, &[&[0], key.as_slice()].concat());
    wrapped(SEQUENCE, &[wrapped(SEQUENCE, key_algorithm), key].concat())
}

/// ring needs the public point in a key, where it is optional. It checks that the point, which is
/// here that of the certificate, belongs to the secret number.
fn with_point_of(certificate: &Certificate, scalar: &[u8]) -> Option<Arc<dyn SigningKey>> {
    if scalar.len() > SCALAR_MAX_BYTES || certificate.key.len() != 1 + 2 * scalar.len() {
        return None;
    }
    let point = wrapped(BIT_STRING, &[&[0], certificate.key.as_slice()].concat());
    let fields =
        [wrapped(INTEGER, &[1]), wrapped(OCTET_STRING, scalar), wrapped(CONTEXT + 1, &point)];
    let complete = PrivateKeyDer::Sec1(wrapped(SEQUENCE, &fields.concat()).into());
    let loaded = PROVIDER.key_provider.load_private_key(complete).ok()?;
    let is_its_key = *loaded.public_key()? == *key_info(certificate);
    if is_its_key { Some(loaded) } else { None }
}

/// The kind of a key, and its first number: the secret one of ECDSA, or the modulus of RSA.
fn parse<'a>(key: &'a PrivateKeyDer<'_>) -> Option<(KeyKind, &'a [u8])> {
    let mut fields = after_version(key.secret_der())?;
    if matches!(key, PrivateKeyDer::Pkcs8(_)) {
        let algorithm = der::take(&mut fields, SEQUENCE)?;
        let inner = after_version(der::take(&mut fields, OCTET_STRING)?);
        let number = inner.and_then(|mut it| der::element(&mut it)).unwrap_or_default().1;
        return Some((KeyKind::of(algorithm, number), number));
    }
    match der::element(&mut fields)? {
        (INTEGER, modulus) => Some((KeyKind::of_modulus(modulus), modulus)),
        (OCTET_STRING, scalar) => {
            let parameters = der::take(&mut fields, CONTEXT).unwrap_or_default();
            Some((KeyKind::of_curve(parameters), scalar))
        }
        _ => None,
    }
}

fn after_version(mut bytes: &[u8]) -> Option<&[u8]> {
    let mut fields = der::take(&mut bytes, SEQUENCE)?;
    der::take(&mut fields, INTEGER)?;
    Some(fields)
}
