//! `bellwether api`: sends a request to a running agent.

use std::fs::File;
use std::io::{self, Cursor, IsTerminal, Write};
use std::process::ExitCode;

use getopts::Options;
use log::error;

use super::client::{Client, ClientAnswer, RequestBody};
use super::{World, print, quoted};
use crate::text::escape_control;

/// A request for an agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AskCommand {
    /// Where the agent listens; `None` for the usual places.
    address: Option<String>,
    method: String,
    /// The path, with an optional query.
    target: String,
    /// The body, `@FILE`, or `@-` for standard input.
    data: Option<String>,
}

/// Parses the arguments after `bellwether api`.
///
/// # Errors
/// A clause that describes what is wrong with the arguments.
pub(super) fn parse_api(words: &[String]) -> Result<AskCommand, String> {
    let mut options = Options::new();
    options.optopt("", "addr", "", "").optopt("d", "data", "", "");
    let found = options.parse(words).map_err(|fail| escape_control(&fail.to_string()))?;
    let data = found.opt_str("data");
    let (method, target) = match found.free.as_slice() {
        [target] if data.is_some() => ("POST".to_owned(), target),
        [target] => ("GET".to_owned(), target),
        [method, target] => (method.to_uppercase(), target),
        words => return Err(format!("METHOD PATH is expected, found {} words", words.len())),
    };
    let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
    if method.is_empty() || !method.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return Err(format!("{} is not a method, as GET is", quoted(&method)));
    }
    if !target.starts_with('/') || !is_plain(target) {
        return Err(format!("{} is not a path of the API, as /v1/jobs is", quoted(target)));
    }
    Ok(AskCommand { address: found.opt_str("addr"), method, target: target.clone(), data })
}

/// Asks the agent and prints what it says. The exit code is 1 if it refuses, 3 if there is no
/// answer, and 4 if it is unknown whether a change was made.
///
/// # Errors
/// When the data to send cannot be read, or the answer is not complete.
pub(super) fn run(
    command: &AskCommand,
    world: &World,
    out: &mut dyn Write,
) -> Result<ExitCode, String> {
    let AskCommand { address, method, target, data } = command;
    let sent = data.as_deref().map_or(Ok(RequestBody::Nothing), to_send)?;
    let target = if io::stdout().is_terminal() { indented(target) } else { target.clone() };
    let asked = Client::connect(address.as_deref(), world)
        .and_then(|client| client.request(method, &target, sent))
        .map(|answer| show(answer, out));
    asked.unwrap_or_else(|why| {
        error!("{why}");
        Ok(ExitCode::from(why.exit_code()))
    })
}

/// `target` with the parameter that makes JSON readable.
fn indented(target: &str) -> String {
    let separator = if target.contains('?') { '&' } else { '?' };
    format!("{target}{separator}pretty")
}

/// The body that the option `--data` describes.
fn to_send(data: &str) -> Result<RequestBody, String> {
    let Some(path) = data.strip_prefix('@') else {
        let bytes = data.as_bytes().to_vec();
        let length = bytes.len() as u64;
        return Ok(RequestBody::Sized(Box::new(Cursor::new(bytes)), length));
    };
    if path == "-" {
        return Ok(RequestBody::Stream(Box::new(io::stdin())));
    }
    let opened = File::open(path).and_then(|file| Ok((file.metadata()?, file)));
    let (found, file) = opened.map_err(|error| format!("{}: {error}", quoted(path)))?;
    if found.is_file() {
        Ok(RequestBody::Sized(Box::new(file), found.len()))
    } else {
        Ok(RequestBody::Stream(Box::new(file)))
    }
}

/// Copies the body of an answer to `out`.
fn show(mut answer: ClientAnswer, out: &mut dyn Write) -> Result<ExitCode, String> {
    let mut buffer = vec![0; 64 * 1024];
    let mut last = b'\n';
    loop {
        let piece = answer.read_some(&mut buffer)?;
        let Some(&end) = piece.last() else { break };
        // Each piece is shown at once: the output of a run may come slowly.
        let written = out.write_all(piece).and_then(|()| out.flush());
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                return Ok(ExitCode::SUCCESS);
            }
            other => other.map_err(|error| format!("cannot write to standard output: {error}"))?,
        }
        last = end;
    }
    if last != b'\n' && io::stdout().is_terminal() {
        print("\n", out);
    }
    Ok(ExitCode::from(answer.exit_code()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_readable_json() {
        for (target, expected) in
            [("/v1", "/v1?pretty"), ("/v1/jobs?_start=5", "/v1/jobs?_start=5&pretty")]
        {
            assert_eq!(indented(target), expected);
        }
    }
}
