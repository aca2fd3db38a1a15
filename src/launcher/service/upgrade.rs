//! How a launcher becomes a newer program while its runs go on.
//!
//! This happens on SIGHUP, and when an agent connects that runs another program. The new program is
//! first started as a child, which reads the state of this launcher and tells whether it can take
//! over. Only then does it replace this one. Whatever fails, this launcher stays.

use std::convert::Infallible;
use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::exec::order::Discarded;
use bellwether_base::time::Mono;
use bellwether_sys::file::FileVersion;
use bellwether_sys::path::PathHandle;
use bellwether_sys::process::{Pid, ProcessEnd, execute, number, set_inherited};
use bellwether_sys::spawn::{Image, SpawnReport, Spawned, spawn};
use bellwether_sys::{clock, limits, signal};

use super::Service;
use super::upgrade_state::{Header, Trailer, UpgradeState};
use crate::policy::users::LOOKUP_TIMEOUT;
use crate::process::caller::CallerProcess;
use crate::programs::LAUNCHER_PROGRAM;
use crate::table::{RunTable, TableSize};
use crate::{RELOAD_SOCKET, ReloadReport, Resume};

/// How long a program may take to answer before another one may be asked.
const CHECK_WAIT: Duration = Duration::from_secs(10);

/// A program that was asked whether it can take over.
#[derive(Debug)]
pub(super) struct Successor {
    program: PathBuf,
    started: Mono,
    pid: Pid,
    report: SpawnReport,
}

impl Service {
    /// Continues what the program before this one has left in this process.
    pub(super) fn resume(&mut self, upgrade_state: UpgradeState) -> io::Result<()> {
        self.has_earlier_ends = upgrade_state.has_earlier_ends;
        let is_complete = self.policy.is_complete();
        let delay = if is_complete { Duration::ZERO } else { 2 * LOOKUP_TIMEOUT };
        self.reload_report_deadline = Some(clock::mono() + delay);
        self.table = RunTable::resumed(upgrade_state.instance, upgrade_state.slots);
        self.table.kills_leftovers.extend(upgrade_state.header.kills_leftovers);
        self.leftovers.runs.extend(upgrade_state.header.leftovers);
        // Some of them may be in their grace period.
        self.tracker.request_sweep();
        self.spool.resume(upgrade_state.spool, &self.table.open_runs());
        for saved in upgrade_state.children {
            let serial = self.children.resume(&saved)?;
            self.watch(serial);
        }
        for (run, tracked) in upgrade_state.trailer.tracked {
            self.tracker.insert(run, tracked, clock::mono());
        }
        self.resume_callers(upgrade_state.header.callers)?;
        // The signals of children that have ended in the meantime were dropped.
        self.reap()
    }

    /// Becomes the program of an agent that has connected, if that is another one. If there is a
    /// policy, or if the launcher is a service of its own, the agent can't choose the program, but
    /// shows that it is time to look for a new one.
    pub(super) fn follow_agent_upgrade(&mut self, agent_program: PathBuf) {
        let rights = self.policy.rights();
        let own_path = &self.origin.path;
        let keeps_own_path = rights.is_privileged() || own_path.ends_with(LAUNCHER_PROGRAM);
        let program = if keeps_own_path { own_path.clone() } else { agent_program };
        let Ok(new_version) = rights.as_root(|| FileVersion::of(&program)) else { return };
        if self.origin.version != Some(new_version) {
            self.begin_upgrade(program);
        }
    }

    /// Asks `program` whether it can take over.
    pub(super) fn begin_upgrade(&mut self, program: PathBuf) {
        let now = clock::now().mono;
        if self.stop_deadline.is_some() {
            return;
        }
        if let Some(successor) = &self.successor
            && now.since(successor.started) < CHECK_WAIT
        {
            return;
        }
        match self.spawn_check(&program) {
            Ok(Spawned { pid, report }) => {
                self.successor = Some(Successor { program, started: now, pid, report });
            }
            Err(why) => self.report_failure(&program, &why.to_string()),
        }
    }

    /// Notes the end of a child that belongs to no run. If it can take over, it does so after this
    /// turn.
    pub(super) fn other_child_ended(&mut self, pid: Pid, end: ProcessEnd) {
        let Some(mut successor) = self.successor.take_if(|successor| successor.pid == pid) else {
            return;
        };
        // This frees the memory for the start of the child.
        successor.report.read();
        match end {
            ProcessEnd::Code(0) => self.next_program = Some(successor.program),
            ProcessEnd::Code(_) | ProcessEnd::Signal(_) => {
                let why = format!("the new program cannot take over: it has ended with {end:?}");
                self.report_failure(&successor.program, &why);
            }
        }
    }

