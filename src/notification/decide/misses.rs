//! Decides who hears of missed due times.
//!
//! A recipient hears of each incident once. It hears again when a silence has hidden further
//! misses, and when one follows after the time for a reminder.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_api_types::steps::is_of_stopped_roll;
use bellwether_base::ident::{Index, JobId, RecipientId};
use bellwether_base::time::Wall;
use bellwether_job::fields::recipient::recipients;
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::schedule::is_miss_held;
use bellwether_scheduler::store::{Incident, Job, Notification, NotifiedAlert, State, Subject};

use super::examination::{Examination, HELD_CHECK_SECONDS};
use super::reminders;

/// What is due about the misses of the job `id`, which is `job` unless it is gone.
pub(super) fn examine(
    state: &State,
    id: JobId,
    job: Option<&Job>,
    unexamined: Option<Index>,
    rules: &[NotificationRule],
    now: Wall,
) -> Examination {
    let mut findings = Examination::default();
    let open = job.map_or(&[][..], |job| job.incidents().open());
    // The rerun of a step may follow that of its parent, and no response has then named its miss.
    let is_step = job.is_some_and(|job| !job.timing.parent.is_empty());
    let misses: Vec<&Incident> =
        open.iter().filter(|it| it.is_unstarted() && (is_step || !it.is_only_refusal())).collect();
    let wanted = if misses.is_empty() { BTreeMap::new() } else { intervals(rules) };
    let mut known = BTreeMap::new();
    for (key @ (_, to), alert) in state.notifications().notified_misses(id) {
        if wanted.contains_key(&to) {
            known.insert(to, (key, alert));
        } else {
            findings.forgotten.push(key);
        }
    }
    let Some(job) = job else { return findings };
    if job.facts.disabled || job.silence_at(now).is_some() {
        return findings;
    }
    for (to, remind) in wanted {
        let mut new = misses.clone();
        match known.get(&to) {
            Some((_, alert)) => {
                new.retain(|incident| {
                    unexamined.is_some_and(|from| is_unnamed(incident, &misses, from))
                        || is_new(job, incident, alert, remind, now)
                });
            }
            None => new.retain(|incident| !was_decided(state, job, incident, now)),
        }
        if hears_of_failure(job, rules, to) {
            new.retain(|incident| !is_of_stopped_roll(incident));
        }
        // One message stands for all, so those that are held back go with any other.
        if new.iter().any(|incident| !is_miss_held(state, job, incident, now)) {
            findings.forgotten.extend(known.get(&to).map(|(key, _)| *key));
            findings.notifications.extend(notification(id, to, &misses, &new, now));
        } else if !new.is_empty() {
            findings.again = Some(now.second().plus(HELD_CHECK_SECONDS));
        }
    }
    findings
}

/// Whether `to` gets an alert that `job` fails, which names the hosts that a roll has left out.
fn hears_of_failure(job: &Job, rules: &[NotificationRule], to: RecipientId) -> bool {
    let Some(streak) = job.incidents().streak() else { return false };
    rules.iter().any(|rule| {
        rule.on.contains(&NotificationKind::Failure)
            && rule.after <= streak.count.into()
            && recipients(rule).any(|recipient| recipient.id() == to)
    })
}

/// The recipients of `missed`, each with the time after which it wants a reminder.
fn intervals(rules: &[NotificationRule]) -> BTreeMap<RecipientId, Option<Duration>> {
    let mut wanted = BTreeMap::<RecipientId, Option<Duration>>::new();
    for rule in rules.iter().filter(|rule| rule.on.contains(&NotificationKind::Missed)) {
        for recipient in recipients(rule) {
            let remind = wanted.entry(recipient.id()).or_default();
            *remind = [*remind, rule.remind].into_iter().flatten().min();
        }
    }
    wanted
}

/// Whether no message can stand for `incident`, as none knows the records from `unexamined` on.
/// Times cannot tell that within one millisecond. A message does stand for the other nodes that
/// miss the same work at the same time.
fn is_unnamed(incident: &Incident, misses: &[&Incident], unexamined: Index) -> bool {
    if incident.is_inherited || incident.opened < unexamined {
        return false;
    }
    let mut examined = misses.iter().filter(|other| other.opened < unexamined);
    !examined.any(|other| {
        other.since == incident.since
            && other.due.last == incident.due.last
            && other.values == incident.values
    })
}

/// Whether `incident` says more than the `alert` that a recipient has got.
fn is_new(
    job: &Job,
    incident: &Incident,
    alert: &NotifiedAlert,
    remind: Option<Duration>,
    now: Wall,
) -> bool {
    let last = incident.last.at;
    // Times in the future are those of a wrong clock, and older than all others.
    if incident.since.max(last) > now {
        return false;
    }
    let has_begun = !incident.is_inherited && has_begun_after(job, incident, alert, now);
    let was_hidden = job
        .silences()
        .last_ended(now)
        .is_some_and(|silence| alert.at < silence.until && silence.since <= last);
    has_begun || was_hidden || remind.is_some_and(|it| reminders::due(alert.at, it) <= last)
}

fn has_begun_after(job: &Job, incident: &Incident, alert: &NotifiedAlert, now: Wall) -> bool {
    if alert.since <= now {
        return incident.since > alert.since;
    }
    // The clock was ahead, so only the order of the records tells.
    let named = job.incidents().all().filter(|it| it.is_unstarted() && it.since == alert.since);
    named.map(|it| it.opened).min() < Some(incident.opened)
}

/// The notification about the `new` ones among `all` misses. It begins with the newest of all, so
/// that none of them is new afterwards.
fn notification(
    job: JobId,
    recipient: RecipientId,
    all: &[&Incident],
    new: &[&Incident],
    now: Wall,
) -> Option<Notification> {
    let named = new.iter().max_by_key(|it| (!is_of_stopped_roll(it), it.opened))?;
    let since = all.iter().map(|incident| incident.since).filter(|since| *since <= now).max();
    let mut count: u32 = 0;
    for incident in new {
        count = count.saturating_add(incident.count());
    }
    let missed = Notification::new(Subject::Job(job), recipient, NotificationKind::Missed, now);
    Some(Notification { since: since.unwrap_or(now), count, run: named.last.run(), ..missed })
}

/// Whether a leader has dealt with `incident` before the incidents were stored. An upgrade must not
/// raise it again.
fn was_decided(state: &State, job: &Job, incident: &Incident, now: Wall) -> bool {
    let at = incident.last.at;
    let until = state.notifications().until();
    incident.is_inherited && (at..=now).contains(&until) && job.silence_at(at).is_none()
}
