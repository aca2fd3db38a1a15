//! The certificates in a trusted file, and the words for one that is refused.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Error, OtherError};

use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;

use super::pem::PemContents;
use super::x509::Certificate;

/// For whom certificates are trusted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Purpose {
    Servers,
    Clients,
}

#[derive(Debug)]
pub(super) struct Listed {
    pub(super) purpose: Purpose,
    pub(super) trusted: Vec<Certificate>,
    /// Their trust settings exclude the purpose. That outweighs any trust.
    pub(super) distrusted: Vec<Certificate>,
}

/// What is wrong with a certificate, as the predicate of a sentence. It travels through rustls.
#[derive(Debug)]
struct CertificateFault(String);

impl Purpose {
    /// The extended key usage of RFC 5280.
    pub(super) fn id(self) -> &'static [u8] {
        match self {
            Self::Servers => b"\x2b\x06\x01\x05\x05\x07\x03\x01",
            Self::Clients => b"\x2b\x06\x01\x05\x05\x07\x03\x02",
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Servers => "serverAuth",
            Self::Clients => "clientAuth",
        }
    }
}

impl Listed {
    pub(super) fn new(purpose: Purpose) -> Self {
        Self { purpose, trusted: Vec::new(), distrusted: Vec::new() }
    }

    /// Adds the certificates of a file, and returns a warning for each block that is of no use.
    pub(super) fn add(&mut self, file: &PemContents<'_>, now: Wall) -> Vec<String> {
        let mut warnings = file.warnings();
        for key in &file.keys {
            warnings.push(file.ignored(key.line, "a private key does not belong in this file"));
        }
        for block in &file.certificates {
            let certificate = &block.certificate;
            if !block.is_trusted_for(self.purpose.id()) {
                warnings.push(file.ignored(block.line, "its trust settings exclude this use"));
                self.distrusted.push(certificate.clone());
                continue;
            }
            let mut error = certificate.key_error().or_else(|| certificate.validity.error(now));
            if !certificate.is_ca {
                error = error.or_else(|| certificate.version_error());
            }
            warnings.extend(error.map(|error| format!("{} {error}", file.about(block))));
            self.trusted.push(certificate.clone());
        }
        warnings
    }

    pub(super) fn has(&self, certificate: &Certificate) -> bool {
        self.trusted.iter().any(|other| other.der == certificate.der)
    }

    pub(super) fn distrusts(&self, certificate: &Certificate) -> bool {
        self.distrusted.iter().any(|other| other.has_same_holder(certificate))
    }
}

/// What is wrong with a certificate, as the predicate of a sentence. `trusted` names the file with
/// the CAs.
pub(super) fn describe(error: &CertificateError, trusted: &str) -> String {
    let date = |time: &UnixTime| format_utc(wall(*time));
    if let CertificateError::Other(OtherError(inner)) = error
        && let Some(CertificateFault(why)) = inner.downcast_ref()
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

pub(super) fn unix_time(at: Wall) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(at.0.try_into().unwrap_or(0)))
}

pub(super) fn wall(time: UnixTime) -> Wall {
    Wall(i64::try_from(time.as_secs()).unwrap_or(i64::MAX).saturating_mul(1_000))
}

pub(super) fn explained(why: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(CertificateFault(why)))).into()
}

impl fmt::Display for CertificateFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for CertificateFault {}
