//! The job, the time and the schedule that a question is about.

use super::super::call::bad_query;
use super::super::{ApiView, Call};
use crate::api::error::ApiError;
use crate::cron::{self, JobTraits, Schedule, Zone, civil, duration};
use crate::job::canonical::peek;
use crate::store::{Job, JobTiming};
use crate::time::Second;

/// How far back the last due time is searched, in seconds: a leap year has one due time at least.
const BACK_MAX: i64 = 4 * 366 * 86_400;

/// The job that the path names. If the time of the question is before its creation, or no such job
/// exists, the deleted job of that name.
pub(super) fn job<'a>(call: &Call<'a>, asked: Option<&str>) -> Result<&'a Job, ApiError> {
    let (name, state) = (call.segment(0), call.view.state);
    let live = state.job_named(name);
    let deleted = || state.deleted_jobs().filter(|job| &*job.name == name);
    let Some(live) = live else {
        let newest = deleted().max_by_key(|job| job.id);
        return newest.map_or_else(|| call.job(), Ok);
    };
    let now = call.view.now.wall.second();
    let zone = zone_of(call.view, &live.timing);
    let Some(Ok((at, _))) = asked.map(|text| parse(text, &zone, now)) else { return Ok(live) };
    let was_there = |job: &&Job| {
        let until = job.deletion().map_or(at, |deletion| deletion.until.second());
        job.created.second() <= at && at <= until
    };
    let before = || deleted().find(was_there);
    Ok(if at < live.created.second() { before().unwrap_or(live) } else { live })
}

/// The seconds that a text means: a minute if it names no seconds. The text is a time with an
/// offset, a local time such as `2026-12-17 02:00`, a time of the last day such as `02:00`, or a
/// duration back from `now` such as `3h`.
///
/// # Errors
/// 400 for any other text.
pub(super) fn parse(text: &str, zone: &Zone, now: Second) -> Result<(Second, Second), ApiError> {
    let text = text.trim();
    let today = civil::format_in(now, zone);
    let date = today.get(..10).unwrap_or_default();
    let on_day = |at: Second| if at > now { at.plus(-86_400) } else { at };
    let at = civil::parse_rfc3339(text)
        .map(|at| at.second())
        .or_else(|| civil::parse_local(text, zone))
        .or_else(|| civil::parse_local(&format!("{date} {text}"), zone).map(on_day))
        .or_else(|| {
            let back = duration::parse(text).ok()?;
            Some(now.plus(-i64::try_from(back.as_secs()).ok()?))
        });
    let Some(at) = at else {
        let sentence = "at must be a time such as 2026-12-17T02:00:00Z, 2026-12-17 02:00 or 02:00";
        return Err(bad_query(sentence));
    };
    let length = if at.0.rem_euclid(60) == 0 { 60 } else { 1 };
    Ok((at, at.plus(length)))
}

/// The schedule of a job and its time zone; `None` if one of them can't be read on this node.
pub(super) fn schedule(view: &ApiView<'_>, timing: &JobTiming) -> Option<(Schedule, Zone)> {
    let expression = cron::parse(&timing.schedule).ok()?;
    let zone = view.zones.zone(expression.zone.as_deref().unwrap_or(&timing.timezone))?;
    Some((expression.schedule, zone))
}

/// The zone in which the times of a job are shown.
pub(super) fn zone_of(view: &ApiView<'_>, timing: &JobTiming) -> Zone {
    let own = schedule(view, timing).map(|(_, zone)| zone);
    own.or_else(|| view.zones.zone(view.default_zone)).unwrap_or_else(Zone::utc)
}

/// The note of a job.
pub(super) fn note(job: &Job) -> String {
    let [note] = peek(&job.spec, ["note"]);
    serde_json::from_slice(note).unwrap_or_default()
}

/// The last due time before `at`; `None` if there is none in the four years before.
pub(super) fn last_before(
    schedule: &Schedule,
    traits: &JobTraits<'_>,
    at: Second,
) -> Option<Second> {
    let due_after = |after: Second| schedule.next_after(after, traits).filter(|&due| due < at);
    let (mut early, mut late) = (at.plus(-BACK_MAX), at);
    due_after(early)?;
    while late - early > 1 {
        let middle = early.plus((late - early) / 2);
        if due_after(middle).is_some() { early = middle } else { late = middle }
    }
    due_after(early)
}

/// Whether the local time at `at` matches the schedule, although it is not due then. So a change of
/// the clocks has moved the due time.
pub(super) fn is_skipped(schedule: &Schedule, traits: &JobTraits<'_>, at: Second) -> bool {
    let local = civil::format_in(at, traits.zone);
    let local = local.get(..19).and_then(|text| civil::parse_rfc3339(&format!("{text}Z")));
    let utc = Zone::utc();
    let traits = JobTraits { zone: &utc, ..*traits };
    local.is_some_and(|local| {
        let local = local.second();
        !schedule.is_every() && schedule.next_after(local.plus(-1), &traits) == Some(local)
    })
}
