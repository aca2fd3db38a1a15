//! Finds the agent of a command and connects to it, with TLS if its address says so.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use bellwether_settings::types::variable_name;

use super::address::{Address, AgentUrl, without_secrets};
use crate::command::{CA_FILE, CLIENT_CERT, CLIENT_KEY, CommandLine, Opt};
use crate::messages::CLIENT;
use bellwether_agent::secrets::Reader;
use bellwether_agent::{API_SOCKET, certificates};
use bellwether_config::{World, load};
use bellwether_http_client::Environment;
use bellwether_http_client::trust::TrustStore;
use bellwether_tls::{self as tls, Stream, Trusted};

/// The socket of the packaged service, and that of an agent without settings in this directory.
const SOCKETS: [&str; 2] = ["/run/bellwether/api.sock", "./bellwether.data/api.sock"];
/// Where an agent without settings listens.
const DEFAULT_ADDRESS: &str = "127.0.0.1:8080";
/// The packaged service, if it is installed.
const SERVICE_UNIT: &str = "/usr/lib/systemd/system/bellwether.service";
const NO_TRUST_STORE: &str =
    "this host has no trust store; give --ca-file, or install ca-certificates";
/// How long a server may be silent in a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);

/// An address at which to look for an agent.
#[derive(Clone, Debug)]
pub(super) struct AgentEndpoint {
    /// It may have a secret, so messages display the endpoint.
    address: String,
    /// The file with the certificate of this agent, if the address comes from its settings.
    certificate: Option<PathBuf>,
}

/// A connection to an agent, after the handshake.
pub(super) struct Link {
    pub(super) stream: Box<dyn Stream>,
    pub(super) endpoint: AgentEndpoint,
    /// `None` for a Unix socket.
    pub(super) url: Option<AgentUrl>,
}

/// Connects to the agents that a command line and the environment name.
pub(super) struct Connector<'a> {
    line: &'a CommandLine,
    world: &'a World,
    /// The settings of TLS, once they are read.
    tls: Option<Rc<dyn tls::Client>>,
}

/// Why there is no connection.
enum ConnectError {
    /// Nothing listens there.
    Absent(io::Error),
    /// Another reason, after which no other address is tried.
    Unusable(NoLink),
}

/// Why there is no connection to any agent.
pub(super) struct NoLink {
    /// It says what to do.
    pub(super) message: String,
    /// See [`is_outage`].
    pub(super) is_outage: bool,
}

/// Whether `error` shows that an agent is away or hangs. Otherwise this command has the wrong
/// address, protocol or rights, and has learnt nothing about the agent.
pub(super) fn is_outage(error: &io::Error) -> bool {
    use ErrorKind::{InvalidData, InvalidInput, PermissionDenied};
    !matches!(error.kind(), InvalidData | InvalidInput | PermissionDenied)
}

impl From<String> for ConnectError {
    fn from(message: String) -> Self {
        Self::Unusable(NoLink { message, is_outage: false })
    }
}

impl<'a> Connector<'a> {
    pub(super) fn new(line: &'a CommandLine, world: &'a World) -> Self {
        Self { line, world, tls: None }
    }

    /// Connects to `known`, or else to the address in `--addr` or `BELLWETHER_ADDR`, or else to the
    /// agent of this host. It gives up after `timeout`, as do later reads without a byte.
    pub(super) fn connect(
        &mut self,
        known: Option<&AgentEndpoint>,
        timeout: Option<Duration>,
    ) -> Result<Link, NoLink> {
        let named = known.cloned().or_else(|| self.given("addr").map(AgentEndpoint::at));
        let hint = match named {
            Some(_) => "",
            None if Path::new(SERVICE_UNIT).exists() => {
                "; is it running? systemctl status bellwether"
            }
            None => "; to start one: bellwether agent",
        };
        let endpoints = match named {
            Some(endpoint) => Box::new([endpoint].into_iter()),
            None => self.endpoints_of_host(),
        };
        let mut tried = Vec::new();
        let mut are_all_away = true;
        for endpoint in endpoints {
            let opened = self.open(&endpoint, timeout);
            log_attempt(&endpoint, opened.as_ref().err());
            match opened {
                Ok((stream, url)) => return Ok(Link { stream, endpoint, url }),
                Err(ConnectError::Unusable(why)) => return Err(why),
                Err(ConnectError::Absent(error)) => {
                    are_all_away &= is_outage(&error);
                    tried.push(format!("{endpoint} ({})", reason(&error)));
                }
            }
        }
        let message = format!("no agent responds; tried {}{hint}", tried.join(", "));
        Err(NoLink { message, is_outage: are_all_away })
    }

