//! Puts an explanation into words. Nothing is decided here.

use std::fmt;
use std::time::Duration;

use bellwether_base::english::counted;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::format_local;
use bellwether_cron::{Zone, duration};
use bellwether_job::ParentOn;
use bellwether_job::node_files::Source;
use bellwether_scheduler::store::{FinalState, Paused, Silence, SkipReason};

use super::explanation::{
    Account, Act, CatchupLimit, Circumstance, Deletion, End, Ended, Event, Explained, Holder,
    LaterEvent, Note, Outage, ParentEnd, ParentResult, Remedy, RunResult, Skipped, Unstarted,
};
use crate::listed;
use crate::runs::activity::{Activity, OpenRun};
use crate::types::Stage;
use bellwether_api_types::reason;

/// Writes the sentences of an explanation.
#[derive(Clone)]
pub(super) struct Wording {
    /// The zone of the job, in which times are shown.
    pub(super) zone: Zone,
    /// The zone of who asks.
    pub(super) reader: Option<Zone>,
}

impl fmt::Debug for Wording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.zone.name())
    }
}

impl Wording {
    /// `output` is that of [`Explained::awaited_output`]; `None` if it was dropped.
    pub(super) fn text(&self, explained: &Explained, output: Option<&[u8]>) -> String {
        let mut sentences = Vec::new();
        for circumstance in &explained.circumstances {
            sentences.push(self.circumstance(circumstance));
        }
        for account in [&explained.account].into_iter().chain(&explained.last_problem) {
            let Account { notes, event, later, .. } = account;
            sentences.extend(notes.iter().map(|note| self.note(note)));
            sentences.push(self.event(event, output));
            sentences.extend(later.iter().map(|later| self.later(later)));
        }
        sentences.join(" ")
    }

    pub(super) fn time(&self, at: Second) -> String {
        format_local(at, &self.zone, self.reader.as_ref())
    }

    fn circumstance(&self, circumstance: &Circumstance) -> String {
        match circumstance {
            Circumstance::Silence(silence, now) => self.silence(silence, *now),
            Circumstance::Stalled(why) => format!("At the moment, {why}."),
            Circumstance::Stopped(causes) => format!("It is stopped: {}.", causes.join("; ")),
            Circumstance::UnsuccessfulParent(end) => self.parent(end),
            Circumstance::Blocked(why) => format!("The job is blocked: {why}."),
            Circumstance::Long { node, clause } => format!("On {node}, {clause}."),
            Circumstance::Deleted(deletion) => self.deleted(deletion),
            Circumstance::Completed(at) => {
                format!("The job is ephemeral, so it was deleted at {}.", self.time(*at))
            }
            Circumstance::AlwaysReplaced(count) => {
                format!(
                    "Each run is replaced by the next one before it ends, {count} times in a row."
                )
            }
        }
    }

    fn silence(&self, silence: &Silence, now: Wall) -> String {
        let Silence { since, until, author, note } = silence;
        let head = if now < *since {
            "A silence is planned"
        } else if now < *until {
            "The job is silenced"
        } else {
            "The job was silenced"
        };
        let since = self.time(since.second());
        let until = self.time(until.second());
        format!("{head} from {since} to {until}, by {author}{}.", quoted(note))
    }

    fn note(&self, note: &Note) -> String {
        let was = |is_manual: bool| if is_manual { "was requested" } else { "was due" };
        match note {
            Note::Due { at, is_manual } => format!("It {} at {}.", was(*is_manual), self.time(*at)),
            Note::DeferredStep => "Its parent_job has ended, so it starts after the pause.".into(),
            Note::LastSuccess(None) => "It has never succeeded.".into(),
            Note::LastSuccess(Some(at)) => format!("It last succeeded at {}.", self.time(*at)),
            Note::EarlierDue { at, is_manual, success } => format!(
                "It last succeeded at {}. Before that, it {} at {}.",
                self.time(*success),
                was(*is_manual),
                self.time(*at)
            ),
            Note::Superseded(outcome) => {
                let outcome = outcome.map_or("is still open", result);
                format!("Another run decides its due time, which {outcome}.")
            }
            Note::StoredAgain(due) => format!(
                "The job was stored again after its run for {}, which is not repeated.",
                self.time(*due)
            ),
            Note::RerunOf(due) => format!("The due time {} was rerun.", self.time(*due)),
            Note::OlderVersion(version) => {
                format!("The run has version {version}; the job was changed since.")
            }
            Note::Params(values) => format!("The run has {values}."),
        }
    }

