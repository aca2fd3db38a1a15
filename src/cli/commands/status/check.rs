//! `status --check`: the facts of `status` as a plugin for Nagios, Icinga and Zabbix prints them.
//!
//! Whatever happens, it prints one line, and exits with the code of a [`CheckState`]. "Nagios,
//! Icinga and Zabbix" in monitoring.md has the rules.

use std::io::Write;
use std::process::ExitCode;

use bellwether_api::host::ProblemKind;
use bellwether_api::{ErrorCode, STALE_FIELD};
use bellwether_api_types::types::{JobStateName, Readiness, RowKind, Summary, TriageRow};
use bellwether_base::text::{escape_control, shortened};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::store::{Impairment, ProblemCause};

use super::node::{messages, not_ready};
use super::screen::has_standing;
use crate::client::failure::Failure;
use crate::client::{ApiRequest, read_json};
use crate::commands::common::selection::{check_selectors, narrowed};
use crate::context::CliContext;

/// Most bytes of the text. Version 2 of NRPE cuts a line at 1,023, with its performance data.
const TEXT_MAX_BYTES: usize = 850;
/// The options of `status` that ask for another output.
const EXCLUDED: [&str; 4] = ["quiet", "all", "since", "output"];

/// The states of a plugin, with their exit codes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum CheckState {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

struct CheckResult {
    state: CheckState,
    clauses: Vec<String>,
    /// The performance data; empty if the jobs were not checked.
    numbers: String,
}

pub(super) fn check(cx: &CliContext<'_>) -> ExitCode {
    let out = &mut *cx.out.borrow_mut();
    match examine(cx) {
        Ok(result) => result.print(out),
        Err(failure) if failure.is_outage => report(CheckState::Critical, &failure.message, out),
        Err(failure) => report_unknown(&failure.message, out),
    }
}

/// Whether these arguments of the program are meant as a check, even if they are wrong.
pub(crate) fn is_meant(words: &[String]) -> bool {
    let is_status = match words.first() {
        Some(first) if first.starts_with('-') => words.iter().any(|word| word == "status"),
        first => first.is_some_and(|word| word == "status"),
    };
    is_status && words.iter().any(|word| word.split('=').next() == Some("--check"))
}

/// Reports that nothing was checked, and why.
pub(crate) fn report_unknown(why: &str, out: &mut dyn Write) -> ExitCode {
    report(CheckState::Unknown, why, out)
}

fn report(state: CheckState, why: &str, out: &mut dyn Write) -> ExitCode {
    CheckResult::new(state, why.replace('\n', "; ")).print(out)
}

fn examine(cx: &CliContext<'_>) -> Result<CheckResult, Failure> {
    if let Some(other) = EXCLUDED.iter().find(|other| cx.line.has(other)) {
        return Err(Failure::usage(format!("--check cannot be used with --{other}")));
    }
    let response = cx.client.exchange(ApiRequest::get("/ready"))?;
    let status = response.status;
    let ready: Readiness<'_> = match read_json(response) {
        Err(failure) if failure.is_outage => return Err(failure),
        result => result.unwrap_or_default(),
    };
    if !ready.reasons.is_empty() {
        return Ok(CheckResult::new(CheckState::Critical, not_ready(&ready)));
    }
    // Only this request explains a refusal.
    let response = cx.client.open(&narrowed(cx, "/v1/summary?without-next"));
    // A caller without a token may have a role on purpose.
    let mut hidden = vec!["anonymous"];
    let mut result = match response {
        Err(failure) if failure.is(ErrorCode::NotAServer) => CheckResult::new(
            CheckState::Ok,
            "This worker is ready; check the jobs on a server".into(),
        ),
        Err(failure) => return Err(failure),
        Ok(response) if response.field(STALE_FIELD).is_some() => {
            CheckResult::new(CheckState::Critical, "This server has no leader that works".into())
        }
        Ok(response) => {
            let summary: Summary<'_> = read_json(response)?;
            hidden.extend([ProblemKind::TimerActive, ProblemKind::Standing].map(ProblemKind::code));
            if has_standing(&summary, ProblemCause::FileInvalid) {
                hidden.push(ProblemKind::JobFileInvalid.code());
            }
            CheckResult::of(&summary)?
        }
    };
    if !ready.ready {
        return Err(Failure::refused(format!(
            "/ready responds with status {status} and no reason"
        )));
    }
    check_selectors(cx)?;
    let mut codes = ready.warnings.clone();
    codes.retain(|code| !hidden.contains(&code.raw()));
    for warning in messages(&ready, &codes) {
        result.add(CheckState::Warning, warning);
    }
    Ok(result)
}

