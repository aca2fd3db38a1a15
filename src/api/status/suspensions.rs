//! The route that lists the jobs that are silenced or disabled: by whom, why, and until when.

use bellwether_base::ident::JobId;
use bellwether_base::time::{Second, Wall};
use bellwether_job::SpecReader;
use bellwether_job::format::canonical::{disabled_reason, disabled_until};
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{JOBS_MAX, Job, PLANNED_SILENCES_MAX, REVISIONS_MAX};

use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::response::etag::TaggedReply;
use crate::response::incremental::{self, next_within};
use crate::response::paging::{JobQuery, Page};
use crate::types::{JsonStr, Suspension, SuspensionKind};
use crate::{ApiView, Call, Handled};

/// How many items a response has by default, and at most.
const SHOWN: usize = 100;
const SHOWN_MAX: usize = 200;

/// Lists the present and planned silences, and then the disabled jobs by name. The silences are
/// grouped by job; the job whose last silence ends first comes first.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let page = Page::limited(call, SHOWN, (2 + PLANNED_SILENCES_MAX) * JOBS_MAX)?;
    let responder = TaggedReply::of(call);
    let now = call.view.now.wall;
    let all: Vec<JobId> = call.view.state.silenced_jobs(now).collect();
    let mut unread = all.into_iter();
    let mut silenced = Vec::new();
    Ok(incremental::start(call.view, move |view, budget| {
        while let Some(id) = next_within(budget, &mut unread)? {
            let job = view.state.job(id).filter(|job| view.selects_within(job, budget));
            let count = job.map_or(0, |job| job.silences().unended(now).count());
            silenced.extend((0..count).map(|position| (id, position)));
        }
        let disabled = view.overview.list(view, ListQuery::Jobs(JobQuery::disabled()))?;
        let total = silenced.len() + disabled.len();
        let wanted = page.positions(total);
        let first = silenced.len();
        let of_silenced = silenced[wanted.start.min(first)..wanted.end.min(first)].iter();
        let of_silenced = of_silenced.filter_map(|&(id, at)| silence(view, view.job(id)?, at, now));
        let rest = wanted.start.saturating_sub(first)..wanted.end.saturating_sub(first);
        let of_disabled = disabled.snapshot(rest).filter_map(|job| view.job(job.id));
        let shown = of_silenced.chain(of_disabled.map(|job| disabling(view, job)));
        Ok(responder.json(shown.take(SHOWN_MAX).collect::<Vec<_>>().to_json(), Some(total)))
    }))
}

/// Counts the jobs that are silenced now, in steps.
pub(super) struct SilencedCount {
    unread: std::vec::IntoIter<JobId>,
    count: usize,
}

impl SilencedCount {
    pub(super) fn new(view: &ApiView<'_>) -> Self {
        let all: Vec<JobId> = view.state.silenced_jobs(view.now.wall).collect();
        Self { unread: all.into_iter(), count: 0 }
    }

    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Result<usize, Pending> {
        while let Some(id) = next_within(budget, &mut self.unread)? {
            budget.scan_entries(4);
            let job = view.state.job(id).filter(|job| view.selects_within(job, budget));
            if job.is_some_and(|job| job.silence_at(view.now.wall).is_some()) {
                self.count += 1;
            }
        }
        Ok(self.count)
    }
}

fn group_name<'a>(view: &ApiView<'a>, job: &Job) -> JsonStr<'a> {
    view.state.group_of(job.id).map_or("", |group| &group.section).into()
}

fn silence<'a>(
    view: &ApiView<'a>,
    job: &'a Job,
    position: usize,
    now: Wall,
) -> Option<Suspension<'a>> {
    let silence = job.silences().unended(now).nth(position)?;
    let kind = if now < silence.since { SuspensionKind::Planned } else { SuspensionKind::Silenced };
    Some(Suspension {
        job: (&*job.name).into(),
        kind: kind.into(),
        since: Some(silence.since),
        until: Some(silence.until),
        author: (&*silence.author).into(),
        note: (&*silence.note).into(),
        job_group: group_name(view, job),
        stopped_jobs: Vec::new(),
    })
}

/// When and by whom `job` was disabled, or its `disabled_reason` or `disabled_until` last changed.
/// `None` and an empty name stand for unknown.
fn disabled_when_and_by(view: &ApiView<'_>, job: &Job) -> (Option<Wall>, String) {
    let terms = |spec: &[u8]| (disabled_reason(spec), disabled_until(spec));
    let versions = view.state.versions(job);
    if let Some([before, after]) =
        versions.array_windows().rfind(|[old, new]| terms(&old.spec) != terms(&new.spec))
        && job.revisions().iter().all(|it| it.disabled || it.index.0 <= before.number)
    {
        return (Some(view.state.stored_at(after)), after.author.to_string());
    }
    let revisions = job.revisions();
    if let Some(enabled) = revisions.iter().rfind(|revision| !revision.disabled) {
        return (Some(enabled.until), enabled.actor.to_string());
    }
    let is_by_file = !SpecReader::new(&job.spec).source_disabled().is_default();
    // A job from a file stays disabled when it gets another name, and is then created disabled.
    let may_be_taken_over = job.source().is_some() && !is_by_file;
    if revisions.len() == REVISIONS_MAX || may_be_taken_over {
        return (None, String::new());
    }
    // A restore keeps the time of the creation, but not what has happened since.
    let creator = view.state.creator_of(job);
    let is_known = !creator.is_empty() || job.updated == job.created;
    (is_known.then_some(job.created), creator.to_string())
}

fn disabling<'a>(view: &ApiView<'a>, job: &'a Job) -> Suspension<'a> {
    let (since, author) = disabled_when_and_by(view, job);
    Suspension {
        job: (&*job.name).into(),
        kind: SuspensionKind::Disabled.into(),
        since,
        until: job.disabled_until().map(Second::wall),
        author: author.into(),
        note: disabled_reason(&job.spec).into(),
        job_group: group_name(view, job),
        stopped_jobs: view.stopped_jobs(job),
    }
}
