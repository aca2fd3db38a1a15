//! Compares each view with the histories, while no run is open and nothing fails.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bellwether_http::Method;
use serde_json::{Value, json};

use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::history::{DueTime, History, Run};
use super::jobs::{CHILD, JOBS, Job, SHORT, STEADY, WARN_AFTER_MS, env};
use super::trial::{NODES, SERVERS, SKEW_MS, Trial, items, number};
use super::trial::{ms_of, second_of, states_of, text, time_of};

const DONE_IS_NOT_OFFERED: &str = "no plan has a due time whose work has succeeded";
pub(crate) const MISSED_IS_TRUE: &str = "a job is missed or lost until a success has followed";
pub(crate) const OUTCOME_IS_TRUE: &str = "each due time has the outcome of its last attempts";
const NEWEST_IS_FIRST: &str = "the newest due time comes first";
const WHY_IS_TRUE: &str = "why gives the outcome of the due time";
const FAILING_IS_TRUE: &str = "a job is failing if its newest due time that started has failed";
const COUNTS_ARE_TRUE: &str = "the counts of a job are those of its last attempts";
const VIEWS_AGREE: &str = "all views show the same outcomes and states";
const METRICS_ARE_TRUE: &str = "the metrics count the runs that have ended under this leader";
const PRESENT_IS_TRUE: &str = "the state of a job says what it does now";

/// The states that are problems, worst first.
const PROBLEMS: [&str; 7] = ["blocked", "unknown", "failing", "lost", "missed", "late", "long"];
const JOB_FIELDS: &str = "name,state,states,last_outcome,recent,failures_in_a_row,success_count,\
                          error_count";

impl Trial {
    /// The leader answers the reads, so each server leads in turn.
    pub(super) fn compare_on_each_server(&mut self) {
        self.compare_on_leader();
        let first = self.world.leader().expect("there is a leader");
        for next in (1..SERVERS).map(|step| (first + step) % SERVERS) {
            self.world.fault(Fault::Transfer(next));
            self.world.run_to("the next leader", |world| world.leader() == Some(next));
            self.world.pass(3 * SECOND);
            self.compare_on_leader();
        }
    }

    pub(super) fn compare_on_leader(&mut self) -> Vec<History> {
        self.note_leadership();
        let at = self.rng.below(SERVERS as u64) as usize;
        let histories: Vec<History> = JOBS.into_iter().map(|job| self.history(at, job)).collect();
        let read = self.now();
        let shown = self.get(at, &format!("/v1/jobs?fields={JOB_FIELDS}"));
        for history in &histories {
            let job = history.job;
            let asked = self.now();
            let plan = self.get(at, &format!("{}/rerun", job.path()));
            self.note_plan(job, &plan, asked);
            if job.name != SHORT {
                let object = items(&shown).iter().find(|it| it["name"] == job.name);
                let object = object.expect("each job is listed");
                self.compare_outcomes(at, history, object);
                self.compare_why(at, history);
                self.compare_job(history, object);
            }
        }
        self.compare_lists(at, &histories, items(&shown), read);
        self.compare_metrics(&histories, items(&shown));
        histories
    }

