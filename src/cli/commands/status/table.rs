//! The open problems as a table with one row each.

use bellwether_api_types::types::ExecutionState::Ended;
use bellwether_api_types::types::{JobStateName, RowKind, StoppedJobs, TriageRow};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::last_lines::last_line;
use bellwether_scheduler::store::FinalState;

use super::lines::is_unlimited;
use crate::commands::common::groups;
use crate::commands::common::selection::{label_words, options_for};
use crate::commands::common::states::{
    Detail, clause, failed_run, output_of, reason_with_line, with_short_time,
};
use crate::context::CliContext;
use crate::format::table::{length, shortened};
use crate::format::wrap::wrap;

const HEAD: [&str; 5] = ["STATE", "NAME", "HOSTS", "FOR", "N"];
/// For how many rows the output of the failed run is read, which takes a request each.
const OUTPUTS_MAX: usize = 100;

pub(super) struct StatusTable {
    /// The first one is the head.
    lines: Vec<StatusLine>,
    /// The longest cell of each column, without the head.
    lengths: [usize; HEAD.len()],
}

#[derive(Default)]
struct StatusLine {
    cells: [String; HEAD.len()],
    /// What tells most about the cause.
    gist: String,
    whole_cause: String,
    /// How far a roll or a chain has come on its hosts.
    progress: String,
    advice: String,
    /// The command that lists the callbacks of its row.
    list_command: Option<String>,
}

impl StatusTable {
    pub(super) fn of(cx: &CliContext<'_>, rows: &[&TriageRow]) -> Self {
        let cells = HEAD.map(str::to_owned);
        let mut lines = vec![StatusLine {
            cells,
            gist: "CAUSE".into(),
            whole_cause: "CAUSE".into(),
            ..StatusLine::default()
        }];
        for (at, row) in rows.iter().enumerate() {
            let mut line = StatusLine::of(cx, row, at < OUTPUTS_MAX);
            // A node and the jobs that it blocks have the same advice.
            if lines.iter().any(|above| above.advice == line.advice) {
                line.advice.clear();
            }
            lines.push(line);
            lines.extend(row.stopped_jobs.iter().map(|it| StatusLine::of_stopped(cx, row, it)));
        }
        let mut lengths = [0; HEAD.len()];
        for line in &lines[1..] {
            for (longest, cell) in lengths.iter_mut().zip(&line.cells) {
                *longest = cell.chars().count().max(*longest);
            }
        }
        Self { lines, lengths }
    }

    /// Leaves the advice for the first problem to the caller.
    pub(super) fn drop_first_advice(&mut self) {
        if let Some(first) = self.lines.get_mut(1) {
            first.advice.clear();
        }
    }

    /// One line for each problem.
    pub(super) fn short(&self, cx: &CliContext<'_>) -> String {
        let mut text = String::new();
        for line in &self.lines {
            text += &cx.painted(cx.cut(self.cells(cx, line, true) + &line.gist), 0);
            text.push('\n');
        }
        text
    }

    /// Nothing is cut. A cause with a word that is too long for its column stands below.
    pub(super) fn whole(&self, cx: &CliContext<'_>) -> String {
        let mut text = String::new();
        for line in &self.lines {
            let cells = self.cells(cx, line, false);
            let indent = cells.chars().count();
            let cause = wrap(&line.whole_cause, cx.columns().saturating_sub(indent));
            let cause = Vec::from_iter(cause.lines().map(str::trim_start));
            let lines = if cause.iter().all(|it| indent + it.chars().count() <= cx.columns()) {
                cells + &cause.join(&format!("\n{:indent$}", "")) + "\n"
            } else {
                cx.wrap(cells.trim_end().into()) + &cx.wrap(format!("    {}", line.whole_cause))
            };
            text += &cx.painted(lines, 0);
            if !line.progress.is_empty() {
                text += &cx.wrap(format!("    {}", line.progress));
            }
            if !line.advice.is_empty() {
                text += &cx.wrap(format!("    {}", line.advice));
            }
            // It is not wrapped, so that it can be copied.
            if let Some(command) = &line.list_command {
                text += &format!("    {command}\n");
            }
        }
        text
    }

    /// The cells of `line`, without the columns that are empty in all rows.
    fn cells(&self, cx: &CliContext<'_>, line: &StatusLine, cuts: bool) -> String {
        let limits = [usize::MAX, cx.columns() / 4, cx.columns() / 8, usize::MAX, usize::MAX];
        let mut text = String::new();
        for (column, cell) in line.cells.iter().enumerate() {
            if let longest @ 1.. = self.lengths[column] {
                let width = longest.min(limits[column]).max(HEAD[column].len());
                let cell = if cuts { shortened(cell.clone(), width) } else { cell.clone() };
                text += &format!("{cell:width$}  ");
            }
        }
        text
    }
}

