//! Sends a hop over an open connection, and prints its response.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::net::SocketAddr;

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use bellwether_tls::Stream;

use super::connect::Prepared;
use super::failure::{Code, RequestFailure, text_of};
use super::hop::{Hop, HopEnd, RunOutput};
use crate::body::Body;
use crate::head::{Framing, HeadError, ResponseHead};

const BUFFER_BYTES: usize = 16 << 10;
const GZIP_START: [u8; 2] = [0x1f, 0x8b];
/// Most encodings of one body, as in curl.
const ENCODINGS_MAX: usize = 5;

/// What is known about a hop so far.
#[derive(Default)]
struct HopProgress {
    address: Option<SocketAddr>,
    head: Option<ResponseHead>,
    framing: Option<Framing>,
    body_bytes: u64,
    redirect: Option<(u16, String)>,
    /// Whether the connection can carry another request.
    is_reusable: bool,
}

enum Stop {
    Failed(RequestFailure),
    /// Nobody reads the output.
    Unread(io::Error),
}

pub(super) fn exchange(
    hop: &Hop<'_>,
    Prepared { mut connection, message }: Prepared,
    output: &mut RunOutput<'_>,
) -> io::Result<HopEnd> {
    let address = connection.transport.socket.peer_addr().ok();
    let mut progress = HopProgress { address, ..HopProgress::default() };
    let end = match progress.exchange(hop, &mut connection.stream, &message, output) {
        Ok(()) => HopEnd::default(),
        Err(Stop::Failed(failure)) => failure.into(),
        Err(Stop::Unread(error)) => return Err(error),
    };
    if progress.is_reusable
        && let Some(pool) = hop.context.pool
    {
        hop.context.canceller.release_socket();
        pool.put(connection);
    }
    let status_line = progress.status_line(hop);
    Ok(HopEnd { status_line, redirect: progress.redirect, head: progress.head, ..end })
}

/// The end of a hop that has got no connection.
pub(super) fn unsent(hop: &Hop<'_>, failure: RequestFailure) -> HopEnd {
    let status_line = HopProgress::default().status_line(hop);
    HopEnd { status_line, is_unsent: true, ..failure.into() }
}

impl HopProgress {
    fn exchange(
        &mut self,
        hop: &Hop<'_>,
        stream: &mut dyn Stream,
        message: &str,
        output: &mut RunOutput<'_>,
    ) -> Result<(), Stop> {
        // A server may respond and close before it has read the body.
        let sent = stream.write_all(message.as_bytes());
        let mut reader = BufReader::with_capacity(BUFFER_BYTES, Closable(stream));
        let mut heads = Vec::new();
        let head = ResponseHead::read(&mut reader, &mut heads);
        if hop.request.has("head") {
            output.print_body(&heads).map_err(Stop::Unread)?;
        }
        let head = match (head, &sent) {
            (Ok(head), _) => self.head.insert(head),
            (Err(HeadError::Empty), Err(error)) => {
                return Err(failed(Code::NotSent, format!("Send failure: {}", text_of(error))));
            }
            (Err(error), _) => return Err(self.head_failure(hop, error)),
        };
        if !head.is_cut
            && let Some(location) = hop.followed_location(head)
        {
            self.redirect = Some((head.status, location));
            return Ok(());
        }
        let mut encodings = Vec::new();
        if hop.request.has("compressed") {
            encodings.extend(head.items("Content-Encoding"));
        }
        let stays_open = sent.is_ok() && keeps_connection(head);
        let framing = head.framing(!hop.request.has("head"));
        let framing = framing.map_err(|error| self.head_failure(hop, error))?;
        self.framing = Some(framing);
        let mut body = FusedBody { inner: Body::new(&mut reader, framing), error: None };
        let printed = print_body(&mut body, &encodings, hop, output);
        self.body_bytes = body.inner.received;
        if let Some(error) = body.error {
            return Err(self.read_failure(hop, &error));
        }
        printed?;
        self.is_reusable =
            stays_open && framing != Framing::UntilClose && reader.buffer().is_empty();
        Ok(())
    }

    fn head_failure(&self, hop: &Hop<'_>, error: HeadError) -> Stop {
        match error {
            HeadError::Io(error) => self.read_failure(hop, &error),
            HeadError::Empty => failed(Code::EmptyResponse, "Empty reply from server"),
            HeadError::NotHttp => failed(Code::NotHttp, "Received HTTP/0.9 when not allowed"),
            HeadError::TooLong => failed(Code::NotReceived, error.to_string()),
            HeadError::Malformed | HeadError::InvalidLength => {
                failed(Code::BadResponse, error.to_string())
            }
        }
    }

    fn read_failure(&self, hop: &Hop<'_>, error: &io::Error) -> Stop {
        let received = self.body_bytes;
        match (error.kind(), self.framing) {
            (ErrorKind::TimedOut, Some(Framing::Length(length))) => {
                let length = hop.mask.masked(&length.to_string());
                timed_out(hop, &format!(" with {received} out of {length} bytes received"))
            }
            (ErrorKind::TimedOut, _) => timed_out(hop, &format!(" with {received} bytes received")),
            (ErrorKind::UnexpectedEof, Some(Framing::Length(length))) => {
                let left = hop.mask.masked(&(length - received).to_string());
                failed(
                    Code::CutBody,
                    format!("transfer closed with {left} bytes remaining to read"),
                )
            }
            (ErrorKind::UnexpectedEof, _) => {
                failed(Code::CutBody, "transfer closed with outstanding read data remaining")
            }
            _ => failed(Code::NotReceived, format!("Recv failure: {}", text_of(error))),
        }
    }

