//! What has changed in the responses since 8a78954.

/// The tags that each node has since then without any setting.
const NEW_TAGS: [&str; 5] = [
    r#""dc":"dc1""#,
    r#""dkron_server":"true""#,
    r#""region":"global""#,
    r#""role":"dkron""#,
    r#""server":"true""#,
];

/// The keys that each job has since then, with their default values: as they are, and indented. The
/// state of a node has the role of the caller.
const NEW_KEYS: [&str; 5] = [
    r#""payload":"","#,
    "    \"payload\": \"\",\n",
    r#""expect":"","warn_after":"","#,
    "    \"expect\": \"\",\n    \"warn_after\": \"\",\n",
    r#""role":"admin","#,
];

/// The keys that nodes have since then, each with the key after it. Their values vary and
/// have no comma.
const NEW_VALUES: [[&str; 2]; 2] =
    [[r#""last_seen":"#, r#""role":"#], [r#""tzdata":"#, r#""version":"#]];

/// The first of the two keys about the last runs that each job has since then, and the second one:
/// as they are, and indented.
const RUN_KEYS: [[&str; 2]; 2] = [
    [r#","recent":""#, r#""failures_in_a_row":"#],
    [",\n    \"recent\": \"", "\"failures_in_a_row\": "],
];

/// How a shortened output begins since then, and how it began: within a line.
const CUT_LINE: [&str; 2] = [r#""output":"5725\n"#, r#""output":"724\n5725\n"#];

/// What an agent answers about the jobs of a Dkron, and what the released version answered instead.
/// That version gave back the meaning of each value, not the value that it got.
pub(crate) const AS_SENT: [(&str, &str); 4] = [
    (r#""timezone":"","zone":"UTC""#, r#""timezone":"UTC""#),
    (r#""concurrency":"""#, r#""concurrency":"allow""#),
    (r#""cwd":"/tmp","timeout":"10m"}"#, r#""cwd":"/tmp","timeout":"10m0s"}"#),
    (
        r#""executor_config":{"command":"true"}"#,
        r#""executor_config":{"command":"true","shell":"false"}"#,
    ),
];

/// The body of a response as that version gave it.
pub(crate) fn rewrite_body(mut body: String) -> String {
    for tag in NEW_TAGS {
        body = body.replace(&format!("{tag},"), "").replace(&format!(",{tag}"), "");
        body = body.replace(tag, "");
    }
    for key in NEW_KEYS {
        body = body.replace(key, "");
    }
    for [key, next] in NEW_VALUES {
        let found: Vec<usize> = body.match_indices(key).map(|(at, _)| at).collect();
        for at in found.into_iter().rev() {
            let end = at + body[at..].find(',').map_or(0, |comma| comma + 1);
            if body[end..].starts_with(next) {
                body.replace_range(at..end, "");
            }
        }
    }
    for [first, second] in RUN_KEYS {
        while let Some(at) = body.find(first) {
            let number = at + body[at..].find(second).expect("both are there") + second.len();
            let digits = body[number..].bytes().take_while(u8::is_ascii_digit).count();
            body.replace_range(at..number + digits, "");
        }
    }
    body = body.replace(CUT_LINE[0], CUT_LINE[1]);
    body.lines().map(without_reason).collect::<Vec<_>>().join("\n")
}

/// A line as the released version gave it: a run without output did not have its reason as output.
fn without_reason(line: &str) -> String {
    let Some((_, rest)) = line.split_once("\"reason\":\"") else { return line.to_owned() };
    let reason = rest.split('"').next().unwrap_or_default();
    let output = line.replace(&format!("\"output\":\"{reason}\""), "\"output\":\"\"");
    let recorded = rewrite_reason(reason);
    output.replace(&format!("\"reason\":\"{reason}\""), &format!("\"reason\":\"{recorded}\""))
}

/// The reason that the released version gave for the end of a run: none for the most common ones.
pub(crate) fn rewrite_reason(reason: &str) -> &str {
    let new = ["it exited with", "it was ended by", "it was killed on", "it took longer than"];
    let is_new = new.iter().any(|start| reason.starts_with(start));
    if reason == "a user gave it up, because its node did not respond" {
        return "its node could not be asked, and somebody had it forgotten";
    }
    if is_new { "" } else { reason }
}
