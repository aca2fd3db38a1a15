//! Says why a run did not succeed. The API, notifications and the log all take it from [`Cause`].
//!
//! A cause quotes only the output and keys that are not secret, so the role `read` may see it.

use std::borrow::Cow;
use std::rc::Rc;

use serde_json::Value;

use bellwether_base::exec::order::{AbnormalEnd, Discarded, StartStage};
use bellwether_base::exec::unit::UnitFailure;
use bellwether_base::ident::Index;
use bellwether_base::text::shortened;
use bellwether_job::callback::is_callback;
use bellwether_job::fields::http;
use bellwether_job::fields::response::{CallResult, EmptyingRedirect};
use bellwether_job::script::about_failed_pipe;
use bellwether_job::shell_words::command_words;
use bellwether_job::warnings::lasting;
use bellwether_job::{Shell, SpecReader};
use bellwether_scheduler::run::last_lines::{quotable, with_last_line};
use bellwether_scheduler::run::launch::node_name;
use bellwether_scheduler::store::{
    Ending, Execution, FinalState, Hindrance, Job, LockMiss, ParentResult, ProcessFailure, Reason,
    RunState, SkipReason, State,
};

/// Begins the reason why a notification is not known to have arrived.
pub const UNCONFIRMED: &str = "unconfirmed: ";
/// Most bytes of output that a cause quotes.
const QUOTE_MAX_BYTES: usize = 1_024;
const ENOENT: i32 = 2;
const EAGAIN: i32 = 11;
const SIGKILL: i32 = 9;
const SIGXCPU: i32 = 24;
/// Signals with which programs crash when they get no memory: SIGILL, SIGTRAP, SIGABRT, SIGBUS and
/// SIGSEGV.
const CRASH_SIGNALS: [i32; 5] = [4, 5, 6, 7, 11];

/// What the state knows about the end of a run. The rest is in its output, which is on disk.
#[derive(Clone, Debug)]
pub struct Cause {
    ending: Ending,
    /// The current definition of the job, in canonical form.
    spec: Rc<[u8]>,
    /// Whether the run had this definition.
    is_current: bool,
    /// The end of the attempt before a retry that did not start, which is the real failure.
    before: Option<Ending>,
    /// The end of the retry that did not start after this run.
    retry: Option<Ending>,
    /// Who has ended the run without its node, as long as the audit trail knows that.
    intervention: Option<Intervention>,
}

#[derive(Clone, Debug)]
enum Intervention {
    GivenUp { actor: String, node: String },
    Recovery,
}

impl Intervention {
    fn of(state: &State, execution: &Execution, ending: &Ending) -> Option<Self> {
        let record = execution.run.record;
        match ending.reason? {
            _ if ending.is_late_success() => None,
            Reason::Forgotten => {
                let actor = state.given_up_by(record)?.to_owned();
                Some(Self::GivenUp { actor, node: node_name(state, execution.id()).into_owned() })
            }
            Reason::NodeRemoved | Reason::StoreReplaced => {
                state.is_of_recovery(record, ending.finished).then_some(Self::Recovery)
            }
            _ => None,
        }
    }

    fn clause(&self, ending: &Ending) -> String {
        let is_missed = ending.end == FinalState::Missed;
        match self {
            Self::GivenUp { actor, node } => {
                format!("{actor} gave it up, because {node} did not respond")
            }
            Self::Recovery if is_missed => "the cluster was recovered before it could start".into(),
            Self::Recovery => "the cluster was recovered, so the outcome is unknown".into(),
        }
    }
}

impl Cause {
    /// The cause of `ending`, for a run of `job` that was claimed at the index `group`.
    pub fn new(job: &Job, group: Index, ending: Ending) -> Self {
        let is_current = job.version <= group.0;
        Self { spec: Rc::clone(&job.spec), is_current, ..Self::without_job(ending) }
    }

    /// The cause of `ending`, for a node that does not have the job.
    pub fn without_job(ending: Ending) -> Self {
        let spec = Rc::default();
        Self { ending, spec, is_current: false, before: None, retry: None, intervention: None }
    }

