//! Routes that list and show jobs. `grouped` makes the list in which a job group is one item, and
//! `preview` lists the next due times.
//!
//! `render` writes the JSON object of a job for all routes, and `dependents` does so in steps for a
//! job with very many children. `state` decides whether a job is failing, late and so on, and
//! `stage` how far a one-off job has come. `offsets` says when each node starts a job that has
//! `spread`, and `placement` which nodes a job has. `grid` shows its chain or its roll.

pub(crate) mod dependents;
pub(crate) mod grid;
mod grouped;
pub(crate) mod offsets;
pub(crate) mod placement;
pub(crate) mod preview;
pub(crate) mod render;
pub(crate) mod stage;
pub(crate) mod state;

use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;

use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::{OrderSnapshot, RankedJob};
use crate::jobs::definition::{self, FILE};
use crate::jobs::notify::recipients;
use crate::response::etag::{TaggedReply, job_hash, job_tag, tagged};
use crate::response::fields::Fields;
use crate::response::fingerprint::Print;
use crate::response::incremental::{next_within, once};
use crate::response::paging::{JobQuery, Page};
use crate::response::stream::{Items, ResponseStream};
use crate::response::{fingerprint, incremental};
use crate::router::params::{GROUPED, JOB_STATE};
use crate::router::source::can_ask_leader;
use crate::types::{GridKeys, JobStateName, RecipientKeys};
use crate::{ApiAction, ApiView, Call, Handled};
use bellwether_base::rng::stable_hash;
use bellwether_http::{Body, Response};
use bellwether_job::fields::value::Word;
use bellwether_job::{RunTotals, known_keys};
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::State;
use dependents::ParentObject;
use grouped::GroupedPage;
use state::StateFilter;

/// Lists the jobs that match the filters of the query.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let page = Page::of(call, false)?;
    let query = JobQuery::of(call)?;
    let fields = Fields::of(call, known_keys().chain(render::named_keys()))?;
    let word = call.word(&JOB_STATE)?;
    let state = word.and_then(JobStateName::from_word);
    let wanted = word.map(|_| state.map_or(StateFilter::Attention, StateFilter::Is));
    let query = query.for_state(state);
    let is_grouped = call.has(&GROUPED);
    if (wanted.is_some() || is_grouped || fields.names_state()) && can_ask_leader(call.view) {
        return Ok(ApiAction::Forward);
    }
    let style = call.job_style();
    let responder = TaggedReply::of(call);
    let mut by_name = PageByName::default();
    let mut by_state = PageByState::default();
    let mut ungrouped = None;
    let mut grouped = GroupedPage::new(fields.names("group"));
    let mut found = None;
    Ok(incremental::start(call.view, move |view, budget| {
        let (jobs, total, print) = once(&mut found, || {
            let (jobs, total) = if is_grouped {
                let all = once(&mut ungrouped, || match wanted {
                    Some(wanted) => {
                        Ok(by_state.step(view, &query, wanted, &page.widened(), budget)?.0)
                    }
                    None => whole_list(view, &query, &page),
                })?;
                grouped.step(view, all, query.is_sorted(), &page, budget)?
            } else if let Some(wanted) = wanted {
                by_state.step(view, &query, wanted, &page, budget)?
            } else if query == JobQuery::default() && !view.scope.is_limited() {
                (by_name.step(view.state, &page, budget)?, view.state.jobs().len())
            } else {
                let order = view.overview.list(view, ListQuery::Jobs(query.clone()))?;
                (page.of_order(order), order.len())
            };
            let mut print = Print::new(jobs.len(), Some(total), || jobs.clone());
            for group in grouped.groups.values() {
                print.add(&group.to_json());
            }
            Ok((jobs, total, print))
        })?;
        let print = fingerprint::of_jobs(view, print, &fields, style, budget)?;
        let stream = ResponseStream::new(Items::Jobs(std::mem::take(jobs), style));
        let stream = stream.with_groups(std::mem::take(&mut grouped.groups));
        Ok(responder.stream(stream.only(fields.clone()), Some(*total), print))
    }))
}

/// All jobs of `query`, in the order of `page`.
fn whole_list(view: &ApiView<'_>, query: &JobQuery, page: &Page) -> Result<OrderSnapshot, Pending> {
    let order = view.overview.list(view, ListQuery::Jobs(query.clone()))?;
    Ok(page.widened().of_order(order))
}

