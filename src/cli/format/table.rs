//! Prints lists as columns, and reads them from a response while it still arrives.

use std::fmt;

use serde::de::{DeserializeOwned, Deserializer as _, SeqAccess, Visitor};

use super::wrap::{INDENT, wrap};
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, NO_RESPONSE};
use crate::context::CliContext;
use crate::terminal::Content;
use bellwether_api_types::types::{Execution, ExecutionState, JsonStr};
use bellwether_base::time::Wall;
use bellwether_cron::{civil, duration};
use bellwether_scheduler::store::FinalState;
use bellwether_sys::terminal_columns;
use std::time::Duration;

/// How many rows decide how wide the columns are. Later rows may be wider.
const SAMPLE: usize = 200;
/// How many bytes of further rows are printed at once.
const LINES_BYTES: usize = 32 * 1024;
/// The columns of a terminal that does not say how many it has.
const WIDTH: usize = 80;
/// The longest value that widens its column on a terminal, and on one that is too narrow for that.
const CELL_MAX: usize = 48;
const NARROW_CELL_MAX: usize = 20;

/// How a list is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Columns,
    Wide,
    /// The response of the API, byte for byte.
    Json,
    Name,
}

impl Format {
    pub(crate) fn of(cx: &CliContext<'_>) -> Self {
        match cx.line.option("output") {
            Some("wide") => Self::Wide,
            Some("json") => Self::Json,
            Some("name") => Self::Name,
            _ => Self::Columns,
        }
    }
}

/// A table whose first rows are kept until the widths of its columns are known.
pub(crate) struct TableRows<'a, 'b> {
    cx: &'a CliContext<'b>,
    head: Vec<&'static str>,
    first: Vec<TableRow>,
    /// The width of each column; 0 if it is left out.
    widths: Option<Vec<usize>>,
    /// The columns that a narrow terminal does without, the most important first.
    optional: &'static [&'static str],
    /// A longer value ends its line, and the row continues on the next one.
    cell_max: usize,
    /// The column with the states of runs.
    result: Option<usize>,
    /// What a person reads in the place of an empty table.
    empty: &'static str,
    /// The lines after the first ones.
    lines: Lines,
}

struct TableRow {
    cells: Vec<String>,
    remark: String,
}

/// Lines that are printed together, because a long list has many.
#[derive(Default)]
pub(super) struct Lines(String);

impl Lines {
    /// Adds a line, which must have its end.
    pub(crate) fn push(&mut self, cx: &CliContext<'_>, line: &str) -> Result<(), Failure> {
        self.0.push_str(line);
        if self.0.len() < LINES_BYTES { Ok(()) } else { self.finish(cx) }
    }

    /// Prints what is left.
    pub(crate) fn finish(&mut self, cx: &CliContext<'_>) -> Result<(), Failure> {
        cx.print_as(Content::Coloured, std::mem::take(&mut self.0).as_bytes())
    }
}

/// Prints the `name` of each object in a list, a line each.
pub(crate) fn names<T: DeserializeOwned>(
    cx: &CliContext<'_>,
    response: ClientResponse,
    name: fn(T) -> JsonStr<'static>,
) -> Result<(), Failure> {
    let mut lines = Lines::default();
    each(response, &mut |object| lines.push(cx, &format!("{}\n", name(object))))?;
    lines.finish(cx)
}

impl<'a, 'b> TableRows<'a, 'b> {
    pub(crate) fn new(cx: &'a CliContext<'b>, head: &[&'static str], empty: &'static str) -> Self {
        let result = head.iter().position(|name| ["STATE", "RESULT"].contains(name));
        let head = head.to_vec();
        Self {
            cx,
            head,
            first: Vec::new(),
            widths: None,
            optional: &[],
            cell_max: usize::MAX,
            result,
            empty,
            lines: Lines::default(),
        }
    }

    pub(crate) fn optional(self, optional: &'static [&'static str]) -> Self {
        Self { optional, ..self }
    }

    /// Adds a row. An empty text is shown as `-`.
    pub(crate) fn push(&mut self, row: impl IntoIterator<Item = String>) -> Result<(), Failure> {
        self.push_with_remark(row, String::new())
    }

