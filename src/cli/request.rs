//! The process of an HTTP job that needs more than curl, see [`HttpRequest`]. The launcher starts
//! it as the user of the job. It prints what curl would print, and exits as curl would.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitCode, Stdio};
use std::thread;
use std::time::Instant;

use bellwether_job::fields::expression;
use bellwether_job::fields::http::{
    BODY_DIFFERS, BODY_MATCHES, CURL, OPTIONS_MAX_BYTES, REDIRECTIONS_MAX, WRITE_FAILED,
};
use bellwether_job::fields::request::{CurlReport, HttpRequest};

/// How many of the last bytes of a body are searched.
const BODY_MAX_BYTES: usize = 16 << 20;
/// How many of the last bytes that curl prints after a head are kept.
const REPORT_MAX_BYTES: usize = 256 << 10;
/// The exit code of curl for an option with an invalid value.
const BAD_ARGUMENT: i32 = 43;
/// The exit code of curl after too many redirects.
const TOO_MANY_REDIRECTS: i32 = 47;
/// The exit code of a shell that does not find a program.
const NOT_STARTED: i32 = 127;

/// Sends the request on the standard input, and writes the response to `out`.
pub(super) fn run(out: &mut dyn Write) -> ExitCode {
    let mut input = String::new();
    let read = io::stdin().take(OPTIONS_MAX_BYTES as u64).read_to_string(&mut input);
    let code = read.and_then(|_| send(HttpRequest::read(&input), out)).unwrap_or(WRITE_FAILED);
    ExitCode::from(code as u8)
}

fn send(mut request: HttpRequest, out: &mut dyn Write) -> io::Result<i32> {
    if let Err(why) = request.add_secrets(&|name| std::env::var(name).ok()) {
        return fail(BAD_ARGUMENT, &why, out);
    }
    let expression = request.expected_body().and_then(|text| expression::compile(text).ok());
    let started = Instant::now();
    loop {
        let mut curl = match start(&request.config(started.elapsed())) {
            Ok(curl) => curl,
            Err(error) => return fail(NOT_STARTED, &format!("{error}; install curl"), out),
        };
        let mut body = LastBytes::new(if expression.is_some() { BODY_MAX_BYTES } else { 0 });
        let received = receive(&mut curl, &request, &mut body, out);
        let status = curl.wait()?;
        let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
        let (redirect, report) = received?;
        let CurlReport { error, location, status_line } = CurlReport::read(&report);
        if let Some(status) = redirect
            && code == 0
            && !location.is_empty()
        {
            if request.follow(status, location) {
                continue;
            }
            let why = format!("more than {REDIRECTIONS_MAX} redirects");
            return fail(TOO_MANY_REDIRECTS, &why, out);
        }
        let verdict = match expression {
            Some(_) if code != 0 => "",
            Some(expression) if expression.is_match(&body.text()) => BODY_MATCHES,
            Some(_) => BODY_DIFFERS,
            None => "",
        };
        // In one piece: with the status, the output counts as complete.
        out.write_all([error, status_line, verdict].concat().as_bytes())?;
        return out.flush().map(|()| code);
    }
}

/// Prints a message in the form in which the leader expects the reason for `code`.
fn fail(code: i32, why: &str, out: &mut dyn Write) -> io::Result<i32> {
    writeln!(out, "curl: ({code}) {why}").map(|()| code)
}

fn start(config: &str) -> io::Result<Child> {
    let [program, arguments @ ..] = CURL;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut curl = command.spawn()?;
    // If curl does not read its options, it says why and fails.
    let _ = curl.stdin.take().map(|mut input| input.write_all(config.as_bytes()));
    Ok(curl)
}

