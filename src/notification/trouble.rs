//! Compares the trouble that a job is in with what its recipients have been told.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, RecipientId};
use bellwether_base::time::{Second, Wall};
use bellwether_core::job::fields::notify::REPORTS_SCHEMA;
use bellwether_core::job::fields::recipient::recipients;
use bellwether_core::job::{NotificationKind, NotificationRule};
use bellwether_core::schedule::{JobHealth, RecentRuns, Scheduler};
use bellwether_core::store::{
    FinalState, Job, Notification, NotifiedAlert, RunState, Silence, State,
};

use super::subscribers::is_subscribed;

/// A job that changes more often between failures and successes within [`DAY`] is unstable.
const CHANGES_MAX: usize = 6;
/// The time in which changes count, and after which it is repeated that a job is unstable.
const DAY: Duration = Duration::from_secs(86_400);

/// What recipients are to be told about a job now.
#[derive(Debug, Default)]
pub(super) struct Examination {
    pub(super) notifications: Vec<Notification>,
    /// Those who need not be told that the job works again.
    pub(super) forgotten: Vec<(JobId, RecipientId)>,
    /// When the job must be looked at again even if nothing happens to it.
    pub(super) again: Option<Second>,
}

/// Ends the alerts of a job that has not succeeded, for the programs that would keep them open.
#[derive(Clone, Copy)]
struct Resolver<'a> {
    job: JobId,
    state: &'a State,
    /// Those of the job, and those in the settings.
    rules: [&'a [NotificationRule]; 2],
    now: Second,
}

impl Resolver<'_> {
    fn resolve(self, to: RecipientId, told: NotifiedAlert) -> Option<Notification> {
        if !told.kind.is_trouble() || !is_subscribed(self.state, self.rules, (self.job, to)) {
            return None;
        }
        Some(Notification {
            job: self.job,
            recipient: to,
            kind: NotificationKind::Resolved,
            at: self.now.wall(),
            since: told.since,
            count: 0,
            run: None,
            report: None,
            first: Some(told.first),
        })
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
struct Wish {
    trouble: Option<Alert>,
    recovers: bool,
    remind: Option<Duration>,
}

impl Wish {
    fn add(&mut self, rule: &NotificationRule, recovers: bool, trouble: Option<Alert>) {
        let worst = [self.trouble, trouble].into_iter().flatten();
        self.trouble = worst.min_by_key(|trouble| trouble.kind);
        self.recovers |= recovers;
        self.remind = [self.remind, rule.remind].into_iter().flatten().min();
    }
}

/// A job with everything that the rules are compared with.
struct Examined<'a> {
    state: &'a State,
    scheduler: &'a Scheduler,
    job: &'a Job,
    recent: RecentRuns,
    now: Second,
    /// The last silence of the job, if it is over.
    ended_silence: Option<&'a Silence>,
    resolver: Resolver<'a>,
    findings: Examination,
}

/// What is to be told about the job `id` at `wall`, according to `rules`. `defaults` are the
/// rules in the settings.
pub(super) fn examine(
    state: &State,
    scheduler: &Scheduler,
    id: JobId,
    rules: &[NotificationRule],
    defaults: &[NotificationRule],
    wall: Wall,
) -> Examination {
    let now = wall.second();
    let mut known: BTreeMap<RecipientId, NotifiedAlert> =
        state.notifications().told(id).map(|(recipient, told)| (recipient, *told)).collect();
    let resolver = Resolver { job: id, state, rules: [rules, defaults], now };
    let mut findings = Examination::default();
    if !rules.is_empty()
        && let Some(job) = state.job(id)
    {
        // For people, a disabled job stays in the trouble that it was in.
        if job.facts.disabled {
            let resolved = known.into_iter().filter_map(|(to, told)| resolver.resolve(to, told));
            return Examination { notifications: resolved.collect(), ..findings };
        }
        let recent = RecentRuns::of(job);
        let ended_silence = job.last_silence().filter(|silence| silence.until <= wall);
        let mut examined =
            Examined { state, scheduler, job, recent, now, ended_silence, resolver, findings };
        let mut wishes = BTreeMap::<RecipientId, Wish>::new();
        for rule in rules {
            let trouble = examined.trouble(rule);
            let recovers = examined.recovers(rule);
            for recipient in recipients(rule) {
                wishes.entry(recipient.id()).or_default().add(rule, recovers, trouble);
            }
        }
        let silence = job.silence_at(wall);
        for (to, wish) in wishes {
            match silence {
                Some(_) => examined.compare_silenced(to, wish, known.remove(&to)),
                None => examined.compare(to, wish, known.remove(&to)),
            }
        }
        if let Some(silence) = silence {
            examined.findings.again = Some(silence.until.second());
        }
        findings = examined.findings;
    }
    for (to, told) in known {
        match resolver.resolve(to, told) {
            Some(resolved) => findings.notifications.push(resolved),
            None => findings.forgotten.push((id, to)),
        }
    }
    findings
}

