//! The keys of a cluster, read from the settings and from files, and the tokens of the API.
//!
//! A secret that other users can read or change protects nothing. Such a file is therefore refused,
//! and the message contains the command that corrects the permissions. No message shows the content
//! of a file. A text may have byte-order marks, which editors put before each of its joined parts.

use std::ffi::CString;
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::StatVfsMountFlags;

use bellwether_api::ApiToken;
use bellwether_base::text::{NotUtf8, escape_control, undecoded_lines, utf8, without_bom};
use bellwether_consensus::mesh::seal::{KeyPurpose, Keyring, Keys};
use bellwether_sys::file::read_limited;
use bellwether_sys::{self as sys, user};

/// Maximum size of a file, in bytes. The largest one has tokens.
const FILE_MAX_BYTES: u64 = 256 << 10;
/// Permission bits that let other users read or write a file.
const OF_OTHERS: u32 = 0o066;
/// The bit among them that lets the members of a group read it.
const GROUP_READS: u32 = 0o040;
/// Most symbolic links that are followed to explain an error, as in the kernel.
const LINKS_MAX: usize = 40;
/// Where a file system is read-only, no command can correct the permissions.
const FOR_VOLUMES: &str = "on a volume of a container, set defaultMode: 0440 and fsGroup in \
                           Kubernetes, or mode: 0400 and uid in Docker";

/// The sources of this node's keys. All are `None` in a cluster without keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyFiles {
    /// The keys that every node of the cluster has.
    pub gossip: Option<KeySource>,
    /// The file with the keys that only servers have.
    pub server: Option<PathBuf>,
    /// The file with the keys of this worker.
    pub worker: Option<PathBuf>,
}

/// The source of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeySource {
    /// The settings themselves.
    Setting(Secret),
    /// A file with one key per line.
    File(PathBuf),
}

/// A secret text. No message shows it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// The user for whom a file must be private, and readable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reader {
    /// The user of this process.
    Myself,
    /// An agent with this user id and group id.
    Agent(u32, u32),
    /// An agent whose user is not known. It is taken to be the owner of the file, or in its group.
    UnknownAgent,
}

impl Reader {
    /// Its supplementary groups. For another user, this may wait for a name service.
    pub(super) fn groups(self) -> Vec<u32> {
        let of_account = |uid, gid| {
            let name = user::look_up(uid).ok()??.name;
            user::groups(&CString::new(name.into_vec()).ok()?, gid).ok()
        };
        match self {
            Self::Myself => {
                let groups = rustix::process::getgroups().unwrap_or_default();
                groups.iter().map(|group| group.as_raw()).collect()
            }
            Self::Agent(uid, gid) => of_account(uid, gid).unwrap_or_default(),
            Self::UnknownAgent => Vec::new(),
        }
    }
}

/// Reads all keys.
///
/// # Errors
/// A message that describes the first unusable key and how to correct it.
pub(crate) fn read(files: &KeyFiles, reader: Reader) -> Result<Keyring, String> {
    let file = |path: &Option<PathBuf>, purpose| {
        path.as_deref().map(|path| read_file(path, purpose, reader)).transpose()
    };
    let gossip = match &files.gossip {
        None => None,
        Some(KeySource::File(path)) => Some(read_file(path, KeyPurpose::Gossip, reader)?),
        Some(KeySource::Setting(Secret(text))) => {
            let keys = Keys::parse(text, KeyPurpose::Gossip);
            Some(keys.map_err(|error| format!("encrypt: {}", error.what))?)
        }
    };
    let server = file(&files.server, KeyPurpose::Server)?;
    Ok(Keyring { gossip, server, worker: file(&files.worker, KeyPurpose::Worker)? })
}

/// Reads the keys in one file, which must be private.
///
/// # Errors
/// A message that describes what is wrong with the file and how to correct it.
pub fn read_file(path: &Path, purpose: KeyPurpose, reader: Reader) -> Result<Keys, String> {
    let text = read_private(path, reader)?;
    Keys::parse(&text, purpose).map_err(|error| format!("{}: {error}", shown(path)))
}

/// The content of a token file.
#[derive(Debug)]
pub struct TokenFile {
    /// The valid lines. If there are errors, they must grant nothing new.
    pub(crate) tokens: Vec<ApiToken>,
    /// What is wrong with the file, in which line, and how to correct it.
    pub errors: Vec<String>,
}

