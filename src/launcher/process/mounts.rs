//! Finds out whether the file system of a home directory is mounted.
//!
//! It reads the tables of mounts and not the home itself, where a dead server would block it.

use std::fs;
use std::path::{Path, PathBuf};

/// The tables of what should be mounted, and the column with the mount point in each.
const TABLES: [(&str, usize); 2] = [("/etc/fstab", 1), ("/etc/auto.master", 0)];
/// The mount units of the administrator. Each is named after its mount point.
const UNITS: &str = "/etc/systemd/system";

/// Checks that `home` is not below an empty mount point.
///
/// # Errors
/// A message that names both.
pub(super) fn check(home: &str) -> Result<(), String> {
    let read = |path: &str| Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned());
    let Some((point, table)) = missing(Path::new(home), &read) else { return Ok(()) };
    Err(format!("the home directory {home:?} is away: {point:?} of {table} is not mounted"))
}

/// The mount point that `home` lacks, and the table that has it.
fn missing(home: &Path, read: &dyn Fn(&str) -> Option<String>) -> Option<(PathBuf, &'static str)> {
    let mut wanted = Vec::new();
    for (table, column) in TABLES {
        wanted.extend(points(&read(table).unwrap_or_default(), column).map(|it| (it, table)));
    }
    for point in home.ancestors() {
        let name = point.to_string_lossy().replace('-', "\\x2d").replace('/', "-");
        // A masked unit is empty.
        let unit = read(&format!("{UNITS}/{}.mount", name.trim_matches('-')));
        wanted.extend(unit.filter(|it| !it.is_empty()).map(|_| (point.into(), UNITS)));
    }
    wanted.retain(|(point, _)| home.starts_with(point) && point.parent().is_some());
    let (point, table) = wanted.into_iter().max()?;
    let mounted: Vec<PathBuf> = points(&read("/proc/self/mounts")?, 1).collect();
    let is_mounted = mounted.iter().any(|it| home.starts_with(it) && it.starts_with(&point))
        || point.canonicalize().is_ok_and(|real| mounted.contains(&real));
    if is_mounted { None } else { Some((point, table)) }
}

fn points(table: &str, column: usize) -> impl Iterator<Item = PathBuf> {
    let lines = table.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines
        .filter_map(move |it| Some(it.split_whitespace().nth(column)?.replace("\\040", " ").into()))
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
            let found = missing(Path::new(home), &read).map(|(point, _)| point);
            assert_eq!(found, wanted.map(PathBuf::from), "{home} with {mounted:?}");
        }
    }
}