    /// The cause of the end of `execution`; `None` while it is open.
    pub fn of(state: &State, job: &Job, execution: &Execution) -> Option<Self> {
        let RunState::Ended(ending) = execution.run.state else { return None };
        let mut cause = Self::new(job, execution.group, ending);
        cause.intervention = Intervention::of(state, execution, &ending);
        if execution.run.is_unstarted_retry() {
            let before = job.attempt_before(execution.id());
            cause.before = before.and_then(|it| it.run.outcome());
        }
        Some(cause)
    }

    /// The same for the result of a due time, which may be an attempt whose retry did not start.
    pub fn of_result(state: &State, job: &Job, execution: &Execution) -> Option<Self> {
        let mut cause = Self::of(state, job, execution)?;
        if execution.run.retried {
            let is_next = |it: &Execution| {
                it.group == execution.group && it.run.attempt == execution.run.attempt + 1
            };
            let next = job.newest_executions().filter(is_next);
            let next = next
                .max_by_key(|it| (it.run.node == execution.run.node, it.run.is_unstarted_retry()));
            cause.retry =
                next.filter(|it| it.run.is_unstarted_retry()).and_then(|it| it.run.outcome());
        }
        Some(cause)
    }

    /// Whether [`Self::describe`] says more with the output than without it.
    pub fn needs_output(&self) -> bool {
        let may_name_redirect = self.ending.end == FinalState::Succeeded
            && self.ending.output_bytes > EmptyingRedirect::MIN_BYTES;
        is_failed_start(&self.ending)
            || (self.has_failed() || may_name_redirect) && http::is_request(&self.spec)
    }

    /// Why the run did not succeed, as a clause that is never empty. If it succeeded, the clause is
    /// empty, or says that it had been given up or why there is no output. `output` is the end of
    /// the output: `None` if that was dropped, and empty if it was not read.
    pub fn describe(&self, output: Option<&[u8]>) -> String {
        let ending = &self.ending;
        if let Some(before) = self.before {
            let failed = Self { ending: before, before: None, ..self.clone() };
            let failure = failed
                .request_failure(&CallResult::default())
                .map_or_else(|| clause(&before), Cow::from);
            return format!("{failure}; its retry did not start: {}", clause(ending));
        }
        let tail = output.unwrap_or_default();
        let result =
            if self.needs_output() { CallResult::read(tail) } else { CallResult::default() };
        let known = self.intervention.as_ref().map(|it| it.clause(ending));
        let known = known.or_else(|| self.launcher_message(tail));
        let known = known.or_else(|| self.request_failure(&result));
        let mut clauses = vec![known.unwrap_or_else(|| clause(ending).into_owned())];
        if let Some(redirect) = &result.redirect {
            clauses.push(redirect.to_string());
        }
        if let Some(url) = result.location {
            let remedy = if self.is_current && http::may_allow_redirects(&self.spec) {
                " without redirects = true"
            } else {
                ""
            };
            clauses.push(format!("its redirect to {url} was not followed{remedy}"));
        }
        clauses.extend(self.timeout_advice(&result));
        if ending.reason == Some(Reason::Unsent) {
            clauses.push("nothing was sent, so this uses up no retry".into());
        }
        if ending.reason == Some(Reason::FinalStatus) {
            clauses.push(match ending.http_status {
                Some(302 | 303) => "it may have been handled, so it is not retried".into(),
                Some(_) | None => "finalCode rules out a retry".into(),
            });
        }
        if ending.reason.is_none() && output.is_none() && ending.output_bytes > 0 {
            clauses.push("the output is no longer kept".into());
        }
        if self.has_failed() && self.is_current {
            clauses.extend(self.limit());
            clauses.extend(self.pipe().map(str::to_owned));
            clauses.extend(lasting(&self.spec, &|_| true).into_iter().next());
            clauses.extend(self.discarded().map(str::to_owned));
        }
        if let Some(retry) = &self.retry {
            clauses.push(format!("its retry did not start: {}", clause(retry)));
        }
        clauses.retain(|clause| !clause.is_empty());
        clauses.join("; ")
    }

    /// Whether the last line of the output may say more than [`Self::describe`].
    pub fn has_last_line(&self) -> bool {
        let has_body = self.ending.exit_code == Some(http::UNEXPECTED);
        self.ending.is_error() && self.ending.output_bytes > 0 && (has_body || !self.needs_output())
    }

