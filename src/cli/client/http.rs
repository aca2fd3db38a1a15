//! Sends one request to an agent, and reads its response.

use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Cursor, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;

use bellwether_base::text::escape_control;
use bellwether_http::HTTPS_REQUIRED;
use bellwether_http_client::body::Body;
use bellwether_http_client::head::{HeadError, ResponseHead};

use super::address::{AgentUrl, without_query, without_secrets};
use super::connect::{AgentEndpoint, Connector, Link, NoLink, is_outage};
use crate::command::CommandLine;
use crate::messages::CLIENT;
use bellwether_agent::secrets;
use bellwether_config::World;

/// How much of an error response is read to find its code.
const ERROR_MAX_BYTES: u64 = 1024;

/// The variable that names the file with the user's token. An agent has its own file there.
const TOKEN_VARIABLE: &str = "BELLWETHER_TOKEN_FILE";
/// Where this file is without the variable, in the home directory.
const TOKEN_PATH: &str = ".config/bellwether/token";

/// A path that needs no token.
const PROBED_PATH: &str = "/health";

/// The exit code when the agent refuses.
pub(crate) const REFUSED: u8 = 1;
/// The exit code when no agent responds, or the cluster has no leader.
pub(crate) const NO_RESPONSE: u8 = 3;
/// The exit code when nobody knows whether a change was made.
pub(crate) const UNKNOWN: u8 = 4;

/// An agent that has accepted a connection.
pub(crate) struct Client {
    link: Link,
    /// The token to send, which the sockets of an agent do not need.
    token: Option<String>,
    /// More lines of the head of a request.
    fields: String,
}

/// What a request sends after its head.
pub(crate) enum RequestBody {
    Nothing,
    /// A body of this many bytes.
    Sized(Box<dyn Read>, u64),
    /// A body whose length is not known.
    Stream(Box<dyn Read>),
}

/// The response to a request.
pub struct ClientResponse {
    /// The status code.
    pub status: u16,
    /// How many items a list has before it is cut into pages.
    pub(crate) total: Option<u64>,
    /// The number of the runs that the request has started.
    pub(crate) group: Option<u64>,
    /// All header fields.
    pub fields: Vec<(String, String)>,
    /// The body. Its reader fails with `UnexpectedEof` if the connection ends too early.
    pub body: Box<dyn Read>,
}

impl ClientResponse {
    /// The value of the header field `name`.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        let found = self.fields.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}

/// Why there is no response.
#[derive(Debug)]
pub(crate) struct NoResponse {
    message: String,
    /// Whether the request may have changed something: it was sent, and nobody has responded.
    may_have_changed: bool,
    /// See [`is_outage`].
    pub(super) is_outage: bool,
}

impl Client {
    /// Connects to the agent of a command. `timeout` limits how long it may say nothing.
    pub(crate) fn connect(
        line: &CommandLine,
        world: &World,
        timeout: Duration,
    ) -> Result<Self, NoResponse> {
        Self::new(Connector::new(line, world).connect(None, Some(timeout)), world)
    }

    /// The client for a connection, with the token of the user if there is one.
    pub(super) fn new(link: Result<Link, NoLink>, world: &World) -> Result<Self, NoResponse> {
        let link = link.map_err(|why| NoResponse {
            is_outage: why.is_outage,
            ..NoResponse::new(why.message, false)
        })?;
        let refuse = |message| NoResponse::new(message, false);
        let token = if link.url.is_some() { token_of_user(world).map_err(refuse)? } else { None };
        Ok(Self { link, token, fields: String::new() })
    }

    /// Where the agent was found.
    pub(super) fn endpoint(&self) -> &AgentEndpoint {
        &self.link.endpoint
    }

    /// Adds header fields to the request.
    pub(crate) fn with_fields<'f>(
        mut self,
        fields: impl Iterator<Item = (&'f str, &'f str)>,
    ) -> Self {
        for (name, value) in fields {
            self.fields.push_str(&format!("{name}: {value}\r\n"));
        }
        self
    }

    /// Whether a request would send a token without TLS.
    pub(crate) fn exposes_token(&self) -> bool {
        self.token.is_some() && self.link.url.as_ref().is_some_and(|url| !url.is_https)
    }

