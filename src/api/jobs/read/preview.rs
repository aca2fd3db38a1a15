//! Routes that list the next due times of a job, or of a schedule that need not belong to one.

use bellwether_base::time::{Second, Wall};
use bellwether_cron::{self as cron, Explanation, Expression, JobTraits, Zone, civil};
use bellwether_http::Response;
use bellwether_job::Spec;
use bellwether_json::object::ToJson;

use crate::error::{ApiError, ErrorCode};
use crate::index::Need;
use crate::index::due_times::Steps;
use crate::jobs::stored::stored_spec;
use crate::response::incremental;
use crate::response::incremental::Outcome;
use crate::router::call::{bad_query, known_zone};
use crate::router::params::{COUNT, EXPLAIN, NAME, SCHEDULE, TIMEZONE};
use crate::types::{JsonStr, SchedulePreview};
use crate::{ApiAction, ApiView, Call, Handled};

/// Most due times in one preview.
const PREVIEW_MAX: usize = 1_000;

/// Lists the next due times of a job.
pub(crate) fn of_job(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let spec = stored_spec(job)?;
    let count = preview_count(call)?;
    if !spec.parent_job.is_empty() {
        let body =
            if call.has(&EXPLAIN) { SchedulePreview::default().to_json() } else { b"[]".to_vec() };
        return Ok(ApiAction::Now(Response::json(200, body)));
    }
    let zone = spec_zone(call.view, &spec)?;
    let times = next_times(call.view, &spec, &zone, (job.anchor, job.decided_until), count)?;
    if call.has(&EXPLAIN)
        && let Ok(expression) = cron::parse(&spec.schedule)
    {
        return explained(call, &expression, &zone, &job.name, &times);
    }
    Ok(ApiAction::Now(Response::json(200, shown_times(&times, &zone).to_json())))
}

/// The next due times of a job with the definition `spec` in `zone`. `marks` are its anchor and the
/// time up to which its due times are decided.
///
/// # Errors
/// 400 if this node can't read the schedule.
pub(in crate::jobs) fn next_times(
    view: &ApiView<'_>,
    spec: &Spec,
    zone: &Zone,
    marks: (Second, Second),
    count: usize,
) -> Result<Vec<Second>, ApiError> {
    if spec.disabled {
        return Ok(Vec::new());
    }
    let expression = cron::parse(&spec.schedule).map_err(|error| bad_query(&error.to_string()))?;
    let traits = JobTraits { zone, name: &spec.name, anchor: marks.0 };
    // A correction of the clock may have moved the decided time to before `starts_at`.
    let starts = spec.starts_at.map_or(Second(0), |at| at.second().plus(-1));
    let from = marks.1.max(view.now.wall.second()).max(starts);
    Ok(due_times(&expression.schedule, &traits, from, count, spec.expires_at.map(Wall::second)))
}

/// The time zone of the schedule of `spec`.
pub(in crate::jobs) fn spec_zone(view: &ApiView<'_>, spec: &Spec) -> Result<Zone, ApiError> {
    let own = cron::parse(&spec.schedule).ok().and_then(|expression| expression.zone);
    known_zone(view, own.as_deref().unwrap_or(&spec.timezone))
}

/// Lists the next due times of a schedule that need not belong to a job. With `explain`, the
/// response also has the schedule in words, warnings about probable mistakes, and how many other
/// jobs are due at the same time.
pub(crate) fn of_schedule(call: &Call<'_>) -> Handled {
    if !call.has(&SCHEDULE) {
        return Err(SCHEDULE.invalid("is missing; give the schedule to preview"));
    }
    let count = preview_count(call)?;
    let expression = cron::parse(call.text(&SCHEDULE).unwrap_or_default()).map_err(|error| {
        SCHEDULE.blame(ApiError::new(ErrorCode::InvalidSchedule, format!("schedule: {error}")))
    })?;
    let named = call.text(&TIMEZONE);
    let zone_name = expression.zone.as_deref().or(named).unwrap_or(call.view.default_zone);
    let source = if expression.zone.is_some() { SCHEDULE } else { TIMEZONE };
    let zone = known_zone(call.view, zone_name).map_err(|error| source.blame(error))?;
    let now = call.view.now.wall.second();
    let name = call.text(&NAME).unwrap_or("");
    let traits = JobTraits { zone: &zone, name, anchor: now };
    let times = due_times(&expression.schedule, &traits, now, count, None);
    if call.has(&EXPLAIN) {
        explained(call, &expression, &zone, name, &times)
    } else {
        Ok(ApiAction::Now(Response::json(200, shown_times(&times, &zone).to_json())))
    }
}

/// The response about the next due `times` of a schedule, with an explanation. `name` is that of
/// its job, if it has one.
fn explained(
    call: &Call<'_>,
    expression: &Expression,
    zone: &Zone,
    name: &str,
    times: &[Second],
) -> Handled {
    let now = call.view.now.wall.second();
    let Explanation { sentence: text, warnings } = cron::explain(expression, zone, now);
    let first = times.first().copied();
    let times = shown_times(times, zone);
    let text = text.into();
    let warnings = JsonStr::all(warnings);
    let mut preview = SchedulePreview { times, text, warnings, same_second: None };
    let name = name.to_owned();
    Ok(incremental::start(call.view, move |view, _| {
        // The count is that of all jobs.
        if !view.scope.is_limited()
            && let Some(at) = first
        {
            let steps = Steps::second(at);
            let counted = view.overview.due_at_once.get(view, &steps).ok_or(Need::Second(steps))?;
            let own = view.state.job_named(&name);
            let own = own.and_then(|job| view.scheduler.coming_runs(view.state, job));
            let own = own.map_or(0, |times| times.count(at.plus(-1), at));
            preview.same_second = counted.ok().map(|due| due.of(None)[0].saturating_sub(own));
        }
        Ok(Outcome::Response(Response::json(200, preview.to_json())))
    }))
}

fn preview_count(call: &Call<'_>) -> Result<usize, ApiError> {
    match call.number(&COUNT)?.unwrap_or(1) {
        count if count <= PREVIEW_MAX => Ok(count),
        _ => Err(COUNT.invalid(format!("must be at most {PREVIEW_MAX}"))),
    }
}

fn due_times(
    schedule: &cron::Schedule,
    traits: &JobTraits<'_>,
    from: Second,
    count: usize,
    last: Option<Second>,
) -> Vec<Second> {
    let mut at = from;
    let mut times = Vec::new();
    while times.len() < count {
        match schedule.next_after(at, traits) {
            Some(due) if last.is_none_or(|last| due <= last) => {
                times.push(due);
                at = due;
            }
            Some(_) | None => break,
        }
    }
    times
}

fn shown_times(times: &[Second], zone: &Zone) -> Vec<JsonStr<'static>> {
    JsonStr::all(times.iter().map(|&at| civil::format_in(at, zone)))
}