    /// Executes `program` in this process. Returns only if that fails, or if the launcher is to
    /// stop.
    pub(super) fn complete_upgrade(&mut self, program: &Path) {
        if self.stop_deadline.is_some() {
            return;
        }
        let TableSize { runs, alive } = self.table.counts();
        log::info!(program:?, runs, alive; "the launcher is upgraded");
        self.policy.cancel_lookups();
        let Err(why) = self.execute(program);
        self.report_failure(program, &why.to_string());
    }

    fn report_failure(&self, program: &Path, why: &str) {
        log::error!(program:?, why; "the launcher is not upgraded");
        let errors = vec![format!("{}: {why}", program.display())];
        ReloadReport { errors, warnings: Vec::new() }.send(&self.dir, RELOAD_SOCKET);
    }

    /// Replaces the program of this process, and passes its state and its descriptors on.
    fn execute(&self, program: &Path) -> io::Result<Infallible> {
        let secrets = self.secrets.save()?;
        let state = self.upgrade_state(secrets.as_ref().map(number)).write()?;
        let mut descriptors = self.children.descriptors();
        descriptors.extend([state.as_fd(), self.lock.as_fd(), self.listener.as_fd()]);
        for caller in &self.callers {
            if caller.save().is_some() {
                descriptors.push(caller.socket.as_fd());
            }
        }
        if let Some(secrets) = &secrets {
            descriptors.push(secrets.as_fd());
        }
        let arguments = arguments(Resume::From(number(&state)))?;
        let path = CString::new(program.as_os_str().as_bytes())?;
        let error = match set_all_inherited(&descriptors, true) {
            Ok(()) => self.policy.rights().as_root(|| execute(&path, &arguments)),
            Err(error) => error,
        };
        // This program continues, and its jobs must not inherit these descriptors.
        set_all_inherited(&descriptors, false)?;
        Err(error)
    }

    /// Starts `program` as a child that only checks whether it can read the state.
    fn spawn_check(&self, program: &Path) -> io::Result<Spawned> {
        // The program must know of secrets, but does not get them for this check.
        let has_secrets = self.secrets.runs().next().is_some();
        let secrets_placeholder = if has_secrets { Some(0) } else { None };
        let state = self.upgrade_state(secrets_placeholder).write()?;
        let image = Image {
            paths: vec![CString::new(program.as_os_str().as_bytes())?],
            words: arguments(Resume::Check)?,
            env: Vec::new(),
            directory: c".".into(),
            falls_back_to_root: true,
            umask: 0o077,
            descriptors: limits::original_descriptors()?,
            limits: Vec::new(),
            nice: None,
            user: None,
            new_file: None,
            discarded: Discarded::default(),
            signals: signal::Changed::now(),
        };
        let log = io::stderr().as_fd().try_clone_to_owned()?;
        let rights = self.policy.rights();
        if rights.is_privileged() {
            // The agent decides when this happens, so it must have no say in what the path leads
            // to.
            rights.as_root(|| PathHandle::of_root_file(program))?;
        }
        let spawned = rights.as_root(|| spawn(image, state.as_fd(), log.as_fd()));
        spawned.map_err(|error| io::Error::from_raw_os_error(error.errno))
    }

    fn upgrade_state(&self, secrets: Option<u32>) -> UpgradeState {
        let descriptors = self.spawner.descriptors;
        let callers = Vec::from_iter(self.callers.iter().filter_map(CallerProcess::save));
        UpgradeState {
            header: Header {
                format: UpgradeState::FORMAT,
                callers,
                kills_leftovers: self.table.kills_leftovers.iter().copied().collect(),
                leftovers: self.leftovers.runs.clone().into_iter().collect(),
            },
            instance: self.table.instance(),
            slots: self.table.slots(),
            children: self.children.save(),
            lock: number(&self.lock),
            listener: number(&self.listener),
            descriptors_soft: descriptors.soft,
            descriptors_hard: descriptors.hard,
            agent: self.policy.rights().agent(),
            spool: self.spool.limits(),
            has_earlier_ends: self.has_earlier_ends,
            trailer: Trailer { tracked: self.tracker.runs(), secrets },
        }
    }
}

fn set_all_inherited(descriptors: &[BorrowedFd<'_>], is_inherited: bool) -> io::Result<()> {
    for &descriptor in descriptors {
        set_inherited(descriptor, is_inherited)?;
    }
    Ok(())
}

/// The arguments of this process, with which the new program takes over.
fn arguments(resume: Resume) -> io::Result<Vec<CString>> {
    let mut arguments: Vec<Vec<u8>> = std::env::args_os().map(OsStringExt::into_vec).collect();
    arguments.retain(|argument| !argument.starts_with(Resume::OPTION.as_bytes()));
    arguments.push(resume.option().into());
    Ok(arguments.into_iter().map(CString::new).collect::<Result<_, _>>()?)
}
