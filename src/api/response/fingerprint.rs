//! Hashes of what a list shows, for its entity tag. They are computed without rendering the list.

use bellwether_base::codec::Encoder;
use bellwether_base::ident::JobId;
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Wall;
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::{Budget, usual_duration};

use super::fields::Fields;
use super::incremental::next_within;
use super::stream::{ExecutionItem, spend_on_run};
use crate::ApiView;
use crate::index::Pending;
use crate::index::order::{OrderSnapshot, RankedJob};
use crate::jobs::read::render::{JobStyle, OPEN_RUNS, has_many_children};
use crate::jobs::read::{stage, state};
use crate::runs::history::outcomes;
use crate::runs::render::{HistoryEntry, Style};

/// Most objects in a list with an entity tag.
const TAGGED_MAX: usize = 1_000;

/// The hash of a list, which is computed in steps.
pub(crate) struct Print<I> {
    /// `None` if the list is too long for a tag.
    unread: Option<I>,
    out: Encoder,
}

impl<I> Print<I> {
    /// Begins the hash of a page of `count` items. `total` is the number on all pages.
    pub(crate) fn new(count: usize, total: Option<usize>, items: impl FnOnce() -> I) -> Self {
        let mut out = Encoder::new();
        out.u64(total.map_or(u64::MAX, |total| total as u64));
        let unread = if count <= TAGGED_MAX { Some(items()) } else { None };
        Self { unread, out }
    }

    /// Adds something else that the response shows.
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        self.out.u64(stable_hash(bytes));
    }

    fn finish(&mut self) -> u64 {
        stable_hash(&std::mem::replace(&mut self.out, Encoder::new()).into_bytes())
    }
}

/// Hashes the next jobs. The last step returns the hash; `None` if there are too many.
pub(crate) fn of_jobs(
    view: &ApiView<'_>,
    print: &mut Print<OrderSnapshot>,
    fields: &Fields,
    style: JobStyle,
    budget: &mut Budget,
) -> Result<Option<u64>, Pending> {
    let Print { unread: Some(unread), out } = print else { return Ok(None) };
    while let Some(RankedJob { id, .. }) = next_within(budget, unread)? {
        let Some(job) = view.job(id) else { continue };
        budget.read_job(view.scheduler, job);
        let counts = job.counts();
        let time = |at: Option<Wall>| at.map_or(i64::MIN, |at| at.0) as u64;
        out.u64(job.id.0).u64(job.version).u64(job.status() as u64);
        out.u64(counts.success_count).u64(counts.error_count).u64(counts.missed_count);
        out.u64(time(counts.last_success)).u64(time(counts.last_error)).str(&outcomes(job));
        out.u64(time(view.scheduler.next_due(job, view.now).map(|next| next.wall())));
        if let Some(stage) = stage::of(view, job) {
            out.u64(stage as u64);
        }
        out.put(&job.silence_at(view.now.wall).cloned());
        for planned in job.silences().planned_after(view.now.wall) {
            out.put(planned);
        }
        if fields.names(OPEN_RUNS) {
            out.u64(job.open_runs().count() as u64);
        }
        if fields.names_state() {
            state::spend_on_keys(view, job, |key| fields.names(key), budget);
            out.bytes(&state::keys(view, job, |key| fields.names(key)).to_json());
        }
        if has_many_children(view, job) {
            out.put(&view.state.applied());
            continue;
        }
        for child in view.children(&job.name) {
            budget.spend(1);
            out.u64(child.id.0);
        }
    }
    out.bool(style.secrets);
    if fields.has("warnings") {
        // Some warnings depend on the nodes and on the time zones of the system.
        out.u64(view.scheduler.waiting_for_zone() as u64);
        for member in view.state.members() {
            out.u64(member.id.get().into()).u64(member.boot.0).u64(u64::from(member.work));
        }
    }
    Ok(Some(print.finish()))
}

/// Hashes the next runs. The last step returns the hash; `None` if there are too many.
pub(crate) fn of_runs(
    view: &ApiView<'_>,
    print: &mut Print<impl Iterator<Item = (JobId, ExecutionItem)>>,
    fields: &Fields,
    style: Style,
    budget: &mut Budget,
) -> Result<Option<u64>, Pending> {
    let Print { unread: Some(unread), out } = print else { return Ok(None) };
    while let Some((id, item)) = next_within(budget, unread)? {
        let Some((job, shown)) = item.find(view, id) else { continue };
        spend_on_run(view, job, &shown, style, budget);
        if let Some((resolution, _)) = shown.resolution(job, style) {
            out.u64(resolution as u64);
        }
        match shown {
            // The rest of the object of an ended run changes only with a record about it.
            HistoryEntry::Run(execution) if !execution.run.is_open() && !style.contact => {
                out.put(&execution.id()).u64(execution.run.record.0);
                out.bool(view.state.job(id).is_none());
                out.put(&view.state.version_of(job, execution.id()));
                if style.usual {
                    out.u64(usual_duration(job).map_or(u64::MAX, |usual| usual.as_millis() as u64));
                }
            }
            HistoryEntry::Skip(index, wall, skip) => {
                out.put(&index).put(&wall).u32(skip.count);
            }
            HistoryEntry::Run(_) => {
                let mut object = Vec::new();
                shown.render(view, job, style, None, &mut object);
                fields.pick(&mut object, 0);
                out.bytes(&object);
            }
        }
    }
    Ok(Some(print.finish()))
}