    /// Finds out without the token whether the port expects TLS, which is an error.
    pub(crate) fn probe(self) -> Result<(), NoResponse> {
        let Link { endpoint, url, .. } = &self.link;
        let endpoint = endpoint.clone();
        let Some(url) = url.clone() else { return Ok(()) };
        let mut response =
            Self { token: None, ..self }.send("GET", PROBED_PATH, RequestBody::Nothing)?;
        // A proxy need not pass on this path, so other responses say nothing.
        if response.status == 400
            && let Some(why) = response.misdirection(&url, PROBED_PATH)
        {
            return Err(NoResponse::new(format!("{endpoint}: {why}"), false));
        }
        Ok(())
    }

    /// Sends a request and reads the head of the response. `target` is a path with an optional
    /// query.
    pub(crate) fn request(
        self,
        method: &str,
        target: &str,
        sent: RequestBody,
    ) -> Result<ClientResponse, NoResponse> {
        let endpoint = self.link.endpoint.clone();
        let url = self.link.url.clone();
        let mut response = self.send(method, target, sent)?;
        match url.and_then(|url| response.misdirection(&url, target)) {
            Some(why) => {
                let message = format!("{endpoint}: {why}");
                let is_outage = response.shows_outage();
                let may_have_changed = response.status == 502 && is_change(method);
                Err(NoResponse { is_outage, ..NoResponse::new(message, may_have_changed) })
            }
            None => Ok(response),
        }
    }

    fn send(
        self,
        method: &str,
        target: &str,
        sent: RequestBody,
    ) -> Result<ClientResponse, NoResponse> {
        let Link { mut stream, url, .. } = self.link;
        let (host, prefix) =
            url.as_ref().map_or(("localhost", ""), |url| (&url.authority, &url.prefix));
        let mut head =
            format!("{method} {prefix}{target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
        if let Some(token) = &self.token {
            head.push_str(&format!("Authorization: Bearer {token}\r\n"));
        }
        match &sent {
            RequestBody::Nothing if method == "GET" => {}
            RequestBody::Nothing => head.push_str("Content-Length: 0\r\n"),
            RequestBody::Sized(_, length) => {
                head.push_str(&format!("Content-Length: {length}\r\n"));
            }
            RequestBody::Stream(_) => head.push_str("Transfer-Encoding: chunked\r\n"),
        }
        let has_type = self.fields.to_ascii_lowercase().contains("content-type: ");
        if !matches!(sent, RequestBody::Nothing) && !has_type {
            head.push_str("Content-Type: application/json\r\n");
        }
        head.push_str(&self.fields);
        head.push_str("\r\n");
        let began = Instant::now();
        let written = stream.write_all(head.as_bytes()).and_then(|()| match sent {
            RequestBody::Nothing => Ok(()),
            RequestBody::Sized(body, length) => copy_exactly(body, length, &mut stream),
            RequestBody::Stream(body) => copy_in_chunks(body, &mut stream),
        });
        // An agent may refuse a long body before it has read it, and its response says why.
        let response = ClientResponse::read(stream, method != "HEAD")
            .map_err(|error| written.err().unwrap_or(error));
        log_request(method, target, &response, began);
        response.map_err(|error| NoResponse::of(&error, is_change(method)))
    }
}

impl RequestBody {
    /// The content of the file at `path`, or standard input for `-`.
    pub(crate) fn open(path: &str) -> io::Result<Self> {
        match path {
            "-" => Ok(Self::Stream(Box::new(io::stdin()))),
            path => Self::of_file(File::open(path)?),
        }
    }

    /// The content of `file`, whose position must be at its start.
    pub(crate) fn of_file(file: File) -> io::Result<Self> {
        match file.metadata()? {
            found if found.is_dir() => Err(ErrorKind::IsADirectory.into()),
            found if found.is_file() => Ok(Self::Sized(Box::new(file), found.len())),
            _ => Ok(Self::Stream(Box::new(file))),
        }
    }
}

impl ClientResponse {
    /// The exit code that says whether the agent did what was requested.
    pub(crate) fn exit_code(&self) -> u8 {
        match self.status {
            200..400 => 0,
            503 => NO_RESPONSE,
            504 => UNKNOWN,
            _ => REFUSED,
        }
    }

    /// Whether the agent or a proxy says that nobody serves the request at the moment.
    pub(super) fn shows_outage(&self) -> bool {
        matches!(self.status, 502..=504)
    }

