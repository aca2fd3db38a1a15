//! Why a command failed. Errors of the API are worded here, from their typed parts, in terms of the
//! command's own options and the user's files.

use std::io;

use bellwether_api::{ApiError, ErrorCode, Remedy};
use bellwether_base::text::escape_control;

use super::http::{NoResponse, REFUSED};
use crate::USAGE;
use crate::command::CommandLine;

/// Why a command did not do what was requested.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The exit code.
    pub(crate) code: u8,
    /// One message a line, without full stops; empty if there is nothing to say.
    pub(crate) message: String,
    /// Whether the agent is away, hangs or cannot serve requests, whatever the command line is.
    pub(crate) is_outage: bool,
    /// The error, if it comes from the agent.
    error: Option<Box<ApiError>>,
    /// The name that no job has, if it is that of a group with one job. The command is then run
    /// again for that job, so it must not have changed anything.
    pub(crate) alias: Option<Box<Alias>>,
}

/// A word of the command line, and the job that it stands for.
#[derive(Debug)]
pub(crate) struct Alias {
    pub(crate) word: String,
    pub(crate) job: String,
}

/// Finds the `FILE:LINE` that an error is about.
type Locate<'a> = &'a dyn Fn(&ApiError) -> Option<String>;

impl Failure {
    pub(crate) fn new(code: u8, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), is_outage: false, error: None, alias: None }
    }

    pub(crate) fn refused(message: impl Into<String>) -> Self {
        Self::new(REFUSED, message)
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(USAGE, message)
    }

    /// A failed write to standard output. A closed pipe ends the command quietly.
    pub(crate) fn write(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::new(0, ""),
            _ => Self::refused(format!("cannot write to standard output: {error}")),
        }
    }

    /// The error response to a request of the command `line`.
    pub(super) fn from_agent(code: u8, error: ApiError, line: &CommandLine) -> Self {
        let message = describe(&error, line, &|_| None);
        Self { error: Some(Box::new(error)), ..Self::new(code, message) }
    }

    /// Words an error of the agent about jobs from files, as `FILE:LINE: JOB: FIELD: DETAIL`.
    pub(crate) fn located(self, line: &CommandLine, locate: Locate<'_>) -> Self {
        let Some(error) = &self.error else { return self };
        Self { message: describe(error, line, locate), ..self }
    }

    /// Begins the message with the object that the agent has refused to change.
    pub(crate) fn about(self, name: &str) -> Self {
        if self.error.is_none() || self.is(ErrorCode::NotFound) {
            return self;
        }
        Self { message: format!("{}: {}", escape_control(name), self.message), ..self }
    }

    pub(super) fn with_outage(self, is_outage: bool) -> Self {
        Self { is_outage, ..self }
    }

    /// Says that `word` stands for `job`.
    pub(super) fn meaning(self, word: &str, job: &str) -> Self {
        Self { alias: Some(Box::new(Alias { word: word.into(), job: job.into() })), ..self }
    }

    /// Whether the agent has responded with this code.
    pub(crate) fn is(&self, code: ErrorCode) -> bool {
        self.error.as_ref().is_some_and(|error| error.code == code)
    }

    /// Succeeds if the only failure is that nobody reads the output.
    pub(crate) fn unless_closed_pipe(self) -> Result<(), Self> {
        if self.code == 0 { Ok(()) } else { Err(self) }
    }
}

impl From<NoResponse> for Failure {
    fn from(why: NoResponse) -> Self {
        Self::new(why.exit_code(), why.to_string()).with_outage(why.is_outage)
    }
}

