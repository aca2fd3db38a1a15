//! Converts jobs to the JSON objects of the API.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bellwether_base::ident::RecipientId;
use bellwether_base::text::percent_encoded;
use bellwether_cron as cron;
use bellwether_job::fields::recipient::{recipients, rules};
use bellwether_job::fields::value::Texts;
use bellwether_job::format::canonical::masked;
use bellwether_job::warnings::{self, TagLookup, limited};
use bellwether_job::{
    Counts, JobSilence, NamedKeys, RunTotals, Spec, SpecReader, UndeliveredNotification, render,
    traps,
};
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::{RecentRuns, any_node_fits};
use bellwether_scheduler::store::{Job, Silence};

use super::{stage, state};
use crate::ApiView;
use crate::jobs::notify::recipients::{undelivered_to, unserved};
use crate::runs::history::outcomes;
use crate::types::{GroupKeys, JobGroup, JobStateKeys, JsonStr, Stage, StageKeys};

/// Approximate size of a job object without its stored definition, in bytes.
const SHOWN_BYTES: usize = 1_536;

/// Most recipients that are looked at for a list.
const RECIPIENTS_MAX: usize = 1_000;

/// Most child jobs whose names a reading request sorts in one turn.
const CHILDREN_AT_ONCE: usize = 1_000;

const WORDS: &str = "schedule_text";
pub(crate) const OPEN_RUNS: &str = "open_runs";

/// How a client gets the JSON object of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct JobStyle {
    /// Whether the client may see secrets.
    pub secrets: bool,
}

impl JobStyle {
    /// The stored definition as the client may see it.
    pub(crate) fn definition(self, job: &Job) -> Cow<'_, [u8]> {
        if self.secrets { (&*job.spec).into() } else { masked(&job.spec) }
    }
}

/// The JSON object of a job.
pub(crate) fn job(
    view: &ApiView<'_>,
    job: &Job,
    warnings: Vec<String>,
    style: JobStyle,
) -> Vec<u8> {
    let totals = totals(view, job, warnings, &|tags| has_node(view, tags));
    let totals = RunTotals { undelivered: undelivered_about(view, job, style), ..totals };
    let mut out = rendered(&style.definition(job), &totals);
    add_stage(stage::of(view, job), &mut out);
    out
}

/// Adds `stage` to the JSON object of a job at the end of `out`.
pub(crate) fn add_stage(stage: Option<Stage>, out: &mut Vec<u8>) {
    if stage.is_some() && out.pop_if(|last| *last == b'}').is_some() {
        StageKeys { stage: stage.map(Into::into) }.finish_object(out);
    }
}

/// The JSON object with the definition `spec`, which has its canonical form.
pub(in crate::jobs) fn rendered(spec: &[u8], totals: &RunTotals) -> Vec<u8> {
    let mut out = Vec::with_capacity(spec.len() + SHOWN_BYTES);
    render(spec, totals, &mut out);
    out
}

/// The keys that only those get who name them.
pub(super) fn named_keys() -> impl Iterator<Item = &'static str> + Clone {
    [WORDS, OPEN_RUNS].into_iter().chain(JobStateKeys::keys()).chain(GroupKeys::keys())
}

/// Adds the stage and the wanted ones of [`named_keys`] to the JSON object at the end of `out`.
pub(crate) fn add_named(
    view: &ApiView<'_>,
    job: &Job,
    wants: impl Fn(&str) -> bool,
    out: &mut Vec<u8>,
) {
    add_stage(stage::of(view, job), out);
    let mut keys = NamedKeys::default();
    if wants(OPEN_RUNS) {
        keys.open_runs = Some(job.open_runs().count());
    }
    if wants(WORDS) {
        keys.schedule_text = schedule_words(view, job).map(Into::into);
    }
    keys.add_to(out);
    if JobStateKeys::keys().any(&wants) && out.pop_if(|last| *last == b'}').is_some() {
        state::keys(view, job, wants).finish_object(out);
    }
}

/// Adds `group` to the JSON object of a job at the end of `out`.
pub(crate) fn add_group(group: Option<JobGroup>, out: &mut Vec<u8>) {
    if group.is_some() && out.pop_if(|last| *last == b'}').is_some() {
        GroupKeys { group }.finish_object(out);
    }
}

/// The schedule of `job` in words. A job that this node can't read, or that runs after another one,
/// has none.
fn schedule_words(view: &ApiView<'_>, job: &Job) -> Option<String> {
    let schedule = SpecReader::new(&job.spec).schedule().get();
    let zone = view.zones.zone(&job.timing.timezone)?;
    let expression = cron::parse(&schedule).ok()?;
    let own = expression.zone.as_deref().and_then(|name| view.zones.zone(name));
    Some(cron::in_words(&expression, &own.unwrap_or(zone)))
}

/// The path of a job as a URL, in which letters beyond ASCII are percent-encoded.
pub(crate) fn location(name: &str) -> String {
    format!("/v1/jobs/{}", percent_encoded(name))
}

