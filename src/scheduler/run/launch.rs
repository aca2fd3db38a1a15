//! Determines which processes a claimed fire starts, on which nodes, and until when. Also
//! determines where a failed run is retried.

use std::borrow::Cow;
use std::time::Duration;

use ring::digest::{SHA256, digest};

use bellwether_base::exec::OUTPUT_FILE;
use bellwether_base::exec::order::{
    INPUT_MAX_BYTES, OUTPUT_KEPT_BYTES, Program, SpawnExtras, SpawnOrder, TAIL_MAX_BYTES,
};
use bellwether_base::exec::{CALL_MARK, EMPTY_DIRECTORY_MARK, KEEP_ALIVE, REQUEST};
use bellwether_base::ident::{Index, Instance, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_job::fields::exit_codes::ExitCodes;
use bellwether_job::fields::http;
use bellwether_job::fields::params::VARIABLE_PREFIX;
use bellwether_job::fields::process::BASH;
use bellwether_job::fields::process::RUN_VARIABLES;
use bellwether_job::fields::request::{self};
use bellwether_job::shell_words::command_words;
use bellwether_job::{Concurrency, Executor, Lock, RunOn, Shell, Spec, SpecReader, Spread};

use super::backoff::{self, time_until};
use super::rules;
use crate::schedule::{Scheduler, choose_other};
use crate::store::{
    Fire, FireKind, FirstDecision, Job, ParentResult, Queue, Run, RunState, Skip, State, Step,
};

/// Most bytes of output that the runs of one fire write to the journal together.
const TAILS_PER_FIRE_BYTES: usize = 256 * 1024;
/// Every run may write this much, however many there are and however full the disk is.
pub(super) const TAIL_MIN_BYTES: usize = 512;
/// Most bytes that a run with so much output adds to the journal, or to the runs log.
pub const SHORT_RUN_BYTES: u64 = TAIL_MIN_BYTES as u64 + 388;
const _: () = assert!(http::OPTIONS_MAX_BYTES <= INPUT_MAX_BYTES);
/// The value of `BELLWETHER_TRIGGER` in a retry.
const RETRY: &str = "retry";
/// The variable with the `success_codes` of a job that has others than 0.
pub const SUCCESS_CODES: &str = "BELLWETHER_SUCCESS_CODES";
/// The variable with the `skip_codes` of a job that has any.
pub const SKIP_CODES: &str = "BELLWETHER_SKIP_CODES";
/// The variable with the due time of the parent job.
const PARENT_DUE: &str = "BELLWETHER_PARENT_SCHEDULED_FOR";
/// The variable with the result of the parent job.
const PARENT_RESULT: &str = "BELLWETHER_PARENT_RESULT";

/// The definition of `run`, which belongs to `fire`; `None` when it cannot be read.
pub fn run_spec(fire: &Fire, run: RunId) -> Option<Spec> {
    Spec::from_bytes(fire.spec_of(run)).ok()
}

/// How long after `now` a run of `fire` may start, if the leader that claimed it still leads. At
/// most the start deadline of the job, even if the clock was set back since the claim. The time of
/// a retry, and of a run that was queued, begins when it may start.
pub(crate) fn run_time_left(fire: &Fire, run: &Run, spec: &Spec, now: Wall) -> Duration {
    let since = run.not_before.unwrap_or(fire.claimed);
    backoff_left(fire, run, now) + remaining(since, start_within(fire, run, spec), now)
}

/// The start deadline of `run`. A retry after a shutdown waits for the reboot, as long as a
/// command would have been awaited, unless it would keep a lock meanwhile.
fn start_within(fire: &Fire, run: &Run, spec: &Spec) -> Duration {
    if !run.is_retry() || !spec.lock.is_empty() {
        return spec.start_deadline;
    }
    let previous_id = RunId { attempt: run.attempt - 1, ..fire.run_id(run) };
    if let Some(previous) = fire.run(previous_id)
        && let Some(ending) = previous.outcome()
        && ending.is_interrupted()
    {
        spec.start_deadline.max(rules::ended_after(spec, spec.timeout))
    } else {
        spec.start_deadline
    }
}

/// How long after `now` a run of `fire` waits for its release, or may wait for its lock, for the
/// enabling of its job or for the end of the run that it replaces; otherwise `None`.
pub(crate) fn queue_time_left(fire: &Fire, run: &Run, now: Wall) -> Option<Duration> {
    let since = run.not_before.unwrap_or(fire.claimed);
    match run.state {
        RunState::Queued(Queue::Offset) => {
            let longest = match Spread::of(&fire.spec) {
                Some(spread) => spread.0,
                None => Duration::ZERO,
            };
            Some(time_until(since, now).min(longest))
        }
        RunState::Queued(Queue::Parent | Queue::Turn) if run.is_ready() => Some(Duration::ZERO),
        RunState::Queued(Queue::Lock | Queue::Held) => lock_time_left(fire, run, now),
        RunState::Queued(Queue::Job) if fire.kind.is_current() => {
            let spec = run_spec(fire, fire.run_id(run))?;
            if spec.concurrency != Concurrency::Replace {
                return None;
            }
            Some(remaining(since, spec.kill_grace + spec.start_deadline, now))
        }
        RunState::Open
        | RunState::Queued(Queue::Job | Queue::Start | Queue::Parent | Queue::Turn)
        | RunState::Ended(_) => None,
    }
}

/// How long after `now` the `lock_timeout` of a run of `fire` ends.
pub(super) fn lock_time_left(fire: &Fire, run: &Run, now: Wall) -> Option<Duration> {
    let since = run.not_before.unwrap_or(fire.claimed);
    let timeout = Lock::timeout_of(fire.spec_of(fire.run_id(run)))?;
    Some(backoff_left(fire, run, now) + remaining(since, timeout, now))
}

/// How long after `now` a retry may start, if the leader that decided it still leads.
pub(crate) fn retry_time_left(state: &State, job: JobId, run: RunId, now: Wall) -> Duration {
    let Some(fire) = state.fire(job, run.group) else { return Duration::ZERO };
    let Some(spec) = run_spec(fire, run) else { return Duration::ZERO };
    let Some(run) = fire.run(run) else { return Duration::ZERO };
    run_time_left(fire, run, &spec, now)
}

/// How long after `now` a retry must wait: at most its longest backoff, even if the clock was set
/// back. Other runs wait only for a fraction of a second in a one-off time.
pub(crate) fn backoff_left(fire: &Fire, run: &Run, now: Wall) -> Duration {
    if !run.is_retry() {
        return fraction_left(fire, now);
    }
    let longest = if http::is_request(&fire.spec) {
        backoff::LONG_WAIT_MAX
    } else {
        backoff::ceiling(SpecReader::new(&fire.spec).retries().get())
    };
    time_until(run.not_before.unwrap_or(now), now).min(longest)
}

/// A due time is a whole second, and is claimed at its beginning.
fn fraction_left(fire: &Fire, now: Wall) -> Duration {
    let schedule = SpecReader::new(&fire.spec).schedule();
    if fire.due == Some(now.second())
        && schedule.json().contains(&b'.')
        && let Some(at) = bellwether_cron::exact_one_off_time(&schedule.get())
        && at.second() == now.second()
    {
        return time_until(at, now);
    }
    Duration::ZERO
}

/// How long after `now` a run may start if an earlier leader has claimed it. This is the time
/// within which the job wants due times caught up, if that is longer than the usual time.
pub(crate) fn late_time_left(
    state: &State,
    scheduler: &Scheduler,
    job: JobId,
    run: RunId,
    now: Wall,
) -> Duration {
    let Some(fire) = state.fire(job, run.group) else { return Duration::ZERO };
    let Some(spec) = run_spec(fire, run) else { return Duration::ZERO };
    let Some(run) = fire.run(run) else { return Duration::ZERO };
    let usual = run_time_left(fire, run, &spec, now);
    if let Some(job) = state.job(job)
        && let Some(due) = fire.due
        && let Some(window_seconds) = scheduler.catchup_window(job, &spec, due)
        && let Ok(window_seconds) = u64::try_from(window_seconds)
    {
        let window = Duration::from_secs(window_seconds);
        return usual.max(remaining(due.wall(), window, now));
    }
    usual
}

/// The order to start the process of `run`. `spec` is the definition of its job. The worker fills
/// in the instance. `None` if the state has no such run, or the command names no program.
pub(crate) fn spawn_order(
    state: &State,
    job: JobId,
    run: RunId,
    spec: &Spec,
) -> Option<SpawnOrder> {
    let fire = state.fire(job, run.group)?;
    let job = state.job_or_deleted(job)?;
    let id = if spec.executor == Executor::Http { call_id(job, fire, run) } else { 0 };
    let tail_max = (TAILS_PER_FIRE_BYTES / fire.targets().max(1)).max(TAIL_MIN_BYTES);
    Some(SpawnOrder {
        env: environment(spec, job, fire, run, state),
        tail_max_bytes: tail_max.min(TAIL_MAX_BYTES) as u32,
        ..bare_order(run, id, spec)?
    })
}

/// The order of `run` without its environment and its share of the journal. `id` is that of its
/// call.
fn bare_order(run: RunId, id: u128, spec: &Spec) -> Option<SpawnOrder> {
    let Invocation { program, input } = invocation(run, id, spec)?;
    let cwd = if spec.cwd.is_empty() { None } else { Some(spec.cwd.clone()) };
    let mut output_limit = None;
    if spec.output_limit != OUTPUT_KEPT_BYTES {
        output_limit = Some(spec.output_limit);
    }
    Some(SpawnOrder {
        run,
        instance: Instance(0),
        program,
        env: Vec::new(),
        cwd,
        timeout_ms: spec.timeout.map_or(0, millis),
        kill_grace_ms: millis(spec.kill_grace),
        tail_max_bytes: 0,
        extras: Box::new(SpawnExtras {
            input,
            output_limit,
            limits: spec.limits.process,
            user: spec.run_as_user.clone(),
            run_limits: spec.limits.run,
            secrets: spec.secrets.requests(),
            kills_leftovers: spec.kill_leftovers,
            uid: spec.run_as_uid,
            unit: spec.unit.clone(),
        }),
    })
}

/// Lets a caller carry out `order`, if its job allows that. `may_share` says whether its receiver
/// may get it on a used connection.
pub(super) fn mark_call(order: &mut SpawnOrder, fire: &Fire, spec: &Spec, may_share: bool) {
    if !order.program.wraps_curl() || !request::can_share_process(spec) {
        return;
    }
    // A server may close a used connection at any moment. Only a retry sends the call again, and it
    // must not fail for the same reason.
    let is_first_of_several = order.run.attempt == 1 && fire.retries > 0;
    let may_reuse = may_share && is_first_of_several && request::can_share_connection(spec);
    let value = if may_reuse { KEEP_ALIVE } else { "close" };
    order.env.insert(0, (CALL_MARK.to_owned(), value.to_owned()));
}

/// A program with its standard input.
struct Invocation {
    program: Program,
    input: String,
}

/// What the node of `run` executes; `None` if the definition names no program.
fn invocation(run: RunId, id: u128, spec: &Spec) -> Option<Invocation> {
    if !spec.unit.is_empty() {
        return Some(Invocation { program: Program::Words(Vec::new()), input: String::new() });
    }
    match spec.executor {
        Executor::Http => {
            let input = request::input(spec, id, run.attempt).ok()?;
            Some(Invocation { program: Program::of(&REQUEST), input })
        }
        Executor::Shell => {
            let program = match spec.shell {
                Shell::Standard => Program::Shell(spec.command.clone()),
                Shell::Bash | Shell::At(_) => Program::Words(spec.argv().ok()?),
                Shell::None => {
                    let discarded = command_words(&spec.command).ok()?.discarded();
                    Program::discarding(discarded, spec.argv().ok()?)
                }
            };
            Some(Invocation { program, input: spec.payload.clone() })
        }
    }
}

/// What the retries and reruns of a call share on all nodes. Receivers drop an ID that they know,
/// so the way to compute it never changes, and no name can be chosen to get that of another job.
fn call_id(job: &Job, fire: &Fire, run: RunId) -> u128 {
    // Two manual runs may be claimed in one millisecond.
    let claim = claim_without_due_time(job, fire, run).unwrap_or(Index(0));
    let text = format!("{} {} {}", scheduled_for(job, fire, run).0, claim.0, job.name);
    let hash = digest(&SHA256, text.as_bytes());
    u128::from_be_bytes(std::array::from_fn(|at| hash.as_ref()[at]))
}

/// The claim of `run`, or of the run that it repeats, unless that was for a due time.
fn claim_without_due_time(job: &Job, fire: &Fire, run: RunId) -> Option<Index> {
    // The parent has new results to tell, which a receiver must not drop as a duplicate.
    if fire.kind == FireKind::AfterRerun {
        return Some(run.group);
    }
    if !fire.is_rerun() {
        return fire.due.is_none().then_some(run.group);
    }
    let original = match job.repeat_of(run.group) {
        Some(repeat) => repeat.original,
        None => job.original_of(&job.due_time_of(run)?),
    };
    let FirstDecision::Fire(group) = original else { return None };
    let repeated = job.newest_executions().find(|it| it.group == group)?;
    repeated.due.is_none().then_some(group)
}

/// Whether a retry or a rerun of `spec` should avoid the node on which it has failed. Other
/// commands may resume from the files of their failed attempt.
pub fn prefers_other_node(spec: &Spec) -> bool {
    (spec.executor == Executor::Http || spec.idempotent) && !spec.runs_on_each()
}

/// The node for the next attempt after `run`, of a job that does not run on each node. It is the
/// same node if that can start runs, as `may_stay` says, and is not drained, unless the job
/// [`prefers_other_node`]. Otherwise it is a node that may run the job, has no run of another
/// target of the fire, and for which `is_free` returns true.
pub(super) fn retry_node(
    state: &State,
    job: JobId,
    fire: &Fire,
    spec: &Spec,
    run: RunId,
    may_stay: bool,
    is_free: &dyn Fn(NodeId) -> bool,
) -> NodeId {
    let may_stay = may_stay && !state.is_drained(run.node);
    if may_stay && !prefers_other_node(spec) {
        return run.node;
    }
    let salt = i64::from(run.attempt);
    // Several hosts may be broken alike, so each gets an attempt before any gets a second.
    let is_new = |node| !fire.has_run_on(node) && is_free(node);
    let mut other = choose_other(state, spec, job, salt, &is_new);
    if other.is_none() && fire.targets() == 1 {
        other = choose_other(state, spec, job, salt, &|node| node != run.node && is_free(node));
    }
    other.unwrap_or(run.node)
}

/// The id of an execution for users: the claim, the name of the node at that time, and the attempt.
pub fn execution_id(state: &State, run: RunId) -> String {
    format!("{}-{}-{}", run.group, node_name(state, run), run.attempt)
}

/// The name that the node of `run` had when the run was claimed, or the number of the node.
pub fn node_name(state: &State, run: RunId) -> Cow<'_, str> {
    match state.name_at(run.node, run.group) {
        Some(name) => Cow::Borrowed(name),
        None => Cow::Owned(run.node.to_string()),
    }
}