    /// [`Self::describe`], followed by that line.
    pub fn describe_with_line(&self, output: Option<&[u8]>) -> String {
        let reason = self.describe(output);
        match output {
            Some(output) if self.has_last_line() => {
                with_last_line(&reason, quotable(output, self.ending.output_bytes))
            }
            Some(_) | None => reason,
        }
    }

    /// Why the request of an HTTP job failed; `None` for all other runs.
    pub fn request_failure(&self, result: &CallResult<'_>) -> Option<String> {
        if !self.has_failed() || !http::is_request(&self.spec) {
            return None;
        }
        let spec = self.is_current.then_some(&*self.spec);
        let failure = match (self.ending.exit_code?, self.ending.http_status) {
            (http::UNEXPECTED, Some(status)) => http::unexpected_response(spec, status),
            (code, _) => http::failure(spec, code, result)?,
        };
        Some(shortened(&failure, QUOTE_MAX_BYTES).to_owned())
    }

    /// That a healthy command may have failed the run, such as a `grep` without a match.
    fn pipe(&self) -> Option<&'static str> {
        let mut spec = SpecReader::new(&self.spec);
        let command = spec.command();
        if spec.shell().try_get()? != Shell::Bash {
            return None;
        }
        about_failed_pipe(&command.get(), self.ending.exit_code?)
    }

    /// Why the output may not tell what has gone wrong.
    fn discarded(&self) -> Option<&'static str> {
        if http::is_request(&self.spec) {
            return None;
        }
        let mut spec = SpecReader::new(&self.spec);
        let words = command_words(&spec.command().get()).ok()?;
        let Discarded { stdout, stderr } =
            if spec.shell().is_default() { words.discarded() } else { words.discarded_at_end() };
        match (stdout, stderr) {
            (true, true) => Some("the command discards its output"),
            (true, false) => Some("the command discards its standard output"),
            (false, true) => Some("the command discards its standard error"),
            (false, false) => None,
        }
    }

    /// The keys that help if a request has timed out.
    fn timeout_advice(&self, result: &CallResult<'_>) -> Option<String> {
        // More time does not help against a firewall.
        let is_slow = |error: &str| !error.contains("onnect") && !error.contains("Resolving");
        let has_timed_out = self.ending.end == FinalState::TimedOut
            || (self.has_failed()
                && self.ending.exit_code == Some(http::TIMED_OUT)
                && result.error(http::TIMED_OUT).is_some_and(|error| is_slow(&error)));
        if !has_timed_out || !http::is_request(&self.spec) {
            return None;
        }
        let mut key = "timeout".to_owned();
        if SpecReader::new(&self.spec).timeout().is_default() {
            key += &format!(" (by default {}s)", http::DEFAULT_TIMEOUT.as_secs());
        }
        if is_callback(&self.spec) {
            Some(format!("if the receiver is only slow, raise {key} or lower max-callbacks"))
        } else {
            Some(format!("if the server is only slow, raise {key}"))
        }
    }

    /// Whether the process started, and failed by itself.
    fn has_failed(&self) -> bool {
        self.ending.end == FinalState::Failed
            && matches!(self.ending.reason, None | Some(Reason::FinalStatus | Reason::Unsent))
    }

    /// The message that the launcher wrote in place of the output of a run that could not start.
    fn launcher_message(&self, output: &[u8]) -> Option<String> {
        if !is_failed_start(&self.ending) {
            return None;
        }
        let output = String::from_utf8_lossy(output).trim_end().replace('\n', "; ");
        match (shortened(&output, QUOTE_MAX_BYTES), start_errno(&self.ending)) {
            ("", _) => None,
            // Clients that don't know the key `errno` exit with 127 if they find these words.
            (message, Some(ENOENT)) => Some(format!("{message} ({})", errno_text(ENOENT))),
            (message, _) => Some(message.to_owned()),
        }
    }

    /// Names the limits that caused the failure, or may have. Only processor time is certain: at
    /// the other limits a system call fails, and the program decides what follows.
    fn limit(&self) -> Option<String> {
        let Ending { exit_code, signal, cpu_ms, .. } = self.ending;
        let limits = SpecReader::new(&self.spec).limits().json();
        let limits: Value = serde_json::from_slice(limits).ok()?;
        // A shell exits with 128 and the number of the signal that has ended its command.
        let is_signalled = signal == Some(SIGXCPU) || exit_code == Some(128 + SIGXCPU);
        if let Some(seconds) = limits["cpu_seconds"].as_u64()
            && (is_signalled || signal == Some(SIGKILL) && cpu_ms / 1_000 >= seconds)
        {
            return Some(format!("a process has used up its limits.cpu_seconds, {seconds}"));
        }
        let has_response = exit_code == Some(http::UNEXPECTED) && http::is_request(&self.spec);
        if has_response || signal.is_some_and(|signal| !CRASH_SIGNALS.contains(&signal)) {
            return None;
        }
        let named = |key| match limits.get(key)? {
            Value::String(size) => Some(format!("limits.{key} ({size})")),
            number => Some(format!("limits.{key} ({number})")),
        };
        let named: Vec<_> =
            ["memory", "open_files", "processes", "tasks"].into_iter().filter_map(named).collect();
        (!named.is_empty()).then(|| format!("it may have reached {}", named.join(" or ")))
    }
}