    /// What is wrong with the address, if the response shows that the API has not served the
    /// request. Every response of an agent has the field `X-Whom`, which those of a proxy lack.
    fn misdirection(&mut self, url: &AgentUrl, target: &str) -> Option<String> {
        let is_json = self.field("Content-Type").is_some_and(|kind| kind.contains("json"));
        let is_agent = self.field("X-Whom").is_some() || is_json;
        Some(match (self.status, is_agent) {
            (400, true) if !url.is_https && self.has_code(HTTPS_REQUIRED) => {
                let right = format!("https://{}{}", url.authority, url.prefix);
                format!("the port uses TLS; write {}", without_secrets(&right))
            }
            (301..=303 | 307 | 308, false) => format!(
                "the server redirects to {}; give the address at which it serves the API",
                escape_control(self.field("Location").unwrap_or_default())
            ),
            (400, false) if url.is_https => {
                "the server responds with status 400; it may need --client-cert".into()
            }
            (400, false) => "the server responds with status 400; it may need https://".into(),
            // Every agent has this path.
            (404, _) if !is_agent || target == "/ready" => {
                "the server has no API of an agent there; check the path".into()
            }
            (502, false) => "the proxy gets no response from the agent".into(),
            _ => return None,
        })
    }

    /// Whether the body is an error with this code. The body can still be read afterwards.
    fn has_code(&mut self, code: &str) -> bool {
        let mut start = Vec::new();
        // Whoever reads the body gets the error again.
        let _ = self.body.by_ref().take(ERROR_MAX_BYTES).read_to_end(&mut start);
        let has_code = serde_json::from_slice::<Value>(&start).is_ok_and(|it| it["code"] == code);
        let rest = std::mem::replace(&mut self.body, Box::new(io::empty()));
        self.body = Box::new(Cursor::new(start).chain(rest));
        has_code
    }

    /// The next part of the body, as soon as it has arrived; empty at the end.
    ///
    /// # Errors
    /// A message, if the connection ends too early.
    pub(crate) fn read_some<'b>(&mut self, buffer: &'b mut [u8]) -> Result<&'b [u8], String> {
        loop {
            match self.body.read(buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(format!("the response is incomplete: {error}")),
                Ok(count) => return Ok(&buffer[..count]),
            }
        }
    }

    /// Reads the head of a response. Some responses tell the length of a body that they do not
    /// have.
    pub fn read(stream: impl Read + 'static, may_have_body: bool) -> io::Result<Self> {
        let mut reader = BufReader::new(stream);
        let head = ResponseHead::read(&mut reader, &mut Vec::new())?;
        if head.is_cut {
            return Err(HeadError::Empty.into());
        }
        let body = Box::new(Body::new(reader, head.framing(may_have_body)?));
        let total = head.items("X-Total-Count").find_map(|text| text.parse().ok());
        let group = head.items("X-Execution-Group").find_map(|text| text.parse().ok());
        let mut fields = Vec::new();
        for (name, value) in head.fields {
            fields.push((name, String::from_utf8_lossy(&value).into_owned()));
        }
        Ok(Self { status: head.status, total, group, fields, body })
    }
}

/// Logs a request that `began` then. Its query, header fields and body may hold secrets.
fn log_request(method: &str, target: &str, response: &io::Result<ClientResponse>, began: Instant) {
    let result = match response {
        Ok(response) => response.status.to_string(),
        Err(error) => format!("no response ({})", escape_control(&error.to_string())),
    };
    let mut path = escape_control(without_query(target));
    // The status of a dry run is that of the real change.
    if target.split(['?', '&']).skip(1).any(|parameter| parameter == "dry-run") {
        path += "?dry-run";
    }
    let elapsed_ms = began.elapsed().as_millis();
    log::debug!(target: CLIENT, "{method} {path}: {result} after {elapsed_ms} ms");
}