/// Reads the tokens in one file, which must be private.
pub fn read_token_file(path: &Path, reader: Reader) -> TokenFile {
    let (bytes, error) = read_bytes(path, reader).unwrap_or_else(|error| (Vec::new(), Some(error)));
    if let Err(not_utf8) = undecoded_lines(&bytes) {
        let errors = error.into_iter().chain([not_utf8.in_file(&shown(path))]);
        return TokenFile { tokens: Vec::new(), errors: errors.collect() };
    }
    let (tokens, in_lines) = ApiToken::parse_file(&String::from_utf8_lossy(&without_marks(&bytes)));
    let in_lines = in_lines.iter().map(|error| format!("{}:{error}", shown(path)));
    TokenFile { tokens, errors: error.into_iter().chain(in_lines).collect() }
}

/// Reads the password in one file, which must be private.
///
/// # Errors
/// A message that describes what is wrong with the file and how to correct it.
pub(crate) fn read_password(path: &Path, reader: Reader) -> Result<String, String> {
    Ok(read_private(path, reader)?.trim_end_matches(['\r', '\n']).to_owned())
}

/// The path as text that can be printed.
pub(crate) fn shown(path: &Path) -> String {
    escape_control(&path.to_string_lossy())
}

/// Reads a text that no other user can read or change.
///
/// # Errors
/// A message that describes what is wrong with the file and how to correct it.
pub fn read_private(path: &Path, reader: Reader) -> Result<String, String> {
    text_of(&read_private_bytes(path, reader)?).map_err(|error| error.in_file(&shown(path)))
}

/// The same for a file in any encoding.
pub(super) fn read_private_bytes(path: &Path, reader: Reader) -> Result<Vec<u8>, String> {
    let (bytes, exposure) = read_bytes(path, reader)?;
    exposure.map_or(Ok(bytes), Err)
}

/// The text in a file with keys, a token or a password.
///
/// # Errors
/// If it is not UTF-8.
pub fn text_of(bytes: &[u8]) -> Result<String, NotUtf8> {
    utf8(&without_marks(bytes)).map(str::to_owned)
}

fn without_marks(bytes: &[u8]) -> Vec<u8> {
    bytes.split_inclusive(|byte| *byte == b'\n').flat_map(without_bom).copied().collect()
}

/// The content of a file, and an error message if its permissions are wrong.
fn read_bytes(path: &Path, reader: Reader) -> Result<(Vec<u8>, Option<String>), String> {
    let name = shown(path);
    let failed = |error| unreadable(path, &error);
    // Check the file type before opening the file: opening a FIFO would block forever.
    let found = fs::metadata(path).map_err(failed)?;
    if !found.is_file() {
        return Err(format!("{name}: is not a file"));
    }
    let error = |found: &fs::Metadata, user, groups: Vec<u32>| {
        let error = access_error(&name, (found.uid(), found.gid()), found.mode(), user, &groups)?;
        let mount = rustix::fs::statvfs(path);
        let is_read_only = mount.is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::RDONLY));
        Some(if is_read_only { format!("{error}; {FOR_VOLUMES}") } else { error })
    };
    let me = Reader::Agent(user::uid(), user::gid());
    let remedy = || error(&found, me, Reader::Myself.groups());
    let file = File::open(path).map_err(|error| remedy().unwrap_or_else(|| failed(error)))?;
    let found = file.metadata().map_err(failed)?;
    let bytes = read_limited(&file, FILE_MAX_BYTES).map_err(failed)?;
    if found.uid() == 0 && is_only_for(&sys::file::access_acl(&file), reader) {
        return Ok((bytes, None));
    }
    Ok((bytes, error(&found, reader, reader.groups())))
}

/// Whether `acl` lets `reader` read the file, and gives nothing to anybody else but the owner.
/// systemd hands over a credential in this way. Its mode then seems to let a group read it.
fn is_only_for(acl: &[u8], reader: Reader) -> bool {
    // From acl(5) and linux/posix_acl_xattr.h. An entry has a tag, permissions and an id.
    const VERSION: [u8; 4] = [2, 0, 0, 0];
    const OWNER: u8 = 0x01;
    const USER: u8 = 0x02;
    const MASK: u8 = 0x10;
    const READ: u8 = 4;
    let (entries, _) = acl.strip_prefix(&VERSION).unwrap_or_default().as_chunks::<8>();
    let granting = Vec::from_iter(entries.iter().filter(|it| it[0] != OWNER && it[2] != 0));
    let [[USER, 0, READ, 0, id @ ..], [MASK, 0, READ, ..]] = granting[..] else { return false };
    match reader {
        Reader::Myself => *id == user::uid().to_le_bytes(),
        Reader::Agent(uid, _) => *id == uid.to_le_bytes(),
        Reader::UnknownAgent => true,
    }
}