/// Whether a registered node can run jobs with these tags, which have their stored form.
pub(crate) fn has_node(view: &ApiView<'_>, tags: &[u8]) -> bool {
    let tags = &serde_json::from_slice::<Texts>(tags).unwrap_or_default();
    any_node_fits(view.state, tags)
}

/// The warnings that hold as long as the definition `spec`, its time zone `zone` and the nodes are
/// the same.
pub(crate) fn lasting(
    view: &ApiView<'_>,
    (spec, zone): (&[u8], &str),
    has_node: TagLookup<'_>,
) -> Vec<String> {
    let mut all = Vec::new();
    if !zone.is_empty() && view.zones.zone(zone).is_none() {
        all.push(format!(
            "timezone: the system of this node has no {zone:?}, so that the job is never due"
        ));
    }
    all.extend(warnings::lasting(spec, has_node));
    if traps::may_have_lasting(spec)
        && let Ok(spec) = Spec::from_bytes(spec)
        && spec.source_file.is_empty()
    {
        all.extend(traps::lasting(&spec).iter().map(ToString::to_string));
    }
    all
}

/// The values of a job object that are not part of its definition, such as run counts. `warnings`
/// are those about the request; the lasting ones of the job are added.
pub(crate) fn totals(
    view: &ApiView<'_>,
    job: &Job,
    warnings: Vec<String>,
    has_node: TagLookup<'_>,
) -> RunTotals {
    RunTotals { dependent_jobs: dependents(view, job), ..childless(view, job, warnings, has_node) }
}

/// Whether reading requests write the children of `job` in steps, see [`super::dependents`].
pub(crate) fn has_many_children(view: &ApiView<'_>, job: &Job) -> bool {
    view.state.child_count(&job.name) > CHILDREN_AT_ONCE
}

/// Like [`totals`], but without the children of a job that [`has_many_children`].
pub(crate) fn totals_to_read(view: &ApiView<'_>, job: &Job, has_node: TagLookup<'_>) -> RunTotals {
    if has_many_children(view, job) {
        childless(view, job, Vec::new(), has_node)
    } else {
        totals(view, job, Vec::new(), has_node)
    }
}

fn childless(
    view: &ApiView<'_>,
    job: &Job,
    warnings: Vec<String>,
    has_node: TagLookup<'_>,
) -> RunTotals {
    let definition = (&*job.spec, &*job.timing.timezone);
    let status = job.status();
    RunTotals {
        counts: Counts { status, ..job.counts() },
        next: view.scheduler.next_due(job, view.now).map(|due| due.wall()),
        dependent_jobs: Vec::new(),
        version: job.version,
        created_at: job.created,
        updated_at: job.updated,
        recent: outcomes(job).into(),
        failures_in_a_row: if status.is_failure() {
            RecentRuns::of(job).failures.max(1)
        } else {
            0
        },
        silence: job.silence_at(view.now.wall).map(silence),
        planned_silences: job.silences().planned_after(view.now.wall).map(silence).collect(),
        undelivered: Vec::new(),
        warnings: JsonStr::all(limited(
            lasting(view, definition, has_node).into_iter().chain(warnings),
        )),
    }
}

pub(crate) fn silence(Silence { since, until, author, note }: &Silence) -> JobSilence {
    JobSilence {
        since: *since,
        until: *until,
        author: author.clone().into(),
        note: note.clone().into(),
    }
}

/// The names of the child jobs of `job`, sorted.
fn dependents(view: &ApiView<'_>, job: &Job) -> Vec<JsonStr<'static>> {
    let mut names = JsonStr::all(view.children(&job.name).map(|child| child.name.to_string()));
    names.sort_unstable();
    names
}

/// The oldest notification about `job` for each recipient that should have got it by now.
pub(super) fn undelivered_about(
    view: &ApiView<'_>,
    job: &Job,
    style: JobStyle,
) -> Vec<UndeliveredNotification> {
    let notifications = view.state.notifications();
    if notifications.recipients().next().is_none() && unserved(view).next().is_none() {
        return Vec::new();
    }
    let rules = rules(&job.spec, view.notification_rules);
    let named = rules.iter().flat_map(recipients).map(|to| to.id());
    let others = notifications.deferred().chain(unserved(view));
    let all: BTreeSet<RecipientId> = named.chain(others).collect();
    all.into_iter().filter_map(|to| undelivered_to(view, to, Some(job.id), style.secrets)).collect()
}

/// The oldest notification for each recipient that should have got it by now, for at most `max` of
/// them.
pub fn undelivered(
    view: &ApiView<'_>,
    max: usize,
    style: JobStyle,
) -> Vec<UndeliveredNotification> {
    let notifications = view.state.notifications();
    let waiting = notifications.recipients().take(RECIPIENTS_MAX);
    let all: BTreeSet<RecipientId> = waiting.chain(unserved(view)).collect();
    all.into_iter()
        .filter_map(|to| undelivered_to(view, to, None, style.secrets))
        .take(max)
        .collect()
}
