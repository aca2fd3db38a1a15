//! Says why a job did or did not run at some time.
//!
//! The response comes only from what the cluster has recorded, never from a guess. What is no
//! longer kept is called forgotten.

mod controls;
mod history;
mod moment;
pub(crate) mod reply;

use crate::cluster::health::{NO_COMMIT, why_no_commit};
use crate::jobs::offsets;
use crate::response::stream::{Items, ResponseStream};
use crate::router::params::READER_ZONE;
use crate::runs::render::HistoryEntry;
use crate::status::standing;
use crate::{ApiAction, ApiView, Call, Handled};
use bellwether_base::time::{Second, Wall};
use bellwether_core::cron::civil::format_local;
use bellwether_core::cron::{JobTraits, Schedule, Zone};
use bellwether_core::job::SpecReader;
use bellwether_core::job::format::canonical::disabled_reason;
use bellwether_core::job::node_files::Source;
use bellwether_core::json::object::ToJson;
use bellwether_core::run::blocked::Blockage;
use bellwether_core::schedule::replaced_in_a_row;
use bellwether_core::store::{Impairment, Job, JobTiming, Paused, Revision};
use bellwether_http::{Body, Response};
use moment::Subject;
use reply::Explained;
use reply::WhyReply;

/// The question: a job, and a time of at most a day.
#[derive(Clone)]
struct WhyQuestion<'a> {
    view: &'a ApiView<'a>,
    job: &'a Job,
    zone: Zone,
    /// The zone of who asks.
    reader: Option<Zone>,
    /// The first second, and the one after the last.
    from: Second,
    until: Second,
}

/// When a job was due at some time in the past.
struct InForce<'a> {
    timing: &'a JobTiming,
    disabled: bool,
    note: String,
    /// The change that began this, if it is known.
    since: Option<&'a Revision>,
    /// The change that ended this.
    ended: Option<&'a Revision>,
}

/// Explains what happened at the time in the query, or at the newest due time without a success.
pub(crate) fn explain(call: &Call<'_>) -> Handled {
    let view = call.view;
    let (job, subject) = moment::subject(call)?;
    // A change in this second holds from the next one on.
    let from = view.now.wall.second().plus(1);
    let zone = moment::zone_of(view, &job.timing);
    let reader = view.zones.zone(call.text(&READER_ZONE).unwrap_or(view.default_zone));
    let current = WhyQuestion { view, job, zone, reader, from, until: from.plus(1) };
    let is_latest = matches!(subject, Subject::Latest);
    let (question, mut explained) = match subject {
        Subject::Latest => current.latest(),
        Subject::Time(at) => {
            let is_minute = at.0 % 60 == 0 && current.about(at, 1).due().is_none();
            current.about(at, if is_minute { 60 } else { 1 }).explained()
        }
        Subject::Day(from, until) => current.about(from, until - from).narrowed().explained(),
        Subject::Execution(shown) => current.execution(&shown),
    };
    question.add_context(&mut explained);
    question.add_awaited_lock(&mut explained);
    question.add_blockage(&mut explained, is_latest);
    question.add_awaited_parent(&mut explained, is_latest);
    question.add_stall(&mut explained, is_latest);
    question.add_silence(&mut explained, is_latest);
    // Only the leader knows what an open run waits for.
    if matches!(explained.slug, "waiting" | "running") && view.leads.is_none() {
        return Ok(ApiAction::Forward);
    }
    let reply = question.reply(explained);
    let Some((_, record)) = reply.explained.pending else {
        return Ok(ApiAction::Now(Response::json(200, reply.object().to_json())));
    };
    let stream = ResponseStream::new(Items::Why(Some(Box::new(reply)), record));
    Ok(ApiAction::Stream(Response::new(200, Body::Empty), Box::new(stream.single())))
}

/// When a suspension has ended. One that ends by itself is kept up to its last millisecond.
fn end_of(until: Wall) -> Second {
    Wall(until.0.saturating_add(1)).second()
}