    fn compare_outcomes(&mut self, at: usize, history: &History, object: &Value) {
        let name = history.job.name;
        let list = self.get(at, &format!("{}/outcomes?_end=1000", history.job.path()));
        let mut rest: Vec<&Value> = items(&list).iter().collect();
        for due in &history.due_times {
            let is_it = |item: &&Value| {
                let group = text(item, "execution_id").split('-').next().unwrap_or_default();
                group.parse().is_ok_and(|group| due.groups.contains(&group))
            };
            let item = rest.iter().position(is_it).map(|at| rest.remove(at));
            let holds = item.is_some_and(|item| is_outcome_of(item, due));
            self.check(OUTCOME_IS_TRUE, holds, || format!("{name}: {} for {due:?}", json!(item)));
            self.count_due_time(due);
        }
        let mut counts = BTreeMap::from([("missed", 0), ("skipped", 0)]);
        for item in &rest {
            *counts.entry(text(item, "outcome")).or_default() += number(item, "count");
        }
        let wanted = ["missed", "skipped"].map(|state| (state, history.in_ranges(state)));
        let case = || format!("{name}: {} for {:?}", json!(rest), history.ranges);
        self.check(OUTCOME_IS_TRUE, counts == BTreeMap::from(wanted), case);
        // A range may lie around other due times, so it has no exact place.
        let with_runs = items(&list).iter().filter(|item| item["skipped_from"].is_null());
        let seconds: Vec<i64> = with_runs.map(|it| second_of(text(it, "scheduled_for"))).collect();
        let case = || format!("{name} has the order {seconds:?}");
        self.check(NEWEST_IS_FIRST, seconds.iter().rev().is_sorted(), case);
        let newest = items(&list).first().unwrap_or(&Value::Null);
        let case = || format!("{name}: last_outcome in {object}, and {newest}");
        self.check(VIEWS_AGREE, object["last_outcome"] == *newest, case);
        let letters: Vec<char> =
            items(&list).iter().flat_map(|item| letters(history, item)).take(10).collect();
        let recent: String = letters.iter().rev().collect();
        let case = || format!("{name}: recent is {}, not {recent}", object["recent"]);
        self.check(VIEWS_AGREE, object["recent"] == recent, case);
    }

    fn count_due_time(&mut self, due: &DueTime) {
        let outcomes = due.outcomes();
        let has_succeeded = outcomes.contains("succeeded");
        let parts = || due.parts.values();
        self.count("due times", true);
        self.count("successes of a retry", has_succeeded && parts().any(|it| it.attempt > 1));
        self.count("successes of a rerun", has_succeeded && due.groups.len() > 1);
        self.count("misses that were made up", has_succeeded && due.is_made_up);
        self.count("partial successes", !has_succeeded && parts().any(|it| it.is("succeeded")));
        self.count("failed due times", outcomes.contains("failed"));
        self.count("lost due times", outcomes.contains("lost"));
        self.count("killed due times", outcomes.contains("killed"));
    }

    /// Asks about all due times with a retry or a rerun, and about some others.
    fn compare_why(&mut self, at: usize, history: &History) {
        for due in &history.due_times {
            let is_plain = due.groups.len() == 1
                && !due.is_made_up
                && due.parts.values().all(|part| part.attempt == 1);
            let is_alone = history.due_times.iter().filter(|it| it.second == due.second).count()
                == 1
                && !(due.is_manual && history.ranges.iter().any(|it| it.covers(due.second)));
            // The question about a full minute is one about all its seconds.
            let is_exact = due.second % 60 != 0 || !due.is_manual && history.job.name != CHILD;
            if !is_alone || !is_exact || is_plain && !self.rng.chance(1, 4) {
                continue;
            }
            let path = format!("{}/why?at={}", history.job.path(), time_of(due.second));
            let why = self.get(at, &path);
            let outcomes = due.outcomes();
            let says_success = text(&why, "text").contains("succeeded");
            let holds = why["outcome"].is_object()
                && is_outcome_of(&why["outcome"], due)
                && (says_success || !outcomes.contains("succeeded"));
            self.count("explanations", true);
            self.check(WHY_IS_TRUE, holds, || format!("{why} for {due:?}"));
        }
    }

