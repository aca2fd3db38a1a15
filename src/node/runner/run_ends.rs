//! Logs the end of each run of this node, and the start of each command, when the worker records it
//! in the runs log.
//!
//! Only servers have the jobs, so the name of the job and its user are taken from the order. The
//! runs log does not keep them. After a restart, a server looks them up in its state, and other
//! nodes leave them out. These then cannot tell which exit code is a success. Nor can they ever
//! judge the response to an HTTP job.
//!
//! A power failure can lose an end that the leader already has. So a node does not call a run from
//! before its restart lost, unless it knows the whole journal. The leader logs a real loss.

use std::collections::BTreeMap;

use bellwether_api::{Cause, is_failed_start};
use bellwether_base::exec::order::{LauncherCommand, SpawnOrder};
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::ident::RunId;
use bellwether_job::Spec;
use bellwether_job::fields::exit_codes::{ExitCodes, ExitMeanings};
use bellwether_job::fields::http;
use bellwether_job::fields::response::CallResult;
use bellwether_scheduler::run::judge::judge_exit;
use bellwether_scheduler::run::launch::{SKIP_CODES, SUCCESS_CODES, execution_id, run_spec};
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::run::table::WorkerTask;
use bellwether_scheduler::store::{Ending, FinalState};

use crate::effect::{Effect, Effects, Level, LogRecord};
use crate::health::NodeHealth;
use crate::local::Local;
use crate::replication::Replica;

/// Most characters of the last line of output in a log line.
pub(crate) const LAST_LINE_MAX_CHARS: usize = 200;
/// The message of the line that cron's log gets.
pub const COMMAND_STARTED: &str = "command started";
const UNKNOWN_RESULT: &str =
    "this node has restarted and does not know the result; see the history of the job";

/// What the log needs to know about the runs that the worker holds, which limits their number.
#[derive(Debug, Default)]
pub(crate) struct RunEndLog {
    runs: BTreeMap<RunId, RunLabels>,
    /// Ends from before a restart, with their output, until the state can name their jobs.
    deferred: BTreeMap<RunId, (Ending, Vec<u8>)>,
}

/// The names in the line about a run; `None` where they are not known.
#[derive(Clone, Debug, Default)]
struct RunLabels {
    job: Option<String>,
    execution: String,
    user: Option<String>,
    /// Whether the launcher has yet to choose the user.
    awaits_user: bool,
    /// Whether the run is an HTTP request.
    is_request: bool,
    /// Whether it is a command whose start is still to be logged.
    awaits_start: bool,
    codes: Option<ExitMeanings>,
    /// The result, once it is logged with the name of the job.
    logged: Option<FinalState>,
}

impl RunEndLog {
    /// Whether this node has logged that `run`, which is not settled yet, has ended as `end`.
    pub(crate) fn is_logged(&self, run: RunId, end: FinalState) -> bool {
        self.runs.get(&run).is_some_and(|labels| labels.logged == Some(end))
    }
}

impl RunLabels {
    fn of_order(order: &SpawnOrder) -> Self {
        let user = Some(order.extras.user.clone()).filter(|user| !user.is_empty());
        let success = ExitCodes::parse(order.variable(SUCCESS_CODES).unwrap_or("0"));
        let skip = ExitCodes::parse(order.variable(SKIP_CODES).unwrap_or_default());
        Self {
            job: order.variable("BELLWETHER_JOB_NAME").map(str::to_owned),
            execution: order.variable("BELLWETHER_EXECUTION_ID").unwrap_or_default().to_owned(),
            awaits_user: user.is_none() && order.extras.unit.is_empty(),
            user,
            is_request: order.program.sends_request(),
            awaits_start: !order.program.sends_request(),
            codes: success.zip(skip).map(|(success, skip)| ExitMeanings { success, skip }),
            logged: None,
        }
    }
}

