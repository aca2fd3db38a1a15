//! The job, the time and the schedule that a question is about.

use bellwether_base::ident::check_job_name;
use bellwether_base::text::percent_encoded;
use bellwether_base::time::Second;
use bellwether_cron::moment::{self, Direction, Form, Moment};
use bellwether_cron::{JobTraits, Schedule, Zone, civil};
use bellwether_scheduler::store::Job;

use crate::jobs::stored::zone_of;
use crate::router::params::AT;
use crate::runs::render::HistoryEntry;
use crate::runs::{find_named, group_in};
use crate::{ApiError, Call};

/// How far back the last due time is searched, in seconds: a leap year has one due time at least.
const BACK_MAX: i64 = 4 * 366 * 86_400;

/// What a client wants explained.
pub(super) enum Subject<'a> {
    /// The current obstacle, or the newest run without a success.
    Latest,
    /// A second, or the minute that begins with it if the job was not due in that second.
    Time(Second),
    /// A day: its first second, and that of the next day.
    Day(Second, Second),
    /// One execution.
    Execution(HistoryEntry<'a>),
}

/// The subject of a request, and its job. That is a deleted job if no job of the name exists, or if
/// the subject is from before the present one.
///
/// # Errors
/// 404 for an unknown job or execution, 400 if `at` is neither a time nor an id.
pub(super) fn subject<'a>(call: &Call<'a>) -> Result<(&'a Job, Subject<'a>), ApiError> {
    let name = call.segment(0);
    let view = call.view;
    let deleted = || view.deleted_named(name);
    let newest =
        call.job().or_else(|error| deleted().last().ok_or_else(|| with_audit_hint(call, error)))?;
    let Some(text) = call.text(&AT) else { return Ok((newest, Subject::Latest)) };
    let zone = zone_of(view, &newest.timing);
    let (at, form) = match moment::parse(text, view.now.wall, &zone, Direction::Past) {
        Ok(Moment { at, form, .. }) => (at.second(), form),
        Err(not_a_time) => {
            // An impossible date has the form of an id, too.
            let is_id = group_in(text).is_some()
                && !text.contains(':')
                && text.contains(char::is_alphabetic);
            return match find_named(call, name, text) {
                Ok((job, shown)) => Ok((job, Subject::Execution(shown))),
                Err(unknown) if is_id => Err(unknown),
                Err(_) => Err(AT.invalid(format!("{not_a_time}, or the id of an execution"))),
            };
        }
    };
    let (subject, last) = match form {
        Form::Day { end } => (Subject::Day(at, end), end.plus(-1)),
        Form::Month { .. } => return Err(AT.invalid("must be a day or a time, not a month")),
        Form::Exact | Form::TimeOfDay => (Subject::Time(at), at),
    };
    let since = |job: &Job| view.state.stored_since(job).second();
    let began = || deleted().filter(move |job| since(job) <= last);
    let existed = |job: &&Job| job.deletion().is_none_or(|it| at <= it.until.second());
    let is_earlier = last <= since(newest)
        && !has_skip(newest, at, last)
        && !newest.due_times().any(|due| (at..=last).contains(&due.at));
    let former = if is_earlier { began().find(existed).or_else(|| began().last()) } else { None };
    Ok((former.unwrap_or(newest), subject))
}

/// Only the last deleted jobs are kept, but the audit log says what has become of the others.
fn with_audit_hint(call: &Call<'_>, mut unknown: ApiError) -> ApiError {
    let name = call.segment(0);
    if check_job_name(name).is_ok() && call.peer.may_audit(name) {
        let name = percent_encoded(name);
        unknown.message += &format!("; if there was one, see /v1/audit/changes?job={name}");
    }
    unknown
}

/// Whether a range of due times without a run meets the seconds from `first` to `last`.
pub(super) fn has_skip(job: &Job, first: Second, last: Second) -> bool {
    job.skips().any(|entry| entry.skip.first <= last && first <= entry.skip.until)
}

/// The last due time before `at`; `None` if there is none in the four years before.
pub(super) fn last_before(
    schedule: &Schedule,
    traits: &JobTraits<'_>,
    at: Second,
) -> Option<Second> {
    let due_after = |after: Second| schedule.next_after(after, traits).filter(|&due| due < at);
    let mut early = at.plus(-BACK_MAX);
    let mut late = at;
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
    let local = civil::local_second(at, traits.zone);
    let utc = Zone::utc();
    let traits = JobTraits { zone: &utc, ..*traits };
    !schedule.is_every() && schedule.next_after(local.plus(-1), &traits) == Some(local)
}
