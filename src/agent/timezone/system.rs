//! Finds the name of the time zone that the system uses, by the rules of tzset(3).
//!
//! Jobs store the name of their zone, so a zone without a name can't be used.

use std::path::{Path, PathBuf};
use std::{fs, iter};

use bellwether_base::text::escape_control;
use bellwether_base::time::Second;
use bellwether_cron::{Zone, Zones};

use super::{FileZones, read_zone};

/// Zones with the same local time since 1970 are one zone, as in `zone1970.tab`. Files in the older
/// format have no transitions after 2037.
const COMPARED: std::ops::Range<Second> = Second(0)..Second(2_114_380_800);
/// Other names of UTC, which need no file.
const UTC_NAMES: [&str; 7] = ["UTC", "UCT", "Universal", "Zulu", "GMT", "GMT0", "Greenwich"];

/// The places where a system says which time zone it uses.
#[derive(Debug)]
struct SystemFiles<'a> {
    zones: &'a FileZones,
    localtime: PathBuf,
    timezone: PathBuf,
}

/// Returns the name of the system's time zone: from the environment variable `TZ`, else from
/// `/etc/localtime`, which may be a link or a copy, else from `/etc/timezone`, else `UTC`.
///
/// # Errors
/// When the system names a zone that can't be used; the message says why, and how to set another.
pub fn system_zone(zones: &FileZones) -> Result<String, String> {
    let files = SystemFiles::real(zones);
    let found = match std::env::var_os("TZ") {
        Some(value) => files.of_variable(&value.to_string_lossy()),
        None => files.of_files(),
    };
    found.map_err(|why| format!("{why}; {}", files.remedy()))
}

/// Like [`system_zone`], for another daemon: `TZ` of this process does not count.
///
/// # Errors
/// When the system names a zone that can't be used.
pub fn zone_of_files(zones: &FileZones) -> Result<String, String> {
    SystemFiles::real(zones).of_files()
}

impl<'a> SystemFiles<'a> {
    fn real(zones: &'a FileZones) -> Self {
        Self { zones, localtime: "/etc/localtime".into(), timezone: "/etc/timezone".into() }
    }

