//! Says in the leader's log which runs did not succeed, and why. It leaves out the runs that this
//! node has already logged as their worker.
//!
//! The log limits how often each of these messages is written, and counts those that it leaves out.

use bellwether_api as api;
use bellwether_cron::civil::format_utc;
use bellwether_job::Spec;
use bellwether_scheduler::run::launch::{execution_id, node_name, skip_node_name};
use bellwether_scheduler::schedule::{NodeReach, why_no_node};
use bellwether_scheduler::store::{EndedRun, FinalState, SkipReason, SkippedTimes, State};

use super::{Leader, LeaderContext};
use crate::effect::{Effect, Level, LogRecord};
use crate::runner::run_ends::{cause_fields, headline};

impl Leader {
    /// Logs the runs that the last applied record has ended without success, and the due times that
    /// it has skipped.
    pub(super) fn log_failures(&self, cx: &mut LeaderContext<'_>) {
        let state = cx.replica.state();
        for run in state.ended() {
            let end = run.ending.end;
            let is_wanted = !matches!(end, FinalState::Succeeded | FinalState::Killed);
            if is_wanted && !cx.runner.end_log().is_logged(run.execution.id(), end) {
                cx.effects.push(Effect::Log(run_line(state, run)));
            }
        }
        let is_reachable = |node| self.takes_new_runs(node, cx.now.mono);
        for skipped in state.skipped() {
            if let Some(line) = skip_line(state, skipped, &is_reachable) {
                cx.effects.push(Effect::Log(line));
            }
        }
    }
}

fn run_line(state: &State, run: &EndedRun) -> LogRecord {
    let EndedRun { job, name, execution, ending, tail } = run;
    let (level, message) = headline(ending.end);
    let mut fields = vec![
        ("job", name.to_string()),
        ("run", execution_id(state, execution.id())),
        ("node", node_name(state, execution.id()).into_owned()),
    ];
    let cause = state.job_or_deleted(*job).and_then(|job| api::Cause::of(state, job, execution));
    let cause = cause.unwrap_or_else(|| api::Cause::without_job(*ending));
    fields.extend(cause_fields(&cause, tail));
    LogRecord { level, message, fields }
}

