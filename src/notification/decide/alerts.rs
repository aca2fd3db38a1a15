//! Compares the alerts of a job with those that its recipients have been notified of.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, RecipientId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::callback::is_callback;
use bellwether_job::fields::recipient::{recipients, rules as rules_of};
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::schedule::{
    JobHealth, RecentRuns, RunStarts, Scheduler, deadline_source, earliest_start, is_job_held,
};
use bellwether_scheduler::store::{
    Execution, FailureStreak, Job, Notification, NotifiedAlert, Silence, State, Subject,
};

use super::examination::{Examination, HELD_CHECK_SECONDS};
use super::further::FurtherFailures;
use super::subscribers::is_subscribed;
use super::{misses, reminders};

/// A job that changes more often between failures and successes within [`DAY`] is unstable.
const CHANGES_MAX: usize = 6;
/// The time in which changes count, and after which it is repeated that a job is unstable.
const DAY: Duration = Duration::from_hours(24);
/// How often a job is examined while one of its runs would be long if it were running, or keeps it
/// from being late. No record says when a run starts, or whether its node responds.
const START_CHECK_SECONDS: i64 = 5;
/// The same for a callback, of which 100,000 may wait for one receiver.
const CALLBACK_CHECK_SECONDS: i64 = 60;

/// Ends the alerts of a job that has not succeeded, for the programs that would keep them open.
#[derive(Clone, Copy)]
struct AlertResolver<'a> {
    job: JobId,
    state: &'a State,
    /// Those of the job, and those in the settings.
    rules: [&'a [NotificationRule]; 2],
    now: Second,
}

impl AlertResolver<'_> {
    fn resolve(self, to: RecipientId, notified: NotifiedAlert) -> Option<Notification> {
        if !notified.kind.is_alert() || !is_subscribed(self.state, self.rules, self.job, to) {
            return None;
        }
        Some(self.end(to, notified))
    }

    fn end(self, to: RecipientId, notified: NotifiedAlert) -> Notification {
        let subject = Subject::Job(self.job);
        let new = Notification::new(subject, to, NotificationKind::Resolved, self.now.wall());
        Notification { since: notified.since, first: Some(notified.first), ..new }
    }
}

/// An active alert of a job.
#[derive(Clone, Copy)]
struct Alert {
    kind: NotificationKind,
    since: Wall,
}

/// What one recipient wants to know, according to all rules that name it.
#[derive(Clone, Copy, Default)]
struct AlertSubscription {
    alert: Option<Alert>,
    recovers: bool,
    remind: Option<Duration>,
    /// After how many failures of a node it wants to hear of them; `None` if it never does.
    after: Option<u32>,
}

impl AlertSubscription {
    fn add(&mut self, rule: &NotificationRule, recovers: bool, alert: Option<Alert>) {
        let worst = [self.alert, alert].into_iter().flatten();
        self.alert = worst.min_by_key(|alert| alert.kind);
        self.recovers |= recovers;
        self.remind = [self.remind, rule.remind].into_iter().flatten().min();
        if alert.is_some_and(|alert| alert.kind == NotificationKind::Failure) {
            self.after = self.after.into_iter().chain([after_of(rule)]).min();
        }
    }
}

fn after_of(rule: &NotificationRule) -> u32 {
    u32::try_from(rule.after).unwrap_or(u32::MAX)
}

/// A job with everything that the rules are compared with.
struct Examined<'a> {
    state: &'a State,
    scheduler: &'a Scheduler,
    starts: RunStarts<'a>,
    job: &'a Job,
    recent: RecentRuns,
    now: Second,
    /// The silence of the job that has ended last.
    ended_silence: Option<&'a Silence>,
    resolver: AlertResolver<'a>,
    findings: Examination,
}