/// The slug that says why the history of `job` has no result for the past due time `at`.
pub(crate) fn why_absent(view: &ApiView<'_>, job: &Job, at: Second) -> &'static str {
    let zone = moment::zone_of(view, &job.timing);
    let question = WhyQuestion { view, job, zone, reader: None, from: at, until: at.plus(1) };
    question.not_owed().unwrap_or_else(|| question.forgotten()).slug
}

impl WhyQuestion<'_> {
    /// The question about the same job and other seconds.
    fn about(&self, from: Second, seconds: i64) -> Self {
        Self { from, until: from.plus(seconds), ..self.clone() }
    }

    fn explained(self) -> (Self, Explained) {
        let explained = self.explanation();
        (self, explained)
    }

    /// Explains what keeps the job from running now, or else its newest due time without a success.
    fn latest(self) -> (Self, Explained) {
        let is_idle = !self.job.has_open_fire() && self.view.state.job(self.job.id).is_some();
        let obstacle = if is_idle { self.obstacle() } else { None };
        match (obstacle, self.newest(..)) {
            (None, Some(due)) => {
                let question = self.about(due.at, 1);
                let explained = question.of_latest(&due);
                (question, explained)
            }
            (Some(mut explained), _) => {
                explained.text += &self.last_problem().unwrap_or_default();
                (self, explained)
            }
            (None, None) => match (self.deleted(), self.passed_unrun()) {
                (Some(explained), _) => (self, explained),
                (None, Some(due)) => {
                    let question = self.about(due, 1);
                    let mut explained = question.explanation();
                    explained
                        .text
                        .insert_str(0, &format!("It was due at {}. ", question.show(due)));
                    (question, explained)
                }
                (None, None) => {
                    let explained = self.never();
                    (self, explained)
                }
            },
        }
    }

    /// Narrows a day to its newest due time without a success, its newest one, or its first one.
    fn narrowed(self) -> Self {
        let from = self.from.max(self.job.created.second().plus(1));
        let first_due = || Self { from, ..self.clone() }.due();
        match self.newest(self.from..self.until).map(|due| due.at).or_else(first_due) {
            Some(at) => self.about(at, 1),
            None => self,
        }
    }

    fn execution(&self, shown: &HistoryEntry<'_>) -> (Self, Explained) {
        let question = self.about(shown.due_time(), 1);
        let explained = question.of_execution(shown);
        (question, explained)
    }

    /// Who deleted the job and when; `None` if it exists.
    fn deleted(&self) -> Option<Explained> {
        if self.view.state.job(self.job.id).is_some() {
            return None;
        }
        let details = self.job.deletion().map_or(String::new(), |deletion| {
            format!(" at {} by {}", self.show(deletion.until.second()), deletion.actor)
        });
        Some(Explained::new("deleted", format!("The job was deleted{details}.")))
    }

    /// Adds what holds for the job as a whole to the explanation of one time.
    fn add_context(&self, explained: &mut Explained) {
        if let Some(deleted) = self.deleted() {
            if explained.slug != deleted.slug {
                explained.text = format!("{} {}", deleted.text, explained.text);
            }
            explained.advice.clear();
        } else if let Some(count) = replaced_in_a_row(self.job)
            && self.is_replaced(explained)
        {
            explained.text = format!(
                "Each run is replaced by the next one before it ends, {count} times in a row. {}",
                explained.text
            );
            explained.advice = "Run it less often, or set concurrency to forbid or queue.".into();
        }
    }

    /// Says that a failed node blocks the job, if the question is about the present or about a time
    /// that the blockage explains.
    fn add_blockage(&self, explained: &mut Explained, is_latest: bool) {
        let view = self.view;
        let job = self.view.state.job(self.job.id);
        let blockage = job.and_then(|job| view.blockage(job, &|id| view.has_failed(id)));
        let Some(Blockage { since, reason, advice, .. }) = blockage else { return };
        let is_effect = matches!(explained.slug, "overlap" | "parent" | "waiting" | "running");
        if is_latest || is_effect && since.second() < self.until {
            explained.text = format!("The job is blocked: {reason}. {}", explained.text);
            explained.advice = advice;
        }
    }

    /// Says why the leader starts nothing, if the question is about the present.
    fn add_stall(&self, explained: &mut Explained, is_latest: bool) {
        let view = self.view;
        let is_full = view.impairment(view.me) == Some(Impairment::DiskFull);
        let is_stalled = view.not_ready.contains(&NO_COMMIT) || is_full;
        if is_stalled && (is_latest || explained.slug == "waiting") {
            let why = why_no_commit(view, !view.scope.is_limited());
            explained.text = format!("At the moment, {why}. {}", explained.text);
        }
    }

    /// Whether `explained` is about a run that is open or was replaced.
    fn is_replaced(&self, explained: &Explained) -> bool {
        let runs = self.job.newest_executions();
        let mut latest =
            runs.take_while(|run| run.run.outcome().is_none_or(|end| end.is_replaced()));
        !explained.executions.is_empty()
            && latest.any(|run| run.scheduled_for().second() < self.until)
    }

    fn reply(&self, explained: Explained) -> WhyReply {
        let ApiView { scheduler, state, now, .. } = *self.view;
        WhyReply {
            explained,
            job_name: self.job.name.to_string(),
            at: self.from.wall(),
            timezone: self.zone.name().to_owned(),
            schedule: self.in_force().map(|valid| valid.timing.schedule.clone()),
            next: scheduler.next_due(self.job, now).map(Second::wall),
            next_run: scheduler.next_run(state, self.job, now).map(Second::wall),
            offsets: offsets::of(self.view, self.job, usize::MAX),
            standing_problems: standing::of_job(self.view, self.job),
        }
    }

    fn explanation(&self) -> Explained {
        self.ran()
            .or_else(|| self.not_owed())
            .or_else(|| self.skipped())
            .or_else(|| self.undecided())
            .unwrap_or_else(|| self.forgotten())
    }

    /// Why no run was to be expected.
    fn not_owed(&self) -> Option<Explained> {
        self.not_there()
            .or_else(|| self.obstacle())
            .or_else(|| self.without_due_times())
            .or_else(|| self.not_due())
    }

    /// The first due time of a job without any history, if that has passed.
    fn passed_unrun(&self) -> Option<Second> {
        let mut first = self.job.updated.second().plus(1);
        if self.view.scheduler.next_due(self.job, self.view.now).is_none() {
            // Its only due time may have passed in a suspension.
            first = self.job.created.second().max(self.job.anchor).plus(1);
        }
        let decided = self.job.decided_until.min(self.view.now.wall.second());
        self.view.past().scheduled(self.job, &(first..=decided)).next()
    }

    /// Why a job without any history has never run.
    fn never(&self) -> Explained {
        let next = || match self.view.scheduler.next_due(self.job, self.view.now) {
            Some(next) => format!("It has not been due yet. It is due at {}.", self.show(next)),
            None => "It is never due.".to_owned(),
        };
        self.without_due_times().unwrap_or_else(|| Explained::new("not_due", next()))
    }

    /// A time as the job's zone shows it.
    fn show(&self, at: Second) -> String {
        format_local(at, &self.zone, self.reader.as_ref())
    }

    /// The job did not exist yet, or no longer.
    fn not_there(&self) -> Option<Explained> {
        let created = self.job.created.second();
        if self.until <= created || self.due().is_some_and(|due| due <= created) {
            let text = format!("The job exists since {}.", self.show(created));
            return Some(Explained::new("created_later", text));
        }
        let deletion = self.job.deletion()?;
        if self.from > deletion.until.second() { self.deleted() } else { None }
    }

    /// When the job was due at the time of the question; `None` if that is no longer known.
    fn in_force(&self) -> Option<InForce<'_>> {
        let job = self.job;
        let revisions = self.job.revisions();
        let at = revisions.iter().position(|revision| self.from <= revision.until.second());
        let Some(at) = at else {
            let timing = &*job.timing;
            let disabled = job.facts.disabled;
            // Changes that are older than the audit trail may have left no revision.
            let trail = self.view.state.audit().next().map(|entry| entry.wall.second());
            let is_known = !revisions.is_empty()
                || job.updated.second() <= self.from
                || trail.is_some_and(|first| first <= self.from);
            if !is_known {
                return None;
            }
            let note = disabled_reason(&job.spec);
            return Some(InForce { timing, disabled, note, since: revisions.last(), ended: None });
        };
        let revision = &revisions[at];
        let since = at.checked_sub(1).map(|before| &revisions[before]);
        if since.is_none() && revisions.len() >= bellwether_core::store::REVISIONS_MAX {
            return None;
        }
        Some(InForce {
            timing: &revision.timing,
            disabled: revision.disabled,
            note: revision.note.clone(),
            since,
            ended: Some(revision),
        })
    }

    /// Something kept the job from being due, whatever its schedule says.
    fn obstacle(&self) -> Option<Explained> {
        let valid = self.in_force()?;
        let has_expired = |until| valid.ended.is_none() && until <= self.from;
        if valid.disabled && !self.job.disabled_until().is_some_and(has_expired) {
            let since = match valid.since {
                Some(change) if !change.disabled => {
                    let at = self.show(change.until.second());
                    format!("It was disabled from {at} on, by {}", change.actor)
                }
                _ => "It was disabled".to_owned(),
            };
            let note = Some(&valid.note).filter(|note| !note.is_empty());
            let note = note.map_or(String::new(), |note| format!(": \"{note}\""));
            let mut explained = Explained::new("disabled", format!("{since}{note}."));
            if let Some(at) = self.enabled_again() {
                explained.text += &format!(" It was enabled again at {}.", self.show(at));
            } else if let Some(until) = self.job.disabled_until() {
                explained.text += &format!(" It is enabled again at {}.", self.show(until));
            } else if !SpecReader::new(&self.job.spec).source_disabled().is_default()
                && let Some(Source { node, path }) = self.job.source()
            {
                explained.advice = format!("Remove disabled = true from {path} on {node}.");
            } else {
                explained.advice = "Enable the job.".into();
            }
            return Some(explained);
        }
        if let Some(starts) = valid.timing.starts.filter(|&starts| self.until <= starts) {
            let text = format!("Its starts_at is {}.", self.show(starts));
            return Some(Explained::new("not_started", text));
        }
        if let Some(expires) = valid.timing.expires.filter(|&expires| self.from > expires) {
            let text = format!("Its expires_at was {}.", self.show(expires));
            return Some(Explained::new("expired", text));
        }
        self.paused()
    }

    /// When the job, which was disabled at the time of the question, was next enabled.
    fn enabled_again(&self) -> Option<Second> {
        let later = self.job.revisions().iter().filter(|it| self.from <= it.until.second());
        let mut later = later.peekable();
        while let Some(revision) = later.next() {
            if !later.peek().map_or(self.job.facts.disabled, |next| next.disabled) {
                return Some(end_of(revision.until));
            }
        }
        None
    }

    fn paused(&self) -> Option<Explained> {
        let with = |note: &str| match note {
            "" => String::new(),
            note => format!(": \"{note}\""),
        };
        let covers = |paused: &&Paused| {
            self.from > paused.since && paused.until.is_none_or(|until| self.from < until)
        };
        if let Some(paused) = self.view.state.paused().filter(covers) {
            let since = self.show(paused.since);
            let note = with(&paused.note);
            let mut text = format!("The cluster is paused since {since}{note}.");
            if !paused.author.is_empty() {
                text += &format!(" It was paused by {}.", paused.author);
            }
            if let Some(until) = paused.until {
                text += &format!(" The pause ends at {}.", self.show(until));
            }
            let mut explained = Explained::new("paused", text);
            if paused.until.is_none() {
                explained.advice = "End the pause.".into();
            }
            return Some(explained);
        }
        let (pause, note) = self.view.state.former_pause(self.from)?;
        let from = self.show(pause.from.second());
        let to = self.show(end_of(pause.until));
        let text = format!("The cluster was paused from {from} to {to}{}.", with(note));
        Some(Explained::new("paused", text))
    }

    /// The job runs after another one, or only manually.
    fn without_due_times(&self) -> Option<Explained> {
        let valid = self.in_force()?;
        let parent = &*valid.timing.parent;
        if !parent.is_empty() {
            let before = self.view.job_named(parent);
            let ended = before.and_then(|job| history::last_end(self, job));
            let ended = match ended {
                Some(ended) => ended,
                None if before.is_none() && self.view.scope.is_limited() => "you cannot see".into(),
                None => "has no run before that time".into(),
            };
            let text = format!("It runs after each success of {parent}, which {ended}.");
            return Some(Explained::new("parent", text));
        }
        let (schedule, _) = self.view.past().schedule(valid.timing)?;
        let text = "It has no due times: it has only manual runs.";
        schedule.is_manual().then(|| Explained::new("not_due", text))
    }

    /// The due time within the question by this schedule.
    fn due_by(&self, schedule: &Schedule, zone: &Zone) -> Option<Second> {
        let due = schedule.next_after(self.from.plus(-1), &self.traits(zone))?;
        (due < self.until).then_some(due)
    }

    fn traits<'z>(&'z self, zone: &'z Zone) -> JobTraits<'z> {
        JobTraits { zone, name: &self.job.name, anchor: self.job.anchor }
    }

    /// The due time within the question.
    fn due(&self) -> Option<Second> {
        let (schedule, zone) = self.view.past().schedule(self.in_force()?.timing)?;
        self.due_by(&schedule, &zone)
    }

    fn not_due(&self) -> Option<Explained> {
        let valid = self.in_force()?;
        let (schedule, zone) = self.view.past().schedule(valid.timing)?;
        if self.due_by(&schedule, &zone).is_some() {
            return None;
        }
        let current = self.view.past().schedule(&self.job.timing);
        let is_due_now = current.is_some_and(|(now, zone)| self.due_by(&now, &zone).is_some());
        if is_due_now && let Some(change) = valid.ended {
            let old = &valid.timing.schedule;
            let at = self.show(change.until.second());
            let text = format!(
                "At that time the schedule was \"{old}\"; {} changed it at {at}.",
                change.actor
            );
            return Some(Explained::new("changed", text));
        }
        let traits = self.traits(&zone);
        let before = moment::last_before(&schedule, &traits, self.from);
        let after = schedule.next_after(self.from, &traits);
        let nearest: Vec<String> =
            before.into_iter().chain(after).map(|at| self.show(at)).collect();
        let clock = moment::is_skipped(&schedule, &traits, self.from);
        let clock =
            if clock { " The clocks were changed around that time, which moved it." } else { "" };
        let text = if nearest.is_empty() {
            format!("It was not due then, nor at any other time.{clock}")
        } else {
            format!("It was not due then. Nearest: {}.{clock}", nearest.join(" and "))
        };
        Some(Explained::new("not_due", text))
    }

    /// No record says anything yet.
    fn undecided(&self) -> Option<Explained> {
        let due = self.due()?;
        if due > self.view.now.wall.second() {
            return Some(Explained::new("later", "That time has not come yet. It is due then."));
        }
        if due <= self.job.decided_until {
            return None;
        }
        let codes = &self.view.not_ready;
        let why = if codes.is_empty() {
            "the leader has not decided it yet".to_owned()
        } else {
            format!("the cluster is not ready: {}", codes.join(", "))
        };
        Some(Explained::new("waiting", format!("It is due, and {why}.")))
    }

    fn forgotten(&self) -> Explained {
        let text = format!(
            "That is no longer known: a job keeps its last {} runs. The journal may still have it: \
             bellwether journal dump.",
            self.job.facts.keep
        );
        Explained::new("forgotten", text)
    }
}
