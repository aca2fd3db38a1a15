//! Balances the books: compares what the cluster says and does with what the model allows.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use super::attention::{self, UNTOLD};
use super::catch_up::{self, Duty};
use super::evidence::{Account, Line};
use super::model;
use super::story::{Concurrency, End, Outcome, Run, RunOn, SLACK_MS, Story, Trigger};
use super::time::{FOREVER, Span, moment, span};
use super::work::{Ending, Rank, Work};
use crate::tests::witness::ProcessEnd;

pub(crate) const ONLY_WAIVERS_SKIP: &str = "only a waiver makes a due time skipped";
pub(crate) const OWED_WORK_WAITS: &str = "owed work waits for its turn";
pub(crate) const IS_CAUGHT_UP: &str = "what catchup selects is caught up";
pub(crate) const NOTHING_RUNS_TWICE: &str = "no due time runs again unless a user asks for that";
pub(crate) const SUCCESS_STAYS: &str = "a rerun repeats only what lacks a success";
const MISS_HAS_CAUSE: &str = "a due time is missed only for a cause";
const HAS_ONE_ENDING: &str = "each due time has exactly one ending";
pub(super) const ONLY_DUE_RUNS: &str = "only what is due runs";
const ONLY_DUE_IS_MISSED: &str = "only due times that did not run are missed or skipped";
const KILL_HAS_CAUSE: &str = "a process is killed only by a user or by a newer due time";
const LOSS_HAS_CAUSE: &str = "a run is lost only by a fault";
const NO_MORE_IS_CAUGHT_UP: &str = "the leader reruns only what catchup selects";
const MISS_NAMES_NODE: &str = "the miss of a job that is bound to a node names that node";
const IS_NOTICED: &str = "the cluster notices each miss and each failure in time";
pub(crate) const ACKNOWLEDGED_RESTS: &str = "the leader reruns no work that was acknowledged";
pub(crate) const CHILD_IS_PROMPT: &str = "a child starts as soon as its parent has succeeded";
const STOP_IS_RECORDED: &str = "a child is recorded as skipped where its parent has failed";
const NOTHING_IS_LEFT: &str = "after the last reruns, each due time has a success or a waiver";

/// How long the leader may take to decide a notification.
pub(super) const NOTIFY_MS: i64 = 3_000;

/// The result of one simulation.
#[derive(Default)]
pub(super) struct Balance {
    /// The job and the case, for each rule that is broken.
    pub(super) complaints: BTreeMap<&'static str, Vec<(usize, String)>>,
    pub(super) counts: BTreeMap<String, u64>,
}

/// The books of one job.
struct Books<'a> {
    story: &'a Story,
    job: usize,
    works: &'a [Work],
    account: &'a Account,
    balance: &'a mut Balance,
}

/// The ending that the history shows for work without a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Shown {
    Nothing,
    Skipped,
    Missed,
    Lost,
}

pub(super) fn balance(story: &Story, all_works: &[Work], accounts: &[Account]) -> Balance {
    let mut balance = Balance::default();
    for (job, account) in accounts.iter().enumerate() {
        let works = works_of(all_works, job);
        let mut books = Books { story, job, works, account, balance: &mut balance };
        let mut misses = Vec::new();
        for work in works.iter().filter(|work| !work.is_manual) {
            let shown = books.check_ending(work);
            books.check_catch_up(work, shown);
            books.check_rest(work, shown);
            if shown == Some(Shown::Missed) && books.is_certain_miss(work) {
                misses.push(work);
            }
        }
        for work in misses {
            books.check_miss(work);
        }
        for run in books.runs() {
            books.check_start(run);
            books.check_end(run);
        }
        books.check_ranges();
        books.check_stops(all_works);
        attention::check(story, job, works, account, &mut balance);
    }
    balance
}

fn works_of(all: &[Work], job: usize) -> &[Work] {
    &all[all.partition_point(|work| work.job < job)..all.partition_point(|work| work.job <= job)]
}