    fn compare_job(&mut self, history: &History, object: &Value) {
        let states = states_of(object);
        let failures = history.failures_in_a_row();
        let case = || format!("{object} after {failures:?} failures");
        self.count("failing jobs", *failures.start() > 0);
        self.count("failures after a newer success", history.has_failure_after_newer_success());
        self.check(FAILING_IS_TRUE, failures.contains(&number(object, "failures_in_a_row")), case);
        let parts = || history.fires.iter().flat_map(|fire| fire.parts.values());
        let successes = parts().filter(|part| part.is("succeeded")).count();
        let errors = parts().filter(|part| part.has_failed() || part.was_lost).count();
        let holds = object["success_count"] == successes && object["error_count"] == errors;
        self.check(COUNTS_ARE_TRUE, holds, || format!("{object}: {successes} and {errors}"));
        for (word, rule, counted) in [
            ("failing", FAILING_IS_TRUE, "jobs with a failed run"),
            ("missed", MISSED_IS_TRUE, "missed jobs"),
            ("lost", MISSED_IS_TRUE, "jobs with a lost run"),
        ] {
            let is_shown = states.contains(&word);
            let holds = if is_shown { history.may_be(word) } else { !history.must_be(word) };
            self.count(counted, is_shown);
            self.check(rule, holds, || format!("{word} in {object} with {:?}", history.ranges));
        }
        let lasts = |it: &&str| ["failing", "lost", "missed", "late"].contains(it);
        let is_idle =
            states.iter().all(|it| lasts(it) || *it == "stopped" && history.job.name == CHILD);
        let is_first = object["state"] == *states.first().unwrap_or(&"idle");
        self.check(PRESENT_IS_TRUE, is_idle && is_first, || object.to_string());
    }

    /// Compares the lists of jobs with the objects of the jobs, which were `read` earlier.
    fn compare_lists(&mut self, at: usize, histories: &[History], jobs: &[Value], read: i64) {
        let with =
            |word: &str| names(jobs.iter().filter(|job| states_of(job).contains(&word)), "name");
        for (query, word) in
            [("state=failing", "failing"), ("state=missed", "missed"), ("state=running", "running")]
        {
            let list = self.get(at, &format!("/v1/jobs?fields=name&{query}"));
            let holds = names(items(&list).iter(), "name") == with(word);
            self.check(VIEWS_AGREE, holds, || {
                format!("{query} gives {list}, not {:?}", with(word))
            });
        }
        let attention = self.get(at, "/v1/attention");
        let failing = || items(&attention).iter().filter(|it| !it["failing_since"].is_null());
        let is_counted = |item: &Value| {
            let job = jobs.iter().find(|job| job["name"] == item["job_name"]).expect("a job");
            item["failures_in_a_row"] == job["failures_in_a_row"] || job["name"] == SHORT
        };
        // Here, a lost run counts as a failure unless a newer due time has overtaken it.
        let listed = names(failing(), "job_name");
        let by_status = self.get(at, "/v1/jobs?fields=name&status=failing");
        let holds = with("failing").is_subset(&listed)
            && listed.is_subset(&(&with("failing") | &with("lost")))
            && names(items(&by_status).iter(), "name") == listed
            && failing().all(is_counted);
        self.check(VIEWS_AGREE, holds, || format!("attention is {attention} for {}", json!(jobs)));
        let summary = self.get(at, "/v1/summary");
        let wanted = problems(jobs, "name");
        let holds = problems(items(&summary["problems"]), "job_name") == wanted
            && summary["problem_jobs"] == wanted.len()
            && summary["open_runs"] == 0;
        let late = items(&summary["attention"]).iter().filter_map(|it| it["late_since"].as_str());
        let has_changed = late.map(ms_of).any(|since| since + 1_000 + SKEW_MS >= read);
        let holds = holds || has_changed;
        self.check(VIEWS_AGREE, holds, || format!("the summary is {summary} for {wanted:?}"));
        let mut unstarted = names(items(&summary["unstarted"]).iter(), "job_name");
        unstarted.remove(SHORT);
        let case = || format!("the summary has {} for {wanted:?}", summary["unstarted"]);
        let lacking = histories.iter().filter(|it| it.has_part("missed") || it.has_part("lost"));
        let lacking = lacking.map(|history| history.job.name).collect();
        self.check(MISSED_IS_TRUE, unstarted.is_subset(&lacking), case);
    }

