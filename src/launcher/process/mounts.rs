//! Finds out whether the file system of a home directory is mounted.
//!
//! It reads the tables of mounts and not the home itself, where a dead server would block it.

use std::fs;
use std::path::{Path, PathBuf};

/// The tables of what should be mounted.
const CONFIGURED: [MountTable; 2] = [
    MountTable { path: "/etc/fstab", column: 1 },
    MountTable { path: "/etc/auto.master", column: 0 },
];
/// The table of what is mounted.
const MOUNTED: MountTable = MountTable { path: "/proc/self/mounts", column: 1 };
/// The mount units of the administrator. Each is named after its mount point.
const UNITS: &str = "/etc/systemd/system";

/// A file with a mount point in each line.
struct MountTable {
    path: &'static str,
    /// The column with the mount point, from 0.
    column: usize,
}

/// Returns the text of the file at a path, if it can be read.
type ReadFile<'a> = dyn Fn(&str) -> Option<String> + 'a;

/// A file system that should be mounted. Of the mounts above one path, the nearest is the greatest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Mount {
    point: PathBuf,
    /// The table or the directory that configures it.
    source: &'static str,
}

/// Checks that `home` is not below an empty mount point.
///
/// # Errors
/// A message that names both.
pub(super) fn check(home: &str) -> Result<(), String> {
    let Some(Mount { point, source }) = missing_mount(Path::new(home), &read_file) else {
        return Ok(());
    };
    Err(format!("the home directory {home:?} is away: {point:?} of {source} is not mounted"))
}

fn read_file(path: &str) -> Option<String> {
    let bytes = fs::read(path).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The nearest mount that is configured above `home`, if it is not mounted.
fn missing_mount(home: &Path, read: &ReadFile<'_>) -> Option<Mount> {
    let mount = nearest_configured(home, read)?;
    let mounted = MOUNTED.points(read)?;
    if mounted.iter().any(|point| home.starts_with(point) && point.starts_with(&mount.point)) {
        return None;
    }
    // The kernel lists a mount point with its symbolic links resolved.
    if mount.point.canonicalize().is_ok_and(|resolved| mounted.contains(&resolved)) {
        return None;
    }
    Some(mount)
}

/// The nearest mount that is configured above `home`, other than `/`.
fn nearest_configured(home: &Path, read: &ReadFile<'_>) -> Option<Mount> {
    let mut mounts = Vec::new();
    for table in CONFIGURED {
        for point in table.points(read).unwrap_or_default() {
            mounts.push(Mount { point, source: table.path });
        }
    }
    for point in home.ancestors() {
        let escaped = point.to_string_lossy().replace('-', "\\x2d").replace('/', "-");
        let unit = read(&format!("{UNITS}/{}.mount", escaped.trim_matches('-')));
        // A masked unit is empty.
        if unit.is_some_and(|text| !text.is_empty()) {
            mounts.push(Mount { point: point.into(), source: UNITS });
        }
    }
    mounts.retain(|mount| home.starts_with(&mount.point) && mount.point.parent().is_some());
    mounts.into_iter().max()
}

impl MountTable {
    /// Its mount points; `None` if it cannot be read.
    fn points(&self, read: &ReadFile<'_>) -> Option<Vec<PathBuf>> {
        let mut points = Vec::new();
        for line in read(self.path)?.lines() {
            let is_comment = line.trim_start().starts_with('#');
            if !is_comment && let Some(point) = line.split_whitespace().nth(self.column) {
                points.push(point.replace("\\040", " ").into());
            }
        }
        Some(points)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_lacks_the_nearest_mount_point_above_it_that_is_not_mounted() {
        let temp = tempfile::tempdir().unwrap();
        let link = temp.path().join("link").display().to_string();
        std::os::unix::fs::symlink("/proc", &link).unwrap();
        let fstab = format!(
            "a / ext4\nb /h/ ext4\nc /h/far nfs noauto\n # d /old ext4\ne none swap\n\
             f /my\\040h ext4\ng {link} proc\n"
        );
        for (home, mounted, wanted) in [
            ("/h/ann", Some(""), Some("/h")),
            ("/h", Some(""), Some("/h")),
            ("/h/ann", Some("b /h ext4"), None),
            ("/h/ann", Some("x /h/ann ext4"), None),
            ("/h/ann", Some("x /h/bob ext4"), Some("/h")),
            ("/h/ann", None, None),
            ("/h/far/ann", Some("b /h ext4"), Some("/h/far")),
            ("/h/far/ann", Some("systemd-1 /h/far autofs"), None),
            ("/hall", Some(""), None),
            ("/old/ann", Some(""), None),
            ("/nonexistent", Some(""), None),
            ("", Some(""), None),
            ("/my h/ann", Some(""), Some("/my h")),
            ("/my h/ann", Some("f /my\\040h ext4"), None),
            ("/auto/ann", Some(""), Some("/auto")),
            ("/auto/ann", Some("auto.home /auto autofs"), None),
            ("/srv/my-h/ann", Some(""), Some("/srv/my-h")),
            ("/srv/my-h/ann", Some("x /srv/my-h nfs"), None),
            ("/masked/ann", Some(""), None),
            (&format!("{link}/ann"), Some("g /proc proc"), None),
        ] {
            let read = |path: &str| match path {
                "/etc/fstab" => Some(fstab.clone()),
                "/etc/auto.master" => Some("+auto.master\n/- direct\n/auto auto.home".into()),
                "/etc/systemd/system/srv-my\\x2dh.mount" => Some("[Mount]".into()),
                "/etc/systemd/system/masked.mount" => Some(String::new()),
                "/proc/self/mounts" => mounted.map(|more| format!("a / ext4\n{more}")),
                _ => None,
            };
            let found = missing_mount(Path::new(home), &read).map(|mount| mount.point);
            assert_eq!(found, wanted.map(PathBuf::from), "{home} with {mounted:?}");
        }
    }
}
