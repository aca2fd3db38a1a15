//! Builds the execution object of the API from what is known about a run or skipped due times.

use std::borrow::Cow;
use std::time::Duration;

use bellwether_base::ident::Index;
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_job::fields::params::ParamValues;
use bellwether_scheduler::store::{Ending, FinalState, Inputs, Reason, Skip};

use crate::reason::start_errno;
use crate::types::{ActivityName, Awaited, Execution, ExecutionState, SkippedCount};

/// Largest number of skipped due times that is shown exactly.
const SKIPPED_MAX: u64 = 10_000;

/// What is known about one run, or one range of skipped due times.
pub(super) struct ExecutionFacts<'a> {
    pub(super) job_name: &'a str,
    pub(super) job_group: &'a str,
    pub(super) activity: Option<ActivityName>,
    pub(super) awaits: Option<Awaited>,
    /// Empty for skipped due times, which have no node.
    pub(super) node_name: Cow<'a, str>,
    pub(super) group: Index,
    pub(super) attempt: u32,
    pub(super) state: ExecutionState,
    pub(super) trigger: &'a str,
    pub(super) scheduled_for: Wall,
    pub(super) started_at: Wall,
    pub(super) finished_at: Option<Wall>,
    pub(super) ending: Option<Ending>,
    /// How long a run of the job usually takes, if that is known.
    pub(super) usual: Option<Duration>,
    /// The end of the output, as far as it is shown.
    pub(super) output: Cow<'a, [u8]>,
    pub(super) reason: Cow<'a, str>,
    pub(super) job_version: Option<u64>,
    pub(super) inputs: Option<&'a Inputs>,
    pub(super) skipped: Option<&'a Skip>,
    /// When the process gets SIGKILL, if a user has killed the run.
    pub(super) kill_at: Option<Wall>,
    pub(super) unknown_since: Option<Wall>,
    pub(super) held_up: bool,
    pub(super) still_running: bool,
    /// Whether the job was deleted while the run was open.
    pub(super) job_deleted: bool,
    /// Only for the list of open runs: whether the node is reachable, and when it last responded.
    pub(super) contact: Option<(bool, Wall)>,
}

impl<'a> From<ExecutionFacts<'a>> for Execution<'a> {
    fn from(run: ExecutionFacts<'a>) -> Self {
        let id = match run.skipped {
            Some(_) => format!("{}-skip", run.group),
            None => format!("{}-{}-{}", run.group, run.node_name, run.attempt),
        };
        let duration_ms = |end: Wall| u64::try_from(end.ms_since(run.started_at)).unwrap_or(0);
        let output_bytes = run.ending.map_or(0, |ending| ending.output_bytes);
        Self {
            id: id.into(),
            job_name: run.job_name.into(),
            started_at: run.started_at,
            // Go's zero time in place of null, because old clients compare with that value.
            finished_at: run.finished_at.unwrap_or(civil::FIRST.wall()),
            success: run.state == ExecutionState::Ended(FinalState::Succeeded),
            output_truncated: (run.output.len() as u64) < output_bytes,
            output: match run.output {
                Cow::Borrowed(bytes) => String::from_utf8_lossy(bytes).into(),
                Cow::Owned(bytes) => String::from_utf8_lossy(&bytes).into_owned().into(),
            },
            node_name: run.node_name.into(),
            group: run.group.0,
            attempt: run.attempt,
            state: run.state.into(),
            trigger: run.trigger.into(),
            scheduled_for: run.scheduled_for,
            exit_code: run.ending.and_then(|ending| ending.exit_code),
            http_status: run.ending.and_then(|ending| ending.http_status),
            signal: run.ending.and_then(|ending| ending.signal),
            duration_ms: run.finished_at.map(duration_ms),
            usual_ms: run.usual.map(|usual| usual.as_millis() as u64),
            cpu_ms: run.ending.map(|ending| ending.cpu_ms),
            max_rss_bytes: run.ending.map(|ending| ending.max_rss_bytes),
            output_bytes,
            reason: run.reason.into(),
            job_version: run.job_version,
            params: ParamValues(run.inputs.map(|it| it.params().clone()).unwrap_or_default()),
            parent_scheduled_for: run.inputs.and_then(|it| it.parent_due),
            errno: run.ending.as_ref().and_then(start_errno),
            skipped_from: run.skipped.map(|skip| skip.first.wall()),
            skipped_count: run.skipped.map(skipped_count),
            kill_at: run.kill_at,
            unknown_since: run.unknown_since,
            activity: run.activity.map(Into::into),
            awaits: run.awaits.map(Into::into),
            job_group: run.job_group.into(),
            resolution: None,
            acknowledged_by: "".into(),
            acknowledged_reason: "".into(),
            held_up: run.held_up,
            still_running: run.still_running,
            nothing_to_do: run.ending.is_some_and(|ending| ending.is_idle()),
            final_status: run.ending.is_some_and(|it| it.reason == Some(Reason::FinalStatus)),
            unsent: run.ending.is_some_and(|it| it.reason == Some(Reason::Unsent)),
            job_deleted: run.job_deleted,
            reachable: run.contact.map(|contact| contact.0),
            last_seen: run.contact.map(|contact| contact.1),
        }
    }
}