impl CheckResult {
    fn new(state: CheckState, text: String) -> Self {
        Self { state, clauses: vec![text], numbers: String::new() }
    }

    fn of(summary: &Summary<'_>) -> Result<Self, Failure> {
        let triage = &summary.triage;
        if triage.verdict.is_empty() {
            return Err(Failure::refused("the response is not the summary of an agent"));
        }
        let mut result = Self::new(CheckState::Ok, triage.verdict.to_string());
        if summary.pause.paused {
            result.add(CheckState::Warning, "all schedules are paused".into());
        }
        for row in &triage.open {
            result.add(state_of(row), format!("{} ({}): {}", row.name, row.state, row.cause));
        }
        if triage.omitted > 0 {
            result.add(CheckState::Warning, format!("and {} more", triage.omitted));
        }
        result.numbers = format!(
            "problems={} jobs={} silenced={} disabled={}",
            triage.open.len() + triage.omitted,
            summary.jobs,
            summary.silenced_jobs,
            summary.disabled_jobs
        );
        Ok(result)
    }

    fn add(&mut self, state: CheckState, clause: String) {
        self.state = self.state.max(state);
        self.clauses.push(clause);
    }

    fn line(&self) -> String {
        let word = match self.state {
            CheckState::Ok => "OK",
            CheckState::Warning => "WARNING",
            CheckState::Critical => "CRITICAL",
            CheckState::Unknown => "UNKNOWN",
        };
        // The first bar begins the performance data.
        let text = escape_control(&self.clauses.join("; ")).replace('|', "/");
        let more = if text.len() > TEXT_MAX_BYTES { "..." } else { "" };
        let bar = if self.numbers.is_empty() { "" } else { " | " };
        let text = shortened(&text, TEXT_MAX_BYTES);
        format!("BELLWETHER {word}: {text}{more}{bar}{}\n", self.numbers)
    }

    fn print(&self, out: &mut dyn Write) -> ExitCode {
        let written = out.write_all(self.line().as_bytes()).and_then(|()| out.flush());
        ExitCode::from(if written.is_ok() { self.state } else { CheckState::Unknown } as u8)
    }
}

/// A problem is critical unless it is known that no work is undone yet.
fn state_of(row: &TriageRow) -> CheckState {
    let is_warning = match row.kind.known() {
        Some(RowKind::Standing | RowKind::Notification) => true,
        Some(RowKind::Node) => row.state == Impairment::DiskLow.as_str(),
        Some(RowKind::Job | RowKind::Group | RowKind::Jobs) => {
            row.state == JobStateName::Long.as_str()
        }
        None => false,
    };
    if is_warning { CheckState::Warning } else { CheckState::Critical }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn line_of(triage: &Value) -> String {
        let summary: Summary<'_> = serde_json::from_value(json!({"triage": triage})).unwrap();
        CheckResult::of(&summary).unwrap().line()
    }

    #[test]
    fn the_worst_row_gives_the_state() {
        for (rows, omitted, wanted) in [
            ("", 0, "OK"),
            ("", 1, "WARNING"),
            ("job/long group/long jobs/long node/disk_low", 0, "WARNING"),
            ("standing/misconfigured notification/undelivered", 0, "WARNING"),
            ("job/long job/late", 0, "CRITICAL"),
            ("jobs/missed standing/misconfigured", 1, "CRITICAL"),
            ("node/no_response", 0, "CRITICAL"),
            ("job/future", 0, "CRITICAL"),
            ("future/long", 0, "CRITICAL"),
        ] {
            let open = rows.split(' ').filter_map(|row| row.split_once('/'));
            let open = Vec::from_iter(open.map(|(kind, it)| json!({"kind": kind, "state": it})));
            let line = line_of(&json!({"verdict": "v", "open": open, "omitted": omitted}));
            assert!(line.starts_with(&format!("BELLWETHER {wanted}: v")), "{rows}: {line}");
        }
    }

    #[test]
    fn no_text_adds_a_line_or_performance_data_or_pushes_them_out() {
        for cause in ["a | b=1\nc\r|".to_owned(), "é|".repeat(TEXT_MAX_BYTES)] {
            let row = json!({"kind": "job", "name": "x|y", "cause": cause});
            let line = line_of(&json!({"verdict": "v", "open": [row]}));
            let (text, numbers) = line.split_once('|').unwrap();
            assert_eq!(numbers, " problems=1 jobs=0 silenced=0 disabled=0\n");
            assert!(!text.contains(['\n', '\r']) && line.len() < 1_000, "{line}");
        }
    }
}
