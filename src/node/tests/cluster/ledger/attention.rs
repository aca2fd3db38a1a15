//! Compares the messages and the states of the cluster with the work that is undone.
//!
//! There are two faults: silence about undone work, and a message that no rule allows. The rules
//! are those of "Events" in `docs/notices.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use super::books::{Balance, NOTIFY_MS};
use super::evidence::{Account, Message, Sight};
use super::overdue;
use super::story::{End, NOTICE_MS, Node, Outcome, SLACK_MS, Story};
use super::time::{Span, moment, span};
use super::undone::{self, Alert, Incident};
use super::work::Work;

pub(super) const UNTOLD: &str = "undone work that nobody was told of";
pub(super) const NEEDLESS: &str = "messages that no rule allows";

pub(crate) const UNDONE_IS_SHOWN: &str = "undone work has an open incident, and its job that state";
pub(crate) const SHOWN_IS_UNDONE: &str = "an incident and its state last only while work is undone";
pub(crate) const LATE_IS_OVERDUE: &str = "late is sent only if a success is overdue";
pub(super) const FAILURE_IS_TOLD: &str = "each failure is covered by an alert";
pub(super) const VALUES_ARE_TOLD: &str = "each incident with other values is sent";
pub(super) const LOSS_IS_TOLD: &str = "each lost run is sent";
pub(super) const MISS_IS_TOLD: &str = "each miss is covered by a notification";
const OVERDUE_IS_TOLD: &str = "a job that is late or long has an alert";
const HEALTH_IS_QUIET: &str = "a healthy cluster sends nothing";
const SILENCE_IS_QUIET: &str = "a silence only ends alerts";
const FAILURE_IS_NEWS: &str = "failure is sent once for an alert, a further node or other values";
const MISSED_IS_NEWS: &str = "missed is sent once for an open incident, and once for a lost run";
const LONG_IS_LONG: &str = "long is sent only for a process that takes too long";
const UNSTABLE_CHANGES: &str = "only a job that fails and succeeds in turn is unstable";
const END_IS_TRUE: &str = "an alert ends only with its cause, and recovers only by a success";
const STOPPED_IS_TRUE: &str = "a job is stopped while one above it is disabled or holds it up";
const IS_SELECTED: &str = "only the selected events are sent";
const NODE_HAS_FAULT: &str = "a node or a standing problem is reported only for a fault or a drain";

/// So many failures and so many successes make the seven changes of an unstable job.
const UNSTABLE_MIN: usize = 4;
/// By when a new cluster has settled.
const START_MS: i64 = 5_000;

/// What was undone of one job, and what was said about it.
struct Attention<'a> {
    story: &'a Story,
    job: usize,
    works: &'a [Work],
    outcomes: &'a [Outcome],
    incidents: Vec<Incident<'a>>,
    of_ancestors: BTreeMap<usize, Vec<Incident<'a>>>,
    alerts: Vec<Alert>,
    messages: &'a [Message],
}

/// Checks `job`, whose `works` these are.
pub(super) fn check(
    story: &Story,
    job: usize,
    works: &[Work],
    account: &Account,
    balance: &mut Balance,
) {
    let outcomes = &story.jobs[job].outcomes;
    let incidents = undone::incidents(story, job);
    let alerts = incidents.iter().flat_map(|it| it.alerts(outcomes)).collect();
    let messages = &account.messages;
    let ancestors = std::iter::successors(story.jobs[job].parent, |&job| story.jobs[job].parent);
    let of_ancestors = ancestors.map(|it| (it, undone::incidents(story, it))).collect();
    let attention =
        Attention { story, job, works, outcomes, incidents, of_ancestors, alerts, messages };
    attention.check_told(balance);
    for incident in &attention.incidents {
        let mut acks = story.jobs[job].acks.iter();
        balance.count("acknowledged incidents", acks.any(|ack| ack.at == incident.ended));
    }
    for (at, message) in messages.iter().enumerate() {
        let (rule, is_allowed) = attention.rule_of(message, &messages[..at]);
        balance.count(&format!("messages: {}", message.event), true);
        balance.count(NEEDLESS, !is_allowed);
        balance.check(job, rule, is_allowed, message);
    }
    for sight in &account.sights {
        attention.check_shown(sight, balance);
        attention.check_stopped(sight, balance);
    }
}

