//! Explains to people why a program could not be started, and what would be right.
//!
//! The kernel returns only a number. `ENOENT`, for instance, means that the program does not exist,
//! or that the interpreter in its first line does not.

use std::ffi::{CStr, OsStr};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use bellwether_base::exec::SHELL_COMMANDS;
use bellwether_sys::limits::Resource;
use bellwether_sys::spawn::{Image, SHELL, SpawnStep, StartError};
use bellwether_sys::{EAGAIN, user};

/// Most characters of a name that a message quotes. With two names, a message has less than 512
/// bytes, which each run may keep.
const QUOTED_MAX: usize = 100;
/// How much of a script the kernel reads to find its interpreter.
const FIRST_LINE_MAX_BYTES: u64 = 256;

/// What is at a path.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Found {
    Nothing,
    /// A symbolic link to a path that does not exist.
    BrokenLink(PathBuf),
    /// This user may not enter a directory of the path.
    Hidden,
    Directory,
    /// A device, a socket or a named pipe.
    Special,
    File {
        is_executable: bool,
        first_line: Vec<u8>,
    },
}

/// A clause of less than 512 bytes that says why `image` has not started.
pub(crate) fn explain(image: &Image, error: StartError) -> String {
    match error.step {
        SpawnStep::Directory => directory(image, error.errno),
        SpawnStep::Exec => program(image, error.errno),
        SpawnStep::Limits => limit(image, error.errno),
        SpawnStep::Pipe
        | SpawnStep::Fork
        | SpawnStep::Session
        | SpawnStep::Descriptors
        | SpawnStep::User => String::new(),
    }
}

fn limit(image: &Image, errno: i32) -> String {
    let above =
        image.limits.iter().map(|&(resource, value)| (resource, value, resource.hard_limit()));
    match above.into_iter().find(|(_, value, hard)| value > hard) {
        Some((resource, value, hard)) => {
            let name = name_of(resource);
            format!("limits.{name}: {value} is above {hard}, the limit of the launcher itself")
        }
        None => format!("limits.nice: {} cannot have this niceness: {}", who(image), text(errno)),
    }
}

/// The key of a limit in the definition of a job.
fn name_of(resource: Resource) -> &'static str {
    match resource {
        Resource::Memory => "memory",
        Resource::Processor => "cpu_seconds",
        Resource::Descriptors => "open_files",
        Resource::Processes => "processes",
        Resource::Locks => "locks",
    }
}

fn directory(image: &Image, errno: i32) -> String {
    let path = path_of(&image.directory);
    let name = quoted(&path);
    match look(&path) {
        Found::Nothing => format!("the working directory {name} does not exist"),
        Found::BrokenLink(to) => {
            format!(
                "the working directory {name} is a link to {}, which does not exist",
                quoted(to)
            )
        }
        Found::Special | Found::File { .. } => {
            format!("the working directory {name} is not a directory")
        }
        Found::Hidden | Found::Directory => {
            format!("{} cannot enter the working directory {name}: {}", who(image), text(errno))
        }
    }
}

fn program(image: &Image, errno: i32) -> String {
    if errno == EAGAIN {
        return format!(
            "{} already has all the processes that limits.processes allows",
            who(image)
        );
    }
    let name = image.words.first().map(|word| word.to_string_lossy()).unwrap_or_default();
    let start = path_of(&image.directory);
    let places = image.paths.iter().map(|path| start.join(path_of(path)));
    let found = places.map(|place| (look(&place), place)).find(|(found, _)| {
        // A directory of PATH may hold a directory with the name of the program.
        *found != Found::Nothing && (*found != Found::Directory || image.paths.len() == 1)
    });
    match found {
        None => missing(&name, image, &start),
        Some((found, place)) => present(image, &place, found, errno),
    }
}

/// Explains that there is no program `name`.
fn missing(name: &str, image: &Image, start: &Path) -> String {
    let shown = quoted(name);
    if SHELL_COMMANDS.contains(&name) {
        return format!("{shown} is a command of the shell, not a program: set \"shell\": true");
    }
    let before_slash = name.split('/').next().unwrap_or_default();
    if let Some((variable, _)) = before_slash.split_once('=') {
        // The value may be a password.
        let shown = quoted(format!("{variable}=…"));
        return format!(
            "{shown} is an assignment, not a program: set the variable in \"env\", or set \
             \"shell\": true"
        );
    }
    if name.starts_with('~') || name.contains(['$', '`', ';', '|', '&', '<', '>', '(', '{']) {
        return format!(
            "there is no program {shown}, and only a shell expands it: set \"shell\": true"
        );
    }
    if name.starts_with('/') {
        return format!("there is no file {shown}: install the program, or correct the path");
    }
    if name.contains('/') {
        let start = quoted(start);
        return format!("there is no file {shown} in the working directory {start}");
    }
    let path = image.env.iter().find_map(|text| text.to_bytes().strip_prefix(b"PATH="));
    let path = quoted(OsStr::from_bytes(path.unwrap_or_default()));
    format!("there is no program {shown} in PATH, {path}: install it, or write its full path")
}

