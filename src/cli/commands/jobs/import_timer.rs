//! `bellwether import timer`: turns timers of systemd into a file of jobs, and changes nothing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use bellwether_base::ident::check_name;
use bellwether_base::text::{escape_control, quoted};
use bellwether_cron::{Zone, Zones};

use crate::client::failure::Failure;
use crate::context::CliContext;
use bellwether_agent::{FileZones, system_zone};
use bellwether_job_files::local_context;
use bellwether_timers::lookup::UnitPath;
use bellwether_timers::{Host, Import, Timer, Unit, UnitName};

/// Most timers in one import.
const TIMERS_MAX: usize = 1_000;

/// Prints the jobs for the timers on the command line, and says what a person should know.
pub(crate) fn run(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let node = cx.line.option("node");
    if let Some(Err(why)) = node.map(check_name) {
        return Err(Failure::usage(format!("--node: {why}")));
    }
    let system = UnitPath::system(cx.world.variable("SYSTEMD_UNIT_PATH").as_deref());
    let mut timers = cx.line.args.clone();
    if cx.line.has("all") != timers.is_empty() {
        return Err(Failure::usage("import timer needs either the names of timers, or --all"));
    }
    if cx.line.has("all") {
        let enabled = system.enabled_timers().map_err(Failure::refused)?;
        timers.extend(enabled.iter().map(|name| name.trim_end_matches(".timer").to_owned()));
    }
    if timers.len() > TIMERS_MAX {
        return Err(Failure::usage(format!("give at most {TIMERS_MAX} timers at a time")));
    }
    let zones = FileZones::system();
    let zone = system_zone(&zones).ok().and_then(|name| zones.zone(&name));
    let zone = zone.unwrap_or_else(Zone::utc);
    let mut import =
        Import::new(Host { context: local_context(&zones, cx.now), zone: &zone, node });
    let mut errors = Vec::new();
    for arg in &timers {
        let path = Path::new(arg);
        let added = if arg.contains('/') || (arg.ends_with(".timer") && path.is_file()) {
            add_file(path, &system, &mut import)
        } else {
            add_installed(arg, &system, &mut import)
        };
        errors.extend(added.err());
    }
    if !errors.is_empty() && errors.len() == timers.len() {
        return Err(Failure::refused(errors.join("\n")));
    }
    for remark in &import.remarks {
        log::warn!("{remark}");
    }
    log::info!("{}", import.summary());
    cx.print(import.text().as_bytes())?;
    if errors.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(Failure::refused(errors.join("\n"))) }
}

fn add_installed(arg: &str, system: &UnitPath, import: &mut Import<'_>) -> Result<(), String> {
    let stem = arg.strip_suffix(".timer").or(arg.strip_suffix(".service")).unwrap_or(arg);
    let name = UnitName::parse(&format!("{stem}.timer"))?;
    let unit = system.load(&name)?.ok_or_else(|| {
        format!("this host has no {name}; systemctl list-unit-files -t timer lists its timers")
    })?;
    let Some(timer) = timer_of(&unit, import) else { return Ok(()) };
    match system.load(&timer.service)? {
        Some(service) => import.add(timer, Some(&service)),
        None => import.leave_out(&unit.name, &format!("this host has no {}", timer.service)),
    }
    Ok(())
}

/// Adds the timer at `path`, with the drop-ins and the service in its directory.
fn add_file(path: &Path, system: &UnitPath, import: &mut Import<'_>) -> Result<(), String> {
    let shown = quoted(&path.to_string_lossy());
    let file_name = path.file_name().unwrap_or_default().to_string_lossy();
    if !file_name.ends_with(".timer") {
        return Err(format!("{shown} is not a file whose name ends in .timer"));
    }
    let name = UnitName::parse(&file_name)?;
    let beside = UnitPath(Vec::from_iter(path.parent().map(PathBuf::from)));
    let unit = beside.load(&name)?.ok_or_else(|| format!("{shown}: there is no such file"))?;
    let full = std::path::absolute(path).unwrap_or_default();
    if full.ancestors().any(|dir| dir.ends_with("systemd/user")) {
        import.leave_out(&unit.name, "a job cannot start a unit of a user; give it the command");
        return Ok(());
    }
    let Some(timer) = timer_of(&unit, import) else { return Ok(()) };
    let real = |unit: &Unit| Vec::from_iter(unit.files.iter().flat_map(std::fs::canonicalize));
    if let Ok(Some(installed)) = system.load(&name)
        && real(&installed) != real(&unit)
    {
        let files = escape_control(&installed.files.join(", "));
        import
            .remark(&unit.name, &format!("this host uses {files}; to import that, give its name"));
    }
    let service = beside.load(&timer.service)?;
    import.add(timer, service.as_ref());
    Ok(())
}

fn timer_of<'a>(unit: &'a Unit, import: &mut Import<'_>) -> Option<Timer<'a>> {
    Timer::of(unit).inspect_err(|why| import.leave_out(&unit.name, why)).ok()
}