/// The token of the user; `None` if there is none. It comes from a file, because all users of a
/// host can read the arguments of a program.
///
/// # Errors
/// When the file cannot be read, when other users can read it, or when it contains something else.
fn token_of_user(world: &World) -> Result<Option<String>, String> {
    if let Some(path) = world.variable(TOKEN_VARIABLE).filter(|path| !path.is_empty()) {
        let text = secrets::read_private(Path::new(&path), secrets::Reader::Myself)?;
        // Where an agent has its settings in variables, this is the file of the agent.
        if !is_list(&text) {
            return read_token(&text, Path::new(&path)).map(Some);
        }
    }
    let Some(home) = world.variable("HOME").filter(|home| !home.is_empty()) else {
        return Ok(None);
    };
    let path = PathBuf::from(home).join(TOKEN_PATH);
    match path.symlink_metadata() {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        _ => read_token(&secrets::read_private(&path, secrets::Reader::Myself)?, &path).map(Some),
    }
}

/// Whether `text` lists the tokens that an agent accepts, which may be none.
fn is_list(text: &str) -> bool {
    let is_entry = |words: &[&str]| matches!(words, [_, _, hash, ..] if !hash.starts_with("bw_"));
    !text.trim().is_empty() && token_lines(text).all(|(_, words)| is_entry(&words))
}

fn read_token(text: &str, path: &Path) -> Result<String, String> {
    let lines: Vec<_> = token_lines(text).collect();
    let why = match &lines[..] {
        [] => "it has none".to_owned(),
        [(line, words)] => match words[..] {
            [token] if token.bytes().all(|byte| byte.is_ascii_graphic()) => return Ok(token.into()),
            [_] => format!("line {line} has a character that no token has"),
            _ => format!("line {line} has several words"),
        },
        [(first, _), (second, _), ..] => format!("lines {first} and {second} both have text"),
    };
    Err(format!(
        "{}: must contain only a token, as bellwether keygen token prints it, but {why}",
        escape_control(&path.to_string_lossy())
    ))
}

/// The number and the words of each line that has some. Comments do not count, nor what precedes a
/// token in a header.
fn token_lines(text: &str) -> impl Iterator<Item = (usize, Vec<&str>)> {
    let lines = text.lines().map(|line| {
        let words: Vec<_> = line.split_whitespace().take_while(|it| !it.starts_with('#')).collect();
        match words[..] {
            [scheme, token] | ["Authorization:", scheme, token]
                if scheme.eq_ignore_ascii_case("bearer") =>
            {
                vec![token]
            }
            _ => words,
        }
    });
    (1..).zip(lines).filter(|(_, words)| !words.is_empty())
}

fn copy_exactly(body: impl Read, length: u64, to: &mut impl Write) -> io::Result<()> {
    match io::copy(&mut body.take(length), to)? {
        copied if copied == length => Ok(()),
        _ => Err(wrong("the file became shorter while it was sent")),
    }
}

fn copy_in_chunks(mut body: impl Read, to: &mut impl Write) -> io::Result<()> {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let count = match body.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            other => other?,
        };
        write!(to, "{count:x}\r\n")?;
        to.write_all(&buffer[..count])?;
        to.write_all(b"\r\n")?;
        if count == 0 {
            return Ok(());
        }
    }
}

fn is_change(method: &str) -> bool {
    !matches!(method, "GET" | "HEAD" | "OPTIONS")
}

