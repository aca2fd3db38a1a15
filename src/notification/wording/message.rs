//! A message to one recipient: which outputs it needs, and what it says.
//!
//! One notification is shown with all its details. Several notifications become a summary, in which
//! the jobs that still have an alert come first. Callbacks follow the other jobs, and are folded.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api_types::listed;
use bellwether_base::english;
use bellwether_base::ident::{Index, JobId, NotificationId};
use bellwether_base::sort::StableSort;
use bellwether_base::text::{escape_control, percent_encoded};
use bellwether_job::NotificationKind;
use bellwether_job::callback::is_callback;
use bellwether_job::fields::http::is_request;
use bellwether_job::fields::notify::EventRole;
use bellwether_scheduler::store::{Execution, Notification, State, Subject};

use super::cluster::{ClusterFacts, ClusterSubject, voters_text};
use super::context::MessageContext;
use super::facts::{CallKey, NotificationFacts};
use super::incidents::{execution_of, undone_values, value_list};

/// Most outputs that one message shows.
pub const OUTPUTS_MAX: usize = 5;
/// Most outputs that are read for one message. Only the output says why a request has failed.
const READS_MAX: usize = 100;
/// Most groups whose state one message tells.
const GROUPS_MAX: usize = 3;

/// How much of the users' texts a message has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageLimits {
    /// Most bytes of each output.
    pub(crate) output: usize,
    /// Most bytes of a note.
    pub(crate) note: usize,
    /// Most notifications that are shown one by one.
    pub(crate) notifications: usize,
}

/// The records with the outputs that a message about `notifications` shows, at most
/// [`OUTPUTS_MAX`]. Those of further failed requests follow.
pub fn output_records(state: &State, notifications: &[&Notification]) -> Vec<Index> {
    let numbered = notifications.iter().map(|notification| (NotificationId(0), *notification));
    let mut records = Vec::new();
    for (_, notification) in relevant(state, numbered.collect()) {
        let Some(execution) = execution_of(state, notification) else { continue };
        let job = notification.subject().job().and_then(|id| state.job_or_deleted(id));
        let is_failed_request = execution.run.outcome().is_some_and(|ending| ending.is_error())
            && job.is_some_and(|job| is_request(&job.spec));
        let max = if is_failed_request { READS_MAX } else { OUTPUTS_MAX };
        if records.len() < max {
            records.extend(output_record(&execution));
        }
    }
    records
}

/// One job of each group whose state a message about `notifications` tells.
pub fn grouped_jobs(
    state: &State,
    notifications: &[(NotificationId, &Notification)],
) -> Vec<JobId> {
    let mut groups = BTreeSet::new();
    let mut jobs = Vec::new();
    for (_, notification) in relevant(state, notifications.to_vec()) {
        let is_alert =
            changes_alert(notification.kind) || notification.kind == NotificationKind::Missed;
        // Each run may have a report.
        if is_alert
            && notification.report.is_none()
            && let Subject::Job(job) = notification.subject()
            && state.group_of(job).is_some_and(|group| groups.insert(group))
        {
            jobs.push(job);
        }
    }
    jobs.truncate(GROUPS_MAX);
    jobs
}

pub(crate) fn output_record(execution: &Execution) -> Option<Index> {
    execution.may_have_output().then_some(execution.run.record)
}

/// Whether a notification of this kind replaces the earlier ones about the alert of its job.
pub(crate) fn changes_alert(kind: NotificationKind) -> bool {
    matches!(kind.traits().role, EventRole::Alert | EventRole::Reminder | EventRole::End)
}

/// Whether `notification` is about a callback.
pub(crate) fn is_of_callback(state: &State, notification: &Notification) -> bool {
    let job = notification.subject().job().and_then(|id| state.job_or_deleted(id));
    job.is_some_and(|job| is_callback(&job.spec))
}

/// The notifications that still matter, worst first: not the alert of a job that is over when the
/// message is sent. Each set of values that is still undone keeps its last failure.
pub(crate) fn relevant<'n>(
    state: &State,
    notifications: Vec<(NotificationId, &'n Notification)>,
) -> Vec<(NotificationId, &'n Notification)> {
    let mut subjects = BTreeSet::new();
    let mut undone = BTreeSet::new();
    let mut relevant = Vec::new();
    for (id, notification) in notifications.into_iter().rev() {
        let subject = notification.subject();
        let is_newest = !changes_alert(notification.kind) || subjects.insert(subject);
        let values = undone_values(state, notification);
        let has_new_values = values.is_some_and(|values| undone.insert((subject, values)));
        if is_newest || has_new_values {
            relevant.push((id, notification));
        }
    }
    relevant.reverse();
    relevant.stable_sort_by_key(|(_, one)| match (one.subject(), one.kind) {
        // The loss of a node may be the cause of all other alerts.
        (Subject::Node(_), NotificationKind::Failure) => 0,
        (_, kind) => kind.traits().rank,
    });
    // Good news about other jobs must not become the headline above failed callbacks.
    relevant
        .stable_sort_by_cached_key(|(_, one)| (!is_trouble(one.kind), is_of_callback(state, one)));
    relevant
}

