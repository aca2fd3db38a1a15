//! A message to one recipient: which outputs it needs, and what it says.
//!
//! One notification is shown with all its details. Several notifications become a summary, in which
//! the jobs that still have an alert come first.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api::listed;
use bellwether_base::english;
use bellwether_base::ident::{Index, JobId, NotificationId};
use bellwether_base::text::percent_encoded;
use bellwether_core::job::NotificationKind;
use bellwether_core::store::{Execution, Notification, State, subject_node};

use super::cluster::ClusterFacts;
use super::context::MessageContext;
use super::facts::{NotificationFacts, execution_of};
use super::nodes::voters_text;

/// Most outputs that one message shows.
pub const OUTPUTS_MAX: usize = 5;

/// How much of the users' texts a message has.
#[derive(Clone, Copy, Debug)]
pub(super) struct MessageLimits {
    /// Most bytes of each output.
    pub(super) output: usize,
    /// Most bytes of a note.
    pub(super) note: usize,
    /// Most notifications that are shown one by one.
    pub(super) notifications: usize,
}

/// The records with the outputs that a message about `notices` shows, at most [`OUTPUTS_MAX`].
pub fn output_records(state: &State, notifications: &[&Notification]) -> Vec<Index> {
    let numbered = notifications.iter().map(|notification| (NotificationId(0), *notification));
    let runs = relevant(numbered.collect())
        .into_iter()
        .filter_map(|(_, notification)| output_record(&execution_of(state, notification)?));
    runs.take(OUTPUTS_MAX).collect()
}

pub(super) fn output_record(execution: &Execution) -> Option<Index> {
    execution.may_have_output().then_some(execution.run.record)
}

/// Whether a notification of this kind replaces the earlier ones about the alert of its job.
pub(super) fn changes_alert(kind: NotificationKind) -> bool {
    kind.is_alert() || kind.ends_alert() || kind == NotificationKind::Reminder
}

/// The notifications that still matter, worst first: not the alert of a job that is over when the
/// message is sent.
pub(super) fn relevant(
    notifications: Vec<(NotificationId, &Notification)>,
) -> Vec<(NotificationId, &Notification)> {
    let mut newest = BTreeMap::<JobId, usize>::new();
    for (at, (_, notification)) in notifications.iter().enumerate() {
        if changes_alert(notification.kind) {
            newest.insert(notification.job, at);
        }
    }
    let mut relevant = Vec::new();
    for (at, (id, notification)) in notifications.into_iter().enumerate() {
        if !changes_alert(notification.kind) || newest.get(&notification.job) == Some(&at) {
            relevant.push((id, notification));
        }
    }
    relevant.sort_by_key(|(_, notification)| match notification.kind {
        // The loss of a node may be the cause of all other alerts.
        NotificationKind::Failure if subject_node(notification.job).is_some() => -1,
        NotificationKind::Failure | NotificationKind::Reminder | NotificationKind::Unstable => 0,
        NotificationKind::Missed => 1,
        NotificationKind::Late => 2,
        NotificationKind::Long => 3,
        NotificationKind::Recovery | NotificationKind::Resolved => 4,
        NotificationKind::Start
        | NotificationKind::Success
        | NotificationKind::Output
        | NotificationKind::Silent
        | NotificationKind::Test => 5,
    });
    relevant
}

/// What a message says, whatever its format.
pub(super) struct NotificationMessage<'m, 'a> {
    pub(super) context: &'m MessageContext<'a>,
    /// The first notice that the message settles.
    pub(super) id: NotificationId,
    pub(super) facts: &'m [NotificationFacts<'m>],
    /// How many notifications are only counted.
    pub(super) dropped: u32,
}

