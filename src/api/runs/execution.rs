//! The execution object of the API: one run, or one range of skipped due times.

use std::borrow::Cow;
use std::time::Duration;

use serde_json::{Value, json};

use super::reason::start_errno;
use crate::ident::Index;
use crate::job::fields::value::ZERO_TIME;
use crate::json::object::{JsonValue, Maybe, json_object};
use crate::store::{Ending, FinalState, Skip};
use crate::time::Wall;

/// Largest number of skipped due times that is shown exactly.
const SKIPPED_MAX: u64 = 10_000;

/// All states of an execution in the API.
pub(in crate::api) const STATES: [&str; 12] = [
    "claimed",
    "queued",
    "starting",
    "running",
    "terminating",
    "succeeded",
    "failed",
    "killed",
    "timed_out",
    "lost",
    "skipped",
    "missed",
];

/// An execution in the API: one run, or one range of skipped due times.
#[derive(Clone, Copy)]
pub(in crate::api) struct ExecutionObject<'a> {
    pub(in crate::api) job_name: &'a str,
    /// Empty for skipped due times, which have no node.
    pub(in crate::api) node_name: &'a str,
    pub(in crate::api) group: Index,
    pub(in crate::api) attempt: u32,
    pub(in crate::api) state: &'a str,
    pub(in crate::api) trigger: &'a str,
    pub(in crate::api) scheduled_for: Wall,
    pub(in crate::api) started_at: Wall,
    pub(super) finished_at: Option<Wall>,
    pub(in crate::api) ending: Option<Ending>,
    /// How long a run of the job usually takes, if that is known.
    pub(in crate::api) usual: Option<Duration>,
    /// The end of the output, as far as it is shown.
    pub(in crate::api) output: &'a [u8],
    pub(in crate::api) reason: &'a str,
    pub(in crate::api) skipped: Option<&'a Skip>,
    /// When the process gets SIGKILL, if a user has killed the run.
    pub(super) kill_at: Option<Wall>,
    /// Whether the job was deleted while the run was open.
    pub(in crate::api) job_deleted: bool,
    /// Only for the list of open runs: whether the node is reachable, and when it last responded.
    pub(in crate::api) contact: Option<(bool, Wall)>,
}

impl ExecutionObject<'_> {
    fn id(&self) -> String {
        match self.skipped {
            Some(_) => format!("{}-skip", self.group),
            None => format!("{}-{}-{}", self.group, self.node_name, self.attempt),
        }
    }

    fn duration_ms(&self) -> Option<u64> {
        let duration = self.finished_at?.ms_since(self.started_at);
        Some(u64::try_from(duration).unwrap_or(0))
    }

    fn output_bytes(&self) -> u64 {
        self.ending.map_or(0, |ending| ending.output_bytes)
    }
}

