//! Says what to write in place of Dkron's variables and of its configuration file.
//!
//! Of YAML, this reads what such a file needs: keys with scalars, and lists or maps of scalars. The
//! result is only shown. It goes to logs, so it has no secrets.

use std::path::Path;

use serde_json::Value;

use bellwether_base::key_value;
use bellwether_base::text::{escape_control, is_key_like, quoted};
use bellwether_settings as settings;
use bellwether_settings::types::{Setting, Support};

use super::{World, value};

/// Most lines of a translation.
const LINES_MAX: usize = 100;
/// What Dkron does without a setting.
const RUN_ON_ALL: [&str; 2] =
    ["# as in Dkron, a new job without tags runs on every node:", "default-run-on = all"];
/// The files that Dkron reads without being told.
const FILES: [&str; 3] = ["/etc/dkron/dkron.yml", "/etc/dkron/dkron.yaml", "/etc/dkron/dkron.json"];
/// The ends of the names of settings whose values may be secret.
const SECRETS: [&str; 8] = [
    "encrypt",
    "-password",
    "-headers",
    "-endpoint",
    "webhook-url",
    "-webhook",
    "-command",
    "heartbeat",
];

/// A key of the file with its values.
struct DkronKey {
    key: String,
    /// The entry of a map is `KEY=VALUE`. `None` is a value that could not be read.
    values: Vec<Option<String>>,
}

/// The warning for an environment variable that would configure Dkron. It does not show the value.
pub(super) fn variable_warning(name: &str) -> Option<String> {
    let advice = match equivalent(name.strip_prefix("DKRON_")?) {
        Some(setting) if setting.name == "config" => format!("; set {}", setting.variable()),
        Some(setting) => match setting.status {
            Support::Works => {
                format!(
                    "; set {}, or {} in the configuration file",
                    setting.variable(),
                    setting.name
                )
            }
            Support::Ignored(why) | Support::Refused(why) => format!(": {why}"),
        },
        None => ": variables of Dkron are not read".to_owned(),
    };
    Some(format!("{}: has no effect{advice}", escape_control(name)))
}

/// The warning for a file that Dkron would read on this host.
pub(super) fn file_warning(world: &World) -> Option<String> {
    let path = FILES.iter().find(|path| (world.read_file)(Path::new(path), 0).is_ok())?;
    Some(format!("{path}: is not read; bellwether check-config {path} shows its translation"))
}

/// The settings in the YAML or JSON `text` as lines of our configuration file. They continue a
/// message. Empty if nothing could be read.
pub(super) fn translation(text: &str) -> String {
    let items = if text.trim_start().starts_with('{') { json(text) } else { yaml(text) };
    let mut lines: Vec<String> = items.iter().flat_map(translated).collect();
    if lines.len() > LINES_MAX {
        let left_out = lines.split_off(LINES_MAX - 1).len();
        lines.push(format!("# and {left_out} more lines"));
    }
    if lines.is_empty() {
        return String::new();
    }
    lines.extend(RUN_ON_ALL.map(str::to_owned));
    format!(". The translation is:\n    {}", lines.join("\n    "))
}

fn equivalent(name: &str) -> Option<&'static Setting> {
    settings::suggest(name, settings::all()).and_then(settings::find)
}

fn translated(item: &DkronKey) -> Vec<String> {
    let DkronKey { key, values } = item;
    let Some(setting) = equivalent(key) else {
        let shown = if is_key_like(key) { quoted(key) } else { "a key".into() };
        return vec![format!("# {shown} is not a setting")];
    };
    let name = setting.name;
    if let Support::Ignored(why) | Support::Refused(why) = setting.status {
        return vec![format!("# {name} is left out: {why}")];
    }
    let mut lines = Vec::new();
    for value in values {
        let text = value.as_deref().map(str::trim);
        if text != Some("") {
            lines.push(translated_value(setting, text));
        }
    }
    lines
}

