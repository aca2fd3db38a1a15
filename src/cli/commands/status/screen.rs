//! Prints the triage rows, and fits them on one screen with the other parts. Each part has a short
//! form, and gets its whole one if there is room.

use std::collections::BTreeSet;

use bellwether_api_types::types::{JobStateName, RemedyKind, RowKind, Summary, Triage, TriageRow};
use bellwether_base::english::counted;
use bellwether_job::fields::value::Word;
use bellwether_job::shell_words::shell_word;
use bellwether_scheduler::store::ProblemCause;

use super::lines::{is_unlimited, rest_line, shown_max};
use super::runs::{NEXT_REACH, next, retrying, running};
use super::suspensions::suspended;
use super::table::StatusTable;
use crate::client::failure::Failure;
use crate::commands::common::incidents::first_remedy_line;
use crate::commands::common::receivers::ReceiverCounts;
use crate::commands::common::selection::{self, label_words, options_for, selector_words};
use crate::commands::common::states::EXPECTED;
use crate::context::CliContext;

/// The lines of a standard terminal, without that of the prompt.
const LINES: usize = 23;
/// So many problems are shown even if warnings have taken their room.
pub(super) const ROWS_MIN: usize = 12;
/// How many jobs a suggested command names without `--all`.
const NAMED_MAX: usize = 6;

const NO_RECIPIENT: &str =
    "Alerts:  nobody is notified unless a job names a recipient; set notify-mail";

/// All that follows the `used` lines about this node and the cluster.
pub(super) fn screen(
    cx: &CliContext<'_>,
    summary: &Summary<'_>,
    used: usize,
) -> Result<String, Failure> {
    let triage = &summary.triage;
    let is_calm = triage.open.is_empty();
    let verdict = format!("{}{}\n", triage.verdict, if is_calm { '.' } else { ':' });
    let hints = hints(cx, triage);
    let mut silenced =
        retrying(cx, &triage.retrying) + &silenced(cx, triage) + &expected(cx, triage);
    if is_unlimited(cx) {
        silenced += &rest_line(cx, triage.omitted_silenced, 0);
    }
    let alerts = alerts(cx, summary);
    let mut suspensions = counts(cx, summary);
    let mut runs = format!(
        "Running: {}; see: bellwether runs{} --state open\n",
        counted(summary.open_runs, "open run"),
        selector_words(cx)
    );
    let short = [&verdict, &hints, &silenced, &alerts, &suspensions, &runs];
    let taken: usize = short.iter().map(|part| height(cx, part)).sum();
    let mut room =
        if is_calm || is_unlimited(cx) { usize::MAX } else { LINES.saturating_sub(used + taken) };
    let mut problems = String::new();
    if !is_calm {
        problems = table(cx, triage, room);
        room = room.saturating_sub(problems.lines().count());
    }
    let receivers = ReceiverCounts::read(cx, NEXT_REACH)?;
    let mut due = String::new();
    let mut over = String::new();
    for (part, whole) in [
        (&mut due, next(cx, &receivers)?),
        (&mut over, ended(cx, triage)),
        (&mut runs, running(cx, &receivers)?),
        (&mut suspensions, suspended(cx)?),
    ] {
        let more = whole.lines().count().saturating_sub(part.lines().count());
        if more <= room {
            room -= more;
            *part = whole;
        }
    }
    Ok([verdict, problems, hints, silenced, over, suspensions, runs, due, alerts].concat())
}

/// What is shown without a leader. The jobs would push the one thing that matters off the screen.
pub(super) fn stalled(cx: &CliContext<'_>, triage: &Triage) -> String {
    let nodes = Vec::from_iter(triage.open.iter().filter(|row| row.kind.is(RowKind::Node)));
    let table =
        if nodes.is_empty() { String::new() } else { StatusTable::of(cx, &nodes).whole(cx) };
    let all = format!("bellwether status{} --all", selector_words(cx));
    table + &cx.wrap(format!("Without a leader, nothing is started. For the jobs: {all}"))
}