/// The other parts of the node, which know more about a run than its order says.
#[derive(Clone, Copy)]
pub(super) struct Background<'a> {
    pub(super) local: &'a Local,
    pub(super) health: &'a NodeHealth,
    pub(super) replica: &'a Replica,
}

impl Background<'_> {
    fn awaits_state(self) -> bool {
        self.local.settings.server && !self.replica.has_commit()
    }

    /// Whether the journal certainly has no reported end of `run`. Only the leader can know that.
    fn lacks_end(self, run: RunId) -> bool {
        let state = self.replica.state();
        self.replica.elected() == Some(state.epoch())
            && state.open_run(run).or(state.lost_run(run)).is_some()
    }

    /// The labels of a run that started before this node did. The default user of that time is not
    /// known.
    fn stored_labels(self, run: RunId, tail: &[u8]) -> RunLabels {
        let state = self.replica.state();
        let is_request = CallResult::read(tail).status.is_some();
        let Some(id) = state.open_run(run).or_else(|| state.lost_run(run)) else {
            let execution = format!("{}-{}-{}", run.group, self.local.settings.name, run.attempt);
            return RunLabels { execution, is_request, ..RunLabels::default() };
        };
        let spec = state.fire(id, run.group).and_then(|fire| run_spec(fire, run));
        RunLabels {
            job: state.job_or_deleted(id).map(|job| job.name.to_string()),
            execution: execution_id(state, run),
            codes: spec.as_ref().map(Spec::exit_meanings),
            user: spec.map(|spec| spec.run_as_user).filter(|user| !user.is_empty()),
            is_request,
            ..RunLabels::default()
        }
    }
}

impl RunEndLog {
    /// Follows a run through the tasks of the worker, and logs its end.
    pub(super) fn track(
        &mut self,
        task: &WorkerTask,
        background: Background<'_>,
        effects: &mut Effects,
    ) {
        match task {
            WorkerTask::Launcher(LauncherCommand::Spawn(order)) => {
                self.runs.insert(order.run, RunLabels::of_order(order));
            }
            WorkerTask::Append(RunsRecord::Spawned { run, .. }) => {
                self.note_user(*run, background);
                self.log_start(*run, background, effects);
            }
            WorkerTask::Append(RunsRecord::Exited { run, ending, tail }) => {
                // The launcher reports only the end of a short run.
                self.note_user(*run, background);
                if ending.end != FinalState::Lost && ending.was_tried() && !is_failed_start(ending)
                {
                    self.log_start(*run, background, effects);
                }
                if self.runs.contains_key(run) || !background.awaits_state() {
                    self.log_end(*run, ending, tail, background, effects);
                } else {
                    self.deferred.insert(*run, (*ending, tail.clone()));
                }
            }
            WorkerTask::Append(RunsRecord::Forgotten { run })
            | WorkerTask::AppendLater(RunsRecord::Forgotten { run }) => {
                if let Some((ending, tail)) = self.deferred.remove(run) {
                    self.log_end(*run, &ending, &tail, background, effects);
                }
                self.runs.remove(run);
            }
            _ => {}
        }
    }

    /// Logs the ends that have waited for the state, if it is up to date now.
    pub(super) fn log_deferred(&mut self, background: Background<'_>, effects: &mut Effects) {
        if !background.awaits_state() {
            for (run, (ending, tail)) in std::mem::take(&mut self.deferred) {
                self.log_end(run, &ending, &tail, background, effects);
            }
        }
    }

    /// Notes the default user when a run starts, because the policy may change while it runs.
    fn note_user(&mut self, run: RunId, background: Background<'_>) {
        if let Some(labels) = self.runs.get_mut(&run).filter(|labels| labels.awaits_user) {
            let policy = background.health.host().policy();
            labels.user = default_user(policy, &background.local.settings.user).map(str::to_owned);
            labels.awaits_user = false;
        }
    }

