//! Reads when a pause, a silence or the disabling of a job is to end, and when a silence begins.

use std::time::Duration;

use serde_json::{Map, Value};

use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_cron::duration;
use bellwether_cron::moment::{Direction, Form};

use crate::jobs::definition::invalid;
use crate::router::params::{BEGINS_AT, ENDS_AFTER, ENDS_AT, RouteParam};
use crate::{ApiError, Call};

/// How far ahead such an end may be.
const AHEAD_MAX: Duration = Duration::from_hours(366 * 24);

/// Removes `for` and `until` from the keys of a body. Returns the first whole second that is not
/// before the end that they give; `None` if they give none.
///
/// # Errors
/// 400 if both are given, or if the end is invalid, past, or more than 366 days ahead.
pub(crate) fn take_end(
    call: &Call<'_>,
    keys: &mut Map<String, Value>,
) -> Result<Option<Second>, ApiError> {
    take_end_after(call, keys, call.view.now.wall)
}

/// Removes `from` from the keys of a body. Returns the first whole second that is not before it.
///
/// # Errors
/// 400 if it is invalid or past.
pub(super) fn take_start(
    call: &Call<'_>,
    keys: &mut Map<String, Value>,
) -> Result<Option<Second>, ApiError> {
    let Some(text) = take_text(keys, &BEGINS_AT)? else { return Ok(None) };
    let now = call.view.now.wall;
    let blame = |why: String| invalid(why).in_field(BEGINS_AT.key);
    let start = call.parse_moment(&text, now, Direction::Future, &blame)?.at;
    if start <= now {
        let start = format_utc(start.second().wall());
        return Err(blame(format!("must be in the future, not {start}; omit it to begin now")));
    }
    Ok(Some(start.second_rounded_up()))
}

/// Like [`take_end`]. A duration in `for` and a time of day in `until` count from `start`.
pub(super) fn take_end_after(
    call: &Call<'_>,
    keys: &mut Map<String, Value>,
    start: Wall,
) -> Result<Option<Second>, ApiError> {
    let now = call.view.now.wall;
    let (key, end) = match (take_text(keys, &ENDS_AFTER)?, take_text(keys, &ENDS_AT)?) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(invalid("for and until exclude each other")),
        (Some(text), None) => {
            let length = duration::parse_human(&text).map_err(|_| {
                invalid("must be a duration such as 90m or 2d").in_field(ENDS_AFTER.key)
            })?;
            (ENDS_AFTER.key, start + length.min(2 * AHEAD_MAX))
        }
        (None, Some(text)) => {
            let blame = |why: String| invalid(why).in_field(ENDS_AT.key);
            let mut end = call.parse_moment(&text, now, Direction::Future, &blame)?;
            if end.form == Form::TimeOfDay {
                end = call.parse_moment(&text, start, Direction::Future, &blame)?;
            }
            (ENDS_AT.key, end.at)
        }
    };
    check_future(key, end, now)?;
    if end <= start {
        let message = format!("must end after the start, {}", format_utc(start));
        return Err(invalid(message).in_field(key));
    }
    if end > now + AHEAD_MAX {
        return Err(invalid("must be at most 366 days ahead").in_field(key));
    }
    Ok(Some(end.second_rounded_up()))
}

/// Refuses an `end`, which is given under `key`, that is not after `now`.
pub(in crate::jobs) fn check_future(key: &str, end: Wall, now: Wall) -> Result<(), ApiError> {
    if end > now {
        return Ok(());
    }
    let end = format_utc(end.second().wall());
    let now = format_utc(now.second().wall());
    Err(invalid(format!("must end in the future, not at {end}; it is {now}")).in_field(key))
}

fn take_text(
    keys: &mut Map<String, Value>,
    param: &RouteParam,
) -> Result<Option<String>, ApiError> {
    match keys.remove(param.key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => Err(invalid("must be a string").in_field(param.key)),
    }
}
