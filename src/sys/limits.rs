//! Resource limits. The one on open file descriptors is raised for this process and restored for
//! children, which may get lower limits of each kind.

use std::io;
use std::sync::OnceLock;

use super::procfs::ProcessMark;
use super::{check, direct};

/// The new soft limit, unless the hard limit is lower. A higher one would slow down loops over all
/// descriptors.
pub(crate) const DESCRIPTORS_MAX: u64 = 65_536;

/// A resource limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ResourceLimit {
    /// The limit that is enforced.
    pub soft: u64,
    /// How far the soft limit may be raised.
    pub hard: u64,
}

/// A resource that can be limited, getrlimit(2).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource {
    /// Bytes of writable memory that the process shares with no other one. This includes neither
    /// its program nor files that it has mapped, nor memory that is only reserved.
    Memory,
    /// Seconds of processor time. The process then gets SIGXCPU each second, and SIGKILL after
    /// [`CPU_GRACE_SECONDS`].
    Processor,
    /// Open file descriptors.
    Descriptors,
    /// Processes and threads of the user. This limit has no effect on root.
    Processes,
    /// File locks. This limit has no effect, and holds the [`ProcessMark`].
    Locks,
}

/// How long a process may go on after its processor time is used up.
pub(crate) const CPU_GRACE_SECONDS: u64 = 5;

impl Resource {
    fn number(self) -> usize {
        let number = match self {
            Self::Memory => libc::RLIMIT_DATA,
            Self::Processor => libc::RLIMIT_CPU,
            Self::Descriptors => libc::RLIMIT_NOFILE,
            Self::Processes => libc::RLIMIT_NPROC,
            Self::Locks => libc::RLIMIT_LOCKS,
        };
        number as usize
    }

    /// How far this process may raise its limit.
    pub fn hard_limit(self) -> u64 {
        match get_directly(self) {
            Ok(limit) => limit.hard,
            Err(_) => u64::MAX,
        }
    }
}

static ORIGINAL: OnceLock<ResourceLimit> = OnceLock::new();

/// Raises the soft limit on descriptors to min(hard, [`DESCRIPTORS_MAX`]), never lowers it, and
/// remembers the limit from before the first call. Returns the new limit.
///
/// # Errors
/// Those of getrlimit(2) and setrlimit(2).
pub fn raise_descriptors() -> io::Result<ResourceLimit> {
    let before = descriptors()?;
    ORIGINAL.get_or_init(|| before);
    let wanted = before.hard.min(DESCRIPTORS_MAX);
    let after = ResourceLimit { soft: before.soft.max(wanted), hard: before.hard };
    if after != before {
        set_descriptors(after)?;
    }
    Ok(after)
}

/// Sets the limit that children get, if this process has executed another program before. Call this
/// before [`raise_descriptors`].
pub fn remember_original(limit: ResourceLimit) {
    let _ = ORIGINAL.set(limit);
}

/// The limit with which this process was started. Its children get the same limit.
///
/// # Errors
/// Those of getrlimit(2).
pub fn original_descriptors() -> io::Result<ResourceLimit> {
    match ORIGINAL.get() {
        Some(&limit) => Ok(limit),
        None => descriptors(),
    }
}

/// The current limit.
///
/// # Errors
/// Those of getrlimit(2).
pub fn descriptors() -> io::Result<ResourceLimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel writes one rlimit into `limit`, which lives through the call.
    check(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) })?;
    Ok(ResourceLimit { soft: limit.rlim_cur, hard: limit.rlim_max })
}

/// Sets the limit of this process.
///
/// # Errors
/// Those of setrlimit(2).
pub(crate) fn set_descriptors(limit: ResourceLimit) -> io::Result<()> {
    set_directly(Resource::Descriptors, limit).map_err(io::Error::from_raw_os_error)
}

/// Lowers both limits in a child before its execve(2). Even root can't raise them above the hard
/// limit of the parent.
pub(super) fn lower_directly(resource: Resource, value: u64) -> Result<(), i32> {
    let hard = get_directly(resource)?.hard;
    if value > hard {
        return Err(libc::EPERM);
    }
    let grace = if resource == Resource::Processor { CPU_GRACE_SECONDS } else { 0 };
    set_directly(
        resource,
        ResourceLimit { soft: value, hard: value.saturating_add(grace).min(hard) },
    )
}

/// Marks a child before its execve(2). Fails if its hard limit `RLIMIT_LOCKS` was lowered.
pub(super) fn mark_directly(mark: ProcessMark) -> Result<(), i32> {
    let hard = get_directly(Resource::Locks)?.hard;
    set_directly(Resource::Locks, ResourceLimit { soft: mark.0, hard })
}

/// Sets a limit in a child before its execve(2): allocates no memory and does not use errno(3).
pub(super) fn set_directly(resource: Resource, limit: ResourceLimit) -> Result<(), i32> {
    let limit = [limit.soft, limit.hard];
    // SAFETY: the kernel reads two numbers from `limit`, which lives through the call.
    unsafe { prlimit(resource, limit.as_ptr().expose_provenance(), 0) }
}

/// The limit of a child before its execve(2): allocates no memory and does not use errno(3).
pub(super) fn get_directly(resource: Resource) -> Result<ResourceLimit, i32> {
    let mut limit = [0_u64; 2];
    // SAFETY: the kernel writes two numbers into `limit`, which lives through the call.
    unsafe { prlimit(resource, 0, limit.as_mut_ptr().expose_provenance()) }?;
    Ok(ResourceLimit { soft: limit[0], hard: limit[1] })
}

/// Calls prlimit(2) for this process. `new` is the new limit and `old` receives the current one;
/// each may be 0.
///
/// # Safety
/// Both are 0 or the address of two `u64`.
unsafe fn prlimit(resource: Resource, new: usize, old: usize) -> Result<(), i32> {
    let args = [0, resource.number(), new, old, 0];
    // SAFETY: the caller guarantees that both addresses are valid.
    unsafe { direct::call(libc::SYS_prlimit64, args) }?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_raised_once_and_the_original_is_remembered() {
        let original = original_descriptors().unwrap();
        let raised = raise_descriptors().unwrap();
        assert_eq!(raised.soft, original.soft.max(original.hard.min(DESCRIPTORS_MAX)));
        assert_eq!(raise_descriptors().unwrap(), raised);
        assert_eq!(original_descriptors().unwrap(), original);
    }
}
