//! Runs the process of a request without an agent, with either client.

use std::io::Write;
use std::process::{Command, Stdio};

use bellwether::job::Spec;
use bellwether::job::fields::http;
use regex_lite::Regex;

use crate::common::program;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HttpClient {
    /// On a host without curl.
    BuiltIn,
    /// As with `http-client = curl`.
    Curl,
    /// The built-in one, which may hand over to curl.
    Either,
}

pub(crate) const BOTH: [HttpClient; 2] = [HttpClient::BuiltIn, HttpClient::Curl];

/// The input for a job with this `url` and these further keys in its `executor_config`.
pub(crate) fn job(url: &str, keys: &[(&str, &str)]) -> String {
    let mut spec = Spec::default();
    for (key, value) in keys.iter().chain(&[("url", url)]) {
        spec.executor_config.insert((*key).into(), (*value).into());
    }
    http::options(&spec).expect("the job is valid")
}

/// The input for a webhook.
pub(crate) fn webhook(url: &str) -> String {
    job(url, &[("method", "POST"), ("body", "{}")])
        + "post301\npost302\ndump-header = \"-\"\n\
           write-out = \"\\nHTTP status %{http_code} %{num_redirects} %{url_effective}\\n\"\n"
}

/// `input` with a time limit that a test can wait for.
pub(crate) fn impatient(input: &str) -> String {
    input.replace("max-time = \"30\"", "max-time = \"3\"")
}

impl HttpClient {
    /// The exit code, and the output without the wording of an error, which each curl changes.
    pub(crate) fn send(self, input: &str, env: &[(&str, &str)]) -> (i32, String) {
        self.send_through(Command::new(program()), input, env)
    }

    /// The same with a command that ends in the program.
    pub(crate) fn send_through(
        self,
        mut command: Command,
        input: &str,
        env: &[(&str, &str)],
    ) -> (i32, String) {
        command.arg("job-request").env_clear().envs(env.iter().copied());
        let path = std::env::var("PATH").expect("it is set");
        match self {
            Self::BuiltIn => command.env("PATH", "/none"),
            Self::Curl => command.env("PATH", path).env("BELLWETHER_HTTP_CLIENT", "curl"),
            Self::Either => command.env("PATH", path),
        };
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
        let output = child.wait_with_output().expect("it ends");
        let error = Regex::new(r"(?s)(curl: \(\d+\)) .+?\n(\nHTTP status|$)").expect("it is valid");
        let text = error.replace(&String::from_utf8_lossy(&output.stdout), "$1$2").into_owned();
        (output.status.code().expect("it exits"), text)
    }
}