    fn compare_metrics(&mut self, histories: &[History], jobs: &[Value]) {
        let leader = self.world.leader().expect("there is a leader");
        let metrics = self.try_text(leader, "/metrics").expect("the leader has metrics");
        let value = |series: &str| {
            let line = metrics.lines().find_map(|line| line.strip_prefix(series))?;
            line.trim().parse::<u64>().ok()
        };
        let (_, after, by) = self.leadership;
        let runs = histories.iter().flat_map(|history| &history.runs);
        // A run ends once. A success that is reported after it was given up is no second end.
        let ends = runs.map(|run| (&*run.id, if run.was_lost { "lost" } else { &*run.state }));
        let states: BTreeMap<&str, &str> = ends.collect();
        for outcome in ["succeeded", "failed", "timed_out", "killed"] {
            let mut least = 0;
            let mut most = 0;
            for witness in self.witnesses() {
                let may_be_new = self.known_by.get(&witness.id).is_none_or(|at| *at >= after);
                let is_new = witness.started.0 > by + SKEW_MS;
                // A run that the history has dropped may have been lost.
                let state = states.get(&*witness.id);
                let may_be_so = witness.has_succeeded() == (outcome == "succeeded");
                least += u64::from(is_new && state == Some(&outcome));
                most += u64::from(may_be_new && state.map_or(may_be_so, |it| *it == outcome));
            }
            let shown = value(&format!("bellwether_runs_total{{outcome=\"{outcome}\"}}"));
            *self.seen.entry("runs in the metrics").or_default() += least;
            let holds = shown.is_some_and(|shown| (least..=most).contains(&shown));
            self.check(METRICS_ARE_TRUE, holds, || {
                format!("{shown:?} {outcome}, not {least}..={most}")
            });
        }
        for job in jobs {
            let name = text(job, "name");
            let shown = value(&format!("bellwether_job_failures_in_a_row{{job_name=\"{name}\"}}"));
            let holds = job["failures_in_a_row"] == json!(shown);
            self.check(VIEWS_AGREE, holds, || format!("the metrics have {shown:?} for {job}"));
        }
    }

    /// Lets the oldest due time in each plan fail again, after newer ones have succeeded.
    pub(super) fn fail_old_reruns(&mut self) {
        for job in JOBS.into_iter().filter(|job| job.name != STEADY) {
            self.edition += 1;
            let broken = json!({ "env": env(self.edition, 100, (0, 100)) });
            self.change(Method::Patch, &job.path(), &broken.to_string());
            let asked = self.now();
            let plan = self.get(0, &format!("{}/rerun", job.path()));
            if let Some(&oldest) = self.note_plan(job, &plan, asked).first() {
                let path = format!("{}/rerun?at={}", job.path(), time_of(oldest));
                self.change(Method::Post, &path, "");
            }
        }
        self.wait_until_idle();
        self.compare_on_leader();
    }

    /// Repairs each job, and reruns what its plan has.
    pub(super) fn make_up(&mut self) {
        for job in JOBS {
            self.edition += 1;
            let repair = json!({ "env": env(self.edition, 0, (0, 100)) });
            self.change(Method::Patch, &job.path(), &repair.to_string());
        }
        for job in JOBS.into_iter().filter(|job| job.name != SHORT) {
            let asked = self.now();
            let plan = self.get(0, &format!("{}/rerun", job.path()));
            for second in self.note_plan(job, &plan, asked) {
                let path = format!("{}/rerun?at={}", job.path(), time_of(second));
                self.change(Method::Post, &path, "");
            }
            self.wait_until_idle();
        }
        self.compare_on_leader();
    }

    /// The states must not only be true, but also be shown when they apply.
    pub(super) fn show_a_long_run(&mut self) {
        let job = Job::named(STEADY);
        let lasts_ms = 2 * WARN_AFTER_MS as u64;
        self.edition += 1;
        let slow = json!({ "env": env(self.edition, 0, (lasts_ms, lasts_ms)) });
        self.change(Method::Patch, &job.path(), &slow.to_string());
        self.change(Method::Post, &format!("{}/run", job.path()), "");
        for (seconds, word) in [(1, "running"), (5, "long")] {
            self.world.pass(seconds * SECOND);
            self.check_shown(job, word);
        }
        self.wait_until_idle();
        for (path, end) in [
            (format!("{}/disable", job.path()), format!("{}/enable", job.path())),
            ("/v1/pause".to_owned(), "/v1/unpause".to_owned()),
        ] {
            self.change(Method::Post, &path, "");
            self.check_shown(job, "suspended");
            self.change(Method::Post, &end, "");
        }
    }

