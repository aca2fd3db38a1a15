//! Finds the files that the user who will need them cannot open. Root opens them all.

use std::ffi::CString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bellwether_base::text::quoted;
use bellwether_launcher::PolicyFile;
use bellwether_sys::user;

use crate::datadir::shown;

const READ: u32 = 0o4;
const SEARCH: u32 = 0o1;

/// A warning if the default user of the `policy` cannot open `file`. Mail is sent as that user.
pub(crate) fn about_job_user(file: &Path, policy: &Path) -> Option<String> {
    let name = PolicyFile { path: policy.into() }.read().grants.default_user?;
    about(file, &name)
}

/// The same for the user of the agent.
pub(crate) fn about_agent(file: &Path, policy: &Path) -> Option<String> {
    let policy = PolicyFile { path: policy.into() };
    let uid = policy.agent(&policy.read()).ok()?.uid;
    about(file, user::look_up(uid).ok()??.name.to_str()?)
}

fn about(file: &Path, name: &str) -> Option<String> {
    let login = CString::new(name).ok()?;
    let account = user::look_up_name(&login).ok()??;
    let groups = user::groups(&login, account.gid).ok()?;
    let file = file.canonicalize().ok()?;
    for path in file.ancestors() {
        let found = fs::metadata(path).ok()?;
        let shift = if found.uid() == account.uid {
            6
        } else if groups.contains(&found.gid()) {
            3
        } else {
            0
        };
        let needed = if found.is_dir() { SEARCH } else { READ };
        if account.uid != 0 && (found.mode() >> shift) & needed == 0 {
            let mode = found.mode() & 0o777;
            return Some(format!(
                "the user {} cannot open it, unless an ACL allows that: {} has the mode {mode:04o}",
                quoted(name),
                shown(path)
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_file_needs_its_own_mode_and_that_of_each_directory() {
        let dir = tempfile::tempdir_in("/tmp").unwrap();
        let file = dir.path().join("ca.pem");
        fs::write(&file, "").unwrap();
        for (of_dir, of_file, wanted) in [
            (0o711, 0o644, None),
            (0o755, 0o640, Some("ca.pem has the mode 0640")),
            (0o750, 0o644, Some(" has the mode 0750")),
        ] {
            fs::set_permissions(dir.path(), fs::Permissions::from_mode(of_dir)).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(of_file)).unwrap();
            let found = about(&file, "daemon");
            assert_eq!(found.is_some(), wanted.is_some(), "{found:?}");
            assert!(found.unwrap_or_default().ends_with(wanted.unwrap_or_default()));
            assert_eq!(about(&file, "root"), None);
        }
    }
}