/// Shows a job, or only the keys that the query names.
pub(crate) fn show(call: &Call<'_>) -> Handled {
    let view = call.view;
    let job = call.job()?;
    let style = call.job_style();
    let own_keys = RecipientKeys::keys().chain(GridKeys::keys()).chain([FILE]);
    let fields = Fields::of(call, known_keys().chain(render::named_keys()).chain(own_keys))?;
    let totals = render::totals_to_read(view, job, &|tags| render::has_node(view, tags));
    let totals = RunTotals { undelivered: render::undelivered_about(view, job, style), ..totals };
    let mut body = render::rendered(&call.definition_style().definition(job), &totals);
    render::add_named(view, job, |key| fields.names(key), &mut body);
    if fields.names("recipients") && body.pop_if(|last| *last == b'}').is_some() {
        let recipients = Some(recipients::of_job(view, job, style.secrets));
        RecipientKeys { recipients }.finish_object(&mut body);
    }
    if fields.names("grid") && body.pop_if(|last| *last == b'}').is_some() {
        GridKeys { grid: grid::of(view, job) }.finish_object(&mut body);
    }
    let body = definition::only(view, &fields, body);
    if !render::has_many_children(view, job) {
        let tag = job_tag(job, job_hash(&body, call.wants_pretty()));
        return Ok(ApiAction::Now(tagged(call.headers(), tag, Response::json(200, body))));
    }
    // Any record may have changed the children.
    let tag = job_tag(job, stable_hash(&body) ^ view.state.applied().0);
    let head = tagged(call.headers(), tag, Response::new(200, Body::Empty));
    let stream = Box::new(ResponseStream::of_parent(ParentObject::new(job, body), style));
    Ok(if head.status == 304 { ApiAction::Now(head) } else { ApiAction::Stream(head, stream) })
}

/// Collects a page of the jobs to which a state applies. States change without a record, so no
/// index has them.
#[derive(Default)]
struct PageByState {
    /// The jobs that are still to be read, in the order of the page.
    unread: Option<OrderSnapshot>,
    found: Vec<RankedJob>,
}

impl PageByState {
    /// Reads the next jobs of `query`. The last step returns the page, and the number of all.
    fn step(
        &mut self,
        view: &ApiView<'_>,
        query: &JobQuery,
        wanted: StateFilter,
        page: &Page,
        budget: &mut Budget,
    ) -> Result<(OrderSnapshot, usize), Pending> {
        let unread = once(&mut self.unread, || whole_list(view, query, page))?;
        while let Some(ranked) = next_within(budget, unread)? {
            let Some(job) = view.job(ranked.id) else { continue };
            state::spend_on_states(view, job, budget);
            if wanted.takes(view, job) {
                self.found.push(ranked);
            }
        }
        Ok((Vec::from(page.cut(self.found.iter().copied())).into(), self.found.len()))
    }
}

/// Collects a page of all jobs in order of name, for which the state has an index.
#[derive(Default)]
struct PageByName {
    /// How many names were read, and the last of them.
    read: usize,
    last: Option<Rc<str>>,
    jobs: OrderSnapshot,
}

impl PageByName {
    /// Reads the next names. The last step returns the jobs of the page.
    fn step(
        &mut self,
        state: &State,
        page: &Page,
        budget: &mut Budget,
    ) -> Result<OrderSnapshot, Pending> {
        let positions = page.positions(usize::MAX);
        let last = self.last.take();
        let cursor = last.as_deref().map_or(Unbounded, Excluded);
        let range = if page.descending { (Unbounded, cursor) } else { (cursor, Unbounded) };
        let mut names = state.names_in(range);
        let mut shown = Vec::new();
        while self.read < positions.end {
            let next = if page.descending { names.next_back() } else { names.next() };
            let Some((name, id)) = next else { break };
            if self.read >= positions.start {
                shown.push(RankedJob { number: 0, id: *id });
            }
            self.read += 1;
            budget.scan_entries(1);
            if budget.is_spent() {
                self.last = Some(Rc::clone(name));
                self.jobs.append(shown.into());
                return Err(Pending::Turn);
            }
        }
        self.jobs.append(shown.into());
        Ok(std::mem::take(&mut self.jobs))
    }
}
