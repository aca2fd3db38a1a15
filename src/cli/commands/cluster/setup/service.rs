//! The files of the installed service, and its restart.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use bellwether_base::key_value::FILE_MAX_BYTES;
use bellwether_base::text::{NOT_UTF8, escape_control};
use bellwether_consensus::mesh::seal::{KeyPurpose, Keys};
use bellwether_scheduler::store::Retirement;
use bellwether_settings::{CONFIG_FILE, PEERS_PORT};
use bellwether_sys::file::read_limited;
use bellwether_sys::{clock, user};

use super::settings_file::SettingsFile;
use crate::client::failure::Failure;
use crate::commands::host::reload::SERVICE_DATA_DIR;
use crate::commands::host::{check_config, keygen};
use crate::context::CliContext;
use crate::datadir::shown;
use crate::replace::replace;
use bellwether_agent::secrets::{self, Reader};
use bellwether_agent::{PeerSettings, backup_dir};
use bellwether_config::credentials::AGENT_UNIT;
use bellwether_config::load;

/// The name of the file with the key, beside the configuration file.
const KEY_FILE: &str = "cluster.key";

/// The configuration of the service, with the changes that are not written yet.
pub(super) struct Installation {
    path: PathBuf,
    /// The text on disk.
    stored: SettingsFile,
    pub(super) settings: SettingsFile,
}

impl Installation {
    /// Reads the configuration file, which this process must be able to replace.
    pub(super) fn read(cx: &CliContext<'_>) -> Result<Self, Failure> {
        let path = std::path::absolute(cx.line.option("config").unwrap_or(CONFIG_FILE));
        let path = path.map_err(|error| Failure::usage(format!("--config: {error}")))?;
        let owner = fs::metadata(&path).map_err(|error| failure(&path, &error))?.uid();
        if ![0, owner].contains(&user::uid()) {
            let name = cx.line.command.name;
            let why =
                format!("{} belongs to another user; run sudo bellwether {name}", shown(&path));
            return Err(Failure::refused(why));
        }
        let text = File::open(&path).and_then(read_text).map_err(|error| failure(&path, &error))?;
        let stored = SettingsFile(text);
        Ok(Self { path, settings: stored.clone(), stored })
    }

    /// The file with the key of the cluster.
    pub(super) fn key_path(&self) -> PathBuf {
        let named = self.settings.values("encrypt-file").pop();
        named.map_or_else(|| self.path.with_file_name(KEY_FILE), PathBuf::from)
    }

    /// Whether the node has a key, in its file or in the setting `encrypt`.
    pub(super) fn has_key(&self) -> bool {
        self.key().is_some()
    }

    /// The key that the command line gives, if the node does not have it yet.
    ///
    /// # Errors
    /// If that is no key, or if it would replace a key although the node `may_change` none.
    pub(super) fn key_to_store(
        &self,
        cx: &CliContext<'_>,
        may_change: bool,
    ) -> Result<Option<String>, Failure> {
        let Some(path) = cx.line.option("key-file") else { return Ok(None) };
        let name = if path == "-" { "standard input".into() } else { escape_control(path) };
        let read =
            if path == "-" { read_key(io::stdin()) } else { File::open(path).and_then(read_key) };
        let key = read.map_err(|error| Failure::refused(format!("{name}: {error}")))?;
        Keys::parse(&key, KeyPurpose::Gossip)
            .map_err(|why| Failure::refused(format!("{name}: {why}")))?;
        match self.key() {
            Some(own) if own.split_whitespace().eq(key.split_whitespace()) => Ok(None),
            _ if may_change => Ok(Some(key)),
            _ => Err(Failure::refused(format!(
                "{name}: is not the key with which this node is in its cluster; to join another \
                 one, add --reset"
            ))),
        }
    }