fn is_trouble(kind: NotificationKind) -> bool {
    matches!(kind.traits().role, EventRole::Alert | EventRole::Reminder | EventRole::Miss)
}

/// What a message says, whatever its format.
pub(crate) struct NotificationMessage<'m, 'a> {
    pub(crate) context: &'m MessageContext<'a>,
    /// The first notification in the message.
    pub(crate) id: NotificationId,
    pub(crate) facts: &'m [NotificationFacts<'m>],
    /// How many notifications are only counted.
    pub(crate) dropped: u32,
    /// Whether the recipient gets the output of runs, so that a text may quote it.
    pub(crate) has_output: bool,
}

impl<'m> NotificationMessage<'m, '_> {
    /// The only notification; `None` if the message is a summary.
    pub(crate) fn single(&self) -> Option<&NotificationFacts<'m>> {
        match self.facts {
            [only] if self.dropped == 0 => Some(only),
            _ => None,
        }
    }

    /// The only notification, if it is about the output of a run.
    pub(crate) fn about_output(&self) -> Option<&NotificationFacts<'m>> {
        self.single().filter(|facts| facts.notification.kind == NotificationKind::Output)
    }

    /// The name of the event for programs.
    pub(crate) fn event(&self) -> &'static str {
        self.single().map_or("summary", NotificationFacts::event)
    }

    /// An id that no other message of any cluster has.
    pub(crate) fn unique_id(&self) -> String {
        format!("{}-{}", self.id, self.cluster())
    }

    /// The id of the cluster.
    pub(crate) fn cluster(&self) -> String {
        let about = self.single().and_then(|facts| facts.about_cluster.as_ref());
        let cluster = match about.map(|about| &about.subject) {
            Some(ClusterSubject::Outage(_, cluster)) => *cluster,
            Some(_) | None => self.context.state.servers().cluster,
        };
        format!("{:016x}", cluster.0)
    }

    /// The message in a few words, for the subject of a mail.
    pub(crate) fn headline(&self) -> String {
        if let Some(facts) = self.single() {
            return format!("[{}] {}", facts.label(), facts.headline());
        }
        let sections = self.sections();
        let Some(first) = sections.first() else {
            return format!("[summary] {}", self.uncounted());
        };
        let others = self.facts.len() - first.len() + self.dropped as usize;
        let others = match others {
            0 => String::new(),
            1 => ", and 1 other".into(),
            _ => format!(", and {others} others"),
        };
        let label = first[0].label();
        // This label alone would read as a success.
        let is_vague = first[0].notification.kind == NotificationKind::Resolved;
        let condition = if is_vague { format!(" {}", first[0].condition()) } else { String::new() };
        format!("[{label}] {}{condition}{}{others}", counted(first), since(first))
    }

    /// The message in sentences with full stops.
    pub(crate) fn text(&self) -> String {
        let mut text = match self.single() {
            Some(facts) => facts.text(self.has_output),
            None => {
                self.summary() + &self.other_values() + &self.first_cause() + &self.about_cluster()
            }
        };
        for group in self.context.groups {
            text += &format!(" {}.", escape_control(group));
        }
        text
    }

    /// The same without the last line of any output.
    pub(crate) fn text_without_output(&self) -> String {
        Self { has_output: false, ..*self }.text()
    }

    fn summary(&self) -> String {
        let mut parts = Vec::new();
        for facts in &self.sections() {
            let condition = facts[0].condition();
            let names = names_by_group(facts);
            let names = listed(&Vec::from_iter(names.iter().map(String::as_str)));
            parts.push(format!("{} {condition}{}: {names}", counted(facts), since(facts)));
        }
        if self.dropped > 0 {
            parts.push(self.uncounted());
        }
        parts.join("; ") + "."
    }

    /// The work of a summary that no later due time repeats, as a sentence after a blank.
    fn other_values(&self) -> String {
        let mut work = Vec::new();
        for facts in self.facts {
            if let Some(values) = facts.other_values() {
                work.push(format!("{} with {values}", facts.name));
            }
        }
        work.dedup();
        if work.is_empty() { String::new() } else { format!(" Affected: {}.", value_list(&work)) }
    }

    /// Why the first job of a summary has failed, as a sentence after a blank.
    fn first_cause(&self) -> String {
        let is_failure = |facts: &&NotificationFacts<'_>| facts.is_failing() && facts.job.is_some();
        let Some(first) = self.facts.iter().find(is_failure) else { return String::new() };
        match first.reason(self.has_output) {
            reason if reason.is_empty() => reason,
            reason => format!(" {}{reason}.", first.name),
        }
    }

    /// What a summary adds about failed nodes, as sentences after a blank.
    fn about_cluster(&self) -> String {
        let others = || self.facts.iter().filter_map(|facts| facts.about_cluster.as_ref());
        let nodes = || others().filter(|about| about.is_node());
        let failed = self.context.failed.len();
        let mut text = String::new();
        let named = nodes().filter(|node| node.label == "unreachable").count();
        if nodes().next().is_some() && failed > named.max(1) {
            text += &format!(" In all, {failed} nodes do not respond.");
        }
        let impaired = nodes().find(|node| node.label == "impaired");
        if let Some(node) = impaired {
            text += &format!(" {}", node.text);
        }
        // The text of a voter says this already.
        if nodes().any(ClusterFacts::is_voter) && !impaired.is_some_and(ClusterFacts::is_voter) {
            text += &voters_text(self.context);
        }
        if let Some((name, advice)) =
            self.facts.iter().find_map(|facts| Some((&facts.name, facts.advice()?)))
        {
            text += &format!(" {name}: {advice}");
        }
        text
    }

    /// The address of the run, of the job or of all jobs in the dashboard; empty if the agent does
    /// not know how people reach that.
    pub(crate) fn url(&self, facts: Option<&NotificationFacts<'_>>) -> String {
        let base = &self.context.settings.url;
        if base.is_empty() {
            return String::new();
        }
        if facts.and_then(|facts| facts.about_cluster.as_ref()).is_some_and(ClusterFacts::is_node) {
            return format!("{base}/ui/#/nodes");
        }
        let job = facts.filter(|facts| facts.job.is_some());
        let job = job.map_or_else(String::new, |facts| {
            let run = facts.linked_run();
            let run = run.map(|run| format!("/runs/{}", percent_encoded(&run)));
            format!("jobs/{}{}", percent_encoded(&facts.name), run.unwrap_or_default())
        });
        format!("{base}/ui/#/{job}")
    }

    /// How many notifications had no place.
    pub(crate) fn uncounted(&self) -> String {
        match self.dropped {
            1 => "1 more notification was dropped".into(),
            count => format!("{count} more notifications were dropped"),
        }
    }

    /// The notifications with the same condition together, worst first. No section is empty.
    fn sections(&self) -> Vec<Vec<&NotificationFacts<'m>>> {
        let mut sections: Vec<(&str, Vec<&NotificationFacts<'m>>)> = Vec::new();
        for facts in self.facts {
            let condition = facts.condition();
            match sections.iter_mut().find(|(known, _)| *known == condition) {
                Some((_, section)) => section.push(facts),
                None => sections.push((condition, vec![facts])),
            }
        }
        sections.into_iter().map(|(_, section)| section).collect()
    }
}