json_object! {
    run: ExecutionObject<'_>;
    /// The journal index of the decision to run, the node, and the number of the attempt.
    id: String = run.id();
    /// The name of the job.
    job_name: &str = run.job_name;
    /// When the run started. If it never did, when that was decided.
    started_at: Wall = run.started_at;
    /// When the run ended; 0001-01-01T00:00:00Z while it is open.
    finished_at: EndTime = EndTime(run.finished_at);
    /// Whether the run succeeded.
    success: bool = run.state == FinalState::Succeeded.name();
    /// The last lines that the run has printed.
    output: Cow<'_, str> = String::from_utf8_lossy(run.output);
    /// The node that runs the job; empty if the run was skipped.
    node_name: &str = run.node_name;
    /// The number that all runs of one due time have.
    group: u64 = run.group.0;
    /// The number of the attempt, from 1.
    attempt: u32 = run.attempt;
    /// The state of the run.
    state: StateWord<'_> = StateWord(run.state);
    /// Why the job ran: schedule, manual, parent or retry.
    trigger: &str = run.trigger;
    /// The due time.
    scheduled_for: Wall = run.scheduled_for;
    /// The exit code of the process.
    exit_code: Option<i32> = run.ending.and_then(|ending| ending.exit_code);
    /// The signal that ended the process.
    signal: Option<i32> = run.ending.and_then(|ending| ending.signal);
    /// How long the run took, in milliseconds.
    duration_ms: Option<u64> = run.duration_ms();
    /// How long a run of the job usually takes, in milliseconds, if enough runs have succeeded.
    usual_ms: Maybe<u64> = Maybe(run.usual.map(|usual| usual.as_millis() as u64));
    /// Processor time, in milliseconds.
    cpu_ms: Option<u64> = run.ending.map(|ending| ending.cpu_ms);
    /// The most memory that a process of the run had, in bytes.
    max_rss_bytes: Option<u64> = run.ending.map(|ending| ending.max_rss_bytes);
    /// How much the run has printed, in bytes.
    output_bytes: u64 = run.output_bytes();
    /// Whether `output` lacks a part.
    output_truncated: bool = (run.output.len() as u64) < run.output_bytes();
    /// Why the run ended so, or what it waits for.
    reason: &str = run.reason;
    /// The errno(3) with which the start of the process failed.
    errno: Maybe<i32> = Maybe(run.ending.as_ref().and_then(start_errno));
    /// The first of the due times that were skipped.
    skipped_from: Maybe<Wall> = Maybe(run.skipped.map(|skip| skip.first.wall()));
    /// How many due times were skipped.
    skipped_count: Maybe<SkippedCount> = Maybe(run.skipped.map(SkippedCount::of));
    /// Until when the run may go on that a user has killed. Then its process gets SIGKILL.
    kill_at: Maybe<Wall> = Maybe(run.kill_at);
    /// Whether the job was deleted while the run was open.
    job_deleted: Maybe<bool> = Maybe(Some(true).filter(|_| run.job_deleted));
    /// Whether the node can be reached, in the list of open runs.
    reachable: Maybe<bool> = Maybe(run.contact.map(|contact| contact.0));
    /// When the node last responded, in the list of open runs.
    last_seen: Maybe<Wall> = Maybe(run.contact.map(|contact| contact.1));
}

/// A time that is never null: an open run has Go's zero time, because old clients compare with that
/// value.
struct EndTime(Option<Wall>);

impl JsonValue for EndTime {
    fn put(&self, out: &mut Vec<u8>) {
        match self.0 {
            Some(at) => at.put(out),
            None => ZERO_TIME.put(out),
        }
    }

    fn schema() -> Value {
        Wall::schema()
    }
}

/// One of [`STATES`].
struct StateWord<'a>(&'a str);

impl JsonValue for StateWord<'_> {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }

    fn schema() -> Value {
        json!({ "type": "string", "enum": STATES })
    }
}

/// A number of skipped due times: a text beyond [`SKIPPED_MAX`].
struct SkippedCount(u64);

impl SkippedCount {
    fn of(skip: &Skip) -> Self {
        Self(u64::from(skip.count) + u64::from(skip.more))
    }
}

impl JsonValue for SkippedCount {
    fn put(&self, out: &mut Vec<u8>) {
        match self.0 {
            count if count > SKIPPED_MAX => format!("{SKIPPED_MAX}+").put(out),
            count => count.put(out),
        }
    }