/// What is wrong with the permissions of the file `name`, and the command that corrects them.
/// `owner` is its user and group. A file of root may be readable by the group of the agent or one
/// of its supplementary `groups`: so a service gets its keys, and a pod its secrets.
fn access_error(
    name: &str,
    owner: (u32, u32),
    mode: u32,
    reader: Reader,
    groups: &[u32],
) -> Option<String> {
    const NOT_ROOT: u32 = u32::MAX;
    let (uid, gid) = match reader {
        Reader::Myself => (user::uid(), user::gid()),
        Reader::Agent(uid, gid) => (uid, gid),
        Reader::UnknownAgent if owner.0 == 0 && owner.1 != 0 => (NOT_ROOT, owner.1),
        Reader::UnknownAgent => owner,
    };
    let needs_group = owner.0 == 0 && uid != 0;
    let is_member = needs_group && owner.1 == gid || owner.1 != 0 && groups.contains(&owner.1);
    let is_shared = owner.0 == 0 && is_member;
    if owner.0 == 0 && owner.1 != 0 && !is_shared && mode & OF_OTHERS == GROUP_READS {
        return Some(format!("{name}: can be read {}", only_by_group(owner.1, uid)));
    }
    let forbidden = if is_shared { OF_OTHERS & !GROUP_READS } else { OF_OTHERS };
    let is_unreadable = needs_group && !(is_shared && mode & GROUP_READS != 0);
    let chmod = match (needs_group, is_shared) {
        (false, _) => "chmod 600".to_owned(),
        (true, true) => "chmod 640".to_owned(),
        (true, false) => format!("chgrp {gid} '{name}' && chmod 640"),
    };
    let (why, command) = if owner.0 != 0 && owner.0 != uid {
        (format!("belongs to the user {}, who could change it", owner.0), format!("chown {uid}"))
    } else if mode & forbidden != 0 {
        ("can be read or written by others than its owner".into(), chmod)
    } else if is_unreadable && matches!(reader, Reader::Agent(..)) {
        ("cannot be read by the user of the agent".into(), chmod)
    } else {
        return None;
    };
    Some(format!("{name}: {why}; to fix it: {command} '{name}'"))
}

/// The message for an `error` of this process in reading `path`, with a remedy if one is known.
pub(super) fn unreadable(path: &Path, error: &io::Error) -> String {
    let name = shown(path);
    if error.kind() == io::ErrorKind::PermissionDenied
        && let Some((last, found)) = last_visible(path)
    {
        let (what, of_others) = if found.is_dir() {
            (format!("the directory {} can be entered", shown(&last)), 0o001)
        } else {
            ("can be read".to_owned(), 0o004)
        };
        let is_member =
            found.gid() == user::gid() || Reader::Myself.groups().contains(&found.gid());
        let is_closed = found.mode() & of_others == 0 && !is_member && found.uid() != user::uid();
        if is_closed && found.gid() != 0 && found.mode() & (of_others << 3) != 0 {
            return format!("{name}: {what} {}", only_by_group(found.gid(), user::uid()));
        }
        if is_closed && found.is_dir() {
            return format!("{name}: {what} only by its owner; copy the file to another one");
        }
    }
    format!("{name}: cannot be read: {error}")
}

/// The file at `path`, or the directory on the way to it into which this process cannot look.
fn last_visible(path: &Path) -> Option<(PathBuf, fs::Metadata)> {
    let mut path = std::path::absolute(path).ok()?;
    for _ in 0..LINKS_MAX {
        let (last, found) =
            path.ancestors().find_map(|it| Some((it, it.symlink_metadata().ok()?)))?;
        if !found.is_symlink() {
            return Some((last.to_owned(), found));
        }
        path = last.parent()?.join(fs::read_link(last).ok()?);
    }
    None
}

/// The end of a message for a user who lacks the group `gid`. A command that changes the file would
/// take it from the members of that group.
pub(super) fn only_by_group(gid: u32, uid: u32) -> String {
    format!(
        "by the group {}, to which the user {uid} does not belong; add the user to that group, \
         which counts from the next restart or login, or give it a private copy of the file",
        group_name(gid)
    )
}

