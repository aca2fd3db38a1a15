//! The facts of one simulation: the definitions, the actions, the faults and the processes.
//!
//! This is all that the model knows. From the cluster it has only when each request and each claim
//! took effect, which runs the cluster has lost or killed, and the outcomes in its `diary`.

use std::collections::BTreeMap;

use bellwether_base::ident::RunId;
use serde::{Deserialize, Serialize};

use super::time::{FOREVER, Periods, Span, Track, moment, span};
use crate::tests::witness::ProcessEnd;

/// The most by which clocks differ, and that a message or a record takes while nothing fails.
pub(super) const SLACK_MS: i64 = 300;
/// How long the cluster may take to notice that a node is away.
pub(super) const NOTICE_MS: i64 = 10_000;

/// The `kill_grace` of all jobs.
pub(super) const KILL_GRACE_MS: i64 = 2_000;

/// A node, or `None` for the whole cluster.
pub(super) type Place = Option<usize>;

pub(super) struct Story {
    /// Whether nothing has failed, and the users have only followed their routine.
    pub(super) is_healthy: bool,
    /// The jobs that exist at the end. A child follows its parent.
    pub(super) jobs: Vec<Job>,
    pub(super) nodes: Vec<Node>,
    /// When there was certainly no leader, and when decisions may have been delayed.
    pub(super) leaderless: Periods,
    pub(super) shaky: Periods,
    /// When there was none because it was frozen.
    pub(super) stalled: Periods,
    pub(super) paused: Track<bool>,
    /// Whether the pauses drop their due times. Otherwise, they defer them.
    pub(super) pauses_skip: bool,
    /// When all clocks were wrong, and by how much.
    pub(super) wrong_clocks: Vec<(Span, i64)>,
    /// When nodes have announced a stop. No simulation outlasts the grace of one.
    pub(super) stops: Vec<(usize, i64)>,
    pub(super) voters: usize,
    /// In the order of their claims.
    pub(super) runs: Vec<Run>,
    /// What users have asked for.
    pub(super) reruns: Vec<Request>,
    pub(super) manual_runs: Vec<Request>,
    pub(super) kills: Vec<Request>,
    pub(super) removals: BTreeMap<usize, Stamp>,
    /// Whether a node is drained from a record on.
    pub(super) drains: BTreeMap<(usize, u64), bool>,
    /// When the schedules were ended, and when the users began to rerun what lacks a success.
    pub(super) stopped: i64,
    pub(super) made_up: i64,
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    /// When it certainly could not start a process, and when it may have been unable or late.
    pub(super) down: Periods,
    pub(super) shaky: Periods,
    /// When it was down and the leader was told so, so that no run was sent to it.
    pub(super) closed: Periods,
    /// When its agent has started.
    pub(super) starts: Periods,
    pub(super) drained: Track<bool>,
    pub(super) joined: Span,
    pub(super) removed: Option<Span>,
}

#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) name: String,
    /// The keys that have no versions.
    pub(super) keys: Keys,
    pub(super) parent: Option<usize>,
    pub(super) created: Span,
    /// Whether a job of its name was deleted before.
    pub(super) is_recreated: bool,
    /// When its file has gone before it was created, and the schedule that it had then.
    pub(super) absent: Option<(Span, Schedule)>,
    pub(super) versions: Track<Version>,
    pub(super) disabled: Track<bool>,
    pub(super) silenced: Track<bool>,
    /// Its offset on each node, under all names of that node.
    pub(super) offsets: Vec<Span>,
    /// Its `catchup`, by the record that has stored it.
    pub(super) catchups: BTreeMap<u64, Catchup>,
    pub(super) acks: Vec<Ack>,
    pub(super) outcomes: Vec<Outcome>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) at: Stamp,
    /// The last record before the request. Its user cannot have meant a later incident.
    pub(super) seen: u64,
}

/// A record, and when it took effect.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Stamp {
    pub(super) index: u64,
    pub(super) when: Span,
    /// The time on the clock of the leader, which may be wrong.
    pub(super) clock: i64,
}