/// The names in a section, with one for the jobs of a group, such as `backup on 11 hosts`.
fn names_by_group(facts: &[&NotificationFacts<'_>]) -> Vec<String> {
    let mut hosts = BTreeMap::<_, BTreeSet<Subject>>::new();
    for facts in facts {
        if let Some(group) = facts.group {
            hosts.entry(group).or_default().insert(facts.notification.subject());
        }
    }
    let mut seen = BTreeSet::new();
    let mut names = Vec::new();
    for (facts, count) in folded(facts.iter().copied()) {
        if count > 1
            && let Some(call) = &facts.call
        {
            names.push(call.in_words(count));
            continue;
        }
        let group = facts.group.map(|group| (group, &hosts[group]));
        match group {
            Some((group, jobs)) if jobs.len() > 1 => {
                if jobs.first().is_some_and(|first| seen.insert(*first)) {
                    let name = escape_control(&group.section);
                    names.push(format!("{name} on {} hosts", jobs.len()));
                }
            }
            Some(_) | None if seen.insert(facts.notification.subject()) => {
                let about = facts.about_cluster.as_ref();
                names.push(about.map_or(&facts.name, |about| &about.name).clone());
            }
            Some(_) | None => {}
        }
    }
    names
}

/// `all` in their order, but with only the first of the callbacks that have the same label and
/// [key](CallKey). Each comes with the number of jobs that it stands for.
pub(crate) fn folded<'f, 'm>(
    all: impl Iterator<Item = &'f NotificationFacts<'m>>,
) -> Vec<(&'f NotificationFacts<'m>, usize)> {
    let mut places = BTreeMap::<(&str, &CallKey), usize>::new();
    let mut seen = BTreeSet::new();
    let mut shown = Vec::new();
    for facts in all {
        let Some(call) = &facts.call else {
            shown.push((facts, 1));
            continue;
        };
        let at = *places.entry((facts.label(), call)).or_insert(shown.len());
        if at == shown.len() {
            shown.push((facts, 0));
        }
        if seen.insert((at, facts.notification.subject())) {
            shown[at].1 += 1;
        }
    }
    shown
}

/// How many jobs or nodes a section has.
fn counted(facts: &[&NotificationFacts<'_>]) -> String {
    let about = facts.iter().find_map(|facts| facts.about_cluster.as_ref());
    let subjects: BTreeSet<_> = facts.iter().map(|facts| facts.notification.subject()).collect();
    english::counted(subjects.len(), about.map_or("job", ClusterFacts::noun))
}

/// Since when the first of the jobs has had its alert.
fn since(facts: &[&NotificationFacts<'_>]) -> String {
    let alerting = facts.iter().filter(|facts| facts.notification.kind.is_alert());
    let first = alerting.min_by_key(|facts| facts.notification.since);
    first.map_or_else(String::new, |first| {
        format!(" since {}", first.clock.show(first.notification.since))
    })
}