/// Whether the program of the run was never executed.
pub fn is_failed_start(ending: &Ending) -> bool {
    let Some(Reason::Process(failure)) = ending.reason else { return false };
    let has_run = matches!(failure, ProcessFailure::End(_));
    ending.end == FinalState::Failed && !has_run
}

/// The errno(3) with which the start of a run failed, if it has one.
pub(crate) fn start_errno(ending: &Ending) -> Option<i32> {
    let Some(Reason::Process(failure)) = ending.reason else { return None };
    let (_, errno) = failure.to_numbers();
    (errno != 0 && is_failed_start(ending)).then_some(errno)
}

/// Why due times were skipped, as a clause.
pub fn of_skip(reason: SkipReason) -> Cow<'static, str> {
    let fixed = match reason {
        SkipReason::Unable(cause) => return format!("its node {}", cause.past()).into(),
        SkipReason::FullNode(_, limit) => return of_full_node(limit),
        SkipReason::Hindered(cause) => of_hindrance(cause),
        SkipReason::Drained => "each node that may run it was drained",
        SkipReason::WindowPassed => "too late to be caught up",
        SkipReason::NoNode => "no registered node may run it",
        SkipReason::Paused => "the cluster was paused, and its catchup leaves this due time out",
        SkipReason::Backlog => "too many runs after its parent_job were waiting already",
        SkipReason::Withdrawn => {
            "the job was disabled, or left its parent_job, before it could start"
        }
        SkipReason::Unreachable => "none of the nodes that may run it could be reached in time",
        SkipReason::Overlap => "another run of the job was open",
        SkipReason::DeadlinePassed => "the start deadline passed",
        SkipReason::Lock(LockMiss::Timeout) => "its lock was not free within its lock_timeout",
        SkipReason::Lock(LockMiss::QueueFull) => "too many runs were waiting for a lock already",
        SkipReason::Lost => "the records of that time were lost, so it is unknown whether it ran",
    };
    fixed.into()
}

fn of_full_node(limit: u16) -> Cow<'static, str> {
    format!("the start deadline passed while max-running = {limit} was reached on its node").into()
}

fn of_hindrance(cause: Hindrance) -> &'static str {
    match cause {
        Hindrance::Rerun => "a rerun, or a run that follows one, was open",
        Hindrance::OtherWork => "a run with other parameters, or one that follows it, was open",
        Hindrance::CaughtUp => "earlier due times were still being caught up",
        Hindrance::StuckRun => "an earlier run was open on a node that did not work",
        Hindrance::DeletedJob => "a deleted job with this name still had an open run",
        Hindrance::Unreplaced => "the run that it was to replace did not end in time",
        Hindrance::Edit => "it was queued when concurrency was changed to forbid",
        Hindrance::Limit => "too many runs of the job were waiting for their turn",
        Hindrance::PartialParent => "its parent_job has not succeeded on all its nodes",
        Hindrance::Pause => "its parent_job succeeded while the cluster was paused",
        Hindrance::AbsentFile => "the job was absent from the files of its node",
        Hindrance::StoredLate => "its time had passed when it was stored",
        Hindrance::Stopped => "the roll has stopped at another host",
    }
}