/// Copies the body of the response to `out` and to `body`, unless it is a redirect. Returns the
/// status of a redirect, and the report of curl.
fn receive(
    curl: &mut Child,
    request: &HttpRequest,
    body: &mut LastBytes,
    out: &mut dyn Write,
) -> io::Result<(Option<u16>, String)> {
    let pipes = curl.stdout.take().zip(curl.stderr.take());
    let (mut stdout, stderr) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let mut stderr = BufReader::new(stderr);
    let mut report = LastBytes::new(REPORT_MAX_BYTES);
    let status = if request.needs_heads() { read_head(&mut stderr, &mut report)? } else { None };
    let redirect = status.filter(|status| request.is_redirect(*status));
    let reader = thread::Builder::new()
        .spawn(move || io::copy(&mut stderr, &mut report).map(|_| report.text()))?;
    let mut buffer = [0; 16 << 10];
    while let length @ 1.. = stdout.read(&mut buffer)? {
        if redirect.is_none() {
            out.write_all(&buffer[..length]).and_then(|()| out.flush())?;
            body.write_all(&buffer[..length])?;
        }
    }
    Ok((redirect, reader.join().map_err(|_| io::ErrorKind::BrokenPipe)??))
}

/// Reads the head of the final response, and returns its status if it has a location. If curl ends
/// before that head does, its report is in `report`.
fn read_head(heads: &mut impl BufRead, report: &mut LastBytes) -> io::Result<Option<u16>> {
    let mut status = None;
    let mut has_location = false;
    let mut line = Vec::new();
    while heads.take(REPORT_MAX_BYTES as u64).read_until(b'\n', &mut line)? > 0 {
        report.write_all(&line)?;
        let text = String::from_utf8_lossy(&line).to_ascii_lowercase();
        match status {
            None if text.starts_with("http/") => {
                status = Some(text.split_whitespace().nth(1).and_then(|it| it.parse().ok()));
            }
            Some(Some(100 | 102..200)) if text.starts_with(['\r', '\n']) => status = None,
            Some(status) if text.starts_with(['\r', '\n']) => {
                report.bytes.clear();
                return Ok(if has_location { status } else { None });
            }
            // No head has come, or it has broken off.
            _ if text.starts_with("curl: (") => break,
            _ => has_location |= text.starts_with("location:"),
        }
        line.clear();
    }
    Ok(None)
}

/// The end of what was written.
struct LastBytes {
    bytes: VecDeque<u8>,
    max: usize,
}

impl LastBytes {
    fn new(max: usize) -> Self {
        Self { bytes: VecDeque::new(), max }
    }

    fn text(&mut self) -> String {
        String::from_utf8_lossy(self.bytes.make_contiguous()).into_owned()
    }
}

impl Write for LastBytes {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let kept = &bytes[bytes.len().saturating_sub(self.max)..];
        self.bytes.drain(..(self.bytes.len() + kept.len()).saturating_sub(self.max));
        self.bytes.extend(kept);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_text_above_the_limit_the_end_is_kept() {
        for (max, pieces, wanted) in
            [(3, ["ab", "cd"], "bcd"), (3, ["a", "bcde"], "cde"), (0, ["a", "b"], "")]
        {
            let mut last = LastBytes::new(max);
            pieces.iter().for_each(|piece| last.write_all(piece.as_bytes()).unwrap());
            assert_eq!(last.text(), wanted);
        }
    }

    #[test]
    fn only_the_final_head_counts() {
        let moved = "HTTP/2 308 \r\nLOCATION: /\r\n";
        let end = "\nHTTP location \nHTTP status 000\n";
        for (text, status, error) in [
            (format!("HTTP/1.1 100 Go on\r\n\r\n{moved}\r\n{end}"), Some(308), ""),
            (format!("HTTP/1.1 308 X\nA: curl: (1) b\n\n{end}"), None, ""),
            (format!("curl: (7) no\n{end}"), None, "curl: (7) no\n"),
            (format!("{moved}curl: (28) slow\n{end}"), None, "curl: (28) slow\n"),
        ] {
            let mut rest = text.as_bytes();
            let mut report = LastBytes::new(REPORT_MAX_BYTES);
            assert_eq!(read_head(&mut rest, &mut report).unwrap(), status, "{text}");
            report.write_all(rest).unwrap();
            let report = report.text();
            let found = CurlReport::read(&report);
            assert_eq!((found.error, found.status_line), (error, "\nHTTP status 000\n"), "{text}");
        }
    }
}