/// The name of the node that has missed the due times of `skip`, whose entry has this `index`.
pub fn skip_node_name<'a>(state: &'a State, index: Index, skip: &Skip) -> Option<Cow<'a, str>> {
    Some(node_name(state, RunId { group: index, node: skip.node?, attempt: 1 }))
}

/// The job's variables, followed by those of bellwether, which a job can't override.
fn environment(
    spec: &Spec,
    job: &Job,
    fire: &Fire,
    run: RunId,
    state: &State,
) -> Vec<(String, String)> {
    let mut all: Vec<(String, String)> = Vec::new();
    match &spec.shell {
        Shell::At(path) => all.push(("SHELL".to_owned(), path.clone())),
        Shell::Bash => all.push(("SHELL".to_owned(), BASH.to_owned())),
        Shell::None | Shell::Standard => {}
    }
    for (key, value) in spec.env.iter() {
        if !is_reserved(key) {
            all.push((key.clone(), value.clone()));
        }
    }
    let execution = execution_id(state, run);
    let output_file = spec.processors.file(&execution);
    let trigger = if run.attempt > 1 { RETRY } else { fire.trigger.name() };
    let node = state.member(run.node).map_or("", |member| &member.name);
    // In the order of `RUN_VARIABLES`.
    let values: [String; RUN_VARIABLES.len()] = [
        String::from(&*job.name),
        civil::format_utc(scheduled_for(job, fire, run)),
        trigger.to_owned(),
        execution,
        run.attempt.to_string(),
        node.to_owned(),
        String::from(&*job.name),
    ];
    all.extend(RUN_VARIABLES.into_iter().map(str::to_owned).zip(values));
    if let Some(file) = output_file {
        all.push((OUTPUT_FILE.to_owned(), file));
    }
    if spec.success_codes != ExitCodes::ZERO {
        all.push((SUCCESS_CODES.to_owned(), spec.success_codes.to_string()));
    }
    if spec.skip_codes != ExitCodes::NONE {
        all.push((SKIP_CODES.to_owned(), spec.skip_codes.to_string()));
    }
    let is_command = spec.executor == Executor::Shell && spec.unit.is_empty();
    if is_command && spec.cwd.is_empty() && job.facts.ends.has_empty_directory() {
        all.push((EMPTY_DIRECTORY_MARK.to_owned(), String::new()));
    }
    let inputs = job.inputs(run.group).cloned().unwrap_or_default();
    let mut params = inputs.params().clone();
    if fire.run(run).is_some_and(|it| it.version != 0) {
        // An edit may have added parameters.
        params = spec.params.defaults().into_iter().chain(params).collect();
    }
    for (name, value) in params {
        all.push((format!("{VARIABLE_PREFIX}{name}"), value));
    }
    if let Some(due) = inputs.parent_due {
        all.push((PARENT_DUE.to_owned(), civil::format_utc(due)));
        let result = parent_result(spec, inputs.step(), run.node);
        all.push((PARENT_RESULT.to_owned(), result.word().to_owned()));
    }
    all
}

/// The result that a run on `node` follows. A job that waits for all nodes gets the worst.
fn parent_result(spec: &Spec, step: Option<&Step>, node: NodeId) -> ParentResult {
    let Some(step) = step else { return ParentResult::Succeeded };
    match step.result_on(node) {
        Some(result) if spec.run_on == RunOn::Parent => result,
        Some(_) | None => ParentResult::worst(&step.results),
    }
}

/// Whether a job can't set the variable `key`.
fn is_reserved(key: &str) -> bool {
    RUN_VARIABLES.contains(&key)
        || [OUTPUT_FILE, SUCCESS_CODES, SKIP_CODES, CALL_MARK, EMPTY_DIRECTORY_MARK].contains(&key)
}

/// The time that `run` stands for. A rerun has that of the run which it repeats.
fn scheduled_for(job: &Job, fire: &Fire, run: RunId) -> Wall {
    if fire.is_rerun()
        && let Some(original) = job.original_time(run)
    {
        return original;
    }
    match fire.due {
        Some(due) => due.wall(),
        None => fire.claimed,
    }
}

/// How much of `wait`, which began at `since`, is left.
fn remaining(since: Wall, wait: Duration, now: Wall) -> Duration {
    time_until(since + wait, now).min(wait)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