    fn log_start(&mut self, run: RunId, background: Background<'_>, effects: &mut Effects) {
        let Some(labels) = self.runs.get_mut(&run).filter(|it| it.awaits_start) else { return };
        labels.awaits_start = false;
        let mut fields = Vec::from_iter(labels.job.clone().map(|job| ("job", job)));
        fields.push(("run", labels.execution.clone()));
        fields.extend(labels.user.clone().map(|user| ("user", user)));
        fields.push(("node", background.local.settings.name.clone()));
        let line = LogRecord { level: Level::Info, message: COMMAND_STARTED, fields };
        effects.push(Effect::LogRunEnd(line));
    }

    fn log_end(
        &mut self,
        run: RunId,
        ending: &Ending,
        tail: &[u8],
        background: Background<'_>,
        effects: &mut Effects,
    ) {
        let labels = self.runs.remove(&run);
        let is_from_before = labels.is_none();
        let mut labels = labels.unwrap_or_else(|| background.stored_labels(run, tail));
        let node = &background.local.settings.name;
        if is_from_before && ending.end == FinalState::Lost && !background.lacks_end(run) {
            let mut line = end_line(&labels, node, ending, None);
            line.level = Level::Warn;
            line.fields.push(("reason", UNKNOWN_RESULT.to_owned()));
            effects.push(Effect::LogRunEnd(line));
            return;
        }
        let state = background.replica.state();
        let job = state.open_run(run).and_then(|job| state.job_or_deleted(job));
        let fire = job.and_then(|job| state.fire(job.id, run.group));
        let judged = if fire.map_or(labels.is_request, |fire| http::is_request(fire.spec_of(run))) {
            judge_request(fire.and_then(|fire| run_spec(fire, run)).as_ref(), ending, tail)
        } else {
            judge_command(labels.codes, *ending).map(|ending| (ending, tail))
        };
        let outcome = judged.map(|(ending, tail)| {
            let cause = job.map(|job| Cause::new(job, run.group, ending));
            (ending.end, cause.unwrap_or_else(|| Cause::without_job(ending)), tail)
        });
        // Without the job, the line of the leader still has something to add.
        labels.logged = job.and(judged).map(|(ending, _)| ending.end);
        let line = end_line(&labels, node, ending, outcome);
        effects.push(Effect::LogRunEnd(line));
        self.runs.insert(run, labels);
    }
}

/// The user of jobs that name none. A launcher without a policy has the user of its agent, or else
/// one of the two would have refused the connection.
fn default_user<'a>(policy: Option<&'a PolicyStatus>, agent_user: &'a str) -> Option<&'a str> {
    let policy = policy?;
    if policy.path.is_some() { policy.default_user.as_deref() } else { Some(agent_user) }
}

/// The end that the leader will record for a command. `None` if that depends on `codes`, which this
/// node lacks.
fn judge_command(codes: Option<ExitMeanings>, ending: Ending) -> Option<Ending> {
    match codes {
        Some(codes) => Some(judge_exit(codes, ending)),
        None => ending.own_exit_code().is_none().then_some(ending),
    }
}

/// The end and the output that the leader will record for an HTTP request. `None` if that depends
/// on `spec`, which this node lacks, or if the output of curl is incomplete.
fn judge_request<'t>(
    spec: Option<&Spec>,
    ending: &Ending,
    tail: &'t [u8],
) -> Option<(Ending, &'t [u8])> {
    let Some(code) = ending.own_exit_code() else { return Some((*ending, tail)) };
    let result = CallResult::read(tail);
    if http::is_incomplete(code, &result) {
        return None;
    }
    let (code, length) = match spec {
        Some(spec) => http::judge(spec, code, &result),
        None if code == 0 => return None,
        None => (code, result.without_status.len()),
    };
    let end = if code == 0 { FinalState::Succeeded } else { FinalState::Failed };
    Some((Ending { end, exit_code: Some(code), ..*ending }, tail.get(..length)?))
}