/// How the last attempt of a run has ended, or a range of due times without one.
#[derive(Clone, Debug)]
pub(super) struct Outcome {
    /// A miss or a loss counts at once, and any other end when its fire has ended on all nodes.
    pub(super) at: Stamp,
    pub(super) end: End,
    /// The node if the job runs on each, and the value of the parameter unless it is the default.
    pub(super) node: Place,
    pub(super) value: Option<String>,
    /// The value that its process has got, whether or not that is the default.
    pub(super) given: Option<String>,
    pub(super) group: u64,
    /// The first and the last due time, and their number. A child has its own.
    pub(super) due: Span,
    /// That of its parent, which tells the fires of a child in one second apart.
    pub(super) parent_due: Option<i64>,
    pub(super) count: u64,
    pub(super) is_rerun: bool,
    pub(super) run: Option<RunId>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum End {
    Succeeded,
    Idle,
    Skipped,
    /// Its parent has had nothing to do on its node.
    Unneeded,
    Killed,
    Replaced,
    Failed,
    Lost,
    Missed,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Keys {
    pub(super) run_on: RunOn,
    /// The only node that has its tags.
    pub(super) pinned: Option<usize>,
    pub(super) is_from_file: bool,
    pub(super) deadline_ms: i64,
    pub(super) window_ms: Option<i64>,
    pub(super) catchup_max: Option<usize>,
    pub(super) queue_max: usize,
    pub(super) retries: u64,
    pub(super) backoff_ms: i64,
    /// All jobs with a lock have the same one.
    pub(super) lock_timeout_ms: Option<i64>,
    pub(super) spread_ms: Option<i64>,
    pub(super) warn_after_ms: Option<i64>,
    pub(super) has_skip_codes: bool,
    pub(super) has_params: bool,
    /// The default of the parameter. Users change it, but only in a job without a schedule.
    #[serde(skip)]
    pub(super) default: &'static str,
    /// From `starts_at` to `expires_at`.
    pub(super) valid: Option<Span>,
}

/// A script says itself how processes behave, so it has none of the last three fields.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Version {
    pub(super) schedule: Schedule,
    pub(super) concurrency: Concurrency,
    pub(super) catchup: Catchup,
    #[serde(skip)]
    pub(super) fails_percent: u64,
    #[serde(skip)]
    pub(super) lasts_min_ms: i64,
    #[serde(skip)]
    pub(super) lasts_max_ms: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Schedule {
    /// At each multiple of this time.
    Every(i64),
    /// At this time of each day. No simulation lasts until the second.
    Daily(i64),
    At(i64),
    Never,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RunOn {
    Any,
    All,
    Parent,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Concurrency {
    Allow,
    Forbid,
    Queue,
    Replace,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Catchup {
    Latest,
    All,
    Skip,
}

/// The processes of one claim at one place.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) job: usize,
    /// The due time; for a child, that of the first job of its chain.
    pub(super) due: i64,
    pub(super) place: Place,
    pub(super) group: u64,
    pub(super) trigger: Trigger,
    /// The value of the parameter, unless it is the default.
    pub(super) value: Option<String>,
    /// Whether it belongs to a deleted job of the same name.
    pub(super) is_former: bool,
    /// For a child that has waited for its parent on its node, this is its release.
    pub(super) claimed: Span,
    /// The attempts, of which there is at least one.
    pub(super) processes: Vec<Process>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trigger {
    Schedule,
    Catchup,
    Manual,
    /// It follows a run of its parent, even a rerun.
    Parent,
    /// A user has asked for what lacks a success, or for the whole due time.
    Rerun,
    Backfill,
    /// A rerun for which nobody has asked.
    Leader,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Process {
    pub(super) node: usize,
    pub(super) attempt: u64,
    pub(super) alive: Span,
    /// `None` if its machine has lost its power, or the cluster has lost its run.
    pub(super) end: Option<ProcessEnd>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) job: usize,
    pub(super) due: i64,
    pub(super) group: u64,
    pub(super) at: Span,
    pub(super) scope: Scope,
}

/// What a rerun repeats.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Scope {
    /// What has failed or was missed.
    Lacking,
    Skipped,
    All,
}

impl Story {
    /// The nodes on which `job` may run at `place`.
    pub(super) fn nodes_of(&self, job: usize, place: Place) -> Vec<usize> {
        match place.or(self.jobs[job].keys.pinned) {
            Some(node) => vec![node],
            None => (0..self.nodes.len()).collect(),
        }
    }

    /// Whether `node` has work of its own in `job` at the record `index`. A child follows a parent
    /// for any node to other nodes, unless only a drain keeps that away.
    pub(super) fn belongs_to(&self, job: usize, node: usize, index: u64) -> bool {
        let is_removed = self.removals.get(&node).is_some_and(|it| it.index <= index);
        let last_drain = self.drains.range((node, 0)..=(node, index)).next_back();
        let is_drained = last_drain.is_some_and(|(_, is_on)| *is_on);
        let first = self.chooser_of(job);
        let is_fixed = self.jobs[first].keys.run_on == RunOn::All
            && self.nodes_of(first, None).contains(&node);
        let is_own = first == job && self.nodes_of(job, None).contains(&node);
        !is_removed && (is_own || is_fixed || is_drained)
    }

    /// The job that chooses the nodes of `job`: itself, or one above it.
    pub(super) fn chooser_of(&self, job: usize) -> usize {
        match self.jobs[job].parent {
            Some(parent) if self.jobs[job].keys.run_on == RunOn::Parent => self.chooser_of(parent),
            Some(_) | None => job,
        }
    }

    /// When work goes on that is ready at some time in `when`, and that a pause holds up.
    pub(super) fn resumed(&self, mut when: Span) -> Span {
        let from = if self.paused.is_on(when) { self.paused.next_change(when.until) } else { 0 };
        let mut checked = when.from;
        while self.paused.may_be_on(span(checked, when.until)) {
            checked = self.paused.off_after(span(checked, when.until));
            when.until = when.until.max(self.known_by(&[], checked + SLACK_MS));
        }
        span(when.from.max(from - SLACK_MS), when.until)
    }

    /// Whether neither the cluster nor any of the nodes of `place` has a fault.
    pub(super) fn is_calm(&self, job: usize, place: Place, when: Span) -> bool {
        let nodes = self.nodes_of(job, place);
        !self.shaky.meets(when) && nodes.iter().all(|&node| !self.nodes[node].shaky.meets(when))
    }

    /// By when the leader knows what has happened on `nodes` until `at`, and has acted on it.
    pub(super) fn known_by(&self, nodes: &[usize], mut at: i64) -> i64 {
        loop {
            let free = nodes.iter().map(|&node| self.nodes[node].shaky.free_from(at));
            let next = self.shaky.free_from(free.max().unwrap_or(at));
            if next == at {
                return at + SLACK_MS;
            }
            at = next;
        }
    }

    /// Whether the leader certainly knows all through `when` that `node` is away.
    pub(super) fn is_known_away(&self, node: usize, when: Span) -> bool {
        let since = span(when.from - NOTICE_MS, when.until);
        self.nodes[node].down.around(since).is_some() && !self.shaky.meets(since)
    }

    /// Whether an announced stop may hold back the alerts about `job` at `place`, `at` that time.
    pub(super) fn may_be_held(&self, job: usize, place: Place, at: i64) -> bool {
        let nodes = self.nodes_of(job, place);
        let is_child = self.jobs[job].parent.is_some();
        self.stops.iter().any(|&(node, since)| {
            since <= at && (is_child || node < self.voters || nodes.contains(&node))
        })
    }

    /// Whether the due times of `job` may be dropped during `when`.
    pub(super) fn may_be_suspended(&self, job: usize, when: Span) -> bool {
        self.pauses_skip && self.paused.may_be_on(when) || self.jobs[job].disabled.may_be_on(when)
    }

    pub(super) fn is_suspended(&self, job: usize, when: Span) -> bool {
        self.pauses_skip && self.paused.is_on(when) || self.jobs[job].disabled.is_on(when)
    }

    pub(super) fn may_be_deferred(&self, when: Span) -> bool {
        !self.pauses_skip && self.paused.may_be_on(when)
    }

    /// Whether a user has killed a run of `job` for `due`.
    pub(super) fn was_killed(&self, job: usize, due: i64) -> bool {
        self.kills.iter().any(|kill| kill.job == job && kill.due == due)
    }

    pub(super) fn has_wrong_clock(&self, when: Span) -> bool {
        self.wrong_clocks.iter().any(|(wrong, _)| wrong.meets(when))
    }

    /// The earliest time that the clocks may have shown `at` that time.
    pub(super) fn earliest_clock(&self, at: i64) -> i64 {
        let wrong = self.wrong_clocks.iter().filter(|(when, _)| when.meets(moment(at)));
        wrong.map(|(_, error_ms)| at + error_ms).fold(at, i64::min)
    }

    /// The runs for a due time at a place.
    pub(super) fn runs_for(&self, job: usize, due: i64, place: Place) -> Vec<&Run> {
        let own = self.runs.iter().filter(|run| run.job == job && !run.is_former);
        own.filter(|run| run.due == due && run.place == place).collect()
    }

    /// Whether `run` leaves nothing to do at its place. Finding nothing to do ends no failure.
    pub(super) fn is_done(&self, run: &Run) -> bool {
        let all = self.runs_for(run.job, run.due, run.place);
        let is_idle = |run: &Run| run.last().end == Some(ProcessEnd::Idle);
        let last = all.iter().rfind(|other| other.group <= run.group && !is_idle(other));
        last.is_none_or(|last| last.has_succeeded())
    }

    /// Whether a user has asked for a rerun of `due` above `job` that may start it a second time: a
    /// backfill, or for a barrier, one that adds a success after the barrier was decided.
    pub(super) fn may_follow_twice(&self, job: usize, due: i64) -> bool {
        let Some(parent) = self.jobs[job].parent else { return false };
        let is_barrier = self.chooser_of(job) == job;
        self.reruns.iter().any(|it| it.job == parent && it.due == due && it.scope == Scope::All)
            || is_barrier && self.has_rerun_skip(parent, due)
            || is_barrier && self.has_rerun_elsewhere(self.chooser_of(parent), due)
            || self.may_follow_twice(parent, due)
    }

    /// Whether the rerun for a removed node may have gone to one that was drained at first.
    fn has_rerun_elsewhere(&self, job: usize, due: i64) -> bool {
        let mut own = self.runs.iter().filter(|it| it.job == job && it.due == due);
        own.any(|run| {
            let since = span(due - SLACK_MS, run.claimed.from);
            run.trigger == Trigger::Rerun
                && self.removals.values().any(|removal| removal.index < run.group)
                && self.nodes[run.last().node].drained.may_be_on(since)
        })
    }

    /// Whether a rerun may have repeated a run of `job` that was skipped, or has given way to
    /// another. For a job on the nodes of its parent, those of the parent count too.
    pub(super) fn has_rerun_skip(&self, job: usize, due: i64) -> bool {
        let own = &self.jobs[job];
        let is_repeated = |run: &Run| {
            self.may_have_given_way(run)
                && self.runs_for(job, due, run.place).iter().any(|it| it.group > run.group)
        };
        self.reruns.iter().any(|it| it.scope == Scope::Skipped && it.job == job && it.due == due)
            || self.runs.iter().any(|it| it.job == job && it.due == due && is_repeated(it))
            || self.chooser_of(job) != job
                && own.parent.is_some_and(|it| self.has_rerun_skip(it, due))
    }

    /// Whether `run` has failed or is lost, and a newer one may have replaced it or its retry.
    pub(super) fn may_have_given_way(&self, run: &Run) -> bool {
        let job = &self.jobs[run.job];
        let last = run.last();
        let replaces = |version: &Version| version.concurrency == Concurrency::Replace;
        matches!(last.end, Some(ProcessEnd::Failed) | None)
            && (last.attempt <= job.keys.retries
                || job.versions.may(self.may_be_open(run), replaces))
    }

    /// From when on, and until when, `run` may have been open.
    pub(super) fn may_be_open(&self, run: &Run) -> Span {
        let keys = self.jobs[run.job].keys;
        let last = run.last();
        let mut until = self.known_by(&[last.node], last.alive.until);
        let may_be_retried = matches!(last.end, Some(ProcessEnd::Failed) | None);
        if may_be_retried && last.attempt <= keys.retries {
            // Disabling holds the retry.
            let backoff = span(last.alive.until, until + 3 * keys.backoff_ms);
            let disabled = &self.jobs[run.job].disabled;
            if disabled.may_be_on(backoff) {
                until = until.max(disabled.off_after(backoff));
            }
            until += 3 * keys.backoff_ms + keys.lock_timeout_ms.unwrap_or(0) + keys.deadline_ms;
            until = self.known_by(&self.nodes_of(run.job, run.place), until);
        }
        span(self.entry_of(run).from, until)
    }

    pub(super) fn is_open(&self, run: &Run, when: Span) -> bool {
        let last = run.last();
        let removed = self.nodes[last.node].removed.map_or(i64::MAX, |at| at.from);
        span(self.entry_of(run).until, last.alive.until.min(removed) - SLACK_MS).covers(when)
    }

    /// When `concurrency` was applied to `run`.
    pub(super) fn entry_of(&self, run: &Run) -> Span {
        let is_scheduled = matches!(run.trigger, Trigger::Schedule | Trigger::Catchup);
        if !is_scheduled || self.jobs[run.job].keys.spread_ms.is_none() {
            return run.claimed;
        }
        let offset = self.offset(run.job, run.place);
        // A clock that was ahead has claimed it before its due time.
        let is_early = run.due > run.claimed.until + SLACK_MS;
        let due = if is_early { span(0, run.claimed.until) } else { span(run.due, run.due) };
        let from = run.claimed.from.max(due.from + offset.from - SLACK_MS);
        let until = self.known_by(&[], run.claimed.until.max(due.until + offset.until));
        let until = self.resumed(span(from, until)).until;
        let started = run.processes[0].alive.from;
        span(from.min(started), until.min(started))
    }

    pub(super) fn offset(&self, job: usize, place: Place) -> Span {
        let offsets = self.nodes_of(job, place).into_iter().map(|at| self.jobs[job].offsets[at]);
        let both = |one: Span, next: Span| span(one.from.min(next.from), one.until.max(next.until));
        offsets.reduce(both).unwrap_or(moment(0))
    }
}

impl Stamp {
    pub(super) const NEVER: Self =
        Self { index: u64::MAX, when: Span { from: FOREVER, until: FOREVER }, clock: FOREVER };
}

impl Job {
    pub(super) fn catchup_at(&self, index: u64) -> Catchup {
        *self.catchups.range(..=index).next_back().expect("the job exists").1
    }

    /// Whether it is a one-off job for `due` that is created later. It runs late, or is missed.
    pub(super) fn is_created_after(&self, due: i64) -> bool {
        let is_its_time = |version: &Version| version.schedule == Schedule::At(due);
        due < self.created.from && self.versions.may(self.created, is_its_time)
    }

    pub(super) fn may_be_acknowledged(&self, when: Span) -> bool {
        self.acks.iter().any(|ack| ack.at.when.meets(when))
    }

    pub(super) fn keeps_schedule(&self, when: Span) -> bool {
        self.versions.may(when, |one| self.versions.always(when, |it| it.schedule == one.schedule))
    }

    pub(super) fn may_become_forbid(&self, when: Span) -> bool {
        let forbids = |version: &Version| version.concurrency == Concurrency::Forbid;
        self.versions.may(when, forbids) && !self.versions.always(when, forbids)
    }
}

impl Keys {
    /// The place of a run on `node`.
    pub(super) fn place(&self, node: usize) -> Place {
        if self.run_on == RunOn::Any { self.pinned } else { Some(node) }
    }
}

impl Schedule {
    pub(super) fn has(self, due: i64) -> bool {
        match self {
            Self::Every(period) => due % period == 0,
            Self::Daily(at) | Self::At(at) => due == at,
            Self::Never => false,
        }
    }
}

impl Run {
    pub(super) fn last(&self) -> Process {
        self.processes[self.processes.len() - 1]
    }

    pub(super) fn is_rerun(&self) -> bool {
        matches!(self.trigger, Trigger::Rerun | Trigger::Backfill | Trigger::Leader)
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.last().end == Some(ProcessEnd::Succeeded)
    }
}