/// The notifications that are due about the job `id` at `wall`, according to `rules`. `defaults`
/// are the rules in the settings. No recipient knows of the incidents that the records from
/// `unexamined` on have opened.
pub(super) fn examine(
    state: &State,
    scheduler: &Scheduler,
    starts: RunStarts<'_>,
    id: JobId,
    unexamined: Option<Index>,
    [rules, defaults]: [&[NotificationRule]; 2],
    wall: Wall,
) -> Examination {
    let now = wall.second();
    let mut known: BTreeMap<RecipientId, NotifiedAlert> = state
        .notifications()
        .notified(id)
        .map(|(recipient, notified)| (recipient, *notified))
        .collect();
    let resolver = AlertResolver { job: id, state, rules: [rules, defaults], now };
    let job = notifying_job(state, id);
    let mut findings = misses::examine(state, id, job, unexamined, rules, wall);
    // The alerts depend on these, but are sent first.
    let miss_count = findings.notifications.len();
    if !rules.is_empty()
        && let Some(job) = job
    {
        // For people, a disabled job keeps the alert that it had.
        if job.facts.disabled {
            let resolved =
                known.into_iter().filter_map(|(to, notified)| resolver.resolve(to, notified));
            return Examination { notifications: resolved.collect(), ..findings };
        }
        let recent = RecentRuns::of(job);
        let ended_silence = job.silences().last_ended(wall);
        let mut examined = Examined {
            state,
            scheduler,
            starts,
            job,
            recent,
            now,
            ended_silence,
            resolver,
            findings,
        };
        let mut subscriptions = BTreeMap::<RecipientId, AlertSubscription>::new();
        for rule in rules {
            let alert = examined.alert(rule);
            let recovers = examined.recovers(rule);
            for recipient in recipients(rule) {
                subscriptions.entry(recipient.id()).or_default().add(rule, recovers, alert);
            }
        }
        let silence = job.silence_at(wall);
        for (to, subscription) in subscriptions {
            match silence {
                Some(_) => examined.compare_silenced(to, subscription, known.remove(&to)),
                None => examined.compare(to, subscription, known.remove(&to)),
            }
        }
        if let Some(silence) = silence {
            examined.findings.again = Some(silence.until.second());
        } else if let Some(planned) = job.silences().planned_after(wall).next() {
            examined.look_again(planned.since.second());
        }
        findings = examined.findings;
    }
    for (to, notified) in known {
        match last_recovery(resolver, to, notified).or_else(|| resolver.resolve(to, notified)) {
            Some(end) => findings.notifications.push(end),
            None => findings.forgotten.push(Subject::Job(id).key(to)),
        }
    }
    findings.notifications.rotate_left(miss_count);
    findings
}

/// The job `id`, unless it is deleted, or about to be because the node of its file was removed.
fn notifying_job(state: &State, id: JobId) -> Option<&Job> {
    let job = state.job(id)?;
    let is_about_to_go = state.nodes_with_files().next().is_some() && is_orphan(state, job);
    if is_about_to_go { None } else { Some(job) }
}

/// Whether the node with the file of `job` was removed.
pub(super) fn is_orphan(state: &State, job: &Job) -> bool {
    job.source().is_some_and(|it| state.members().all(|member| member.name != it.node))
}

/// The recovery of an ephemeral job, which its success has deleted.
fn last_recovery(
    resolver: AlertResolver<'_>,
    to: RecipientId,
    notified: NotifiedAlert,
) -> Option<Notification> {
    let job = resolver.state.job_or_deleted(resolver.job)?;
    let deletion = job.deletion()?.index;
    let run = match notified.kind {
        NotificationKind::Late | NotificationKind::Long => {
            let last = job.newest_executions().find(|it| it.run.record == deletion);
            let last = last.filter(|it| it.run.outcome().is_some_and(|ending| ending.is_done()));
            // A job may keep no history.
            let has_succeeded = last.is_some() || job.counts().last_success >= Some(notified.since);
            if !has_succeeded || !job.facts.ends.is_ephemeral() {
                return None;
            }
            last.map(|it| it.id())
        }
        _ => {
            let streak = job.incidents().streaks().last()?;
            if streak.end.as_ref()?.record != deletion {
                return None;
            }
            Some(streak.recovery()?)
        }
    };
    let [rules, _] = resolver.rules;
    let wanting =
        rules.iter().filter(|rule| !rule.each_run && rule.on.contains(&NotificationKind::Recovery));
    if wanting.flat_map(recipients).all(|recipient| recipient.id() != to) {
        return None;
    }
    Some(Notification { kind: NotificationKind::Recovery, run, ..resolver.end(to, notified) })
}