    /// Sets `bind-addr` to the option. Without that, keeps the setting or uses `route`.
    pub(super) fn choose_address(
        &mut self,
        cx: &CliContext<'_>,
        route: Option<IpAddr>,
    ) -> Result<(), Failure> {
        let is_set =
            ["bind-addr", "advertise-addr"].iter().any(|key| !self.settings.values(key).is_empty());
        let address = match (cx.line.option("bind-addr"), route) {
            (Some(given), _) => one_line(given),
            (None, _) if is_set => return Ok(()),
            (None, Some(ip)) => SocketAddr::new(ip, PEERS_PORT).to_string(),
            (None, None) => {
                return Err(Failure::usage(
                    "this host has no default route; give --bind-addr ADDRESS",
                ));
            }
        };
        self.settings.set("bind-addr", [address]);
        Ok(())
    }

    /// Adds those of `servers` to the setting `join` that it does not have.
    pub(super) fn add_servers(&mut self, servers: impl Iterator<Item = String>) {
        let mut lines = self.settings.values("join");
        let plain = |host: &str| host.trim().trim_end_matches(&format!(":{PEERS_PORT}")).to_owned();
        for server in servers {
            if !lines.iter().flat_map(|line| line.split(',')).any(|it| plain(it) == plain(&server))
            {
                lines.push(one_line(&server));
            }
        }
        self.settings.set("join", lines);
    }

    /// Makes the founder, which has this `address`, wait for the other servers if it ever starts
    /// without its data. With no `join`, it would create a second cluster.
    pub(super) fn await_cluster_at(&mut self, address: SocketAddr) {
        self.settings.set("join", [address.to_string()]);
        self.settings.set("server", [true.to_string()]);
        // It has no vote then, and may have been the only server.
        if self.settings.values("notify-no-leader").is_empty() {
            self.settings.set("notify-no-leader", [true.to_string()]);
        }
    }

    /// Removes the line `join = ADDRESS`. A node that names itself there keeps its cluster.
    pub(super) fn remove_server(&mut self, address: SocketAddr) {
        let mut lines = self.settings.values("join");
        lines.retain(|line| line.parse() != Ok(address));
        self.settings.set("join", lines);
    }

    /// Names the file with the key unless the key in `encrypt` stays, and returns how the agent
    /// would reach other nodes with these settings.
    ///
    /// # Errors
    /// What the agent would refuse.
    pub(super) fn check(
        &mut self,
        cx: &CliContext<'_>,
        has_new_key: bool,
    ) -> Result<PeerSettings, Failure> {
        if has_new_key || self.settings.values("encrypt").is_empty() && self.has_key() {
            let path = self.key_path().to_string_lossy().into_owned();
            self.settings.set("encrypt", []);
            self.settings.set("encrypt-file", [path]);
        }
        let loaded = load::load_text(&self.path, self.settings.0.as_bytes(), cx.world);
        let refused =
            |errors: Vec<String>| Failure::usage(errors.join("\n") + "\nnothing was changed");
        let peers = loaded.map_err(refused)?.peers;
        let peers = peers.ok_or_else(|| Failure::usage("the settings name no address"))?;
        std::net::UdpSocket::bind((peers.bind.ip(), 0)).map_err(|error| {
            Failure::usage(format!("bind-addr: cannot listen on {}: {error}", peers.bind.ip()))
        })?;
        Ok(peers)
    }

    /// Stops the service, and moves its data aside. Its backups are then no standing problem.
    pub(super) fn reset(&self, cx: &CliContext<'_>) -> Result<(), Failure> {
        let dir = self.settings.values("data-dir").pop().unwrap_or(SERVICE_DATA_DIR.into());
        if cx.line.is_dry_run() {
            return cx.report("", &format!("move the data in {} aside", escape_control(&dir)));
        }
        run(Command::new("systemctl").args(["stop", AGENT_UNIT]))?;
        crate::datadir::reset::move_aside(Path::new(&dir)).map_err(Failure::refused)?;
        if let Some(backups) = backup_dir(Path::new(&dir))
            && backups.is_dir()
        {
            let path = backups.join(Retirement(clock::now().wall.second()).to_string());
            File::create(&path).map_err(|error| failure(&path, &error))?;
        }
        Ok(())
    }

