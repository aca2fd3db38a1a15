//! The side of the command line, and what it tells the user if a handshake fails.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::{AlertDescription, CertificateError, ClientConfig, ClientConnection, Error};

use bellwether_base::text::{abridged, escape_control, quoted};

use super::algorithms::VERIFIED_KEYS;
use super::identity::OwnCertificate;
use super::trust::TrustedServers;
use super::{PROVIDER, identity, limited, listed};
use crate::{Client, Stream, TlsIdentity, Trusted};

/// Most names of a certificate in a message.
const NAMES_MAX: usize = 5;

/// A client that accepts the `trusted` servers, and shows `identity` to those that ask.
///
/// # Errors
/// A message that names the unusable file.
pub fn client(
    trusted: &Trusted,
    identity: Option<&TlsIdentity>,
) -> Result<Box<dyn Client>, String> {
    let now = listed::wall(UnixTime::now());
    let mut warnings = Vec::new();
    let mut remarks = Vec::new();
    let is_of_system = matches!(trusted, Trusted::System { .. });
    let messages = if is_of_system { &mut remarks } else { &mut warnings };
    let servers = Arc::new(TrustedServers::new(trusted, now, messages)?);
    let own = identity.map(|files| identity::load(files, now)).transpose()?;
    let config = config(PROVIDER.clone(), servers, own.as_ref()).map_err(|why| why.to_string())?;
    if let Some(own) = own {
        warnings.extend(own.warnings);
    }
    Ok(Box::new(RustlsClient {
        config: Arc::new(config),
        trusted_file: trusted.name().to_owned(),
        is_pinned: matches!(trusted, Trusted::Exactly(_)),
        warnings: limited(warnings),
        remarks: limited(remarks),
    }))
}

pub(super) fn config(
    provider: Arc<CryptoProvider>,
    servers: Arc<dyn ServerCertVerifier>,
    own: Option<&OwnCertificate>,
) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions()?;
    let builder = builder.dangerous().with_custom_certificate_verifier(servers);
    let mut config = match own {
        Some(own) => builder.with_client_cert_resolver(own.resolver.clone()),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"http/1.1".into()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

struct RustlsClient {
    config: Arc<ClientConfig>,
    trusted_file: String,
    /// Whether only the first certificate in that file is accepted.
    is_pinned: bool,
    warnings: Vec<String>,
    remarks: Vec<String>,
}

impl Client for RustlsClient {
    fn connect(&self, host: &str, mut socket: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let invalid = |why: String| io::Error::new(ErrorKind::InvalidInput, why);
        let name = ServerName::try_from(host.to_owned());
        let name =
            name.map_err(|_| invalid(format!("{} is not the name of a host", quoted(host))))?;
        let tls = ClientConnection::new(Arc::clone(&self.config), name);
        let mut tls = tls.map_err(|error| invalid(error.to_string()))?;
        while tls.is_handshaking() {
            tls.complete_io(&mut socket)
                .map_err(|error| io::Error::new(error.kind(), self.advice(&error, host)))?;
        }
        Ok(Box::new(RustlsStream { tls, socket }))
    }

    fn warnings(&self) -> &[String] {
        &self.warnings
    }

    fn remarks(&self) -> &[String] {
        &self.remarks
    }
}

impl RustlsClient {
    fn advice(&self, error: &io::Error, host: &str) -> String {
        let plain = "if the agent has no cert-file, its address begins with http://";
        match (error.get_ref().and_then(|inner| inner.downcast_ref()), error.kind()) {
            (Some(Error::InvalidCertificate(error)), _) => self.about_certificate(error, host),
            (Some(Error::InvalidMessage(_)), _) => format!("the port does not use TLS; {plain}"),
            (Some(Error::AlertReceived(AlertDescription::HandshakeFailure)), _) => format!(
                "the server refuses the TLS handshake; see its log, whether it needs \
                 --client-cert, and whether its key is {VERIFIED_KEYS}"
            ),
            (Some(Error::AlertReceived(alert)), _) => format!(
                "the server refuses the TLS handshake ({alert:?}); see its log, and whether it \
                 needs --client-cert"
            ),
            (None, ErrorKind::WouldBlock) => format!("the TLS handshake timed out; {plain}"),
            (None, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => {
                format!("the server closed the connection in the TLS handshake; {plain}")
            }
            (Some(_) | None, _) => format!("the TLS handshake failed: {error}"),
        }
    }

    fn about_certificate(&self, error: &CertificateError, host: &str) -> String {
        let file = &self.trusted_file;
        let what = listed::describe(error, file);
        let what = match error {
            CertificateError::UnknownIssuer if self.is_pinned => {
                format!("is not the one in {file}; if that was renewed, reload the agent")
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => format!(
                "{what}; name the certificate of its CA, or the certificate itself if it is \
                 self-signed, with --ca-file or BELLWETHER_CA_FILE"
            ),
            CertificateError::ExpiredContext { .. } => {
                format!("{what}; renew it and reload the server")
            }
            CertificateError::NotValidYetContext { .. } => {
                format!("{what}; check the clock of this host")
            }
            CertificateError::NotValidForNameContext { presented, .. } => {
                wrong_name(host, presented)
            }
            _ => what,
        };
        format!("the certificate of the server {what}")
    }
}

/// A blocking connection. Unlike that of rustls, it can be read after a write has failed: a server
/// may refuse a long body and close, and its response says why.
pub(super) struct RustlsStream<S> {
    pub(super) tls: ClientConnection,
    pub(super) socket: S,
}

impl<S: Stream> Read for RustlsStream<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.tls.wants_read() && self.tls.read_tls(&mut self.socket)? > 0 {
            self.tls.process_new_packets().map_err(io::Error::other)?;
        }
        self.tls.reader().read(buffer).map_err(|error| match error.kind() {
            // Without its text, which is for programmers.
            ErrorKind::UnexpectedEof => ErrorKind::UnexpectedEof.into(),
            _ => error,
        })
    }
}

impl<S: Stream> Write for RustlsStream<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.tls.writer().write(bytes)?;
        self.flush().map(|()| count)
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            match self.tls.write_tls(&mut self.socket) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }
}

/// `presented` has the names in the certificate, as in `DnsName("a")` and `IpAddress(::1)`.
pub(super) fn wrong_name(host: &str, presented: &[String]) -> String {
    let bare = |name: &String| {
        let inner = name.split_once('(').map_or(&**name, |(_, inner)| inner);
        escape_control(inner.trim_matches(['"', ')']))
    };
    let names: Vec<_> = presented.iter().map(bare).collect();
    let kind = if host.parse::<core::net::IpAddr>().is_ok() { "IP" } else { "DNS" };
    let remedy = format!("make a certificate with subjectAltName={kind}:{host}");
    if names.is_empty() {
        return format!("has no subjectAltName, and its common name does not count; {remedy}");
    }
    format!("is for {}, not for {host}; use such a name, or {remedy}", abridged(&names, NAMES_MAX))
}
