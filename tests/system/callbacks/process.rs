//! Sends a request without an agent: with either client, in its own process or in a caller.

use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command, Stdio};

use bellwether::codec::Codec;
use bellwether::ident::{Index, NodeId, RunId};
use bellwether::job::Spec;
use bellwether::job::fields::http;
use bellwether::launcher::protocol::caller::{CallEnd, CallOrder, CallerReply, CallerRequest};
use bellwether::sys::unix_socket::packet_pair;
use regex_lite::Regex;

use crate::common::{DEADLINE, Pid, isolated, program};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HttpClient {
    /// On a host without curl.
    BuiltIn,
    /// As with `http-client = curl`.
    Curl,
    /// The built-in one, which may hand over to curl.
    Either,
}

/// Where a client runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Sender {
    Process(HttpClient),
    Caller(HttpClient),
}

pub(crate) const SENDERS: [Sender; 4] = [
    Sender::Process(HttpClient::BuiltIn),
    Sender::Caller(HttpClient::BuiltIn),
    Sender::Process(HttpClient::Curl),
    Sender::Caller(HttpClient::Curl),
];
/// Those that hand a hop over to curl.
pub(crate) const WITH_FALLBACK: [Sender; 2] =
    [Sender::Process(HttpClient::Either), Sender::Caller(HttpClient::Either)];

/// The input for a job with this `url` and these further keys in its `executor_config`.
pub(crate) fn job(url: &str, keys: &[(&str, &str)]) -> String {
    let mut spec = Spec::default();
    for (key, value) in keys.iter().chain(&[("url", url)]) {
        spec.executor_config.insert((*key).into(), (*value).into());
    }
    http::options(&spec).expect("the job is valid")
}

/// `input` with a time limit that a test can wait for.
pub(crate) fn impatient(input: &str) -> String {
    input.replace("max-time = \"30\"", "max-time = \"3\"")
}

impl HttpClient {
    /// Sends the request in a process of its own.
    pub(crate) fn send(self, input: &str, env: &[(&str, &str)]) -> (i32, String) {
        Sender::Process(self).send(input, env)
    }
}

impl Sender {
    pub(crate) fn client(self) -> HttpClient {
        let (Self::Process(client) | Self::Caller(client)) = self;
        client
    }

    /// The exit code, and the output without the wording of an error, which each curl changes.
    pub(crate) fn send(self, input: &str, env: &[(&str, &str)]) -> (i32, String) {
        self.send_through(isolated(program()), input, env)
    }

    /// The same with a command that ends in the program.
    pub(crate) fn send_through(
        self,
        mut command: Command,
        input: &str,
        env: &[(&str, &str)],
    ) -> (i32, String) {
        command.envs(env.iter().copied());
        let path = std::env::var("PATH").expect("it is set");
        match self.client() {
            HttpClient::BuiltIn => command.env("PATH", "/none"),
            HttpClient::Curl => command.env("PATH", path).env("BELLWETHER_HTTP_CLIENT", "curl"),
            HttpClient::Either => command.env("PATH", path),
        };
        let (code, output) = match self {
            Self::Process(_) => send_in_process(command, input),
            Self::Caller(_) => Caller::through(command).send(input, "close"),
        };
        let error = Regex::new(r"(?s)(curl: \(\d+\)) .+?\n(\nHTTP status|$)").expect("it is valid");
        (code, error.replace(&output, "$1$2").into_owned())
    }
}

fn send_in_process(mut command: Command, input: &str) -> (i32, String) {
    command.arg("job-request").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    let output = child.wait_with_output().expect("it ends");
    (output.status.code().expect("it exits"), String::from_utf8_lossy(&output.stdout).into())
}

/// A caller whose launcher is this test. It makes one call at a time.
pub(crate) struct Caller {
    child: Child,
    socket: UnixDatagram,
    run: RunId,
}

impl Caller {
    /// On a host without curl.
    pub(crate) fn start() -> Self {
        let mut command = isolated(program());
        command.env("PATH", "/none");
        Self::through(command)
    }

    fn through(mut command: Command) -> Self {
        let [socket, input] = packet_pair().expect("two sockets");
        socket.set_read_timeout(Some(2 * DEADLINE)).expect("it is ours");
        let child = command.arg("job-caller").stdin(OwnedFd::from(input)).spawn();
        let run = RunId { group: Index(0), node: NodeId::new(1).expect("an ID"), attempt: 1 };
        let caller = Self { child: child.expect("it starts"), socket, run };
        assert_eq!(caller.receive(), CallerReply::Ready);
        caller
    }

    pub(crate) fn pid(&self) -> Pid {
        self.child.id() as Pid
    }

    /// The exit code and the output. `connection` is `close` or `keep-alive`.
    pub(crate) fn send(&mut self, input: &str, connection: &str) -> (i32, String) {
        self.begin(input, connection);
        let (end, output) = self.wait();
        (end.code.expect("it was not cancelled").into(), output)
    }

    pub(crate) fn begin(&mut self, input: &str, connection: &str) {
        self.run.group.0 += 1;
        let variables = vec![format!("BELLWETHER_CALL={connection}").into()];
        let call = CallOrder { run: self.run, input: input.into(), variables, timeout_ms: 0 };
        self.socket.send(&CallerRequest::Start(call).to_bytes()).expect("it reads");
    }

    /// Returns when the caller has confirmed the cancellation.
    pub(crate) fn cancel(&self) {
        self.socket.send(&CallerRequest::Cancel(self.run).to_bytes()).expect("it reads");
        assert_eq!(self.wait().0.code, None);
    }

    /// The end of the last call, and its output.
    pub(crate) fn wait(&self) -> (CallEnd, String) {
        let mut output = Vec::new();
        loop {
            match self.receive() {
                CallerReply::Output(run, bytes) if run == self.run => output.extend(bytes),
                CallerReply::Ended(run, end) if run == self.run => {
                    return (end, String::from_utf8_lossy(&output).into());
                }
                other => panic!("{other:?}"),
            }
        }
    }

    fn receive(&self) -> CallerReply {
        let mut buffer = vec![0; 64 << 10];
        let length = self.socket.recv(&mut buffer).expect("a message");
        CallerReply::from_bytes(&buffer[..length]).expect("a reply")
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
