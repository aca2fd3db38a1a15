//! Lets curl send a hop.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{ChildStderr, ChildStdout, Command, Stdio};
use std::thread;

use bellwether_base::mask::OutputMask;
use bellwether_job::fields::http::{CURL, SIGNING_KEY, config, trust_only};
use bellwether_job::fields::request::CurlReport;
use bellwether_job::fields::response::{STATUS, UNKNOWN_ENCODING, error_start};
use bellwether_job::fields::url::Url;

use super::hop::{Hop, HopEnd, LastBytes, RunOutput};
use crate::head::{ResponseHead, is_interim};
use crate::trust::TrustStore;

/// How many of the last bytes that curl prints after a head are kept.
const REPORT_MAX_BYTES: usize = 256 << 10;
/// The fields of a head that matter here. Only the first of each name is kept.
const FIELDS: [&str; 3] = ["location", "retry-after", "date"];

/// The pipes of a curl that sends a hop. The canceller of the call has its process.
pub(super) struct Curl {
    stdout: Option<ChildStdout>,
    stderr: Option<ChildStderr>,
}

pub(super) fn start(hop: &Hop<'_>) -> io::Result<Curl> {
    hop.context.canceller.check()?;
    let [program, arguments @ ..] = CURL;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    if hop.request.has("head") {
        // The heads would also fill the standard output, which is read only after them.
        command.args(["--output", "/dev/null"]);
    }
    let mut process = command.env_remove(SIGNING_KEY).spawn()?;
    let input = process.stdin.take();
    let curl = Curl { stdout: process.stdout.take(), stderr: process.stderr.take() };
    hop.context.canceller.register_curl(process);
    if let Some(mut input) = input {
        let mut options = hop.request.config(hop.context.started.elapsed());
        if let TrustStore { named_file: Some(file), directories } = hop.trust_store() {
            options += &config(trust_only(&file, &directories));
        }
        // If curl does not read its options, it says why and fails.
        let _ = input.write_all(options.as_bytes());
    }
    Ok(curl)
}

/// Prints the response, and waits for the end of `curl`.
pub(super) fn finish(hop: &Hop<'_>, curl: Curl, output: &mut RunOutput<'_>) -> io::Result<HopEnd> {
    let received = receive(hop, curl, output);
    let mut process = hop.context.canceller.release_curl().ok_or(io::ErrorKind::BrokenPipe)?;
    if received.is_err() {
        process.kill()?;
    }
    let exit = process.wait()?;
    let code = exit.code().or(exit.signal().map(|signal| 128 + signal)).unwrap_or(1);
    let (head, report) = received?;
    let report = CurlReport::read(&report);
    let CurlReport { error, location, status_line, .. } = report;
    let is_https = Url::parse(hop.url()).is_ok_and(|url| url.is_https());
    let is_unsent = head.is_none() && report.is_unconnected(code, is_https);
    let mut redirect = None;
    if code == 0
        && !location.is_empty()
        && let Some(head) = &head
        && hop.followed_location(head).is_some()
    {
        redirect = Some((head.status, location.to_owned()));
    }
    let status_line =
        status_line.replace(&format!("{STATUS}000"), &format!("{STATUS}{:03}", hop.last_status));
    let error = masked_error(error, code, hop.mask);
    Ok(HopEnd { code, error, redirect, head, status_line, is_unsent })
}

/// The `error` of a curl that has exited with `code`, without secrets. curl may quote them
/// anywhere, except in the words by which the error is recognised.
fn masked_error(error: &str, code: i32, mask: &OutputMask) -> String {
    for start in [UNKNOWN_ENCODING, &error_start(code)] {
        if let Some((before, after)) = error.split_once(start) {
            return [&mask.masked(before), start, &mask.masked(after)].concat();
        }
    }
    mask.masked(error)
}

/// Prints the body of the response, unless it is a redirect. Returns its head, and the report of
/// curl.
fn receive(
    hop: &Hop<'_>,
    curl: Curl,
    output: &mut RunOutput<'_>,
) -> io::Result<(Option<ResponseHead>, String)> {
    let pipes = curl.stdout.zip(curl.stderr);
    let (mut stdout, stderr) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let mut stderr = BufReader::new(stderr);
    let mut report = LastBytes::new(REPORT_MAX_BYTES);
    let mut head = None;
    if let Some(heads) = read_heads(&mut stderr, &mut report)? {
        head = Some(heads.last);
        if hop.request.has("head") {
            output.print_body(heads.text.as_bytes())?;
        }
    }
    let is_redirect = head.as_ref().is_some_and(|head| hop.followed_location(head).is_some());
    let reader = thread::Builder::new()
        .spawn(move || io::copy(&mut stderr, &mut report).map(|_| report.text()))?;
    let mut buffer = [0; 16 << 10];
    while let length @ 1.. = stdout.read(&mut buffer)? {
        if !is_redirect {
            output.print_body(&buffer[..length])?;
        }
    }
    Ok((head, reader.join().map_err(|_| io::ErrorKind::BrokenPipe)??))
}

/// The heads of a response as curl prints them, also for HTTP/2.
struct Heads {
    text: String,
    /// The status and the [`FIELDS`] of the final one.
    last: ResponseHead,
}

/// Reads up to the end of the final head. If curl ends before that, its report is in `report`.
fn read_heads(heads: &mut impl BufRead, report: &mut LastBytes) -> io::Result<Option<Heads>> {
    let mut status = None;
    let mut fields: Vec<(String, Vec<u8>)> = Vec::new();
    let mut line = Vec::new();
    while heads.take(REPORT_MAX_BYTES as u64).read_until(b'\n', &mut line)? > 0 {
        report.write_all(&line)?;
        let text = String::from_utf8_lossy(&line).to_ascii_lowercase();
        let is_empty = text.starts_with(['\r', '\n']);
        match status {
            None if text.starts_with("http/") => {
                status = Some(text.split_whitespace().nth(1).and_then(|it| it.parse().ok()));
            }
            Some(Some(code)) if is_empty && is_interim(code) => {
                status = None;
                fields.clear();
            }
            Some(status) if is_empty => {
                let text = std::mem::replace(report, LastBytes::new(REPORT_MAX_BYTES)).text();
                let last = ResponseHead {
                    status: status.unwrap_or(0),
                    minor_version: 1,
                    fields,
                    is_cut: false,
                };
                return Ok(Some(Heads { text, last }));
            }
            // No head has come, or it has broken off.
            _ if text.starts_with("curl: (") => break,
            _ => {
                if let Some((name, _)) = text.split_once(':')
                    && FIELDS.contains(&name)
                    && fields.iter().all(|(known, _)| known != name)
                {
                    fields.push((name.to_owned(), line[name.len() + ":".len()..].to_vec()));
                }
            }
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
            let moved = heads.filter(|heads| heads.last.values("location").eq([b"/"]));
            assert_eq!(moved.map(|heads| heads.last.status), status, "{text}");
            report.write_all(rest).unwrap();
            let report = report.text();
            let found = CurlReport::read(&report);
            assert_eq!((found.error, found.status_line), (error, "\nHTTP status 000\n"), "{text}");
        }
    }
}
