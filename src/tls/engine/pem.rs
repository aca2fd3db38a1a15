//! Parses files with certificates and keys. No message shows the content of a file.

use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::{PROVIDER, x509};
use crate::tls::{Identity, Pem, Validity};

/// The certificates in a file: at least one.
pub(super) fn certificates(file: &Pem) -> Result<Vec<CertificateDer<'static>>, String> {
    let name = &file.name;
    match CertificateDer::pem_slice_iter(&file.bytes).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => {
            Err(format!("{name}: has no certificate; one begins with -----BEGIN CERTIFICATE-----"))
        }
        Ok(found) => Ok(found),
        Err(_) => Err(format!("{name}: is truncated, or is not in the PEM format")),
    }
}

/// A chain with the key that belongs to it, and the time in which the whole chain is valid.
pub(super) fn identity(files: &Identity) -> Result<(Arc<SingleCertAndKey>, Validity), String> {
    let chain_name = &files.chain.name;
    let key_name = &files.key.name;
    let chain = certificates(&files.chain)?;
    let periods: Option<Vec<_>> = chain.iter().map(|der| x509::validity(der)).collect();
    let both = |a: Validity, b: Validity| Validity {
        from: a.from.max(b.from),
        until: a.until.min(b.until),
    };
    let validity = periods.and_then(|periods| periods.into_iter().reduce(both));
    let validity = validity.ok_or_else(|| format!("{chain_name}: has a malformed certificate"))?;
    let key = PROVIDER.key_provider.load_private_key(private_key(&files.key)?).map_err(|_| {
        format!(
            "{key_name}: the key is not supported; use ECDSA with P-256 or P-384, Ed25519, or RSA \
             with 2048 to 4096 bits"
        )
    })?;
    let certified = CertifiedKey::new(chain, key);
    match certified.keys_match() {
        Ok(()) => Ok((Arc::new(certified.into()), validity)),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(format!("{key_name}: is not the key of the first certificate in {chain_name}"))
        }
        Err(error) => Err(format!(
            "{chain_name}: the certificate cannot be used ({error}); it must have version 3, which \
             openssl writes if it has an extension such as subjectAltName"
        )),
    }
}

fn private_key(file: &Pem) -> Result<PrivateKeyDer<'static>, String> {
    let name = &file.name;
    PrivateKeyDer::from_pem_slice(&file.bytes).map_err(|_| {
        if String::from_utf8_lossy(&file.bytes).contains("ENCRYPTED") {
            format!("{name}: the key has a passphrase; to remove it: openssl pkey -in '{name}'")
        } else {
            format!("{name}: has no private key; one begins with -----BEGIN PRIVATE KEY-----")
        }
    })
}