    fn check_shown(&mut self, job: Job, word: &str) {
        let object = self.get(0, &format!("{}?fields=name,states", job.path()));
        let list = self.get(1, &format!("/v1/jobs?fields=name&state={word}"));
        let holds = states_of(&object).contains(&word)
            && names(items(&list).iter(), "name").contains(job.name);
        self.check(PRESENT_IS_TRUE, holds, || format!("{word} is not in {object} or {list}"));
    }

    /// Checks all plans of the simulation against the processes that had ended before.
    pub(super) fn check_plans(&mut self, histories: &[History]) {
        let runs = histories.iter().flat_map(|history| &history.runs);
        let lost: BTreeSet<&str> = runs.filter(|run| run.was_lost).map(|run| &*run.id).collect();
        for (name, due, asked) in std::mem::take(&mut self.offered) {
            let same = || {
                let own = self.witnesses().filter(|it| it.job == name);
                own.filter(|it| second_of(&it.scheduled_for) == due)
            };
            let is_manual = |group: Option<&str>| {
                same().any(|it| it.trigger == "manual" && it.id.split('-').next() == group)
            };
            let successes = same().filter(|it| it.has_succeeded() && !lost.contains(&*it.id));
            let successes = successes.filter(|it| it.started.0 + SKEW_MS < asked);
            let successes = successes.filter(|it| !is_manual(it.id.split('-').next()));
            let nodes: BTreeSet<String> = successes.map(|it| it.node.clone()).collect();
            let needed = if Job::named(name).is_per_node() { NODES } else { 1 };
            // Fires after a parent job may share a second.
            let holds = nodes.len() < needed || name == CHILD;
            self.count("offered due times", true);
            let case = || format!("{name} has succeeded for {} on {nodes:?}", time_of(due));
            self.check(DONE_IS_NOT_OFFERED, holds, case);
        }
    }
}

fn is_outcome_of(item: &Value, due: &DueTime) -> bool {
    let succeeded = due.parts.values().filter(|part| part.is("succeeded")).count();
    let outcome = text(item, "outcome");
    let is_named = |part: &&Run| item["execution_id"] == part.id;
    let named = due.parts.values().find(is_named);
    due.outcomes().contains(outcome)
        && second_of(text(item, "scheduled_for")) == due.second
        && item["count"] == 1
        && item["nodes"] == due.parts.len()
        && item["succeeded_nodes"] == succeeded
        && named.is_some_and(|part| {
            part.is(outcome) && item["node_name"] == part.node && item["attempt"] == part.attempt
        })
}

/// The letters in `recent` for an item of the outcomes: one for each node, the last attempts first.
/// Skipped runs have none.
fn letters(history: &History, item: &Value) -> Vec<char> {
    let is_it = |due: &&DueTime| due.parts.values().any(|it| item["execution_id"] == it.id);
    let mut words = vec![text(item, "outcome")];
    if let Some(due) = history.due_times.iter().find(is_it) {
        let mut parts: Vec<&Run> = due.parts.values().collect();
        parts.sort_by_key(|part| (Reverse(part.attempt), part.group));
        words = parts.iter().map(|part| part.state.as_str()).collect();
    }
    words.iter().filter(|word| **word != "skipped").filter_map(|word| word.chars().next()).collect()
}

fn names<'a>(list: impl Iterator<Item = &'a Value>, key: &str) -> BTreeSet<&'a str> {
    list.map(|item| text(item, key)).collect()
}

/// The problems of each job that has any. Being late is one only without another.
fn problems<'a>(list: &'a [Value], key: &str) -> BTreeMap<&'a str, Vec<&'a str>> {
    let of_job = |job: &'a Value| {
        let mut states = states_of(job);
        let is_stopped = states.contains(&"stopped");
        states.retain(|state| PROBLEMS.contains(state));
        if states.len() > 1 || is_stopped {
            states.retain(|state| *state != "late");
        }
        (text(job, key), states)
    };
    list.iter().map(of_job).filter(|(_, states)| !states.is_empty()).collect()
}