/// Why `result` has not started a job. It may be that of a job further up in the chain.
fn of_parent(result: ParentResult) -> &'static str {
    match result {
        ParentResult::Absent => "an earlier step was left out, because its node was gone",
        ParentResult::Idle => "an earlier step had nothing to do",
        ParentResult::Succeeded => "no earlier step has failed",
        ParentResult::Waived => "an earlier step was skipped, replaced or cancelled",
        ParentResult::Missed => "an earlier step was missed",
        ParentResult::Killed => "an earlier step was killed",
        ParentResult::Lost => "an earlier step was lost",
        ParentResult::TimedOut => "an earlier step has timed out",
        ParentResult::Failed => "an earlier step has failed",
    }
}

fn clause(ending: &Ending) -> Cow<'static, str> {
    match ending.reason {
        None | Some(Reason::FinalStatus | Reason::Unsent) => outcome(ending),
        Some(_) if ending.is_late_success() => {
            "it had been given up as lost before its node reported the success".into()
        }
        Some(_) if ending.is_lost_in_reboot() => {
            "its host has rebooted, perhaps after a power failure, so nobody knows how it ended"
                .into()
        }
        Some(Reason::DeadlinePassed) => of_end(AbnormalEnd::DeadlinePassed),
        Some(Reason::FullNode(limit)) => of_full_node(limit),
        Some(Reason::FullReceiver) => {
            "its lock_timeout passed while max-callbacks was reached for its receiver".into()
        }
        Some(Reason::Expired) => "its expires_at had passed".into(),
        Some(Reason::Edited) => "the job was changed, and no longer allows it".into(),
        Some(Reason::Parent(result)) => of_parent(result).into(),
        Some(Reason::Rerun) => "a rerun has taken its place".into(),
        Some(Reason::Overlap) => "another run of the job was open".into(),
        Some(Reason::Lock(miss)) => of_skip(SkipReason::Lock(miss)),
        Some(Reason::Unable(cause)) => of_skip(SkipReason::Unable(cause)),
        Some(Reason::Hindered(cause)) => of_hindrance(cause).into(),
        Some(Reason::LauncherGone) => {
            "the launcher that held the process died, so nobody knows how it ended".into()
        }
        Some(Reason::Untraceable) => "its records are inconsistent".into(),
        Some(Reason::Unreachable) => "the node could not be reached in time".into(),
        Some(Reason::Transient) => "its node was away, and has remove-after".into(),
        Some(Reason::Drained) => "its node was drained".into(),
        Some(Reason::JobDeleted) => "the job was deleted before it could start".into(),
        Some(Reason::Killed) => "it was killed before it was started".into(),
        Some(Reason::Forgotten) => "a user gave it up, because its node did not respond".into(),
        Some(Reason::Replaced) => "it was replaced by a later run of the job".into(),
        Some(Reason::MemoryLimit) => of_end(AbnormalEnd::MemoryLimit),
        Some(Reason::OutOfMemory) => of_end(AbnormalEnd::OutOfMemory),
        Some(Reason::ConditionFalse) => of_end(AbnormalEnd::ConditionFalse),
        Some(Reason::AlreadyActive) => of_end(AbnormalEnd::AlreadyActive),
        Some(Reason::Unit(failure)) => of_unit(failure).into(),
        Some(Reason::SkipCode) => {
            let code = ending.exit_code.unwrap_or_default();
            format!("it exited with status {code}, which is among its skip_codes").into()
        }
        Some(Reason::Suspended) if ending.end != FinalState::Skipped => {
            "the job was disabled, or the cluster paused, before it could start".into()
        }
        Some(Reason::Suspended) => {
            "the job was disabled, or the cluster paused, before the offset of its node".into()
        }
        Some(Reason::NodeRemoved) if ending.end == FinalState::Missed => {
            "its node was removed before it could start".into()
        }
        Some(Reason::NodeRemoved) => "its node was removed, so the outcome is unknown".into(),
        Some(Reason::StoreReplaced) if ending.end == FinalState::Missed => {
            "its node was replaced before it could start".into()
        }
        Some(Reason::StoreReplaced) => {
            "the node's data directory was replaced, so the outcome is unknown".into()
        }
        Some(Reason::Process(ProcessFailure::Start { stage, errno })) => of_start(stage, errno),
        Some(Reason::Process(ProcessFailure::End(how))) => of_end(how),
        Some(Reason::Process(ProcessFailure::Unknown { .. })) => "it could not be started".into(),
    }
}

