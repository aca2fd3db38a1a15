//! What both clients get for one hop of a request, and what they return.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use bellwether_base::mask::OutputMask;
use bellwether_job::fields::request::HttpRequest;
use bellwether_job::fields::response::EmptyingRedirect;

use super::cancel::Canceller;
use super::failure::RequestFailure;
use super::pool::Pool;
use super::roots::RootFiles;
use super::url;
use crate::Environment;
use crate::head::ResponseHead;
use crate::tcp::Deadline;
use crate::trust::TrustStore;

/// What a request gets from the process in which it is sent.
#[derive(Clone, Copy)]
pub(super) struct RequestContext<'a> {
    pub(super) environment: &'a Environment,
    /// When the first hop began.
    pub(super) started: Instant,
    /// Applies to a request without `max-time`.
    pub(super) time_limit: Option<Duration>,
    pub(super) canceller: &'a Canceller,
    /// `None` if the hop needs a connection of its own.
    pub(super) pool: Option<&'a Pool>,
    /// `None` in a process for one request, which keeps no roots while it waits.
    pub(super) roots: Option<&'a RootFiles>,
}

pub(super) struct Hop<'a> {
    pub(super) request: &'a HttpRequest,
    pub(super) context: RequestContext<'a>,
    /// For what an error quotes from a server or the environment.
    pub(super) mask: &'a OutputMask,
    /// The status to report if there is no response.
    pub(super) last_status: u16,
}

impl Hop<'_> {
    pub(super) fn url(&self) -> &str {
        self.request.get("url").unwrap_or_default()
    }

    /// Without one, the launcher ends the process at the `timeout` of the job.
    pub(super) fn deadline(&self) -> Deadline {
        let seconds = self.request.get("max-time").and_then(|text| text.parse().ok());
        let limit = seconds.map(Duration::from_secs).or(self.context.time_limit);
        Deadline(limit.and_then(|limit| self.context.started.checked_add(limit)))
    }

    /// When to give up without a connection.
    pub(super) fn connect_deadline(&self) -> Deadline {
        let limit =
            self.request.connect_limit().and_then(|it| self.context.started.checked_add(it));
        Deadline([limit, self.deadline().0].into_iter().flatten().min())
    }

    /// The CAs that either client trusts.
    pub(super) fn trust_store(&self) -> TrustStore {
        let environment = self.context.environment;
        let bundle = environment.variable("CURL_CA_BUNDLE").filter(|path| !path.is_empty());
        match self.request.get("cacert").map(str::to_owned).or(bundle) {
            Some(file) => TrustStore { named_file: Some(file), directories: String::new() },
            None => TrustStore::of_system(environment),
        }
    }

    /// The absolute URL to which the response with this `head` redirects, if that is followed.
    pub(super) fn followed_location(&self, head: &ResponseHead) -> Option<String> {
        let location = head.values("location").find(|value| !value.is_empty())?;
        let location = url::resolve(self.url(), location);
        if self.request.follows(head.status, &location) { Some(location) } else { None }
    }

    pub(super) fn elapsed_ms(&self) -> u128 {
        self.context.started.elapsed().as_millis()
    }
}

#[derive(Default)]
pub(super) struct HopEnd {
    /// The exit code.
    pub(super) code: i32,
    /// The lines that explain it.
    pub(super) error: String,
    /// The status and the absolute URL of a redirect that is to be followed.
    pub(super) redirect: Option<(u16, String)>,
    /// The final head of the response.
    pub(super) head: Option<ResponseHead>,
    /// The option `write-out` with its values.
    pub(super) status_line: String,
    /// Whether there has never been a connection for it.
    pub(super) is_unsent: bool,
}

impl From<RequestFailure> for HopEnd {
    fn from(failure: RequestFailure) -> Self {
        Self { code: failure.code as i32, error: failure.to_string(), ..Self::default() }
    }
}

/// The output of the run.
pub(super) struct RunOutput<'a> {
    pub(super) out: &'a mut dyn Write,
    /// Applies only to the body, so that no credential can hide the status.
    pub(super) mask: OutputMask,
    /// The part of the body in which `expectBody` is searched.
    pub(super) body: LastBytes,
    /// The end of all that was printed.
    pub(super) end: LastBytes,
    /// The redirect that must be named after the body.
    pub(super) redirect: Option<EmptyingRedirect>,
    /// Or else the masked URL of a redirect that was not followed.
    pub(super) location: Option<String>,
}

impl RunOutput<'_> {
    pub(super) fn print(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.end.write_all(bytes)?;
        self.out.write_all(bytes)?;
        self.out.flush()
    }

    pub(super) fn print_body(&mut self, bytes: &[u8]) -> io::Result<()> {
        let masked = self.mask.push(bytes);
        self.print(&masked)?;
        self.body.write_all(bytes)
    }

    /// Prints what the mask has held back.
    pub(super) fn end_body(&mut self) -> io::Result<()> {
        let rest = self.mask.finish();
        self.print(&rest)
    }
}

/// The end of what was written.
pub(super) struct LastBytes {
    bytes: VecDeque<u8>,
    max: usize,
}

impl LastBytes {
    pub(super) fn new(max: usize) -> Self {
        Self { bytes: VecDeque::new(), max }
    }

    pub(super) fn text(&mut self) -> String {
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
}