impl<'m> NotificationMessage<'m, '_> {
    /// The only notification; `None` if the message is a summary.
    pub(super) fn single(&self) -> Option<&NotificationFacts<'m>> {
        match self.facts {
            [only] if self.dropped == 0 => Some(only),
            _ => None,
        }
    }

    /// The only notification, if it is about the output of a run.
    pub(super) fn about_output(&self) -> Option<&NotificationFacts<'m>> {
        self.single().filter(|facts| facts.notification.kind == NotificationKind::Output)
    }

    /// The name of the event for programs.
    pub(super) fn event(&self) -> &'static str {
        self.single().map_or("summary", NotificationFacts::event)
    }

    /// An id that no other message of any cluster has.
    pub(super) fn unique_id(&self) -> String {
        format!("{}-{}", self.id, self.cluster())
    }

    /// The id of the cluster.
    pub(super) fn cluster(&self) -> String {
        format!("{:016x}", self.context.state.servers().cluster.0)
    }

    /// The message in a few words, for the subject of a mail.
    pub(super) fn headline(&self) -> String {
        if let Some(facts) = self.single() {
            return format!("[{}] {}", facts.label(), facts.headline());
        }
        let groups = self.groups();
        let Some((label, first)) = groups.first() else {
            return format!("[summary] {}", self.uncounted());
        };
        let others = self.facts.len() - first.len() + self.dropped as usize;
        let others = match others {
            0 => String::new(),
            1 => ", and 1 other".into(),
            _ => format!(", and {others} others"),
        };
        format!("[{label}] {}{}{others}", counted(first), since(first))
    }

    /// The message in a sentence with a full stop.
    pub(super) fn text(&self) -> String {
        if let Some(facts) = self.single() {
            return facts.text();
        }
        let mut parts = Vec::new();
        for (label, facts) in &self.groups() {
            let state = match *label {
                "missed" => "with missed runs",
                "lost" => "with lost runs",
                "long" => "running long",
                "problem" => "open",
                other => other,
            };
            let names = listed(&names(facts));
            parts.push(format!("{} {state}{}: {names}", counted(facts), since(facts)));
        }
        if self.dropped > 0 {
            parts.push(self.uncounted());
        }
        format!("{}.{}", parts.join("; "), self.about_cluster())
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
        if nodes().any(ClusterFacts::is_voter) {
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
    pub(super) fn url(&self, facts: Option<&NotificationFacts<'_>>) -> String {
        let base = &self.context.settings.url;
        if base.is_empty() {
            return String::new();
        }
        if facts.and_then(|facts| facts.about_cluster.as_ref()).is_some_and(ClusterFacts::is_node) {
            return format!("{base}/ui/#/nodes");
        }
        let job = facts.filter(|facts| facts.job.is_some());
        let job = job.map_or_else(String::new, |facts| {
            let run = facts.execution_id(self.context.state);
            let run = run.map(|run| format!("/runs/{}", percent_encoded(&run)));
            format!("jobs/{}{}", percent_encoded(&facts.name), run.unwrap_or_default())
        });
        format!("{base}/ui/#/{job}")
    }

    /// How many notifications had no place.
    pub(super) fn uncounted(&self) -> String {
        match self.dropped {
            1 => "1 more notification was dropped".into(),
            count => format!("{count} more notifications were dropped"),
        }
    }

    /// The notifications with the same label together, worst first.
    fn groups(&self) -> Vec<(&'static str, Vec<&NotificationFacts<'m>>)> {
        let mut groups: Vec<(&str, Vec<&NotificationFacts<'m>>)> = Vec::new();
        for facts in self.facts {
            match groups.iter_mut().find(|(label, _)| *label == facts.label()) {
                Some((_, group)) => group.push(facts),
                None => groups.push((facts.label(), vec![facts])),
            }
        }
        groups
    }
}

/// The names of the jobs or nodes in a group, each once.
fn names<'f>(facts: &[&'f NotificationFacts<'_>]) -> Vec<&'f str> {
    let mut seen = BTreeSet::new();
    let first = facts.iter().filter(|facts| seen.insert(facts.notification.job));
    first
        .map(|facts| &**facts.about_cluster.as_ref().map_or(&facts.name, |about| &about.name))
        .collect()
}

/// How many jobs or nodes a group has.
fn counted(facts: &[&NotificationFacts<'_>]) -> String {
    let about = facts.iter().find_map(|facts| facts.about_cluster.as_ref());
    english::counted(names(facts).len(), about.map_or("job", ClusterFacts::noun))
}

/// Since when the first of the jobs has had its alert.
fn since(facts: &[&NotificationFacts<'_>]) -> String {
    let alerting = facts.iter().filter(|facts| facts.notification.kind.is_alert());
    let first = alerting.min_by_key(|facts| facts.notification.since);
    first.map_or_else(String::new, |first| {
        format!(" since {}", first.clock.show(first.notification.since))
    })
}
