//! Decides whether to accept the certificate of the other side.
//!
//! rustls checks chains, names and signatures. One rule is added: a certificate that is itself in
//! the trusted file needs no issuer. `openssl req -x509` marks a self-signed certificate as that of
//! a CA, which rustls would not accept from a server or a client.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};

use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_core::cron::civil::format_utc;

use super::{PROVIDER, pem, x509};
use crate::tls::{Pem, Trusted};

/// The servers that a client accepts.
#[derive(Debug)]
pub(super) struct TrustedServers {
    listed: Vec<CertificateDer<'static>>,
    /// `None` if only the listed certificate is accepted, under any name.
    roots: Option<RootCertStore>,
}

/// The clients that a server accepts.
#[derive(Debug)]
pub(super) struct TrustedClients {
    listed: Vec<CertificateDer<'static>>,
    chains: Arc<dyn ClientCertVerifier>,
}

/// Asks clients for a certificate in the handshake, and checks only that they have its key.
#[derive(Debug)]
pub(super) struct KeyProof(Vec<DistinguishedName>);

impl TrustedServers {
    pub(super) fn new(trusted: &Trusted) -> Result<Self, String> {
        let (Trusted::Authorities(file) | Trusted::Exactly(file)) = trusted;
        let mut listed = pem::certificates(file)?;
        if matches!(trusted, Trusted::Exactly(_)) {
            listed.truncate(1);
            return Ok(Self { listed, roots: None });
        }
        // The store of a system may have certificates that rustls cannot parse.
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(listed.iter().cloned());
        Ok(Self { listed, roots: Some(roots) })
    }
}

impl TrustedClients {
    pub(super) fn new(file: &Pem) -> Result<Self, String> {
        let listed = pem::certificates(file)?;
        let name = &file.name;
        let mut roots = RootCertStore::empty();
        for der in &listed {
            roots.add(der.clone()).map_err(|_| format!("{name}: has a malformed certificate"))?;
        }
        let chains = WebPkiClientVerifier::builder_with_provider(roots.into(), PROVIDER.clone());
        Ok(Self { listed, chains: chains.build().map_err(|error| format!("{name}: {error}"))? })
    }

    /// The part of the check that belongs to the handshake.
    pub(super) fn key_proof(&self) -> KeyProof {
        KeyProof(self.chains.root_hint_subjects().to_vec())
    }

    /// Checks the certificate of a client, with those of the CAs between it and a trusted one.
    pub(super) fn check(&self, own: &[u8], between: &[&[u8]], now: Wall) -> Result<(), Error> {
        let own = CertificateDer::from(own);
        let now = unix_time(now);
        if self.listed.contains(&own) {
            return check_dates(&own, now);
        }
        let between: Vec<_> = between.iter().map(|der| CertificateDer::from(*der)).collect();
        let checked = self.chains.verify_client_cert(&own, &between, now);
        checked.map(drop).map_err(|error| or_unknown_issuer(error, &own))
    }
}

/// What is wrong with a certificate, as the predicate of a sentence. `trusted` names the file with
/// the CAs.
pub(super) fn describe(error: &CertificateError, trusted: &str) -> String {
    let date = |time: &UnixTime| format_utc(wall(*time));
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
        other => format!("is not accepted: {}", escape_control(&other.to_string())),
    }
}

/// rustls reports an unknown self-signed certificate as "a CA that is used as an end entity".
fn or_unknown_issuer(error: Error, own: &CertificateDer<'_>) -> Error {
    match error {
        Error::InvalidCertificate(CertificateError::Other(_)) if x509::is_self_issued(own) => {
            CertificateError::UnknownIssuer.into()
        }
        other => other,
    }
}

fn check_dates(der: &CertificateDer<'_>, time: UnixTime) -> Result<(), Error> {
    let validity = x509::validity(der).ok_or(CertificateError::BadEncoding)?;
    let not_before = unix_time(validity.from);
    let not_after = unix_time(validity.until);
    if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after }.into())
    } else if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before }.into())
    } else {
        Ok(())
    }
}

fn unix_time(at: Wall) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(at.0.try_into().unwrap_or(0)))
}

fn wall(time: UnixTime) -> Wall {
    Wall(i64::try_from(time.as_secs()).unwrap_or(i64::MAX).saturating_mul(1_000))
}

/// The methods that check that the other side has the key of its certificate.
macro_rules! check_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &PROVIDER.signature_verification_algorithms;
            verify_tls12_signature(message, own, signed, algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &PROVIDER.signature_verification_algorithms;
            verify_tls13_signature(message, own, signed, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            PROVIDER.signature_verification_algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for TrustedServers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(own)?;
        if self.listed.contains(own) {
            check_dates(own, now)?;
        } else {
            let roots = self.roots.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            let algorithms = PROVIDER.signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, between, now, algorithms)
                .map_err(|error| or_unknown_issuer(error, own))?;
        }
        if self.roots.is_some() {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    check_signatures!();
}

impl ClientCertVerifier for KeyProof {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.0
    }

    /// [`TrustedClients::check`] decides before a request is served.
    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    check_signatures!();
}