/// Whether a newer due time among the `works` of its job may have taken the place of `run`.
fn may_be_replaced(story: &Story, works: &[Work], run: &Run) -> bool {
    let open = story.may_be_open(run);
    let work = Work { place: run.place, ..Work::new(run.job, run.due, run.claimed) };
    story.rank_of(run) != Rank::Owed
        && story.jobs[run.job].versions.may(open, |it| it.concurrency == Concurrency::Replace)
        && (model::has_successor(story, works, &work, open)
            || story.may_follow_twice(run.job, run.due)
            || !(0..story.made_up).contains(&run.due))
}

impl Balance {
    pub(super) fn check(&mut self, job: usize, rule: &'static str, holds: bool, case: &dyn Debug) {
        if !holds {
            self.complaints.entry(rule).or_default().push((job, format!("{case:?}")));
        }
    }

    pub(super) fn count(&mut self, what: &str, is_so: bool) {
        *self.counts.entry(what.to_owned()).or_default() += u64::from(is_so);
    }
}

impl<'a> Books<'a> {
    fn check(&mut self, rule: &'static str, holds: bool, case: &dyn Debug) {
        self.balance.check(self.job, rule, holds, case);
    }

    fn count(&mut self, what: &str, is_so: bool) {
        self.balance.count(what, is_so);
    }

    fn runs(&self) -> impl Iterator<Item = &'a Run> + use<'a> {
        let job = self.job;
        self.story.runs.iter().filter(move |run| run.job == job && !run.is_former)
    }

