//! Templates for the text of a mail and for the body of a request, as Dkron has them. Only names in
//! double braces have a meaning, such as `{{ .JobName }}`.

use std::collections::BTreeMap;

use super::readable::visible;
use crate::json::write::push_text;
use crate::text::{escape_control, percent_encoded, shortened};

/// Longest template, in bytes.
pub const TEMPLATE_MAX_BYTES: usize = 8 * 1024;
/// Most names in one template.
pub const TEMPLATE_NAMES_MAX: usize = 20;

/// The names that Dkron has.
const DKRON_NAMES: [&str; 8] = [
    "Report",
    "JobName",
    "ReportingNode",
    "StartTime",
    "FinishedAt",
    "Success",
    "NodeName",
    "Output",
];

/// The keys of the object about a single notification.
const PAYLOAD_KEYS: [&str; 13] = [
    "id",
    "event",
    "text",
    "job_name",
    "node_name",
    "note",
    "since",
    "failures_in_a_row",
    "last_success",
    "next",
    "url",
    "cluster",
    "execution",
];

/// A text with names, each of which stands for a value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Template {
    /// Texts, each followed by a name.
    parts: Vec<(String, &'static str)>,
    end: String,
    quoting: Quoting,
}

/// How values are written, so that they stay texts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Quoting {
    /// As they are, in a text for people.
    Plain,
    /// As a part of a JSON string.
    Json,
    /// As a part of a form.
    Form,
    /// As a part of a JSON string in a form, as in `payload={"text":"{{.Report}}"}`.
    JsonInForm,
}

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    /// What is wrong, as a clause.
    pub fn read(text: &str) -> Result<Self, String> {
        if text.len() > TEMPLATE_MAX_BYTES {
            let length = text.len();
            return Err(format!("has {length} bytes, at most {TEMPLATE_MAX_BYTES} are allowed"));
        }
        let (mut parts, mut rest) = (Vec::new(), text);
        while let Some((before, after)) = rest.split_once("{{") {
            let Some((inside, after)) = after.split_once("}}") else {
                return Err("has {{ without }}".into());
            };
            parts.push((before.to_owned(), name(inside)?));
            rest = after;
        }
        match parts.len() {
            ..=TEMPLATE_NAMES_MAX => Ok(Self { parts, end: rest.into(), quoting: quoting(text) }),
            count => Err(format!("has {count} names, at most {TEMPLATE_NAMES_MAX} are allowed")),
        }
    }

    /// The body of a request with the values that `value` returns for the names. They are escaped
    /// for the format that the template begins like.
    pub fn fill(&self, value: impl Fn(&str) -> String) -> String {
        self.fill_quoted(self.quoting, value)
    }

    /// The text of a mail, which is plain however it begins.
    pub fn fill_plain(&self, value: impl Fn(&str) -> String) -> String {
        self.fill_quoted(Quoting::Plain, value)
    }

    fn fill_quoted(&self, quoting: Quoting, value: impl Fn(&str) -> String) -> String {
        let (mut out, mut known) = (String::new(), BTreeMap::new());
        for (text, name) in &self.parts {
            out.push_str(text);
            let quoted = known.entry(*name).or_insert_with(|| quoting.quote(&value(name)));
            out.push_str(quoted);
        }
        out + &self.end
    }

    /// The type of the text, for a header.
    pub fn content_type(&self) -> &'static str {
        match self.quoting {
            Quoting::Plain => "text/plain; charset=utf-8",
            Quoting::Json => "application/json",
            Quoting::Form | Quoting::JsonInForm => "application/x-www-form-urlencoded",
        }
    }
}

impl Quoting {
    fn quote(self, value: &str) -> String {
        let json = || {
            let mut out = Vec::new();
            push_text(&mut out, value);
            let text = String::from_utf8(out).unwrap_or_default();
            text.get(1..text.len().saturating_sub(1)).unwrap_or_default().to_owned()
        };
        match self {
            Self::Plain => visible(value),
            Self::Json => json(),
            Self::Form => percent_encoded(value),
            Self::JsonInForm => percent_encoded(&json()),
        }
    }
}

/// The name between two pairs of braces. As in Go, a dash removes blanks outside, which matters
/// little here.
fn name(inside: &str) -> Result<&'static str, String> {
    let word = inside.trim_start_matches('-').trim_end_matches('-').trim();
    let mut names = DKRON_NAMES.into_iter().chain(PAYLOAD_KEYS);
    let all = names.clone();
    let found = word.strip_prefix('.').and_then(|word| names.find(|name| *name == word));
    found.ok_or_else(|| {
        let names: Vec<String> = all.map(|name| format!(".{name}")).collect();
        let shown = escape_control(shortened(word, 64));
        format!("has {{{{ {shown} }}}}, which is none of {}", names.join(", "))
    })
}

fn quoting(text: &str) -> Quoting {
    let text = text.trim_start();
    let is_json = |text: &str| text.starts_with(['{', '[']) && !text.starts_with("{{");
    let key = text.split_once('=').filter(|(key, _)| {
        !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    });
    match key {
        _ if is_json(text) => Quoting::Json,
        Some((_, value)) if is_json(value) => Quoting::JsonInForm,
        Some(_) => Quoting::Form,
        None => Quoting::Plain,
    }
}
