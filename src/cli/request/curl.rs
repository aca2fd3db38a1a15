//! Lets curl send a hop.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::thread;

use bellwether_job::fields::http::CURL;
use bellwether_job::fields::request::CurlReport;

use super::hop::{Hop, HopEnd, LastBytes, Output};
use crate::http::head::is_interim;

/// How many of the last bytes that curl prints after a head are kept.
const REPORT_MAX_BYTES: usize = 256 << 10;

pub(super) fn start(hop: &Hop<'_>) -> io::Result<Child> {
    let [program, arguments @ ..] = CURL;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut curl = command.spawn()?;
    if let Some(mut input) = curl.stdin.take() {
        // If curl does not read its options, it says why and fails.
        let _ = input.write_all(hop.request.config(hop.started.elapsed()).as_bytes());
    }
    Ok(curl)
}

/// Prints the response, and waits for the end of `curl`.
pub(super) fn finish(
    hop: &Hop<'_>,
    mut curl: Child,
    output: &mut Output<'_>,
) -> io::Result<HopEnd> {
    let received = receive(hop, &mut curl, output);
    let exit = curl.wait()?;
    let code = exit.code().or(exit.signal().map(|signal| 128 + signal)).unwrap_or(1);
    let (status, report) = received?;
    let CurlReport { error, location, status_line } = CurlReport::read(&report);
    let mut redirect = None;
    if code == 0 && !location.is_empty() {
        redirect = status.map(|status| (status, location.to_owned()));
    }
    Ok(HopEnd { code, error: error.into(), redirect, status_line: status_line.into() })
}

/// Prints the body of the response, unless it is a redirect. Returns the status of a redirect, and
/// the report of curl.
fn receive(
    hop: &Hop<'_>,
    curl: &mut Child,
    output: &mut Output<'_>,
) -> io::Result<(Option<u16>, String)> {
    let pipes = curl.stdout.take().zip(curl.stderr.take());
    let (mut stdout, stderr) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let mut stderr = BufReader::new(stderr);
    let mut report = LastBytes::new(REPORT_MAX_BYTES);
    let mut redirect = None;
    if hop.request.needs_heads()
        && let Some(heads) = read_heads(&mut stderr, &mut report)?
    {
        redirect = heads.status_with_location.filter(|status| hop.request.is_redirect(*status));
        if hop.prints_heads() {
            output.print(heads.text.as_bytes())?;
        }
    }
    let reader = thread::Builder::new()
        .spawn(move || io::copy(&mut stderr, &mut report).map(|_| report.text()))?;
    let mut buffer = [0; 16 << 10];
    while let length @ 1.. = stdout.read(&mut buffer)? {
        if redirect.is_none() {
            output.print_body(&buffer[..length])?;
        }
    }
    Ok((redirect, reader.join().map_err(|_| io::ErrorKind::BrokenPipe)??))
}

/// The heads of a response as curl prints them, also for HTTP/2.
struct Heads {
    text: String,
    /// The final status, if its head has a location.
    status_with_location: Option<u16>,
}

/// Reads up to the end of the final head. If curl ends before that, its report is in `report`.
fn read_heads(heads: &mut impl BufRead, report: &mut LastBytes) -> io::Result<Option<Heads>> {
    let mut status = None;
    let mut has_location = false;
    let mut line = Vec::new();
    while heads.take(REPORT_MAX_BYTES as u64).read_until(b'\n', &mut line)? > 0 {
        report.write_all(&line)?;
        let text = String::from_utf8_lossy(&line).to_ascii_lowercase();
        let is_empty = text.starts_with(['\r', '\n']);
        match status {
            None if text.starts_with("http/") => {
                status = Some(text.split_whitespace().nth(1).and_then(|it| it.parse().ok()));
            }
            Some(Some(code)) if is_empty && is_interim(code) => status = None,
            Some(status) if is_empty => {
                let text = std::mem::replace(report, LastBytes::new(REPORT_MAX_BYTES)).text();
                let status_with_location = if has_location { status } else { None };
                return Ok(Some(Heads { text, status_with_location }));
            }
            // No head has come, or it has broken off.
            _ if text.starts_with("curl: (") => break,
            _ => has_location |= text.starts_with("location:"),
        }
        line.clear();
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_final_head_counts() {
        let moved = "HTTP/2 308 \r\nLOCATION: /\r\n";
        let end = "\nHTTP location \nHTTP status 000\n";
        for (text, status, error) in [
            (format!("HTTP/1.1 100 Go on\r\n\r\n{moved}\r\n{end}"), Some(308), ""),
            (format!("HTTP/1.1 308 X\nA: curl: (1) b\n\n{end}"), None, ""),
            (format!("curl: (7) no\n{end}"), None, "curl: (7) no\n"),
            (format!("curl: (60) a\nMore details here: b\n\nc\n{end}"), None, "curl: (60) a\n"),
            (format!("{moved}curl: (28) slow\n{end}"), None, "curl: (28) slow\n"),
        ] {
            let mut rest = text.as_bytes();
            let mut report = LastBytes::new(REPORT_MAX_BYTES);
            let heads = read_heads(&mut rest, &mut report).unwrap();
            assert_eq!(heads.and_then(|heads| heads.status_with_location), status, "{text}");
            report.write_all(rest).unwrap();
            let report = report.text();
            let found = CurlReport::read(&report);
            assert_eq!((found.error, found.status_line), (error, "\nHTTP status 000\n"), "{text}");
        }
    }
}
