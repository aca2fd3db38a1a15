//! Routes that silence a job, so that no notifications about it are sent, and end a silence.

use bellwether_core::job::RunTotals;
use bellwether_core::store::{Job, Operation, Silence};
use bellwether_http::Response;

use super::definition::{invalid, known_body};
use super::suspension::Terms;
use super::{expiry, render};
use crate::change::Change;
use crate::cluster::operations::take_note;
use crate::response::etag::check_version;
use crate::router::params::SILENCE_KEYS;
use crate::{ApiAction, Call, ChangeKey, Handled, OnApplied};

/// Silences a job. A silence that has not ended gets the new end, and keeps its note unless the
/// request has one. With `extend`, it stays as it is unless that end is later.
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
    let operation = Operation::Silence(id, until, note);
    let wanted = terms(&silence);
    if let Some(earlier) = current.map(terms)
        && earlier.prevail(call, wanted)
    {
        let response = shown(call, job, current, earlier.kept(wanted));
        return Ok(unchanged(call, job, operation, response));
    }
    let warning = current.and_then(|current| terms(current).replaced(Some(wanted), now));
    Ok(change(call, job, operation, shown(call, job, Some(&silence), warning)))
}

/// Ends the silence of a job, if it has one.
pub(crate) fn end(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let id = call.editor().change(call.view, job)?.into_inner();
    check_version(call, Some(job))?;
    let response = shown(call, job, None, None);
    Ok(match job.silence_at(call.view.now.wall) {
        Some(_) => change(call, job, Operation::Unsilence(id), response),
        None => unchanged(call, job, Operation::Unsilence(id), response),
    })
}

fn terms(silence: &Silence) -> Terms<'_> {
    Terms { noun: "silence", until: Some(silence.until), reason: &silence.note }
}

fn change(call: &Call<'_>, job: &Job, operation: Operation, response: Response) -> ApiAction {
    let lock = ChangeKey::Job(job.name.to_string());
    call.change(lock, Change::Operation(operation), OnApplied::Fixed(response))
}

/// Responds after the earlier changes of `job`, and does not record `operation`.
fn unchanged(call: &Call<'_>, job: &Job, operation: Operation, response: Response) -> ApiAction {
    let mut action = change(call, job, operation, response.clone());
    if let ApiAction::Change(change) = &mut action {
        change.instead = Some(response.header("X-Unchanged", "true"));
    }
    action
}

/// The response with `job`, if it had this silence.
fn shown(
    call: &Call<'_>,
    job: &Job,
    silence: Option<&Silence>,
    warning: Option<String>,
) -> Response {
    let view = call.view;
    let style = call.job_style();
    let totals =
        render::totals(view, job, Vec::from_iter(warning), &|tags| render::has_node(view, tags));
    let totals = RunTotals { silence: silence.map(render::silence), ..totals };
    Response::json(200, render::rendered(&style.definition(job), &totals))
}
