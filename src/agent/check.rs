//! Tries what an agent needs at its start, without starting it and without a lasting change.
//!
//! The kernel decides each attempt, so the result holds for the user and the sandbox of this
//! process. Another agent may be running in the data directory: what it holds counts as free.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::path::Path;

use log::warn;
use mio::net::TcpListener;

use bellwether_consensus::journal::{HARD_FILE, RUNS_FILE, StorageError};
use bellwether_sys::file::{self, Access, Dir};
use bellwether_sys::{clock, service, user};

use super::disk::datadir::{AGREED, Birth, BootError, LOCK};
use super::disk::storage::SEGMENTS_DIR;
use super::net::peers::Port;
use super::secrets::{self, Reader};
use super::{AgentSettings, FileZones, certificates, startup};
use bellwether_job_files::directories::JobDirs;
use bellwether_job_files::local_context;

/// The errors in the files that `settings` name, for `reader`.
pub fn files(settings: &AgentSettings, reader: Reader) -> Vec<String> {
    let mut errors = Vec::new();
    if let Some(peers) = &settings.peers {
        errors.extend(secrets::read(&peers.keys, reader).err());
    }
    if let Some(path) = &settings.values.token_file {
        errors.extend(secrets::read_token_file(path, reader).errors);
    }
    if let Some(path) = &settings.mail_password_file {
        errors.extend(secrets::read_password(path, reader).err());
    }
    if let Some(files) = &settings.tls {
        let now = clock::now().wall;
        match files.read_valid(reader, now) {
            Ok(server) => {
                let expiry = certificates::date_warning(server.lifetime(), now);
                for warning in server.warnings().iter().chain(&expiry) {
                    warn!("{warning}");
                }
            }
            Err(error) => errors.push(error),
        }
    }
    errors
}

/// Why this process could not use the directories, the addresses and the time zone of `settings`.
pub fn host(settings: &AgentSettings) -> Vec<String> {
    let values = &settings.values;
    let mut errors = Vec::new();
    let is_running = data_directory(settings).unwrap_or_else(|error| {
        errors.push(startup::unusable(settings, &error).why);
        false
    });
    errors.extend(contents(&values.data_dir));
    if let Some(path) = &values.spool_dir
        && let Err(error) = try_to_create(path)
    {
        errors.push(format!("cannot write to {}, see spool-dir: {error}", path.display()));
    }
    if let Some(path) = &values.socket
        && let Err(error) = try_socket(path, &values.data_dir, is_running)
    {
        errors.push(format!("cannot listen on {}: {error}", path.display()));
    }
    errors.extend(addresses(settings, is_running));
    // An agent starts in spite of these.
    let zones = FileZones::system();
    let context = local_context(&zones, clock::now().wall);
    for error in JobDirs::of(values).read(&settings.node_name, None, &context).errors {
        warn!("{error}");
    }
    errors.extend(startup::default_zone(values.timezone.as_deref(), &zones).err());
    errors
}

/// Whether an agent is running in the data directory.
fn data_directory(settings: &AgentSettings) -> Result<bool, BootError> {
    let path = &settings.values.data_dir;
    let failed = |what| move |error| BootError::Directory(what, error);
    try_to_create(path).map_err(failed("write to"))?;
    let opened = Dir::open(path).and_then(|dir| Ok((dir.file(LOCK, Access::Write)?, dir)));
    let (lock, dir) = match opened {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        opened => opened.map_err(failed("write to"))?,
    };
    if settings.birth() == Birth::Alone && dir.metadata(AGREED).map_err(failed("open"))?.is_some() {
        return Err(BootError::Agreed);
    }
    file::is_locked(&lock).map_err(failed("lock"))
}

/// What in the data directory `dir` belongs to another user, as after a copy by root.
fn contents(dir: &Path) -> Vec<String> {
    let segments = dir.join(SEGMENTS_DIR);
    let mut files = vec![dir.join(HARD_FILE), dir.join(RUNS_FILE)];
    files.extend(fs::read_dir(&segments).into_iter().flatten().flatten().map(|it| it.path()));
    let mut attempts = vec![(try_to_write(&segments), segments)];
    for path in files {
        attempts.push((fs::File::options().append(true).open(&path).map(drop), path));
    }
    let mut errors = Vec::new();
    for (attempt, path) in attempts {
        if attempt.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
            let file = path.display().to_string();
            errors.push(StorageError::Denied { op: "write to", file }.to_string());
        }
    }
    errors
}

/// Tries to write to the directory `path`, or to the one in which it would be created.
fn try_to_create(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let is_missing =
        |dir: &Path| dir.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    try_to_write(path.ancestors().find(|dir| !is_missing(dir)).unwrap_or(&path))
}