/// The line about a process that has ended on `node`. `outcome` is the result of the run, its cause
/// and the end of its output, if the result is known.
fn end_line(
    labels: &RunLabels,
    node: &str,
    ending: &Ending,
    outcome: Option<(FinalState, Cause, &[u8])>,
) -> LogRecord {
    let end = outcome.as_ref().map(|(end, ..)| *end);
    let has_run = !is_failed_start(ending);
    let has_duration = has_run && ending.end != FinalState::Lost;
    let mut fields = Vec::new();
    if let Some(job) = &labels.job {
        fields.push(("job", job.clone()));
    }
    fields.push(("run", labels.execution.clone()));
    if has_run && let Some(user) = &labels.user {
        fields.push(("user", user.clone()));
    }
    fields.push(("node", node.to_owned()));
    if let Some(end) = end {
        fields.push(("result", end.name().to_owned()));
    }
    if has_duration {
        fields.push(("duration_ms", ending.duration_ms.to_string()));
    }
    if let Some((end, cause, tail)) = outcome
        && end != FinalState::Succeeded
    {
        fields.extend(cause_fields(&cause, tail));
    }
    let (level, message) = end.map_or((Level::Info, "run ended"), headline);
    LogRecord { level, message, fields }
}

/// The level and the message of a line about a run that has ended in this state.
pub(crate) fn headline(end: FinalState) -> (Level, &'static str) {
    match end {
        FinalState::Succeeded => (Level::Info, "run succeeded"),
        FinalState::Failed => (Level::Warn, "run failed"),
        FinalState::Killed => (Level::Warn, "run killed"),
        FinalState::TimedOut => (Level::Warn, "run timed out"),
        FinalState::Lost => (Level::Warn, "run lost"),
        FinalState::Missed => (Level::Warn, "run missed"),
        FinalState::Skipped => (Level::Info, "run skipped"),
    }
}

/// The fields that say why a run did not succeed. `tail` is the end of its output.
pub(crate) fn cause_fields(cause: &Cause, tail: &[u8]) -> Vec<(&'static str, String)> {
    let reason = cause.describe(Some(tail));
    let last = last_line(tail).filter(|line| !reason.contains(line.trim_end_matches('…')));
    let mut fields = vec![("reason", reason)];
    fields.extend(last.map(|line| ("output", line)));
    fields
}

