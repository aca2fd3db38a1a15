//! The user of this process, and entries of the user database.

use std::ffi::{CStr, OsString};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;

use super::{check, direct};
use bellwether_base::codec::fields;

/// After this time, a user or a group is looked up again. A directory service can change without a
/// trace in any local file.
pub const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// Longest entry of the user database that is read, in bytes.
pub const ENTRY_MAX_BYTES: usize = 1024 * 1024;

/// Most groups of a process: NGROUPS_MAX of Linux.
pub(super) const GROUPS_MAX: usize = 65_536;

/// An entry of the user database, passwd(5).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    /// The number.
    pub uid: u32,
    /// The number of the user's primary group.
    pub gid: u32,
    /// The login name.
    pub name: OsString,
    /// The home directory, which need not exist.
    pub home: OsString,
    /// The login shell.
    pub shell: OsString,
}

/// Whose rights a process has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The user.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

fields!(Identity { uid, gid, groups });

impl Identity {
    /// Replaces the rights of a child before its execve(2), for good. The user comes last, because
    /// only root may change the others. Allocates no memory and does not use errno(3).
    ///
    /// The child also leaves the session keyring of its service, which jobs of all users would
    /// share. The new one counts for the key quota of root: that of a user has only 200 keys, and
    /// the user can exhaust it. Without keyrings, as in many containers, nothing is shared.
    pub(super) fn take_on(&self) -> Result<(), i32> {
        let join = || keyctl(libc::KEYCTL_JOIN_SESSION_KEYRING, 0, 0);
        let joined = join();
        let uid = self.uid as usize;
        let gid = self.gid as usize;
        let groups = [self.groups.len(), self.groups.as_ptr().expose_provenance(), 0, 0, 0];
        // SAFETY: the kernel reads as many numbers from the list as it has.
        unsafe { direct::call(libc::SYS_setgroups, groups) }?;
        // SAFETY: all arguments are numbers.
        unsafe { direct::call(libc::SYS_setresgid, [gid, gid, gid, 0, 0]) }?;
        // SAFETY: as above.
        unsafe { direct::call(libc::SYS_setresuid, [uid, uid, uid, 0, 0]) }?;
        match joined {
            Ok(_) => {}
            // Root in a user namespace has the quota of a user.
            Err(libc::EDQUOT | libc::ENOMEM) => drop(join()?),
            Err(_) => return Ok(()),
        }
        // As with pam_keyinit(8), the job may use the keys of its user.
        let _ =
            keyctl(libc::KEYCTL_LINK, libc::KEY_SPEC_USER_KEYRING, libc::KEY_SPEC_SESSION_KEYRING);
        Ok(())
    }
}

fn keyctl(operation: u32, first: i32, second: i32) -> Result<usize, i32> {
    let args = [operation as usize, first as usize, second as usize, 0, 0];
    // SAFETY: the callers pass only numbers and null pointers.
    unsafe { direct::call(libc::SYS_keyctl, args) }
}

/// The effective user of this process.
pub fn uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Whether `uid` is in a range for services, and not for people.
pub fn is_system(uid: u32) -> bool {
    matches!(uid, 0..1_000 | 60_001..65_536)
}

/// The effective group of this process.
pub fn gid() -> u32 {
    rustix::process::getegid().as_raw()
}

/// The entry of `uid`; `None` if there is none. This may wait for a name service, so an event loop
/// must not call it.
///
/// # Errors
/// Those of getpwuid_r(3).
pub fn look_up(uid: u32) -> io::Result<Option<User>> {
    look_up_with(&|place| {
        let PasswdPlace { entry, start, length, found } = *place;
        // SAFETY: see `PasswdPlace`.
        unsafe { libc::getpwuid_r(uid, entry, start, length, found) }
    })
}

/// The entry of the user with this name, like [`look_up`].
///
/// # Errors
/// Those of getpwnam_r(3).
pub fn look_up_name(name: &CStr) -> io::Result<Option<User>> {
    look_up_with(&|place| {
        let PasswdPlace { entry, start, length, found } = *place;
        // SAFETY: see `PasswdPlace`. The function reads `name` up to its NUL.
        unsafe { libc::getpwnam_r(name.as_ptr(), entry, start, length, found) }
    })
}