/// Whether the value of `setting` may have a password or a token.
pub(super) fn may_be_secret(setting: &Setting) -> bool {
    SECRETS.iter().any(|end| setting.name.ends_with(end))
}

fn translated_value(setting: &Setting, text: Option<&str>) -> String {
    let Setting { name, value: placeholder, .. } = setting;
    if may_be_secret(setting) {
        return format!("# {name} = {placeholder}: copy the value, which may be secret");
    }
    match text {
        Some(text) if !is_writable(text) => {
            format!("# {name} does not fit into a line; set {}", setting.variable())
        }
        Some(text) if value::read(&setting.kind, text).is_ok() => format!("{name} = {text}"),
        _ => format!("# {name} = {placeholder}: the value has no translation"),
    }
}

/// Whether a line of the configuration file can have `text` as its value.
fn is_writable(text: &str) -> bool {
    let line = format!("mail-subject-prefix = {text}");
    let find = |key: &str| settings::find(key).ok_or_else(String::new);
    let (entries, _) = key_value::parse("", line.as_bytes(), find);
    escape_control(text) == text && entries.first().is_some_and(|entry| entry.value == text)
}

fn json(text: &str) -> Vec<DkronKey> {
    let object = serde_json::from_str::<serde_json::Map<String, Value>>(text).unwrap_or_default();
    object.into_iter().map(|(key, value)| DkronKey { key, values: json_values(&value) }).collect()
}

fn json_values(value: &Value) -> Vec<Option<String>> {
    match value {
        Value::Array(values) => values.iter().map(json_scalar).collect(),
        Value::Object(pairs) => pairs.iter().map(|(key, value)| json_pair(key, value)).collect(),
        other => vec![json_scalar(other)],
    }
}

fn json_pair(key: &str, value: &Value) -> Option<String> {
    Some(format!("{key}={}", json_scalar(value)?))
}

fn json_scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Null => Some(String::new()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Array(_) | Value::Object(_) => None,
    }
}

fn yaml(text: &str) -> Vec<DkronKey> {
    let mut items = Vec::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if !line.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '"') {
            continue;
        }
        let Some((key, first)) = line.split_once(':') else { continue };
        let mut below = Vec::new();
        while let Some(next) = lines.next_if(|next| continues_value(next)) {
            if !next.starts_with('#') {
                below.push(next.trim());
            }
        }
        let key = key.trim().trim_matches('"');
        let is_list = equivalent(key).is_some_and(|setting| setting.values_max > 1);
        items.push(DkronKey {
            key: key.to_owned(),
            values: yaml_values(first.trim(), &below, is_list),
        });
    }
    items
}

fn continues_value(line: &str) -> bool {
    line.is_empty() || line.starts_with([' ', '\t', '-', '#'])
}

/// The values in `first`, which follows a key, and in the lines `below` it.
fn yaml_values(first: &str, below: &[&str], is_list: bool) -> Vec<Option<String>> {
    if first.starts_with('|') {
        return vec![Some(below.join("\n"))];
    }
    if first.starts_with('>') {
        return vec![Some(below.join(" "))];
    }
    let mut lines = vec![first];
    lines.extend(below);
    lines.retain(|line| !line.is_empty() && !line.starts_with('#'));
    let whole = lines.join(" ");
    if !is_list {
        return vec![yaml_scalar(&whole)];
    }
    if let Some(sequence) = between(&whole, '[', ']') {
        return sequence.split(',').map(yaml_scalar).collect();
    }
    if let Some(mapping) = between(&whole, '{', '}') {
        return mapping.split(',').filter(|text| !text.trim().is_empty()).map(yaml_pair).collect();
    }
    let is_block = lines.first() != Some(&first);
    if is_block {
        return lines.into_iter().map(yaml_block_item).collect();
    }
    vec![yaml_scalar(&whole)]
}

/// The part of `text` between `open`, with which it begins, and its last `close`.
fn between(text: &str, open: char, close: char) -> Option<&str> {
    let (inside, _) = text.strip_prefix(open)?.rsplit_once(close)?;
    Some(inside)
}