    /// Adds a row and a text that is never cut. It stands behind the row, or else below it.
    pub(crate) fn push_with_remark(
        &mut self,
        row: impl IntoIterator<Item = String>,
        remark: String,
    ) -> Result<(), Failure> {
        let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
        let row = TableRow { cells: row.into_iter().map(or_dash).collect(), remark };
        match &self.widths {
            Some(widths) => {
                let line = self.line(&row, widths);
                self.lines.push(self.cx, &line)
            }
            None => {
                self.first.push(row);
                if self.first.len() == SAMPLE { self.begin() } else { Ok(()) }
            }
        }
    }

    /// Prints what is left. A table without rows has no head.
    pub(crate) fn finish(mut self) -> Result<(), Failure> {
        self.lines.finish(self.cx)?;
        match (&self.widths, self.first.is_empty()) {
            (None, false) => return self.begin(),
            (None, true) if self.cx.is_terminal => log::info!("{}", self.empty),
            _ => {}
        }
        Ok(())
    }

    fn begin(&mut self) -> Result<(), Failure> {
        let mut rows = std::mem::take(&mut self.first);
        if !self.cx.line.has("no-header") {
            let cells = self.head.iter().map(|name| (*name).to_owned()).collect();
            rows.insert(0, TableRow { cells, remark: String::new() });
        }
        if self.cx.is_fitted() {
            let mut limits = NARROW_CELL_MAX..=CELL_MAX;
            let fitting = limits.rfind(|max| self.fits(&self.required_widths(&rows, *max)));
            self.cell_max = fitting.unwrap_or(NARROW_CELL_MAX);
        }
        let mut widths = self.required_widths(&rows, self.cell_max);
        for name in self.optional {
            let Some(column) = self.head.iter().position(|known| known == name) else { continue };
            widths[column] = width_of(&rows, column, usize::MAX);
            if !self.fits(&widths) {
                widths[column] = 0;
            }
        }
        let text: String = rows.iter().map(|row| self.line(row, &widths)).collect();
        self.widths = Some(widths);
        self.cx.print_as(Content::Coloured, text.as_bytes())
    }

    /// The widths without the optional columns, and without values longer than `cell_max`.
    fn required_widths(&self, rows: &[TableRow], cell_max: usize) -> Vec<usize> {
        let mut widths = vec![0; self.head.len()];
        for (column, name) in self.head.iter().enumerate() {
            if !self.optional.contains(name) {
                widths[column] = width_of(rows, column, cell_max);
            }
        }
        widths
    }

    fn fits(&self, widths: &[usize]) -> bool {
        offset_after(widths).saturating_sub(2) <= self.cx.columns()
    }

    /// The lines of one row.
    fn line(&self, TableRow { cells, remark }: &TableRow, widths: &[usize]) -> String {
        let mut lines = String::new();
        let mut line = String::new();
        let mut is_full = false;
        let cells = cells.iter().zip(widths).enumerate().filter(|(_, (_, width))| **width > 0);
        for (column, (text, width)) in cells {
            if is_full {
                lines.extend([line.trim_end(), "\n"]);
                line = " ".repeat(offset_after(&widths[..column]));
            }
            let length = text.chars().count();
            line.push_str(text);
            line.extend(std::iter::repeat_n(' ', width.saturating_sub(length) + 2));
            is_full = length > self.cell_max.max(*width);
        }
        let mut below = String::new();
        if line.chars().count() + remark.chars().count() <= self.cx.columns() {
            line.push_str(remark);
        } else if !remark.is_empty() {
            below = self.cx.wrap(format!("{INDENT}{remark}"));
        }
        line.truncate(line.trim_end().len());
        lines.extend([&self.cx.cut(line), "\n", &below]);
        match self.result {
            Some(column) => self.cx.painted(lines, offset_after(&widths[..column])),
            None => lines,
        }
    }
}

/// The length of the longest value in `column` that has at most `max` characters.
fn width_of(rows: &[TableRow], column: usize, max: usize) -> usize {
    let lengths = rows.iter().filter_map(|row| Some(row.cells.get(column)?.chars().count()));
    lengths.filter(|length| *length <= max).max().unwrap_or(1)
}

