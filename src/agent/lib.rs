//! The agent: one event loop that owns the node and connects it to the world.
//!
//! The agent turns events of sockets, timers, signals, the launcher and the disk thread into inputs
//! of the node, and carries out the effects that the node returns. The node alone makes all
//! decisions about the cluster, schedules and runs. The event loop never waits for a disk.
#![forbid(unsafe_code)]

mod backups;
pub mod certificates;
pub mod check;
mod disk;
mod event_loop;
pub mod journald;
mod metrics;
mod net;
mod outages;
mod processes;
mod programs;
mod recipients;
mod renewal;
pub mod secrets;
mod startup;
mod systemd;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod timezone;

pub use backups::backup_dir;
pub use certificates::TlsFiles;
pub use disk::audit::{AUDIT, hand_over_audit_log};
pub use disk::datadir::{AGREED, Birth, GENESIS, LOCK, UNFINISHED, journal_settings};
pub use disk::storage::{FileStorage, ReadStorage};
pub use net::access::{Guests, SocketUser};
pub use net::accounts::Account;
pub use net::dns::NodeAddress;
pub use secrets::{KeyFiles, KeySource, Secret};
pub use startup::API_SOCKET;
pub use timezone::FileZones;
pub use timezone::system::{system_zone, zone_of_files};

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use log::{error, info, warn};

use bellwether_api::HostRule;
use bellwether_consensus::mesh::Beginning;
use bellwether_notification::NotificationSettings;
use bellwether_scheduler::audit::AccessRule;
use bellwether_settings::Settings;
use bellwether_sys::logger;
use bellwether_sys::{process, service};
use disk::datadir;
use event_loop::AgentExit;
use recipients::RecipientSettings;

/// The socket in the data directory to which the agent sends the result of a reload.
pub const RELOAD_SOCKET: &str = "agent.reload";

/// Reads the configuration again. Returns the names of the settings that differ from those at the
/// start, or all errors.
pub type ChangedSettings<'a> = &'a dyn Fn() -> Result<Vec<&'static str>, Vec<String>>;

/// Reads the configuration again, or returns all its errors.
pub type SettingsReader<'a> = &'a dyn Fn() -> Result<RereadSettings, Vec<String>>;

/// What a running agent takes from its configuration.
#[derive(Debug)]
pub struct RereadSettings {
    recipients: RecipientSettings,
    awaiting_restart: Vec<&'static str>,
}

impl RereadSettings {
    /// `awaiting_restart` has the names of the changed `settings` that a reload does not apply.
    pub fn of(settings: &AgentSettings, awaiting_restart: Vec<&'static str>) -> Self {
        Self { recipients: RecipientSettings::of(settings), awaiting_restart }
    }
}

/// The settings of an agent. The crate `config` creates and checks them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AgentSettings {
    /// The settings that stand by themselves. The other fields are combined from several.
    pub values: Settings,
    /// Where the API listens, in addition to the Unix socket `api.sock` in the data directory.
    pub http_addrs: Vec<SocketAddr>,
    /// The files with which these addresses serve TLS; `None` if they serve plain HTTP.
    pub tls: Option<TlsFiles>,
    /// Further names that requests to the API may contain.
    pub hosts: HostRule,
    /// Who may call the API besides root and the user of the agent.
    pub guests: Guests<Account>,
    /// The settings that give access to this node, for the audit log.
    pub access_rules: Vec<AccessRule>,
    /// The node's name.
    pub node_name: String,
    /// Whether that is the name of the host, which gives way to the one in the data directory.
    pub is_named_by_host: bool,
    /// Its tags, sorted by key.
    pub tags: Vec<(String, String)>,
    /// The variables of the agent's environment that jobs get, sorted by name. Those of a job
    /// override them.
    pub job_env: Vec<(String, String)>,
    /// Whether the jobs end when the agent stops, so that it waits for them.
    pub stops_jobs: bool,
    /// How long a graceful shutdown may take. After that, the agent ends immediately.
    pub leave_timeout: Duration,
    /// The recipients of notifications, and how they are reached.
    pub notifications: NotificationSettings,
    /// The file with the password for [`NotificationSettings::mail_server`], if the settings have
    /// none.
    pub mail_password_file: Option<PathBuf>,
    /// How this node communicates with other nodes; `None` for a cluster of one node, which opens
    /// no port for other nodes.
    pub peers: Option<PeerSettings>,
    /// Warnings about the settings, which the agent logs at its start.
    pub warnings: Vec<String>,
}

