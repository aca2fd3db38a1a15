//! Balances the books: compares what the cluster says and does with what the model allows.

use std::collections::{BTreeMap, BTreeSet};

use super::catch_up::{self, Duty};
use super::evidence::{Account, Line};
use super::model;
use super::story::{Concurrency, Run, RunOn, SLACK_MS, Story, Trigger};
use super::time::{Span, moment, span};
use super::work::{Ending, Rank, Work};
use crate::tests::witness::ProcessEnd;

pub(crate) const ONLY_WAIVERS_SKIP: &str = "only a waiver makes a due time skipped";
pub(crate) const OWED_WORK_WAITS: &str = "owed work waits for its turn";
pub(crate) const IS_CAUGHT_UP: &str = "what catchup selects is caught up";
pub(crate) const NOTHING_RUNS_TWICE: &str = "no due time runs again unless a user asks for that";
pub(crate) const SUCCESS_STAYS: &str = "a rerun repeats only what lacks a success";
const MISS_HAS_CAUSE: &str = "a due time is missed only for a cause";
const HAS_ONE_ENDING: &str = "each due time has exactly one ending";
const ONLY_DUE_RUNS: &str = "only what is due runs";
const ONLY_DUE_IS_MISSED: &str = "only due times that did not run are missed or skipped";
const KILL_HAS_CAUSE: &str = "a process is killed only by a user or by a newer due time";
const LOSS_HAS_CAUSE: &str = "a run is lost only by a fault";
const NO_MORE_IS_CAUGHT_UP: &str = "the leader reruns only what catchup selects";
const MISS_NAMES_NODE: &str = "the miss of a job that is bound to a node names that node";
const MISS_IS_SHOWN: &str = "a job with a miss has the state missed";
const MISS_IS_NOTIFIED: &str = "each miss is covered by a notification";
const FAILURE_IS_NOTIFIED: &str = "each failure is covered by a notification";
const NOTHING_IS_LEFT: &str = "after the last reruns, each due time has a success or a waiver";

/// How long the leader may take to decide a notification.
const NOTIFY_MS: i64 = 3_000;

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

pub(super) fn balance(story: &Story, works: &[Work], accounts: &[Account]) -> Balance {
    let mut balance = Balance::default();
    for (job, account) in accounts.iter().enumerate() {
        let first = works.partition_point(|work| work.job < job);
        let works = &works[first..works.partition_point(|work| work.job <= job)];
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
    }
    balance
}

impl<'a> Books<'a> {
    fn check(&mut self, rule: &'static str, holds: bool, case: &dyn std::fmt::Debug) {
        if !holds {
            self.balance.complaints.entry(rule).or_default().push((self.job, format!("{case:?}")));
        }
    }

