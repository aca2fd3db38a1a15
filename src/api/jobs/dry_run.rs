//! Dry runs: the response to a change as it would be, without the change.
//!
//! A dry run is checked in the same way as the change itself, by the leader and after all earlier
//! changes of the same object.

use super::{preview, render};
use crate::api::cluster::voters;
use crate::api::types::JsonStr;
use crate::api::{ApiAction, ApiView, ChangeRequest, JobStyle, NotificationTest, OnApplied, left};
use crate::http::Response;
use crate::job::warnings::limited;
use crate::job::{Counts, RunTotals, Spec};
use crate::store::{JobPut, Record};
use crate::time::Second;

/// The answer without the change that `answer` wants.
pub(in crate::api) fn planned(view: &ApiView<'_>, answer: ApiAction) -> ApiAction {
    match answer {
        ApiAction::Change(mut change) if change.instead.is_none() => {
            change.instead = Some(response(view, &change));
            ApiAction::Change(change)
        }
        ApiAction::Leave => ApiAction::Now(left(view)),
        ApiAction::Transfer(to) => ApiAction::Now(crate::api::cluster::next_leader(view, to)),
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
        (OnApplied::Voters { pretty }, Record::Config(servers)) => {
            let body = voters::shown_as(view, servers);
            Response::json(200, if *pretty { crate::job::pretty(&body) } else { body })
        }
        (OnApplied::Claimed { style }, _) => match stored {
            Some(job) => Response::json(200, render::job(view, job, Vec::new(), *style)),
            None => crate::api::overtaken(),
        },
        (OnApplied::Stored(then), record) => {
            let style = JobStyle { pretty: false, secrets: true };
            let body = match (record.job_put(), stored) {
                (Some(put), _) => job_as(view, put, then.warnings.clone(), style),
                (_, Some(job)) => {
                    let hot = render::hot(view, job, then.warnings.clone(), &|tags| {
                        render::has_node(view, tags)
                    });
                    // The history is cleared.
                    let counts = Counts::default();
                    let before = RunTotals::default();
                    let RunTotals { recent, failures_in_a_row, .. } = before;
                    let hot = RunTotals { counts, recent, failures_in_a_row, ..hot };
                    render::rendered(&job.spec, &hot, style)
                }
                (_, None) => return crate::api::overtaken(),
            };
            then.response(view, change.lock.name(), body)
        }
        (OnApplied::Voters { .. }, _) => crate::api::overtaken(),
    }
}

/// The job object if `put` were stored. Its version is that of the stored job, and 0 for a new one.
fn job_as(view: &ApiView<'_>, put: &JobPut, warnings: Vec<String>, style: JobStyle) -> Vec<u8> {
    let stored = view.state.job_named(&put.name);
    let now = view.now.wall;
    let has_node = |tags: &[u8]| render::has_node(view, tags);
    let definition = (&*put.spec, &*put.timing.timezone);
    let lasting = render::lasting(view, definition, &has_node);
    let before = match stored {
        Some(job) => render::hot(view, job, Vec::new(), &has_node),
        None => RunTotals { created_at: now, ..RunTotals::default() },
    };
    let totals = RunTotals {
        next: next_of(view, put).map(Second::wall),
        updated_at: now,
        warnings: JsonStr::all(limited(lasting.into_iter().chain(warnings))),
        ..before
    };
    render::rendered(&put.spec, &totals, style)
}

/// The next due time of the job if `put` were stored.
pub(in crate::api) fn next_of(view: &ApiView<'_>, put: &JobPut) -> Option<Second> {
    let stored = view.state.job_named(&put.name);
    let now = view.now.wall.second();
    let anchor = put.anchor.or(stored.map(|job| job.anchor)).unwrap_or(now);
    let mark = put.mark.or(stored.map(|job| job.decided_until)).unwrap_or(now);
    let spec = Spec::from_bytes(&put.spec).ok().filter(|spec| spec.parent_job.is_empty())?;
    let zone = preview::spec_zone(view, &spec).ok()?;
    preview::next_times(view, &spec, &zone, (anchor, mark), 1).ok()?.first().copied()
}