/// Checks the messages about nodes and standing problems.
pub(super) fn check_cluster(story: &Story, messages: &[Message], balance: &mut Balance) {
    for message in messages {
        // A standing problem may outlast its cause.
        let from = if message.event == "failure" { message.at - NOTICE_MS } else { START_MS };
        let when = span(from, message.at);
        let is_away = |node: &Node| node.shaky.meets(when) || node.drained.may_be_on(when);
        let has_fault = story.shaky.meets(when) || story.nodes.iter().any(is_away);
        let is_allowed = has_fault && !story.is_healthy;
        balance.count("messages about the cluster", true);
        balance.count(NEEDLESS, !is_allowed);
        balance.check(0, NODE_HAS_FAULT, is_allowed, message);
    }
}

impl Attention<'_> {
    fn check_told(&self, balance: &mut Balance) {
        let own = &self.story.jobs[self.job];
        let mut demand = |rule, is_told: bool, case: &dyn Debug| {
            balance.count(rule, true);
            balance.count(UNTOLD, !is_told);
            balance.check(self.job, rule, is_told, case);
        };
        for Alert { from, until, .. } in self.alerts.iter().filter(|it| it.is_certain) {
            // An alert that a silence or a suspension has ended must begin again.
            let ends = self.messages.iter().filter(|it| it.ends_alert() && it.index > from.index);
            for since in ends.map(|it| moment(it.at)).chain([from.when]) {
                let when = self.time_to_tell(since);
                if when.until < until.when.from {
                    demand(FAILURE_IS_TOLD, self.has_alert(&["failure", "unstable"], when), &when);
                }
            }
        }
        for incident in &self.incidents {
            let Some(first) = self.first_news(incident) else { continue };
            let when = self.time_to_tell(first.at.when);
            let lasts = when.until < incident.ended.when.from;
            // What fails while the job is disabled only begins its alert afterwards.
            let has_own = first.value.is_some() && !own.disabled.may_be_on(when);
            let mut sent = self.sent(when).filter(|it| it.index > first.at.index);
            let may_be_held = self.story.may_be_held(self.job, first.node, first.at.when.until);
            if lasts && first.end == End::Missed && !may_be_held {
                demand(MISS_IS_TOLD, sent.any(|it| it.event == "missed"), &(when, first));
            } else if lasts && first.end == End::Failed && has_own {
                // A lost run of the same fire may have named the values already.
                let is_told = self
                    .sent(span(0, when.until))
                    .any(|it| it.event == "failure" && it.is_about(incident));
                demand(VALUES_ARE_TOLD, is_told, &(when, first));
            }
            for lost in incident.outcomes.iter().filter(|it| it.end == End::Lost) {
                let when = self.time_to_tell(lost.at.when);
                if !own.silenced.may_be_on(when) || when.until < incident.ended.when.from {
                    demand(LOSS_IS_TOLD, self.sent(when).any(|it| it.reports(lost)), &(when, lost));
                }
            }
        }
        for at in overdue::certain_times(self.story, self.job, NOTICE_MS) {
            let when = span(at, at + NOTICE_MS);
            let is_told = self.has_alert(&["late", "long", "failure", "unstable"], when)
                || self.incidents.iter().any(|it| it.may_be_open().meets(when));
            demand(OVERDUE_IS_TOLD, is_told, &when);
        }
    }

    /// Whoever asks for a run on a drained node is told in the response. The miss of a step is
    /// sent all the same.
    fn first_news<'a>(&self, incident: &Incident<'a>) -> Option<&'a Outcome> {
        let first = incident.first();
        let mut requests = self.story.reruns.iter().chain(&self.story.manual_runs);
        let is_refused = self.story.jobs[self.job].parent.is_none()
            && requests.any(|it| it.group == first.at.index)
            && first.node.is_some_and(|node| self.story.nodes[node].drained.is_on(first.at.when));
        incident.outcomes.get(usize::from(is_refused)).copied()
    }

    /// From `since` until a leader has had time for a message, and nothing has held that back.
    fn time_to_tell(&self, since: Span) -> Span {
        let own = &self.story.jobs[self.job];
        let mut free = span(since.until, since.until + NOTIFY_MS);
        while free.from < self.story.made_up
            && (self.story.shaky.meets(free)
                || own.silenced.may_be_on(free)
                || own.disabled.may_be_on(free))
        {
            free = span(free.from + SLACK_MS, free.until + SLACK_MS);
        }
        span(since.from, free.until)
    }

    fn sent(&self, when: Span) -> impl Iterator<Item = &Message> {
        self.messages.iter().filter(move |it| when.meets(moment(it.at)))
    }

    /// Whether one of `events` is the last word on the job at some time in `when`.
    fn has_alert(&self, events: &[&str], when: Span) -> bool {
        let before = self.messages.iter().rfind(|it| it.is_of_alert && it.at < when.from);
        self.sent(when).chain(before).any(|it| it.is_of_alert && events.contains(&it.event))
    }

    /// The rule that must allow `new` after the messages `before` it, and whether it does.
    fn rule_of(&self, new: &Message, before: &[Message]) -> (&'static str, bool) {
        let Self { story, job, .. } = *self;
        let now = moment(new.at).widened(SLACK_MS);
        let alert = before.iter().rfind(|it| it.is_of_alert).filter(|it| !it.ends_alert());
        let is_first = alert.is_none_or(|it| it.event == "unstable");
        // A clock that jumps passes any deadline.
        let has_jumped = story.has_wrong_clock(span(0, now.until));
        match new.event {
            "late" if !has_jumped && !overdue::may_be_late(story, job, self.works, new.at) => {
                (LATE_IS_OVERDUE, false)
            }
            _ if story.is_healthy => (HEALTH_IS_QUIET, false),
            "recovery" | "resolved" => (END_IS_TRUE, alert.is_some_and(|it| self.may_end(it, new))),
            _ if story.jobs[job].silenced.is_on(now) => (SILENCE_IS_QUIET, false),
            "failure" => {
                let is_open = |it: &Alert| span(it.from.when.from, it.until.when.until).meets(now);
                let begins = new.is_of_alert
                    && self.alerts.iter().any(is_open)
                    && alert.is_none_or(|it| it.event != "failure" || self.is_stale(it, new));
                // Only a clock that jumps lets the hour pass for which a further node waits.
                let is_repeated = has_jumped && self.has_further_node(new, before);
                (FAILURE_IS_NEWS, begins || is_repeated || self.has_new_values(new, before))
            }
            "missed" => (MISSED_IS_NEWS, self.is_new_miss(new, before)),
            "late" => (LATE_IS_OVERDUE, is_first),
            "long" => {
                let ends_failure =
                    alert.is_some_and(|it| it.event == "failure") && !self.fails_at(new);
                let is_news = is_first || ends_failure;
                (LONG_IS_LONG, is_news && (has_jumped || overdue::may_be_long(story, job, new.at)))
            }
            "unstable" => {
                let earlier = || self.outcomes.iter().filter(|it| it.at.index < new.index);
                let good = earlier().filter(|it| it.end == End::Succeeded).count();
                let bad = earlier().filter(|it| matches!(it.end, End::Failed | End::Lost)).count();
                let is_news = has_jumped
                    || alert.is_none_or(|it| it.event != "unstable" || self.is_stale(it, new));
                (UNSTABLE_CHANGES, is_news && good.min(bad) >= UNSTABLE_MIN)
            }
            _ => (IS_SELECTED, false),
        }
    }

    /// Whether a silence lies between two messages, by the clocks. What outlasts it is sent again.
    fn is_stale(&self, old: &Message, new: &Message) -> bool {
        let since = self.story.earliest_clock(old.at);
        self.story.jobs[self.job].silenced.may_be_on(span(since, new.at))
    }

    /// Whether undone work certainly keeps the alert `failure` open when `message` is sent.
    fn fails_at(&self, message: &Message) -> bool {
        let now = moment(message.at).widened(SLACK_MS);
        let mut certain = self.alerts.iter().filter(|it| it.is_certain);
        certain.any(|it| it.from.when.until < now.from && message.index < it.until.index)
    }

    fn may_end(&self, alert: &Message, new: &Message) -> bool {
        let own = &self.story.jobs[self.job];
        let now = moment(new.at).widened(SLACK_MS);
        let lasts = self.fails_at(new);
        if new.event == "resolved" {
            return !lasts || own.silenced.may_be_on(now) || own.disabled.may_be_on(now);
        }
        // By a wrong clock, a job is late or long since before its last success.
        let is_misdated = alert.event != "failure" && self.story.has_wrong_clock(span(0, new.at));
        // A leader that distrusts its clock sends a failure only after the success that follows it.
        let reported = self.outcomes.iter().find(|it| alert.reports(it));
        let began = reported.map_or(alert.at - SLACK_MS, |it| it.at.when.from);
        let since = if alert.event == "unstable" || is_misdated { 0 } else { began };
        let successes = || self.outcomes.iter().filter(|it| it.end == End::Succeeded);
        // A rerun with nothing to do shows that the work has moved to a node that has done it.
        let has_moved = |it: &Outcome| {
            it.end == End::Idle
                && it.is_rerun
                && successes().any(|done| done.due == it.due && done.node != it.node)
        };
        let mut recent = self.outcomes.iter().filter(|it| it.at.when.meets(span(since, now.until)));
        !lasts && recent.any(|it| it.end == End::Succeeded || has_moved(it))
    }

    /// Whether `new` is about a node that has begun to fail since the last failure was sent.
    fn has_further_node(&self, new: &Message, before: &[Message]) -> bool {
        let Some(last) = before.iter().rfind(|it| it.event == "failure") else { return false };
        self.incidents.iter().any(|incident| {
            let first = incident.first();
            let is_new = first.at.index > last.index
                || self.story.has_wrong_clock(first.at.when)
                || self.story.earliest_clock(last.at) < first.at.clock;
            first.end == End::Failed && first.node.is_some() && is_new && new.is_about(incident)
        })
    }

    /// Beside an alert about other values, the defaults are new too.
    fn has_new_values(&self, new: &Message, before: &[Message]) -> bool {
        let now = moment(new.at);
        let mut open = self.incidents.iter().filter(|it| it.may_be_open().meets(now));
        if open.all(|it| it.first().value.is_none()) {
            return false;
        }
        self.incidents.iter().any(|incident| {
            // A run of an older fire may join the incident only after `new`.
            let is_known_from = |old: &Message| {
                let mut known = incident.outcomes.iter().filter(|it| it.at.index < new.index);
                old.run.is_some_and(|run| known.any(|it| it.group == run.group.0))
            };
            incident.kind() == End::Failed
                && incident.may_be_open().meets(now)
                && new.is_about(incident)
                && !before
                    .iter()
                    .any(|it| it.event == "failure" && is_known_from(it) && !self.is_stale(it, new))
        })
    }

    fn is_new_miss(&self, new: &Message, before: &[Message]) -> bool {
        let losses = || self.outcomes.iter().filter(|it| it.end == End::Lost);
        if let Some(lost) = losses().find(|lost| new.reports(lost)) {
            return !before.iter().any(|it| it.reports(lost) && !self.is_stale(it, new));
        }
        let is_of_miss =
            |it: &&Message| it.event == "missed" && !losses().any(|run| it.reports(run));
        let last = before.iter().rfind(is_of_miss);
        self.incidents.iter().any(|it| {
            it.kind() == End::Missed
                && it.may_be_open().meets(moment(new.at))
                && last.is_none_or(|last| {
                    self.first_news(it).is_some_and(|first| last.at <= first.at.when.until)
                        || self.is_stale(last, new)
                        || self.was_released_by_clock(last)
                })
        })
    }

    /// A wrong clock lies outside each grace period. What it releases gets a wrong time, and is
    /// sent once more.
    fn was_released_by_clock(&self, message: &Message) -> bool {
        self.story.has_wrong_clock(moment(message.at))
            && self.story.may_be_held(self.job, None, message.at)
    }

    fn check_shown(&self, sight: &Sight, balance: &mut Balance) {
        let mut undone = BTreeSet::new();
        for incident in self.incidents.iter().filter(|it| it.is_open_after(sight.index)) {
            let Outcome { end, node, value, .. } = incident.first().clone();
            undone.insert((end, node, value));
        }
        let mut states: BTreeSet<End> = undone.iter().map(|it| it.0).collect();
        let disabled = &self.story.jobs[self.job].disabled;
        let now = moment(sight.at).widened(NOTIFY_MS);
        if disabled.is_on(now) {
            states.clear();
        } else if disabled.may_be_on(now) {
            return;
        }
        balance.count("looks at a job with undone work", !undone.is_empty());
        let case = (sight, &undone);
        let is_complete = states.is_subset(&sight.states) && undone.is_subset(&sight.incidents);
        balance.check(self.job, UNDONE_IS_SHOWN, is_complete, &case);
        let is_true = sight.states.is_subset(&states) && sight.incidents.is_subset(&undone);
        balance.check(self.job, SHOWN_IS_UNDONE, is_true, &case);
    }

    fn check_stopped(&self, sight: &Sight, balance: &mut Balance) {
        let jobs = &self.story.jobs;
        let now = moment(sight.at).widened(NOTIFY_MS);
        let mut must = false;
        let mut may = false;
        for (&above, incidents) in &self.of_ancestors {
            let open = incidents.iter().filter(|it| it.is_open_after(sight.index));
            for incident in open.filter(|it| it.first().value.is_none()) {
                may = true;
                // The parent may have gone on without that node.
                let since = span(incident.may_be_open().from, sight.at);
                let is_away = |node: &Node| node.removed.is_some() || node.drained.may_be_on(since);
                if incident.first().node.is_some_and(|node| is_away(&self.story.nodes[node])) {
                    continue;
                }
                // The children have gone on if newer work has succeeded there.
                let mut runs = self.story.runs.iter().filter(|run| run.job == above);
                must |= !runs.any(|run| incident.is_overtaken_by(run, sight.at));
            }
            must |= jobs[above].disabled.is_on(now);
            may |= jobs[above].disabled.may_be_on(now);
        }
        let disabled = &jobs[self.job].disabled;
        must &= !disabled.may_be_on(now);
        may &= !disabled.is_on(now);
        balance.count("looks at a stopped job", must);
        let is_true = if sight.is_stopped { may } else { !must };
        balance.check(self.job, STOPPED_IS_TRUE, is_true, sight);
    }
}

impl Message {
    fn ends_alert(&self) -> bool {
        matches!(self.event, "recovery" | "resolved")
    }

    fn reports(&self, undone: &Outcome) -> bool {
        matches!(self.event, "failure" | "missed") && self.run.is_some() && self.run == undone.run
    }

    /// The nodes of one fire are one failure.
    fn is_about(&self, incident: &Incident<'_>) -> bool {
        self.run.is_some_and(|run| incident.outcomes.iter().any(|it| it.group == run.group.0))
    }
}