impl Examined<'_> {
    /// The alert according to a rule. A failure counts more than the others.
    fn alert(&mut self, rule: &NotificationRule) -> Option<Alert> {
        let wants = |kind| rule.on.contains(&kind);
        let after = after_of(rule);
        let health =
            JobHealth::of(self.state, self.scheduler, self.job, &self.recent, self.starts, after);
        let health = health.active(self.state.paused().is_some());
        if let Some(since) = health.failing_since {
            let wants_failure = wants(NotificationKind::Failure);
            if wants_failure && (!rule.each_run || self.last_failure_was_silenced()) {
                return Some(Alert { kind: NotificationKind::Failure, since });
            }
            if wants_failure || !rule.on.iter().any(|kind| kind.is_alert()) {
                if self.recovers(rule) {
                    return Some(Alert { kind: NotificationKind::Silent, since });
                }
                return None;
            }
        }
        let late_from = if self.hears_of_parent(rule) { None } else { health.late_from };
        let times =
            [(NotificationKind::Long, health.long_from), (NotificationKind::Late, late_from)];
        if wants(NotificationKind::Late)
            && late_from > Some(self.now)
            && let Some(from) = self.late_without_process(after)
        {
            self.look_from(from);
        }
        if wants(NotificationKind::Long)
            && health.long_from.is_none_or(|from| from > self.now)
            && let Some(from) = self.may_be_long_from()
        {
            self.look_from(from);
        }
        let mut found: Option<Alert> = None;
        for (kind, at) in times {
            let Some(at) = at else { continue };
            if !wants(kind) {
                continue;
            }
            if at > self.now {
                self.look_again(at);
            } else if found.is_none_or(|other| at.wall() < other.since) {
                found = Some(Alert { kind, since: at.wall() });
            }
        }
        found
    }

    /// Whether the job has the deadline of a job above it, and `rule` is one of that job, too.
    fn hears_of_parent(&self, rule: &NotificationRule) -> bool {
        let [_, defaults] = self.resolver.rules;
        deadline_source(self.state, self.job)
            .is_some_and(|giver| rules_of(&giver.spec, defaults).contains(rule))
    }

    /// The time from which the job is late unless a process is alive.
    fn late_without_process(&self, after: u32) -> Option<Second> {
        JobHealth::of(self.state, self.scheduler, self.job, &self.recent, &|_| None, after)
            .late_from
    }

    /// Whether only a process has ended the lateness. Its result is worth waiting for.
    fn is_still_late(&self, notified: NotifiedAlert) -> bool {
        let late_from =
            || self.scheduler.success_due(self.state, self.job, &self.recent, self.starts, 1);
        notified.kind == NotificationKind::Late
            && self.late_without_process(1).is_some_and(|from| from <= self.now)
            && late_from() > Some(self.now)
    }

    /// The earliest time from which an open run can be long, whether or not it is known to run.
    fn may_be_long_from(&self) -> Option<Second> {
        self.recent.long_run(self.job, &earliest_start).map(|(from, _)| from)
    }

    /// Whether the run that was long is still open, but no longer known to run: it is ending, its
    /// node is away, or a new leader has not heard of it yet.
    fn is_still_open(&self, notified: NotifiedAlert) -> bool {
        if notified.kind != NotificationKind::Long {
            return false;
        }
        let unknown = |run: &Execution| {
            let is_known = (self.starts)(run).is_some_and(|start| start < self.now.wall());
            if is_known { None } else { earliest_start(run) }
        };
        let long = self.recent.long_run(self.job, &unknown);
        long.is_some_and(|(from, _)| from <= notified.since.second())
    }

    /// Whether the job fails again, though less often than it takes to begin the alert.
    fn is_still_failing(&self, notified: NotifiedAlert) -> bool {
        notified.kind == NotificationKind::Failure
            && self.job.incidents().streak().is_some()
            && self.job.updated < notified.at
    }

    /// Whether the job still flaps, so that neither a success nor a failure is news.
    fn is_still_unstable(&self, notified: NotifiedAlert) -> bool {
        notified.kind == NotificationKind::Unstable && self.changes() > CHANGES_MAX
    }

    /// Whether nobody got a report of the last failure.
    fn last_failure_was_silenced(&self) -> bool {
        let failed = self.job.incidents().last_failure().map(|incident| incident.last.at);
        failed.is_some_and(|at| self.job.silence_at(at).is_some())
    }

    /// Whether `rule` needs a notification about a recovery.
    fn recovers(&self, rule: &NotificationRule) -> bool {
        let reports_success = rule.each_run && rule.on.contains(&NotificationKind::Success);
        rule.on.contains(&NotificationKind::Recovery) && !reports_success
    }

    /// Examines the job again and again from `from` on.
    fn look_from(&mut self, from: Second) {
        if from > self.now {
            self.look_again(from);
        } else if is_callback(&self.job.spec) {
            self.look_again(self.now.plus(CALLBACK_CHECK_SECONDS));
        } else {
            self.look_again(self.now.plus(START_CHECK_SECONDS));
        }
    }

    fn look_again(&mut self, at: Second) {
        self.findings.again = Some(self.findings.again.map_or(at, |again| again.min(at)));
    }

    /// A silence ends the alerts that a program would keep firing. Other recipients that know of an
    /// alert are still notified when it is over.
    fn compare_silenced(
        &mut self,
        to: RecipientId,
        subscription: AlertSubscription,
        notified: Option<NotifiedAlert>,
    ) {
        let Some(notified) = notified else { return };
        if subscription.alert.is_none()
            && notified.kind.is_alert()
            && !self.is_still_unstable(notified)
            && self.has_succeeded_since(notified)
        {
            if subscription.recovers {
                self.notify(to, NotificationKind::Recovery, notified.since, Some(notified));
            } else {
                self.findings.forgotten.push(Subject::Job(self.job.id).key(to));
            }
        } else {
            self.findings.notifications.extend(self.resolver.resolve(to, notified));
        }
    }

    fn compare(
        &mut self,
        to: RecipientId,
        subscription: AlertSubscription,
        notified: Option<NotifiedAlert>,
    ) {
        let AlertSubscription { alert, recovers, .. } = subscription;
        let day_later = |at: Wall| (at + DAY).second();
        match (notified, alert) {
            (None, None) => {}
            // The alert has outlasted a silence.
            (Some(notified), Some(Alert { kind, since }))
                if kind.is_alert()
                    && !self.is_still_unstable(notified)
                    && self.ended_silence.is_some_and(|it| notified.at < it.until) =>
            {
                self.notify(to, kind, since, Some(notified));
            }
            (Some(notified), Some(alert)) if notified.kind == NotificationKind::Silent => {
                if alert.kind != notified.kind {
                    self.notify(to, alert.kind, alert.since, None);
                }
            }
            // Whoever knows of missed due times need not hear that a success is overdue.
            (None, Some(Alert { kind: NotificationKind::Late, .. })) if self.knows_misses(to) => {}
            (None, Some(Alert { kind: NotificationKind::Late, .. })) if self.is_held() => {
                self.look_again(self.now.plus(HELD_CHECK_SECONDS));
            }
            (None, Some(alert)) => {
                let is_stable = !alert.kind.is_alert() || self.changes() <= CHANGES_MAX;
                let kind = if is_stable { alert.kind } else { NotificationKind::Unstable };
                self.notify(to, kind, alert.since, None);
            }
            (Some(notified), alert) if notified.kind == NotificationKind::Unstable => {
                if !self.is_still_unstable(notified) {
                    match alert {
                        Some(alert) => self.notify(to, alert.kind, alert.since, Some(notified)),
                        None if !self.has_succeeded_since(notified) => {
                            self.end(recovers, to, notified);
                        }
                        None => self.notify(
                            to,
                            NotificationKind::Recovery,
                            notified.since,
                            Some(notified),
                        ),
                    }
                } else if day_later(notified.at) <= self.now {
                    self.notify(to, NotificationKind::Unstable, notified.since, Some(notified));
                } else {
                    self.look_again(day_later(notified.at));
                }
            }
            (Some(notified), None) if self.is_still_open(notified) => {}
            (Some(notified), None) if self.is_still_failing(notified) => {}
            (Some(notified), None) if self.is_still_late(notified) => {}
            (Some(notified), None) => self.end(recovers, to, notified),
            (Some(notified), Some(alert)) if self.replaces(alert, notified) => {
                self.notify(to, alert.kind, alert.since, Some(notified));
            }
            (Some(notified), Some(_)) => self.repeat(to, subscription, notified),
        }
    }

    /// Whether `alert` is news to a recipient whose open alert is `notified`. A failure hides a
    /// long run only while it lasts: the run may hang on another node.
    fn replaces(&self, alert: Alert, notified: NotifiedAlert) -> bool {
        if notified.kind == NotificationKind::Failure {
            alert.kind == NotificationKind::Long && self.job.incidents().streak().is_none()
        } else {
            alert.kind == NotificationKind::Failure
        }
    }

    /// Sends an alert that lasts again: for further nodes, or else as a reminder.
    fn repeat(
        &mut self,
        to: RecipientId,
        subscription: AlertSubscription,
        notified: NotifiedAlert,
    ) {
        if let Some(after) = subscription.after
            && let Some(further) = FurtherFailures::of(self.state, self.job, notified, after)
        {
            if further.due <= self.now {
                let subject = Subject::Job(self.job.id);
                self.findings.notifications.push(Notification {
                    since: notified.since,
                    count: further.newest.count(),
                    run: further.newest.last.run(),
                    first: Some(notified.first),
                    ..Notification::new(subject, to, NotificationKind::Failure, further.since)
                });
                return;
            }
            self.look_again(further.due);
        }
        if let Some(interval) = subscription.remind {
            self.remind(to, notified, interval);
        }
    }

    fn remind(&mut self, to: RecipientId, notified: NotifiedAlert, interval: Duration) {
        let due = reminders::due(notified.at, interval).second();
        if due <= self.now {
            self.notify(to, NotificationKind::Reminder, notified.since, Some(notified));
            self.look_again(reminders::due(self.now.wall(), interval).second());
        } else {
            self.look_again(due);
        }
    }

    /// Notifies that the alert is over if the job has succeeded since. Otherwise, somebody has
    /// acknowledged or changed the job, cleared its history, paused the cluster or ended the long
    /// run.
    fn end(&mut self, recovers: bool, to: RecipientId, notified: NotifiedAlert) {
        let has_succeeded = self.has_succeeded_since(notified);
        if has_succeeded && recovers {
            let is_unstable = notified.kind.is_alert() && self.changes() > CHANGES_MAX;
            let kind =
                if is_unstable { NotificationKind::Unstable } else { NotificationKind::Recovery };
            self.notify(to, kind, notified.since, Some(notified));
        } else if has_succeeded
            || notified.kind == NotificationKind::Failure
            || self.state.paused().is_none()
        {
            match self.resolver.resolve(to, notified) {
                Some(resolved) if recovers => self.findings.notifications.push(resolved),
                _ => self.findings.forgotten.push(Subject::Job(self.job.id).key(to)),
            }
        }
    }

    fn has_succeeded_since(&self, notified: NotifiedAlert) -> bool {
        match (notified.kind, self.job.incidents().streaks().last()) {
            (NotificationKind::Late | NotificationKind::Long, _) | (_, None) => {
                self.recent.last_success >= Some(notified.since)
            }
            // The order of the records tells this, not the clocks of the nodes.
            (_, Some(streak)) => streak.recovery().is_some(),
        }
    }

    fn is_held(&self) -> bool {
        // The absence or the miss may have been recorded within this second.
        is_job_held(self.state, self.job, self.now.plus(1).just_before())
    }

    /// Whether `to` has heard of missed due times that go on, and no silence has ended since.
    fn knows_misses(&self, to: RecipientId) -> bool {
        let mut new = self.findings.notifications.iter();
        if new.any(|it| it.kind == NotificationKind::Missed && it.recipient == to) {
            return true;
        }
        self.state.notifications().notified_misses(self.job.id).any(|(key, notified)| {
            key.1 == to
                && !self.findings.forgotten.contains(&key)
                && self.ended_silence.is_none_or(|silence| notified.at >= silence.until)
        })
    }

    fn notify(
        &mut self,
        to: RecipientId,
        kind: NotificationKind,
        since: Wall,
        notified: Option<NotifiedAlert>,
    ) {
        let incidents = self.job.incidents();
        let last = self.recent.last.map(|(run, _)| run);
        let run = match kind {
            NotificationKind::Long => {
                self.recent.long_run(self.job, self.starts).map(|(_, run)| run)
            }
            NotificationKind::Late => None,
            NotificationKind::Recovery => self.recovery(notified).or(last),
            _ => incidents.last_failure().map_or(last, |incident| incident.last.run()),
        };
        self.findings.notifications.push(Notification {
            since,
            count: incidents.streak().map_or(0, |streak| streak.count),
            run,
            first: notified
                .filter(|notified| notified.kind != NotificationKind::Silent)
                .map(|notified| notified.first),
            ..Notification::new(Subject::Job(self.job.id), to, kind, self.now.wall())
        });
    }

    /// The run that has ended the failures of which `notified` tells. It may be a rerun.
    fn recovery(&self, notified: Option<NotifiedAlert>) -> Option<RunId> {
        if !matches!(notified?.kind, NotificationKind::Failure | NotificationKind::Silent) {
            return None;
        }
        self.job.incidents().streaks().last().and_then(FailureStreak::recovery)
    }

    /// How often the job has changed between failures and successes within a day.
    fn changes(&self) -> usize {
        let from = Wall(self.now.wall().0.saturating_sub(DAY.as_millis() as i64));
        self.job.incidents().changes_since(from)
    }
}
