//! What an agent answers to every question that changes nothing.

use super::baselines::Baseline;
use crate::common::{Client, Reply};
use serde_json::Value;

/// Keys whose values depend on the version, on the machine or on the moment. Those with a colon
/// have numbers: the newest schema that is read, and how many records there are.
pub(crate) const MASKED: [&str; 11] = [
    "DelegateCur:",
    "DelegateMax:",
    "ProtocolCur:",
    "ProtocolMax:",
    "index:",
    "journal_index",
    "last_seen",
    "time",
    "tzdata",
    "uptime_seconds",
    "version",
];

/// The elements of an answer that is a list.
#[track_caller]
pub(crate) fn entries(list: &Value) -> Vec<Value> {
    list.as_array().expect("a list").clone()
}

/// The path of a job, with its name percent-encoded.
pub(crate) fn path_of(job: &Value) -> String {
    let name = job["name"].as_str().expect("a name");
    let encode = |byte: u8| {
        if byte.is_ascii() { char::from(byte).to_string() } else { format!("%{byte:02X}") }
    };
    format!("/v1/jobs/{}", name.bytes().map(encode).collect::<String>())
}

/// What is asked of a node that is alone, beside its jobs.
pub(crate) const ALONE: [&str; 14] = [
    "/v1",
    "/v1/jobs?_end=1000",
    "/v1/jobs/every-key?pretty",
    "/v1/jobs/nothing",
    "/v1/busy",
    "/v1/members",
    "/v1/leader",
    "/v1/isleader",
    "/v1/voters",
    "/v1/pause",
    "/v1/backup",
    "/v1/schedule/next?schedule=@at%202222-02-22T22:22:22Z",
    "/health",
    "/ready",
];

/// The answers to `paths`, and all about each job, as one text: the path and the status, the
/// headers, and the body with a line for each object of a list. The values of the keys `without`
/// are left out.
#[track_caller]
pub(crate) fn answers(
    baseline: &Baseline,
    client: &Client,
    paths: &[&str],
    without: &[&str],
) -> String {
    let mut paths: Vec<String> = paths.iter().map(|&path| path.to_owned()).collect();
    for job in entries(&client.get("/v1/jobs?_end=1000").expect(200).json()) {
        let path = path_of(&job);
        assert_eq!(client.get(&path).expect(200).json(), job);
        let runs = format!("{path}/executions?state=all");
        for run in entries(&client.get(&runs).expect(200).json()) {
            let id = run["id"].as_str().expect("an id");
            let alone = client.get(&format!("{path}/executions/{id}")).expect(200).json();
            assert_eq!(alone, run);
        }
        paths.extend([format!("{path}/next"), runs]);
    }
    // 0.7.0 has ignored this misspelt parameter, which is now refused.
    let get = |path: &str| client.get(&path.replace("&http-status=410", ""));
    paths.iter().map(|path| told(baseline, path, &get(path), without)).collect()
}

/// One answer as text, in which the keys `without` have no values; see [`answers`].
pub(crate) fn told(baseline: &Baseline, path: &str, reply: &Reply, without: &[&str]) -> String {
    let mut text = format!("{path}\n{}\n", reply.status);
    // Masked texts may have other lengths, each answer has a date of its own, lists did not
    // have tags, and no answer had a rule for caches or the age of the audit log.
    let is_list = reply.header("transfer-encoding").is_some();
    let varies = |name: &str| {
        ["cache-control", "content-length", "date", "x-audit-age"].contains(&name)
            || (is_list && name == "etag")
    };
    for (name, value) in reply.headers.iter().filter(|(name, _)| !varies(name)) {
        text.push_str(&format!("{name}: {value}\n"));
    }
    let mut body = (baseline.rewrite_body)(reply.text().replace("},{", "},\n{"));
    for key in without {
        body = match key.strip_suffix(':') {
            Some(key) => masked(&body, &format!("\"{key}\":"), &[',', '}']),
            None => masked(&body, &format!("\"{key}\":\""), &['"']),
        };
    }
    format!("{text}\n{}\n\n", body.trim_end())
}

/// `text` without what stands between each `start` and the next of `ends`.
pub(crate) fn masked(text: &str, start: &str, ends: &[char]) -> String {
    let mut parts = text.split(start);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(ends).expect("a value ends");
        out.push_str(start);
        out.push_str(&part[end..]);
    }
    out
}