    fn runs_for(&self, work: &Work) -> Vec<&'a Run> {
        self.story.runs_for(work.job, work.due, work.place)
    }

    fn is_child(&self) -> bool {
        self.story.jobs[self.job].parent.is_some()
    }

    /// The lines that may be about the first claim of `work`. A range may lie around other due
    /// times, so it counts only if there is no run.
    fn lines_of(&self, work: &Work) -> Vec<&'a Line> {
        let is_there = |line: &&Line| {
            !line.is_rerun
                && !line.is_stopped
                && line.attempt == 1
                && (line.node.is_none() || work.place.is_none() || line.node == work.place)
        };
        let there = || self.account.history.iter().filter(is_there);
        let is_named = |line: &&Line| match line.parent_due {
            Some(due) => due == work.due && line.count.is_none_or(|count| count == 1),
            None => line.count.is_none() && line.times.from == work.due,
        };
        let named: Vec<&Line> = there().filter(is_named).collect();
        if !named.is_empty() {
            return named;
        }
        let mut when = moment(work.due);
        if self.is_child() {
            // A line has whole seconds, and so has the deadline until which a child waits.
            let until = work.waits_until.map_or(work.turn.until, |until| until + 1_000);
            when = span(work.own_due.from - 1_000, until);
        }
        let is_unnamed = |line: &&Line| line.count > Some(u64::from(line.parent_due.is_some()));
        there().filter(is_unnamed).filter(|line| line.times.meets(when)).collect()
    }

    /// Returns what the history shows, if the work has got no process of its own.
    fn check_ending(&mut self, work: &Work) -> Option<Shown> {
        self.count("due times", true);
        let lines = self.lines_of(work);
        let is_once = !self.story.may_follow_twice(self.job, work.due);
        let runs = lines.iter().filter(|line| line.count.is_none()).count();
        // A user may cancel a run that waits for its parent, whose rerun then brings another.
        let was_cancelled = self.is_child() && self.story.was_killed(self.job, work.due);
        let has_one = runs <= 1 + usize::from(was_cancelled);
        self.check(HAS_ONE_ENDING, has_one || !is_once, &(work, &lines));
        if work.endings.contains(&Ending::Ran) {
            self.count("Ran", true);
            self.check(ONLY_DUE_RUNS, work.may_start || !is_once, work);
            if let Some(run) = self.runs_for(work).iter().find(|it| it.trigger == Trigger::Parent) {
                self.check_follows(work, run);
            }
            return None;
        }
        let is_waived = work.may_lack_record() || work.may_be_skipped();
        self.count("due times without a process", true);
        self.count("due times with two answers", is_waived && work.may_be_missed());

        if let [ending] = Vec::from_iter(&work.endings)[..] {
            self.count(&format!("{ending:?}"), true);
        }
        let has = |state: &str| lines.iter().any(|line| line.state == state);
        let is_range = runs == 0;
        // Ranges cannot tell the times that were never due from the others.
        let shown = if work.may_lack_record() && is_range {
            Shown::Nothing
        } else if has("skipped") && (work.may_be_skipped() || !has("missed")) {
            Shown::Skipped
        } else if has("missed") {
            Shown::Missed
        } else if has("lost") {
            Shown::Lost
        } else {
            Shown::Nothing
        };
        let case = (work, &lines);
        let waits = span(work.turn.from, work.waits_until.unwrap_or(work.turn.until));
        // A range for several nodes has the worst of their endings.
        let mut whole = self.works.iter().filter(|other| other.due == work.due);
        let is_whole = lines.iter().any(|line| line.node.is_none());
        let may_be_missed = work.may_be_missed() || is_whole && whole.any(Work::may_be_missed);
        match shown {
            _ if self.is_obscured(work) => return Some(Shown::Nothing),
            Shown::Nothing => self.check(HAS_ONE_ENDING, work.may_lack_record(), &case),
            Shown::Skipped if work.rank == Rank::Ordinary => {
                self.check(ONLY_WAIVERS_SKIP, work.may_be_skipped() || !is_once, &case);
            }
            Shown::Skipped => self.check(OWED_WORK_WAITS, work.may_be_skipped() || !is_once, &case),
            Shown::Missed if work.rank == Rank::Ordinary => {
                self.check(MISS_HAS_CAUSE, may_be_missed || !is_once, &case);
            }
            Shown::Missed => self.check(OWED_WORK_WAITS, may_be_missed || !is_once, &case),
            Shown::Lost => {
                let is_calm = self.story.is_calm(self.job, work.place, waits);
                self.check(LOSS_HAS_CAUSE, !is_calm, &case);
            }
        }
        Some(shown)
    }

    /// The claim of a child for any node may wait for one.
    fn check_follows(&mut self, work: &Work, run: &Run) {
        let story = self.story;
        let is_prompt = run.claimed.meets(work.turn.widened(SLACK_MS))
            || !story.is_calm(self.job, None, span(work.turn.until, run.claimed.until))
            || story.may_follow_twice(self.job, work.due)
            || work.may_lack_record();
        self.check(CHILD_IS_PROMPT, is_prompt, &(work, run));
    }

    /// Checks that each last attempt of the parent that has failed is in the history of a child
    /// that follows each node. A run may fail before the kill that replaces it arrives; the child
    /// then follows the newer run.
    fn check_stops(&mut self, all_works: &[Work]) {
        let story = self.story;
        let job = &story.jobs[self.job];
        if job.keys.run_on != RunOn::Parent {
            return;
        }
        let Some(parent) = job.parent else { return };
        for run in story.runs.iter().filter(|run| run.job == parent && !run.is_former) {
            let last = run.last();
            let waits = story.resumed(span(last.alive.until, story.may_be_open(run).until));
            let waits = span(last.alive.until - SLACK_MS, waits.until);
            if last.end == Some(ProcessEnd::Failed)
                && last.attempt > story.jobs[parent].keys.retries
                && job.created.until < waits.from
                && !job.disabled.may_be_on(waits)
                && story.nodes[last.node].removed.is_none()
                && !story.was_killed(self.job, run.due)
                && !may_be_replaced(story, works_of(all_works, parent), run)
            {
                let is_recorded = self.account.history.iter().any(|line| {
                    line.is_stopped
                        && line.parent_due == Some(run.due)
                        && line.node == Some(last.node)
                });
                self.count("stopped runs", true);
                self.check(STOP_IS_RECORDED, is_recorded, run);
            }
        }
    }

    /// Whether a wrong clock has given the work another time. One that is ahead also passes the
    /// due times before they come.
    fn is_obscured(&self, work: &Work) -> bool {
        let waits = span(work.turn.from, work.waits_until.unwrap_or(work.turn.until));
        let mut wrong = self.story.wrong_clocks.iter();
        wrong.any(|&(when, error_ms)| {
            let when = span(when.from, self.story.known_by(&[], when.until));
            self.is_child() && when.meets(waits) || error_ms > 0 && when.meets(moment(work.due))
        })
    }

    /// Whether no other line could be meant.
    fn is_certain_miss(&self, work: &Work) -> bool {
        let is_own = |line: &&Line| line.node.is_some() || work.may_be_missed();
        self.lines_of(work).iter().all(|line| line.state == "missed" && is_own(line))
    }

    fn check_catch_up(&mut self, work: &Work, shown: Option<Shown>) {
        let runs = self.runs_for(work);
        let duty = catch_up::duty(self.story, self.works, work);
        let is_once = !self.story.may_follow_twice(self.job, work.due);
        for run in runs.iter().filter(|run| run.trigger == Trigger::Leader && is_once) {
            self.count("reruns by the leader", true);
            let is_allowed = !matches!(duty, Duty::MustNot(_));
            self.check(NO_MORE_IS_CAUGHT_UP, is_allowed, &(duty, work, run));
            let is_overtaken = catch_up::is_overtaken(self.story, work, run);
            self.check(NO_MORE_IS_CAUGHT_UP, !is_overtaken, &("overtaken", work, run));
            let is_acknowledged = catch_up::is_acknowledged(self.story, run);
            self.check(ACKNOWLEDGED_RESTS, !is_acknowledged, run);
        }
        if shown != Some(Shown::Missed) {
            return;
        }
        match duty {
            Duty::Must => {
                self.count("misses that must be caught up", true);
                let mut lines = self.account.history.iter();
                let is_lost = lines.any(|line| line.is_rerun && line.state == "lost");
                let has_run = runs.iter().any(|run| run.claimed.from < self.story.made_up);
                self.check(IS_CAUGHT_UP, has_run || is_lost, work);
            }
            Duty::May => self.count("misses that may be caught up", true),
            Duty::MustNot(_) => self.count("misses that must not be caught up", true),
        }
    }

    /// Checks that the last reruns have left nothing.
    fn check_rest(&mut self, work: &Work, shown: Option<Shown>) {
        let runs = self.runs_for(work);
        let lacks = match runs.last() {
            Some(run) => run.last().end == Some(ProcessEnd::Failed),
            None => shown == Some(Shown::Missed) && self.is_certain_miss(work),
        };
        let is_last = |run: &&Run| run.claimed.from >= self.story.made_up;
        self.count("due times that were made up at the end", runs.iter().any(is_last));
        let is_gone = work.place.is_some_and(|node| self.story.nodes[node].removed.is_some());
        let was_killed = self.story.was_killed(self.job, work.due);
        let since = runs.last().map_or(work.due, |run| run.claimed.from);
        let is_acknowledged = self.story.jobs[self.job].may_be_acknowledged(span(since, FOREVER));
        let is_exempt = is_gone
            || is_acknowledged
            || was_killed
            || self.is_obscured(work)
            || self.has_loss(work);
        self.check(NOTHING_IS_LEFT, !lacks || is_exempt, &(work, runs.last()));
    }

    /// Whether a run of the work is lost, so that it may have succeeded.
    fn has_loss(&self, work: &Work) -> bool {
        self.account.history.iter().any(|line| {
            line.state == "lost"
                && line.parent_due.unwrap_or(line.times.from) == work.due
                && (work.place.is_none() || line.node == work.place)
        })
    }

    fn check_miss(&mut self, work: &Work) {
        let story = self.story;
        let job = &story.jobs[self.job];
        if work.place.is_some_and(|node| story.nodes[node].removed.is_some()) {
            return;
        }
        let lines = self.lines_of(work);
        if job.keys.run_on == RunOn::All
            && let Some(node) = job.keys.pinned
            && !story.shaky.meets(span(work.due.min(work.turn.from), work.turn.until))
            && story.wrong_clocks.is_empty()
            && story.nodes[node].down.around(work.turn).is_some()
        {
            let is_found = |line: &&Line| self.account.groups_by_node[node].contains(&line.group);
            let names = |line: &&Line| line.count.is_none() || is_found(line);
            self.check(MISS_NAMES_NODE, lines.iter().any(names), &(work, &lines));
        }
        let is_it = |it: &Outcome| {
            it.end == End::Missed
                && (it.node.is_none() || it.node == work.place)
                && lines.iter().any(|line| line.times.meets(it.due))
                && (job.parent.is_some() || it.due.covers(moment(work.due)))
        };
        self.check_noticed(is_it, self.end_of_due_time(work.due), work);
    }

    /// `attention` demands a message only for what is among the outcomes, and from then on.
    fn check_noticed(&mut self, is_it: impl Fn(&Outcome) -> bool, known: i64, case: &dyn Debug) {
        let by = self.story.known_by(&[], self.story.known_by(&[], known) + NOTIFY_MS) + NOTIFY_MS;
        let mut outcomes = self.story.jobs[self.job].outcomes.iter();
        let is_noticed = outcomes.any(|it| is_it(it) && it.at.when.from <= by);
        self.count(UNTOLD, !is_noticed);
        self.check(IS_NOTICED, is_noticed, &(by, case));
    }

    /// By when the first claim of a due time has ended on all nodes.
    fn end_of_due_time(&self, due: i64) -> i64 {
        let mut end = i64::MIN;
        for work in self.works.iter().filter(|work| work.due == due) {
            end = end.max(work.waits_until.unwrap_or(work.turn.until));
            for run in self.runs_for(work).into_iter().filter(|run| !run.is_rerun()) {
                end = end.max(self.story.may_be_open(run).until);
            }
        }
        // If the job was disabled at its parent's first success, only a later one claims it.
        let job = &self.story.jobs[self.job];
        let wait_ms = job.keys.lock_timeout_ms.unwrap_or(0) + job.keys.deadline_ms;
        let was_disabled = |work: &Work| work.due == due && job.disabled.may_be_on(work.turn);
        if self.story.may_follow_twice(self.job, due) && self.works.iter().any(was_disabled) {
            for run in &self.story.runs {
                if Some(run.job) == job.parent && run.due == due {
                    end = end.max(self.story.may_be_open(run).until + wait_ms);
                }
            }
        }
        end
    }

    /// Checks that `run` is the first for its due time and place, or that it was asked for.
    fn check_start(&mut self, run: &Run) {
        let story = self.story;
        let all = story.runs_for(run.job, run.due, run.place);
        let before = all.iter().rfind(|other| other.group < run.group);
        let is_once = !story.may_follow_twice(self.job, run.due);
        let is_true = (0..story.made_up).contains(&run.due);
        let case = (run, before);
        let has_failed = |run: &&Run| run.last().end == Some(ProcessEnd::Failed);
        match run.trigger {
            Trigger::Backfill | Trigger::Manual => {}
            Trigger::Rerun => {
                self.count("reruns by users", true);
                let is_done = before.is_some_and(|before| story.is_done(before));
                self.check(SUCCESS_STAYS, !is_done || !is_once, &case);
            }
            // A missed retry is caught up with the attempts that are left.
            Trigger::Leader if before.is_some_and(has_failed) => {
                let so_far = all.iter().filter(|other| other.group <= run.group);
                let attempts: u64 = so_far.map(|run| run.last().attempt).sum();
                let is_retry = attempts <= story.jobs[run.job].keys.retries + 1;
                self.check(NOTHING_RUNS_TWICE, is_retry || !is_once, &case);
            }
            Trigger::Schedule | Trigger::Catchup | Trigger::Parent | Trigger::Leader => {
                self.check(NOTHING_RUNS_TWICE, before.is_none() || !is_once, &case);
            }
        }
        let is_known = self.works.iter().any(|it| it.due == run.due && it.place == run.place);
        let is_asked = matches!(run.trigger, Trigger::Rerun | Trigger::Backfill | Trigger::Manual);
        let is_wrong = |&(when, error_ms): &(Span, i64)| {
            error_ms > 0 && run.due > when.from
                || when.widened(30_000).covers(moment(run.due - error_ms))
        };
        let has_excuse = !is_true && story.wrong_clocks.iter().any(is_wrong)
            || !is_once
            || story.jobs[self.job].is_created_after(run.due);
        self.check(ONLY_DUE_RUNS, is_known || is_asked || has_excuse, run);
    }

    fn check_end(&mut self, run: &Run) {
        let story = self.story;
        let last = run.last();
        let open = story.may_be_open(run);
        match last.end {
            Some(ProcessEnd::Killed) => {
                let is_asked = story.was_killed(run.job, run.due);
                let may_be_replaced = may_be_replaced(story, self.works, run);
                self.count("replaced processes", !is_asked);
                self.check(KILL_HAS_CAUSE, is_asked || may_be_replaced, run);
            }
            Some(ProcessEnd::Failed) => self.check_failure(run),
            Some(ProcessEnd::Idle) => self.count("processes with nothing to do", true),
            None => self.check(LOSS_HAS_CAUSE, !story.is_calm(run.job, run.place, open), run),
            Some(_) => {}
        }
    }

    fn check_failure(&mut self, run: &Run) {
        let story = self.story;
        let job = &story.jobs[self.job];
        let ended = run.last().alive.until;
        let siblings = self.runs().filter(|other| other.group == run.group);
        let mut known = siblings.map(|it| story.may_be_open(it).until).max().unwrap_or(ended);
        known = known.max(self.end_of_due_time(run.due));
        known = story.known_by(&story.nodes_of(self.job, None), known);
        let retry_waits = span(ended, story.may_be_open(run).until);
        let takes_over =
            |other: &&Run| other.trigger == Trigger::Backfill && other.claimed.meets(retry_waits);
        let is_taken_over = story.runs_for(self.job, run.due, run.place).iter().any(takes_over);
        let is_excused = story.was_killed(self.job, run.due)
            || run.last().attempt <= job.keys.retries
                && (is_taken_over || self.may_replace(span(ended, known)))
            || !story.wrong_clocks.is_empty();
        if !is_excused {
            let is_it =
                |it: &Outcome| it.group == run.group && matches!(it.end, End::Failed | End::Lost);
            self.check_noticed(is_it, known, run);
        }
    }

    fn may_replace(&self, when: Span) -> bool {
        self.story.jobs[self.job].versions.may(when, |it| it.concurrency == Concurrency::Replace)
    }

    /// Checks that no range counts more due times than have got no process.
    fn check_ranges(&mut self) {
        let story = self.story;
        for line in &self.account.history {
            if self.is_child() {
                continue;
            }
            let Some(count) = line.count else { continue };
            let is_wrong = |&(when, error_ms): &(Span, i64)| {
                let believed = span(when.from + error_ms, when.until + error_ms).widened(30_000);
                // The range may go on after the clock was set right.
                believed.covers(moment(line.times.from))
                    || error_ms > 0
                        && line.recorded.max(line.times.from) > story.made_up + 3_600_000
            };
            let is_late = story.jobs[self.job].is_created_after(line.times.from);
            if story.wrong_clocks.iter().any(is_wrong) || is_late && count == 1 {
                continue;
            }
            let within = self.works.iter().filter(|work| line.times.covers(moment(work.due)));
            let lacking = within.filter(|work| !work.endings.contains(&Ending::Ran));
            let times: BTreeSet<i64> = lacking.map(|work| work.due).collect();
            self.check(ONLY_DUE_IS_MISSED, count <= times.len() as u64, line);
        }
    }
}