    fn event(&self, event: &Event, output: Option<&[u8]>) -> String {
        match event {
            Event::CreatedLater(at) => format!("The job exists since {}.", self.time(*at)),
            Event::Deleted(deletion) => self.deleted(deletion),
            Event::RestoredLater(at) => format!(
                "That is not known here: the job was restored at {}, and a backup has no runs.",
                self.time(*at)
            ),
            Event::Disabled { by, note, end } => self.disabled(by.as_ref(), note, end.as_ref()),
            Event::NotStarted(at) => format!("Its starts_at is {}.", self.time(*at)),
            Event::Expired(at) => format!("Its expires_at was {}.", self.time(*at)),
            Event::Paused(paused) => self.paused(paused),
            Event::WasPaused { from, until, note } => format!(
                "The cluster was paused from {} to {}{}.",
                self.time(*from),
                self.time(*until),
                quoted(note)
            ),
            Event::AfterParent(end) => self.parent(end),
            Event::OnlyManual => "It has no due times: it has only manual runs.".into(),
            Event::NotDueYet(Some(first)) => {
                format!(
                    "It has not been due since it was stored. It is due at {}.",
                    self.time(*first)
                )
            }
            Event::NotDueYet(None) => "It is never due.".into(),
            Event::NotDue { nearest, is_moved } => self.not_due(nearest, *is_moved),
            Event::ScheduleChanged { old, by } => format!(
                "At that time the schedule was \"{old}\"; {} changed it at {}.",
                by.actor,
                self.time(by.at)
            ),
            Event::Future => "That time has not come yet. It is due then.".into(),
            Event::Undecided(codes) if codes.is_empty() => {
                "It is due, and waits for the leader or for a node that can run it.".into()
            }
            Event::Undecided(codes) => {
                format!("It is due, and the cluster is not ready: {}.", codes.join(", "))
            }
            Event::Forgotten(keep) => format!(
                "That is no longer known: a job keeps its last {keep} runs. The journal may still \
                 have it: bellwether journal dump."
            ),
            Event::Stage(Stage::Missed, clause) => format!("It is missed: {clause}."),
            Event::Stage(_, clause) => format!("{}.", clause.replacen("it", "It", 1)),
            Event::Skipped(skip) => skipped(skip),
            Event::DecidedLate(at) => {
                format!("It was decided only at {}, too late to be caught up.", self.time(*at))
            }
            Event::Interrupted { cause, from, until } => self.outage(cause, *from, *until),
            Event::Open { run, node, awaited } => self.open(run, node, awaited),
            Event::Unstarted(run) => unstarted(run),
            Event::Ended(run) => self.ended(run, output),
        }
    }

    fn deleted(&self, deletion: &Deletion) -> String {
        match deletion {
            Deletion::By(Act { at, actor }) => {
                format!("The job was deleted at {} by {actor}.", self.time(*at))
            }
            Deletion::WithoutFile(at) => format!(
                "At the restore at {}, its file had not arrived. It does not run without that.",
                self.time(*at)
            ),
            Deletion::Unknown => "The job was deleted.".into(),
        }
    }

