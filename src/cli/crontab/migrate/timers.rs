//! Gives the work of jobs back to the timers of systemd, when bellwether is removed.
//!
//! The jobs of a timer are disabled before it starts, so nothing runs twice. Its stamp is renewed
//! first, or with `Persistent=true` it would repeat the last run of the job.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;

use bellwether_base::exec::unit::timer_of;
use bellwether_base::text::escape_control;
use bellwether_cron::civil::format_utc;
use bellwether_sys::clock;

use super::removal::UnitJob;
use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::context::{CliContext, named_jobs};

/// With the name of a timer, the file whose age tells systemd when that has last elapsed.
const STAMP: &str = "/var/lib/systemd/timers/stamp-";

/// A timer of this host.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct HostTimer {
    name: String,
    /// The unit that it starts.
    unit: String,
    is_active: bool,
    is_masked: bool,
}

/// Starts the timers for `jobs`, and names the units that have none. Returns the timers for which
/// that has failed.
pub(super) fn give_back(cx: &CliContext<'_>, jobs: &[UnitJob]) -> Result<Vec<String>, Failure> {
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let timers = host_timers(jobs).map_err(Failure::refused)?;
    let mut handovers: BTreeMap<&HostTimer, Vec<String>> = BTreeMap::new();
    let mut rest = Vec::new();
    for job in jobs {
        match (job.obstacle, timer_for(job, &timers)) {
            (None, Some(timer)) if !timer.is_active => {
                handovers.entry(timer).or_default().push(job.name.clone());
            }
            (obstacle, _) => rest.push((job, obstacle.unwrap_or("has no timer"))),
        }
    }
    for (UnitJob { name, unit, .. }, why) in rest {
        let mut starting = timers.iter().filter(|it| it.is_active || handovers.contains_key(it));
        if starting.all(|timer| timer.unit != *unit) {
            log::warn!("nothing will start {unit} on this host: the job {name} {why}");
        }
    }
    let mut failed = Vec::new();
    for (timer, jobs) in handovers {
        let name = escape_control(&timer.name);
        if !cx.line.is_dry_run()
            && let Err(failure) = hand_over(cx, timer, &jobs)
        {
            log::warn!("{name}: {}", failure.message);
            failed.push(name);
            continue;
        }
        let jobs = named_jobs(&jobs);
        cx.report(
            &format!("Enabled {name}, and disabled {jobs}."),
            &format!("enable {name}, and disable {jobs}"),
        )?;
    }
    Ok(failed)
}

/// The timer whose place `job` has taken: the only one of its unit, or else the one after which
/// `import timer` has named the job.
fn timer_for<'t>(job: &UnitJob, timers: &'t [HostTimer]) -> Option<&'t HostTimer> {
    let of_unit = Vec::from_iter(timers.iter().filter(|timer| timer.unit == job.unit));
    if let [only] = of_unit[..] {
        return Some(only);
    }
    let is_namesake = |timer: &&HostTimer| {
        job.name.starts_with(&timer.name.trim_end_matches(".timer").replace(['@', ':', '\\'], "-"))
    };
    of_unit.into_iter().filter(is_namesake).max_by_key(|timer| timer.name.len())
}

/// After a failure, the timer is off and the jobs are enabled, as before.
fn hand_over(cx: &CliContext<'_>, timer: &HostTimer, jobs: &[String]) -> Result<(), Failure> {
    let began = clock::now().wall;
    let result = disable(cx, timer, jobs).and_then(|()| start(timer).map_err(Failure::refused));
    if result.is_err() {
        for job in jobs {
            let target = format!("{}/enable?since={}", job_path(job), format_utc(began));
            if let Err(failure) = cx.client.send(ApiRequest::post(&target)) {
                log::warn!("the job {job} may stay disabled: {}", failure.message);
            }
        }
    }
    result
}