/// How many lines `text` takes on the screen, which continues a long line in the next one.
fn height(cx: &CliContext<'_>, text: &str) -> usize {
    text.lines().map(|line| line.chars().count().div_ceil(cx.columns().max(1)).max(1)).sum()
}

/// The open problems, if possible in `room` lines.
fn table(cx: &CliContext<'_>, triage: &Triage, room: usize) -> String {
    let stopped: usize = triage.open.iter().map(|row| row.stopped_jobs.len()).sum();
    let room_of_rows = room.saturating_sub(stopped);
    let mut count = triage.open.len();
    if count >= room_of_rows && count > ROWS_MIN + 1 {
        // The head and the line about the rest need room too.
        count = count.min(room_of_rows.saturating_sub(2).max(ROWS_MIN));
    }
    let (shown, rest) = split(&triage.open, count);
    let mut table = StatusTable::of(cx, &shown);
    if !cx.line.has("all") {
        table.drop_first_advice();
    }
    let mut text = table.whole(cx);
    if text.lines().count() >= room {
        text = table.short(cx);
    }
    if let more @ 1.. = rest.len() + triage.omitted {
        let mut states = Vec::new();
        for state in rest.iter().map(|row| row.state.to_string()) {
            if !states.contains(&state) {
                states.push(state);
            }
        }
        text += format!("  and {more} more: {}", states.join(", ")).trim_end_matches([':', ' ']);
        text.push('\n');
    }
    text
}

/// So many of `rows`, and the others. Consequences get only the room that the causes leave.
fn split(rows: &[TriageRow], count: usize) -> (Vec<&TriageRow>, Vec<&TriageRow>) {
    let mut spare = count.saturating_sub(rows.iter().filter(|row| row.depth == 0).count());
    let mut shown = Vec::new();
    let mut rest = Vec::new();
    for row in rows {
        if row.depth == 0 && shown.len() < count {
            shown.push(row);
        } else if spare > 0 {
            spare -= 1;
            shown.push(row);
        } else {
            rest.push(row);
        }
    }
    (shown, rest)
}

/// The next steps: that for the first row, and then each for the first row to which it applies.
/// Commands are not wrapped, so that they can be copied.
fn hints(cx: &CliContext<'_>, triage: &Triage) -> String {
    let Some(first) = triage.open.first() else { return String::new() };
    let mut lines = String::new();
    if !cx.line.has("all") {
        if !first.advice.is_empty() {
            lines += &cx.wrap(format!("  {}", first.advice));
        }
        lines += &details(cx, first);
    }
    let has_jobs = |row: &&TriageRow| {
        row.kind.is(RowKind::Job) || row.kind.is(RowKind::Group) || row.callbacks.is_some()
    };
    let causes = || triage.open.iter().filter(has_jobs).filter(|row| row.depth == 0);
    // Both are about the same row: whoever reads them takes them for alternatives.
    let undone = causes().find(|row| row.can_rerun || row.can_acknowledge);
    let resumption = |row: &TriageRow| row.progress.clone().unwrap_or_default().remedies;
    if let Some(remedies) = triage.open.iter().map(resumption).find(|it| !it.is_empty()) {
        for remedy in remedies {
            lines += &format!("  {}: {}\n", remedy.purpose, remedy.command);
        }
    }
    if let Some(row) = undone.filter(|row| row.can_rerun && resumption(row).is_empty()) {
        let (jobs, part) = arguments(cx, triage, row);
        lines += &hint(cx, &format!("To repeat the work{part}"), &format!("rerun {jobs}"));
    }
    if let Some(row) = triage.open.iter().find(|row| row.state == JobStateName::Lost.as_str())
        && resumption(row).is_empty()
    {
        lines += &lost_hint(cx, triage, row);
    }
    lines += &first_remedy_line(triage, RemedyKind::Run);
    lines += &first_remedy_line(triage, RemedyKind::Undrain);
    if let Some(row) = undone.filter(|row| row.can_acknowledge) {
        let (jobs, part) = arguments(cx, triage, row);
        let purpose = format!("If nothing is left to do{part}");
        lines += &hint(cx, &purpose, &format!("ack {jobs} --reason TEXT"));
    }
    lines + &first_remedy_line(triage, RemedyKind::AcknowledgeNode)
}

