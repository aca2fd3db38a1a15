//! The files of TLS: reads them, and says when the certificate of the API is about to expire.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::time::{Mono, Now, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_sys::file::read_limited;

use super::secrets::{self, Reader, shown};
use bellwether_tls::{self as tls, Lifetime, Pem, Server, TlsIdentity, Validity};

/// Maximum size of a file with certificates, in bytes. The trust store of a system fits.
const FILE_MAX_BYTES: u64 = 4 << 20;
/// The same for a directory, which may have each certificate under several names.
const DIRECTORY_MAX_BYTES: usize = 16 << 20;
const DIRECTORY_FILES_MAX: usize = 4_096;
const DAY_MS: i64 = 86_400_000;
/// How long before its end a certificate causes a warning.
const WARN_BEFORE_MS: i64 = 14 * DAY_MS;
/// A short-lived certificate causes it only in this last part of its life. ACME clients renew one
/// when a third is left.
const WARN_IN_LAST_PART: i64 = 5;

/// The files with which the API serves TLS.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TlsFiles {
    /// The certificate of this node, followed by those of the intermediate CAs.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The CAs of client certificates; `None` if clients need no certificate.
    pub client_cas: Option<PathBuf>,
}

impl TlsFiles {
    /// Reads all files, whatever the dates of the certificate are.
    ///
    /// # Errors
    /// A message that describes the first unusable file and how to correct it.
    pub(crate) fn read(&self, reader: Reader, now: Wall) -> Result<Box<dyn Server>, String> {
        let identity = self.read_identity(reader)?;
        let mut client_cas = None;
        if let Some(path) = &self.client_cas {
            check_access(path, reader)?;
            client_cas = Some(read_public(path)?);
        }
        tls::server(&identity, client_cas.as_ref(), now)
    }

    /// Reads all files.
    ///
    /// # Errors
    /// Those of [`TlsFiles::read`], and a message if the certificate is not valid at `now`.
    pub(crate) fn read_valid(&self, reader: Reader, now: Wall) -> Result<Box<dyn Server>, String> {
        if_valid(self.read(reader, now)?, now)
    }

    /// Reads the files with the certificate and its key, but does not look into them.
    pub(super) fn read_identity(&self, reader: Reader) -> Result<TlsIdentity, String> {
        check_access(&self.certificate, reader)?;
        read_identity(&self.certificate, &self.key, reader)
    }
}

/// Refuses a server whose certificate is not valid at `now`.
pub(super) fn if_valid(server: Box<dyn Server>, now: Wall) -> Result<Box<dyn Server>, String> {
    server.lifetime().error(now).map_or(Ok(server), Err)
}

/// A warning if the certificate is valid at `now`, but not for much longer.
pub(super) fn date_warning(lifetime: &Lifetime, now: Wall) -> Option<String> {
    let Lifetime { validity, first_to_end, .. } = lifetime;
    if !(warn_from(*validity)..=validity.until).contains(&now) {
        return None;
    }
    Some(format!("{first_to_end} expires at {}; renew it", format_utc(validity.until)))
}

/// When to look at the dates of the certificate again: when they mean something else, and else
/// once a day, so that the log repeats a warning.
#[derive(Debug, Default)]
pub(super) struct ExpiryTimer {
    /// The last look holds from the first time until before the second.
    holds: Option<(Wall, Wall)>,
}

impl ExpiryTimer {
    /// Whether to look now. The clock may have been set in either direction.
    pub(super) fn fires(&mut self, validity: Validity, now: Wall) -> bool {
        if self.holds.is_some_and(|(from, before)| (from..before).contains(&now)) {
            return false;
        }
        let changes = [validity.from, warn_from(validity), Wall(validity.until.0 + 1)];
        let last = changes.into_iter().filter(|at| *at <= now).max();
        let next = changes.into_iter().filter(|at| *at > now);
        let next = next.fold(Wall(now.0.saturating_add(DAY_MS)), Wall::min);
        self.holds = Some((last.unwrap_or(Wall(i64::MIN)), next));
        true
    }

