//! Lists and ends the processes that ended runs have left.
//!
//! To know whether a run has left any takes a sweep. So the launcher keeps each ended run, and
//! checks them only when it is asked, or after [`LEFTOVERS_MAX`] further ones. A long time may pass
//! until then, so it uses only the keys that no unrelated process can get.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::codec::{Codec, fields};
use bellwether_base::exec::is_delivery;
use bellwether_base::exec::leftover::{LEFTOVERS_MAX, Leftover, LeftoverQuestion, PIDS_MAX};
use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::signal::FatalSignal;

use super::cgroups::Cgroups;
use super::tracker::TrackedRun;
use super::tree::ProcessList;
use crate::protocol::LauncherReply;

/// Most questions that wait for a sweep. Servers repeat those that are dropped.
const QUESTIONS_MAX: usize = 64;

/// The runs that may have processes, now or when they have ended.
#[derive(Debug, Default)]
pub(crate) struct Leftovers {
    pub(crate) runs: BTreeMap<RunId, RunWithLeftovers>,
    questions: Vec<LeftoverQuestion>,
    /// How many runs have ended since all of them were checked.
    unchecked: usize,
}

/// One of these runs.
#[derive(Clone, Debug)]
pub(crate) struct RunWithLeftovers {
    job: String,
    kill_grace: Duration,
    /// `None` while the run is open.
    tracked: Option<TrackedRun>,
    /// When SIGKILL is due, if the processes are being ended.
    kill_at: Option<Mono>,
}

// The next program after an upgrade reads these, and the next launcher from the cgroup of the run.
fields!(RunWithLeftovers { job, kill_grace, tracked, kill_at });

impl Leftovers {
    /// Notes that the run of `order` has a process.
    pub(crate) fn started(&mut self, order: &SpawnOrder, cgroups: &Cgroups) {
        if !is_delivery(order.run)
            && let Some(job) = order.variable("BELLWETHER_JOB_NAME")
        {
            let kill_grace = Duration::from_millis(order.kill_grace_ms);
            let kept =
                RunWithLeftovers { job: job.into(), kill_grace, tracked: None, kill_at: None };
            cgroups.set_origin(order.run, &(order.run, kept.clone()).to_bytes());
            self.runs.insert(order.run, kept);
        }
    }

    /// Notes that a run has ended. Returns whether a sweep is needed.
    pub(crate) fn ended(&mut self, run: RunId, mut tracked: TrackedRun) -> bool {
        tracked.detach();
        tracked.cancel_signals();
        if let Some(kept) = self.runs.get_mut(&run) {
            kept.tracked = Some(tracked);
        }
        self.unchecked += 1;
        self.unchecked >= LEFTOVERS_MAX
    }

    /// Adds the runs that earlier launchers have left in cgroups.
    pub(crate) fn adopt(&mut self, cgroups: &Cgroups) {
        for origin in cgroups.origins() {
            let Ok((run, mut kept)) = <(RunId, RunWithLeftovers)>::from_bytes(&origin) else {
                continue;
            };
            kept.tracked = Some(TrackedRun::orphan(run, 0, true));
            self.runs.entry(run).or_insert(kept);
        }
    }

    /// Has the next sweep respond to `question`.
    pub(crate) fn ask(&mut self, question: LeftoverQuestion, now: Mono) {
        if let Some(run) = question.kill
            && let Some(kept) = self.runs.get_mut(&run)
            && question.job.as_ref() == Some(&kept.job)
            && let Some(tracked) = &mut kept.tracked
        {
            tracked.signal(FatalSignal::Terminate);
            kept.kill_at.get_or_insert(now + kept.kill_grace);
        }
        if self.questions.len() < QUESTIONS_MAX {
            self.questions.push(question);
        }
    }

    /// Sends the signals that are due, and passes the responses to `reply`. Returns whether
    /// processes must still end.
    pub(crate) fn sweep(
        &mut self,
        list: Option<&ProcessList>,
        cgroups: &Cgroups,
        now: Mono,
        mut reply: impl FnMut(LauncherReply),
    ) -> bool {
        let checks_all = !self.questions.is_empty() || self.unchecked >= LEFTOVERS_MAX;
        let mut found = Vec::new();
        let mut gone = Vec::new();
        for (&run, kept) in &mut self.runs {
            let has_ended = kept.tracked.is_some();
            if has_ended && (checks_all || kept.kill_at.is_some()) {
                match kept.sweep(run, list, cgroups, now) {
                    Some(leftover) => found.push(leftover),
                    None => gone.push(run),
                }
            }
        }
        for run in gone {
            self.runs.remove(&run);
        }
        let surplus = found.len().saturating_sub(LEFTOVERS_MAX);
        for Leftover { run, pids, .. } in found.drain(..surplus) {
            log::warn!(run:%, pids:?; "too many runs have left processes; this one is forgotten");
            self.runs.remove(&run);
        }
        if checks_all {
            self.unchecked = 0;
        }
        for question in self.questions.drain(..) {
            // Without a list, the launcher cannot tell.
            let response = if list.is_some() { Some(select(&found, &question)) } else { None };
            reply(LauncherReply::Leftovers(question.asker, response));
        }
        found.iter().any(|leftover| leftover.is_ending)
    }
}