/// The end of a run that has no other reason.
fn outcome(ending: &Ending) -> Cow<'static, str> {
    match (ending.end, ending.exit_code, ending.signal) {
        (FinalState::Succeeded, ..) => "".into(),
        (FinalState::Failed, Some(0), _) => {
            "it exited with status 0, which is not among its success_codes".into()
        }
        (FinalState::Failed, Some(code), _) => format!("it exited with status {code}").into(),
        (FinalState::Failed, None, Some(signal)) => {
            format!("it was ended by signal {signal}").into()
        }
        (FinalState::Failed, None, None) => "it failed without an exit status".into(),
        (FinalState::Killed, ..) => "it was killed on request".into(),
        (FinalState::TimedOut, ..) => "it took longer than its timeout, and was killed".into(),
        (FinalState::Lost, ..) => "nobody knows how it ended".into(),
        (FinalState::Skipped, ..) => "it was deliberately not started".into(),
        (FinalState::Missed, ..) => "it could not start in time".into(),
    }
}

/// What went wrong at `stage`, as a clause. `errno` is 0 if no system call failed.
pub fn of_start(stage: StartStage, errno: i32) -> Cow<'static, str> {
    let what = match stage {
        StartStage::Exec => "the program could not be executed",
        StartStage::Directory => "the working directory could not be entered",
        StartStage::Fork => "no process could be created",
        StartStage::Pipe => "no pipe could be created for its output",
        StartStage::Session => "no session could be created",
        StartStage::Descriptors => "its descriptors could not be set up",
        StartStage::Limits => "its resource limits could not be set",
        StartStage::User if errno == 0 => "the launcher rejected the user",
        StartStage::User => "the launcher could not switch to the user",
        StartStage::Refused if errno == EAGAIN => return "the launcher has too many runs".into(),
        StartStage::Refused => return "the launcher could not take the order".into(),
    };
    with_errno(what, errno)
}

fn of_end(how: AbnormalEnd) -> Cow<'static, str> {
    match how {
        AbnormalEnd::SignalRefused(errno) => with_errno(
            "the launcher may not end its processes, which belong to another user, so it was open \
             until they had ended",
            errno,
        ),
        AbnormalEnd::ConditionFalse => "a condition of its unit is false".into(),
        AbnormalEnd::AlreadyActive => "its unit was active already".into(),
        AbnormalEnd::LauncherStopped => "the launcher was stopped, and ended it".into(),
        AbnormalEnd::Shutdown => "its host was shut down".into(),
        AbnormalEnd::DeadlinePassed => "the start deadline passed".into(),
        AbnormalEnd::Unit(failure) => of_unit(failure).into(),
        AbnormalEnd::MemoryLimit => {
            "out of memory: it reached its limits.total_memory, and was killed".into()
        }
        AbnormalEnd::OutOfMemory => "out of memory: the kernel killed one of its processes".into(),
    }
}

fn of_unit(failure: UnitFailure) -> &'static str {
    match failure {
        UnitFailure::NoSystemd => "systemd could not be reached",
        UnitFailure::Missing => "its unit does not exist",
        UnitFailure::Masked => "its unit is masked",
        UnitFailure::Alias => "its unit is an alias",
        UnitFailure::Invalid => "its unit could not be loaded",
        UnitFailure::Unsuitable => "its unit has a setting that a job cannot use",
        UnitFailure::Assertion => "an assertion of its unit is false",
        UnitFailure::NotStarted => {
            "a dependency of its unit failed, its start limit was hit, or its start was cancelled"
        }
        UnitFailure::Stopped => "its unit was stopped",
        UnitFailure::Timeout => "timeout: its unit reached a time limit of systemd",
        UnitFailure::Watchdog => "watchdog timeout: its unit stopped responding to systemd",
        UnitFailure::Resources => "systemd could not set up its unit",
        UnitFailure::Protocol => "its unit did not start as its Type= requires",
        UnitFailure::ControlProcess => {
            "a command before or after the main process of its unit failed"
        }
        UnitFailure::Unknown => "the result of its unit could not be read from systemd",
    }
}

