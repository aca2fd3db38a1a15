//! Compares what `why`, `status`, `jobs` and `rerun` say after a soak with the witness files. Then
//! `rerun --since` must do the work that is missing, and no other.

use super::work::{self, Job, Outcome, PERIOD_S, Work, outcome, problems, second_of, time_of};
use crate::common::commands::row_of;
use crate::common::{Agent, DEADLINE, isolated, pass, program, wait_until};
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

/// The most due times that one `rerun --since` starts.
const RERUNS_MAX: usize = 100;
/// How long they may take.
const RERUNS_WITHIN: Duration = Duration::from_mins(5);
/// For how many due times of a job with the same tries `why` is asked.
const QUESTIONS_MAX: usize = 2;

pub(crate) struct Commands {
    jobs: Vec<Job>,
    repaired: PathBuf,
    /// The seconds in which each job had its schedule; empty while it still has.
    periods: Vec<RangeInclusive<i64>>,
}

/// Someone who uses each server in turn.
struct User<'a> {
    servers: &'a [Agent],
    turn: Cell<usize>,
}

impl Commands {
    pub(crate) fn begin(server: &Agent, home: &Path, nodes: usize) -> Self {
        let repaired = home.join("repaired");
        let jobs = work::jobs(home, &repaired, nodes);
        for job in &jobs {
            server.unix().post("/v1/jobs", &job.definition).expect(201);
        }
        Self { jobs, repaired, periods: Vec::new() }
    }

    /// Ends the schedules. The jobs stay enabled, because a disabled one does not count as failing.
    /// Returns when their last runs have ended.
    pub(crate) fn finish(&mut self, servers: &[Agent]) {
        let user = User { servers, turn: Cell::new(0) };
        // A failure that ends after the success of a later due time leaves the job failing. The
        // witnesses do not show when a run has ended for the leader, so the newest due time must
        // come after all the runs that a fault has delayed.
        user.wait_for_ends_until(&self.jobs, jiff::Timestamp::now().as_second());
        pass(Duration::from_secs(2 * PERIOD_S.unsigned_abs()));
        for job in &self.jobs {
            let shown = patch(&servers[0], job, &json!({"schedule": "@manually"}));
            let second = |key: &str| second_of(shown[key].as_str().expect("a time"));
            self.periods.push(second("created_at") + 1..=second("updated_at"));
        }
        user.wait_for_ends(&self.jobs);
    }

    /// Checks the commands before and after the reruns, and returns a summary. `status` names only
    /// a few jobs, so no other job may have a problem.
    pub(crate) fn check(&self, servers: &[Agent]) -> String {
        let user = User { servers, turn: Cell::new(0) };
        fs::write(&self.repaired, "").expect("a file can be written");
        for job in &self.jobs {
            patch(&servers[0], job, &json!({"tags": null, "start_deadline": "5m"}));
        }
        let before = self.work();
        self.compare(&user, &before);
        for (at, job) in self.jobs.iter().enumerate() {
            let lacking = lacking(&before[at]).len();
            let mut commands = 0;
            // The last command finds nothing. One that fails in a failover is repeated.
            wait_until(RERUNS_WITHIN, "all due times are rerun", || {
                let output = user.run(&["rerun", job.name, "--since", "1d"]);
                user.wait_for_ends(&self.jobs);
                commands += 1;
                (output.status.success() && commands > lacking.div_ceil(RERUNS_MAX)).then_some(())
            });
        }
        let after = self.work();
        for (job, (before, after)) in self.jobs.iter().zip(before.iter().zip(&after)) {
            check_made_up(job.name, before, after);
        }
        self.compare(&user, &after);
        let mut counts = BTreeMap::<Outcome, usize>::new();
        for parts in before.iter().flat_map(Work::values) {
            *counts.entry(outcome(parts)).or_default() += 1;
        }
        assert!(counts.contains_key(&Outcome::Failed) && counts.contains_key(&Outcome::Missed));
        format!("the commands agree on {counts:?}, and the reruns have done the rest")
    }

    fn work(&self) -> Vec<Work> {
        self.jobs.iter().zip(&self.periods).map(|(job, period)| job.work(period.clone())).collect()
    }

    fn compare(&self, user: &User<'_>, all: &[Work]) {
        let summary = user.json(&["status", "-o", "json"]);
        let status = user.read(&["status"]);
        let failing = user.read(&["jobs", "--failing", "-o", "name"]);
        for (job, work) in self.jobs.iter().zip(all) {
            let name = job.name;
            let wanted = problems(work);
            let listed = summary["problems"].as_array().expect("a list").iter();
            let states = listed.filter(|it| it["job_name"] == name).map(|it| &it["states"]);
            let states = states.flat_map(|states| states.as_array().expect("a list"));
            let mut shown: BTreeSet<&str> = states.filter_map(|it| it["state"].as_str()).collect();
            // Whether a job with such a problem is also late depends on the length of the soak.
            if !lacking(work).is_empty() {
                shown.remove("late");
            }
            assert_eq!(shown, wanted, "{name} in {summary}: {work:?}");
            let has_line = row_of(&status, name).is_some();
            let may_be_late = wanted.is_empty() && !lacking(work).is_empty();
            assert!(has_line != wanted.is_empty() || may_be_late, "{name}, {wanted:?}: {status}");
            let is_listed = failing.lines().any(|line| line == name);
            assert_eq!(is_listed, wanted.contains("failing"), "{name} in {failing}: {work:?}");
            user.compare_why(name, work);
            user.compare_plan(name, work);
        }
    }
}

