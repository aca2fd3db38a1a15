//! Finds the active timers that start units of the policy, so that the agent can warn about them.

use std::fs::File;
use std::io::{self, Write};
use std::time::Duration;

use bellwether_base::codec::Codec;
use bellwether_base::exec::unit::is_listed;
use bellwether_base::time::Mono;
use bellwether_sys::process::Pid;
use bellwether_sys::task::Task;

use super::bus::{Bus, CALL_WAIT};
use super::verdict::get;

/// How often systemd is asked while the launcher is awake, and how long it may take to respond.
const INTERVAL: Duration = Duration::from_secs(10);
/// Most timers that are reported.
const TIMERS_MAX: usize = 512;
/// The number of values that `ListUnitsByPatterns` has for each unit. The first is its name.
const COLUMNS: usize = 10;

/// The latest result, and the search in progress.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// Each unit, and its timer.
    pub(crate) active: Vec<(String, String)>,
    task: Option<Task>,
    /// When the last search began, and when the next one does.
    began: Mono,
    due: Mono,
}

impl Timers {
    /// Begins a search for the units of `patterns` if one is due. Needs the rights of root.
    pub(crate) fn step(&mut self, patterns: &[String], now: Mono) {
        if !patterns.is_empty() && self.due <= now {
            self.began = now;
            self.due = now + INTERVAL;
            self.task = Task::start(|output| drop(search(patterns, output))).ok();
        }
    }

    /// Lets the next search follow the last one after `interval`.
    pub(crate) fn hurry(&mut self, interval: Duration) {
        if self.task.is_none() || interval.is_zero() {
            self.due = self.began + interval;
        }
    }

    /// Takes the result of the child `pid`, which has ended. Returns whether it was the search.
    pub(crate) fn child_ended(&mut self, pid: Pid) -> bool {
        let Some(task) = self.task.take_if(|task| task.pid() == pid) else { return false };
        self.active = Vec::from_bytes(&task.output().unwrap_or_default()).unwrap_or_default();
        true
    }
}

fn search(patterns: &[String], output: &mut File) -> io::Result<()> {
    let mut bus = Bus::connect(CALL_WAIT)?;
    let listed = bus.manager("ListUnitsByPatterns", "asas", &["active", "*.timer"])?;
    let mut active = Vec::new();
    for timer in listed.unwrap_or_default().into_iter().step_by(COLUMNS) {
        let unit = get(&bus.properties(&timer)?.unwrap_or_default(), "Unit").to_owned();
        if is_listed(&unit, patterns) && active.len() < TIMERS_MAX {
            active.push((unit, timer));
        }
    }
    output.write_all(&active.to_bytes())
}
