//! Lists processes, and reads the attributes that descendants inherit. See proc(5).
//!
//! Only [`variable`] needs the memory of the process, which can therefore block its reader.

use std::fs;
use std::io::{self, Read};
use std::os::fd::RawFd;

use super::process::Pid;
use bellwether_base::codec::newtype;

/// The line of [`ProcessMark`] in /proc/PID/limits.
const MARK_LINE: &str = "Max file locks";
/// How much of an environment is searched.
const ENVIRONMENT_MAX_BYTES: u64 = 256 * 1024;
/// How many bits a process id has at most: `PID_MAX_LIMIT` of Linux.
const PID_BITS: u32 = 22;

/// A number that a process passes on to all its descendants, and that others can read.
///
/// It is the soft limit `RLIMIT_LOCKS`, which Linux has not enforced since version 2.4.25. Unlike a
/// variable, it survives `env -i` and programs that overwrite their environment.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ProcessMark(pub u64);

newtype!(ProcessMark);

impl ProcessMark {
    /// The mark of the process `pid` that was started with `label`. It is at least 2^62, which a
    /// program that reads the limit takes for no limit.
    pub fn new(label: u32, pid: u32) -> Self {
        Self((1 << 62) | (u64::from(label) << PID_BITS) | u64::from(pid))
    }
}

/// Whether /proc is mounted, and shows the PID namespace of this process.
pub fn is_own() -> bool {
    let own = Pid::own().get().to_string();
    fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own.as_str())
}

/// The ids of all visible processes.
///
/// # Errors
/// If /proc cannot be read.
pub fn pids() -> io::Result<Vec<Pid>> {
    let mut pids = Vec::new();
    for entry in fs::read_dir("/proc")? {
        if let Some(pid) = Pid::parse(&entry?.file_name()) {
            pids.push(pid);
        }
    }
    Ok(pids)
}

/// The mark of a process; `None` if it has none or is gone.
pub fn mark(pid: Pid) -> Option<ProcessMark> {
    let limits = fs::read_to_string(format!("/proc/{}/limits", pid.get())).ok()?;
    let values = limits.lines().find_map(|line| line.strip_prefix(MARK_LINE))?;
    let soft_limit = values.split_ascii_whitespace().next()?;
    soft_limit.parse().ok().map(ProcessMark)
}

/// Whether a process has `gid` among its supplementary groups.
pub fn has_group(pid: Pid, gid: u32) -> bool {
    let status = fs::read(format!("/proc/{}/status", pid.get())).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let groups = status.lines().find_map(|line| line.strip_prefix("Groups:")).unwrap_or_default();
    groups.split_ascii_whitespace().any(|group| group.parse() == Ok(gid))
}

/// The inode of the pipe that is the standard output or error of a process.
pub fn output_pipe(pid: Pid) -> Option<u64> {
    pipe_inode(pid, libc::STDOUT_FILENO).or_else(|| pipe_inode(pid, libc::STDERR_FILENO))
}

/// The inode of a descriptor of a process, if that is a pipe.
fn pipe_inode(pid: Pid, fd: RawFd) -> Option<u64> {
    let link = fs::read_link(format!("/proc/{}/fd/{fd}", pid.get())).ok()?;
    let inode = link.to_str()?.strip_prefix("pipe:[")?.strip_suffix(']')?;
    inode.parse().ok()
}

/// The value that the variable `name` had when the process executed its program.
pub fn variable(pid: Pid, name: &str) -> Option<String> {
    let file = fs::File::open(format!("/proc/{}/environ", pid.get())).ok()?;
    let mut bytes = Vec::new();
    file.take(ENVIRONMENT_MAX_BYTES).read_to_end(&mut bytes).ok()?;
    for assignment in bytes.split(|&byte| byte == 0) {
        if let Some(rest) = assignment.strip_prefix(name.as_bytes())
            && let Some(value) = rest.strip_prefix(b"=")
        {
            return String::from_utf8(value.to_vec()).ok();
        }
    }
    None
}

/// The path of the cgroup v2 of a process; `None` if there is none or the process is gone.
pub fn cgroup(pid: Pid) -> Option<String> {
    let lines = fs::read(format!("/proc/{}/cgroup", pid.get())).ok()?;
    let lines = String::from_utf8_lossy(&lines);
    lines.lines().find_map(|line| line.strip_prefix("0::")).map(str::to_owned)
}
