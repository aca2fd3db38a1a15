//! The side of the agent.

use std::io::{self, ErrorKind, Read, Write};
use std::rc::Rc;
use std::sync::Arc;

use rustls::{Error, ServerConfig, ServerConnection};

use bellwether_base::time::Wall;

use super::trust::TrustedClients;
use super::{PROVIDER, identity, limited, listed};
use crate::{Lifetime, ListedCertificate, Pem, Server, Session, TlsIdentity};

/// A server that proves itself with `identity`. With `client_cas`, it requires a certificate of
/// its clients that is in this file, or is issued by a valid CA in it.
///
/// # Errors
/// A message that names the unusable file. A certificate that is not valid at `now` is no error.
pub fn server(
    identity: &TlsIdentity,
    client_cas: Option<&Pem>,
    now: Wall,
) -> Result<Box<dyn Server>, String> {
    let mut own = identity::load(identity, now)?;
    let mut clients = None;
    if let Some(file) = client_cas {
        clients = Some(Rc::new(TrustedClients::new(file, now, &mut own.warnings)?));
    }
    assemble(own, clients)
}

fn assemble(
    own: identity::OwnCertificate,
    clients: Option<Rc<TrustedClients>>,
) -> Result<Box<dyn Server>, String> {
    let builder = ServerConfig::builder_with_provider(PROVIDER.clone());
    let builder = builder.with_safe_default_protocol_versions().map_err(|why| why.to_string())?;
    let builder = match &clients {
        Some(clients) => builder.with_client_cert_verifier(Arc::new(clients.key_proof())),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(own.resolver);
    config.alpn_protocols = vec![b"http/1.1".into(), b"http/1.0".into()];
    Ok(Box::new(RustlsServer {
        config: Arc::new(config),
        lifetime: own.lifetime,
        warnings: limited(own.warnings),
        clients,
    }))
}

#[derive(Debug)]
struct RustlsServer {
    config: Arc<ServerConfig>,
    lifetime: Lifetime,
    warnings: Vec<String>,
    clients: Option<Rc<TrustedClients>>,
}

impl Server for RustlsServer {
    fn accept(&self) -> io::Result<Box<dyn Session>> {
        let tls = ServerConnection::new(Arc::clone(&self.config)).map_err(io::Error::other)?;
        Ok(Box::new(RustlsSession { tls, unread: 0, is_ended: false }))
    }

    fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }

    fn warnings(&self) -> &[String] {
        &self.warnings
    }

    fn listed_clients(&self) -> Vec<ListedCertificate> {
        self.clients.as_ref().map_or_else(Vec::new, |clients| clients.list())
    }

    fn renewed(&self, identity: &TlsIdentity, now: Wall) -> Result<Box<dyn Server>, String> {
        assemble(identity::load(identity, now)?, self.clients.clone())
    }

    fn check_client(&self, session: &dyn Session, now: Wall) -> Result<(), String> {
        let Some(clients) = &self.clients else { return Ok(()) };
        let chain = session.client_chain();
        let Some((own, between)) = chain.split_first() else {
            return Err("a client certificate is required; give bellwether --client-cert and \
                        --client-key, or curl --cert and --key"
                .into());
        };
        clients.check(own, between, now).map_err(|error| match error {
            Error::InvalidCertificate(error) => {
                let what = listed::describe(&error, "the trusted-ca-file of this node");
                format!("the client certificate {what}")
            }
            other => format!("the client certificate is not accepted: {other}"),
        })
    }
}

#[derive(Debug)]
struct RustlsSession {
    tls: ServerConnection,
    /// The number of decrypted bytes that were not taken yet.
    unread: usize,
    /// Whether the client has ended its side.
    is_ended: bool,
}

impl Session for RustlsSession {
    fn receive(&mut self, socket: &mut dyn Read) -> io::Result<()> {
        let count = self.tls.read_tls(socket)?;
        let state = self.tls.process_new_packets();
        let state = state.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        self.unread = state.plaintext_bytes_to_read();
        self.is_ended = count == 0 || state.peer_has_closed();
        Ok(())
    }

    fn has_input(&self) -> bool {
        self.unread > 0 || self.is_ended
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Many clients end without close_notify. HTTP notices a request that is cut off.
        if self.unread == 0 && self.is_ended {
            return Ok(0);
        }
        let count = self.tls.reader().read(buffer)?;
        self.unread -= count;
        Ok(count)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.tls.writer().write(bytes)
    }

    fn send(&mut self, socket: &mut dyn Write) -> io::Result<()> {
        while self.tls.wants_write() {
            if self.tls.write_tls(socket)? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    fn close(&mut self) {
        self.tls.send_close_notify();
    }

    fn is_handshaking(&self) -> bool {
        self.tls.is_handshaking()
    }

    fn client_chain(&self) -> Vec<&[u8]> {
        self.tls.peer_certificates().unwrap_or_default().iter().map(AsRef::as_ref).collect()
    }
}