impl StatusLine {
    fn of(cx: &CliContext<'_>, row: &TriageRow, reads_output: bool) -> Self {
        let mut gist = with_short_time(cx, row.cause.to_string());
        let mut whole_cause = gist.clone();
        // Those of folded callbacks are only an example.
        let states = if row.callbacks.is_some() { &[][..] } else { &row.states };
        if let Some(worst) = states.first() {
            if reads_output && let Some(run) = failed_run(cx, row.job_name.raw(), worst) {
                let line = last_line(output_of(&run));
                // An exit status says less than the output, unlike a timeout or a signal.
                let has_exited = run.exit_code.is_some() && run.state.is(Ended(FinalState::Failed));
                gist = if has_exited && !line.is_empty() {
                    format!("\"{line}\"")
                } else {
                    run.reason.to_string()
                };
                whole_cause = reason_with_line(&run);
                // The other nodes may have other causes. A group has a row for each.
                if row.kind.is(RowKind::Job) && row.nodes.len() > 1 {
                    gist = format!("{}: {gist}", run.node_name);
                    whole_cause = format!("{}: {whole_cause}", run.node_name);
                }
            }
            if !worst.params.is_empty() {
                whole_cause = format!("with {}: {whole_cause}", worst.params);
            }
        }
        for other in states.iter().skip(1) {
            gist += &format!("; also {}", other.state);
            if is_unlimited(cx) {
                let clause = clause(cx, row.job_name.raw(), other, Detail::Known);
                whole_cause += &format!("; also {clause}");
            } else {
                whole_cause += &format!("; also {}", other.state);
            }
        }
        if is_unlimited(cx) && row.nodes.len() > 1 {
            whole_cause += &format!("; on {}", groups::hosts(cx, &row.nodes));
        }
        if is_unlimited(cx) && row.callbacks.is_none() && !row.job_names.is_empty() {
            whole_cause += &format!("; jobs: {}", groups::hosts(cx, &row.job_names));
        }
        let age = row.since.map(|at| length(cx.now.ms_since(at).max(0).unsigned_abs() / 1_000));
        let count = match row.count {
            count if row.more => format!(">{count}"),
            count @ 2.. => format!("{count}×"),
            _ => String::new(),
        };
        let state = if row.kind.is(RowKind::Node) { "node".into() } else { row.state.to_string() };
        let name = indented(row.depth, &row.name.to_string());
        let cells = [cx.marked(&state), name, hosts(row), age.unwrap_or_default(), count];
        let set = if cx.line.has("all") { row.callbacks.as_ref() } else { None };
        let list_command =
            set.map(|set| format!("bellwether jobs{}{}", label_words(cx), options_for(set)));
        let progress = row.progress.as_ref().map(|it| it.text.to_string()).unwrap_or_default();
        Self { cells, gist, whole_cause, progress, advice: row.advice.to_string(), list_command }
    }

    /// The line below `row` about the `jobs` that it stops.
    fn of_stopped(cx: &CliContext<'_>, row: &TriageRow, jobs: &StoppedJobs) -> Self {
        let hosts = match &jobs.nodes[..] {
            _ if row.kind.is(RowKind::Group) => hosts(row),
            [] => String::new(),
            [only] => only.to_string(),
            several => several.len().to_string(),
        };
        let state = cx.marked(JobStateName::Stopped.as_str());
        let name = indented(row.depth + 1, &jobs.names());
        let mut gist = format!("until {} succeeds", row.name);
        if !jobs.nodes.is_empty() {
            gist += &format!(" on {}", groups::hosts(cx, &jobs.nodes));
        }
        let cells = [state, name, hosts, String::new(), String::new()];
        Self { cells, whole_cause: gist.clone(), gist, ..Self::default() }
    }
}

fn indented(depth: usize, name: &str) -> String {
    let branch = match depth {
        0 => "",
        1 => "└ ",
        _ => "  └ ",
    };
    format!("{branch}{name}")
}

fn hosts(row: &TriageRow) -> String {
    if let Some(worst) = row.states.first()
        && worst.nodes_in_all > row.nodes.len()
    {
        return worst.nodes_in_all.to_string();
    }
    match &row.nodes[..] {
        [] => String::new(),
        [_] if row.kind.is(RowKind::Node) => String::new(),
        [only] => only.to_string(),
        several if row.group_jobs > 0 => format!("{}/{}", several.len(), row.group_jobs),
        several => several.len().to_string(),
    }
}
