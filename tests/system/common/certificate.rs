//! Certificates for tests, made by openssl as users make them.

use std::fs;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use bellwether::tls::{self, Pem, Stream, TlsIdentity, Trusted};

use super::{Builder, DEADLINE};

/// The options of `openssl req` for a usual certificate of this host.
pub(crate) const LOCAL: &str = "-days 90 -addext subjectAltName=IP:127.0.0.1";
const ECDSA: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";

/// The paths of a certificate and its key.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    pub(crate) file: String,
    pub(crate) key: String,
}

impl Certificate {
    /// Makes `NAME.crt` and `NAME.key` in `dir` with `openssl req -x509` and these `options`.
    #[track_caller]
    pub(crate) fn new(dir: &Path, name: &str, options: &str) -> Self {
        Self::made_at(0, dir, name, options)
    }

    /// The same with a clock that is ahead by so many seconds.
    #[track_caller]
    pub(crate) fn made_at(offset_s: i64, dir: &Path, name: &str, options: &str) -> Self {
        let path = |ending| format!("{}/{name}.{ending}", dir.display());
        let file = path("crt");
        let key = path("key");
        let mut openssl = Command::new("faketime");
        openssl.args(["-f", &format!("{offset_s:+}"), "openssl", "req", "-x509", "-nodes"]);
        openssl.args(["-subj", &format!("/CN={name}"), "-out", &file, "-keyout", &key]);
        if !options.contains("-newkey") {
            openssl.args(ECDSA.split(' '));
        }
        let made = openssl.args(options.split_whitespace()).output().expect("faketime is there");
        assert!(made.status.success(), "{made:?}");
        Self { file, key }
    }

    /// The options for a certificate that this one issues, and that is no CA.
    pub(crate) fn issues(&self) -> String {
        format!("-CA {} -CAkey {} -addext basicConstraints=CA:FALSE", self.file, self.key)
    }

    /// `agent` with this certificate.
    pub(crate) fn serves(&self, agent: Builder) -> Builder {
        agent.flag("--cert-file", &self.file).flag("--key-file", &self.key)
    }

    /// A client that trusts this certificate, and may have one of its own.
    pub(crate) fn client(&self, own: Option<&Self>) -> TlsClient {
        let pem = |path: &String| Pem { name: path.clone(), bytes: fs::read(path).expect("made") };
        let own = own.map(|own| TlsIdentity { chain: pem(&own.file), key: pem(&own.key) });
        let client = tls::client(&Trusted::Authorities(pem(&self.file)), own.as_ref());
        TlsClient(client.expect("the files are valid"))
    }
}

/// Opens connections with full handshakes.
pub(crate) struct TlsClient(pub(crate) Box<dyn tls::Client>);

impl TlsClient {
    pub(crate) fn connect(&self, address: SocketAddr) -> io::Result<Box<dyn Stream>> {
        let socket = TcpStream::connect_timeout(&address, DEADLINE)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(DEADLINE))?;
        self.0.connect("127.0.0.1", Box::new(socket)).map_err(io::Error::other)
    }
}
