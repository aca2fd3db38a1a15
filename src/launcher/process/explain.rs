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
enum PathKind {
    Missing,
    /// A symbolic link to a path that does not exist.
    BrokenLink(PathBuf),
    /// This user may not enter a directory of the path.
    Inaccessible,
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
        SpawnStep::Directory => explain_directory(image, error.errno),
        SpawnStep::Exec => explain_exec(image, error.errno),
        SpawnStep::Limits => explain_limits(image, error.errno),
        SpawnStep::Pipe
        | SpawnStep::Fork
        | SpawnStep::Session
        | SpawnStep::Descriptors
        | SpawnStep::User => String::new(),
    }
}

fn explain_limits(image: &Image, errno: i32) -> String {
    for &(resource, value) in &image.limits {
        let hard = resource.hard_limit();
        if value > hard {
            let name = name_of(resource);
            return format!(
                "limits.{name}: {value} is above {hard}, the limit of the launcher itself"
            );
        }
    }
    let user = describe_user(image);
    format!("limits.nice: {user} cannot have this niceness: {}", errno_text(errno))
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

fn explain_directory(image: &Image, errno: i32) -> String {
    let path = path_of(&image.directory);
    let name = quoted(&path);
    match inspect(&path) {
        PathKind::Missing => {
            format!("the working directory {name} does not exist: create or mount it, or set cwd")
        }
        PathKind::BrokenLink(to) => {
            format!(
                "the working directory {name} is a link to {}, which does not exist",
                quoted(to)
            )
        }
        PathKind::Special | PathKind::File { .. } => {
            format!("the working directory {name} is not a directory")
        }
        PathKind::Inaccessible | PathKind::Directory => {
            format!(
                "{} cannot enter the working directory {name}: {}",
                describe_user(image),
                errno_text(errno)
            )
        }
    }
}

fn explain_exec(image: &Image, errno: i32) -> String {
    if errno == EAGAIN {
        return format!(
            "{} already has all the processes that limits.processes allows",
            describe_user(image)
        );
    }
    let name = image.words.first().map(|word| word.to_string_lossy()).unwrap_or_default();
    let working_dir = path_of(&image.directory);
    for candidate in &image.paths {
        let path = working_dir.join(path_of(candidate));
        match inspect(&path) {
            PathKind::Missing => {}
            // A directory of PATH may hold a directory with the name of the program.
            PathKind::Directory if image.paths.len() > 1 => {}
            kind => return explain_existing(image, &path, kind, errno),
        }
    }
    explain_missing(&name, image, &working_dir)
}

/// Explains that there is no program `name`.
fn explain_missing(name: &str, image: &Image, working_dir: &Path) -> String {
    let shown = quoted(name);
    if SHELL_COMMANDS.contains(&name) {
        return format!("{shown} is a command of the shell, not a program: set shell = bash");
    }
    let before_slash = name.split('/').next().unwrap_or_default();
    if let Some((variable, _)) = before_slash.split_once('=') {
        // The value may be a password.
        let shown = quoted(format!("{variable}=…"));
        return format!(
            "{shown} is an assignment, not a program: set the variable in \"env\", or set \
             shell = bash"
        );
    }
    if name.starts_with('~') || name.contains(['$', '`', ';', '|', '&', '<', '>', '(', '{']) {
        return format!(
            "there is no program {shown}, and only a shell expands it: set shell = bash"
        );
    }
    if name.starts_with('/') {
        return format!("there is no file {shown}: install the program, or correct the path");
    }
    if name.contains('/') {
        let working_dir = quoted(working_dir);
        return format!("there is no file {shown} in the working directory {working_dir}");
    }
    let path = image.env.iter().find_map(|text| text.to_bytes().strip_prefix(b"PATH="));
    let path = quoted(OsStr::from_bytes(path.unwrap_or_default()));
    format!("there is no program {shown} in PATH, {path}: install it, or write its full path")
}

/// Explains why the file at `path` was not executed.
fn explain_existing(image: &Image, path: &Path, kind: PathKind, errno: i32) -> String {
    let name = quoted(path);
    let (is_executable, first_line) = match kind {
        PathKind::BrokenLink(to) => {
            return format!("{name} is a link to {}, which does not exist", quoted(to));
        }
        PathKind::Directory => return format!("{name} is a directory, not a program"),
        PathKind::Special => {
            return format!("{name} is not a regular file, so it cannot be executed");
        }
        PathKind::Missing | PathKind::Inaccessible => {
            return format!(
                "{} may not enter a directory of the path {name}",
                describe_user(image)
            );
        }
        PathKind::File { is_executable, first_line } => (is_executable, first_line),
    };
    if !is_executable {
        return format!("{name} is not executable: allow it with chmod +x");
    }
    if first_line.starts_with(b"\x7fELF") {
        return match io::Error::from_raw_os_error(errno).kind() {
            io::ErrorKind::NotFound => {
                format!("{name} needs a dynamic loader that does not exist: install its libraries")
            }
            io::ErrorKind::PermissionDenied => explain_denied(image, &name),
            _ => format!(
                "{name} does not run on this processor, or is damaged: {}",
                errno_text(errno)
            ),
        };
    }
    explain_script(image, &name, &first_line, errno)
}

/// Explains why the executable script `name` was not executed.
fn explain_script(image: &Image, name: &str, first_line: &[u8], errno: i32) -> String {
    let interpreter = interpreter(first_line);
    let shown = quoted(&interpreter);
    match inspect(&interpreter) {
        _ if interpreter.as_os_str().as_bytes().ends_with(b"\r") => format!(
            "the first line of {name} ends in a carriage return, which makes its interpreter \
             {shown}: save the file with Unix line ends"
        ),
        PathKind::Missing | PathKind::BrokenLink(_) => {
            format!("{name} needs the interpreter {shown}, which does not exist: install it")
        }
        PathKind::Directory | PathKind::Special | PathKind::File { is_executable: false, .. } => {
            format!("the interpreter {shown} of {name} is not an executable program")
        }
        PathKind::Inaccessible | PathKind::File { .. } => {
            match io::Error::from_raw_os_error(errno).kind() {
                io::ErrorKind::PermissionDenied => explain_denied(image, name),
                _ => format!("{name} could not be executed: {}", errno_text(errno)),
            }
        }
    }
}

fn explain_denied(image: &Image, name: &str) -> String {
    format!(
        "{} may not execute {name}: check its owner, its mode, and the option noexec",
        describe_user(image)
    )
}

/// The interpreter in the first line of a script; the shell if it names none.
fn interpreter(first_line: &[u8]) -> PathBuf {
    let Some(rest) = first_line.strip_prefix(b"#!") else { return path_of(SHELL) };
    let line = rest.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let mut words = line.split(|byte| matches!(byte, b' ' | b'\t'));
    match words.find(|word| !word.is_empty()) {
        Some(word) => OsStr::from_bytes(word).into(),
        None => path_of(SHELL),
    }
}

fn inspect(path: &Path) -> PathKind {
    let metadata = match path.metadata() {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            return PathKind::Inaccessible;
        }
        Err(_) => return path.read_link().map_or(PathKind::Missing, PathKind::BrokenLink),
    };
    if metadata.is_dir() {
        return PathKind::Directory;
    }
    if !metadata.is_file() {
        return PathKind::Special;
    }
    let mut first_line = Vec::new();
    // The file may be executable but not readable. Its interpreter is then unknown.
    if let Ok(file) = File::open(path) {
        let _ = file.take(FIRST_LINE_MAX_BYTES).read_to_end(&mut first_line);
    }
    PathKind::File { is_executable: metadata.permissions().mode() & 0o111 != 0, first_line }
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

fn describe_user(image: &Image) -> String {
    let uid = match &image.user {
        Some(identity) => identity.uid,
        None => user::uid(),
    };
    format!("the user with the number {uid}")
}

fn errno_text(errno: i32) -> String {
    io::Error::from_raw_os_error(errno).to_string()
}
