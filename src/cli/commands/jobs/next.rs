//! `bellwether next`: shows when a schedule is due, and explains the schedule.
//!
//! This command needs no running agent, but uses the same parser and the same time zone as an
//! agent. An error message marks the wrong part of the schedule, and the exit code is then 2.

use std::io::{self, Write};
use std::process::ExitCode;

use bellwether_base::ident::check_job_name;
use bellwether_base::text::{Diagnostic, escape_control};
use bellwether_base::time::Second;
use bellwether_cron::explain::differs_in_dkron;
use bellwether_cron::moment::{self, Direction};
use bellwether_cron::{
    Explanation, Expression, JobTraits, SCHEDULE_MAX_BYTES, Zone, Zones, check_zone_name, civil,
    explain, parse,
};
use bellwether_sys::clock;

use crate::USAGE;
use crate::command::CommandLine;
use bellwether_agent::{FileZones, system_zone};

/// How many due times are printed without `--count`.
const COUNT_DEFAULT: u64 = 5;

/// Largest `--count`.
const COUNT_MAX: u64 = 100_000;

/// Runs the command. The exit code is 0 also if the schedule is never due or `out` is closed, 2 if
/// the options or the schedule are wrong, 1 if `out` cannot be written.
pub(crate) fn run(line: &CommandLine, out: &mut dyn Write, err: &mut dyn Write) -> ExitCode {
    match print_times(line, &FileZones::system(), out, err) {
        Ok(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
            let _ = writeln!(err, "bellwether: cannot write: {error}");
            ExitCode::FAILURE
        }
        Ok(Ok(()) | Err(_)) => ExitCode::SUCCESS,
        Err(wrong) => {
            let _ = write!(err, "bellwether: {}", wrong.message());
            ExitCode::from(USAGE)
        }
    }
}

/// Why the due times cannot be shown.
enum QuestionError {
    /// The options are wrong. The message explains why.
    Usage(String),
    /// The schedule is wrong. Contains its text, and a description of the error.
    Schedule(String, Diagnostic),
}

impl QuestionError {
    /// The complete error message. If the schedule is wrong, the message marks the wrong part.
    fn message(&self) -> String {
        match self {
            Self::Usage(message) => format!("{message}\nSee: bellwether help next\n"),
            Self::Schedule(text, diagnostic) if text.len() > SCHEDULE_MAX_BYTES => {
                format!("{diagnostic}\n")
            }
            Self::Schedule(text, diagnostic) => {
                let shown =
                    |from: usize, to: usize| escape_control(text.get(from..to).unwrap_or_default());
                let span = diagnostic.span;
                let before = shown(0, span.start).chars().count();
                let marked = shown(span.start, span.end).chars().count().max(1);
                let all = escape_control(text);
                let tail = "~".repeat(marked - 1);
                format!("{diagnostic}\n{all}\n{:before$}^{tail}\n", "")
            }
        }
    }
}

/// Checks the options and the schedule, and prints when the schedule is due.
fn print_times(
    line: &CommandLine,
    zones: &FileZones,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<io::Result<()>, QuestionError> {
    let text = line.arg(0);
    let count = line.number("count", COUNT_MAX).map_err(QuestionError::Usage)?;
    let count = count.unwrap_or(COUNT_DEFAULT);
    let expression = parse(text).map_err(|wrong| {
        let is_word = text.starts_with(char::is_alphabetic) && check_job_name(text).is_ok();
        if !is_word || parse(&format!("@{text}")).is_ok() {
            return QuestionError::Schedule(text.into(), wrong);
        }
        QuestionError::Usage(format!(
            "\"{text}\" is not a schedule; for the next run of a job: bellwether job show {text}"
        ))
    })?;
    let zone = zone(line.option("timezone").map(str::to_owned), &expression, text, zones)?;
    let from = line.option("from").unwrap_or("now");
    let from = moment::parse(from, clock::now().wall, &zone, Direction::Future)
        .map_err(|error| QuestionError::Usage(format!("--from {error}")))?
        .at
        .second();
    let name = line.option("name");
    if expression.schedule.is_spread() && name.is_none() {
        let _ = writeln!(err, "bellwether: warning: ~ depends on the job's name; give --name");
    }
    let mut explained = None;
    if line.has("explain") {
        let explanation = explained.insert(explain(&expression, &zone, from));
        explanation.warnings.extend(differs_in_dkron(text));
    }
    let traits = JobTraits { zone: &zone, name: name.unwrap_or_default(), anchor: from };
    let due = std::iter::successors(expression.schedule.next_after(from, &traits), |&last| {
        expression.schedule.next_after(last, &traits)
    });
    Ok(print(explained, due.take(count as usize), &zone, out))
}

fn print(
    explained: Option<Explanation>,
    due: impl Iterator<Item = Second>,
    zone: &Zone,
    out: &mut dyn Write,
) -> io::Result<()> {
    if let Some(Explanation { sentence, warnings }) = explained {
        writeln!(out, "{sentence}")?;
        for warning in warnings {
            writeln!(out, "warning: {warning}")?;
        }
    }
    for second in due {
        writeln!(out, "{}", civil::format_in(second, zone))?;
    }
    out.flush()
}

/// The time zone from the option or from the schedule; if both name one, they must be the same. If
/// neither names one, the system's time zone.
fn zone(
    option: Option<String>,
    expression: &Expression,
    text: &str,
    zones: &FileZones,
) -> Result<Zone, QuestionError> {
    let name = match (option, &expression.zone) {
        (Some(option), Some(zone)) if option != *zone => {
            let option = escape_control(&option);
            return Err(QuestionError::Usage(format!(
                "--timezone: \"{option}\" differs from \"{zone}\", with which the schedule \
                 begins; give one of them"
            )));
        }
        (_, Some(zone)) => {
            return zones.zone(zone).ok_or_else(|| {
                let start = text.find('=').map_or(0, |at| at + 1);
                let message = format!("unknown time zone \"{zone}\"");
                QuestionError::Schedule(
                    text.into(),
                    Diagnostic::new(start, start + zone.len(), message),
                )
            });
        }
        (Some(option), None) => match check_zone_name(&option) {
            Ok(()) => option,
            Err(wrong) => return Err(QuestionError::Usage(format!("--timezone: {wrong}"))),
        },
        (None, None) => system_zone(zones).map_err(QuestionError::Usage)?,
    };
    let unknown = || QuestionError::Usage(format!("--timezone: unknown time zone \"{name}\""));
    zones.zone(&name).ok_or_else(unknown)
}