    /// What to do if the system names a zone that can't be used.
    fn remedy(&self) -> &'static str {
        if fs::read_dir(self.zones.dir()).is_ok_and(|mut dir| dir.next().is_some()) {
            "set the option timezone to the name of a zone, such as Europe/Paris or UTC"
        } else {
            "install tzdata, or set the option timezone to UTC"
        }
    }

    /// The zone that `TZ` names with `value`.
    fn of_variable(&self, value: &str) -> Result<String, String> {
        let text = value.strip_prefix(':').unwrap_or(value);
        match text {
            "" => return Ok("UTC".into()),
            "localtime" => return self.of_files(),
            _ => {}
        }
        if text.starts_with('/') {
            return self.of_path(Path::new(text));
        }
        self.known(text).or_else(|| self.known(&fixed_offset(text)?)).ok_or_else(|| {
            let shown = escape_control(value);
            format!(
                "the environment variable TZ is \"{shown}\", which names no zone in {}",
                self.dir()
            )
        })
    }

    /// The zone of `/etc/localtime`, or without that file of `/etc/timezone`.
    fn of_files(&self) -> Result<String, String> {
        match self.localtime.symlink_metadata() {
            Ok(_) => self.of_path(&self.localtime),
            Err(_) => Ok(self.of_timezone_file().unwrap_or_else(|| "UTC".into())),
        }
    }

    fn of_timezone_file(&self) -> Option<String> {
        self.known(fs::read_to_string(&self.timezone).ok()?.trim())
    }

    /// The zone of a TZif file, which may be a link to a file whose path contains the name, or a
    /// copy of such a file.
    fn of_path(&self, path: &Path) -> Result<String, String> {
        let names = [Some(path.to_owned()), fs::read_link(path).ok(), fs::canonicalize(path).ok()];
        let names: Vec<String> = names.iter().flatten().filter_map(|path| zone_in(path)).collect();
        if let Some(name) = names.iter().find_map(|name| self.known(name)) {
            return Ok(name);
        }
        let shown = escape_control(&path.display().to_string());
        let Some(zone) = read_zone("localtime", path) else {
            let what = names.first().map_or_else(String::new, |name| format!(" to {name}"));
            return Err(format!("{shown} is set{what}, and there is no such file"));
        };
        self.same_as(&zone).ok_or_else(|| {
            format!("{shown} is the copy of a time zone that is not found in {}", self.dir())
        })
    }

    /// The name of a zone that has the same local time as `zone`.
    fn same_as(&self, zone: &Zone) -> Option<String> {
        let table = fs::read_to_string(self.zones.dir().join("zone1970.tab")).unwrap_or_default();
        let rows = table.lines().filter(|line| !line.starts_with('#'));
        let names = rows.filter_map(|line| line.split('\t').nth(2)).map(str::to_owned);
        let offsets = (-14..=12).map(|hours: i32| format!("Etc/GMT{hours:+}"));
        let names = iter::once("UTC".to_owned()).chain(names).chain(offsets);
        let same = |name: &String| {
            self.zones.zone(name).is_some_and(|found| found.agrees_with(zone, COMPARED))
        };
        self.of_timezone_file().into_iter().chain(names).find(same)
    }

    /// `name`, if it is the name of a zone; `UTC`, if it is another name of that and has no file.
    fn known(&self, name: &str) -> Option<String> {
        if self.zones.zone(name).is_some() {
            return Some(name.to_owned());
        }
        let last = name.strip_prefix("Etc/").unwrap_or(name);
        let is_utc = UTC_NAMES.iter().any(|utc| utc.eq_ignore_ascii_case(last));
        if is_utc { Some("UTC".into()) } else { None }
    }

    fn dir(&self) -> std::path::Display<'_> {
        self.zones.dir().display()
    }
}

/// `../usr/share/zoneinfo/Europe/Paris` is `Europe/Paris`.
fn zone_in(path: &Path) -> Option<String> {
    let (_, name) = path.to_str()?.rsplit_once("zoneinfo/")?;
    let name = name.strip_prefix("posix/").or_else(|| name.strip_prefix("right/")).unwrap_or(name);
    if name == "localtime" { None } else { Some(name.to_owned()) }
}