    /// When [`ExpiryTimer::fires`] must be called at the latest.
    pub(super) fn poll_timeout(&self, now: Now) -> Option<Mono> {
        let left_ms = self.holds?.1.ms_since(now.wall).clamp(0, DAY_MS);
        Some(now.mono + Duration::from_millis(left_ms.unsigned_abs()))
    }
}

fn warn_from(Validity { from, until }: Validity) -> Wall {
    Wall(until.0 - (until.ms_since(from) / WARN_IN_LAST_PART).clamp(0, WARN_BEFORE_MS))
}

/// Reads a chain of certificates and its key, which must be private. Both may be in one file.
///
/// # Errors
/// A message that describes what is wrong with a file and how to correct it.
pub fn read_identity(chain: &Path, key: &Path, reader: Reader) -> Result<TlsIdentity, String> {
    let chain = read_public(chain)?;
    let bytes = secrets::read_private_bytes(key, reader)?;
    Ok(TlsIdentity { chain, key: Pem { name: shown(key), bytes } })
}

/// Reads a file with certificates.
///
/// # Errors
/// A message that describes what is wrong with the file.
pub fn read_public(path: &Path) -> Result<Pem, String> {
    let name = shown(path);
    let failed = |error| secrets::unreadable(path, &error);
    // Opening a FIFO would block forever.
    if !fs::metadata(path).map_err(failed)?.is_file() {
        return Err(format!("{name}: is not a file"));
    }
    let file = File::open(path).map_err(failed)?;
    let bytes = read_limited(file, FILE_MAX_BYTES).map_err(failed)?;
    Ok(Pem { name, bytes })
}

/// Reads the files in a directory of a trust store, in the order of their names. Returns also why
/// others cannot be read.
///
/// # Errors
/// If the directory has more than a trust store can have.
pub fn read_directory(path: &Path) -> Result<(Vec<Pem>, Vec<String>), String> {
    let name = shown(path);
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries.flatten().take(DIRECTORY_FILES_MAX + 1),
        Err(error) => return Ok((Vec::new(), vec![format!("{name}: cannot be read: {error}")])),
    };
    let paths: BTreeSet<PathBuf> = entries.map(|entry| entry.path()).collect();
    if paths.len() > DIRECTORY_FILES_MAX {
        return Err(format!("{name}: has more than {DIRECTORY_FILES_MAX} files"));
    }
    let mut files = Vec::new();
    let mut errors = Vec::new();
    let mut bytes = 0;
    for path in paths {
        if !has_name_of_certificate(&path) {
            errors.push(format!("{}: is ignored: its name must end in .crt or .pem", shown(&path)));
            continue;
        }
        match read_public(&path) {
            Ok(file) => {
                bytes += file.bytes.len();
                files.push(file);
            }
            Err(error) => errors.push(error),
        }
        if bytes > DIRECTORY_MAX_BYTES {
            return Err(format!("{name}: has more than {DIRECTORY_MAX_BYTES} bytes"));
        }
    }
    Ok((files, errors))
}

/// Whether the file ends in `.crt` or `.pem`, or has a name from `openssl rehash`.
fn has_name_of_certificate(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let Some((stem, ending)) = name.rsplit_once('.') else { return false };
    let is_hash = stem.len() == 8 && stem.bytes().all(|byte| byte.is_ascii_hexdigit());
    matches!(ending, "crt" | "pem") || is_hash && ending.parse::<u32>().is_ok()
}

