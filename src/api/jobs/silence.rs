//! Routes that silence a job, so that no notifications about it are sent, and end a silence.

use bellwether_core::job::RunTotals;
use bellwether_core::store::{Job, Operation, Silence};
use bellwether_http::Response;

use super::definition::{invalid, known_body};
use super::{expiry, render};
use crate::change::Change;
use crate::cluster::operations::take_note;
use crate::response::etag::check_version;
use crate::router::params::SILENCE_KEYS;
use crate::{ApiAction, Call, ChangeKey, Handled, OnApplied};

/// Silences a job. A silence that has not ended gets the new end, and keeps its note unless the
/// request has one.
pub(crate) fn begin(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let now = call.view.now.wall;
    let id = call.editor().change(call.view, job)?.into_inner();
    check_version(call, Some(job))?;
    let mut keys = known_body(call, &SILENCE_KEYS)?;
    let until = expiry::take_end(call, &mut keys)?;
    let until = until.ok_or_else(|| invalid("a silence needs an end: give for or until"))?;
    let current = job.silence_at(now);
    let note = take_note(&mut keys)?.or(current.map(|it| it.note.clone())).unwrap_or_default();
    let silence = Silence {
        since: current.map_or(now, |current| current.since),
        until: until.wall(),
        author: call.peer.who.to_string(),
        note: note.clone(),
    };
    Ok(change(call, job, Operation::Silence(id, until, note), Some(&silence)))
}

/// Ends the silence of a job, if it has one.
pub(crate) fn end(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let id = call.editor().change(call.view, job)?.into_inner();
    check_version(call, Some(job))?;
    let mut action = change(call, job, Operation::Unsilence(id), None);
    if let (ApiAction::Change(change), None) = (&mut action, job.silence_at(call.view.now.wall)) {
        change.instead = Some(shown(call, job, None).header("X-Unchanged", "true"));
    }
    Ok(action)
}

fn change(call: &Call<'_>, job: &Job, operation: Operation, after: Option<&Silence>) -> ApiAction {
    let lock = ChangeKey::Job(job.name.to_string());
    let response = shown(call, job, after);
    call.change(lock, Change::Operation(operation), OnApplied::Fixed(response))
}

/// The response with `job`, if it had this silence.
fn shown(call: &Call<'_>, job: &Job, silence: Option<&Silence>) -> Response {
    let view = call.view;
    let style = call.job_style();
    let totals = render::totals(view, job, Vec::new(), &|tags| render::has_node(view, tags));
    let totals = RunTotals { silence: silence.map(render::silence), ..totals };
    Response::json(200, render::rendered(&style.definition(job), &totals))
}
