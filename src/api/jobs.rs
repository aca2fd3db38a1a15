//! Routes that read jobs.

use super::definition::{self, FILE};
use super::fields::Fields;
use super::list::{JobQuery, Page};
use super::overview::Search;
use super::sorted::ListQuery;
use super::stream::{Items, ResponseStream};
use super::tags::{stream_if_changed, tagged};
use super::{Answer, Call, Handled, JobStyle, job_object, prints};
use crate::http::{Body, Response};
use crate::job::known_keys;

/// Lists the jobs that match the filters of the query.
pub(super) fn list(call: &Call<'_>) -> Handled {
    let page = Page::of(call, false)?;
    let (query, fields) =
        (JobQuery::of(call)?, Fields::of(call, known_keys().chain(job_object::NAMED_KEYS))?);
    let state = call.view.state;
    let (ids, total) = if query == JobQuery::default() {
        let all = state.ids_by_name();
        let total = all.len();
        (if page.descending { page.cut(all.rev()) } else { page.cut(all) }, total)
    } else {
        let query = ListQuery::Jobs(query);
        let Some(found) = call.view.overview.lists.get(call.view, &query) else {
            return Ok(Answer::Search(Box::new(Search::List(query))));
        };
        (page.cut(found.ids(page.descending)), found.len())
    };
    let style = call.job_style();
    let print = prints::of_jobs(call, ids.iter(), (&fields, style), total);
    let head = Response::new(200, Body::Empty).header("X-Total-Count", total.to_string());
    let stream = ResponseStream::new(Items::Jobs(ids, style), call.wants_pretty()).only(fields);
    Ok(stream_if_changed(call, head, print, stream))
}

/// Shows a job, or only the keys that the query names.
pub(super) fn show(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let fields = Fields::of(call, known_keys().chain(job_object::NAMED_KEYS).chain([FILE]))?;
    let style = JobStyle { pretty: false, ..call.job_style() };
    let mut body = job_object::job(call.view, job, Vec::new(), style);
    job_object::add_named(call.view, job, |key| fields.names(key), &mut body);
    let body = definition::only(call.view, &fields, body);
    Ok(Answer::Now(tagged(call, job, call.json(200, body))))
}