/// The value of a line `- value` or `key: value`.
fn yaml_block_item(line: &str) -> Option<String> {
    match line.strip_prefix("- ") {
        Some(value) => yaml_scalar(value),
        None => yaml_pair(line),
    }
}

fn yaml_pair(text: &str) -> Option<String> {
    let (key, value) = text.split_once(':')?;
    Some(format!("{}={}", yaml_scalar(key)?, yaml_scalar(value)?))
}

/// The scalar in `text`, without its quotes and without a comment.
fn yaml_scalar(text: &str) -> Option<String> {
    let text = text.trim();
    match text.chars().next() {
        Some('"') => {
            let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
            let value = strings.next()?.ok()?;
            let rest = text.get(strings.byte_offset()..)?;
            if is_empty_or_comment(rest) { Some(value) } else { None }
        }
        Some('\'') => {
            let inside = text[1..].replace("''", "\0");
            let (value, rest) = inside.split_once('\'')?;
            if is_empty_or_comment(rest) { Some(value.replace('\0', "'")) } else { None }
        }
        // Anchors, aliases and tags.
        Some('&' | '*' | '!') => None,
        _ => Some(text.split(" #").next()?.trim_end().to_owned()),
    }
}

fn is_empty_or_comment(text: &str) -> bool {
    text.is_empty() || text.trim_start().starts_with('#')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_of_dkron_becomes_lines_without_secrets() {
        let none = |name: &str| format!("# {name}: the value has no translation");
        let secret = |name: &str| format!("# {name}: copy the value, which may be secret");
        for (text, wanted) in [
            ("---\n# a: b\nserver: true # why\nnode_name: 'n1'\n", "server = true|node-name = n1"),
            ("tags:\n  dc: a\n# b\n\n  role: \"web\"\njoin:\n", "tag = dc=a|tag = role=web"),
            ("tags: {dc: a}\njoin: [a, \"b:1\"]", "tag = dc=a|join = a|join = b:1"),
            ("join:\n- a\n- b # c\nretry-join: d", "join = a|join = b|retry-join = d"),
            ("mail-subject-prefix: [Dkron]", "mail-subject-prefix = [Dkron]"),
            ("mail-payload: >\n  a\n  b\n", "mail-payload = a b"),
            ("mail-payload: 'it''s'", "mail-payload = it's"),
            (
                r#"webhook-payload: "payload={\"text\": \"{{.Report}} #a\"}""#,
                r#"webhook-payload = payload={"text": "{{.Report}} #a"}"#,
            ),
            (
                "mail-payload: |\n  a\n  b\n",
                "# mail-payload does not fit into a line; set BELLWETHER_MAIL_PAYLOAD",
            ),
            ("bind-addr: \"{{ GetPrivateIP }}:8946\"", &none("bind-addr = ADDRESS:PORT")),
            ("retry-join:\n  - provider=aws key=secret", &none("retry-join = ADDRESS:PORT")),
            ("encrypt: secret", &secret("encrypt = KEY")),
            ("webhook-headers:\n  - A:secret", &secret("webhook-headers = HEADER")),
            ("ui: true", "# ui is left out: the dashboard is always there"),
            ("wings: 2", "# \"wings\" is not a setting"),
            (
                r#"{"join": ["a"], "server": true, "tags": {"b": 1}}"#,
                "join = a|server = true|tag = b=1",
            ),
        ] {
            let found = translation(text);
            let lines: Vec<&str> = found.split("\n    ").skip(1).collect();
            assert_eq!(lines.strip_suffix(&RUN_ON_ALL).unwrap_or(&lines).join("|"), wanted);
            assert_eq!(found.ends_with("\n    default-run-on = all"), !wanted.is_empty());
        }
        let long = translation(&"server: true\n".repeat(LINES_MAX + 1));
        assert!(long.contains("\n    # and 2 more lines\n"), "{long}");
    }
}