/// A line for each refused job, and one for the request.
fn describe(error: &ApiError, line: &CommandLine, locate: Locate<'_>) -> String {
    let in_file = |error: &ApiError, place: Option<String>| {
        let parts = [place, error.job.clone(), error.field.clone(), Some(error.detail.clone())];
        parts.into_iter().flatten().collect::<Vec<_>>().join(": ")
    };
    let own = match locate(error) {
        Some(place) if error.errors.is_empty() => in_file(error, Some(place)),
        _ => on_command_line(error, line),
    };
    let jobs = error.errors.iter().map(|job| (in_file(job, locate(job)), job.remedy));
    let lines = jobs.chain([(own, error.remedy)]).map(|(message, remedy)| {
        let advice = remedy.and_then(|remedy| advice(remedy, line));
        escape_control(&message) + &advice.unwrap_or_default()
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The error, with the option in place of the parameter or the field that it stands for.
fn on_command_line(error: &ApiError, line: &CommandLine) -> String {
    let detail = &error.detail;
    let mut given = line.options.iter().map(|(option, _)| option);
    match (error.parameter.as_deref(), error.field.as_deref()) {
        (Some("at"), _) if !line.has("at") => format!("TIME {detail}"),
        (Some(key), _) => match given.find(|option| option.parameter == Some(key)) {
            Some(option) => format!("--{} {detail}", option.name),
            None => format!("{key} {detail}"),
        },
        (None, Some("executor_config.url")) if line.has("url") => format!("--url: {detail}"),
        (None, Some(field)) if error.errors.is_empty() => {
            let (key, part) = field.split_at(field.find(['.', '[']).unwrap_or(field.len()));
            match given.find(|option| option.job_key == Some(key)) {
                Some(option) => format!("--{}{part}: {detail}", option.name),
                None if line.has(field) => format!("--{field} {detail}"),
                None => format!("{field}: {detail}"),
            }
        }
        (None, _) if error.code == ErrorCode::NotAServer => {
            format!("{detail}: run the command there, or give the address of its API in --addr")
        }
        (None, _) => detail.clone(),
    }
}

/// How to apply the remedy; `None` if its option cannot be added to this command line.
fn advice(remedy: Remedy, line: &CommandLine) -> Option<String> {
    let (name, rest) = match remedy {
        Remedy::Force => ("force", "to run the job anyway".to_owned()),
        Remedy::Adopt => ("adopt", "to take it over".to_owned()),
        Remedy::Partial => ("partial", "to restore the others".to_owned()),
        Remedy::DeleteUpTo(count) => ("delete-up-to", format!("{count} if that is meant")),
    };
    let option = line.command.options().find(|option| option.name == name)?;
    if option.excludes.is_some_and(|other| line.has(other)) {
        return None;
    }
    Some(format!("; use --{name} {rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::command_line;

    #[test]
    fn an_error_is_worded_in_the_options_that_the_command_has() {
        let error = || ApiError::new(ErrorCode::Invalid, "no");
        let mut several = error().with_remedy(Remedy::Partial);
        several.errors = vec![
            error().in_field("schedule").at_line(2).of_job("a"),
            error().of_job("b\n").with_remedy(Remedy::Adopt),
        ];
        for (line, error, wanted) in [
            ("run a", error().with_remedy(Remedy::Force), "no; use --force to run the job anyway"),
            ("job enable a", error().with_remedy(Remedy::Force), "no"),
            (
                "job apply",
                error().with_remedy(Remedy::DeleteUpTo(3)),
                "no; use --delete-up-to 3 if that is meant",
            ),
            ("runs -n x", error().in_parameter("_end"), "--count no"),
            ("why a x", error().in_parameter("at"), "TIME no"),
            ("add a b --user c d", error().in_field("run_as_user"), "--user: no"),
            ("add a b --env A=1 d", error().in_field("env.A"), "--env.A: no"),
            ("add a b c", error().in_field("schedule"), "schedule: no"),
            (
                "job apply",
                several.clone(),
                "f:2: a: schedule: no\nb\\n: no; use --adopt to take it over\nno",
            ),
            (
                "restore f",
                several.clone(),
                "f:2: a: schedule: no\nb\\n: no\nno; use --partial to restore the others",
            ),
            ("restore f --replace", several, "f:2: a: schedule: no\nb\\n: no\nno"),
        ] {
            let locate = |error: &ApiError| error.line.map(|line| format!("f:{line}"));
            assert_eq!(describe(&error, &command_line(line), &locate), wanted, "{line}");
        }
    }
}