/// The number of the group with this name; `None` if there is none. This may wait, like
/// [`look_up`].
///
/// # Errors
/// Those of getgrnam_r(3).
pub fn look_up_group(name: &CStr) -> io::Result<Option<u32>> {
    Ok(look_up_members(name)?.map(|(gid, _)| gid))
}

/// Like [`look_up_group`], with the members that the entry lists. Users who have it as their
/// primary group need not be among them.
///
/// # Errors
/// Those of getgrnam_r(3).
pub fn look_up_members(name: &CStr) -> io::Result<Option<(u32, Vec<String>)>> {
    with_room(&|buffer| {
        // SAFETY: a group contains only numbers and raw pointers, so all-zero bytes are a valid
        // value.
        let mut entry: libc::group = unsafe { std::mem::zeroed() };
        let mut found = std::ptr::null_mut();
        let start = buffer.as_mut_ptr().cast();
        let length = buffer.len();
        let name = name.as_ptr();
        let entry_at = &raw mut entry;
        // SAFETY: all pointers are valid during the call, and `length` is the size of the buffer.
        match unsafe { libc::getgrnam_r(name, entry_at, start, length, &raw mut found) } {
            0 | libc::ENOENT | libc::ESRCH if found.is_null() => Ok(None),
            0 if entry.gr_mem.is_null() => Ok(Some((entry.gr_gid, Vec::new()))),
            0 => {
                let places = (0..).map(|at| entry.gr_mem.wrapping_add(at));
                // SAFETY: the list is in the buffer, and is read only up to its null pointer.
                let members = places.map(|place| unsafe { place.read_unaligned() });
                let members = members.take_while(|member| !member.is_null());
                let names = members.flat_map(|member| copy_text(member).into_string());
                Ok(Some((entry.gr_gid, names.collect())))
            }
            error => Err(io::Error::from_raw_os_error(error)),
        }
    })
}

/// The day since 1970 from which the account with this name is expired, shadow(5); `None` if there
/// is none, or if this process cannot read it. This may wait, like [`look_up`].
pub fn expiry_day(name: &CStr) -> Option<u64> {
    let day = with_room(&|buffer| {
        // SAFETY: a spwd contains only numbers and raw pointers.
        let mut entry: libc::spwd = unsafe { std::mem::zeroed() };
        let mut found = std::ptr::null_mut();
        let start = buffer.as_mut_ptr().cast();
        let length = buffer.len();
        // SAFETY: all pointers are valid during the call, and `length` is the size of the buffer.
        match unsafe {
            libc::getspnam_r(name.as_ptr(), &raw mut entry, start, length, &raw mut found)
        } {
            0 => Ok(if found.is_null() { -1 } else { entry.sp_expire }),
            error => Err(io::Error::from_raw_os_error(error)),
        }
    });
    day.ok()?.try_into().ok()
}

/// The groups of the user with this name, `gid` among them. This may wait, like [`look_up`].
///
/// # Errors
/// If there are more groups than a process may have.
pub fn groups(name: &CStr, gid: u32) -> io::Result<Vec<u32>> {
    let mut groups = vec![0; GROUPS_MAX];
    let mut count = GROUPS_MAX as libc::c_int;
    // SAFETY: the function writes at most `count` numbers to `groups`, which has that many.
    check(unsafe { libc::getgrouplist(name.as_ptr(), gid, groups.as_mut_ptr(), &raw mut count) })?;
    groups.truncate(usize::try_from(count).unwrap_or(0));
    Ok(groups)
}

/// Leaves all supplementary groups of this process for good.
///
/// # Errors
/// Those of setgroups(2).
pub fn drop_groups() -> io::Result<()> {
    // SAFETY: a count of zero makes the function read nothing from the null pointer.
    check(unsafe { libc::setgroups(0, std::ptr::null()) }).map(drop)
}