/// The name of a local group, and else its number. A name service might keep the caller waiting.
fn group_name(gid: u32) -> String {
    let number = gid.to_string();
    let groups = fs::read_to_string("/etc/group").unwrap_or_default();
    let line = groups.lines().find(|line| line.split(':').nth(2) == Some(&number));
    line.and_then(|line| line.split(':').next()).map_or(number, escape_control)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bellwether_consensus::mesh::seal::generate;
    use bellwether_needs::{Need, has, skip};
    use std::os::unix::fs::PermissionsExt;

    fn file(text: &str, mode: u32) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), text).unwrap();
        fs::set_permissions(file.path(), fs::Permissions::from_mode(mode)).unwrap();
        file
    }

    fn path(file: &tempfile::NamedTempFile) -> Option<PathBuf> {
        Some(file.path().to_owned())
    }

    #[test]
    fn keys_are_read_from_where_the_settings_say() {
        let one = generate([1; 32]);
        let two = generate([2; 32]);
        let both = file(&format!("{two}\n{one}\n"), 0o600);
        let count = |keys: &Option<Keys>| keys.as_ref().map_or(0, |keys| keys.ids().count());
        for (files, counts) in [
            (KeyFiles::default(), [0, 0, 0]),
            (
                KeyFiles { gossip: Some(KeySource::Setting(Secret(one))), ..KeyFiles::default() },
                [1, 0, 0],
            ),
            (
                KeyFiles {
                    gossip: path(&both).map(KeySource::File),
                    server: path(&both),
                    worker: None,
                },
                [2, 2, 0],
            ),
            (KeyFiles { worker: path(&both), ..KeyFiles::default() }, [0, 0, 2]),
        ] {
            let keys = read(&files, Reader::Myself).unwrap();
            assert_eq!([&keys.gossip, &keys.server, &keys.worker].map(count), counts, "{files:?}");
        }
    }

    #[test]
    fn a_file_that_others_can_use_is_refused_with_the_command_that_corrects_it() {
        let agent = Reader::Agent(7, 70);
        let unknown = Reader::UnknownAgent;
        for (reader, owner, mode, command) in [
            (agent, (7, 70), 0o600, None),
            (agent, (7, 70), 0o400, None),
            (agent, (0, 70), 0o440, None),
            (agent, (0, 70), 0o640, None),
            (agent, (0, 70), 0o600, Some("chmod 640")),
            (agent, (0, 70), 0o660, Some("chmod 640")),
            (agent, (0, 70), 0o644, Some("chmod 640")),
            (agent, (0, 0), 0o600, Some("chgrp 70 'f' && chmod 640")),
            (agent, (0, 0), 0o602, Some("chgrp 70 'f' && chmod 640")),
            (agent, (0, 80), 0o600, Some("chgrp 70 'f' && chmod 640")),
            (agent, (0, 0), 0o640, Some("chgrp 70 'f' && chmod 640")),
            (agent, (0, 90), 0o640, None),
            (agent, (0, 90), 0o600, Some("chmod 640")),
            (agent, (0, 90), 0o660, Some("chmod 640")),
            (agent, (7, 90), 0o640, Some("chmod 600")),
            (Reader::Agent(0, 0), (0, 90), 0o440, None),
            (Reader::Agent(0, 0), (0, 0), 0o640, Some("chmod 600")),
            (agent, (7, 70), 0o640, Some("chmod 600")),
            (agent, (7, 70), 0o620, Some("chmod 600")),
            (agent, (7, 70), 0o604, Some("chmod 600")),
            (agent, (8, 70), 0o600, Some("chown 7")),
            (agent, (8, 70), 0o644, Some("chown 7")),
            (unknown, (0, 70), 0o640, None),
            (unknown, (0, 70), 0o600, None),
            (unknown, (8, 70), 0o600, None),
            (unknown, (0, 70), 0o644, Some("chmod 640")),
            (unknown, (0, 0), 0o640, Some("chmod 600")),
        ] {
            let error = access_error("f", owner, 0o100_000 | mode, reader, &[0, 90]);
            let found = error.as_deref().and_then(|error| error.rsplit(": ").next());
            let wanted = command.map(|command| format!("{command} 'f'"));
            assert_eq!(found, wanted.as_deref(), "{reader:?} {owner:?} {mode:o}");
        }
        let foreign = access_error("f", (0, 987_654), 0o640, agent, &[90]).unwrap();
        assert!(foreign.contains("group 987654, to which the user 7 does not"), "{foreign}");
        assert_eq!(group_name(0), "root");
        let open = file(&generate([1; 32]), 0o644);
        let said = read_file(open.path(), KeyPurpose::Server, Reader::Myself).unwrap_err();
        assert!(said.ends_with(&format!("chmod 600 '{}'", open.path().display())), "{said}");
    }

    #[test]
    fn byte_order_marks_are_ignored_and_utf_16_is_refused() {
        let me = Reader::Myself;
        let joined = |lines: [String; 2]| {
            file(&lines.map(|line| format!("\u{feff}{line}\r\n")).concat(), 0o600)
        };
        let keys = joined([generate([1; 32]), generate([2; 32])]);
        assert_eq!(read_file(keys.path(), KeyPurpose::Gossip, me).unwrap().ids().count(), 2);
        let tokens = joined(["1", "2"].map(|digit| format!("ann read {}", digit.repeat(64))));
        let TokenFile { tokens, errors } = read_token_file(tokens.path(), me);
        assert_eq!((tokens.len(), errors), (2, vec![]));
        let password = file("\u{feff} a\u{feff}b\r\n", 0o600);
        assert_eq!(read_password(password.path(), me).unwrap(), " a\u{feff}b");
        let wide = file("a\0b\0", 0o600);
        assert!(read_password(wide.path(), me).unwrap_err().contains(":1: this is not UTF-8"));
        assert!(read_token_file(wide.path(), me).errors.concat().contains(":1: this is not UTF-8"));
    }

    #[test]
    fn an_acl_may_let_the_agent_read_and_nothing_else() {
        let owner = (1, 4, 0);
        let group = (4, 0, 0);
        let mask = (16, 4, 0);
        let other = (32, 0, 0);
        for (entries, wanted) in [
            (&[owner, (2, 4, 7), group, mask, other][..], true),
            (&[owner, (2, 4, 8), group, mask, other], false),
            (&[owner, (2, 4, 7), (2, 4, 8), group, mask, other], false),
            (&[owner, (2, 4, 7), (4, 4, 0), mask, other], false),
            (&[owner, (2, 4, 7), group, (8, 4, 9), mask, other], false),
            (&[owner, (2, 4, 7), group, mask, (32, 4, 0)], false),
            (&[owner, (2, 6, 7), group, (16, 6, 0), other], false),
            (&[owner, (2, 4, 7), group, (16, 0, 0), other], false),
            (&[], false),
        ] {
            let bytes =
                entries.iter().flat_map(|&(tag, rights, id)| [tag, 0, rights, 0, id, 0, 0, 0]);
            let acl: Vec<u8> = [2, 0, 0, 0].into_iter().chain(bytes).collect();
            assert_eq!(is_only_for(&acl, Reader::Agent(7, 70)), wanted, "{entries:?}");
            let file = file("a", 0o400);
            let flags = rustix::fs::XattrFlags::empty();
            let is_set = rustix::fs::fsetxattr(&file, "system.posix_acl_access", &acl, flags);
            if is_set == Err(rustix::io::Errno::OPNOTSUPP) {
                skip("a file system with ACLs");
            }
            if is_set.is_ok() && has(&[Need::Root]) {
                let read = read_private(file.path(), Reader::Agent(7, 70));
                assert_eq!(read.is_ok(), wanted, "{entries:?}");
            }
        }
    }

    #[test]
    fn an_error_in_a_file_is_reported_without_its_content() {
        let long = "#".repeat(FILE_MAX_BYTES as usize);
        for (text, why) in [
            ("c2VjcmV0\n", ": line 1, column 1: a key has 16, 24 or 32 bytes, but"),
            (&long, ": line 1, column 1: there is no key"),
            (&format!("{long}#"), ": it is larger than 262144 bytes"),
        ] {
            let file = file(text, 0o600);
            let said = read_file(file.path(), KeyPurpose::Gossip, Reader::Myself).unwrap_err();
            assert!(said.contains(why) && !said.contains("c2Vj"), "{said}");
        }
        let dir = tempfile::tempdir().unwrap();
        let said = |path: &Path| read_file(path, KeyPurpose::Gossip, Reader::Myself).unwrap_err();
        assert!(said(dir.path()).ends_with(": is not a file"));
        assert!(said(&dir.path().join("x")).contains("cannot be read: No such file"));
        let shown = format!("{:?}", KeySource::Setting(Secret("c2VjcmV0".into())));
        assert!(!shown.contains("c2Vj"), "{shown}");
    }
}