/// How to repeat the lost work of `row`. A selection leaves lost calls out, so it names them.
fn lost_hint(cx: &CliContext<'_>, triage: &Triage, row: &TriageRow) -> String {
    let Some(set) = &row.callbacks else {
        return first_remedy_line(triage, RemedyKind::RerunLost);
    };
    let all = if set.names.is_empty() { &row.job_names } else { &set.names };
    let names = Vec::from_iter(all.iter().take(shown_max(cx, NAMED_MAX)).map(ToString::to_string));
    let mut purpose = "If these calls have not arrived".to_owned();
    if names.len() < set.count {
        purpose += &format!(" ({} of {}; status --all has more)", names.len(), set.count);
    }
    hint(cx, &purpose, &format!("rerun {}", names.join(" ")))
}

/// The commands that say more about `row`, and about all rows.
fn details(cx: &CliContext<'_>, row: &TriageRow) -> String {
    let all = format!("bellwether status{} --all", selector_words(cx));
    match (row.kind.known(), &row.callbacks) {
        (_, Some(set)) => {
            hint(cx, "Details", &format!("jobs{}{}", label_words(cx), options_for(set)))
        }
        (Some(RowKind::Job | RowKind::Group), _) => {
            format!("  Details: bellwether why {}; {all}\n", row.name)
        }
        // Its advice names the next step.
        (Some(RowKind::Node), _) if !row.advice.is_empty() => String::new(),
        (Some(RowKind::Node), _) => format!("  Details: bellwether nodes; {all}\n"),
        _ => format!("  Details: {all}\n"),
    }
}

/// A command after its purpose, or below it if there is no room.
fn hint(cx: &CliContext<'_>, purpose: &str, words: &str) -> String {
    let line = format!("  {purpose}: bellwether {words}\n");
    if height(cx, &line) == 1 { line } else { format!("  {purpose}:\n    bellwether {words}\n") }
}

/// The words that select the jobs of `row`, and none of another row. If these are too many, the
/// words select the first ones, and the second text says so.
fn arguments(cx: &CliContext<'_>, triage: &Triage, row: &TriageRow) -> (String, String) {
    if let Some(set) = &row.callbacks {
        let words = label_words(cx) + &options_for(set);
        return (words.trim_start().to_owned(), String::new());
    }
    let prefix = format!("{}.", row.name.raw());
    let others = triage.open.iter().chain(&triage.silenced).filter(|it| it.id != row.id);
    let has_other_row = others.flat_map(TriageRow::jobs).any(|it| it.raw().starts_with(&prefix));
    let jobs = row.jobs();
    if jobs.len() > 1 && !has_other_row {
        return (group_words(cx, row) + &selector_words(cx), String::new());
    }
    let names = Vec::from_iter(jobs.iter().take(shown_max(cx, NAMED_MAX)).map(ToString::to_string));
    let mut part = String::new();
    if names.len() < jobs.len() {
        part = format!(" on {} of {} hosts (status --all has all)", names.len(), jobs.len());
    }
    (names.join(" "), part)
}

/// The words that select the group of `row`.
fn group_words(cx: &CliContext<'_>, row: &TriageRow) -> String {
    match selection::only_group(cx, row.name.raw()) {
        Ok(Some(_)) => row.name.to_string(),
        Ok(None) | Err(_) => format!("{} file={}", row.name, shell_word(&row.file.to_string())),
    }
}