fn disable(cx: &CliContext<'_>, timer: &HostTimer, jobs: &[String]) -> Result<(), Failure> {
    let reason = format!("{} has taken over at the removal of bellwether", timer.name);
    for job in jobs {
        let request = ApiRequest::post(&(job_path(job) + "/disable"));
        cx.client.send(request.json(&json!({ "reason": reason })))?;
    }
    Ok(())
}

fn start(timer: &HostTimer) -> Result<(), String> {
    let name = &*timer.name;
    if let Err(why) = run("touch", &["--", &format!("{STAMP}{name}")]) {
        // systemd makes the directory for the first persistent timer, so without it none has run.
        if Path::new(STAMP).parent().is_some_and(Path::exists) {
            return Err(why);
        }
    }
    if timer.is_masked {
        run("systemctl", &["unmask", "--", name])?;
    }
    if let Err(why) = run("systemctl", &["enable", "--now", "--", name]) {
        // If only the start has failed, the next boot would start it beside the jobs.
        let _ = run("systemctl", &["disable", "--", name]);
        return Err(why);
    }
    Ok(())
}

/// The installed timers, and the instances that have the names of the units of `jobs`.
fn host_timers(jobs: &[UnitJob]) -> Result<Vec<HostTimer>, String> {
    // It fails if there is none.
    let files =
        run("systemctl", &["list-unit-files", "--no-legend", "*.timer"]).unwrap_or_default();
    let installed = files.lines().filter_map(|line| line.split_whitespace().next());
    let mut names = BTreeSet::from_iter(installed.map(str::to_owned));
    names.extend(jobs.iter().filter_map(|job| timer_of(&job.unit)));
    names.retain(|name| !name.ends_with("@.timer"));
    let mut args = vec!["show", "--property=Id,Unit,LoadState,ActiveState", "--"];
    args.extend(names.iter().map(String::as_str));
    Ok(parse_timers(&run("systemctl", &args)?))
}

/// The timers in the output of `systemctl show`.
fn parse_timers(shown: &str) -> Vec<HostTimer> {
    // An alias shows its timer once more.
    let mut timers = BTreeSet::new();
    for block in shown.split("\n\n") {
        let properties = BTreeMap::from_iter(block.lines().filter_map(|line| line.split_once('=')));
        let property = |key| properties.get(key).copied().unwrap_or_default();
        let name = property("Id").to_owned();
        let is_masked = property("LoadState") == "masked";
        // A masked timer does not tell its unit.
        let unit = if is_masked {
            format!("{}.service", name.trim_end_matches(".timer"))
        } else {
            property("Unit").to_owned()
        };
        if is_masked || property("LoadState") == "loaded" {
            let is_active = property("ActiveState") == "active";
            timers.insert(HostTimer { name, unit, is_active, is_masked });
        }
    }
    timers.into_iter().collect()
}

/// Runs `program`, and returns what it prints.
fn run(program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run {program}: {error}"))?;
    if !output.status.success() {
        let said = escape_control(String::from_utf8_lossy(&output.stderr).trim());
        return Err(format!("{program} has failed ({}): {said}", output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_several_timers_of_a_unit_only_the_namesake_of_the_job_is_started() {
        for (job, names, wanted) in [
            ("dump.db1", &["nightly"][..], Some("nightly.timer")),
            ("dump.db1", &["nightly", "nightly"], Some("nightly.timer")),
            ("dump.db1", &["nightly", "weekly"], None),
            ("dump-2.db1", &["dump", "dump-all"], Some("dump.timer")),
            ("dump-all.db1", &["dump", "dump-all"], Some("dump-all.timer")),
            ("dump-a.db1", &["dump@a", "dump@b"], Some("dump@a.timer")),
            ("dump.db1", &[], None),
        ] {
            let block = |name| format!("Unit=d.service\nId={name}.timer\nLoadState=loaded\n\n");
            let timers = parse_timers(&names.iter().map(block).collect::<String>());
            let job = UnitJob { name: job.into(), unit: "d.service".into(), obstacle: None };
            assert_eq!(timer_for(&job, &timers).map(|timer| &*timer.name), wanted, "{names:?}");
        }
    }
}