/// The last line of `output` that is not blank, shortened. The log escapes its control characters.
fn last_line(output: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(output);
    let line = text.rsplit(['\n', '\r']).map(str::trim).find(|line| !line.is_empty())?;
    let mut shown: String = line.chars().take(LAST_LINE_MAX_CHARS).collect();
    if shown.len() < line.len() {
        shown.push('…');
    }
    Some(shown)
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::StartStage;
    use bellwether_base::time::Wall;
    use bellwether_scheduler::store::Reason;

    use super::*;

    fn decided(end: FinalState, reason: Reason) -> Ending {
        Ending::decided(end, reason, Wall(0))
    }

    fn exit(end: FinalState, code: i32) -> Ending {
        let exit_code = Some(code);
        Ending { reason: None, exit_code, duration_ms: 12, ..decided(end, Reason::Overlap) }
    }

    #[test]
    fn a_response_is_a_success_only_if_the_job_is_known_to_expect_it() {
        use FinalState::{Failed, Succeeded, TimedOut};
        let spec = Spec::default();
        for (spec, ending, status, wanted) in [
            (Some(&spec), exit(Succeeded, 0), Some(200), Some(Succeeded)),
            (Some(&spec), exit(Succeeded, 0), Some(500), Some(Failed)),
            (Some(&spec), exit(Succeeded, 0), None, None),
            (Some(&spec), exit(Failed, http::WRITE_FAILED), None, None),
            (None, exit(Succeeded, 0), Some(200), None),
            (None, exit(Failed, 7), Some(0), Some(Failed)),
            (None, exit(TimedOut, 0), None, Some(TimedOut)),
        ] {
            let tail =
                status.map_or(String::new(), |status| format!("\nHTTP status {status:03}\n"));
            let judged = judge_request(spec, &ending, tail.as_bytes());
            assert_eq!(judged.map(|(ending, _)| ending.end), wanted, "{ending:?} {status:?}");
        }
        let line = end_line(&RunLabels::default(), "n", &exit(Succeeded, 0), None);
        assert_eq!(line.message, "run ended");
        assert!(line.fields.iter().all(|(key, _)| *key != "result"));
    }

    /// A worker took the wrapper of curl for a command, and logged a 500 as a success.
    #[test]
    fn a_node_without_the_job_knows_each_program_of_a_request() {
        use bellwether_base::exec::order::Program;
        use bellwether_base::exec::{CURL, REQUEST};
        use bellwether_base::ident::{Index, Instance};
        for (words, wanted) in [(&CURL[..], true), (&REQUEST, true), (&["curl"], false)] {
            let order = SpawnOrder {
                run: RunId { group: Index(1), node: crate::testing::node_id(), attempt: 1 },
                instance: Instance(1),
                program: Program::of(words),
                env: Vec::new(),
                cwd: None,
                timeout_ms: 0,
                kill_grace_ms: 0,
                tail_max_bytes: 0,
                extras: Box::default(),
            };
            assert_eq!(RunLabels::of_order(&order).is_request, wanted, "{words:?}");
        }
    }

    #[test]
    fn the_default_user_is_that_of_the_policy_or_else_that_of_the_agent() {
        let policy = |path: Option<&str>, user: Option<&str>| {
            let path = path.map(Into::into);
            let default_user = user.map(Into::into);
            Some(PolicyStatus { path, default_user, ..PolicyStatus::default() })
        };
        for (policy, wanted) in [
            (None, None),
            (policy(None, None), Some("agent")),
            (policy(Some("/p"), Some("job")), Some("job")),
            (policy(Some("/p"), None), None),
        ] {
            assert_eq!(default_user(policy.as_ref(), "agent"), wanted, "{policy:?}");
        }
    }

    #[test]
    fn a_line_has_only_what_is_known_about_its_run() {
        use FinalState::{Failed, Lost, Succeeded};
        let unnamed = RunLabels { execution: "5-n-1".into(), ..RunLabels::default() };
        let named = RunLabels { job: Some("a".into()), user: Some("u".into()), ..unnamed.clone() };
        for (labels, ending, tail, wanted) in [
            (
                &named,
                exit(Succeeded, 0),
                "done",
                "INFO run succeeded: job=a run=5-n-1 user=u node=n result=succeeded duration_ms=12",
            ),
            (
                &unnamed,
                exit(Succeeded, 0),
                "",
                "INFO run succeeded: run=5-n-1 node=n result=succeeded duration_ms=12",
            ),
            (
                &named,
                exit(Failed, 3),
                "begun\nno space\n",
                "WARN run failed: job=a run=5-n-1 user=u node=n result=failed duration_ms=12 \
                 reason=it exited with status 3 output=no space",
            ),
            (
                &named,
                decided(Failed, Reason::start_failed(StartStage::Fork, 0)),
                "there is no user u",
                "WARN run failed: job=a run=5-n-1 node=n result=failed reason=there is no user u",
            ),
            (
                &named,
                decided(Lost, Reason::Untraceable),
                "",
                "WARN run lost: job=a run=5-n-1 user=u node=n result=lost \
                 reason=its records are inconsistent",
            ),
        ] {
            let outcome = (ending.end, Cause::without_job(ending), tail.as_bytes());
            let line = end_line(labels, "n", &ending, Some(outcome));
            let fields: Vec<_> =
                line.fields.iter().map(|(key, value)| format!("{key}={value}")).collect();
            assert_eq!(format!("{} {}: {}", line.level, line.message, fields.join(" ")), wanted);
        }
    }
}