/// A full disk is no error of the settings.
fn try_to_write(dir: &Path) -> io::Result<()> {
    // The error of `tempfile_in` would name a temporary file.
    fs::metadata(dir)?;
    match tempfile::tempfile_in(dir) {
        Err(error) if service::is_lasting(&error) => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn try_socket(path: &Path, data_dir: &Path, is_running: bool) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let dir = path.parent().unwrap_or(&path);
    // The start creates the data directory first.
    if dir.exists() || !std::path::absolute(data_dir)?.starts_with(dir) {
        try_to_write(dir)?;
    }
    let Ok(found) = path.symlink_metadata() else { return Ok(()) };
    let is_own = is_running && found.uid() == user::uid();
    let is_left_over =
        || UnixStream::connect(&path).is_err_and(|it| it.kind() == ErrorKind::ConnectionRefused);
    let is_free = found.file_type().is_socket() && (is_own || is_left_over());
    if is_free { Ok(()) } else { Err(ErrorKind::AddrInUse.into()) }
}

/// Listens on each address for a moment.
fn addresses(settings: &AgentSettings, is_running: bool) -> Vec<String> {
    let mut wanted: Vec<_> = settings.http_addrs.iter().map(|address| (*address, false)).collect();
    wanted.extend(settings.peers.iter().map(|peers| (peers.bind, true)));
    let mut errors = Vec::new();
    for (at, &(address, is_for_nodes)) in wanted.iter().enumerate() {
        let (purpose, tables, bound) = if is_for_nodes {
            let tables: &[&str] = &["tcp", "tcp6", "udp", "udp6"];
            (" for other nodes", tables, Port::open(address).map(drop))
        } else {
            ("", &["tcp", "tcp6"][..], TcpListener::bind(address).map(drop))
        };
        let is_ours = || is_running && is_only_ours(address, tables);
        let why = match bound {
            _ if wanted.iter().take(at).any(|(earlier, _)| overlap(*earlier, address)) => {
                "the settings have this port twice".to_owned()
            }
            Ok(()) => continue,
            Err(error) if error.kind() == ErrorKind::AddrInUse && is_ours() => continue,
            Err(error) => error.to_string(),
        };
        errors.push(format!("cannot listen on {address}{purpose}: {why}"));
    }
    errors
}

/// Whether no socket of another user is in the way of `address`, by these tables of proc_net(5).
fn is_only_ours(address: SocketAddr, tables: &[&str]) -> bool {
    let me = user::uid();
    tables.iter().all(|table| {
        let text = fs::read_to_string(format!("/proc/self/net/{table}")).unwrap_or_default();
        text.lines().filter_map(listener).all(|(held, uid)| uid == me || !overlap(held, address))
    })
}

/// The address and the user of the socket in a line of such a table, unless it is a connection.
fn listener(line: &str) -> Option<(SocketAddr, u32)> {
    let columns: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, _, _, _, _, uid, ..] = columns[..] else { return None };
    if !remote.ends_with(":0000") {
        return None;
    }
    let (ip, port) = local.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..ip.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(short) => IpAddr::from(short),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?), uid.parse().ok()?))
}

/// Whether two sockets cannot listen on these addresses at the same time.
fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let covers =
        |a: IpAddr, b: IpAddr| a == b || a.is_unspecified() && (a.is_ipv6() || b.is_ipv4());
    let [a_ip, b_ip] = [a, b].map(|address| address.ip().to_canonical());
    a.port() == b.port() && a.port() != 0 && (covers(a_ip, b_ip) || covers(b_ip, a_ip))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_overlap_if_one_includes_the_other() {
        for (a, b, wanted) in [
            ("127.0.0.1:1", "127.0.0.1:1", true),
            ("127.0.0.1:0", "127.0.0.1:0", false),
            ("127.0.0.1:1", "127.0.0.1:2", false),
            ("127.0.0.1:1", "127.0.0.2:1", false),
            ("127.0.0.1:1", "0.0.0.0:1", true),
            ("127.0.0.1:1", "[::]:1", true),
            ("127.0.0.1:1", "[::ffff:127.0.0.1]:1", true),
            ("[::1]:1", "0.0.0.0:1", false),
        ] {
            let [a, b] = [a, b].map(|address| address.parse().unwrap());
            assert_eq!([overlap(a, b), overlap(b, a)], [wanted; 2], "{a} {b}");
        }
    }

    #[test]
    fn a_line_of_the_kernel_names_a_listener_and_its_user() {
        let one = format!("{:08X}", u32::from_ne_bytes([0, 0, 0, 1]));
        let line = |local: &str, port| format!(" 0: {local}:1F90 0:{port} 0A 0:0 0:0 0 997 0 1");
        for (line, wanted) in [
            (line(&one, "0000"), Some("0.0.0.1:8080")),
            (line(&format!("{one:0>32}"), "0000"), Some("[::1]:8080")),
            (line(&one, "0050"), None),
            (line("0", "0000"), None),
            ("sl local_address rem_address st tx rx tr tm->when retrnsmt uid".into(), None),
        ] {
            assert_eq!(listener(&line), wanted.map(|it| (it.parse().unwrap(), 997)), "{line}");
        }
    }
}