    /// Where the agent of this host may listen. The settings are read only if they are needed.
    fn endpoints_of_host(&self) -> Box<dyn Iterator<Item = AgentEndpoint> + 'a> {
        let world = self.world;
        let is_named = self.variable(&variable_name("config")).is_some();
        if is_named && let Some(endpoints) = endpoints_with_tls(world) {
            return Box::new(endpoints.into_iter());
        }
        let others = std::iter::once_with(|| {
            endpoints_with_tls(world).unwrap_or_else(|| vec![AgentEndpoint::at(DEFAULT_ADDRESS)])
        });
        let others = others.flatten().filter(|endpoint| !SOCKETS.contains(&&*endpoint.address));
        Box::new(SOCKETS.map(AgentEndpoint::at).into_iter().chain(others))
    }

    fn open(
        &mut self,
        endpoint: &AgentEndpoint,
        timeout: Option<Duration>,
    ) -> Result<(Box<dyn Stream>, Option<AgentUrl>), ConnectError> {
        let address = Address::parse(&endpoint.address);
        match address.map_err(|why| format!("the address of the agent is invalid: {why}"))? {
            Address::Socket(path) => {
                let stream = UnixStream::connect(path).map_err(ConnectError::Absent)?;
                stream.set_read_timeout(timeout).map_err(ConnectError::Absent)?;
                Ok((Box::new(stream), None))
            }
            Address::Url(url) => Ok((self.open_url(endpoint, &url, timeout)?, Some(url))),
        }
    }

    fn open_url(
        &mut self,
        endpoint: &AgentEndpoint,
        url: &AgentUrl,
        timeout: Option<Duration>,
    ) -> Result<Box<dyn Stream>, ConnectError> {
        let about = |why: &str| format!("{endpoint}: {why}");
        // Whoever gives such an option expects that the token is encrypted.
        let is_given = |option: &&Opt| self.line.has(option.name);
        match (url.is_https, [CA_FILE, CLIENT_CERT].iter().find(is_given), tls::UNSUPPORTED) {
            (false, Some(option), _) => {
                let why = format!("--{} needs an address that begins with https://", option.name);
                return Err(about(&why).into());
            }
            (true, _, Some(why)) => return Err(about(why).into()),
            _ => {}
        }
        let socket = url.connect(timeout).map_err(ConnectError::Absent)?;
        let limit = |socket: &TcpStream, timeout| {
            socket.set_read_timeout(timeout).map_err(ConnectError::Absent)
        };
        if !url.is_https {
            limit(&socket, timeout)?;
            return Ok(Box::new(socket));
        }
        limit(&socket, Some(timeout.unwrap_or(Duration::MAX).min(HANDSHAKE_TIMEOUT)))?;
        let copy = Box::new(socket.try_clone().map_err(ConnectError::Absent)?);
        let stream = self.tls(endpoint)?.connect(&url.host, copy).map_err(|error| {
            let message = about(&error.to_string());
            ConnectError::Unusable(NoLink { message, is_outage: is_outage(&error) })
        })?;
        limit(&socket, timeout)?;
        Ok(stream)
    }

    fn tls(&mut self, endpoint: &AgentEndpoint) -> Result<Rc<dyn tls::Client>, String> {
        if let Some(client) = &self.tls {
            return Ok(Rc::clone(client));
        }
        let trusted = match &endpoint.certificate {
            Some(path) => Trusted::Exactly(certificates::read_public(path)?),
            None => match self.given(CA_FILE.name) {
                Some(path) => Trusted::Authorities(certificates::read_public(Path::new(&path))?),
                None => TrustStore::of_system(&Environment(self.world.variables.clone()))
                    .read()?
                    .ok_or(NO_TRUST_STORE)?,
            },
        };
        let identity = match (self.given(CLIENT_CERT.name), self.given(CLIENT_KEY.name)) {
            (Some(chain), key) => {
                let key = Path::new(key.as_ref().unwrap_or(&chain));
                Some(certificates::read_identity(Path::new(&chain), key, Reader::Myself)?)
            }
            (None, Some(_)) => return Err("--client-key needs --client-cert".into()),
            (None, None) => None,
        };
        let client = tls::client(&trusted, identity.as_ref())?;
        for warning in client.warnings() {
            log::warn!("{warning}");
        }
        for remark in client.remarks() {
            log::debug!(target: CLIENT, "{remark}");
        }
        Ok(Rc::clone(self.tls.insert(client.into())))
    }

    /// The value of an option, or else of its variable.
    fn given(&self, option: &str) -> Option<String> {
        self.line.option(option).map(Into::into).or_else(|| self.variable(&variable_name(option)))
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.world.variable(name).filter(|text| !text.is_empty())
    }
}

impl AgentEndpoint {
    fn at(address: impl Into<String>) -> Self {
        Self { address: address.into(), certificate: None }
    }

    pub(super) fn is_socket(&self) -> bool {
        matches!(Address::parse(&self.address), Ok(Address::Socket(_)))
    }
}

impl fmt::Display for AgentEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&without_secrets(&self.address))
    }
}

/// Where the agent listens, if the settings of this host have TLS. The default address would refuse
/// a request then, and the certificate seldom has a name for the loopback device.
fn endpoints_with_tls(world: &World) -> Option<Vec<AgentEndpoint>> {
    let settings = load::load(Vec::new(), world).ok()?;
    let tls = settings.tls?;
    let socket = |path: PathBuf| {
        let has_slash = path.components().nth(1).is_some();
        let path = if has_slash { path } else { Path::new(".").join(path) };
        AgentEndpoint::at(path.to_string_lossy())
    };
    let port = settings.http_addrs.first().map(|&bound| {
        let ip = match bound {
            _ if !bound.ip().is_unspecified() => bound.ip(),
            SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        };
        let address = format!("https://{}", SocketAddr::new(ip, bound.port()));
        AgentEndpoint { address, certificate: Some(tls.certificate) }
    });
    let sockets = settings.values.socket.into_iter();
    let sockets = sockets.chain([settings.values.data_dir.join(API_SOCKET)]).map(socket);
    Some(sockets.chain(port).collect())
}

fn log_attempt(endpoint: &AgentEndpoint, error: Option<&ConnectError>) {
    let result = match error {
        None => "connected".into(),
        Some(ConnectError::Absent(error)) => reason(error),
        // The error of the command says why.
        Some(ConnectError::Unusable(_)) => "cannot be used".into(),
    };
    log::debug!(target: CLIENT, "{endpoint}: {result}");
}

/// Why a connection failed, in few words.
fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::NotFound => "not there".into(),
        ErrorKind::ConnectionRefused => "refused".into(),
        ErrorKind::PermissionDenied => "only its owner and its group may use it".into(),
        _ => error.to_string(),
    }
}
