//! Writes the transcripts of simulated clusters. They contain faults, leaders, committed records,
//! and messages about runs. They omit elections and beats, which are in the transcripts of the
//! consensus.

use bellwether_consensus::transcript;
use bellwether_cron::civil;
use bellwether_scheduler::run::session::{RunReport, SessionBody};
use bellwether_scheduler::store::{Entry, MemberState, Record, SetBack};

use super::machine::SECOND;
use super::plan::Fault;
use super::world::World;
use crate::PeerMessage;

impl World {
    /// Adds a line, unless it repeats the last one.
    pub(super) fn say(&mut self, line: &str) {
        let last = self.tale.as_ref().and_then(|lines| lines.last());
        if last.is_none_or(|last| !last.ends_with(&line.replace("0000000", "n"))) {
            transcript::add(&mut self.tale, self.t, line);
        }
    }

    pub(super) fn remark(&mut self, remark: &str) {
        transcript::remark(&mut self.tale, remark);
    }

    /// Adds the records that were committed after the first `before` ones. Also adds whether `at`
    /// has become leader or has stopped leading; `led` is the earlier state.
    pub(super) fn tell_news(&mut self, at: usize, before: usize, led: bool) {
        let new = self.watch.committed[before..].iter().map(super::super::disk::decode);
        let lines: Vec<String> = new.filter_map(|entry| self.record_in_words(&entry)).collect();
        lines.iter().for_each(|line| self.say(line));
        let id = self.machines[at].id;
        match (led, self.machines[at].leads) {
            (false, true) => self.say(&format!("{id} leads")),
            (true, false) => self.say(&format!("{id} leads no more")),
            (true, true) | (false, false) => {}
        }
    }

    fn record_in_words(&self, entry: &Entry) -> Option<String> {
        let record = match &entry.record {
            Record::Keyed(keyed) => &keyed.record,
            record => record,
        };
        let name = |id| self.watch.oracle.state.job(id).map_or("a job", |job| &job.name);
        let what = match record {
            Record::Claim(claim) => {
                let targets: Vec<String> = claim.targets.iter().map(ToString::to_string).collect();
                let due = claim.due.map(|due| civil::format_utc(due.wall()));
                let due = due.map_or(String::new(), |due| format!(" for {due}"));
                format!(
                    "{} is to run{due} on {}, as {}",
                    name(claim.job),
                    targets.join(" "),
                    entry.index
                )
            }
            Record::Finished(finished) => {
                let why = finished.ending.reason.map_or(String::new(), |why| format!(", {why:?}"));
                format!("{} has ended: {:?}{why}", finished.run, finished.ending.end)
            }
            Record::Skip(skip) => {
                format!(
                    "{} due times of {} are skipped: {:?}",
                    skip.count,
                    name(skip.job),
                    skip.reason
                )
            }
            Record::Release(run) => format!("{run} is released"),
            Record::Move { run, node } => format!("{run} moves to {node}"),
            Record::Condition { node, condition: Some(it) } => {
                format!("{node} {}", it.cause.predicate())
            }
            Record::Problem(problem) => format!("problem {}", problem.finding.id()),
            Record::ProblemForgotten(finding) => format!("forget problem {}", finding.id()),
            Record::Stop { node } => format!("{node} stops"),
            Record::Condition { node, condition: None } => format!("{node} works again"),
            Record::Retry(retry) => format!("{} is tried again on {}", retry.run, retry.node),
            Record::ClockCorrected { to } => {
                format!("the clock is corrected to {}", civil::format_utc(to.wall()))
            }
            Record::ClockSetBack(SetBack { to, jobs }) => {
                let to = civil::format_utc(to.wall());
                format!("the clock was set back to {to}, and {} jobs go on", jobs.len())
            }
            Record::ClockReturned(returned) => {
                let until = civil::format_utc(returned.until.wall());
                format!("{} was decided until {until} before", name(returned.job))
            }
            Record::Node(member) if member.state == MemberState::Left => {
                format!("{} has left", member.id)
            }
            Record::Operation(operation) => format!("{operation:?}"),
            Record::HistoryCleared(job) => format!("the history of {} is cleared", name(*job)),
            Record::Notifications(changes) => format!(
                "{} notices were decided, {} messages settled",
                changes.decided.len(),
                changes.settled.len()
            ),
            Record::Interruption(one) => format!("nothing was decided for a time: {:?}", one.cause),
            Record::Node(_)
            | Record::EpochStart { .. }
            | Record::Config(_)
            | Record::JobPut(_)
            | Record::Withdrawal(_)
            | Record::LatePut(_)
            | Record::Rollback(_)
            | Record::JobReturn(_)
            | Record::JobDelete { .. }
            | Record::Keyed(_)
            | Record::Checkpoint { .. }
            | Record::RestorePart(_)
            | Record::RestoreCommit(_) => return None,
        };
        Some(format!("committed: {what}"))
    }

    /// Adds a session message that is about a run.
    pub(super) fn tell_word(&mut self, (from, to): (usize, usize), message: &PeerMessage) {
        let PeerMessage::Session(message) = message else { return };
        if self.tale.is_none() {
            return;
        }
        let what = match &message.body {
            SessionBody::Order(order) => format!("start {}", order.spawn.run),
            SessionBody::Question(run) => format!("what became of {run}?"),
            SessionBody::Report(run, RunReport::NeverStarted) => format!("{run} never started"),
            SessionBody::Report(run, RunReport::Starting) => format!("{run} is starting"),
            SessionBody::Report(run, RunReport::Running(_)) => format!("{run} is running"),
            SessionBody::Report(run, RunReport::Ended(ending, _)) => {
                format!("{run} ended: {:?}", ending.end)
            }
            SessionBody::Withdraw(run) => format!("give {run} back"),
            SessionBody::Report(run, RunReport::Withdrawn) => format!("{run} is given back"),
            SessionBody::Report(run, RunReport::Kept) => format!("{run} may have started"),
            SessionBody::Kill(run) => format!("end {run}"),
            SessionBody::Publish(run, _) => format!("log the output of {run}"),
            SessionBody::Settle(run) => format!("the end of {run} is committed"),
            SessionBody::Over(Some(why)) => format!("no: {why}"),
            SessionBody::Greeting(_)
            | SessionBody::Beat(..)
            | SessionBody::ConditionWanted
            | SessionBody::Briefing(_)
            | SessionBody::Retired
            | SessionBody::Host(_)
            | SessionBody::Files(_)
            | SessionBody::FilesStored(_)
            | SessionBody::Condition(_)
            | SessionBody::Welcome(..)
            | SessionBody::Over(None) => return,
        };
        let line = format!("{} → {}  {what}", self.machines[from].id, self.machines[to].id);
        self.say(&line);
    }

    pub(super) fn tell_fault(&mut self, fault: &Fault) {
        let name = |at: &usize| self.machines[*at].id.to_string();
        let line = match fault {
            Fault::Machine(at, span) => {
                format!("{} loses its power for {} s", name(at), span / SECOND)
            }
            Fault::Part(side, span) => {
                let side: Vec<String> = side.iter().map(name).collect();
                format!("{} is cut off for {} s", side.join(" "), span / SECOND)
            }
            other => format!("{other:?}"),
        };
        self.say(&line);
    }
}