    fn disabled(&self, by: Option<&Act>, note: &str, end: Option<&End>) -> String {
        let since = match by {
            Some(Act { at, actor }) => format!(" from {} on, by {actor}", self.time(*at)),
            None => String::new(),
        };
        let end = match end {
            Some(End::Past(at)) => format!(" It was enabled again at {}.", self.time(*at)),
            Some(End::Future(at)) => format!(" It is enabled again at {}.", self.time(*at)),
            None => String::new(),
        };
        format!("It was disabled{since}{}.{end}", quoted(note))
    }

    fn paused(&self, pause: &Paused) -> String {
        let Paused { since, note, until, author, .. } = pause;
        let mut text =
            format!("The cluster is paused since {}{}.", self.time(*since), quoted(note));
        if !author.is_empty() {
            text += &format!(" It was paused by {author}.");
        }
        if let Some(until) = until {
            text += &format!(" The pause ends at {}.", self.time(*until));
        }
        if pause.keeps_due_times() {
            text += " Due times follow catchup when it ends, and chains continue.";
        }
        text
    }

    fn parent(&self, ParentEnd { parent, starts_on, last }: &ParentEnd) -> String {
        let last = match last {
            ParentResult::Hidden => "you cannot see".into(),
            ParentResult::None => format!("had no run on record; see: bellwether why {parent}"),
            ParentResult::Ended { result: end, at, is_in_pause, was_disabled } => {
                let obstacle = if *is_in_pause {
                    ", but in a pause, when no dependent job starts"
                } else if *was_disabled {
                    ", but while this job was disabled"
                } else {
                    ""
                };
                format!("{} at {}{obstacle}", result(*end), self.time(*at))
            }
            ParentResult::Partial { node, at, other, result: end } => {
                let what = end.map_or("had not ended", result);
                format!("succeeded on {node} at {}, but {what} on {other}", self.time(*at))
            }
        };
        let event = match starts_on {
            ParentOn::Success => "success",
            ParentOn::Failure => "failure",
            ParentOn::Always => "run",
        };
        format!("It runs after each {event} of {parent}, which {last}.")
    }

    fn not_due(&self, nearest: &[Second], is_moved: bool) -> String {
        let nearest: Vec<String> = nearest.iter().map(|at| self.time(*at)).collect();
        let clock = if is_moved {
            " The clocks were changed around that time, which moved it."
        } else {
            ""
        };
        if nearest.is_empty() {
            format!("It was not due then, nor at any other time.{clock}")
        } else {
            format!("It was not due then. Nearest: {}.{clock}", nearest.join(" and "))
        }
    }

    fn outage(&self, cause: &Outage, from: Second, until: Second) -> String {
        let from = self.time(from);
        let until = self.time(until);
        match cause {
            Outage::NoLeader(node) => format!(
                "No server led the cluster: its last record before is from {from}, and {} took \
                 over at {until}.",
                node.as_deref().unwrap_or("a server")
            ),
            Outage::Stopped(node) => format!(
                "The agent on {node} was not running: its last record before is from {from}, and \
                 it was back at {until}."
            ),
            Outage::DiskFull => format!("The disk of a server was full from {from} to {until}."),
            Outage::Clock => format!(
                "The leader's clock went from {from} to {until} at once: its machine slept, or the \
                 clock was set."
            ),
        }
    }

    /// `awaited` is the clause about what the run waits for.
    fn open(&self, run: &OpenRun, node: &str, awaited: &str) -> String {
        let since = self.time(run.started.second());
        let obstacle = run.obstacle.map(|cause| format!("{node} {}", cause.predicate()));
        match (run.activity, obstacle) {
            (Activity::Queued(_), Some(_)) if run.awaits_any_node => {
                format!("It is queued: {awaited}.")
            }
            (Activity::Queued(_), Some(obstacle)) => format!("It is queued: {obstacle}."),
            (Activity::Queued(_), None) if awaited.is_empty() => {
                format!("It is queued: {node} is about to start it.")
            }
            (Activity::Queued(_), None) => format!("It is queued: {awaited}."),
            (Activity::Running | Activity::Lost, None) => {
                format!("It has been running on {node} since {since}.")
            }
            (_, Some(obstacle)) => format!("It may be running since {since}, but {obstacle}."),
            (Activity::Unknown(_), None) => format!("It may be running on {node} since {since}."),
        }
    }

