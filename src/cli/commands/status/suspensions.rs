//! The parts of `status` about a pause, and about silenced and disabled jobs.

use bellwether_api_types::types::{JsonStr, PauseState, StoppedJobs, Suspension, SuspensionKind};
use bellwether_base::sort::StableSort;
use bellwether_base::text::abridged;
use bellwether_base::time::Wall;

use super::lines::{rest_line, shown_max};
use crate::client::failure::Failure;
use crate::client::read_json;
use crate::commands::common::selection::narrowed;
use crate::context::CliContext;

/// How many lines are shown without `--all`.
const SUSPENSIONS_SHOWN: usize = 5;
/// How many jobs a line names.
const NAMED_MAX: usize = 3;
/// Most suspensions in one response.
const SUSPENSIONS_PAGE: usize = 200;

pub(super) fn paused(cx: &CliContext<'_>) -> Result<String, Failure> {
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if !pause.paused {
        return Ok(String::new());
    }
    let since = match pause.since.flatten() {
        Some(since) => cx.since(since),
        None => String::new(),
    };
    let details = details(cx, pause.until, &pause.author, &pause.note.unwrap_or_default());
    let line = format!("All schedules have been paused {since}{details}");
    let fate = if pause.defers { "catch up" } else { "drop the due times since then" };
    Ok(cx.wrap(line) + &format!("  To resume, and {fate}: bellwether unpause\n"))
}

/// The jobs that are silenced or disabled: since when, by whom, until when and why. Those without
/// an end come first, because they are easily forgotten.
pub(super) fn suspended(cx: &CliContext<'_>) -> Result<String, Failure> {
    let (mut list, count) = read_suspensions(cx)?;
    list.stable_sort_by_key(|one| one.until.is_some());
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
        let names = job_names(jobs);
        lines += &cx.wrap(format!("  {names}  {head}{}", details(cx, *until, author, note)));
        let mut stopped = Vec::new();
        for names in jobs.iter().flat_map(|it| &it.stopped_jobs).map(StoppedJobs::names) {
            // The jobs of a group stop the same group.
            if !stopped.contains(&names) {
                stopped.push(names);
            }
        }
        if !stopped.is_empty() {
            lines += &cx.wrap(format!("    └ stopped: {}", abridged(&stopped, NAMED_MAX)));
        }
    }
    Ok(lines + &rest_line(cx, count, alike.iter().map(Vec::len).sum()))
}

/// The suspensions, and their number. Without `--all`, these are the first ones and the last ones,
/// which are those of the disabled jobs.
fn read_suspensions(cx: &CliContext<'_>) -> Result<(Vec<Suspension<'static>>, usize), Failure> {
    let first = narrowed(cx, &format!("/v1/suspensions?_end={SUSPENSIONS_PAGE}"));
    let response = cx.client.open(&first)?;
    let count = response.total.unwrap_or(0) as usize;
    let mut list: Vec<Suspension<'_>> = read_json(response)?;
    let mut start = list.len();
    if !cx.line.has("all") {
        start = start.max(count.saturating_sub(SUSPENSIONS_PAGE));
    }
    while start < count {
        let page: Vec<_> = cx
            .client
            .get(&narrowed(cx, &format!("/v1/suspensions?_start={start}&_end={count}")))?;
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
    one.kind == other.kind
        && one.author == other.author
        && one.note == other.note
        && is_near(one.since, other.since)
        && is_near(one.until, other.until)
}

fn is_near(one: Option<Wall>, other: Option<Wall>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one.ms_since(other).abs() < 60_000,
        _ => one == other,
    }
}

/// The first names of the suspended jobs. Several of one group become one, such as
/// `backup on 12 hosts`.
fn job_names(suspensions: &[&Suspension<'_>]) -> String {
    let mut groups: Vec<Vec<&Suspension<'_>>> = Vec::new();
    for &one in suspensions {
        match groups.iter_mut().find(|group| group[0].job_group == one.job_group) {
            Some(group) if !one.job_group.is_empty() => group.push(one),
            Some(_) | None => groups.push(vec![one]),
        }
    }
    let mut names = Vec::new();
    for group in groups {
        let Suspension { job, job_group, .. } = group[0];
        match group.len() {
            1 => names.push(job.to_string()),
            count => names.push(format!("{job_group} on {count} hosts")),
        }
    }
    abridged(&names, NAMED_MAX)
}

/// Who has suspended something, when that ends, and why.
fn details(
    cx: &CliContext<'_>,
    end: Option<Wall>,
    author: &JsonStr<'_>,
    note: &JsonStr<'_>,
) -> String {
    let mut text = String::new();
    if !author.is_empty() {
        text += &format!(" by {author}");
    }
    if let Some(end) = end {
        text += &format!(", ends at {}", cx.time(end));
    }
    if !note.is_empty() {
        text += &format!(": {note}");
    }
    text
}
