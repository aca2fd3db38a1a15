//! The laws, except the eighth, which compares histories. They know only the [`History`].

use serde_json::Value;

use super::actions::word;
use super::history::{History, OrderKind, Pass, Process, SLACK_MS};
use super::{Breach, Law};
use crate::tests::witness::ProcessEnd;

/// How long the cluster may take to notice that a host is down.
const NOTICE_MS: i64 = 15_000;

struct Judge<'a> {
    history: &'a History,
    passes: &'a [Pass<'a>],
    breaches: Vec<Breach>,
}

pub(super) fn judge(history: &History) -> Vec<Breach> {
    let passes = history.passes();
    let mut judge = Judge { history, passes: &passes, breaches: Vec::new() };
    for pass in &passes {
        for process in &pass.processes {
            judge.check_repetition(pass, process);
            judge.check_disabled(pass, process);
            if pass.has_known_shape {
                judge.check_parent(pass, process);
                judge.check_interleaving(pass, process);
                judge.check_clean_ups(pass, process);
                judge.check_turn(pass, process);
                judge.check_rollback(pass, process);
                judge.check_lock(pass, process);
                judge.check_paused(pass, process);
                judge.check_next_steps(pass, process);
            }
        }
    }
    for job in history.definitions.keys() {
        judge.check_due_times(job);
    }
    judge.breaches
}

impl<'a> Judge<'a> {
    fn object(&mut self, law: Law, evidence: String) {
        self.breaches.push(Breach { law, evidence });
    }