    fn ended(&self, run: &Ended, output: Option<&[u8]>) -> String {
        let mut text = String::new();
        if let Some(node) = &run.lost_on {
            text += &format!("Its run on {node} was lost. ");
        }
        if run.ending.end != FinalState::Succeeded && run.succeeded > 0 {
            text +=
                &format!("It succeeded on {} of {}. ", run.succeeded, counted(run.nodes, "node"));
        }
        text += &self.course(run);
        let output = if run.output.is_some() { output } else { Some(&[][..]) };
        let cause = if run.is_still_running {
            "it is still running".into()
        } else {
            run.cause.describe_with_line(output)
        };
        match cause.trim_end_matches('.') {
            "" => format!("{text}."),
            // The other nodes may have other causes.
            cause if run.alike > 1 => format!("{text}. On {}: {cause}.", run.node),
            cause => format!("{text}: {cause}."),
        }
    }

    /// When and where a run has run, and how it has ended.
    fn course(&self, Ended { ending, node, attempt, alike, .. }: &Ended) -> String {
        let took = duration::format(Duration::from_millis(ending.duration_ms));
        let started = self.time(ending.started.second());
        let tries = if *attempt > 1 { format!(" at attempt {attempt}") } else { String::new() };
        let others = match alike {
            0 | 1 => String::new(),
            2 => " and one other node".into(),
            _ => format!(" and {} other nodes", alike - 1),
        };
        let end = result((*ending).into());
        if ending.end != FinalState::Lost {
            let mut text =
                format!("It ran at {started} on {node}{others} and {end}{tries} after {took}");
            // The cause of a failure has the status.
            if ending.is_done()
                && let Some(status) = ending.http_status
            {
                text += &format!(", with the status {status}");
            }
            return text;
        }
        if ending.exit_code.is_some() || ending.signal.is_some() {
            let how = ending.exit_code.map_or("a signal".into(), |code| format!("status {code}"));
            return format!(
                "{node} has later reported that it ran at {started} and ended with {how} after \
                 {took}. It had been given up as lost"
            );
        }
        let lost = self.time(ending.finished.second());
        let is_known = ending.started < ending.finished;
        let since = if is_known { format!(" since {started}") } else { String::new() };
        format!("It may have run{since} on {node}{others}, and {end}{tries} at {lost}")
    }

    fn later(&self, later: &LaterEvent) -> String {
        match later {
            LaterEvent::AwaitedCatchup { nodes, needs_each, until } => {
                let names: Vec<&str> = nodes.iter().map(String::as_str).collect();
                let which = match names.len() {
                    1 => "",
                    _ if *needs_each => "each of ",
                    _ => "one of ",
                };
                let by =
                    until.map_or_else(String::new, |until| format!(" by {}", self.time(until)));
                format!(
                    "It is caught up if {which}{} can work again{by}, unless a newer due time \
                     takes its place.",
                    listed(&names)
                )
            }
            LaterEvent::Acknowledged(Some(Act { at, actor }), reason) => {
                format!("It was acknowledged at {} by {actor}{}.", self.time(*at), quoted(reason))
            }
            LaterEvent::Acknowledged(None, _) => "It was acknowledged.".into(),
            LaterEvent::NotCaughtUp(limit) => not_caught_up(*limit),
            LaterEvent::DroppedBy(Act { at, actor }) => {
                format!("It was dropped when {actor} changed the job at {}.", self.time(*at))
            }
            LaterEvent::ForgottenRerun => {
                "It was rerun later, but that run is no longer kept.".into()
            }
            LaterEvent::AwaitedLock(clause) => format!("That run is queued: {clause}."),
            LaterEvent::StillRunning { id, node, since } => {
                format!("The run {id} has been running on {node} since {}.", self.time(*since))
            }
        }
    }
}

