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
pub struct ProcessIdentity {
    /// The user.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

fields!(ProcessIdentity { uid, gid, groups });

impl ProcessIdentity {
    /// Permanently switches a child to this identity before its execve(2). The user comes last,
    /// because only root may change the groups. Allocates no memory and does not use errno(3).
    ///
    /// The child also leaves the session keyring of its service, which jobs of all users would
    /// share. The new one counts for the key quota of root: that of a user has only 200 keys, and
    /// the user can exhaust it. Without keyrings, as in many containers, nothing is shared.
    pub(super) fn assume(&self) -> Result<(), i32> {
        let joined_as_root = join_new_session_keyring();
        let uid = self.uid as usize;
        let gid = self.gid as usize;
        let args = [self.groups.len(), self.groups.as_ptr().expose_provenance(), 0, 0, 0];
        // SAFETY: the kernel reads `groups.len()` numbers from `groups`.
        unsafe { direct::call(libc::SYS_setgroups, args) }?;
        // SAFETY: all arguments are numbers.
        unsafe { direct::call(libc::SYS_setresgid, [gid, gid, gid, 0, 0]) }?;
        // SAFETY: all arguments are numbers.
        unsafe { direct::call(libc::SYS_setresuid, [uid, uid, uid, 0, 0]) }?;
        match joined_as_root {
            Ok(()) => {}
            // Root in a user namespace has the quota of a user, so try that of the new user.
            Err(libc::EDQUOT | libc::ENOMEM) => join_new_session_keyring()?,
            // Keyrings are not available.
            Err(_) => return Ok(()),
        }
        // As with pam_keyinit(8), the job may use the keys of its user.
        let _ = link_user_keyring();
        Ok(())
    }
}

fn join_new_session_keyring() -> Result<(), i32> {
    let args = [libc::KEYCTL_JOIN_SESSION_KEYRING as usize, 0, 0, 0, 0];
    // SAFETY: the name is a null pointer, which asks for an anonymous keyring.
    unsafe { direct::call(libc::SYS_keyctl, args) }?;
    Ok(())
}

/// Links the keyring of the user into the session keyring.
fn link_user_keyring() -> Result<(), i32> {
    let user = libc::KEY_SPEC_USER_KEYRING as usize;
    let session = libc::KEY_SPEC_SESSION_KEYRING as usize;
    // SAFETY: all arguments are numbers.
    unsafe { direct::call(libc::SYS_keyctl, [libc::KEYCTL_LINK as usize, user, session, 0, 0]) }?;
    Ok(())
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
    with_growing_buffer(&|buffer| read_passwd(UserKey::Uid(uid), buffer))
}

/// The entry of the user with this name, like [`look_up`].
///
/// # Errors
/// Those of getpwnam_r(3).
pub fn look_up_name(name: &CStr) -> io::Result<Option<User>> {
    with_growing_buffer(&|buffer| read_passwd(UserKey::Name(name), buffer))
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
    with_growing_buffer(&|buffer| read_group(name, buffer))
}

/// The day since 1970 from which the account with this name is expired, shadow(5); `None` if there
/// is none, or if this process cannot read it. This may wait, like [`look_up`].
pub fn expiry_day(name: &CStr) -> Option<u64> {
    with_growing_buffer(&|buffer| read_expiry_day(name, buffer)).unwrap_or(None)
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

/// Drops all supplementary groups of this process.
///
/// # Errors
/// Those of setgroups(2).
pub fn drop_groups() -> io::Result<()> {
    // SAFETY: a count of zero makes the function read nothing from the null pointer.
    check(unsafe { libc::setgroups(0, std::ptr::null()) })?;
    Ok(())
}

/// Lets this process access files with the rights of another user and group. All other rights stay
/// as they are. The process must have one thread.
///
/// # Errors
/// If this process may not do that.
pub fn access_files_as(uid: u32, gid: u32) -> io::Result<()> {
    // Neither function reports errors. Each returns the previous ID, and an invalid ID changes
    // nothing, so a second call shows whether the first one has worked.
    const INVALID_ID: u32 = u32::MAX;
    // SAFETY: the argument is a number.
    unsafe { libc::setfsgid(gid) };
    // SAFETY: the argument is a number.
    let current_gid = unsafe { libc::setfsgid(INVALID_ID) };
    if current_gid.cast_unsigned() != gid {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    // SAFETY: the argument is a number.
    unsafe { libc::setfsuid(uid) };
    // SAFETY: the argument is a number.
    let current_uid = unsafe { libc::setfsuid(INVALID_ID) };
    if current_uid.cast_unsigned() != uid {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(())
}

/// Calls `read` with a larger buffer until the entry fits.
fn with_growing_buffer<T>(read: &dyn Fn(&mut [u8]) -> io::Result<T>) -> io::Result<T> {
    let mut buffer = vec![0u8; 1024];
    loop {
        match read(&mut buffer) {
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

/// How a user is looked up.
#[derive(Clone, Copy)]
enum UserKey<'a> {
    Uid(u32),
    Name(&'a CStr),
}

/// Reads an entry of passwd(5). The C library stores its strings in `buffer`.
fn read_passwd(key: UserKey<'_>, buffer: &mut [u8]) -> io::Result<Option<User>> {
    // SAFETY: a passwd contains only numbers and raw pointers, so all-zero bytes are a valid value.
    let mut entry: libc::passwd = unsafe { std::mem::zeroed() };
    let mut found = std::ptr::null_mut();
    let start = buffer.as_mut_ptr().cast();
    let length = buffer.len();
    let errno = match key {
        // SAFETY: all pointers are valid during the call, and `length` is the size of the buffer.
        UserKey::Uid(uid) => unsafe {
            libc::getpwuid_r(uid, &raw mut entry, start, length, &raw mut found)
        },
        // SAFETY: as above, and `name` ends with NUL.
        UserKey::Name(name) => unsafe {
            libc::getpwnam_r(name.as_ptr(), &raw mut entry, start, length, &raw mut found)
        },
    };
    match errno {
        // Some C libraries return ENOENT or ESRCH for an unknown user: see NOTES in getpwuid_r(3).
        0 | libc::ENOENT | libc::ESRCH if found.is_null() => Ok(None),
        0 => Ok(Some(User {
            uid: entry.pw_uid,
            gid: entry.pw_gid,
            // SAFETY: the call has succeeded, and `buffer` still has the strings of the entry.
            name: unsafe { copy_string(entry.pw_name) },
            // SAFETY: as above.
            home: unsafe { copy_string(entry.pw_dir) },
            // SAFETY: as above.
            shell: unsafe { copy_string(entry.pw_shell) },
        })),
        _ => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Reads the ID and the members of an entry of group(5), like [`read_passwd`].
fn read_group(name: &CStr, buffer: &mut [u8]) -> io::Result<Option<(u32, Vec<String>)>> {
    // SAFETY: a group contains only numbers and raw pointers, so all-zero bytes are a valid value.
    let mut entry: libc::group = unsafe { std::mem::zeroed() };
    let mut found = std::ptr::null_mut();
    let start = buffer.as_mut_ptr().cast();
    let length = buffer.len();
    // SAFETY: all pointers are valid during the call, `name` ends with NUL, and `length` is the
    // size of the buffer.
    let errno =
        unsafe { libc::getgrnam_r(name.as_ptr(), &raw mut entry, start, length, &raw mut found) };
    match errno {
        0 | libc::ENOENT | libc::ESRCH if found.is_null() => Ok(None),
        0 => {
            // SAFETY: the call has succeeded, and `buffer` still has the list and its strings.
            let members = unsafe { copy_names(entry.gr_mem) };
            Ok(Some((entry.gr_gid, members)))
        }
        _ => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Reads the expiry of an entry of shadow(5), like [`read_passwd`].
fn read_expiry_day(name: &CStr, buffer: &mut [u8]) -> io::Result<Option<u64>> {
    // SAFETY: a spwd contains only numbers and raw pointers, so all-zero bytes are a valid value.
    let mut entry: libc::spwd = unsafe { std::mem::zeroed() };
    let mut found = std::ptr::null_mut();
    let start = buffer.as_mut_ptr().cast();
    let length = buffer.len();
    // SAFETY: all pointers are valid during the call, `name` ends with NUL, and `length` is the
    // size of the buffer.
    let errno =
        unsafe { libc::getspnam_r(name.as_ptr(), &raw mut entry, start, length, &raw mut found) };
    match errno {
        0 if found.is_null() => Ok(None),
        // An account that never expires has -1.
        0 => Ok(u64::try_from(entry.sp_expire).ok()),
        _ => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Copies a list of C strings, without those that are not UTF-8.
///
/// # Safety
/// `list` is null, or points to pointers to C strings that are followed by a null pointer.
unsafe fn copy_names(list: *const *mut libc::c_char) -> Vec<String> {
    let mut names = Vec::new();
    if list.is_null() {
        return names;
    }
    let mut next = list;
    loop {
        // SAFETY: the list is read only up to its null pointer.
        let pointer = unsafe { next.read_unaligned() };
        if pointer.is_null() {
            return names;
        }
        // SAFETY: the caller guarantees that this is a C string.
        let name = unsafe { copy_string(pointer) };
        if let Ok(name) = name.into_string() {
            names.push(name);
        }
        next = next.wrapping_add(1);
    }
}

/// Copies a C string; a null pointer is an empty one.
///
/// # Safety
/// `string` is null, or points to bytes that end with NUL.
unsafe fn copy_string(string: *const libc::c_char) -> OsString {
    if string.is_null() {
        return OsString::new();
    }
    // SAFETY: it is not null, and the caller guarantees the rest.
    let string = unsafe { CStr::from_ptr(string) };
    OsString::from_vec(string.to_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn root_is_known_and_a_stranger_is_not() {
        let root = look_up(0).unwrap().unwrap();
        assert_eq!((root.uid, root.gid, root.name.to_str()), (0, 0, Some("root")));
        let shell = Command::new("sh").args(["-c", "printf %s ~root"]).output().unwrap();
        assert_eq!(root.home, String::from_utf8(shell.stdout).unwrap().as_str());
        assert_eq!(look_up(0x7fff_fff0).unwrap(), None);
        assert!(look_up(uid()).is_ok());
        assert_eq!(look_up_name(c"root").unwrap(), Some(root));
        assert_eq!(look_up_name(c"no-such-user").unwrap(), None);
        assert!(groups(c"root", 7).unwrap().contains(&7));
        assert_eq!(look_up_group(c"root").unwrap(), Some(0));
        assert_eq!(look_up_group(c"no-such-group").unwrap(), None);
    }
}