fn skipped_count(skip: &Skip) -> SkippedCount {
    match u64::from(skip.count) + u64::from(skip.more) {
        count @ ..=SKIPPED_MAX => SkippedCount::Exact(count),
        _ => SkippedCount::Many(format!("{SKIPPED_MAX}+").into()),
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::JobId;
    use bellwether_base::rng::Rng;
    use bellwether_base::time::Second;
    use bellwether_job::fields::value::ZERO_TIME;
    use bellwether_json as json;
    use bellwether_json::object::ToJson;
    use bellwether_scheduler::store::SkipReason;

    use super::*;

    const OPEN: ExecutionFacts<'_> = ExecutionFacts {
        job_name: "backup",
        job_group: "",
        activity: None,
        awaits: None,
        node_name: Cow::Borrowed("n1"),
        group: Index(17),
        attempt: 1,
        state: ExecutionState::Running,
        trigger: "schedule",
        scheduled_for: Wall(60_000),
        started_at: Wall(60_250),
        finished_at: None,
        ending: None,
        usual: None,
        output: Cow::Borrowed(b""),
        reason: Cow::Borrowed(""),
        job_version: None,
        inputs: None,
        skipped: None,
        kill_at: None,
        unknown_since: None,
        held_up: false,
        still_running: false,
        job_deleted: false,
        contact: None,
    };

    #[track_caller]
    fn check(view: ExecutionFacts<'_>, wanted: &str) {
        let out = Execution::from(view).to_json();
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
        http_status: None,
        started: Wall(60_250),
        finished: Wall(61_000),
        duration_ms: 750,
        cpu_ms: 12,
        max_rss_bytes: 4_096,
        output_bytes: 6,
    };

    #[test]
    fn finished_runs_and_skips_have_all_their_values() {
        let ended = ExecutionFacts {
            state: ExecutionState::Ended(FinalState::Succeeded),
            finished_at: Some(Wall(61_000)),
            ending: Some(ENDING),
            usual: Some(Duration::from_millis(900)),
            output: Cow::Borrowed(b"a\xffb\n\xc3"),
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
            node: None,
        };
        for (count, more, shown) in
            [(10_000, false, "10000"), (10_000, true, "\"10000+\""), (0, true, "1")]
        {
            let skip = ExecutionFacts {
                node_name: "".into(),
                state: ExecutionState::Ended(FinalState::Missed),
                finished_at: Some(OPEN.started_at),
                reason: "why".into(),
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
            let object = ExecutionFacts {
                finished_at: maybe([i64::MIN, 61_000][seed as usize % 2]).map(Wall),
                started_at: Wall(maybe(i64::MAX).unwrap_or(5)),
                ending: maybe(1).map(|_| ENDING),
                contact: maybe(1).map(|_| (true, Wall(1))),
                output: output.into(),
                ..OPEN
            };
            let unfinished = object.finished_at.is_none_or(|at| at == Wall(i64::MIN));
            let out = Execution::from(object).to_json();
            let shown = json::read_object(&out).unwrap_or_else(|e| panic!("seed {seed}: {e}"));
            assert!(shown["finished_at"].is_string() && shown["started_at"].is_string());
            assert_eq!(shown["finished_at"] == ZERO_TIME, unfinished, "seed {seed}");
        }
    }
}
