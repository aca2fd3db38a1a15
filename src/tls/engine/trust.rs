//! Decides for rustls whether to accept the certificate of the other side.

use std::fmt;
use std::sync::{Arc, Mutex};

use ring::digest::{SHA256, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use bellwether_base::time::Wall;

use super::listed::{Listed, Purpose, unix_time, wall};
use super::pem::PemContents;
use super::x509::Certificate;
use super::{PROVIDER, chain};
use crate::{ListedCertificate, Pem, Trusted};

/// The servers that a client accepts.
#[derive(Debug)]
pub(super) struct TrustedServers {
    listed: Listed,
    /// Whether only the listed certificate is accepted, under any name.
    is_pinned: bool,
}

/// Trusted certificates that handshakes can share.
pub struct Roots {
    trusted: Trusted,
    /// Searching the files is a quarter of a handshake, and a burst brings the same chain again.
    last_search: Mutex<Option<Arc<IssuerSearch>>>,
}

/// The certificates that may vouch for a chain. Whether they do is checked in each handshake.
struct IssuerSearch {
    chain: Vec<Certificate>,
    found: TrustedServers,
}

/// The server that a single handshake accepts.
pub(super) enum OneServer {
    /// Any that has the key of its certificate.
    Any,
    /// The check takes the files, and so frees their memory unless they are shared.
    Trusted(Mutex<Option<Arc<Roots>>>),
}

/// The clients that a server accepts.
#[derive(Debug)]
pub(super) struct TrustedClients {
    listed: Listed,
}

/// Asks clients for a certificate in the handshake, and checks only that they have its key.
#[derive(Debug)]
pub(super) struct KeyProof(Vec<DistinguishedName>);

impl TrustedServers {
    /// A broken block only causes a warning: the store of a system is not the user's to repair.
    pub(super) fn new(
        trusted: &Trusted,
        now: Wall,
        warnings: &mut Vec<String>,
    ) -> Result<Self, String> {
        let files: Vec<_> = files_of(trusted).iter().map(PemContents::read).collect();
        if files.iter().all(|file| file.certificates.is_empty()) {
            return Err(match &files[..] {
                [file] => file.lacks("certificate", "CERTIFICATE"),
                _ => format!("{}: has no certificate", trusted.name()),
            });
        }
        let is_pinned = matches!(trusted, Trusted::Exactly(_));
        let mut listed = Listed::new(Purpose::Servers);
        for file in &files {
            if is_pinned {
                listed.trusted.extend(file.certificates.first().map(|it| it.certificate.clone()));
            } else {
                warnings.extend(listed.add(file, now));
            }
        }
        Ok(Self { listed, is_pinned })
    }

    /// Has only the certificates that may vouch for `chain`: those with a name that occurs in it.
    fn for_chain(trusted: &Trusted, chain: &[Certificate], now: Wall) -> Result<Self, String> {
        if matches!(trusted, Trusted::Exactly(_)) {
            return Self::new(trusted, now, &mut Vec::new());
        }
        let is_named =
            |name: &[u8]| chain.iter().any(|link| link.issuer == name || link.subject == name);
        let mut listed = Listed::new(Purpose::Servers);
        for file in files_of(trusted) {
            listed.add(&PemContents::read_subjects(file, &is_named), now);
        }
        Ok(Self { listed, is_pinned: false })
    }
}

impl Roots {
    /// Parses nothing yet.
    pub fn new(trusted: Trusted) -> Arc<Self> {
        Arc::new(Self { trusted, last_search: Mutex::default() })
    }

    pub(super) fn name(&self) -> &str {
        self.trusted.name()
    }

    fn search(&self, chain: Vec<Certificate>, now: Wall) -> Result<Arc<IssuerSearch>, String> {
        let last = self.last_search.lock().ok().and_then(|last| last.clone());
        if let Some(last) = last
            && last.chain.iter().map(|link| &link.der).eq(chain.iter().map(|link| &link.der))
        {
            return Ok(last);
        }
        let found = TrustedServers::for_chain(&self.trusted, &chain, now)?;
        let search = Arc::new(IssuerSearch { chain, found });
        if let Ok(mut last) = self.last_search.lock() {
            *last = Some(Arc::clone(&search));
        }
        Ok(search)
    }
}

impl OneServer {
    pub(super) fn new(trusted: Option<Arc<Roots>>) -> Self {
        if trusted.is_some() { Self::Trusted(Mutex::new(trusted)) } else { Self::Any }
    }
}

impl fmt::Debug for OneServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OneServer")
    }
}