    /// The passes of the same chain, with `pass` itself.
    fn passes_beside(&self, pass: &Pass<'a>) -> impl Iterator<Item = &'a Pass<'a>> + use<'a> {
        let first = pass.first;
        self.passes.iter().filter(move |it| it.first == first && it.has_known_shape)
    }

    // ---- law 1 ----

    fn check_repetition(&mut self, pass: &Pass<'a>, process: &Process) {
        let mut earlier = pass.cell_of(process);
        earlier.retain(|it| it.from_ms < process.from_ms);
        let retries = self.history.retries_during(&process.job, pass.due_ms(), process.from_ms);
        let failures = || {
            let ended = earlier.iter().filter(|it| it.until_ms <= process.from_ms);
            ended.filter(|it| !it.has_succeeded() && it.attempt <= retries)
        };
        let is_allowed = if process.attempt > 1 {
            failures().any(|it| it.group == process.group && it.attempt < process.attempt)
                && !earlier
                    .iter()
                    .any(|it| it.group == process.group && it.attempt == process.attempt)
        } else {
            let reruns = pass.orders(OrderKind::Rerun);
            let reruns = reruns.filter(|it| it.at_ms < process.from_ms + SLACK_MS).count();
            // A catch-up stands in for a retry that could not start.
            let mut catch_ups = failures().filter(|it| !pass.is_retried(it)).count();
            if reruns == 0 {
                catch_ups += repeated_clean_ups(pass, process);
            }
            earlier.iter().filter(|it| it.attempt == 1).count() <= reruns + catch_ups
        };
        if !is_allowed {
            self.object(Law::StartsOnce, process.to_string());
        }
    }

    fn check_parent(&mut self, pass: &Pass<'a>, process: &Process) {
        let history = self.history;
        let Some(parent) = pass.parent_of(&process.job) else { return };
        if process.attempt > 1 || pass.is_requested(process) {
            return;
        }
        // The hosts on which a step above counts, and its last attempts there so far.
        let hosts = |job: &str| {
            if pass.follows(&process.job, job) {
                vec![&*process.node]
            } else {
                history.hosts_of(job)
            }
        };
        let ends = |job: &str| {
            let mut ends = Vec::from_iter(pass.of_job(job));
            ends.retain(|it| hosts(job).contains(&&*it.node) && it.until_ms <= process.from_ms);
            ends.retain(|it| !pass.is_retried(it));
            ends
        };
        let above = pass.above(&process.job);
        let ends_above = Vec::from_iter(above.iter().flat_map(|job| ends(job)));
        let is_away = |host: &&str| history.is_away(host, pass.due_ms(), process.from_ms);
        // A step that is killed or lost need not have had a process.
        let may_have_failed = ends_above.iter().any(|it| !it.has_succeeded() && !it.is_idle())
            || pass.orders(OrderKind::Kill).any(|it| above.contains(&&*it.job))
            || hosts(pass.first).iter().any(is_away);
        let is_fitting = match pass.word(&process.job, "parent_on") {
            "failure" => may_have_failed,
            "always" => {
                // A later rerun is another attempt, in which the parent may have work.
                let reruns = pass.orders(OrderKind::Rerun).map(|it| it.at_ms - SLACK_MS);
                let next_ms = reruns.filter(|at_ms| *at_ms > process.from_ms).min();
                let has_begun = pass.of_job(parent).any(|it| {
                    hosts(parent).contains(&&*it.node) && next_ms.is_none_or(|ms| it.from_ms < ms)
                });
                may_have_failed
                    || !ends(parent).is_empty()
                    || ends_above.iter().any(|it| !has_begun || it.is_idle())
            }
            _ => {
                // A rollback has nothing to do on a host where its parent has succeeded.
                let spares_rollback = |job: &str| {
                    above.iter().any(|step| {
                        pass.word(step, "parent_on") == "failure"
                            && pass.parent_of(step) == Some(job)
                    })
                };
                let is_last = |it: &Process| it.job == parent || spares_rollback(&it.job);
                let is_done_on = |host: &&str| {
                    let mut there = ends_above.iter().filter(|it| it.node == *host);
                    there.any(|it| is_last(it) && it.has_succeeded() || it.is_idle())
                        || history.is_drained(host, pass.due_ms(), process.from_ms)
                };
                ends(parent).iter().any(|it| it.has_succeeded())
                    && (!history.is_per_host(parent) || hosts(parent).iter().all(is_done_on))
            }
        };
        if !is_fitting {
            let is_follower = pass.is_follower(&process.job);
            let law = if is_follower { Law::FollowsItsParent } else { Law::WaitsForAllHosts };
            self.object(law, process.to_string());
        }
    }

    // ---- law 2 ----

    /// No process of another pass may begin on the host while `process` runs, or waits to follow.
    fn check_interleaving(&mut self, pass: &Pass<'a>, process: &Process) {
        if !pass.is_in_lane(&process.job) || is_given_up(pass, process) {
            return;
        }
        let from_ms = pass.predecessor(process).map_or(process.from_ms, |it| it.until_ms);
        let clean_ups = pass.clean_ups_from(&process.job);
        let is_enabled = |job: &&str| !self.history.is_disabled(job, 0, process.until_ms);
        let has_clean_up = clean_ups.iter().any(is_enabled);
        for other in self.passes_beside(pass).filter(|other| other.due_s != pass.due_s) {
            let since_ms = pass.due_ms().min(other.due_ms());
            let definitions = self.history.keys_during(pass.first, since_ms, process.until_ms);
            let forbids = definitions.iter().all(|keys| word(keys, "concurrency") == "forbid");
            for intruder in other.on_host(&process.node) {
                if !other.is_in_lane(&intruder.job)
                    || !(from_ms..process.until_ms).contains(&intruder.from_ms)
                {
                    continue;
                }
                let is_first = process.job == pass.first && intruder.job == pass.first;
                let is_rerun = |it: &Process| it.trigger == "rerun";
                let law = if forbids && is_first {
                    Law::ForbidHoldsTheFirstJob
                } else if forbids {
                    Law::ForbidHoldsTheLane
                } else if is_rerun(process) && is_rerun(intruder) {
                    Law::RerunsTakeTurns
                } else if has_clean_up {
                    Law::CleanUpHoldsTheLane
                } else {
                    continue;
                };
                self.object(law, format!("{intruder} comes before the end of {process}"));
            }
        }
    }

    // ---- law 3 ----

    /// That a clean-up comes before the next pass is a part of law 2, and only one of law 1.
    fn check_clean_ups(&mut self, pass: &Pass<'a>, process: &Process) {
        let mut problems = self.history.problems.iter();
        let is_reported = problems.any(|(listed, _)| pass.jobs().any(|job| job == listed));
        if is_reported || pass.is_retried(process) {
            return;
        }
        for clean_up in pass.clean_ups_from(&process.job) {
            let has_run = pass
                .on_host(&process.node)
                .any(|it| it.job == clean_up && it.from_ms >= process.from_ms);
            let is_given_up = pass.orders(OrderKind::Kill).any(|it| it.job == clean_up)
                || pass.orders(OrderKind::Ack).any(|it| it.at_ms > process.from_ms);
            let is_owed =
                !self.history.is_disabled(clean_up, pass.due_ms(), pass.processes[0].from_ms);
            if is_owed && !has_run && !is_given_up {
                self.object(Law::CleanUpRunsOrIsReported, format!("no {clean_up} after {process}"));
            }
        }
    }

    // ---- law 4 ----

    fn check_turn(&mut self, pass: &Pass<'a>, turn: &Process) {
        let keys = self.history.keys_at(pass.first, turn.from_ms);
        let Some(rolling) = keys.get("rolling").and_then(Value::as_u64) else { return };
        if turn.job != pass.first || turn.attempt > 1 {
            return;
        }
        let at_ms = turn.from_ms;
        let mut in_first_job = 0;
        let mut in_lane = 0;
        let mut down = 0;
        for host in self.history.hosts.iter().filter(|host| **host != turn.node) {
            let mut busy = Vec::new();
            for other in self.passes_beside(pass) {
                for process in other.on_host(host).filter(|it| other.is_in_lane(&it.job)) {
                    let from_ms = other.predecessor(process).unwrap_or(process).from_ms;
                    if (from_ms..process.until_ms).contains(&at_ms) && !is_given_up(other, process)
                    {
                        busy.push(&process.job);
                    }
                }
            }
            let away = self.history.away.get(host);
            let is_down = away
                .is_some_and(|it| it.covers(at_ms - NOTICE_MS, at_ms + NOTICE_MS / 3))
                && !self.history.leaderless.meets(at_ms - NOTICE_MS, at_ms)
                && !self.history.is_drained(host, at_ms, at_ms + SLACK_MS);
            in_first_job += u64::from(busy.iter().any(|job| *job == pass.first));
            in_lane += u64::from(!busy.is_empty());
            down += u64::from(busy.is_empty() && is_down);
        }
        for (taken, law) in [
            (in_first_job, Law::RollCountsTheFirstJob),
            (in_lane, Law::RollCountsLanes),
            (in_lane + down, Law::RollCountsDownHosts),
        ] {
            if taken >= rolling {
                self.object(law, format!("{taken} places are taken at {turn}"));
                break;
            }
        }
        if !(turn.trigger == "rerun" && pass.is_requested(turn)) {
            self.check_stop(pass, turn);
        }
    }

    fn check_stop(&mut self, pass: &Pass<'a>, turn: &Process) {
        let history = self.history;
        for other in self.passes_beside(pass) {
            for failed in other.processes.iter().filter(|it| other.is_in_lane(&it.job)) {
                let recorded_ms = failed.until_ms + SLACK_MS;
                let retries = history.retries_during(&failed.job, other.due_ms(), recorded_ms);
                let is_final = match failed.end {
                    Some(ProcessEnd::Failed) => failed.attempt > retries,
                    end => end == Some(ProcessEnd::Killed),
                };
                let is_resumed = history.orders.iter().any(|order| {
                    matches!(order.kind, OrderKind::Rerun | OrderKind::Ack)
                        && history.first_of(&order.job) == pass.first
                        && (failed.until_ms..turn.from_ms + SLACK_MS).contains(&order.at_ms)
                });
                if is_final
                    && recorded_ms < turn.from_ms
                    && !history.is_shaky(&failed.node, failed.until_ms, recorded_ms)
                    && !is_resumed
                {
                    let is_own = other.due_s == pass.due_s && failed.job == pass.first;
                    let law = if is_own { Law::RollStops } else { Law::RollStaysStopped };
                    self.object(law, format!("{turn} follows {failed}"));
                }
            }
        }
    }

    // ---- law 5 ----

    fn check_rollback(&mut self, pass: &Pass<'a>, rollback: &Process) {
        if pass.word(&rollback.job, "parent_on") != "failure" {
            return;
        }
        for next in pass.on_host(&rollback.node) {
            let is_next_step = pass.parent_of(&next.job) == pass.parent_of(&rollback.job)
                && matches!(pass.word(&next.job, "parent_on"), "" | "success")
                && pass.is_follower(&next.job) == pass.is_follower(&rollback.job);
            let later_ms = next.from_ms.max(rollback.from_ms) + SLACK_MS;
            if is_next_step && pass.orders(OrderKind::Rerun).all(|it| it.at_ms > later_ms) {
                self.object(Law::RollbackOrNextStep, format!("{rollback} and {next}"));
            }
        }
    }

    // ---- law 6 ----

    fn check_lock(&mut self, pass: &Pass<'a>, process: &Process) {
        let history = self.history;
        let lock = pass.word(&process.job, "lock");
        let Some(before) = pass.predecessor(process) else { return };
        let (from_ms, until_ms) = (before.until_ms, process.from_ms);
        let is_consecutive = pass.parent_of(&process.job) == Some(&before.job)
            && pass.is_follower(&process.job)
            && pass.word(&before.job, "lock") == lock;
        let is_held_up = history.is_shaky(&process.node, from_ms, until_ms)
            || history.paused.meets(from_ms - SLACK_MS, until_ms)
            || history.is_drained(&process.node, from_ms, until_ms)
            || history.is_disabled(&process.job, from_ms, until_ms)
            || history.definitions[&process.job].iter().any(|it| it.1.contains_key("concurrency"));
        // Of two steps below one parent, only one can take the lock over.
        let is_rival =
            |job: &&str| pass.parent_of(job) == Some(&before.job) && pass.word(job, "lock") == lock;
        if lock.is_empty()
            || !is_consecutive
            || is_held_up
            || pass.jobs().filter(is_rival).count() > 1
        {
            return;
        }
        for stranger in &history.processes {
            if (from_ms..until_ms).contains(&stranger.from_ms)
                && word(history.keys_at(&stranger.job, stranger.from_ms), "lock") == lock
            {
                self.object(Law::LockIsHandedOver, format!("{stranger} comes before {process}"));
            }
        }
    }

    // ---- law 7 ----

    fn check_disabled(&mut self, pass: &Pass<'a>, process: &Process) {
        let (from_ms, until_ms) = (process.from_ms - SLACK_MS, process.from_ms + SLACK_MS);
        let disabled = self.history.disabled.get(&process.job);
        if disabled.is_some_and(|it| it.covers(from_ms, until_ms)) && !pass.is_requested(process) {
            self.object(Law::DisabledRests, process.to_string());
        }
    }

    fn check_paused(&mut self, pass: &Pass<'a>, process: &Process) {
        let owes_clean_up = pass.on_host(&process.node).any(|earlier| {
            earlier.from_ms < process.from_ms && !pass.clean_ups_from(&earlier.job).is_empty()
        });
        if self.history.paused.covers(process.from_ms - SLACK_MS, process.from_ms + SLACK_MS)
            && !pass.is_requested(process)
            && !owes_clean_up
        {
            self.object(Law::PausedRests, process.to_string());
        }
    }

    // ---- law 9 ----

    fn check_due_times(&mut self, job: &str) {
        let history = self.history;
        if !self.keeps_all(job) {
            return;
        }
        for due_s in history.definitions[job][0].0 / 1_000 + 1..=history.stopped_ms / 1_000 {
            let schedule = word(history.keys_at(job, 1_000 * due_s), "schedule");
            if !is_due(schedule, due_s) {
                continue;
            }
            for host in history.hosts_of(job) {
                // A due time leaves out a host that is drained when it is decided.
                let needs_own = history.is_per_host(job)
                    && !history.is_drained(host, 1_000 * due_s, history.stopped_ms);
                let is_there = |node: &str| !needs_own || node == host || node.is_empty();
                let mut processes = history.processes.iter().filter(|it| it.job == job);
                let mut records = history.records.iter().filter(|it| it.job == job);
                if !processes.any(|it| it.due_s == due_s && is_there(&it.node))
                    && !records
                        .any(|it| (it.first_s..=it.last_s).contains(&due_s) && is_there(&it.node))
                {
                    self.object(Law::DueTimeIsRecorded, format!("{job} on {host} for {due_s}"));
                }
            }
        }
    }

    /// A step is due when its parent has succeeded on the hosts that it waits for.
    fn check_next_steps(&mut self, pass: &Pass<'a>, process: &Process) {
        let history = self.history;
        if !process.has_succeeded() {
            return;
        }
        let is_done_on =
            |host: &&str| pass.on_host(host).any(|it| it.job == process.job && it.has_succeeded());
        let is_done_everywhere = !history.is_per_host(&process.job)
            || history.hosts_of(&process.job).iter().all(is_done_on);
        for step in pass.jobs().filter(|job| pass.parent_of(job) == Some(&process.job)) {
            let is_follower = pass.is_follower(step);
            let is_due =
                pass.word(step, "parent_on") != "failure" && (is_follower || is_done_everywhere);
            let is_there = |node: &str| !is_follower || node == process.node || node.is_empty();
            let has_record = history.records.iter().any(|record| {
                // A range of several due times names only one of the parent.
                let is_in_range = (record.parent_s.is_none() || record.first_s < record.last_s)
                    && record.last_s >= pass.due_s;
                record.job == step
                    && is_there(&record.node)
                    && (record.parent_s == Some(pass.due_s) || is_in_range)
            });
            let has_process = pass.of_job(step).any(|it| is_there(&it.node));
            if is_due && self.keeps_all(step) && !has_process && !has_record {
                self.object(Law::StepIsRecorded, format!("no {step} after {process}"));
            }
        }
    }

    /// No history is long enough for the default of `keep`.
    fn keeps_all(&self, job: &str) -> bool {
        self.history.definitions[job].iter().all(|(_, keys)| !keys.contains_key("keep"))
    }
}

/// A catch-up is a further attempt. So a clean-up or rollback below it runs again, and so do the
/// steps below that. Returns how often this may have happened to the job of `process`.
fn repeated_clean_ups(pass: &Pass<'_>, process: &Process) -> usize {
    let mut upwards = [&*process.job].into_iter().chain(pass.above(&process.job));
    let is_clean_up = |job: &&str| matches!(pass.word(job, "parent_on"), "always" | "failure");
    let Some(clean_up) = upwards.find(is_clean_up) else { return 0 };
    let is_catch_up = |it: &&Process| it.trigger == "rerun" && it.from_ms < process.from_ms;
    let catch_ups = |job| pass.of_job(job).filter(is_catch_up).count();
    // A clean-up on the same host waits for a missed step, so only a barrier has run before it.
    let mut above = pass.above(clean_up);
    above.retain(|job| *job == pass.first || !pass.follows(clean_up, job));
    above.into_iter().map(catch_ups).max().unwrap_or(0)
}

/// Whether the operator has told the cluster not to wait for a process that it cannot reach.
fn is_given_up(pass: &Pass<'_>, process: &Process) -> bool {
    pass.orders(OrderKind::Kill).any(|order| {
        order.node == process.node && pass.history.is_away(&order.node, order.at_ms, order.at_ms)
    })
}

/// Reads the seconds of a schedule such as `5/10 * * * * *`. No other schedule has known times.
fn is_due(schedule: &str, second: i64) -> bool {
    let field = schedule.split(' ').next().unwrap_or_default();
    let Some((first, step)) = field.split_once('/') else { return false };
    let first = if first == "*" { 0 } else { first.parse().expect("a second") };
    second % step.parse::<i64>().expect("a step") == first
}
