//! Compares text with what was recorded. JSON objects may have new keys; all else is the same.

use super::baselines::Baseline;
use bellwether::rng::stable_hash;
use std::fs;
use std::path::Path;

/// Objects whose keys come from the user, so that none of them can be new.
const MAPS: [&str; 5] =
    ["\"env\":", "\"executor_config\":", "\"metadata\":", "\"processors\":", "\"tags\":"];

/// The warning in the responses that were recorded on a host without a mail server.
const NO_SENDMAIL: &str = concat!(
    r#""notify: nothing reaches \"ann@example.org\", because golden has no \"sendmail\"; "#,
    r#"install a mail server, or set mail-host","#
);

/// A recorded warning, and its words now that such a job is refused.
const NO_SHELL: [&str; 2] = [
    r#"so that \"&&\" is an argument of the program; set \"shell\": true if a shell is meant"#,
    "so only its first program runs, with the other commands as arguments; add shell = bash, or \
     write them in quotes on one line if that is meant",
];

/// Compares `got` with the recorded text of that name.
///
/// # Panics
/// At the first line that differs. All of `got` is then in a file, which the message names.
#[track_caller]
pub(crate) fn check(baseline: &Baseline, name: &str, got: &str) {
    let mut wanted = fs::read_to_string(baseline.path(name)).unwrap_or_default();
    let is_released = std::env::var_os("GOLDEN_PROGRAM").is_some();
    if !is_released {
        wanted = wanted.replace(NO_SHELL[0], NO_SHELL[1]);
    }
    wanted = wanted.replace("x-ignored-parameters: http-status\n", "");
    if Path::new("/usr/sbin/sendmail").exists() {
        wanted = wanted.replace(NO_SENDMAIL, "");
    }
    let comparable = |text: &str| {
        let text = without_digest(text);
        match name.rsplit_once('.') {
            Some((_, "outcomes")) => without_prose(&text),
            Some((_, "ends")) => without_numbers_of_misses(&text),
            _ => text,
        }
    };
    let got = &*comparable(got);
    let wanted = &*comparable(&wanted);
    if got == wanted {
        return;
    }
    let name = format!("{}-{name}", baseline.commit).replace('/', "-");
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(&name);
    fs::write(&file, got).expect("what was got can be kept");
    let mut old = wanted.lines();
    let mut new = got.lines();
    for number in 1.. {
        let old = old.next();
        let new = new.next();
        assert!(
            old == new && old.is_some(),
            "{name}, line {number}:\nrecorded {old:?}\n     got {new:?}\nall of it is in {}",
            file.display()
        );
    }
}

/// The ID of a miss is the number of its record. After a restart, the leader may write that before
/// or after the launcher has told which runs are lost.
fn without_numbers_of_misses(ends: &str) -> String {
    const AFTER_A_RESTART: [&str; 2] = ["the start deadline passed", "could be reached in time"];
    let mut text = String::new();
    for line in ends.split_inclusive('\n') {
        match line.split_once("-skip") {
            Some((start, rest)) if AFTER_A_RESTART.iter().any(|reason| rest.contains(reason)) => {
                text += start.trim_end_matches(|it: char| it.is_ascii_digit());
                text += rest;
            }
            _ => text += line,
        }
    }
    text
}

/// Like [`check`], for responses. A body may have keys that the recorded body has nowhere.
#[track_caller]
pub(crate) fn check_answers(baseline: &Baseline, name: &str, got: &str) {
    let wanted = fs::read_to_string(baseline.path(name)).unwrap_or_default();
    let mut recorded = wanted.split("\n\n");
    let mut parts: Vec<String> = Vec::new();
    for part in got.split("\n\n") {
        let known = match recorded.next() {
            Some(recorded) if recorded.starts_with(['{', '[']) => without_new_keys(part, recorded),
            _ => part.to_owned(),
        };
        // A tag that is the hash of the body covers its new keys, too.
        if let Some(head) = parts.last_mut() {
            *head = head.replace(&tag_of(part), &tag_of(&known));
        }
        parts.push(known);
    }
    check(baseline, name, &parts.join("\n\n"));
}