impl RunWithLeftovers {
    /// Sends the signal that is due to the processes of an ended run. Returns those that are left.
    fn sweep(
        &mut self,
        run: RunId,
        list: Option<&ProcessList>,
        cgroups: &Cgroups,
        now: Mono,
    ) -> Option<Leftover> {
        let tracked = self.tracked.as_mut()?;
        let is_ending = self.kill_at.is_some();
        tracked.detach();
        if !is_ending {
            tracked.cancel_signals();
        }
        let result = tracked.sweep(run, list, false, cgroups);
        if let Some(errno) = result.refusal {
            log::error!(run:%, errno; "cannot end a process that a run has left");
            self.kill_at = None;
        } else if self.kill_at.is_some_and(|at| at <= now) {
            tracked.signal(FatalSignal::Kill);
        }
        if !result.is_alive {
            return None;
        }
        let mut pids = Vec::new();
        if let Some(list) = list {
            for member in tracked.find(list, false) {
                if !member.stat.is_zombie {
                    pids.push(member.pid.get());
                }
            }
        }
        let count = pids.len() as u32;
        pids.sort_unstable();
        pids.truncate(PIDS_MAX);
        Some(Leftover { run, job: self.job.clone(), count, pids, is_ending })
    }
}

/// Those of `leftovers` that `question` is about.
fn select(leftovers: &[Leftover], question: &LeftoverQuestion) -> Vec<Leftover> {
    let mut selected = Vec::new();
    for leftover in leftovers {
        let matches_job = question.job.as_ref().is_none_or(|job| *job == leftover.job);
        let matches_run = question.kill.is_none_or(|run| run == leftover.run);
        if matches_job && matches_run {
            selected.push(leftover.clone());
        }
    }
    selected
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::Program;
    use bellwether_sys::process::{Pid, Stat};

    use super::*;
    use crate::process::tracker::label_of;
    use crate::process::tree::{ListedProcess, ProcessKey};
    use crate::rights::FileRights;
    use crate::testing::{order, run};

    /// No process of this machine has such an id, and the tests request no signal.
    const FIRST_PID: u32 = 1 << 23;

    /// Ends a run of the job `a` that leaves `count` processes. Returns whether a sweep is needed.
    fn leave(left: &mut Leftovers, all: &mut Vec<ListedProcess>, number: u64, count: u32) -> bool {
        let env = vec![("BELLWETHER_JOB_NAME".into(), "a".into())];
        let order = SpawnOrder { env, ..order(number, Program::Shell("x".into())) };
        left.started(&order, &Cgroups::none(FileRights::OWN));
        let mark =
            ProcessKey::Mark(bellwether_sys::procfs::ProcessMark::new(label_of(run(number)), 9));
        for _ in 0..count {
            let id = FIRST_PID + all.len() as u32;
            let stat = Stat {
                is_zombie: false,
                parent: 5,
                group: id,
                session: id,
                start_ticks: 1,
                resident_bytes: 0,
            };
            all.push(ListedProcess { pid: Pid::new(id).unwrap(), stat, keys: vec![mark.clone()] });
        }
        left.ended(run(number), TrackedRun::orphan(run(number), 9, false))
    }

    fn sweep(left: &mut Leftovers, all: &[ListedProcess]) -> Vec<Vec<Leftover>> {
        let mut responses = Vec::new();
        let list = ProcessList::new(5, 4, all.to_vec());
        let cgroups = Cgroups::none(FileRights::OWN);
        let is_ending = left.sweep(Some(&list), &cgroups, Mono(0), |reply| match reply {
            LauncherReply::Leftovers(_, found) => responses.push(found.unwrap()),
            other => panic!("{other:?}"),
        });
        assert!(!is_ending);
        responses
    }

    fn question(job: Option<&str>, kill: Option<RunId>) -> LeftoverQuestion {
        LeftoverQuestion { asker: (run(1).node, 1), job: job.map(String::from), kill }
    }

    #[test]
    fn runs_processes_and_questions_are_limited() {
        let mut left = Leftovers::default();
        let mut all = Vec::new();
        let max = LEFTOVERS_MAX as u64;
        for number in 1..=max {
            assert_eq!(leave(&mut left, &mut all, number, u32::from(number > 1)), number == max);
        }
        sweep(&mut left, &all);
        assert_eq!(left.runs.len(), LEFTOVERS_MAX - 1, "the first has left nothing");
        assert!(!leave(&mut left, &mut all, max + 1, 1));
        leave(&mut left, &mut all, max + 2, PIDS_MAX as u32 + 1);
        for _ in 0..=QUESTIONS_MAX {
            left.ask(question(None, None), Mono(0));
        }
        let responses = sweep(&mut left, &all);
        let found = &responses[0];
        assert_eq!((responses.len(), found.len()), (QUESTIONS_MAX, LEFTOVERS_MAX));
        assert_eq!((found[0].run, left.runs.len()), (run(3), LEFTOVERS_MAX));
        let last = found.last().unwrap();
        assert_eq!((last.count as usize, last.pids.len()), (PIDS_MAX + 1, PIDS_MAX));
    }

    #[test]
    fn a_question_about_another_job_neither_shows_nor_ends_a_run() {
        let mut left = Leftovers::default();
        let mut all = Vec::new();
        leave(&mut left, &mut all, 1, 1);
        for (job, kill, count) in
            [(Some("a"), None, 1), (Some("b"), None, 0), (Some("b"), Some(run(1)), 0)]
        {
            left.ask(question(job, kill), Mono(0));
            assert_eq!(left.runs[&run(1)].kill_at, None);
            assert_eq!(sweep(&mut left, &all)[0].len(), count, "{job:?} {kill:?}");
        }
    }
}