    fn count(&mut self, what: &str, is_so: bool) {
        *self.balance.counts.entry(what.to_owned()).or_default() += u64::from(is_so);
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
            when = span(work.turn.from - 1_000, work.waits_until.unwrap_or(work.turn.until));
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
        self.check(HAS_ONE_ENDING, runs <= 1 || !is_once, &(work, &lines));
        if work.endings.contains(&Ending::Ran) {
            self.count("Ran", true);
            self.check(ONLY_DUE_RUNS, work.may_start || !is_once, work);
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
        let is_once = !self.story.may_follow_twice(self.job, work.due)
            && !self.story.follows_skip(self.job, work.due);
        for run in runs.iter().filter(|run| run.trigger == Trigger::Leader && is_once) {
            self.count("reruns by the leader", true);
            let is_allowed = !matches!(duty, Duty::MustNot(_));
            self.check(NO_MORE_IS_CAUGHT_UP, is_allowed, &(duty, work, run));
            let is_overtaken = catch_up::is_overtaken(self.story, work, run);
            self.check(NO_MORE_IS_CAUGHT_UP, !is_overtaken, &("overtaken", work, run));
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
        let mut kills = self.story.kills.iter();
        let was_killed = kills.any(|kill| kill.job == self.job && kill.due == work.due);
        let is_exempt = is_gone || was_killed || self.is_obscured(work) || self.has_loss(work);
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
        if let Some(node) = job.keys.pinned.filter(|_| job.keys.run_on == RunOn::All)
            && !story.shaky.meets(span(work.due.min(work.turn.from), work.turn.until))
            && story.wrong_clocks.is_empty()
            && story.nodes[node].down.around(work.turn).is_some()
        {
            let is_found = |line: &&Line| self.account.groups_by_node[node].contains(&line.group);
            let names = |line: &&Line| line.count.is_none() || is_found(line);
            self.check(MISS_NAMES_NODE, lines.iter().any(names), &(work, &lines));
        }
        let repeated = self.runs_for(work).first().map_or(i64::MAX, |run| run.claimed.from);
        let was_asked =
            story.reruns.iter().any(|it| it.job == self.job && it.at.from < story.made_up);
        let is_left = work.turn.until < story.made_up && story.made_up < repeated;
        // A miss counts for 24 hours after the time on its record.
        let is_recent = lines.iter().all(|line| (0..story.made_up).contains(&line.recorded));
        if is_left && is_recent && !self.has_loss(work) && !was_asked {
            self.check(MISS_IS_SHOWN, self.account.was_shown_missed, work);
        }
        let known = story.known_by(&[], self.end_of_due_time(work.due));
        let by = story.known_by(&[], job.silenced.off_from(known + NOTIFY_MS)) + NOTIFY_MS;
        if repeated < by && job.silenced.may_be_on(span(work.turn.from, by)) {
            return;
        }
        let since = self.alert_begins(work);
        let is_covering = |&(event, at): &(&str, i64)| event == "missed" && since <= at && at <= by;
        let is_covered = self.account.notifications.iter().any(is_covering);
        self.count("misses that were notified", is_covered);
        self.check(MISS_IS_NOTIFIED, is_covered, &(span(since, by), work));
    }

    /// The earliest time of a notification that covers the miss of `work`: that of the first miss
    /// at its place since the job has succeeded everywhere.
    fn alert_begins(&self, work: &Work) -> i64 {
        let due_at = self.due_at(work);
        let mut cleared = i64::MIN;
        for other in self.works.iter().filter(|other| other.turn.until < due_at) {
            let has_succeeded = |it: &Work| {
                self.runs_for(it).first().is_some_and(|run| {
                    !run.is_rerun() && run.has_succeeded() && !self.story.is_other_work(run)
                })
            };
            let mut all = self.works.iter().filter(|it| it.due == other.due);
            let end = self.end_of_due_time(other.due);
            // A success does not end the alert about a newer due time.
            let is_newer_miss = |it: &Work| {
                let has_run = self.runs_for(it).iter().any(|run| !run.is_rerun());
                it.due > other.due && it.turn.until < end && it.may_be_missed() && !has_run
            };
            let has_newer_miss =
                self.works.iter().any(is_newer_miss) || self.may_miss_future(other, end);
            if all.all(has_succeeded) && end < due_at && !has_newer_miss {
                cleared = cleared.max(other.turn.from);
            }
        }
        let mut begins = due_at;
        let is_whole = self.lines_of(work).iter().any(|line| line.node.is_none());
        let is_there = |it: &&Work| is_whole || it.place == work.place;
        for other in self.works.iter().filter(is_there).filter(|it| it.may_be_missed()) {
            if self.end_of_due_time(other.due) >= cleared {
                begins = begins.min(self.due_at(other));
            }
        }
        // Reruns, what follows a backfill, and the due times of a wrong clock are missed too.
        let follows_twice = |due| self.story.may_follow_twice(self.job, due);
        let may_follow_backfill = |line: &Line| match line.parent_due {
            Some(due) => follows_twice(due),
            // Only its time says what a miss without a run has followed.
            None => self.story.runs.iter().any(|run| {
                Some(run.job) == self.story.jobs[self.job].parent
                    && follows_twice(run.due)
                    && run.has_succeeded()
                    && line.times.widened(1_000 + SLACK_MS).covers(moment(run.last().alive.until))
            }),
        };
        let is_other =
            |line: &Line| line.state == "missed" && (line.is_rerun || may_follow_backfill(line));
        if self.account.history.iter().any(is_other) || !self.story.wrong_clocks.is_empty() {
            begins = i64::MIN + 1_000;
        }
        begins.max(cleared) - SLACK_MS
    }

    /// Whether a due time of a clock that was ahead may have been missed between the turn of `work`
    /// and `end`. It waits for its node even when the clock is right again.
    fn may_miss_future(&self, work: &Work, end: i64) -> bool {
        let nodes = self.story.nodes_of(self.job, None);
        self.story.wrong_clocks.iter().any(|&(when, error_ms)| {
            let waits = span(when.from, self.story.known_by(&nodes, when.until));
            error_ms > 0 && waits.meets(span(work.turn.from, end))
        })
    }

    fn due_at(&self, work: &Work) -> i64 {
        catch_up::due_at(self.story, work).from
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
        match run.trigger {
            Trigger::Backfill | Trigger::Manual => {}
            Trigger::Rerun => {
                self.count("reruns by users", true);
                let is_done = before.is_some_and(|before| story.is_done(before));
                self.check(SUCCESS_STAYS, !is_done || !is_once, &case);
            }
            Trigger::Leader if story.follows_skip(run.job, run.due) => {
                let is_done = before.is_some_and(|before| story.is_done(before));
                self.check(NOTHING_RUNS_TWICE, !is_done || !is_once, &case);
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
        let has_excuse = !is_true && story.wrong_clocks.iter().any(is_wrong) || !is_once;
        self.check(ONLY_DUE_RUNS, is_known || is_asked || has_excuse, run);
    }

    fn check_end(&mut self, run: &Run) {
        let story = self.story;
        let job = &story.jobs[self.job];
        let last = run.last();
        let open = story.may_be_open(run);
        match last.end {
            Some(ProcessEnd::Killed) => {
                let is_asked = story.kills.iter().any(|it| it.job == run.job && it.due == run.due);
                let work = Work { place: run.place, ..Work::new(run.job, run.due, run.claimed) };
                let may_be_replaced = story.rank_of(run) != Rank::Owed
                    && job.versions.may(open, |it| it.concurrency == Concurrency::Replace)
                    && (model::has_successor(story, self.works, &work, open)
                        || story.may_follow_twice(run.job, run.due)
                        || !(0..story.made_up).contains(&run.due));
                self.count("replaced processes", !is_asked);
                self.check(KILL_HAS_CAUSE, is_asked || may_be_replaced, run);
            }
            Some(ProcessEnd::Failed) if !job.silenced.may_be_on(moment(story.made_up)) => {
                self.check_failure(run);
            }
            Some(ProcessEnd::Idle) => self.count("processes with nothing to do", true),
            None => self.check(LOSS_HAS_CAUSE, !story.is_calm(run.job, run.place, open), run),
            Some(_) => {}
        }
    }

    /// An alert must be open when the failure is known, unless a success has ended it by then.
    fn check_failure(&mut self, run: &Run) {
        let story = self.story;
        let job = &story.jobs[self.job];
        let ended = run.last().alive.until;
        let siblings = self.runs().filter(|other| other.group == run.group);
        let mut known = siblings.map(|it| story.may_be_open(it).until).max().unwrap_or(ended);
        known = known.max(self.end_of_due_time(run.due));
        known = story.known_by(&story.nodes_of(self.job, None), known);
        let by = story.known_by(&[], job.silenced.off_from(known + NOTIFY_MS)) + NOTIFY_MS;
        let when = span(ended - SLACK_MS, by);
        let is_ended = |it: &Run| {
            let counts = story.is_other_work(run) || !story.is_other_work(it);
            counts && story.is_done(it) && story.may_be_open(it).meets(when)
        };
        let is_excused = job.disabled.may_be_on(when)
            || story.kills.iter().any(|kill| kill.job == self.job && kill.due == run.due)
            || run.last().attempt <= job.keys.retries && self.may_replace(when)
            || self.runs().any(is_ended)
            || !story.wrong_clocks.is_empty();
        if is_excused {
            return;
        }
        let changes = ["failure", "unstable", "recovery", "resolved"];
        let all = || self.account.notifications.iter().filter(|it| changes.contains(&it.0));
        let before = all().rfind(|(_, at)| *at < when.from);
        let mut within = all().filter(|(_, at)| when.covers(moment(*at))).chain(before);
        let is_covered = within.any(|(event, _)| ["failure", "unstable"].contains(event));
        self.count("failures that were notified", is_covered);
        self.check(FAILURE_IS_NOTIFIED, is_covered, &(when, run));
    }

    fn may_replace(&self, when: Span) -> bool {
        self.story.jobs[self.job].versions.may(when, |it| it.concurrency == Concurrency::Replace)
    }

    /// Checks that no range counts more due times than have got no process.
    fn check_ranges(&mut self) {
        let story = self.story;
        for line in &self.account.history {
            let Some(count) = line.count.filter(|_| !self.is_child()) else { continue };
            let is_wrong = |&(when, error_ms): &(Span, i64)| {
                let believed = span(when.from + error_ms, when.until + error_ms).widened(30_000);
                believed.covers(line.times)
                    || error_ms > 0
                        && line.recorded.max(line.times.from) > story.made_up + 3_600_000
            };
            if story.wrong_clocks.iter().any(is_wrong) {
                continue;
            }
            let within = self.works.iter().filter(|work| line.times.covers(moment(work.due)));
            let lacking = within.filter(|work| !work.endings.contains(&Ending::Ran));
            let times: BTreeSet<i64> = lacking.map(|work| work.due).collect();
            self.check(ONLY_DUE_IS_MISSED, count <= times.len() as u64, line);
        }
    }
}
