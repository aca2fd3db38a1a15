//! Routes that silence a job, so that no notifications about it are sent, and end its silences.

use bellwether_base::text::quoted;
use bellwether_base::time::Second;
use bellwether_cron::civil::format_utc;
use bellwether_http::Response;
use bellwether_job::RunTotals;
use bellwether_scheduler::store::{Job, Operation, PLANNED_SILENCES_MAX, Silence, Silences};

use super::expiry;
use super::suspension::Terms;
use crate::change::Change;
use crate::cluster::operations::take_note;
use crate::jobs::definition::{invalid, known_body};
use crate::jobs::read::{render, stage};
use crate::response::etag::check_version;
use crate::router::params::SILENCE_KEYS;
use crate::{ApiAction, Call, ChangeKey, Handled, OnApplied};

/// Silences a job, at once or `from` a later time. The silence that it replaces, see
/// [`Silences::replaced_by`], gets the new end, and keeps its note unless the request has one. With
/// `extend`, it stays as it is unless that end is later.
pub(crate) fn begin(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let now = call.view.now.wall;
    let id = call.editor().change(call.view, job)?.into_inner();
    check_version(call, Some(job))?;
    let mut keys = known_body(call, &SILENCE_KEYS)?;
    let start = expiry::take_start(call, &mut keys)?;
    let since = start.map_or(now, Second::wall);
    let until = expiry::take_end_after(call, &mut keys, since)?;
    let until = until.ok_or_else(|| invalid("a silence needs an end: give for or until"))?;
    let current = job.silences().replaced_by(start.map(Second::wall), now);
    let note = take_note(&mut keys)?.or(current.map(|it| it.note.clone())).unwrap_or_default();
    let author = call.peer.who.to_string();
    let silence = Silence { since, until: until.wall(), author, note: note.clone() };
    let operation = match start {
        Some(start) => Operation::PlanSilence(id, start, until, note),
        None => Operation::Silence(id, until, note),
    };
    let wanted = terms(&silence);
    if let Some(earlier) = current.map(terms)
        && earlier.prevail(call, wanted)
    {
        let response = shown(call, job, job.silences(), Vec::from_iter(earlier.kept(wanted)));
        return Ok(unchanged(call, job, operation, response));
    }
    let mut warnings = Vec::from_iter(current.and_then(|it| terms(it).replaced(Some(wanted), now)));
    let mut silences = job.silences().clone();
    if start.is_none() {
        silences.begin(silence);
        let longer = silences.at(now).filter(|other| other.until > until.wall());
        warnings.extend(longer.map(|other| warning("keeps", other)));
    } else if !silences.plan(silence, now) {
        return Err(invalid(format!(
            "a job may have at most {PLANNED_SILENCES_MAX} planned silences; wait until one has \
             ended, or remove all with: bellwether unsilence {}",
            job.name
        )));
    }
    Ok(change(call, job, operation, shown(call, job, &silences, warnings)))
}

/// Ends all silences of a job. Warnings name the planned ones.
pub(crate) fn end(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let now = call.view.now.wall;
    let id = call.editor().change(call.view, job)?.into_inner();
    check_version(call, Some(job))?;
    let removed = job.silences().planned().iter().filter(|silence| now < silence.until);
    let warnings = removed.map(|silence| warning("removes", silence)).collect();
    let response = shown(call, job, &Silences::default(), warnings);
    Ok(match job.silences().unended(now).next() {
        Some(_) => change(call, job, Operation::Unsilence(id), response),
        None => unchanged(call, job, Operation::Unsilence(id), response),
    })
}

/// The warning about what a request does to a planned silence, such as "keeps".
fn warning(verb: &str, Silence { since, until, note, .. }: &Silence) -> String {
    let since = format_utc(*since);
    let until = format_utc(*until);
    let note = if note.is_empty() { String::new() } else { format!(": {}", quoted(note)) };
    format!("this {verb} the silence that was planned from {since} until {until}{note}")
}

fn terms(silence: &Silence) -> Terms<'_> {
    Terms { noun: "silence", until: Some(silence.until), reason: &silence.note }
}

pub(super) fn change(
    call: &Call<'_>,
    job: &Job,
    operation: Operation,
    response: Response,
) -> ApiAction {
    let lock = ChangeKey::Job(job.name.to_string());
    call.change(lock, Change::Operation(operation), OnApplied::Fixed(response))
}

/// Responds after the earlier changes of `job`, and does not record `operation`.
pub(super) fn unchanged(
    call: &Call<'_>,
    job: &Job,
    operation: Operation,
    response: Response,
) -> ApiAction {
    let mut action = change(call, job, operation, response.clone());
    if let ApiAction::Change(change) = &mut action {
        change.instead = Some(response.header("X-Unchanged", "true"));
    }
    action
}

/// The response with `job`, if it had these silences.
fn shown(call: &Call<'_>, job: &Job, silences: &Silences, warnings: Vec<String>) -> Response {
    let view = call.view;
    let now = view.now.wall;
    let style = call.job_style();
    let totals = RunTotals {
        silence: silences.at(now).map(render::silence),
        planned_silences: silences.planned_after(now).map(render::silence).collect(),
        ..render::totals(view, job, warnings, &|tags| render::has_node(view, tags))
    };
    let mut body = render::rendered(&style.definition(job), &totals);
    render::add_stage(stage::of(view, job), &mut body);
    Response::json(200, body)
}
