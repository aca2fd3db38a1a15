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
use super::verdict::property;

/// How often systemd is asked while the launcher is awake, and how long it may take to respond.
const INTERVAL: Duration = Duration::from_secs(10);
/// Most timers that are reported.
const TIMERS_MAX: usize = 512;

/// The latest result, and the search in progress.
#[derive(Debug, Default)]
pub(crate) struct UnitTimers {
    /// Each unit, and its timer.
    pub(crate) active: Vec<(String, String)>,
    task: Option<Task>,
    /// When the last search began.
    began: Mono,
    /// When the next one begins.
    due: Mono,
}

impl UnitTimers {
    /// Begins a search for the units of `patterns` if one is due. Needs the rights of root.
    pub(crate) fn step(&mut self, patterns: &[String], now: Mono) {
        if patterns.is_empty() || now < self.due {
            return;
        }
        self.began = now;
        self.due = now + INTERVAL;
        let task = Task::start(|output| {
            // A search that fails writes nothing, which counts as no timers.
            let _ = search(patterns, output);
        });
        self.task = task.ok();
    }

    /// Lets the next search follow the last one after `interval`. A search in progress is replaced
    /// only if that is zero.
    pub(crate) fn hurry(&mut self, interval: Duration) {
        if self.task.is_none() || interval.is_zero() {
            self.due = self.began + interval;
        }
    }

    /// Takes the result of the child `pid`, which has ended. Returns whether it was the search.
    pub(crate) fn child_ended(&mut self, pid: Pid) -> bool {
        let Some(task) = self.task.take_if(|task| task.pid() == pid) else { return false };
        let output = task.output().unwrap_or_default();
        self.active = Vec::from_bytes(&output).unwrap_or_default();
        true
    }
}

fn search(patterns: &[String], output: &mut File) -> io::Result<()> {
    let mut bus = Bus::connect(CALL_WAIT)?;
    let mut active = Vec::new();
    for timer in bus.active_timers()? {
        let properties = bus.properties(&timer)?.unwrap_or_default();
        let unit = property(&properties, "Unit").to_owned();
        if is_listed(&unit, patterns) && active.len() < TIMERS_MAX {
            active.push((unit, timer));
        }
    }
    output.write_all(&active.to_bytes())
}