impl Examined<'_> {
    /// The trouble according to a rule. A failure counts more than the others.
    fn trouble(&mut self, rule: &NotificationRule) -> Option<Alert> {
        let wants = |kind| rule.on.contains(&kind);
        let after = u32::try_from(rule.after).unwrap_or(u32::MAX);
        let health = JobHealth::of(self.scheduler, self.job, &self.recent, after);
        let health = health.active(self.state.paused().is_some());
        if let Some(since) = health.failing_since {
            let wants_failure = wants(NotificationKind::Failure);
            if wants_failure && (!self.reports(rule) || self.last_failure_was_silenced()) {
                return Some(Alert { kind: NotificationKind::Failure, since });
            }
            if wants_failure || !rule.on.iter().any(|kind| kind.is_trouble()) {
                if self.recovers(rule) && self.state.schema() >= REPORTS_SCHEMA {
                    return Some(Alert { kind: NotificationKind::Silent, since });
                }
                return None;
            }
        }
        let times = [
            (NotificationKind::Late, health.late_from),
            (NotificationKind::Long, health.long_from),
        ];
        let mut found = None;
        for (kind, at) in times {
            let Some(at) = at else { continue };
            if !wants(kind) {
                continue;
            }
            if at > self.now {
                self.look_again(at);
            } else if found.is_none() {
                found = Some(Alert { kind, since: at.wall() });
            }
        }
        found
    }

    /// Whether the recipients of `rule` get a report of each run, instead of alerts of failures.
    fn reports(&self, rule: &NotificationRule) -> bool {
        rule.each_run && self.state.schema() >= REPORTS_SCHEMA
    }

    /// Whether nobody got a report of the last failure.
    fn last_failure_was_silenced(&self) -> bool {
        let failed = self.recent.last.map(|ending| ending.finished);
        failed.is_some_and(|at| self.job.silence_at(at).is_some())
    }

    /// Whether `rule` needs a notification about a recovery.
    fn recovers(&self, rule: &NotificationRule) -> bool {
        let reports_success = self.reports(rule) && rule.on.contains(&NotificationKind::Success);
        rule.on.contains(&NotificationKind::Recovery) && !reports_success
    }

    fn look_again(&mut self, at: Second) {
        self.findings.again = Some(self.findings.again.map_or(at, |again| again.min(at)));
    }

    /// A silence ends the alerts that a program would keep firing. Other recipients that know of an
    /// alert are still told when it is over.
    fn compare_silenced(&mut self, to: RecipientId, wish: Wish, told: Option<NotifiedAlert>) {
        let Some(told) = told else { return };
        if wish.trouble.is_none() && told.kind.is_trouble() && self.has_succeeded_since(told) {
            if wish.recovers {
                self.tell(to, NotificationKind::Recovery, told.since, Some(told));
            } else {
                self.findings.forgotten.push((self.job.id, to));
            }
        } else {
            self.findings.notifications.extend(self.resolver.resolve(to, told));
        }
    }

    fn compare(&mut self, to: RecipientId, wish: Wish, told: Option<NotifiedAlert>) {
        let Wish { trouble, recovers, remind } = wish;
        let day_later = |at: Wall| (at + DAY).second();
        match (told, trouble) {
            (None, None) => {}
            // The trouble has outlasted a silence.
            (Some(told), Some(Alert { kind, since }))
                if kind.is_trouble() && self.ended_silence.is_some_and(|it| told.at < it.until) =>
            {
                self.tell(to, kind, since, Some(told));
            }
            (Some(told), Some(trouble)) if told.kind == NotificationKind::Silent => {
                if trouble.kind != told.kind {
                    self.tell(to, trouble.kind, trouble.since, None);
                }
            }
            (None, Some(trouble)) => {
                let is_stable = !trouble.kind.is_trouble() || self.changes() <= CHANGES_MAX;
                let kind = if is_stable { trouble.kind } else { NotificationKind::Unstable };
                self.tell(to, kind, trouble.since, None);
            }
            (Some(told), trouble) if told.kind == NotificationKind::Unstable => {
                if self.changes() <= CHANGES_MAX {
                    match trouble {
                        Some(trouble) => self.tell(to, trouble.kind, trouble.since, Some(told)),
                        None => self.tell(to, NotificationKind::Recovery, told.since, Some(told)),
                    }
                } else if day_later(told.at) <= self.now {
                    self.tell(to, NotificationKind::Unstable, told.since, Some(told));
                } else {
                    self.look_again(day_later(told.at));
                }
            }
            // Whoever knows of missed due times need not hear that a success is overdue.
            (Some(told), trouble) if told.kind == NotificationKind::Missed => match trouble {
                Some(Alert { kind, since }) if kind != NotificationKind::Late => {
                    self.tell(to, kind, since, None);
                }
                _ if self.has_succeeded_since(told) && self.has_succeeded_everywhere() => {
                    self.findings.forgotten.push((self.job.id, to));
                }
                _ => {}
            },
            (Some(told), None) => self.end(recovers, to, told),
            // Being late or long is news only for those who know of no trouble.
            (Some(told), Some(trouble))
                if trouble.kind == NotificationKind::Failure && told.kind != trouble.kind =>
            {
                self.tell(to, trouble.kind, trouble.since, Some(told));
            }
            (Some(told), Some(_)) => {
                let Some(remind) = remind else { return };
                match (told.at + remind).second() {
                    at if at <= self.now => {
                        self.tell(to, NotificationKind::Reminder, told.since, Some(told));
                        self.look_again((self.now.wall() + remind).second());
                    }
                    at => self.look_again(at),
                }
            }
        }
    }

    /// Tells that the trouble is over if the job has succeeded since. Otherwise, somebody has
    /// changed the job, cleared its history, paused the cluster or ended the long run.
    fn end(&mut self, recovers: bool, to: RecipientId, told: NotifiedAlert) {
        let has_succeeded = self.has_succeeded_since(told);
        if has_succeeded && recovers {
            let is_unstable = told.kind.is_trouble() && self.changes() > CHANGES_MAX;
            let kind =
                if is_unstable { NotificationKind::Unstable } else { NotificationKind::Recovery };
            self.tell(to, kind, told.since, Some(told));
        } else if has_succeeded || self.state.paused().is_none() {
            match self.resolver.resolve(to, told) {
                Some(resolved) if recovers => self.findings.notifications.push(resolved),
                _ => self.findings.forgotten.push((self.job.id, to)),
            }
        }
    }

    fn has_succeeded_since(&self, told: NotifiedAlert) -> bool {
        self.recent.last_success.is_some_and(|at| at >= told.since)
    }

    /// Whether the newest fire that is over has succeeded on all its nodes. For the health of the
    /// job, those on which it did not start do not count.
    fn has_succeeded_everywhere(&self) -> bool {
        let open: BTreeSet<Index> = self.job.open_fires().map(|fire| fire.group).collect();
        let ended = self.job.newest_executions().filter(|one| !open.contains(&one.group));
        let mut ended = ended.filter(|one| !one.run.retried).peekable();
        let newest = ended.peek().map(|one| one.group);
        let ends = ended.take_while(|one| Some(one.group) == newest);
        ends.filter_map(|one| one.run.outcome()).all(|ending| ending.end == FinalState::Succeeded)
    }

    fn tell(
        &mut self,
        to: RecipientId,
        kind: NotificationKind,
        since: Wall,
        told: Option<NotifiedAlert>,
    ) {
        let is_newest = |end: FinalState| end.may_have_started();
        let mut ended = self.job.newest_executions().filter(|execution| {
            matches!(execution.run.state, RunState::Ended(ending) if is_newest(ending.end))
        });
        let run = match kind {
            NotificationKind::Long => self.job.open_runs().next(),
            NotificationKind::Late => None,
            _ => ended.next().map(|execution| execution.id()),
        };
        self.findings.notifications.push(Notification {
            job: self.job.id,
            recipient: to,
            kind,
            at: self.now.wall(),
            since,
            count: self.recent.failures,
            run,
            report: None,
            first: told.filter(|told| told.kind != NotificationKind::Silent).map(|told| told.first),
        });
    }

    /// How often the job has changed between failures and successes within a day.
    fn changes(&self) -> usize {
        let from = Wall(self.now.wall().0.saturating_sub(DAY.as_millis() as i64));
        let ends = self.job.newest_executions().filter_map(|execution| match execution.run.state {
            RunState::Ended(ending) if ending.end.may_have_started() && !execution.run.retried => {
                Some(ending)
            }
            _ => None,
        });
        let ends = ends.take_while(|ending| ending.finished >= from);
        let outcomes: Vec<bool> = ends.map(|ending| ending.end == FinalState::Succeeded).collect();
        outcomes.windows(2).filter(|pair| pair[0] != pair[1]).count()
    }
}