/// Explains why the file at `place` was not executed.
fn present(image: &Image, place: &Path, found: Found, errno: i32) -> String {
    let name = quoted(place);
    let (is_executable, first_line) = match found {
        Found::BrokenLink(to) => {
            return format!("{name} is a link to {}, which does not exist", quoted(to));
        }
        Found::Directory => return format!("{name} is a directory, not a program"),
        Found::Special => return format!("{name} is not a regular file, so it cannot be executed"),
        Found::Nothing | Found::Hidden => {
            return format!("{} may not enter a directory of the path {name}", who(image));
        }
        Found::File { is_executable, first_line } => (is_executable, first_line),
    };
    if !is_executable {
        return format!("{name} is not executable: allow it with chmod +x");
    }
    if first_line.starts_with(b"\x7fELF") {
        return match io::Error::from_raw_os_error(errno).kind() {
            io::ErrorKind::NotFound => {
                format!("{name} needs a dynamic loader that does not exist: install its libraries")
            }
            io::ErrorKind::PermissionDenied => denied(image, &name),
            _ => format!("{name} does not run on this processor, or is damaged: {}", text(errno)),
        };
    }
    let interpreter = interpreter(&first_line);
    let shown = quoted(&interpreter);
    match look(&interpreter) {
        _ if interpreter.as_os_str().as_bytes().ends_with(b"\r") => format!(
            "the first line of {name} ends in a carriage return, which makes its interpreter \
             {shown}: save the file with Unix line ends"
        ),
        Found::Nothing | Found::BrokenLink(_) => {
            format!("{name} needs the interpreter {shown}, which does not exist: install it")
        }
        Found::Directory | Found::Special | Found::File { is_executable: false, .. } => {
            format!("the interpreter {shown} of {name} is not an executable program")
        }
        Found::Hidden | Found::File { .. } => match io::Error::from_raw_os_error(errno).kind() {
            io::ErrorKind::PermissionDenied => denied(image, &name),
            _ => format!("{name} could not be executed: {}", text(errno)),
        },
    }
}

fn denied(image: &Image, name: &str) -> String {
    format!(
        "{} may not execute {name}: check its owner, its mode, and the option noexec",
        who(image)
    )
}

/// The interpreter in the first line of a script; the shell if it names none.
fn interpreter(first_line: &[u8]) -> PathBuf {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let Some(rest) = first_line.strip_prefix(b"#!") else { return path_of(SHELL) };
    let line = rest.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let word = line.split(is_blank).find(|word| !word.is_empty());
    word.map_or_else(|| path_of(SHELL), |word| OsStr::from_bytes(word).into())
}

fn look(path: &Path) -> Found {
    let metadata = match path.metadata() {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Found::Hidden,
        Err(_) => return path.read_link().map_or(Found::Nothing, Found::BrokenLink),
    };
    if metadata.is_dir() {
        return Found::Directory;
    }
    if !metadata.is_file() {
        return Found::Special;
    }
    let mut first_line = Vec::new();
    // The file may be executable but not readable. Its interpreter is then unknown.
    let _ = File::open(path)
        .and_then(|file| file.take(FIRST_LINE_MAX_BYTES).read_to_end(&mut first_line));
    Found::File { is_executable: metadata.permissions().mode() & 0o111 != 0, first_line }
}

fn path_of(text: &CStr) -> PathBuf {
    OsStr::from_bytes(text.to_bytes()).into()
}

/// A name in quotation marks, with invisible characters as escapes, and without the end of a long
/// one.
fn quoted(name: impl AsRef<OsStr>) -> String {
    let name = name.as_ref().to_string_lossy();
    let shown: String = name.chars().flat_map(char::escape_debug).take(QUOTED_MAX).collect();
    let end = if name.chars().count() > QUOTED_MAX { "…" } else { "" };
    format!("\"{shown}{end}\"")
}

fn who(image: &Image) -> String {
    let uid = image.user.as_ref().map_or_else(user::uid, |user| user.uid);
    format!("the user with the number {uid}")
}

fn text(errno: i32) -> String {
    io::Error::from_raw_os_error(errno).to_string()
}