fn files_of(trusted: &Trusted) -> &[Pem] {
    match trusted {
        Trusted::Authorities(file) | Trusted::Exactly(file) => std::slice::from_ref(file),
        Trusted::System { files, .. } => files,
    }
}

impl TrustedClients {
    pub(super) fn new(file: &Pem, now: Wall, warnings: &mut Vec<String>) -> Result<Self, String> {
        let file = PemContents::read(file).intact()?;
        if file.certificates.is_empty() {
            return Err(file.lacks("certificate", "CERTIFICATE"));
        }
        let mut listed = Listed::new(Purpose::Clients);
        warnings.extend(listed.add(&file, now));
        Ok(Self { listed })
    }

    /// The part of the check that belongs to the handshake.
    pub(super) fn key_proof(&self) -> KeyProof {
        let names =
            self.listed.trusted.iter().map(|it| DistinguishedName::in_sequence(&it.subject));
        KeyProof(names.collect())
    }

    pub(super) fn list(&self) -> Vec<ListedCertificate> {
        let mut list = Vec::new();
        for certificate in &self.listed.trusted {
            let hash = digest(&SHA256, &certificate.der);
            let pairs: Vec<_> = hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
            let subject = certificate.name();
            list.push(ListedCertificate {
                subject,
                sha256: pairs.join(":"),
                is_ca: certificate.is_ca,
            });
        }
        list
    }

    /// Checks the certificate of a client, with those of the CAs between it and a trusted one.
    pub(super) fn check(&self, own: &[u8], between: &[&[u8]], now: Wall) -> Result<(), Error> {
        let between: Vec<_> = between.iter().map(|der| CertificateDer::from(*der)).collect();
        chain::check(&self.listed, own, &between, now, |roots, between| {
            let chains =
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots), PROVIDER.clone());
            let chains = chains.build().map_err(|error| Error::General(error.to_string()))?;
            chains.verify_client_cert(&own.into(), between, unix_time(now)).map(drop)
        })
    }
}

/// Checks a signature of the handshake with a certificate whose version rustls refuses. The
/// handshake then ends, and the client can be told in HTTP why it is refused.
fn verify_with_old_version(
    message: &[u8],
    own: &[u8],
    signed: &DigitallySignedStruct,
) -> Option<HandshakeSignatureValid> {
    let own = Certificate::parse(own).filter(|own| own.version_error().is_some())?;
    let mapping = PROVIDER.signature_verification_algorithms.mapping;
    let (_, algorithms) = mapping.iter().find(|(scheme, _)| *scheme == signed.scheme)?;
    let algorithm = algorithms.iter().find(|it| *it.public_key_alg_id() == *own.key_algorithm)?;
    algorithm.verify_signature(&own.key, message, signed.signature()).ok()?;
    Some(HandshakeSignatureValid::assertion())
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
                .or_else(|error| verify_with_old_version(message, own, signed).ok_or(error))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &PROVIDER.signature_verification_algorithms;
            verify_tls13_signature(message, own, signed, algorithms)
                .or_else(|error| verify_with_old_version(message, own, signed).ok_or(error))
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
        if self.is_pinned {
            if self.listed.trusted.iter().all(|listed| listed.der != *own) {
                return Err(CertificateError::UnknownIssuer.into());
            }
            chain::parse_valid(own, wall(now))?;
            return Ok(ServerCertVerified::assertion());
        }
        chain::check(&self.listed, own, between, wall(now), |roots, between| {
            let parsed = ParsedCertificate::try_from(own)?;
            let algorithms = PROVIDER.signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, between, now, algorithms)
        })?;
        verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    check_signatures!();
}

impl ServerCertVerifier for OneServer {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Self::Trusted(trusted) = self else { return Ok(ServerCertVerified::assertion()) };
        let trusted = trusted.lock().ok().and_then(|mut trusted| trusted.take());
        let trusted = trusted.ok_or(CertificateError::UnknownIssuer)?;
        let chain: Vec<Certificate> =
            between.iter().chain([own]).filter_map(|der| Certificate::parse(der)).collect();
        let search = trusted.search(chain, wall(now)).map_err(Error::General)?;
        search.found.verify_server_cert(own, between, name, ocsp_response, now)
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
