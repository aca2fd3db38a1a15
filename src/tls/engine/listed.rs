//! The certificates in a trusted file, and whom they vouch for.
//!
//! rustls checks chains and signatures, but takes each trusted certificate for a CA that never
//! expires. So it gets only the valid CAs. One rule is added: a certificate that is itself in the
//! file needs no issuer. `openssl req -x509` marks a self-signed certificate as that of a CA, which
//! rustls would not accept from a server or a client.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, Error, OtherError, RootCertStore};

use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;

use super::algorithms::unsupported_signature;
use super::pem::Contents;
use super::x509::Certificate;

/// The extended key usages of RFC 5280.
pub(super) const FOR_SERVERS: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x01";
pub(super) const FOR_CLIENTS: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x02";

/// Trusted certificates.
#[derive(Debug, Default)]
pub(super) struct Listed(pub(super) Vec<Certificate>);

/// What is wrong with a certificate, as the predicate of a sentence. It travels through rustls.
#[derive(Debug)]
struct Explained(String);

impl Listed {
    /// Adds the certificates of a file, and returns a warning for each block that is of no use.
    pub(super) fn add(&mut self, file: &Contents<'_>, purpose: &[u8], now: Wall) -> Vec<String> {
        let mut warnings = file.warnings();
        for key in &file.keys {
            warnings.push(file.ignored(key.line, "a private key does not belong in this file"));
        }
        for block in &file.certificates {
            let certificate = &block.certificate;
            if !block.is_trusted_for(purpose) {
                warnings.push(file.ignored(block.line, "its trust settings exclude this use"));
                continue;
            }
            let mut error = certificate.key_error().or_else(|| certificate.validity.error(now));
            if !certificate.is_ca {
                error = error.or_else(|| certificate.version_error());
            }
            warnings.extend(error.map(|error| format!("{} {error}", file.about(block))));
            self.0.push(certificate.clone());
        }
        warnings
    }

    /// Checks the certificate of a peer, with those of the CAs `between` it and a trusted one.
    /// `verify` checks that chain against the CAs that it gets.
    pub(super) fn check(
        &self,
        own: &[u8],
        between: &[CertificateDer<'_>],
        now: Wall,
        verify: impl FnOnce(RootCertStore) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let parsed = Certificate::parse(own).filter(|parsed| *parsed.der == *own);
        let own = parsed.ok_or(CertificateError::BadEncoding)?;
        if let Some(why) = own.version_error() {
            return Err(explained(why));
        }
        check_dates(&own, now)?;
        if self.0.iter().any(|listed| listed.der == own.der) {
            return Ok(());
        }
        let sent: Vec<_> = between.iter().filter_map(|der| Certificate::parse(der)).collect();
        let names: BTreeSet<_> = sent.iter().chain([&own]).map(|it| &it.issuer).collect();
        let issuers: Vec<_> = self.0.iter().filter(|it| names.contains(&it.subject)).collect();
        let mut roots = RootCertStore::empty();
        let usable = issuers.iter().filter(|issuer| issuing_error(issuer, now).is_none());
        roots.add_parsable_certificates(usable.map(|issuer| issuer.der.clone()));
        let result = if roots.is_empty() {
            Err(CertificateError::UnknownIssuer.into())
        } else {
            verify(roots)
        };
        result.map_err(|error| {
            // rustls says of such a certificate that it is "a CA that is used as an end entity".
            if own.is_self_issued() {
                return CertificateError::UnknownIssuer.into();
            }
            let known: Vec<_> = sent.iter().chain(issuers.iter().copied()).collect();
            path_error(&own.path(&known, now), &issuers, now).map_or(error, explained)
        })
    }
}

/// What is wrong with a certificate, as the predicate of a sentence. `trusted` names the file with
/// the CAs.
pub(super) fn describe(error: &CertificateError, trusted: &str) -> String {
    let date = |time: &UnixTime| format_utc(wall(*time));
    if let CertificateError::Other(OtherError(inner)) = error
        && let Some(Explained(why)) = inner.downcast_ref()
    {
        return why.clone();
    }
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            format!("is not issued by a CA in {trusted}")
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("expired at {}", date(not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is not valid before {}", date(not_before))
        }
        CertificateError::BadEncoding => "is malformed".into(),
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "depends on a signature whose algorithm is not supported".into()
        }
        other => format!("is not accepted: {}", escape_control(&other.to_string())),
    }
}

/// Why a certificate cannot vouch for another one at `now`, as the predicate of a sentence.
fn issuing_error(issuer: &Certificate, now: Wall) -> Option<String> {
    if !issuer.is_ca {
        return Some(
            "is not a CA: that needs CA:TRUE, and keyCertSign if it has a keyUsage".into(),
        );
    }
    issuer.validity.error(now).or_else(|| issuer.key_error())
}

/// The first fault on the way from a certificate to a `trusted` one.
fn path_error(path: &[&Certificate], trusted: &[&Certificate], now: Wall) -> Option<String> {
    for (at, link) in path.iter().enumerate() {
        let is_trusted = trusted.iter().any(|it| it.der == link.der);
        let mut error = if at > 0 { issuing_error(link, now) } else { None };
        if error.is_none() && !is_trusted && !link.is_self_issued() {
            error = link.version_error().or_else(|| signature_error(link));
        }
        match error {
            Some(why) if at == 0 => return Some(why),
            Some(why) => return Some(format!("depends on \"{}\", which {why}", link.name())),
            None if is_trusted => break,
            None => {}
        }
    }
    None
}

fn signature_error(certificate: &Certificate) -> Option<String> {
    let name = unsupported_signature(&certificate.signature_algorithm)?;
    Some(format!(
        "is signed with {name}; that is not supported, so sign it with SHA-256 or SHA-384"
    ))
}

fn check_dates(certificate: &Certificate, now: Wall) -> Result<(), Error> {
    let time = unix_time(now);
    let not_before = unix_time(certificate.validity.from);
    let not_after = unix_time(certificate.validity.until);
    if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after }.into())
    } else if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before }.into())
    } else {
        Ok(())
    }
}

pub(super) fn unix_time(at: Wall) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(at.0.try_into().unwrap_or(0)))
}

pub(super) fn wall(time: UnixTime) -> Wall {
    Wall(i64::try_from(time.as_secs()).unwrap_or(i64::MAX).saturating_mul(1_000))
}

fn explained(why: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(Explained(why)))).into()
}

impl fmt::Display for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Explained {}