fn not_caught_up(limit: CatchupLimit) -> String {
    match limit {
        CatchupLimit::Skip => "Its catchup is skip, so it is not run later.".into(),
        CatchupLimit::Latest => "Its catchup is latest, so only the newest due time is run.".into(),
        CatchupLimit::Max(max) => format!("Its catchup_max allows only the newest {max} to run."),
        CatchupLimit::Window(late) => {
            format!("It was {} late, which exceeds its catchup_window.", duration::format(late))
        }
    }
}

pub(super) fn remedy(remedy: &Remedy) -> String {
    match remedy {
        Remedy::Enable => "Enable the job.".into(),
        Remedy::EditFile(Source { node, path }) => {
            format!("Remove disabled = true from {path} on {node}.")
        }
        Remedy::Unpause => "End the pause.".into(),
        Remedy::RunLessOften => "Run it less often, or set concurrency to forbid or queue.".into(),
        Remedy::Undrain(node) => format!("To end the drain: bellwether node undrain {node}"),
        Remedy::EditTags(job) => {
            format!("No node can run it. Add one, or change its tags: bellwether job edit {job}")
        }
        Remedy::Kill(run) => format!("To end it: bellwether kill {run}"),
        Remedy::RunLate(command) => format!("To run it now: {command}"),
        Remedy::EnableAndRun(command) => format!("To run it now, enable it, and then: {command}"),
        Remedy::UnpauseAndRun(command) => {
            format!("To run it now, end the pause, and then: {command}")
        }
        Remedy::Rerun(command) => format!("To repeat it: {command}"),
        Remedy::RerunOrAcknowledge { run, job } => format!(
            "To repeat it: bellwether rerun {run}. \
             To give it up: bellwether ack {job} --reason TEXT"
        ),
        Remedy::Resume(command) => format!("To resume it: {command}"),
        Remedy::AskAbout(job) => format!("For the cause: bellwether why {job}"),
        Remedy::AboutNode(advice) => advice.clone(),
    }
}

fn skipped(Skipped { reason, node, holder, full_queue }: &Skipped) -> String {
    let head = if *reason == SkipReason::Lost { "It may have run" } else { "It was not started" };
    let node = node.as_ref().map_or(String::new(), |node| format!(" ({node})"));
    let queue = match full_queue {
        Some(max) => format!(", and its queue was full (queue_max = {max})"),
        None => String::new(),
    };
    format!("{head}: {}{node}{queue}{}.", reason::of_skip(*reason), held(holder.as_ref()))
}

fn unstarted(Unstarted { cause, holder, node, attempt, succeeded, .. }: &Unstarted) -> String {
    let why = cause.describe(Some(&[])) + &held(holder.as_ref());
    match succeeded {
        _ if *attempt > 1 => format!("It failed at attempt {}: {why}.", attempt - 1),
        0 => format!("It did not start on {node}: {why}."),
        1 => format!("It succeeded on one node, but did not start on {node}: {why}."),
        count => format!("It succeeded on {count} nodes, but did not start on {node}: {why}."),
    }
}

fn held(holder: Option<&Holder>) -> String {
    holder.map_or(String::new(), |Holder { lock, name }| format!("; {lock} was held by {name}"))
}

/// A user's note after a colon.
fn quoted(note: &str) -> String {
    if note.is_empty() { String::new() } else { format!(": \"{note}\"") }
}

fn result(result: RunResult) -> &'static str {
    match result.end {
        _ if result.is_idle => "had nothing to do",
        FinalState::Succeeded => "succeeded",
        FinalState::Failed => "failed",
        FinalState::Killed => "was killed",
        FinalState::TimedOut => "timed out",
        FinalState::Lost => "was lost",
        FinalState::Skipped | FinalState::Missed => "did not start",
    }
}
