//! Decides what a request does to a pause, a silence or the disabling of a job that is in force
//! already, and what its response says about that. The rules are in `docs/incidents.md`.

use bellwether_base::english::counted;
use bellwether_base::ident::RunId;
use bellwether_base::text::{abridged, quoted};
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_job::Spec;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::store::{Job, Queue};

use crate::router::params::EXTEND;
use crate::runs::activity::{Activity, OpenRun, Wait};
use crate::{ApiView, Call};

/// Most runs that one warning names.
const NAMED_MAX: usize = 10;
/// Most dependent jobs that one warning counts.
const EXAMINED_MAX: usize = 1_000;

/// How long a suspension lasts, and why.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Terms<'a> {
    /// What messages call it.
    pub(crate) noun: &'static str,
    /// `None` if it does not end by itself.
    pub(crate) until: Option<Wall>,
    pub(crate) reason: &'a str,
}

impl<'a> Terms<'a> {
    /// The terms on which `spec` is disabled; `None` if it is enabled.
    pub(crate) fn of_job(spec: &'a Spec) -> Option<Self> {
        let reason = &spec.disabled_reason;
        spec.disabled.then_some(Self { noun: "suspension", until: spec.disabled_until, reason })
    }

    /// Whether these terms stay although `call` wants others: it may only extend a suspension, and
    /// `wanted` does not end later.
    pub(crate) fn prevail(self, call: &Call<'_>, wanted: Self) -> bool {
        call.has(&EXTEND) && self.end() >= wanted.end()
    }

    /// The warning that these terms stay in place of `wanted`, unless both are the same.
    pub(crate) fn kept(self, wanted: Self) -> Option<String> {
        (self != wanted).then(|| self.warning("keeps"))
    }

    /// The warning that `new` takes the place of these terms at `now`, if an end or a reason is
    /// lost by that. `None` stands for no suspension.
    pub(crate) fn replaced(self, new: Option<Self>, now: Wall) -> Option<String> {
        let verb = match new {
            _ if self.end() <= now => return None,
            None if self.until.is_none() && self.reason.is_empty() => return None,
            None => "ends",
            Some(new) if new.end() < self.end() => "shortens",
            Some(Self { until: None, .. }) if self.until.is_some() => "removes the end of",
            Some(new) if new.end() > self.end() => "extends",
            Some(new) if self.reason.is_empty() || self.reason == new.reason => return None,
            Some(_) => "replaces the reason of",
        };
        Some(self.warning(verb))
    }

    fn end(self) -> Wall {
        self.until.unwrap_or(Wall(i64::MAX))
    }

    /// The warning about what a request does to these terms, such as "keeps".
    pub(crate) fn warning(self, verb: &str) -> String {
        format!("this {verb} the earlier {} ({})", self.noun, self.end_and_reason())
    }

    /// Such as `until 2027-01-08T12:00:00Z: "new disks"`.
    pub(crate) fn end_and_reason(self) -> String {
        let mut about = match self.until {
            Some(until) => format!("until {}", format_utc(until)),
            None => "without an end".to_owned(),
        };
        if !self.reason.is_empty() {
            about += &format!(": {}", quoted(self.reason));
        }
        about
    }
}

/// The warning that a suspension cancels those of `runs` that wait for their offset.
pub(crate) fn about_offsets(
    view: &ApiView<'_>,
    runs: impl Iterator<Item = RunId>,
) -> Option<String> {
    let state = view.state;
    let mut names = Vec::new();
    for run in runs.filter(|run| state.queue_of(*run) == Some(Queue::Offset)) {
        let job = state.open_run(run).and_then(|id| view.job(id));
        names.extend(job.map(|job| format!("{} on {}", job.name, node_name(state, run))));
    }
    if names.is_empty() {
        return None;
    }
    let runs = counted(names.len(), "run");
    let names = abridged(&names, NAMED_MAX);
    Some(format!(
        "this cancels {runs} that spread has not started yet: {names}; only bellwether rerun \
         makes up for such a run"
    ))
}

/// The warnings about what the disabling of `job` does to its roll, and to the jobs after it.
pub(in crate::jobs) fn about_steps(view: &ApiView<'_>, job: &Job) -> Vec<String> {
    let mut warnings = Vec::new();
    let turns = job.open_fires().flat_map(|fire| fire.runs_in(Queue::Turn)).count();
    if turns > 0 {
        let hosts = counted(turns, "host");
        warnings.push(format!("this holds the roll before {hosts}, until the job is enabled"));
    }
    let mut below = Vec::from_iter(view.children(&job.name).take(EXAMINED_MAX));
    for at in 0..EXAMINED_MAX {
        let Some(&parent) = below.get(at) else { break };
        below.extend(view.children(&parent.name).take(EXAMINED_MAX - below.len()));
    }
    below.retain(|it| !it.facts.disabled);
    let names = Vec::from_iter(below.iter().map(|child| &*child.name));
    if !names.is_empty() {
        let names = abridged(&names, NAMED_MAX);
        warnings.push(format!("this also stops its dependent jobs, without an alert: {names}"));
        if job.has_open_fire() {
            warnings.push("they still follow its open runs; to prevent that, disable them".into());
        }
    }
    warnings
}

/// The warning that a change does not affect `count` queued runs of `job`, or of all jobs.
pub(crate) fn about_queued(count: usize, job: Option<&str>) -> Option<String> {
    if count == 0 {
        return None;
    }
    let runs = counted(count, "queued run");
    let job = job.map_or(String::new(), |name| format!("{name} "));
    Some(format!(
        "{runs} will still start unchanged; bellwether kill removes a run, see: bellwether runs \
         {job}--state queued"
    ))
}

/// The warning that a change does not affect a run of `job` that waits at a full node.
pub(in crate::jobs) fn about_full_nodes(view: &ApiView<'_>, job: &Job) -> Option<String> {
    let run = job.open_runs().find(|run| {
        let open = job.execution(*run).and_then(|execution| OpenRun::of(view, &execution));
        open.is_some_and(|open| matches!(open.activity, Activity::Queued(Wait::Room(_))))
    })?;
    let id = execution_id(view.state, run);
    Some(format!("a waiting run will still start unchanged; to cancel it: bellwether kill {id}"))
}
