//! Says why a job did or did not run at some time.
//!
//! The response comes only from what the cluster has recorded, never from a guess. What is no
//! longer kept is called forgotten.
//!
//! This module finds out whether the job was due, `history` what has become of that, and
//! `circumstances` what else matters. The result is an `explanation`, which `words` turns into
//! text.

mod circumstances;
mod explanation;
mod history;
mod moment;
pub(crate) mod reply;
mod words;

use crate::jobs::deferred;
use crate::jobs::edit::versions;
use crate::jobs::read::offsets;
use crate::jobs::read::placement::{self, Obstacles};
use crate::jobs::read::stage::{Basis, OneOff};
use crate::jobs::read::state::problems_of;
use crate::jobs::stored::zone_of;
use crate::response::stream::{Items, ResponseStream};
use crate::router::params::READER_ZONE;
use crate::status::{incidents, standing};
use crate::types::{JobStateName, Stage};
use crate::{ApiAction, ApiView, Call, Handled};
use bellwether_base::time::{Now, Second, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_cron::{JobTraits, Schedule, Zone};
use bellwether_http::{Body, Response};
use bellwether_job::format::canonical::disabled_reason;
use bellwether_job::{SpecReader, warnings};
use bellwether_scheduler::store::{Job, JobTiming, Paused, Revision};
use explanation::{Account, Act, Deletion, End, Event, Explained, LaterEvent, Note, Remedy};
use moment::Subject;
use reply::WhyReply;
use words::Wording;

/// Most open incidents in a response.
const INCIDENTS_MAX: usize = 10;

/// The question: a job, and a time of at most a day.
#[derive(Clone, Copy)]
struct WhyQuestion<'a> {
    view: &'a ApiView<'a>,
    job: &'a Job,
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
    let present = WhyQuestion { view, job, from, until: from.plus(1) };
    let (question, explained) = match subject {
        Subject::Latest => present.latest(),
        Subject::Time(at) => {
            let is_minute = at.0 % 60 == 0 && present.about(at, 1).due().is_none();
            present.about(at, if is_minute { 60 } else { 1 }).of_time()
        }
        Subject::Day(from, until) => present.about(from, until - from).narrowed().of_time(),
        Subject::Execution(shown) => {
            let question = present.about(shown.due_time(), 1);
            (question, question.explained(question.of_execution(&shown), None, false))
        }
    };
    // Only the leader knows what an open run waits for.
    if explained.account.event.is_pending() && view.leads.is_none() {
        return Ok(ApiAction::Forward);
    }
    let reader = view.zones.zone(call.text(&READER_ZONE).unwrap_or(view.default_zone));
    let wording = Wording { zone: zone_of(view, &job.timing), reader };
    let mut reply = question.reply(explained, wording);
    if matches!(subject, Subject::Latest) {
        reply.schedule = Some(job.timing.schedule.clone());
        let open = job.incidents().open();
        let listed = open.iter().take(INCIDENTS_MAX);
        reply.incidents = listed.map(|incident| incidents::object(view, job, incident)).collect();
        reply.further_incidents = open.len() - reply.incidents.len();
        if !open.is_empty() {
            reply.since_success = versions::since_success(view, job);
        }
        if !question.is_deleted() {
            reply.stopped_jobs = view.stopped_jobs(job);
            let mut states = problems_of(view, job).states.into_iter();
            reply.late = states.find(|it| it.state.is(JobStateName::Late)).map(|it| it.reason);
        }
    }
    let Some(record) = reply.explained.awaited_output() else {
        let mut body = Vec::new();
        reply.write(None, &mut body);
        return Ok(ApiAction::Now(Response::json(200, body)));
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
    let question = WhyQuestion { view, job, from: at, until: at.plus(1) };
    question.not_expected().unwrap_or_else(|| question.forgotten()).event.slug()
}

impl WhyQuestion<'_> {
    /// The question about the same job and other seconds.
    fn about(&self, from: Second, seconds: i64) -> Self {
        Self { from, until: from.plus(seconds), ..*self }
    }

    fn of_time(self) -> (Self, Explained) {
        (self, self.explained(self.account(), None, false))
    }

    /// Explains what keeps the job from running now, or else its newest due time without a success.
    fn latest(self) -> (Self, Explained) {
        let one_off = OneOff::of(self.view, self.job);
        if let Some(one_off) = &one_off
            && let Some((question, account)) = self.without_run(one_off)
        {
            return (question, question.explained(account, self.last_problem(), true));
        }
        // Nothing keeps a one-off job from running once it has a result.
        let is_over = one_off.is_some_and(|it| matches!(it.basis, Basis::Result(_)));
        let is_idle = !self.job.has_open_fire() && !self.is_deleted() && !is_over;
        if is_idle && let Some(mut obstacle) = self.obstacle() {
            if let Some(at) = deferred::first(self.view, self.job) {
                obstacle.notes.push(Note::Due { at, is_manual: false });
            }
            if !self.job.facts.disabled && deferred::has_step(self.view.state, self.job) {
                obstacle.notes.push(Note::DeferredStep);
            }
            return (self, self.explained(obstacle, self.last_problem(), true));
        }
        let mut question = self;
        let mut last_problem = None;
        let account = if let Some(due) = self.most_telling() {
            last_problem = self.failed_attempt(&due).or_else(|| self.failed_host(&due));
            question = self.about(due.at, 1);
            question.of_latest(&due)
        } else if self.is_deleted() {
            Event::Deleted(self.deletion()).into()
        } else if let Some(account) = self.ran_before() {
            account
        } else if let Some(at) = self.passed_unrun() {
            question = self.about(at, 1);
            let mut account = question.account();
            account.notes.insert(0, Note::Due { at, is_manual: false });
            account
        } else {
            self.never()
        };
        (question, question.explained(account, last_problem, true))
    }

    /// Explains a one-off job whose time has passed, if its history has nothing for that.
    fn without_run(self, one_off: &OneOff<'_>) -> Option<(Self, Account)> {
        let question = one_off.due.map_or(self, |due| self.about(due, 1));
        let mut account = match one_off.basis {
            Basis::Open(..) | Basis::Result(_) | Basis::Coming => return None,
            Basis::Deleted | Basis::Excluded => return None,
            Basis::EarlierJob(Some(_)) => return Some((self, self.ran_before()?)),
            Basis::Disabled | Basis::Paused => question.obstacle()?,
            Basis::StoredLate | Basis::Unrecorded | Basis::Counted(_) | Basis::EarlierJob(None) => {
                // A failure of an earlier job says more than that it may have run.
                self.ran_before().unwrap_or_else(|| self.stated(one_off).into())
            }
        };
        if !matches!(account.event, Event::Ended(_)) {
            let due = one_off.due.map(|at| Note::Due { at, is_manual: false });
            account.notes.splice(0..0, due);
        }
        account.remedy = self.remedy_of(one_off);
        Some((question, account))
    }

    fn stated(&self, one_off: &OneOff<'_>) -> Event {
        // None of these clauses has a time.
        Event::Stage(one_off.stage(), one_off.text(self.view, &|_| String::new()))
    }

    /// How the work of a one-off job still gets done. Enabling it alone would start nothing.
    fn remedy_of(&self, one_off: &OneOff<'_>) -> Option<Remedy> {
        if one_off.stage() == Stage::Succeeded {
            return None;
        }
        let name = &self.job.name;
        let Some(due) = one_off.due else {
            return Some(Remedy::RunLate(format!("bellwether run {name}")));
        };
        let command = format!("bellwether rerun {name} --all --at {}", format_utc(due.wall()));
        // A rerun needs a decided time.
        Some(match one_off.basis {
            Basis::Disabled if due > self.job.decided_until => Remedy::EnableAndRun(command),
            Basis::Paused if due > self.job.decided_until => Remedy::UnpauseAndRun(command),
            _ => Remedy::RunLate(command),
        })
    }

    /// Narrows a day to its newest due time without a success, its newest one, or its first one.
    fn narrowed(self) -> Self {
        let from = self.from.max(self.job.created.second().plus(1));
        let first_due = || Self { from, ..self }.due();
        match self.newest(self.from..self.until).map(|due| due.at).or_else(first_due) {
            Some(at) => self.about(at, 1),
            None => self,
        }
    }

    fn is_deleted(&self) -> bool {
        self.view.state.job(self.job.id).is_none()
    }

    fn deletion(&self) -> Deletion {
        match self.job.deletion() {
            Some(end) if self.job.awaited_file() => Deletion::WithoutFile(end.until.second()),
            Some(end) => Deletion::By(end_of_revision(end)),
            None => Deletion::Unknown,
        }
    }

    fn reply(&self, explained: Explained, wording: Wording) -> WhyReply {
        let ApiView { scheduler, state, now, .. } = *self.view;
        let one_off = OneOff::of(self.view, self.job);
        let stage_text = one_off.as_ref().map(|it| it.text(self.view, &|at| wording.time(at)));
        let mut stop = None;
        if !self.is_deleted() {
            stop = placement::stop_of(self.view, self.job, Obstacles::All);
        }
        WhyReply {
            stage: one_off.map(|it| it.stage()),
            stage_text: stage_text.unwrap_or_default(),
            explained,
            wording,
            job_name: self.job.name.to_string(),
            at: self.from.wall(),
            schedule: self.in_force().map(|valid| valid.timing.schedule.clone()),
            next: scheduler.next_due(self.job, now).map(Second::wall),
            next_run: scheduler.next_run(state, self.job, now).map(Second::wall),
            stop,
            stopped_jobs: Vec::new(),
            offsets: offsets::of(self.view, self.job, usize::MAX),
            incidents: Vec::new(),
            further_incidents: 0,
            standing_problems: standing::of_job(self.view, self.job),
            note: SpecReader::new(&self.job.spec).note().get(),
            since_success: None,
            late: None,
            users: self.users(),
            // Tags without a node are a standing problem.
            warnings: warnings::lasting(&self.job.spec, &|_| true),
        }
    }

    fn account(&self) -> Account {
        self.ran()
            .or_else(|| self.not_expected())
            .or_else(|| self.skipped())
            .or_else(|| self.kept_by_incident())
            .or_else(|| self.dropped_in_pause())
            .or_else(|| self.undecided().map(Account::from))
            .unwrap_or_else(|| self.forgotten())
    }

    /// Why no run was to be expected.
    fn not_expected(&self) -> Option<Account> {
        if let Some(event) = self.not_there() {
            return Some(event.into());
        }
        let by_schedule = || self.without_due_times().or_else(|| self.not_due());
        self.obstacle().or_else(|| by_schedule().map(Account::from))
    }

    /// The first due time of a job without any history, if that has passed.
    fn passed_unrun(&self) -> Option<Second> {
        let mut first = self.timing_since().plus(1);
        if self.view.scheduler.next_due(self.job, self.view.now).is_none() {
            // Its only due time may have passed in a suspension.
            first = self.job.created.second().max(self.job.anchor).plus(1);
        }
        let decided = self.job.decided_until.min(self.view.now.wall.second());
        self.view.past().scheduled(self.job, &(first..=decided)).next()
    }

    /// Since when the job is known to have had its present schedule, whether disabled or not.
    fn timing_since(&self) -> Second {
        let revisions = self.job.revisions();
        let Some(oldest) = revisions.first() else { return self.job.updated.second() };
        match revisions.iter().rfind(|revision| *revision.timing != *self.job.timing) {
            Some(other) => other.until.second(),
            // What came before the oldest revision may have been another schedule.
            None => oldest.until.second(),
        }
    }

    /// Why a job without any history has never run.
    fn never(&self) -> Account {
        let now = self.view.now;
        let decided = Now { wall: self.job.decided_until.wall(), ..now };
        let next = || match self.view.scheduler.next_due(self.job, decided) {
            Some(due) if due <= now.wall.second() => Event::Undecided(self.view.not_ready.clone()),
            next => Event::NotDueYet(next),
        };
        self.without_due_times().unwrap_or_else(next).into()
    }

    /// The job did not exist yet, or no longer.
    fn not_there(&self) -> Option<Event> {
        let created = self.job.created.second();
        let due = self.due();
        let is_before = |at: Second| {
            (self.until <= at || due.is_some_and(|due| due <= at))
                && !due.is_some_and(|due| moment::has_skip(self.job, due, due))
        };
        if is_before(created) {
            return Some(Event::CreatedLater(created));
        }
        let stored = self.view.state.stored_since(self.job).second();
        if is_before(stored) && (due.is_some() || self.in_force().is_none()) {
            return Some(Event::RestoredLater(stored));
        }
        let is_later = self.from > self.job.deletion()?.until.second();
        (is_later && self.is_deleted()).then(|| Event::Deleted(self.deletion()))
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
        Some(InForce {
            timing: &revision.timing,
            disabled: job.was_disabled_at(self.from)?,
            note: revision.note.clone(),
            since,
            ended: Some(revision),
        })
    }

    /// Something kept the job from being due, whatever its schedule says.
    fn obstacle(&self) -> Option<Account> {
        let valid = self.in_force()?;
        let has_expired = |until| valid.ended.is_none() && until <= self.from;
        if valid.disabled && !self.job.disabled_until().is_some_and(has_expired) {
            return Some(self.disabled(valid));
        }
        if let Some(starts) = valid.timing.starts.filter(|&starts| self.until <= starts) {
            return Some(Event::NotStarted(starts).into());
        }
        if let Some(expires) = valid.timing.expires.filter(|&expires| self.from > expires) {
            return Some(Event::Expired(expires).into());
        }
        self.paused()
    }

    fn disabled(&self, valid: InForce<'_>) -> Account {
        let by = valid.since.filter(|change| !change.disabled).map(end_of_revision);
        let end = self.enabled_again().map(End::Past);
        let end = end.or(self.job.disabled_until().map(End::Future));
        let is_by_file = !SpecReader::new(&self.job.spec).source_disabled().is_default();
        let remedy = match self.job.source() {
            _ if end.is_some() => None,
            Some(source) if is_by_file => Some(Remedy::EditFile(source)),
            Some(_) | None => Some(Remedy::Enable),
        };
        Account { remedy, ..Event::Disabled { by, note: valid.note, end }.into() }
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

    fn paused(&self) -> Option<Account> {
        let covers = |paused: &&Paused| {
            self.from > paused.since && paused.until.is_none_or(|until| self.from < until)
        };
        // A job whose file returns during a pause has missed its due times until then.
        if let Some(paused) = self.view.state.paused().filter(covers)
            && self.skipped().is_none()
        {
            let remedy = paused.until.is_none().then_some(Remedy::Unpause);
            return Some(Account { remedy, ..Event::Paused(paused.clone()).into() });
        }
        self.view.state.former_pause(self.from)?;
        self.was_paused(self.from).map(Account::from)
    }

    /// The job was changed while a pause had deferred the due time, so nothing has recorded that.
    fn dropped_in_pause(&self) -> Option<Account> {
        let due = self.due()?;
        let (pause, _) = self.view.state.former_deferral(due)?;
        let change = self.in_force()?.ended.filter(|change| change.until <= pause.until)?;
        let later = Some(LaterEvent::DroppedBy(end_of_revision(change)));
        Some(Account { later, ..self.was_paused(due)?.into() })
    }

    /// The past pause that has dropped or deferred `due`.
    fn was_paused(&self, due: Second) -> Option<Event> {
        let state = self.view.state;
        let (pause, note) = state.former_pause(due).or_else(|| state.former_deferral(due))?;
        let from = pause.from.second();
        Some(Event::WasPaused { from, until: end_of(pause.until), note: note.into() })
    }

    /// The job runs after another one, or only manually.
    fn without_due_times(&self) -> Option<Event> {
        let valid = self.in_force()?;
        if !valid.timing.parent.is_empty() {
            return Some(Event::AfterParent(self.parent_end(&valid.timing.parent)));
        }
        let (schedule, _) = self.view.past().schedule(valid.timing)?;
        schedule.is_manual().then_some(Event::OnlyManual)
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

    fn not_due(&self) -> Option<Event> {
        let valid = self.in_force()?;
        let (schedule, zone) = self.view.past().schedule(valid.timing)?;
        if self.due_by(&schedule, &zone).is_some() {
            return None;
        }
        let current = self.view.past().schedule(&self.job.timing);
        let is_due_now = current.is_some_and(|(now, zone)| self.due_by(&now, &zone).is_some());
        if is_due_now && let Some(change) = valid.ended {
            let old = valid.timing.schedule.clone();
            return Some(Event::ScheduleChanged { old, by: end_of_revision(change) });
        }
        let traits = self.traits(&zone);
        let before = moment::last_before(&schedule, &traits, self.from);
        let nearest = before.into_iter().chain(schedule.next_after(self.from, &traits)).collect();
        Some(Event::NotDue { nearest, is_moved: moment::is_skipped(&schedule, &traits, self.from) })
    }

    /// No record says anything yet.
    fn undecided(&self) -> Option<Event> {
        let due = self.due()?;
        if due > self.view.now.wall.second() {
            return Some(Event::Future);
        }
        (due > self.job.decided_until).then(|| Event::Undecided(self.view.not_ready.clone()))
    }

    fn forgotten(&self) -> Account {
        Event::Forgotten(self.job.facts.keep).into()
    }
}

fn end_of_revision(revision: &Revision) -> Act {
    Act { at: revision.until.second(), actor: revision.actor.to_string() }
}
