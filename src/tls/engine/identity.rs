//! Makes the certificate that one side shows from its two files.

use std::sync::Arc;

use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};

use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;

use super::key;
use super::pem::{CertificateBlock, PemContents};
use super::x509::{Certificate, PATH_MAX};
use crate::{Lifetime, TlsIdentity};

/// A chain with the key that belongs to it.
pub(super) struct OwnCertificate {
    pub(super) resolver: Arc<SingleCertAndKey>,
    pub(super) lifetime: Lifetime,
    pub(super) warnings: Vec<String>,
}

/// Reads both files. `now` decides only between several certificates of one CA, and the warnings.
pub(super) fn load(files: &TlsIdentity, now: Wall) -> Result<OwnCertificate, String> {
    let chain = PemContents::read(&files.chain).intact()?;
    let Some(own) = chain.certificates.first() else {
        return Err(chain.lacks("certificate", "CERTIFICATE"));
    };
    let keys = PemContents::read(&files.key).intact()?;
    let key = signing_key(&chain, own, &keys)?;
    let ders = chain.certificates.iter().map(|block| block.certificate.der.clone());
    let certified = CertifiedKey::new(ders.collect(), key);
    if let Err(error) = certified.keys_match() {
        let why = own.certificate.version_error();
        let why = why.unwrap_or_else(|| format!("cannot be used: {error}"));
        return Err(format!("{} {why}", chain.about(own)));
    }
    let mut warnings = unused_blocks(&chain, &keys);
    let lifetime = lifetime(&chain, own, now, &mut warnings);
    Ok(OwnCertificate { resolver: Arc::new(certified.into()), lifetime, warnings })
}

fn signing_key(
    chain: &PemContents<'_>,
    own: &CertificateBlock,
    keys: &PemContents<'_>,
) -> Result<Arc<dyn SigningKey>, String> {
    let name = keys.name;
    let first = keys.keys.first().ok_or_else(|| keys.lacks("private key", "PRIVATE KEY"))?;
    let Some(der) = &first.der else {
        return Err(format!(
            "{name}: the key has a passphrase; to remove it: openssl pkey -in '{name}'"
        ));
    };
    if let Some(key) = key::load(der, &own.certificate).map_err(|why| format!("{name}: {why}"))? {
        return Ok(key);
    }
    let mismatch = format!("{name}: is not the key of the first certificate in {}", chain.name);
    let has_key = |it: &&CertificateBlock| matches!(key::load(der, &it.certificate), Ok(Some(_)));
    let fitting = chain.certificates.iter().take(PATH_MAX).find(has_key);
    Err(match (fitting, own.certificate.key_error()) {
        (Some(block), _) => format!("{mismatch}; put that of line {} first", block.line),
        (None, Some(why)) => format!("{} {why}", chain.about(own)),
        (None, None) => mismatch,
    })
}

/// A warning for each block that gives neither a certificate of the chain nor the key.
fn unused_blocks(chain: &PemContents<'_>, keys: &PemContents<'_>) -> Vec<String> {
    let used = keys.keys.first().map(|key| &key.der);
    let files = if chain.name == keys.name { &[chain][..] } else { &[chain, keys] };
    let mut warnings = Vec::new();
    for file in files {
        warnings.extend(file.warnings());
        for key in file.keys.iter().filter(|key| Some(&key.der) != used) {
            let why = format!("only the first private key in {} is used", keys.name);
            warnings.push(file.ignored(key.line, &why));
        }
    }
    for block in &keys.certificates {
        if !chain.certificates.iter().any(|sent| sent.certificate.der == block.certificate.der) {
            let why = format!("only the certificates in {} are sent", chain.name);
            warnings.push(keys.ignored(block.line, &why));
        }
    }
    warnings
}

/// The time in which `own` and the intermediate CA that has issued it are valid. A peer may trust
/// any CA above these directly, so the dates of the others only cause warnings.
fn lifetime(
    chain: &PemContents<'_>,
    own: &CertificateBlock,
    now: Wall,
    warnings: &mut Vec<String>,
) -> Lifetime {
    let all: Vec<&Certificate> = chain.certificates.iter().map(|it| &it.certificate).collect();
    let path = own.certificate.path(&all, now);
    let needed = path.get(1).filter(|issuer| !issuer.is_self_issued());
    let is_needed = |it: &CertificateBlock| needed.is_some_and(|ca| ca.der == it.certificate.der);
    let mut lifetime = Lifetime {
        validity: own.certificate.validity,
        last_to_begin: chain.about(own),
        first_to_end: chain.about(own),
    };
    if let Some(issuer) = chain.certificates.iter().find(|block| is_needed(block)) {
        let validity = issuer.certificate.validity;
        if validity.from > lifetime.validity.from {
            lifetime.validity.from = validity.from;
            lifetime.last_to_begin = chain.about(issuer);
        }
        if validity.until < lifetime.validity.until {
            lifetime.validity.until = validity.until;
            lifetime.first_to_end = chain.about(issuer);
        }
    }
    for block in chain.certificates.iter().skip(1).filter(|block| !is_needed(block)) {
        let validity = block.certificate.validity;
        let what = if let Some(error) = validity.error(now) {
            format!("{error}; remove it, or replace it if it is still needed")
        } else if !path.iter().any(|link| block.certificate.may_have_issued(link)) {
            "is not a CA of the first one; remove it".to_owned()
        } else if validity.until < lifetime.validity.until {
            format!("expires at {}, before the first one", format_utc(validity.until))
        } else {
            continue;
        };
        warnings.push(format!("{} {what}", chain.about(block)));
    }
    lifetime
}