/// Refuses a file with certificates that every user can change, or that the agent cannot read.
fn check_access(path: &Path, reader: Reader) -> Result<(), String> {
    // Reading the file reports this error.
    let Ok(found) = fs::metadata(path) else { return Ok(()) };
    let name = shown(path);
    let mode = found.mode();
    let is_unreadable = match reader {
        Reader::Agent(uid, gid) if uid != 0 && uid != found.uid() => {
            let is_member = gid == found.gid() || reader.groups().contains(&found.gid());
            if !is_member && found.gid() != 0 && mode & 0o046 == 0o040 {
                let why = secrets::only_by_group(found.gid(), uid);
                return Err(format!("{name}: can be read {why}"));
            }
            mode & if is_member { 0o040 } else { 0o004 } == 0
        }
        Reader::Agent(..) | Reader::Myself | Reader::UnknownAgent => false,
    };
    if found.is_file() && mode & 0o002 != 0 {
        Err(format!("{name}: can be changed by every user; to fix it: chmod o-w '{name}'"))
    } else if is_unreadable {
        Err(format!("{name}: cannot be read by the user of the agent; see its owner and mode"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_warning_begins_before_the_end_and_the_timer_fires_at_each_change() {
        let day = |days: i64, ms: i64| Wall(days * DAY_MS + ms);
        for (life_days, warn_day) in [(365, 351), (90, 76), (5, 4)] {
            let validity = Validity { from: day(0, 0), until: day(life_days, 0) };
            let lifetime =
                Lifetime { validity, last_to_begin: "a".into(), first_to_end: "b".into() };
            let mut timer = ExpiryTimer::default();
            for (now, fires, warns, fails) in [
                (day(0, -1), true, false, true),
                (day(0, 0), true, false, false),
                (day(0, 1), false, false, false),
                (day(warn_day, -1), true, false, false),
                (day(warn_day, 0), true, true, false),
                (day(warn_day + 1, -1), false, true, false),
                (day(life_days, 0), true, true, false),
                (day(life_days, 1), true, false, true),
                (day(life_days + 1, 1), true, false, true),
                (day(1, 0), true, false, false),
            ] {
                let found = (
                    timer.fires(validity, now),
                    date_warning(&lifetime, now).is_some(),
                    lifetime.error(now).is_some(),
                );
                assert_eq!(found, (fires, warns, fails), "{life_days} days, {now:?}");
            }
        }
    }

    #[test]
    fn a_directory_of_certificates_has_limits() {
        for (count, bytes, wanted) in [
            (4, FILE_MAX_BYTES, Ok(4)),
            (5, FILE_MAX_BYTES, Err("16777216 bytes")),
            (DIRECTORY_FILES_MAX + 1, 0, Err("4096 files")),
        ] {
            let dir = tempfile::tempdir().unwrap();
            for number in 0..count {
                let file = File::create(dir.path().join(format!("{number}.pem"))).unwrap();
                file.set_len(bytes).unwrap();
            }
            let found = read_directory(dir.path()).map(|(files, _)| files.len());
            let error = |limit| format!("{}: has more than {limit}", dir.path().display());
            assert_eq!(found, wanted.map_err(error));
        }
    }

    #[test]
    fn a_file_of_certificates_is_regular_small_and_readable_for_the_agent() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(FILE_MAX_BYTES + 1).unwrap();
        assert!(read_public(file.path()).err().unwrap().contains("is larger than"));
        assert!(read_public(Path::new("/")).err().unwrap().contains("is not a file"));
        let found = file.as_file().metadata().unwrap();
        let other = found.uid() + 1;
        let group = found.gid();
        let unreadable = if group == 0 { "cannot be read by" } else { "add the user to that" };
        for (mode, reader, wanted) in [
            (0o644, Reader::Agent(other, group + 1), ""),
            (0o640, Reader::Agent(other, group), ""),
            (0o640, Reader::Agent(other, group + 1), unreadable),
            (0o600, Reader::Agent(other, group), "cannot be read by"),
            (0o600, Reader::Myself, ""),
            (0o666, Reader::Myself, "chmod o-w"),
        ] {
            fs::set_permissions(file.path(), fs::Permissions::from_mode(mode)).unwrap();
            let error = check_access(file.path(), reader).err().unwrap_or_default();
            assert!(error.contains(wanted) && error.is_empty() == wanted.is_empty(), "{error}");
        }
    }
}