/// Where the column after those of these `widths` begins.
fn offset_after(widths: &[usize]) -> usize {
    widths.iter().filter(|width| **width > 0).map(|width| width + 2).sum()
}

/// Calls `take` with each value of a list, as soon as it has arrived.
pub(crate) fn each<T: DeserializeOwned>(
    response: ClientResponse,
    take: &mut dyn FnMut(T) -> Result<(), Failure>,
) -> Result<(), Failure> {
    struct Each<'a, T>(&'a mut dyn FnMut(T) -> Result<(), Failure>, &'a mut Option<Failure>);

    impl<'de, T: DeserializeOwned> Visitor<'de> for Each<'_, T> {
        type Value = ();

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
            while let Some(value) = items.next_element()? {
                if let Err(failure) = (self.0)(value) {
                    *self.1 = Some(failure);
                    return Err(serde::de::Error::custom("it is not needed any more"));
                }
            }
            Ok(())
        }
    }

    let mut failure = None;
    let body = std::io::BufReader::new(response.body);
    let read =
        serde_json::Deserializer::from_reader(body).deserialize_seq(Each(take, &mut failure));
    match (failure, read) {
        (Some(failure), _) => Err(failure),
        (None, Ok(())) => Ok(()),
        (None, Err(error)) => {
            Err(Failure::new(NO_RESPONSE, format!("the response is incomplete: {error}")))
        }
    }
}

/// Copies the body of a response to the output, as it arrives.
pub(crate) fn copy(cx: &CliContext<'_>, response: ClientResponse) -> Result<(), Failure> {
    copy_as(cx, Content::Text, response, &mut 0)
}

/// Like [`copy`], for any kind of content. Adds what it has printed to `copied_bytes`.
pub(crate) fn copy_as(
    cx: &CliContext<'_>,
    content: Content,
    mut response: ClientResponse,
    copied_bytes: &mut u64,
) -> Result<(), Failure> {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let read = response.read_some(&mut buffer);
        match read.map_err(|message| Failure::new(NO_RESPONSE, message))? {
            [] => return cx.out.borrow_mut().finish().map_err(Failure::write),
            piece => {
                cx.print_as(content, piece)?;
                *copied_bytes += piece.len() as u64;
            }
        }
    }
}

impl CliContext<'_> {
    /// Whether lines are fitted to a terminal. They are not in a pipe, or with `-o wide`.
    pub(crate) fn is_fitted(&self) -> bool {
        self.is_terminal && Format::of(self) != Format::Wide
    }

    /// Whether times and words are chosen for people. `status` has no form for programs but JSON.
    pub(crate) fn is_for_people(&self) -> bool {
        self.is_terminal || self.line.command.name == "status"
    }

    /// Most characters in a line.
    pub(crate) fn columns(&self) -> usize {
        if self.is_fitted() {
            return terminal_columns().unwrap_or(WIDTH);
        }
        if self.is_terminal || !self.is_for_people() {
            return usize::MAX;
        }
        // watch(1) reads from a pipe, but sets this variable.
        self.world.variable("COLUMNS").and_then(|it| it.parse().ok()).unwrap_or(usize::MAX)
    }

    /// `line` with a newline, and on a terminal broken to its width.
    pub(crate) fn wrap(&self, line: String) -> String {
        wrap(&line, self.columns())
    }

    /// `line`, on a terminal not longer than a line there.
    pub(crate) fn cut(&self, line: String) -> String {
        shortened(line, self.columns())
    }

    /// Since when something is so.
    pub(crate) fn since(&self, at: Wall) -> String {
        format!("since {}", self.time(at))
    }

    /// When a run started: on a terminal how long after its due time, elsewhere the time itself.
    /// Empty for a run that has not started.
    pub(crate) fn start(&self, run: &Execution<'_>) -> String {
        let waits = |state| matches!(state, ExecutionState::Claimed | ExecutionState::Queued);
        if is_unstarted(run) || run.state.known().is_some_and(waits) {
            String::new()
        } else if self.is_terminal {
            let delay_ms = run.started_at.ms_since(run.scheduled_for).unsigned_abs();
            format!("+{}", length(delay_ms / 1_000))
        } else {
            self.time(run.started_at)
        }
    }

    /// A time: for people with its distance, such as `23:30 (in 9h)`, or with `-o wide` the full
    /// local time; elsewhere in UTC. Empty for `None` and Go's zero time.
    pub(crate) fn time(&self, at: impl Into<Option<Wall>>) -> String {
        match at.into().filter(|at| *at > civil::FIRST.wall()) {
            None => String::new(),
            Some(at) if !self.is_for_people() => civil::format_utc(at),
            Some(at) if Format::of(self) == Format::Wide => {
                civil::format_in(at.second(), self.zone())
            }
            Some(at) => {
                let time = civil::format_near(at.second(), self.now.second(), self.zone());
                format!("{time} ({})", distance(at, self.now))
            }
        }
    }
}