/// How a node communicates with others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerSettings {
    /// Where it listens for other nodes, over UDP and TCP.
    pub bind: SocketAddr,
    /// The address that it gives to others instead of `bind`; port 0 means the port of `bind`.
    pub advertise: Option<SocketAddr>,
    /// The nodes through which this node tries to join a cluster until it succeeds. They may be
    /// down, and this node may be among them.
    pub join: Vec<NodeAddress>,
    /// How many new servers create a cluster together, including this one; at most 7. With 0 and 1,
    /// this node does not wait for other servers.
    pub expect: u8,
    /// Whether it is a server, which keeps the journal and may vote, or a worker.
    pub server: bool,
    /// Whether it runs jobs; a server that does not is a witness.
    pub work: bool,
    /// The keys with which the nodes authenticate each other.
    pub keys: KeyFiles,
}

impl PeerSettings {
    /// The address at which others reach this node.
    pub fn address(&self) -> SocketAddr {
        match self.advertise {
            Some(address) if address.port() == 0 => SocketAddr::new(address.ip(), self.bind.port()),
            Some(address) => address,
            None => self.bind,
        }
    }
}

impl AgentSettings {
    /// What a new data directory is created for.
    pub fn birth(&self) -> Birth {
        let waits =
            |peers: &PeerSettings| !peers.server || peers.expect > 1 || !peers.join.is_empty();
        match &self.peers {
            Some(peers) if waits(peers) => Birth::Newcomer,
            Some(_) | None => Birth::Alone,
        }
    }
}

/// Runs an agent until it receives a request to stop, and returns the exit code of the process. If
/// the agent cannot start or continue, logs the reason. The process must have only one thread.
pub fn run(settings: &AgentSettings, changed: ChangedSettings<'_>) -> ExitCode {
    serve(settings, &|| Ok(RereadSettings::of(settings, changed()?)))
}

/// Like [`run`], with recipients that a reload can change.
pub fn serve(settings: &AgentSettings, reread: SettingsReader<'_>) -> ExitCode {
    // Best effort: on older kernels jobs start later while the machine is busy.
    let _ = process::ask_for_short_slices();
    start_log(settings);
    for warning in &settings.warnings {
        warn!(warning; "setting");
    }
    let ended = run_until_the_end(settings.clone(), reread);
    log::logger().flush();
    journald::flush();
    ended.unwrap_or_else(|StartupError { why, is_lasting }| {
        error!(why; "cannot start");
        // Best effort: the log has the same text.
        let _ = service::notify(&format!("STATUS=cannot start: {why}"));
        if is_lasting {
            outages::last_message::send(settings);
        }
        service::start_failure(is_lasting)
    })
}

/// Tells the recipients that the agent cannot start, because only these of its `settings` could be
/// read. This takes up to 30 seconds.
pub fn report_invalid(settings: &AgentSettings) {
    start_log(settings);
    outages::last_message::send(settings);
}

fn start_log(settings: &AgentSettings) {
    logger::start(
        settings.values.log_level.to_level_filter(),
        settings.values.log_format == "json",
    );
}

/// Why an agent cannot start.
#[derive(Debug)]
struct StartupError {
    why: String,
    /// Whether another start would fail, too, until a person mends the cause.
    is_lasting: bool,
}

impl From<String> for StartupError {
    fn from(why: String) -> Self {
        Self { why, is_lasting: false }
    }
}

impl StartupError {
    /// `what` cannot be done, because of `error`.
    fn of(what: impl Display, error: &io::Error) -> Self {
        Self { why: format!("cannot {what}: {error}"), is_lasting: service::is_lasting(error) }
    }
}

/// Runs an agent. When its node has joined or created a cluster, replaces the agent by a new one
/// that runs as a member of that cluster.
fn run_until_the_end(
    mut settings: AgentSettings,
    reread: SettingsReader<'_>,
) -> Result<ExitCode, StartupError> {
    let mut opened = None;
    let mut carried = event_loop::Carried::default();
    loop {
        let is_first = opened.is_none();
        // A reload while the node waited for its cluster must not be undone.
        if !is_first && let Ok(current) = reread() {
            current.recipients.write_to(&mut settings);
        }
        let agent = event_loop::Agent::start(&mut settings, opened, carried, reread)?;
        if is_first {
            agent.audit_start(&settings);
        }
        journald::start(&settings.node_name);
        match agent.run() {
            AgentExit::Exit(code) => return Ok(code),
            AgentExit::Begin(dir, lock, beginning, kept) => {
                carried = kept;
                let (what, cluster) = match &beginning {
                    Beginning::Founded(genesis) => ("founded a cluster", genesis.cluster),
                    Beginning::Joined(cluster) => ("joined a cluster", *cluster),
                };
                info!(cluster:%; "{what}");
                let begun = datadir::begin(dir, lock, beginning);
                opened = Some(begun.map_err(|error| startup::unusable(&settings, &error))?);
            }
        }
    }
}