fn with_errno(what: &'static str, errno: i32) -> Cow<'static, str> {
    if errno == 0 { what.into() } else { format!("{what}: {}", errno_text(errno)).into() }
}

/// The texts of the most common errors in errno(3). Other errors are shown as a number.
fn errno_text(errno: i32) -> Cow<'static, str> {
    match errno {
        1 => "operation not permitted".into(),
        ENOENT => "no such file or directory".into(),
        7 => "argument list too long".into(),
        8 => "exec format error".into(),
        EAGAIN => "resource temporarily unavailable".into(),
        12 => "out of memory".into(),
        13 => "permission denied".into(),
        20 => "not a directory".into(),
        21 => "is a directory".into(),
        22 => "invalid argument".into(),
        23 => "too many open files in system".into(),
        24 => "too many open files".into(),
        26 => "text file busy".into(),
        28 => "no space left on device".into(),
        36 => "file name too long".into(),
        40 => "too many levels of symbolic links".into(),
        other => format!("errno {other}").into(),
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::time::Wall;
    use bellwether_job::{Executor, Spec};

    use super::*;

    fn cause(keys: &str, ending: Ending) -> Cause {
        let spec = Spec::from_bytes(format!(r#"{{"name":"a"{keys}}}"#).as_bytes()).unwrap();
        Cause { spec: spec.to_bytes().into(), is_current: true, ..Cause::without_job(ending) }
    }

    fn failed(exit_code: Option<i32>) -> Ending {
        Ending {
            reason: None,
            exit_code,
            ..Ending::decided(FinalState::Failed, Reason::Killed, Wall(0))
        }
    }

    #[test]
    fn only_a_limit_that_was_certainly_reached_is_stated_as_a_fact() {
        let cpu = r#","limits":{"cpu_seconds":2}"#;
        let others = r#","limits":{"memory":"32MiB","nice":5,"open_files":9}"#;
        let fact = Some("a process has used up its limits.cpu_seconds, 2");
        let hint = Some("it may have reached limits.memory (32MiB) or limits.open_files (9)");
        for (keys, exit_code, signal, cpu_ms, wanted) in [
            (cpu, None, Some(24), 0, fact),
            (cpu, Some(152), None, 0, fact),
            (cpu, None, Some(9), 2_000, fact),
            (cpu, None, Some(9), 1_999, None),
            (cpu, Some(1), None, 9_000, None),
            ("", None, Some(24), 9_000, None),
            (others, Some(1), None, 0, hint),
            (others, None, Some(6), 0, hint),
            (others, None, Some(15), 0, None),
        ] {
            let cause = cause(keys, Ending { signal, cpu_ms, ..failed(exit_code) });
            assert_eq!(cause.limit().as_deref(), wanted, "{cause:?}");
            assert!(!Cause { is_current: false, ..cause }.describe(None).contains("limits"));
        }
    }

    #[test]
    fn a_failed_start_has_the_message_of_the_launcher_or_else_its_stage() {
        use StartStage::{Exec, Pipe, Refused, User};
        let long = "x".repeat(QUOTE_MAX_BYTES + 1);
        for (stage, errno, output, wanted) in [
            (User, 0, Some("no such user"), "no such user"),
            (User, 0, Some("no such user\n"), "no such user"),
            (User, 0, Some("no such user\nls: no /log\n"), "no such user; ls: no /log"),
            (User, 0, Some(&long), &long[1..]),
            (User, 0, None, "the launcher rejected the user"),
            (User, 1, None, "the launcher could not switch to the user: operation not permitted"),
            (Pipe, 0, Some(""), "no pipe could be created for its output"),
            (Refused, EAGAIN, None, "the launcher has too many runs"),
            (Exec, ENOENT, Some("no x"), "no x (no such file or directory)"),
        ] {
            let reason = Some(Reason::start_failed(stage, errno));
            let cause = cause("", Ending { reason, ..failed(None) });
            assert_eq!(cause.describe(output.map(str::as_bytes)), wanted);
        }
        let reason = Some(Reason::abnormal_end(AbnormalEnd::LauncherStopped));
        let stopped = Ending { reason, ..failed(None) };
        let described = cause("", stopped).describe(Some(b"output of the job"));
        assert_eq!(described, "the launcher was stopped, and ended it");
    }

    #[test]
    fn a_failed_request_is_described_without_its_definition_or_its_output() {
        let keys = r#","executor":"http","executor_config":{"url":"http://a/"}"#;
        let response = "no\nHTTP status 400\n";
        for (is_current, code, output, wanted) in [
            (true, 22, response, "the response has the status 400, not 200-299"),
            (false, 22, response, "the response, with the status 400, was not as expected"),
            (true, 22, "", "the response was not as expected"),
            (true, 7, "", "curl failed with error 7: no connection could be made"),
            (
                true,
                28,
                "",
                "curl failed with error 28: it timed out, so the receiver may have handled it",
            ),
            (false, 56, "half a linecurl: (56) reset\n", "curl: (56) reset"),
            (false, 22, "output of an earlier command", "it exited with status 22"),
        ] {
            let cause = Cause { is_current, ..cause(keys, failed(Some(code))) };
            assert!(cause.needs_output());
            assert_eq!(cause.describe(Some(output.as_bytes())), wanted);
        }
        assert!(!cause("", failed(Some(22))).needs_output());
    }

    #[test]
    fn a_request_that_has_timed_out_names_the_keys_that_help() {
        let executor_config = [("url".to_owned(), "http://a/".to_owned())].into();
        let request = Spec { executor: Executor::Http, executor_config, ..Spec::default() };
        let killed = Ending { end: FinalState::TimedOut, ..failed(None) };
        for (schedule, ending, wanted) in [
            (
                "@daily",
                failed(Some(28)),
                "curl: (28) slow; if the server is only slow, raise timeout (by default 30s)",
            ),
            (
                "@at 2030-01-01T00:00:00Z",
                failed(Some(28)),
                "(by default 30s) or lower max-callbacks",
            ),
            ("@at 2030-01-01T00:00:00Z", killed, "(by default 30s) or lower max-callbacks"),
        ] {
            let spec = Spec { schedule: schedule.into(), ..request.clone() }.to_bytes().into();
            let cause = Cause { spec, ..Cause::without_job(ending) };
            let text = cause.describe(Some(b"curl: (28) slow\n"));
            assert!(text.ends_with(wanted), "{text}");
        }
        assert_eq!(cause("", failed(Some(28))).describe(None), "it exited with status 28");
    }

    #[test]
    fn each_end_but_success_has_a_reason() {
        let starts = |errno| Some(Reason::start_failed(StartStage::Exec, errno));
        for (end, reason, exit_code, signal, wanted) in [
            (FinalState::Succeeded, None, Some(0), None, ""),
            (FinalState::Failed, None, Some(3), None, "it exited with status 3"),
            (FinalState::Failed, None, None, Some(9), "it was ended by signal 9"),
            (
                FinalState::TimedOut,
                None,
                None,
                Some(15),
                "it took longer than its timeout, and was killed",
            ),
            (FinalState::Killed, None, None, Some(15), "it was killed on request"),
            (
                FinalState::Skipped,
                Some(Reason::Overlap),
                None,
                None,
                "another run of the job was open",
            ),
            (
                FinalState::Failed,
                starts(2),
                None,
                None,
                "the program could not be executed: no such file or directory",
            ),
        ] {
            let ending = Ending {
                end,
                reason,
                exit_code,
                signal,
                http_status: None,
                started: Wall(0),
                finished: Wall(0),
                duration_ms: 0,
                cpu_ms: 0,
                max_rss_bytes: 0,
                output_bytes: 0,
            };
            assert_eq!(clause(&ending), wanted);
        }
    }
}