impl User<'_> {
    fn run(&self, line: &[&str]) -> Output {
        let server = &self.servers[self.turn.replace(self.turn.get() + 1) % self.servers.len()];
        let mut command = isolated(program());
        command.args(line).stdin(Stdio::null()).env("TZ", "UTC");
        command.env("BELLWETHER_ADDR", server.data_dir().join("api.sock"));
        command.output().expect("the program can be started")
    }

    /// The output of a command that changes nothing. It is repeated if there was no leader.
    fn read(&self, line: &[&str]) -> String {
        let (text, wide) = self.read_plan(line);
        assert_eq!(wide, 0, "{line:?}");
        text
    }

    /// The same, and for how many starts a dry run has said that they are on several nodes.
    fn read_plan(&self, line: &[&str]) -> (String, usize) {
        wait_until(DEADLINE, &format!("{line:?} succeeds without a warning"), || {
            let output = self.run(line);
            let said = String::from_utf8_lossy(&output.stderr);
            let is_cut = said.contains("were left out");
            let wide = said.lines().filter(|line| line.contains(": it runs on ")).count();
            let is_whole = output.status.success() && wide == said.lines().count();
            (is_whole || is_cut)
                .then(|| (String::from_utf8_lossy(&output.stdout).into_owned(), wide))
        })
    }

    fn json(&self, line: &[&str]) -> Value {
        serde_json::from_str(&self.read(line)).expect("JSON")
    }

    /// Unlike the list of open runs, this also waits for a retry that is not yet decided.
    fn wait_for_ends(&self, jobs: &[Job]) {
        self.wait_for_ends_until(jobs, i64::MAX);
    }

    /// The same for the due times up to the second `last`.
    fn wait_for_ends_until(&self, jobs: &[Job], last: i64) {
        let is_awaited = |due: &Value| {
            let second = second_of(due["scheduled_for"].as_str().expect("a time"));
            due["outcome"] == "open" && second <= last
        };
        for job in jobs {
            let path = format!("/v1/jobs/{}/outcomes?consistent&_end=1000", job.name);
            wait_until(RERUNS_WITHIN, "each due time has ended", || {
                let reply = self.servers[0].unix().try_request("GET", &path, &[], None).ok()?;
                if reply.status != 200 {
                    return None;
                }
                let outcomes = reply.json();
                (!outcomes.as_array().expect("a list").iter().any(is_awaited)).then_some(())
            });
        }
    }

    fn compare_why(&self, name: &str, work: &Work) {
        let mut asked = BTreeMap::<String, usize>::new();
        for (due, parts) in work {
            let count = asked.entry(format!("{parts:?}")).or_default();
            *count += 1;
            if *count > QUESTIONS_MAX {
                continue;
            }
            let wanted = outcome(parts);
            let time = time_of(*due);
            let why = self.json(&["why", name, &time, "-o", "json"]);
            assert_eq!(
                why["outcome"]["outcome"],
                wanted.word(),
                "{name} at {time}, {parts:?}: {why}"
            );
            if *count == 1 && wanted != Outcome::Missed {
                let text = self.read(&["why", name, &time]);
                assert!(text.contains(wanted.word()), "{name} at {time}, {parts:?}: {text}");
            }
        }
    }

    fn compare_plan(&self, name: &str, work: &Work) {
        let (plan, wide) = self.read_plan(&["rerun", name, "--since", "1d", "--dry-run"]);
        let is_in_plan = |due: &i64| plan.contains(&time_of(*due)["2026-06-01T".len()..][..8]);
        let shown: Vec<i64> = work.keys().copied().filter(is_in_plan).collect();
        let mut wanted = lacking(work);
        wanted.truncate(RERUNS_MAX);
        assert_eq!(shown, wanted, "{name}, {work:?}: {plan}");
        let is_wide = |due: &&i64| work[*due].values().filter(|it| it.successes == 0).count() > 1;
        assert_eq!(wide, wanted.iter().filter(is_wide).count(), "{name}, {work:?}: {plan}");
        assert_eq!(plan.lines().count(), wanted.len().max(1), "{name}, {work:?}: {plan}");
    }
}

/// The due times that lack a success.
fn lacking(work: &Work) -> Vec<i64> {
    let lacking = work.iter().filter(|(_, parts)| outcome(parts) != Outcome::Succeeded);
    lacking.map(|(due, _)| *due).collect()
}

/// Checks that each part has succeeded once, and that none was touched after its success.
fn check_made_up(name: &str, before: &Work, after: &Work) {
    for (due, parts) in after {
        for (part, tries) in parts {
            let earlier = before[due][part];
            let is_right = tries.successes == 1 && (earlier.successes == 0 || earlier == *tries);
            assert!(
                is_right,
                "{name} for {} on {part}: {earlier:?}, then {tries:?}",
                time_of(*due)
            );
        }
    }
}

fn patch(server: &Agent, job: &Job, keys: &Value) -> Value {
    let path = format!("/v1/jobs/{}", job.name);
    wait_until(DEADLINE, "a job is changed", || {
        let reply = server.unix().patch(&path, keys);
        (reply.status < 300).then(|| reply.json())
    })
}