/// Lets this process access files with the rights of another user and group. All other rights stay
/// as they are. The process must have one thread.
///
/// # Errors
/// If this process may not do that.
pub fn access_files_as(uid: u32, gid: u32) -> io::Result<()> {
    // SAFETY: the argument is a number.
    let set = |call: unsafe extern "C" fn(u32) -> libc::c_int, id: u32| unsafe { call(id) };
    // Both functions return the previous number, and an invalid number changes nothing.
    for (call, id) in
        [(libc::setfsgid as unsafe extern "C" fn(u32) -> _, gid), (libc::setfsuid, uid)]
    {
        set(call, id);
        if set(call, u32::MAX).cast_unsigned() != id {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
    }
    Ok(())
}

/// Memory for getpwuid_r(3) and getpwnam_r(3). All pointers are valid during the call, and `length`
/// is the size of the buffer at `start`.
#[derive(Clone, Copy)]
struct PasswdPlace {
    entry: *mut libc::passwd,
    start: *mut libc::c_char,
    length: usize,
    found: *mut *mut libc::passwd,
}

fn look_up_with(call: &dyn Fn(&PasswdPlace) -> libc::c_int) -> io::Result<Option<User>> {
    with_room(&|buffer| look_up_into(call, buffer))
}

/// Calls `look_up` with a larger buffer until the entry fits.
fn with_room<T>(look_up: &dyn Fn(&mut [u8]) -> io::Result<T>) -> io::Result<T> {
    let mut buffer = vec![0u8; 1024];
    loop {
        match look_up(&mut buffer) {
            Err(error) if error.raw_os_error() == Some(libc::ERANGE) => {
                if buffer.len() >= ENTRY_MAX_BYTES {
                    return Err(error);
                }
                buffer.resize(buffer.len() * 4, 0);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

fn look_up_into(
    call: &dyn Fn(&PasswdPlace) -> libc::c_int,
    buffer: &mut [u8],
) -> io::Result<Option<User>> {
    // SAFETY: a passwd contains only numbers and raw pointers, so all-zero bytes are a valid value.
    let mut entry: libc::passwd = unsafe { std::mem::zeroed() };
    let mut found = std::ptr::null_mut();
    let result = call(&PasswdPlace {
        entry: &raw mut entry,
        start: buffer.as_mut_ptr().cast(),
        length: buffer.len(),
        found: &raw mut found,
    });
    match result {
        // Some C libraries return ENOENT or ESRCH for an unknown user: see NOTES in getpwuid_r(3).
        0 | libc::ENOENT | libc::ESRCH if found.is_null() => Ok(None),
        0 => Ok(Some(User {
            uid: entry.pw_uid,
            gid: entry.pw_gid,
            name: copy_text(entry.pw_name),
            home: copy_text(entry.pw_dir),
            shell: copy_text(entry.pw_shell),
        })),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// Copies one text out of an entry that getpwuid_r(3) has just filled.
fn copy_text(text: *const libc::c_char) -> OsString {
    if text.is_null() {
        return OsString::new();
    }
    // SAFETY: getpwuid_r(3) ends its texts with NUL, inside a buffer that the caller still holds.
    let text = unsafe { CStr::from_ptr(text) };
    OsString::from_vec(text.to_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_known_and_a_stranger_is_not() {
        let root = look_up(0).unwrap().unwrap();
        assert_eq!((root.uid, root.gid, root.name.to_str()), (0, 0, Some("root")));
        assert_eq!(root.home, "/root");
        assert_eq!(look_up(0x7fff_fff0).unwrap(), None);
        assert!(look_up(uid()).is_ok());
        assert_eq!(look_up_name(c"root").unwrap(), Some(root));
        assert_eq!(look_up_name(c"no-such-user").unwrap(), None);
        assert!(groups(c"root", 7).unwrap().contains(&7));
        assert_eq!(look_up_group(c"root").unwrap(), Some(0));
        assert_eq!(look_up_group(c"no-such-group").unwrap(), None);
    }
}