    /// Fills in the variables of the option `write-out`.
    fn status_line(&self, hop: &Hop<'_>) -> String {
        let status = self.head.as_ref().map_or(hop.last_status, |head| head.status);
        let version = match &self.head {
            Some(ResponseHead { minor_version: 0, .. }) => "1",
            Some(_) => "1.1",
            None => "0",
        };
        let mut line = hop.request.get("write-out").unwrap_or_default().to_owned();
        for (variable, value) in [
            ("%{http_code}", format!("{status:03}")),
            ("%{http_version}", version.to_owned()),
            ("%{num_redirects}", hop.request.redirects().to_string()),
            ("%{remote_ip}", self.address.map(|it| it.ip().to_string()).unwrap_or_default()),
            ("%{remote_port}", self.address.map_or(0, |it| it.port()).to_string()),
            ("%{size_download}", self.body_bytes.to_string()),
            ("%{time_total}", format!("{:.6}", hop.context.started.elapsed().as_secs_f64())),
        ] {
            line = line.replace(variable, &value);
        }
        line
    }
}

/// Whether the server expects another request. After an error, it may not have read all of this
/// one, and would take the rest for the beginning of the next.
fn keeps_connection(head: &ResponseHead) -> bool {
    (200..300).contains(&head.status)
        && head.minor_version == 1
        && !head.items("Connection").any(|option| option == "close")
}

/// Prints `body` without its `encodings`, which are in the order in which they were applied.
fn print_body(
    body: &mut dyn Read,
    encodings: &[String],
    hop: &Hop<'_>,
    output: &mut RunOutput<'_>,
) -> Result<(), Stop> {
    let mut first = [0];
    // An empty body is in no encoding.
    if body.read_exact(&mut first).is_err() {
        return Ok(());
    }
    let mut decoded = decoder(Box::new(first.chain(&mut *body)), encodings, hop)?;
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut has_printed = false;
    loop {
        match decoded.read(&mut buffer) {
            Ok(0) => break,
            Ok(length) => output.print_body(&buffer[..length]).map_err(Stop::Unread)?,
            // As for curl, only HTTP says whether a body is complete.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof && has_printed => break,
            Err(error) => return Err(unpack_failure(hop, &error)),
        }
        has_printed = true;
    }
    drop(decoded);
    // A `FusedBody` keeps its own error.
    let _ = io::copy(body, &mut io::sink());
    Ok(())
}

fn decoder<'a>(
    mut body: Box<dyn Read + 'a>,
    encodings: &[String],
    hop: &'a Hop<'_>,
) -> Result<Box<dyn Read + 'a>, Stop> {
    // The leader knows these words, and lets such a run succeed.
    let unknown = || failed(Code::BadEncoding, "Unrecognized content encoding type");
    if encodings.len() > ENCODINGS_MAX {
        return Err(unknown());
    }
    for encoding in encodings.iter().rev() {
        body = match encoding.as_str() {
            "" | "identity" | "none" => body,
            "gzip" | "x-gzip" | "deflate" => {
                let inner =
                    unpacked(body, encoding).map_err(|error| unpack_failure(hop, &error))?;
                Box::new(Interruptible { inner, hop })
            }
            _ => return Err(unknown()),
        };
    }
    Ok(body)
}

/// Servers confuse the three formats, so the first bytes decide.
fn unpacked<'a>(mut body: Box<dyn Read + 'a>, encoding: &str) -> io::Result<Box<dyn Read + 'a>> {
    let mut start = [0; 2];
    body.read_exact(&mut start)?;
    let body = io::Cursor::new(start).chain(body);
    // RFC 1950, section 2.2.
    let is_zlib = start[0] & 0x8f == 8 && u16::from_be_bytes(start).is_multiple_of(31);
    Ok(if is_zlib {
        Box::new(ZlibDecoder::new(body))
    } else if encoding == "deflate" && start != GZIP_START {
        Box::new(DeflateDecoder::new(body))
    } else {
        Box::new(MultiGzDecoder::new(body))
    })
}

/// A decoder that stops with its hop. Nested ones can work for hours on a few bytes, and return
/// nothing meanwhile.
struct Interruptible<'a> {
    inner: Box<dyn Read + 'a>,
    hop: &'a Hop<'a>,
}

impl Read for Interruptible<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.hop.context.canceller.check()?;
        self.hop.deadline().left()?;
        self.inner.read(buffer)
    }
}

/// A body that ends at its first error, and keeps that apart from those of a decoder.
struct FusedBody<R> {
    inner: Body<R>,
    error: Option<io::Error>,
}

impl<R: BufRead> Read for FusedBody<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.error.is_none() {
            match self.inner.read(buffer) {
                Ok(count) => return Ok(count),
                Err(error) => self.error = Some(error),
            }
        }
        Ok(0)
    }
}

/// A connection that may end without the last record of TLS, which many servers leave out.
struct Closable<'a>(&'a mut dyn Stream);

impl Read for Closable<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(0),
            result => result,
        }
    }
}

fn failed(code: Code, message: impl Into<String>) -> Stop {
    Stop::Failed(RequestFailure::new(code, message))
}

fn unpack_failure(hop: &Hop<'_>, error: &io::Error) -> Stop {
    if error.kind() == ErrorKind::TimedOut {
        return timed_out(hop, "");
    }
    failed(Code::BadEncoding, format!("cannot unpack the body: {error}"))
}

fn timed_out(hop: &Hop<'_>, detail: &str) -> Stop {
    let elapsed_ms = hop.elapsed_ms();
    failed(Code::TimedOut, format!("Operation timed out after {elapsed_ms} milliseconds{detail}"))
}