/// The header with the hash of `body`, which was sent as one line.
fn tag_of(body: &str) -> String {
    format!("etag: \"{:016x}\"", stable_hash(body.replace('\n', "").as_bytes()))
}

/// `text` without the digests that also cover keys that are new since then: that in the tag of a
/// job, and the tag of the counts of metadata.
fn without_digest(text: &str) -> String {
    let mut kept = String::new();
    let mut path = "";
    for mut line in text.lines() {
        if line.starts_with('/') {
            path = line;
        } else if line.starts_with("etag: ") {
            let separator = if path == "/v1/metadata" { '"' } else { '-' };
            line = line.split(separator).next().unwrap_or_default();
        }
        kept.extend([line, "\n"]);
    }
    kept
}

/// `text` without the sentences of `why`, which are for people. Its slug, its times and its runs
/// are for programs.
fn without_prose(text: &str) -> String {
    let mut kept = String::new();
    for line in text.lines() {
        let mut line = line.to_owned();
        for key in ["\"text\":", "\"advice\":"] {
            if line.starts_with("{\"slug\":") {
                let value = line.find(key).expect("each explanation has it") + key.len();
                line.replace_range(value..value + string_length(&line[value..]), "\"\"");
            }
        }
        kept += &(line + "\n");
    }
    kept
}

/// Works on text, because the order of keys and the layout are compared too.
fn without_new_keys(json: &str, recorded: &str) -> String {
    let mut known = String::new();
    let mut rest = json;
    while let Some(quote) = rest.find('"') {
        known.push_str(&rest[..quote]);
        rest = &rest[quote..];
        let string = string_length(rest);
        let key = rest[string..].starts_with(':').then(|| &rest[..=string]);
        let is_new = key.is_some_and(|key| !recorded.contains(key));
        let is_map = key.is_some_and(|key| MAPS.contains(&key));
        let (part, after) =
            rest.split_at(if is_new || is_map { member_length(rest) } else { string });
        rest = after;
        if !is_new {
            known.push_str(part);
        } else if let Some(next) = rest.strip_prefix(',') {
            rest = next.trim_start();
        } else {
            known.truncate(known.trim_end().trim_end_matches(',').len());
        }
    }
    known + rest
}

/// The length of the string at the start of `json`, with its quotes.
fn string_length(json: &str) -> usize {
    let mut is_escaped = true;
    let end = json.find(|c| {
        let is_end = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    end.expect("a string ends") + 1
}

/// The length of the key and the value at the start of `json`.
fn member_length(json: &str) -> usize {
    let mut at = 0;
    let mut depth = 0;
    loop {
        match json.as_bytes()[at] {
            b'"' => at += string_length(&json[at..]) - 1,
            b',' | b'}' if depth == 0 => return json[..at].trim_end().len(),
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
}

#[test]
fn only_new_keys_are_ignored() {
    let compact = r#"[{"a":1,"b":"x","env":{"A":""}}]"#;
    let pretty = "{\n    \"a\": 1\n}";
    for (recorded, got, is_same) in [
        (compact, compact, true),
        (compact, r#"[{"new":null,"a":1,"b":"x","env":{"A":""}}]"#, true),
        (compact, r#"[{"a":1,"new":"\",}\\","b":"x","env":{"A":""}}]"#, true),
        (compact, r#"[{"a":1,"b":"x","env":{"A":""},"new":[{"a":2},{}],"too":0}]"#, true),
        (pretty, "{\n    \"new\": {},\n    \"a\": 1,\n    \"too\": 2\n}", true),
        (compact, r#"[{"a":2,"b":"x","env":{"A":""}}]"#, false),
        (compact, r#"[{"b":"x","env":{"A":""}}]"#, false),
        (compact, r#"[{"renamed":1,"b":"x","env":{"A":""}}]"#, false),
        (compact, r#"[{"b":"x","a":1,"env":{"A":""}}]"#, false),
        (compact, r#"[{"a":1,"b":"x","env":{"A":"","B":""}}]"#, false),
        (compact, r#"[{"a":1,"b":"x","env":{"A":""}},{"new":1}]"#, false),
    ] {
        assert_eq!(without_new_keys(got, recorded) == recorded, is_same, "{got}");
    }
}