fn wrong(what: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

impl NoResponse {
    /// The exit code, which tells whether a change may have been made.
    pub(crate) fn exit_code(&self) -> u8 {
        if self.may_have_changed { UNKNOWN } else { NO_RESPONSE }
    }

    fn of(error: &io::Error, may_have_changed: bool) -> Self {
        let message = match error.kind() {
            ErrorKind::WouldBlock => "timed out waiting for the agent".into(),
            _ => format!("the agent does not respond: {error}"),
        };
        Self { is_outage: is_outage(error), ..Self::new(message, may_have_changed) }
    }

    fn new(message: String, may_have_changed: bool) -> Self {
        let unknown = "; it is unknown whether the change was made";
        let message = if may_have_changed { message + unknown } else { message };
        Self { message, may_have_changed, is_outage: false }
    }
}

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, create_dir_all, set_permissions, write};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// The body of a response that a server sends as `text`.
    fn body(text: &str) -> io::Result<(u16, String)> {
        let mut response = ClientResponse::read(Cursor::new(text.to_owned()), true)?;
        let mut body = String::new();
        response.body.read_to_string(&mut body).map(|_| (response.status, body))
    }

    #[test]
    fn a_response_is_read_to_its_end_and_a_shortened_one_is_noticed() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        for (text, expected) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokmore", Some((200, "ok"))),
            ("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n", Some((404, ""))),
            ("HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", Some((304, ""))),
            ("HTTP/1.0 200 OK\r\n\r\nto the end", Some((200, "to the end"))),
            ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok", None),
            (&format!("{chunked}2\r\nok\r\n3;x=y\r\n...\r\n0\r\n\r\n"), Some((200, "ok..."))),
            (&format!("{chunked}2\r\nok\r\n"), None),
            (&format!("{chunked}5\r\nok"), None),
            (&format!("{chunked}x\r\nok\r\n"), None),
            ("SSH-2.0-OpenSSH_9.2\r\n\r\n", None),
            ("HTTP/1.1 200 OK\r\n", None),
            ("", None),
        ] {
            let found = body(text).ok();
            let found = found.as_ref().map(|(status, body)| (*status, body.as_str()));
            assert_eq!(found, expected, "{text}");
        }
        let max = bellwether_http_client::head::HEADS_MAX_BYTES;
        for (long, why) in [
            (format!("HTTP/1.1 200 OK\r\nX: {}\r\n\r\n", "x".repeat(max)), "has over"),
            ("HTTP/1.1 100\n\n".repeat(max), "has over"),
            (format!("{chunked}1;{}", "x".repeat(5_000)), "too much text"),
            (format!("{chunked}0\r\n{}", "A: b\r\n".repeat(max)), "too much text"),
        ] {
            let error = body(&long).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn a_body_of_unknown_length_is_sent_in_chunks() {
        let mut sent = Vec::new();
        copy_in_chunks(&b"hello"[..], &mut sent).unwrap();
        assert_eq!(sent, b"5\r\nhello\r\n0\r\n\r\n");
        assert!(copy_exactly(&b"hello"[..], 6, &mut sent).is_err());
    }

    #[test]
    fn the_token_comes_from_a_private_file_that_the_variable_or_the_home_directory_has() {
        let home = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str, mode: u32| {
            let path = home.path().join(name);
            create_dir_all(path.parent().unwrap()).unwrap();
            write(&path, text).unwrap();
            set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let home_dir = home.path().to_str().unwrap();
        let token = |file: &str| {
            let variables = [("HOME", home_dir), (TOKEN_VARIABLE, file)];
            let variables = variables.map(|(name, value)| (name.into(), value.into())).into();
            token_of_user(&World { variables, ..World::real() })
        };
        let found = |token: &str| Ok(Some(token.to_owned()));
        assert_eq!(token(""), Ok(None));
        let of_agent = put("list", "# of an agent\nann read 00\n", 0o600);
        assert_eq!(token(&of_agent), Ok(None));
        put(TOKEN_PATH, "bw_1\n", 0o600);
        assert_eq!(token(""), found("bw_1"));
        assert_eq!(token(&of_agent), found("bw_1"));
        assert_eq!(token(&put("mine", "bw_2", 0o400)), found("bw_2"));
        assert_eq!(token(&put("list", "# none yet\n", 0o600)), found("bw_1"));
        for text in [
            "\u{feff}bw_2\r\n",
            "# for the CI\n\nbw_2 # of ann\n",
            "Bearer bw_2",
            "Authorization: bearer bw_2\n",
        ] {
            assert_eq!(token(&put("written", text, 0o600)), found("bw_2"), "{text}");
        }
        for (text, mode, why) in [
            ("TOKEN = bw_3", 0o600, "but line 1 has several words"),
            ("bw_3\n\nann read 00\n", 0o600, "but lines 1 and 3 both have text"),
            ("bw_3", 0o644, "to fix it: chmod 600"),
            ("bw_3", 0o640, "to fix it: chmod 600"),
            ("", 0o600, "must contain only a token"),
            ("b\u{e4}", 0o600, "must contain only a token"),
        ] {
            let refused = token(&put("wrong", text, mode)).unwrap_err();
            assert!(refused.contains(why) && !refused.contains("bw_3"), "{refused}");
        }
        assert!(token("/nowhere").unwrap_err().starts_with("/nowhere: cannot be read"));
        put(TOKEN_PATH, "bw_1\n", 0o604);
        assert!(token("").unwrap_err().contains("chmod 600"));
    }
}
