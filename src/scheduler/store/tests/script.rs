//! Scripts of records: each line is a command and its expected result.

use super::*;
use crate::store::Inputs;

/// A state under test. The record at index i has the wall time of second 100 + i.
#[derive(Default)]
pub(super) struct World {
    pub(super) state: State,
}

impl World {
    pub(super) fn apply(&mut self, record: Record) -> StateChange {
        let index = Index(self.state.applied().0 + 1);
        let wall = Second(100 + index.0 as i64).wall();
        let actor = "test".to_owned();
        let change = self.state.apply(Entry { index, epoch: Epoch(1), wall, actor, record });
        self.state.check();
        change
    }

    /// Executes one line of a script and returns the result.
    pub(super) fn line(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[0] {
            "show" => return self.show(JobId(words[1].parse().unwrap())),
            "open" => return runs(self.state.open_runs()),
            "lost" => return runs(self.state.lost_runs()),
            "locks" => return self.locks(),
            "origins" => return self.origins(),
            "outcomes" => return self.outcomes(JobId(words[1].parse().unwrap())),
            _ => {}
        }
        let record = self.record(&words);
        match self.apply(record) {
            StateChange::EpochStarted(leader) => format!("led by {}", leader.get()),
            StateChange::Members => "members".into(),
            StateChange::JobPut(job) => format!("put {job}"),
            StateChange::JobDeleted(job) => format!("deleted {job}"),
            StateChange::Claimed(job, group) => format!("claimed {job} as {group}"),
            StateChange::Ended(job, run) => format!("ended {job} {}.{}", run.group, run.node.get()),
            StateChange::Completed(job, run, name) => {
                format!("completed {name}:{job} {}.{}", run.group, run.node.get())
            }
            StateChange::Retried(job, run) => {
                format!("retried {job} {}.{}.{}", run.group, run.node.get(), run.attempt)
            }
            StateChange::Moved(_, from, to) if from == to => "stays".into(),
            StateChange::Moved(job, _, run) => {
                format!("moved {job} {}.{}", run.group, run.node.get())
            }
            StateChange::Released(job, run) => {
                format!("released {job} {}.{}", run.group, run.node.get())
            }
            StateChange::Killed(job, run) => {
                format!("killed {job} {}.{}", run.group, run.node.get())
            }
            StateChange::Cleared(job) => format!("cleared {job}"),
            StateChange::Silenced(job) => format!("silenced {job}"),
            StateChange::Paused => "paused".into(),
            StateChange::Skipped(job) => format!("skipped {job}"),
            StateChange::ClockCorrected => "corrected".into(),
            StateChange::Checkpoint => "checkpoint".into(),
            StateChange::Staged => "staged".into(),
            StateChange::Noted => "noted".into(),
            StateChange::Restored(jobs) => {
                let one = |(name, id, how): (Rc<str>, JobId, Restored)| match how {
                    Restored::Created => format!("+{name}:{id}"),
                    Restored::Replaced => format!("={name}:{id}"),
                    Restored::Removed => format!("-{name}:{id}"),
                };
                let all: Vec<String> = jobs.into_iter().map(one).collect();
                format!("restored {}", all.join(" "))
            }
            StateChange::Unlinked(_) => "void".into(),
            StateChange::Void(job) => job.map_or("void".into(), |job| format!("void {job}")),
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of record")]
    pub(super) fn record(&self, words: &[&str]) -> Record {
        let flag = |name: &str| words.contains(&name);
        let value =
            |name: &str| words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let number = |name: &str| value(name).map(|text| text.parse::<i64>().unwrap());
        let job = || JobId(words[1].parse().unwrap());
        match words[0] {
            "lead" => Record::EpochStart { leader: node(words[1].parse().unwrap()) },
            "vote" => Record::Config(Servers::of(ClusterId(5), nodes(words[1]))),
            "node" => {
                let store = StoreId(number("store").unwrap_or(9).unsigned_abs());
                let schema = number("schema").unwrap_or(SCHEMA.into()) as u16;
                let member = member(words[1].parse().unwrap(), words[2]);
                Record::Node(Member { store, schema, ..member })
            }
            "put" => Record::JobPut(JobPut {
                name: words[1].to_owned(),
                spec: line_bytes(words),
                timing: JobTiming {
                    starts: number("starts").map(Second),
                    expires: number("expires").map(Second),
                    parent: value("after").unwrap_or_default().into(),
                    ..timing(value("every").unwrap_or("minute"))
                },
                facts: Facts {
                    disabled: flag("off"),
                    overlap: match number("queue") {
                        Some(max) => Overlap::Queue(max as u8),
                        None if flag("forbid") => Overlap::Forbid,
                        None if flag("replace") => Overlap::Replace,
                        None => Overlap::Allow,
                    },
                    per_node: flag("each"),
                    keep: number("keep").unwrap_or(100) as u16,
                    retries: number("retries").unwrap_or(0) as u8,
                    ends: EndRules::new(flag("idempotent"), flag("ephemeral")),
                },
                mark: number("mark").map(Second),
                anchor: number("anchor").map(Second),
            }),
            // `part put a` stages a job as `put a` would store it.
            "part" => {
                let Record::JobPut(put) = self.record(&words[1..]) else { panic!("no put") };
                let wall = |name: &str| number(name).map(|second| Second(second).wall());
                let counts = Counts {
                    success_count: number("good").unwrap_or(0) as u64,
                    ..Counts::default()
                };
                Record::RestorePart(Box::new(RestorePart {
                    restore: number("of").unwrap_or(1) as u64,
                    put,
                    counts,
                    created: wall("created"),
                    updated: wall("updated"),
                    decisions: None,
                }))
            }
            "restore" => Record::RestoreCommit(RestoreCommit {
                restore: number("of").unwrap_or(1) as u64,
                jobs: words[1].parse().ok(),
                replace: flag("replace"),
                foreign: None,
            }),
            "delete" => Record::JobDelete { job: job(), kill: flag("kill") },
            "clear" => Record::HistoryCleared(JobId(words[1].parse().unwrap())),
            "kill" => Record::Operation(Operation::Kill(run_id(words[1]))),
            "remove" => Record::Operation(Operation::Remove(nodes(words[1])[0])),
            "drain" => Record::Operation(Operation::Drain(nodes(words[1])[0], !flag("no"))),
            "pause" => Record::Operation(Operation::Pause("why".into())),
            "unpause" => Record::Operation(Operation::Unpause),
            "claim" => Record::Claim(Claim {
                job: job(),
                version: number("version").map_or_else(
                    || self.state.job(job()).map_or(0, |job| job.version),
                    |version| version as u64,
                ),
                due: number("due").map(Second),
                clock_era: number("era").map_or(self.state.clock_era(), |era| era as u32),
                trigger: match number("for") {
                    Some(_) => FireTrigger::Parent,
                    None if flag("rerun") => FireTrigger::Rerun,
                    None if flag("catchup") => FireTrigger::Catchup,
                    None if flag("hand") => FireTrigger::Manual,
                    None => FireTrigger::Schedule,
                },
                targets: nodes(value("on").unwrap_or("1")),
                parent: number("for").map(|end| Index(end as u64)),
                inputs: match number("of") {
                    Some(claim) => Inputs::default().repeating(Repeat {
                        original: FirstDecision::Fire(Index(claim as u64)),
                        is_node_catchup: false,
                        successors: Successors::default(),
                    }),
                    None => {
                        let mut inputs = Inputs::default();
                        inputs.is_other_work = flag("other");
                        inputs
                    }
                },
            }),
            "silent" => Record::Condition {
                node: nodes(words[1])[0],
                condition: Some(Condition { cause: Impairment::NoResponse, since: Wall(0) }),
            },
            "end" => Record::Finished(Finished {
                run: run_id(words[1]),
                ending: Ending {
                    reason: match value("why") {
                        Some("away") => Some(Reason::Unreachable),
                        Some("late") => Some(Reason::DeadlinePassed),
                        Some("lock") => Some(Reason::Lock(LockMiss::Timeout)),
                        Some("idle") => Some(Reason::SkipCode),
                        Some("asked") => Some(Reason::Killed),
                        _ => None,
                    },
                    ..ending(
                        end_named(words[2]),
                        number("at").unwrap_or(self.state.applied().0 as i64),
                    )
                },
                tail: vec![b'x'; number("tail").unwrap_or(0) as usize],
            }),
            "retry" => Record::Retry(Retry {
                run: run_id(words[1]),
                node: node(number("on").unwrap() as u32),
                not_before: Second(900).wall(),
            }),
            "release" => Record::Release(run_id(words[1])),
            "move" => Record::Move { run: run_id(words[1]), node: nodes(words[2])[0] },
            "skip" => Record::Skip(Skip {
                job: job(),
                clock_era: number("era").map_or(self.state.clock_era(), |era| era as u32),
                after: Second(number("after").unwrap_or(0)),
                until: Second(number("until").unwrap_or(0)),
                first: Second(number("after").unwrap_or(0) + 1),
                count: number("count").unwrap_or(1) as u32,
                more: false,
                reason: if flag("lost") { SkipReason::Lost } else { SkipReason::WindowPassed },
                parent: number("for").map(|end| Index(end as u64)),
                node: None,
            }),
            "setback" => Record::ClockSetBack(SetBack {
                to: Second(words[1].parse().unwrap()),
                jobs: words[2..].iter().map(|job| JobId(job.parse().unwrap())).collect(),
            }),
            "back" => Record::ClockCorrected { to: Second(words[1].parse().unwrap()) },
            other => panic!("no such step: {other}"),
        }
    }

    /// The due time and the nodes that each pending fire follows.
    fn origins(&self) -> String {
        let shown = |(job, end)| {
            let Origin { due, nodes, is_missed, .. } = self.state.origin(job, end)?;
            let nodes: Vec<u32> = nodes.iter().map(|node| node.get()).collect();
            let missed = if *is_missed { " missed" } else { "" };
            Some(format!("{job}: {} on {nodes:?}{missed}", due.second().0))
        };
        self.state.chained().filter_map(shown).collect::<Vec<_>>().join(", ")
    }

    /// What has become of each due time of a job, oldest first.
    fn outcomes(&self, id: JobId) -> String {
        let mut names = Vec::new();
        for due in self.state.job(id).unwrap().due_times() {
            let is_waiting = due.executions().any(|it| it.run.is_queued());
            names.push(match due.outcome() {
                _ if is_waiting => "waits",
                _ if due.is_open() => "open",
                outcome => outcome.unwrap().name(),
            });
        }
        names.reverse();
        names.join(" ")
    }

    /// The holders of each lock, and the number of its waiters.
    fn locks(&self) -> String {
        let shown = |(name, used): (&str, &LockUse)| {
            let holders =
                used.holders().map(|it| format!("{}.{} ", it.run.group, it.run.node.get()));
            let waits = |(run, _): &(RunId, _)| {
                self.state.awaited_lock(*run).is_some_and(|it| it.0 == name)
            };
            format!(
                "{name}: {}+{}",
                holders.collect::<String>(),
                self.state.open_runs().filter(waits).count()
            )
        };
        self.state.used_locks().map(shown).collect::<Vec<_>>().join(", ")
    }

    /// A job in one line: `decided_until` as "mark", the counts (succeeded/failed/missed), the
    /// status, and the fires with their runs.
    pub(super) fn show(&self, id: JobId) -> String {
        let Some(job) = self.state.job_or_deleted(id) else { return "gone".into() };
        let mut out = match self.state.job(id) {
            Some(_) => format!("mark {}", job.decided_until.0),
            None => "deleted".into(),
        };
        let Counts { success_count, error_count, missed_count, status, .. } = job.counts();
        write!(out, ", {success_count}/{error_count}/{missed_count}, {status:?}").unwrap();
        let mut group = None;
        for Execution { group: of, run, .. } in job.executions() {
            if group.replace(of) != Some(of) {
                write!(out, ", {of}:").unwrap();
            }
            let state = match run.state {
                RunState::Open => "open",
                RunState::Queued(Queue::Offset) => "waits",
                RunState::Queued(_) => "queued",
                RunState::Ended(ending) => ending.end.name(),
            };
            write!(out, " {} {state}", run.node.get()).unwrap();
            if run.attempt > 1 {
                write!(out, " at {}", run.attempt).unwrap();
            }
        }
        match job.skips().count() {
            0 => out,
            count => format!("{out}, {count} skips"),
        }
    }
}

fn runs(runs: impl Iterator<Item = (RunId, JobId)>) -> String {
    let runs = runs.map(|(run, job)| format!("{job}:{}.{}", run.group, run.node.get()));
    runs.collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub(super) fn check(title: &str, conversation: &[(&str, &str)]) {
    let mut world = World::default();
    for (line, answer) in conversation {
        assert_eq!(&world.line(line), answer, "{title}: {line}");
    }
}