/// The worst of the silenced problems, with the end, the reason and the author of its silence.
fn silenced(cx: &CliContext<'_>, triage: &Triage) -> String {
    let mut rows = triage.silenced.iter().filter(|row| row.until.is_some());
    if is_unlimited(cx) && rows.clone().next().is_some() {
        return format!("Silenced:\n{}", StatusTable::of(cx, &Vec::from_iter(rows)).whole(cx));
    }
    let Some(TriageRow { name, state, until, author, note, .. }) = rows.next() else {
        return String::new();
    };
    let mut line = format!("Silenced: {name} ({state})");
    if let more @ 1.. = rows.count() + triage.omitted_silenced {
        line += &format!(" and {more} more, the first");
    }
    line += &format!(" until {}", cx.time(*until));
    if !note.is_empty() {
        line += &format!(": {note}");
    }
    line += &format!("; by {author}");
    cx.cut(line) + "\n"
}

/// The worst of the problems that an expected absence causes.
fn expected(cx: &CliContext<'_>, triage: &Triage) -> String {
    let mut rows = Vec::from_iter(&triage.silenced);
    rows.retain(|row| row.until.is_none() && !row.kind.is(RowKind::Node));
    let [TriageRow { name, state, .. }, others @ ..] = &rows[..] else { return String::new() };
    if is_unlimited(cx) {
        return format!("Held back, {EXPECTED}:\n{}", StatusTable::of(cx, &rows).whole(cx));
    }
    let more = match (others.len(), triage.omitted_silenced) {
        (0, _) => String::new(),
        (count, 0) => format!(" and {count} more"),
        (count, _) => format!(" and at least {count} more"),
    };
    cx.cut(format!("Held:    {name} ({state}){more}, {EXPECTED}")) + "\n"
}

fn ended(cx: &CliContext<'_>, triage: &Triage) -> String {
    if triage.ended.is_empty() || cx.line.has("since") {
        return String::new();
    }
    let (folded, others): (Vec<_>, Vec<_>) =
        triage.ended.iter().partition(|row| row.callbacks.is_some());
    let named = BTreeSet::from_iter(others.into_iter().flat_map(TriageRow::jobs));
    let callbacks: usize = folded.into_iter().map(TriageRow::job_count).sum();
    let jobs = named.len() + callbacks + triage.omitted_ended;
    format!(
        "Ended:   incidents of {}; see: bellwether status{} --since 24h\n",
        counted(jobs, "job"),
        selector_words(cx)
    )
}

/// What stands for the list of suspensions.
fn counts(cx: &CliContext<'_>, summary: &Summary<'_>) -> String {
    match summary.disabled_jobs {
        0 => String::new(),
        count => {
            format!(
                "Disabled: {}; see: bellwether jobs{} --state disabled\n",
                counted(count, "job"),
                selector_words(cx)
            )
        }
    }
}

/// Who gets no notification, unless a row says so.
fn alerts(cx: &CliContext<'_>, summary: &Summary<'_>) -> String {
    if summary.no_recipient {
        return cx.wrap(NO_RECIPIENT.into());
    }
    if has_standing(summary, ProblemCause::RecipientUnreachable) {
        return String::new();
    }
    summary.notify_warnings.iter().map(|warning| cx.wrap(format!("Warning: {warning}"))).collect()
}

pub(super) fn has_standing(summary: &Summary<'_>, cause: ProblemCause) -> bool {
    summary.standing_problems.iter().any(|problem| problem.kind == cause.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consequences_push_no_cause_off_the_screen() {
        let rows = [0, 1, 2, 1, 0].map(|depth| TriageRow { depth, ..TriageRow::default() });
        for wanted in [&[0][..], &[0, 0], &[0, 1, 0], &[0, 1, 2, 1, 0]] {
            let (shown, rest) = split(&rows, wanted.len());
            assert_eq!(Vec::from_iter(shown.iter().map(|row| row.depth)), wanted);
            assert_eq!(shown.len() + rest.len(), rows.len());
        }
    }
}
