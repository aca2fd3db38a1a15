//! Says in the leader's log which runs did not succeed, and why. It leaves out the runs that this
//! node has already logged as their worker.
//!
//! The log limits how often each of these messages is written, and counts those that it leaves out.

use bellwether_api as api;
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_core::cron::civil::format_utc;
use bellwether_core::job::Spec;
use bellwether_core::run::launch::{execution_id, node_name};
use bellwether_core::schedule::why_no_node;
use bellwether_core::store::{
    Ending, Entry, FinalState, Finished, Job, Operation, Reason, Record, RunState, SkipReason,
    State, StateChange,
};

use super::{Context, Leader};
use crate::effect::{Effect, Level, LogRecord};
use crate::runner::run_ends::{RunEndLog, cause_fields, headline};

/// The notes about the runs that `entry` ends without success. Call this before the entry is
/// applied. If it then changes nothing or adds a skip, the notes are wrong.
pub(super) fn of_entry(state: &State, entry: &Entry, own: &RunEndLog) -> Vec<LogRecord> {
    let lost = |node: NodeId, reason| -> Vec<LogRecord> {
        let runs = state.open_runs().filter(|(run, _)| run.node == node);
        let note = |(run, job)| {
            let is_queued = state.is_queued(run);
            if is_queued && reason == Reason::StoreReplaced {
                return None;
            }
            let end = if is_queued { FinalState::Missed } else { FinalState::Lost };
            let ending = Ending::decided(end, reason, entry.wall);
            note(state, state.job_or_deleted(job)?, run, &ending, b"")
        };
        runs.filter_map(note).collect()
    };
    let record = match &entry.record {
        Record::Keyed(keyed) => &keyed.record,
        record => record,
    };
    match record {
        Record::Finished(Finished { run, ending, .. }) if own.is_logged(*run, ending.end) => {
            Vec::new()
        }
        Record::Finished(Finished { run, ending, tail }) => {
            let job = state.open_run(*run).and_then(|job| state.job_or_deleted(job));
            job.and_then(|job| note(state, job, *run, ending, tail)).into_iter().collect()
        }
        Record::Claim(claim) => {
            let Some(job) = state.job(claim.job) else { return Vec::new() };
            let runs = state.admission(job, (claim.trigger, &claim.targets), entry.wall);
            let refused = |(&node, run)| {
                let RunState::Ended(ending) = run else { return None };
                note(state, job, RunId { group: entry.index, node, attempt: 1 }, &ending, b"")
            };
            claim.targets.iter().zip(runs).filter_map(refused).collect()
        }
        Record::Operation(Operation::Remove(node)) => lost(*node, Reason::NodeRemoved),
        Record::Node(member) => match state.member(member.id) {
            Some(before) if before.store != member.store => lost(member.id, Reason::StoreReplaced),
            Some(_) | None => Vec::new(),
        },
        _ => Vec::new(),
    }
}

impl Leader {
    /// Logs the due times that the last applied record has skipped, and counts those that are not
    /// in the record itself.
    pub(super) fn log_skipped(&mut self, cx: &mut Context<'_>, change: &StateChange) {
        let state = cx.replica.state();
        let jobs: Vec<&Job> = match change {
            StateChange::Skipped(id) | StateChange::JobPut(id) => {
                state.job(*id).into_iter().collect()
            }
            // Too many runs after a parent job may be waiting already.
            StateChange::Ended(id, _) => {
                state.job(*id).into_iter().flat_map(|job| state.children(&job.name)).collect()
            }
            _ => return,
        };
        let mut notes = Vec::new();
        for job in jobs {
            // Overlaps in a row share one skip.
            let is_new = |index: Index| {
                matches!(change, StateChange::Skipped(_)) || index == state.applied()
            };
            let newest = job.skips().last().filter(|(index, ..)| is_new(*index));
            let Some((index, wall, skip)) = newest else { continue };
            if !matches!(change, StateChange::Skipped(_)) {
                self.metrics.skipped(skip, *wall);
            }
            let mut reason = api::why_skipped(skip.reason).to_owned();
            if matches!(skip.reason, SkipReason::NoNode | SkipReason::Unreachable) {
                let is_reachable = |node| self.sessions.is_responsive(node, cx.now.mono);
                let tags = Spec::from_bytes(&job.spec).unwrap_or_default().tags;
                reason = format!("{reason}: {}", why_no_node(state, &tags, &is_reachable));
            }
            let fields = vec![
                ("job", job.name.to_string()),
                ("run", format!("{index}-skip")),
                ("count", format!("{}{}", skip.count, if skip.more { "+" } else { "" })),
                ("due", format_utc(skip.until.wall())),
                ("reason", reason.trim_end_matches(": ").to_owned()),
            ];
            let (level, message) = match skip.reason {
                SkipReason::Overlap => (Level::Info, "run skipped"),
                _ => (Level::Warn, "run missed"),
            };
            notes.push(LogRecord { level, message, fields });
        }
        for note in notes {
            cx.effects.push(Effect::Log(note));
        }
    }
}

/// The note about the end of `run`; `None` if it succeeded or was killed on request.
fn note(state: &State, job: &Job, run: RunId, ending: &Ending, tail: &[u8]) -> Option<LogRecord> {
    if matches!(ending.end, FinalState::Succeeded | FinalState::Killed) {
        return None;
    }
    let (level, message) = headline(ending.end);
    let mut fields = vec![
        ("job", job.name.to_string()),
        ("run", execution_id(state, run)),
        ("node", node_name(state, run).into_owned()),
    ];
    fields.extend(cause_fields(&api::Cause::new(job, run.group, *ending), tail));
    Some(LogRecord { level, message, fields })
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::JobId;
    use bellwether_core::store::{Claim, FireTrigger, Member, Overlap, Skip};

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
        Record::Claim(Claim { job: JOB, version, due, clock_era, trigger, targets, parent })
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
                decided(FinalState::Failed, Reason::StartFailed(1, 0)),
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
        let reason = "reason=no registered node may run it: n is drained, away cannot be reached";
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