/// `text` with at most `max` characters.
pub(crate) fn shortened(mut text: String, max: usize) -> String {
    if let Some((end, _)) = text.char_indices().nth(max) {
        let start = text[..end].char_indices().next_back().map_or(0, |(at, _)| at);
        text.truncate(start);
        text.push('…');
    }
    text
}

/// How far `at` is from `now`, in its largest unit.
fn distance(at: Wall, now: Wall) -> String {
    let length = length(at.ms_since(now).unsigned_abs().div_ceil(1_000));
    if at > now { format!("in {length}") } else { format!("{length} ago") }
}

/// A number of seconds in its largest unit, rounded to the nearest.
pub(crate) fn length(seconds: u64) -> String {
    let in_unit = |unit_seconds: u64| seconds.saturating_add(unit_seconds / 2) / unit_seconds;
    match (in_unit(60), in_unit(3_600)) {
        _ if seconds < 120 => format!("{seconds}s"),
        (minutes @ ..120, _) => format!("{minutes}m"),
        (_, hours @ ..48) => format!("{hours}h"),
        _ => format!("{}d", in_unit(86_400)),
    }
}

/// How long a run took, such as `1m30s`; empty while it is open.
pub(crate) fn took(cx: &CliContext<'_>, run: &Execution<'_>) -> String {
    let is_reported = run.exit_code.is_some() || run.signal.is_some();
    if run.state.is(ExecutionState::Ended(FinalState::Lost)) && !is_reported {
        return String::new();
    }
    let Some(ms) = run.duration_ms else { return String::new() };
    if cx.is_fitted() { rounded(ms) } else { duration::format(Duration::from_millis(ms)) }
}

/// A duration without the digits that nobody reads, such as `1h15m` or `9.2s`.
fn rounded(ms: u64) -> String {
    let unit_ms = match ms {
        0..1_000 => 1,
        1_000..10_000 => 100,
        10_000..3_600_000 => 1_000,
        _ => 60_000,
    };
    let ms = ms.saturating_add(unit_ms / 2) / unit_ms * unit_ms;
    duration::format(Duration::from_millis(ms)).replace("m0s", "m")
}

/// Whether the run has ended without a process.
pub(crate) fn is_unstarted(run: &Execution<'_>) -> bool {
    run.state.known().is_some_and(ExecutionState::is_unstarted) && !run.nothing_to_do
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_rounded_for_people() {
        for (ms, text) in [(37, "37ms"), (9_184, "9.2s"), (90_400, "1m30s"), (4_499_184, "1h15m")] {
            assert_eq!(rounded(ms), text);
        }
    }

    #[test]
    fn a_time_is_shown_by_its_distance() {
        for (seconds, text) in [
            (4, "in 4s"),
            (-119, "119s ago"),
            (240, "in 4m"),
            (269, "in 4m"),
            (270, "in 5m"),
            (6_960, "in 116m"),
            (7_170, "in 2h"),
            (10_560, "in 3h"),
            (-10_560, "3h ago"),
            (171_000, "in 2d"),
            (86_400 * 3 - 60, "in 3d"),
            (-32_400, "9h ago"),
            (86_400 * 21, "in 21d"),
        ] {
            assert_eq!(distance(Wall(1_000 * seconds), Wall(0)), text);
        }
    }
}