    /// Writes `key` and the changed settings. Restarts the agent after a change, or if it
    /// `is_stale`.
    pub(super) fn apply(
        &mut self,
        cx: &CliContext<'_>,
        key: Option<String>,
        is_stale: bool,
    ) -> Result<(), Failure> {
        let is_real = !cx.line.is_dry_run();
        let has_changed = self.settings != self.stored;
        let file = fs::metadata(&self.path).map_err(|error| failure(&self.path, &error))?;
        if let Some(key) = &key {
            let path = self.key_path();
            let (owner, mode) = match check_config::reader_of(&self.path) {
                Reader::Agent(_, gid) => ((0, gid), 0o640),
                Reader::Myself | Reader::UnknownAgent if file.uid() == 0 && file.gid() != 0 => {
                    ((0, file.gid()), 0o640)
                }
                Reader::Myself | Reader::UnknownAgent => ((file.uid(), file.gid()), 0o600),
            };
            if is_real {
                write(&path, &format!("{}\n", key.trim_end()), owner, mode)?;
            }
            cx.report(
                &format!("Stored the key in {}.", shown(&path)),
                &format!("store the key in {}", shown(&path)),
            )?;
        }
        if has_changed {
            if is_real {
                write(&self.path, &self.settings.0, (file.uid(), file.gid()), file.mode() & 0o777)?;
            }
            let lines =
                self.settings.0.lines().filter(|new| !self.stored.0.lines().any(|old| old == *new));
            let list: String = lines.map(|line| format!("\n  {}", escape_control(line))).collect();
            let name = shown(&self.path);
            cx.report(&format!("Set in {name}:{list}"), &format!("set in {name}:{list}"))?;
            self.stored = self.settings.clone();
        }
        if key.is_some() || has_changed || is_stale {
            if is_real {
                run(Command::new("systemctl").args(["restart", AGENT_UNIT]))?;
            }
            cx.report("Restarted the agent.", "restart the agent")?;
        }
        Ok(())
    }

    fn key(&self) -> Option<String> {
        let in_file = || File::open(self.key_path()).and_then(read_key).ok();
        self.settings.values("encrypt").pop().or_else(in_file)
    }
}

/// A new key for a cluster.
pub(super) fn new_key() -> Result<String, Failure> {
    keygen::line(None).map_err(Failure::refused)
}

fn read_text(file: impl Read) -> io::Result<String> {
    let bytes = read_limited(file, FILE_MAX_BYTES as u64)?;
    String::from_utf8(bytes).map_err(|_| io::Error::other(NOT_UTF8))
}

fn read_key(file: impl Read) -> io::Result<String> {
    secrets::text_of(&read_limited(file, FILE_MAX_BYTES as u64)?)
        .map_err(|_| io::Error::other(NOT_UTF8))
}

fn write(path: &Path, text: &str, owner: (u32, u32), mode: u32) -> Result<(), Failure> {
    replace(path, text.as_bytes(), owner, mode).map_err(|error| failure(path, &error))
}

fn run(systemctl: &mut Command) -> Result<(), Failure> {
    let why = match systemctl.stdin(Stdio::null()).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(_) => "systemctl has failed; see: journalctl -u bellwether -n 20".into(),
        Err(error) => {
            format!("cannot run systemctl: {error}; restart the agent, and repeat this command")
        }
    };
    Err(Failure::refused(why))
}

/// A value from outside, which must not add a second setting to the file.
fn one_line(value: &str) -> String {
    escape_control(value)
}

fn failure(path: &Path, error: &io::Error) -> Failure {
    Failure::refused(format!("{}: {error}", shown(path)))
}