    fn schema() -> Value {
        json!({ "type": ["integer", "string"] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ident::JobId;
    use crate::json;
    use crate::rng::Rng;
    use crate::store::SkipReason;
    use crate::time::Second;

    const OPEN: ExecutionObject<'_> = ExecutionObject {
        job_name: "backup",
        node_name: "n1",
        group: Index(17),
        attempt: 1,
        state: "running",
        trigger: "schedule",
        scheduled_for: Wall(60_000),
        started_at: Wall(60_250),
        finished_at: None,
        ending: None,
        usual: None,
        output: b"",
        reason: "",
        skipped: None,
        kill_at: None,
        job_deleted: false,
        contact: None,
    };

    #[track_caller]
    fn check(view: ExecutionObject<'_>, wanted: &str) {
        let mut out = Vec::new();
        view.put(&mut out);
        assert_eq!(String::from_utf8(out).unwrap(), wanted);
    }

    #[test]
    fn an_open_run_has_the_zero_time_of_go_and_no_success() {
        check(
            OPEN,
            concat!(
                r#"{"id":"17-n1-1","job_name":"backup","started_at":"1970-01-01T00:01:00.250Z","#,
                r#""finished_at":"0001-01-01T00:00:00Z","success":false,"output":"","#,
                r#""node_name":"n1","group":17,"attempt":1,"state":"running","#,
                r#""trigger":"schedule","scheduled_for":"1970-01-01T00:01:00Z","#,
                r#""exit_code":null,"signal":null,"duration_ms":null,"cpu_ms":null,"#,
                r#""max_rss_bytes":null,"output_bytes":0,"output_truncated":false,"reason":""}"#,
            ),
        );
    }

    const ENDING: Ending = Ending {
        end: FinalState::Succeeded,
        reason: None,
        exit_code: Some(0),
        signal: None,
        started: Wall(60_250),
        finished: Wall(61_000),
        duration_ms: 750,
        cpu_ms: 12,
        max_rss_bytes: 4_096,
        output_bytes: 6,
    };

    #[test]
    fn finished_runs_and_skips_have_all_their_values() {
        let ended = ExecutionObject {
            state: "succeeded",
            finished_at: Some(Wall(61_000)),
            ending: Some(ENDING),
            usual: Some(Duration::from_millis(900)),
            output: b"a\xffb\n\xc3",
            job_deleted: true,
            contact: Some((false, Wall(0))),
            ..OPEN
        };
        check(
            ended,
            concat!(
                r#"{"id":"17-n1-1","job_name":"backup","started_at":"1970-01-01T00:01:00.250Z","#,
                r#""finished_at":"1970-01-01T00:01:01Z","success":true,"output":"a�b\n�","#,
                r#""node_name":"n1","group":17,"attempt":1,"state":"succeeded","#,
                r#""trigger":"schedule","scheduled_for":"1970-01-01T00:01:00Z","#,
                r#""exit_code":0,"signal":null,"duration_ms":750,"usual_ms":900,"cpu_ms":12,"#,
                r#""max_rss_bytes":4096,"output_bytes":6,"output_truncated":true,"reason":"","#,
                r#""job_deleted":true,"reachable":false,"last_seen":"1970-01-01T00:00:00Z"}"#,
            ),
        );
        let skipped = |count, more| Skip {
            job: JobId(1),
            clock_era: 0,
            after: Second(0),
            until: Second(60),
            first: Second(1),
            count,
            more,
            reason: SkipReason::WindowPassed,
            parent: None,
        };
        for (count, more, shown) in
            [(10_000, false, "10000"), (10_000, true, "\"10000+\""), (0, true, "1")]
        {
            let skip = ExecutionObject {
                node_name: "",
                state: "missed",
                finished_at: Some(OPEN.started_at),
                reason: "why",
                skipped: Some(&skipped(count, more)),
                ..OPEN
            };
            let wanted = [
                r#"{"id":"17-skip","job_name":"backup","started_at":"1970-01-01T00:01:00.250Z","#,
                r#""finished_at":"1970-01-01T00:01:00.250Z","success":false,"output":"","#,
                r#""node_name":"","group":17,"attempt":1,"state":"missed","#,
                r#""trigger":"schedule","scheduled_for":"1970-01-01T00:01:00Z","#,
                r#""exit_code":null,"signal":null,"duration_ms":0,"cpu_ms":null,"#,
                r#""max_rss_bytes":null,"output_bytes":0,"output_truncated":false,"#,
                r#""reason":"why","skipped_from":"1970-01-01T00:00:01Z","#,
                &format!("\"skipped_count\":{shown}}}"),
            ];
            check(skip, &wanted.concat());
        }
    }

    #[test]
    fn random_executions_are_valid_json() {
        for seed in 0..2_000 {
            let mut rng = Rng::new(seed);
            let output: Vec<u8> = (0..rng.below(20)).map(|_| rng.next_u64() as u8).collect();
            let mut maybe = |value: i64| rng.chance(1, 2).then_some(value);
            let object = ExecutionObject {
                finished_at: maybe([i64::MIN, 61_000][seed as usize % 2]).map(Wall),
                started_at: Wall(maybe(i64::MAX).unwrap_or(5)),
                ending: maybe(1).map(|_| ENDING),
                contact: maybe(1).map(|_| (true, Wall(1))),
                output: &output,
                ..OPEN
            };
            let mut out = Vec::new();
            object.put(&mut out);
            let shown = json::read_object(&out).unwrap_or_else(|e| panic!("seed {seed}: {e}"));
            assert!(shown["finished_at"].is_string() && shown["started_at"].is_string());
            let unfinished = object.finished_at.is_none_or(|at| at == Wall(i64::MIN));
            assert_eq!(shown["finished_at"] == ZERO_TIME, unfinished, "seed {seed}");
        }
    }
}