fn skip_line(
    state: &State,
    SkippedTimes { skip, entry, .. }: &SkippedTimes,
    is_reachable: NodeReach<'_>,
) -> Option<LogRecord> {
    let job = state.job(skip.job)?;
    let mut reason = api::why_skipped(skip.reason).into_owned();
    if matches!(skip.reason, SkipReason::NoNode | SkipReason::Drained | SkipReason::Unreachable) {
        let spec = Spec::from_bytes(&job.spec).unwrap_or_default();
        reason = format!("{reason}: {}", why_no_node(state, &spec, is_reachable));
    }
    // The line describes the entry of the history that it names.
    let whole = &job.skips().next_back()?.skip;
    let mut fields = vec![
        ("job", job.name.to_string()),
        ("run", format!("{entry}-skip")),
        ("count", format!("{}{}", whole.count, if whole.more { "+" } else { "" })),
        ("due", format_utc(whole.until.wall())),
        ("reason", reason.trim_end_matches(": ").to_owned()),
    ];
    if let Some(node) = skip_node_name(state, *entry, skip) {
        fields.push(("node", node.into_owned()));
    }
    let (level, message) = match skip.reason {
        SkipReason::Overlap | SkipReason::Paused => (Level::Info, "run skipped"),
        _ => (Level::Warn, "run missed"),
    };
    Some(LogRecord { level, message, fields })
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::StartStage;
    use bellwether_base::ident::{Index, JobId, NodeId, RunId};
    use bellwether_scheduler::store::{
        Claim, Ending, Finished, FireTrigger, Inputs, Member, Operation, Overlap, Reason, Record,
        Skip,
    };

    use super::*;
    use crate::runner::run_ends::LAST_LINE_MAX_CHARS;
    use crate::testing::{at, every_second, node_after, node_id, records_of, sync};
    use crate::{Durable, Input, Node};

    const JOB: JobId = JobId(4);

    /// A leader with a job that is never due, and with a second node that is away.
    fn leader(forbid: bool) -> Node {
        let spec = Spec { schedule: "@manually".into(), ..every_second() };
        let mut records = records_of(&spec);
        let Record::Node(me) = records[2].clone() else { panic!("a registration") };
        if let Record::JobPut(put) = &mut records[3] {
            put.facts.overlap = if forbid { Overlap::Forbid } else { Overlap::Allow };
        }
        records.push(Record::Node(Member { id: away(), name: "away".into(), ..me }));
        let mut node = node_after(records, 0);
        sync(&mut node);
        assert!(node.leads());
        node
    }

    fn away() -> NodeId {
        NodeId::new(9).expect("not 0")
    }

    /// Appends and applies a record. Returns its index and the lines about runs in the log.
    fn lines(node: &mut Node, record: Record) -> (Index, Vec<String>) {
        let index = node.append(record, "test");
        node.handle(Input::Tick, at(0));
        let mut lines = Vec::new();
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Commit(batch) => {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.handle(Input::Durable(durable), at(0));
                }
                Effect::Log(LogRecord { level, message, fields })
                    if message.starts_with("run ") =>
                {
                    let fields: Vec<String> =
                        fields.iter().map(|(key, value)| format!("{key}={value}")).collect();
                    lines.push(format!("{level} {message}: {}", fields.join(", ")));
                }
                _ => {}
            }
        }
        (index, lines)
    }

    fn claim(node: &Node, targets: Vec<NodeId>) -> Record {
        let version = node.state().job(JOB).expect("it is kept").version;
        let due = None;
        let clock_era = 0;
        let trigger = FireTrigger::Manual;
        let parent = None;
        Record::Claim(Claim {
            job: JOB,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent,
            inputs: Inputs::default(),
        })
    }

    #[test]
    fn each_run_that_ends_without_success_gets_one_line() {
        let long = "é".repeat(LAST_LINE_MAX_CHARS);
        let decided = |end, reason| Ending::decided(end, reason, at(0).wall);
        let exit =
            |end, exit_code| Ending { reason: None, exit_code, ..decided(end, Reason::Overlap) };
        for (ending, tail, wanted) in [
            (exit(FinalState::Succeeded, Some(0)), "done", None),
            (exit(FinalState::Killed, None), "", None),
            (
                exit(FinalState::Failed, Some(3)),
                "begun\nno \x1b[31mspace\r\n\n \n",
                Some("WARN run failed: ?, reason=it exited with status 3, output=no \x1b[31mspace"),
            ),
            (
                decided(FinalState::TimedOut, Reason::Untraceable),
                &format!("x\n{long}"),
                Some("WARN run timed out: ?, reason=its records are inconsistent, output=L"),
            ),
            (
                exit(FinalState::Failed, Some(1)),
                &format!("{long}é"),
                Some("WARN run failed: ?, reason=it exited with status 1, output=L…"),
            ),
            (
                decided(FinalState::Failed, Reason::start_failed(StartStage::Fork, 0)),
                "there is no program x",
                Some("WARN run failed: ?, reason=there is no program x"),
            ),
            (
                decided(FinalState::Lost, Reason::Untraceable),
                "",
                Some("WARN run lost: ?, reason=its records are inconsistent"),
            ),
            (
                decided(FinalState::Missed, Reason::DeadlinePassed),
                "",
                Some("WARN run missed: ?, reason=the start deadline passed"),
            ),
            (
                decided(FinalState::Skipped, Reason::Killed),
                "",
                Some("INFO run skipped: ?, reason=it was killed before it was started"),
            ),
        ] {
            let mut node = leader(false);
            let claim = claim(&node, vec![node_id()]);
            let (group, claimed) = lines(&mut node, claim);
            assert_eq!(claimed, [""; 0]);
            let run = RunId { group, node: node_id(), attempt: 1 };
            let record = Record::Finished(Finished { run, ending, tail: tail.into() });
            let of = format!("job=a, run={group}-n-1, node=n");
            let wanted = wanted
                .map(|line| line.replace('?', &of).replace("output=L", &format!("output={long}")));
            assert_eq!(lines(&mut node, record.clone()).1, Vec::from_iter(wanted));
            assert_eq!(lines(&mut node, record).1, [""; 0], "the end is already known");
        }
    }

    #[test]
    fn overlaps_skips_and_the_runs_of_a_removed_node_get_lines_too() {
        let mut node = leader(true);
        let first = claim(&node, vec![node_id(), away()]);
        let (group, claimed) = lines(&mut node, first);
        assert_eq!(claimed, [""; 0]);
        let second = claim(&node, vec![node_id()]);
        let (overlap, claimed) = lines(&mut node, second);
        let reason = "reason=another run of the job was open";
        assert_eq!(
            claimed,
            [format!("INFO run skipped: job=a, run={overlap}-n-1, node=n, {reason}")]
        );

        let mut skipped = None;
        for count in [1, 2] {
            let due = node.state().job(JOB).expect("it is kept").decided_until.plus(1);
            let Record::Claim(manual) = claim(&node, vec![node_id()]) else { panic!("a claim") };
            let trigger = FireTrigger::Schedule;
            let scheduled = Claim { due: Some(due), trigger, ..manual };
            let (index, claimed) = lines(&mut node, Record::Claim(scheduled));
            let first = *skipped.get_or_insert(index);
            let due = format_utc(due.wall());
            let of = format!("job=a, run={first}-skip, count={count}, due={due}");
            assert_eq!(claimed, [format!("INFO run skipped: {of}, {reason}")]);
        }

        let after = node.state().job(JOB).expect("it is kept").decided_until;
        let skip = |reason, from: i64| {
            Record::Skip(Skip {
                job: JOB,
                clock_era: 0,
                after: after.plus(from),
                until: after.plus(from + 3),
                first: after.plus(from + 1),
                count: 3,
                more: true,
                reason,
                parent: None,
                node: None,
            })
        };
        let due = |from: i64| format_utc(after.plus(from + 3).wall());
        let (index, missed) = lines(&mut node, skip(SkipReason::WindowPassed, 0));
        let reason = "reason=too late to be caught up";
        assert_eq!(
            missed,
            [format!(
                "WARN run missed: job=a, run={index}-skip, count=3+, due={}, {reason}",
                due(0)
            )]
        );
        lines(&mut node, Record::Operation(Operation::Drain(node_id(), true)));
        let (index, missed) = lines(&mut node, skip(SkipReason::NoNode, 3));
        let reason = "reason=no registered node may run it: n is drained, away does not respond";
        assert_eq!(
            missed,
            [format!(
                "WARN run missed: job=a, run={index}-skip, count=3+, due={}, {reason}",
                due(3)
            )]
        );

        let (_, lost) = lines(&mut node, Record::Operation(Operation::Remove(away())));
        let reason = "reason=its node was removed, so the outcome is unknown";
        assert_eq!(
            lost,
            [format!("WARN run lost: job=a, run={group}-away-1, node=away, {reason}")]
        );
    }
}
