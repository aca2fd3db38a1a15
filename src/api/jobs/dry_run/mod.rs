//! Dry runs: the response to a change as it would be, without the change.
//!
//! A dry run is checked in the same way as the change itself, by the leader and after all earlier
//! changes of the same object. `effect` lists the consequences of the change, `outlook` finds the
//! work that is due in a pause or a drain, and `seen` lets the change do only what was shown.

pub(crate) mod effect;
mod outlook;
pub(crate) mod seen;

use bellwether_base::time::Second;
use bellwether_http::{Body, Request, Response};
use bellwether_job::warnings::limited;
use bellwether_job::{Counts, RunTotals, Spec};
use bellwether_json::object::ToJson;
use bellwether_scheduler::store::{JobPut, Record};

use crate::cluster::voters;
use crate::jobs::read::{preview, render};
use crate::router::params::{DRY_RUN, IF_SEEN, RouteParam};
use crate::types::{DryRunKeys, JsonStr};
use crate::{ApiAction, ApiView, ChangeRequest, NotificationTest, OnApplied, left};

/// Gives an action that would commit a record the response to send instead. `params` are those of
/// its route.
pub(crate) fn withhold(
    view: &ApiView<'_>,
    request: &Request,
    params: &[RouteParam],
    action: &mut ApiAction,
) {
    let ApiAction::Change(change) = action else { return };
    let is_unchanged = change.instead.is_some();
    let mut response = change.instead.take().unwrap_or_else(|| response(view, change));
    if request.query.iter().any(|(key, value)| key == DRY_RUN.key && value == "effect")
        && let Body::Bytes(body) = &mut response.body
        && body.pop_if(|last| *last == b'}').is_some()
    {
        let effect = if is_unchanged { None } else { Some(effect::of(view, change)) };
        let seen = if params.contains(&IF_SEEN) { seen::of(view, change) } else { None };
        DryRunKeys { effect, seen: seen.map(JsonStr::from) }.finish_object(body);
    }
    change.instead = Some(response);
}

/// The same action without its change, if that is one that needs no record.
pub(crate) fn planned(view: &ApiView<'_>, action: ApiAction) -> ApiAction {
    match action {
        ApiAction::Leave => ApiAction::Now(left(view)),
        ApiAction::Transfer(to) => ApiAction::Now(crate::cluster::next_leader(view, to)),
        ApiAction::TestNotifications(test) => {
            ApiAction::TestNotifications(NotificationTest { sends: false, ..test })
        }
        other => other,
    }
}

/// The response if `change` were made.
fn response(view: &ApiView<'_>, change: &ChangeRequest) -> Response {
    let stored = change.lock.job(view.state);
    match (&change.then, &change.record) {
        (OnApplied::Fixed(response), _) => response.clone(),
        (OnApplied::Leftovers(query), _) => query.response(view.state, &[].into()),
        (OnApplied::Voters { .. }, Record::Config(servers)) => {
            Response::json(200, voters::shown_as(view, servers))
        }
        (OnApplied::Claimed { style, warnings, .. }, _) => match stored {
            Some(job) => Response::json(200, render::job(view, job, warnings.clone(), *style)),
            None => crate::overtaken(),
        },
        (OnApplied::Stored(then), record) => {
            let body = match (record.job_put(), stored) {
                (Some(put), _) => job_as(view, put, then.warnings.clone()),
                (_, Some(job)) => {
                    let totals = render::totals(view, job, then.warnings.clone(), &|tags| {
                        render::has_node(view, tags)
                    });
                    // The history is cleared.
                    let counts = Counts::default();
                    let before = RunTotals::default();
                    let RunTotals { recent, failures_in_a_row, .. } = before;
                    let totals = RunTotals { counts, recent, failures_in_a_row, ..totals };
                    render::rendered(&job.spec, &totals)
                }
                (_, None) => return crate::overtaken(),
            };
            then.response(view, change.lock.name(), body)
        }
        (OnApplied::Voters { .. }, _) => crate::overtaken(),
    }
}

/// The job object if `put` were stored. Its version is that of the stored job, and 0 for a new one.
pub(in crate::jobs) fn job_as(view: &ApiView<'_>, put: &JobPut, warnings: Vec<String>) -> Vec<u8> {
    let stored = view.state.job_named(&put.name);
    let now = view.now.wall;
    let has_node = |tags: &[u8]| render::has_node(view, tags);
    let definition = (&*put.spec, &*put.timing.timezone);
    let lasting = render::lasting(view, definition, &has_node);
    let before = match stored {
        Some(job) => render::totals(view, job, Vec::new(), &has_node),
        None => RunTotals { created_at: now, ..RunTotals::default() },
    };
    let totals = RunTotals {
        next: next_of(view, put).map(Second::wall),
        updated_at: now,
        warnings: JsonStr::all(limited(lasting.into_iter().chain(warnings))),
        ..before
    };
    render::rendered(&put.spec, &totals)
}

/// The next due time of the job if `put` were stored.
pub(crate) fn next_of(view: &ApiView<'_>, put: &JobPut) -> Option<Second> {
    let stored = view.state.job_named(&put.name);
    let now = view.now.wall.second();
    let anchor = put.anchor.or(stored.map(|job| job.anchor)).unwrap_or(now);
    let mark = put.mark.or(stored.map(|job| job.decided_until)).unwrap_or(now);
    let spec = Spec::from_bytes(&put.spec).ok().filter(|spec| spec.parent_job.is_empty())?;
    let zone = preview::spec_zone(view, &spec).ok()?;
    preview::next_times(view, &spec, &zone, (anchor, mark), 1).ok()?.first().copied()
}
