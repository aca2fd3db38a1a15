//! Names the algorithms of keys and signatures, so that a message can say which is not supported.

use std::fmt;

use super::PROVIDER;
use super::der::{self, INTEGER, OID, SEQUENCE};

/// What a key in a certificate or in a handshake may be.
pub(super) const VERIFIED_KEYS: &str =
    "ECDSA with P-256 or P-384, Ed25519, or RSA with 2048 to 8192 bits";

// Object identifiers, from RFC 3279, 4055, 5480, 5758 and 8410.
const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const RSA_PSS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";
const DSA: &[u8] = b"\x2a\x86\x48\xce\x38\x04\x01";
const ELLIPTIC_CURVE: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const ED25519: &[u8] = b"\x2b\x65\x70";
const ED448: &[u8] = b"\x2b\x65\x71";
const P256: &[u8] = b"\x2a\x86\x48\xce\x3d\x03\x01\x07";
const P384: &[u8] = b"\x2b\x81\x04\x00\x22";
const P521: &[u8] = b"\x2b\x81\x04\x00\x23";
const OTHER_SIGNATURES: [(&[u8], &str); 8] = [
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x04", "RSA and MD5"),
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05", "RSA and SHA-1"),
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0e", "RSA and SHA-224"),
    (b"\x2a\x86\x48\xce\x3d\x04\x01", "ECDSA and SHA-1"),
    (b"\x2a\x86\x48\xce\x3d\x04\x03\x01", "ECDSA and SHA-224"),
    (b"\x2a\x86\x48\xce\x3d\x04\x03\x04", "ECDSA and SHA-512"),
    (RSA_PSS, "RSA-PSS and an unusual hash or length of the salt"),
    (ED448, "Ed448"),
];

/// The algorithm of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum KeyKind {
    P256,
    P384,
    Ed25519,
    Rsa {
        bits: usize,
    },
    /// The key spells out the numbers of its curve, which RFC 5480 forbids.
    ExplicitCurve,
    Other(&'static str),
}

impl KeyKind {
    /// The kind of a public key. `algorithm` is the content of its AlgorithmIdentifier.
    pub(super) fn of_public(algorithm: &[u8], mut key: &[u8]) -> Self {
        let is_compressed = matches!(key.first(), Some(2 | 3));
        let modulus = der::take(&mut key, SEQUENCE).and_then(|mut it| der::take(&mut it, INTEGER));
        match Self::of(algorithm, modulus.unwrap_or_default()) {
            Self::P256 | Self::P384 if is_compressed => {
                Self::Other("ECDSA with a compressed point")
            }
            kind => kind,
        }
    }

    /// The kind of a key with this `algorithm`. Only RSA has a `modulus`.
    pub(super) fn of(mut algorithm: &[u8], modulus: &[u8]) -> Self {
        match der::take(&mut algorithm, OID) {
            Some(RSA) => Self::of_modulus(modulus),
            Some(ELLIPTIC_CURVE) => Self::of_curve(algorithm),
            Some(ED25519) => Self::Ed25519,
            Some(ED448) => Self::Other("Ed448"),
            Some(RSA_PSS) => Self::Other("RSA that is restricted to PSS"),
            Some(DSA) => Self::Other("DSA"),
            _ => Self::Other("an unknown algorithm"),
        }
    }

    pub(super) fn of_modulus(modulus: &[u8]) -> Self {
        let digits = modulus.strip_prefix(&[0]).unwrap_or(modulus);
        let unused = digits.first().map_or(0, |first| first.leading_zeros() as usize);
        Self::Rsa { bits: digits.len() * 8 - unused }
    }

    pub(super) fn of_curve(mut parameters: &[u8]) -> Self {
        match der::element(&mut parameters) {
            Some((OID, P256)) => Self::P256,
            Some((OID, P384)) => Self::P384,
            Some((OID, P521)) => Self::Other("ECDSA with P-521"),
            Some((SEQUENCE, _)) => Self::ExplicitCurve,
            _ => Self::Other("ECDSA with an unusual curve"),
        }
    }

    /// Whether the signatures of such a key can be verified.
    pub(super) fn is_verified(self) -> bool {
        match self {
            Self::P256 | Self::P384 | Self::Ed25519 => true,
            // ring counts whole bytes.
            Self::Rsa { bits } => (256..=1_024).contains(&bits.div_ceil(8)),
            Self::ExplicitCurve | Self::Other(_) => false,
        }
    }
}

impl fmt::Display for KeyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::P256 => f.write_str("ECDSA with P-256"),
            Self::P384 => f.write_str("ECDSA with P-384"),
            Self::Ed25519 => f.write_str("Ed25519"),
            Self::Rsa { bits } => write!(f, "RSA with {bits} bits"),
            Self::ExplicitCurve => f.write_str("ECDSA with explicit parameters of the curve"),
            Self::Other(name) => f.write_str(name),
        }
    }
}

/// The name of the algorithm of a signature, if it cannot be verified.
pub(super) fn unsupported_signature(mut algorithm: &[u8]) -> Option<&'static str> {
    let supported = PROVIDER.signature_verification_algorithms.all;
    if supported.iter().any(|known| *known.signature_alg_id() == *algorithm) {
        return None;
    }
    let id = der::take(&mut algorithm, OID);
    let named = OTHER_SIGNATURES.iter().find(|(known, _)| id == Some(known));
    Some(named.map_or("an unknown algorithm", |(_, name)| name))
}