/// The zone of a POSIX description without daylight saving time and with whole hours: `JST-9` and
/// `<+09>-9` are `Etc/GMT-9`, `UTC0` is `UTC`.
fn fixed_offset(text: &str) -> Option<String> {
    let after = match text.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?.1,
        None => text.trim_start_matches(|c: char| c.is_ascii_alphabetic()),
    };
    if after.len() == text.len() {
        return None;
    }
    let hours: i32 = after.trim_end_matches(":00").parse().ok()?;
    Some(if hours == 0 { "UTC".into() } else { format!("Etc/GMT{hours:+}") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bellwether_needs::{Need, has};
    use std::os::unix::fs::symlink;

    /// What the system says: `TZ`, what `localtime` is, and the text of `timezone`.
    #[derive(Clone, Copy, Debug)]
    enum Says<'a> {
        Variable(&'a str),
        Link(&'a str),
        Copy(&'a str, &'a str),
        Timezone(&'a str),
        Nothing,
    }

    #[track_caller]
    fn check(says: Says<'_>, zones: &FileZones, expected: Result<&str, &str>) {
        let etc = tempfile::tempdir().unwrap();
        let localtime = etc.path().join("localtime");
        let timezone = etc.path().join("timezone");
        let files = SystemFiles { zones, localtime, timezone };
        let found = match says {
            Says::Variable(value) => files.of_variable(value),
            Says::Link(to) => {
                symlink(to, &files.localtime).unwrap();
                files.of_files()
            }
            Says::Copy(zone, text) => {
                let system = FileZones::system();
                fs::copy(system.dir().join(zone), &files.localtime).unwrap();
                fs::write(&files.timezone, text).unwrap();
                files.of_files()
            }
            Says::Timezone(text) => {
                fs::write(&files.timezone, text).unwrap();
                files.of_files()
            }
            Says::Nothing => files.of_files(),
        };
        match (&found, expected) {
            (Ok(name), Ok(expected)) => assert_eq!(name, expected, "{says:?}"),
            (Err(why), Err(part)) => assert!(why.contains(part), "{says:?}: {why}"),
            _ => panic!("{says:?}: {found:?} instead of {expected:?}"),
        }
    }

    #[test]
    fn the_zone_of_the_system_is_found_by_name_or_by_content() {
        if !has(&[Need::TimeZones]) {
            return;
        }
        let zones = FileZones::system();
        for (says, expected) in [
            (Says::Nothing, Ok("UTC")),
            (Says::Variable(""), Ok("UTC")),
            (Says::Variable("UTC0"), Ok("UTC")),
            (Says::Variable("utc"), Ok("UTC")),
            (Says::Variable("Europe/Paris"), Ok("Europe/Paris")),
            (Says::Variable(":Europe/Paris"), Ok("Europe/Paris")),
            (Says::Variable(":/usr/share/zoneinfo/Asia/Tokyo"), Ok("Asia/Tokyo")),
            (Says::Variable("/usr/share/zoneinfo/posix/Asia/Tokyo"), Ok("Asia/Tokyo")),
            (Says::Variable("JST-9"), Ok("Etc/GMT-9")),
            (Says::Variable("<-03>3"), Ok("Etc/GMT+3")),
            (Says::Variable("<+00>+00:00"), Ok("UTC")),
            (Says::Variable("Mars/Base"), Err("TZ is \"Mars/Base\", which names no zone")),
            (Says::Variable("<+0530>-5:30"), Err("names no zone")),
            (Says::Variable("CET-1CEST,M3.5.0,M10.5.0/3"), Err("names no zone")),
            (Says::Variable("/etc/passwd"), Err("/etc/passwd")),
            (Says::Link("/usr/share/zoneinfo/Europe/Paris"), Ok("Europe/Paris")),
            (Says::Link("../usr/share/zoneinfo/Etc/UTC"), Ok("Etc/UTC")),
            (
                Says::Link("/usr/share/zoneinfo/Mars/Base"),
                Err("Mars/Base, and there is no such file"),
            ),
            (Says::Copy("Europe/Berlin", ""), Ok("Europe/Berlin")),
            (Says::Copy("Asia/Kolkata", ""), Ok("Asia/Kolkata")),
            (Says::Copy("Europe/Oslo", "Europe/Oslo\n"), Ok("Europe/Oslo")),
            (Says::Copy("Asia/Tokyo", "Europe/Oslo\n"), Ok("Asia/Tokyo")),
            (Says::Copy("Etc/UTC", ""), Ok("UTC")),
            (Says::Copy("Etc/GMT+12", ""), Ok("Etc/GMT+12")),
            (Says::Timezone("Europe/Paris\n"), Ok("Europe/Paris")),
        ] {
            check(says, &zones, expected);
        }
    }

    #[test]
    fn without_zone_files_only_utc_is_known() {
        if !has(&[Need::TimeZones]) {
            return;
        }
        let empty = tempfile::tempdir().unwrap();
        let zones = FileZones::new(empty.path());
        for (says, expected) in [
            (Says::Nothing, Ok("UTC")),
            (Says::Variable("UTC0"), Ok("UTC")),
            (Says::Variable("Europe/Paris"), Err("names no zone")),
            (Says::Link("/usr/share/zoneinfo/Etc/UTC"), Ok("UTC")),
            (Says::Copy("Etc/UTC", ""), Ok("UTC")),
            (Says::Copy("Europe/Paris", "Europe/Paris"), Err("not found")),
        ] {
            check(says, &zones, expected);
        }
    }
}
