//! What an explanation says about reruns, versions, silences and the holders of locks.

use bellwether_base::ident::RunId;
use bellwether_base::time::Wall;
use bellwether_core::job::Lock;
use bellwether_core::job::fields::params::ParamValues;
use bellwether_core::store::{Execution, FireTrigger, Job, RunState};

use super::{Explained, WhyQuestion};
use crate::runs::holders::{awaited, holder_name};

/// Most jobs of a lock, and most runs of each, that are searched for a former holder.
const SEARCHED_MAX: usize = 200;

impl WhyQuestion<'_> {
    /// Says that `run` is a rerun, that the job has had another definition since its claim, and
    /// which parameters it has.
    pub(super) fn add_origin(&self, explained: &mut Explained, run: &Execution) {
        let mut origin = String::new();
        if run.trigger == FireTrigger::Rerun
            && let Some(due) = run.due
        {
            origin += &format!("The due time {} was rerun. ", self.show(due));
        }
        let version = self.view.state.version_at(self.job, run.group);
        if let Some(version) = version.filter(|&version| version != self.job.version) {
            origin += &format!("The run has version {version}; the job was changed since. ");
        }
        if let Some(inputs) = self.job.inputs(run.group).filter(|it| !it.params().is_empty()) {
            origin += &format!("The run has {}. ", ParamValues(inputs.params().clone()));
        }
        explained.text.insert_str(0, &origin);
    }

    /// Says that the job is silenced now or at the time of the question, and which silence is next.
    pub(super) fn add_silence(&self, explained: &mut Explained, is_latest: bool) {
        let job = self.job;
        let now = self.view.now.wall;
        let current = if is_latest { job.silence_at(now) } else { None };
        let next = if is_latest { job.silences().planned_after(now).next() } else { None };
        let meant = current.or_else(|| job.silence_at(self.from.wall()));
        for silence in [next, meant].into_iter().flatten() {
            let since = self.show(silence.since.second());
            let until = self.show(silence.until.second());
            let head = if now < silence.since {
                "A silence is planned"
            } else if now < silence.until {
                "The job is silenced"
            } else {
                "The job was silenced"
            };
            let note = Some(&silence.note).filter(|note| !note.is_empty());
            let note = note.map_or(String::new(), |note| format!(": \"{note}\""));
            let by = &silence.author;
            let message = format!("{head} from {since} to {until}, by {by}{note}. ");
            explained.text.insert_str(0, &message);
        }
    }

    /// Names the holders of the lock, if the run that has caused an overlap still waits for them.
    pub(super) fn add_awaited_lock(&self, explained: &mut Explained) {
        let is_cause = |run: &RunId| {
            let fire = self.view.state.fire(self.job.id, run.group);
            explained.slug == "overlap" && fire.is_some_and(|it| it.claimed.second() < self.until)
        };
        let waiter = self.job.lock_waiter().filter(is_cause);
        if let Some(clause) = waiter.and_then(|run| awaited(self.view, run)) {
            explained.text += &format!(" That run is queued: {clause}.");
            explained.advice.clear();
        }
    }

    /// The clause that names a run that had the job's lock at `at`; empty if none is known.
    pub(super) fn former_holder(&self, at: Wall) -> String {
        let Some(lock) = Lock::of(&self.job.spec) else { return String::new() };
        let held = |execution: &Execution| match execution.run.state {
            RunState::Open => execution.run.not_before.unwrap_or(execution.claimed) <= at,
            RunState::Ended(ending) => {
                ending.was_tried() && (ending.started..=ending.finished).contains(&at)
            }
            RunState::Queued(_) => false,
        };
        let holder = |job: &Job| {
            let run = job.newest_executions().take(SEARCHED_MAX).find(held)?;
            Some(holder_name(self.view, Some(job), run.id()))
        };
        let found = self.view.state.jobs_with_lock(&lock.name).take(SEARCHED_MAX).find_map(holder);
        found.map_or(String::new(), |holder| format!("; {} was held by {holder}", lock.name))
    }
}
