//! The parts of `status` about a pause, and about silenced and disabled jobs.

use bellwether_api::ErrorCode;
use bellwether_api::types::{JsonStr, PauseState, Suspension, SuspensionKind};
use bellwether_base::text::abridged;
use bellwether_base::time::Wall;

use super::lines::{rest_line, shown_max};
use crate::client::failure::Failure;
use crate::client::read_json;
use crate::context::Context;

/// How many lines are shown without `--all`.
const SUSPENSIONS_SHOWN: usize = 5;
/// How many jobs a line names.
const NAMED_MAX: usize = 3;
/// Most suspensions in one response.
const SUSPENSIONS_PAGE: usize = 200;

pub(super) fn paused(cx: &Context<'_>) -> Result<String, Failure> {
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if !pause.paused {
        return Ok(String::new());
    }
    let since = pause.since.flatten().map_or(String::new(), |since| cx.since(since));
    let details = details(cx, pause.until, &pause.author, &pause.note.unwrap_or_default());
    let line = format!("All schedules have been paused {since}{details}");
    Ok(cx.wrap(line) + "  To resume: bellwether unpause\n")
}

/// The jobs that are silenced or disabled: since when, by whom, until when and why. Those without
/// an end come first, because they are easily forgotten.
pub(super) fn suspended(cx: &Context<'_>) -> Result<String, Failure> {
    let (mut list, count) = read_suspensions(cx)?;
    list.sort_by_key(|one| one.until.is_some());
    let mut alike: Vec<Vec<&Suspension<'_>>> = Vec::new();
    for one in &list {
        match alike.iter_mut().find(|known| is_alike(known[0], one)) {
            Some(known) if !cx.line.has("all") => known.push(one),
            Some(_) | None => alike.push(vec![one]),
        }
    }
    alike.truncate(shown_max(cx, SUSPENSIONS_SHOWN));
    let mut lines = String::new();
    if !alike.is_empty() {
        lines += "Silenced or disabled:\n";
    }
    for jobs in &alike {
        let Suspension { kind, since, until, author, note, .. } = jobs[0];
        let head = match *since {
            Some(start) if kind.is(SuspensionKind::Planned) => {
                format!("silence planned to begin at {}", cx.time(start))
            }
            Some(since) => format!("{kind} {}", cx.since(since)),
            None => kind.to_string(),
        };
        let names = by_group(jobs.iter().map(|one| (&one.job, &one.job_group)));
        lines += &cx.wrap(format!("  {names}  {head}{}", details(cx, *until, author, note)));
    }
    Ok(lines + &rest_line(count, alike.iter().map(Vec::len).sum()))
}

/// The suspensions, and their number. Without `--all`, these are the first ones and the last ones,
/// which are those of the disabled jobs.
fn read_suspensions(cx: &Context<'_>) -> Result<(Vec<Suspension<'static>>, usize), Failure> {
    let response = match cx.client.open(&format!("/v1/suspensions?_end={SUSPENSIONS_PAGE}")) {
        // An agent of an older version does not have this list.
        Err(failure) if failure.is(ErrorCode::NotFound) => return Ok((Vec::new(), 0)),
        response => response?,
    };
    let count = response.total.unwrap_or(0) as usize;
    let mut list: Vec<Suspension<'_>> = read_json(response)?;
    let mut start = list.len();
    if !cx.line.has("all") {
        start = start.max(count.saturating_sub(SUSPENSIONS_PAGE));
    }
    while start < count {
        let page: Vec<_> =
            cx.client.get(&format!("/v1/suspensions?_start={start}&_end={count}"))?;
        if page.is_empty() {
            break;
        }
        start += page.len();
        list.extend(page);
    }
    Ok((list, count))
}

/// Whether one command has probably made both. It changes one job after the other.
fn is_alike(one: &Suspension<'_>, other: &Suspension<'_>) -> bool {
    let is_near = |one: Option<Wall>, other: Option<Wall>| match one.zip(other) {
        Some((one, other)) => one.ms_since(other).abs() < 60_000,
        None => one == other,
    };
    (&one.kind, &one.author, &one.note) == (&other.kind, &other.author, &other.note)
        && is_near(one.since, other.since)
        && is_near(one.until, other.until)
}

/// The first names of jobs, each of which comes with that of its group. Several of one group become
/// one, such as `backup on 12 hosts`.
fn by_group<'a>(jobs: impl Iterator<Item = (&'a JsonStr<'a>, &'a JsonStr<'a>)>) -> String {
    let mut rows: Vec<(&JsonStr<'_>, &JsonStr<'_>, usize)> = Vec::new();
    for (job, group) in jobs {
        match rows.iter_mut().find(|(_, known, _)| !group.is_empty() && *known == group) {
            Some((.., count)) => *count += 1,
            None => rows.push((job, group, 1)),
        }
    }
    let mut names = Vec::new();
    for (job, group, count) in rows {
        names.push(if count > 1 { format!("{group} on {count} hosts") } else { job.to_string() });
    }
    abridged(&names, NAMED_MAX)
}

/// Who has suspended something, when that ends, and why.
fn details(
    cx: &Context<'_>,
    end: Option<Wall>,
    author: &JsonStr<'_>,
    note: &JsonStr<'_>,
) -> String {
    let by = if author.is_empty() { String::new() } else { format!(" by {author}") };
    let end = end.map_or(String::new(), |end| format!(", ends at {}", cx.time(end)));
    let note = if note.is_empty() { String::new() } else { format!(": {note}") };
    by + &end + &note
}
