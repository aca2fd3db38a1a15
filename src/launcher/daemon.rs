//! The start and the exit code of the launcher's process.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use bellwether_sys as sys;

use crate::policy::file::PolicyFile;
use crate::process::cgroups;
use crate::service::Service;
use crate::service::upgrade_state::UpgradeState;
use crate::settings::{LauncherSettings, Resume};

/// Runs the launcher. Jobs run as its user unless there is a `policy`. Returns success when the
/// launcher has nothing left to do, or if another launcher already serves the directory. The
/// calling process must have one thread and no children.
pub fn run(settings: &LauncherSettings, policy: Option<PathBuf>) -> ExitCode {
    if settings.after_stop {
        return clean_up();
    }
    // The memory contains the secrets of jobs.
    if let Err(error) = sys::process::forbid_dumps() {
        log::error!(why:% = error; "cannot forbid core dumps");
        return ExitCode::FAILURE;
    }
    // Best effort: an agent starts the launcher as /proc/self/exe, so the process would otherwise
    // be called `exe`.
    let _ = sys::process::set_name(c"bellwether");
    if settings.resume == Some(Resume::Check) {
        return check_upgrade_state();
    }
    let dir = settings.dir.display();
    match open(settings, policy) {
        Ok(Some(mut service)) => serve(&mut service),
        Ok(None) => {
            log::info!(dir:% = dir; "another launcher serves this directory");
            ExitCode::SUCCESS
        }
        Err(error) => {
            log::error!(dir:% = dir, why:% = error; "the launcher cannot start");
            sys::service::start_failure(sys::service::is_lasting(&error))
        }
    }
}

fn open(settings: &LauncherSettings, policy: Option<PathBuf>) -> io::Result<Option<Service>> {
    let upgrade_state = match settings.resume {
        Some(Resume::From(descriptor)) => Some(UpgradeState::read_inherited(descriptor)?),
        Some(Resume::Check) | None => None,
    };
    Service::open(settings, policy.map(|path| PolicyFile { path }), upgrade_state)
}

fn serve(service: &mut Service) -> ExitCode {
    if let Err(error) = sys::service::notify("READY=1") {
        log::warn!(why:% = error; "cannot notify the service manager");
    }
    if let Err(error) = service.serve() {
        log::error!(why:% = error; "the launcher cannot continue");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Cleans up after the launcher of this service, which has ended.
fn clean_up() -> ExitCode {
    if let Err(error) = cgroups::clean_up() {
        log::error!(why:% = error; "cannot disable the controllers of the cgroup");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Tells whether this program can read the state of the launcher that it is to replace.
fn check_upgrade_state() -> ExitCode {
    if let Err(error) = UpgradeState::read(io::stdin()) {
        log::error!(why:% = error; "cannot read the state of the launcher");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
