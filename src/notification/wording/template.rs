//! Templates for the text of a mail and for the body of a request, as Dkron has them. Only names in
//! double braces have a meaning, such as `{{ .JobName }}`.

use std::collections::BTreeMap;

use bellwether_base::text::{escape_control, shortened};
use bellwether_job::fields::http::is_header;

use super::escaping::{BodyType, SLOT, TemplateFlaw, TemplateValue};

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
const PAYLOAD_KEYS: [&str; 17] = [
    "id",
    "event",
    "text",
    "text_without_output",
    "standalone",
    "alert_open",
    "one_off",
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
    /// The text with [`SLOT`] for each name.
    skeleton: String,
    names: Vec<&'static str>,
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
        if text.contains(SLOT) {
            return Err("has a NUL character".into());
        }
        let mut skeleton = String::new();
        let mut names = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let Some((inside, after)) = after.split_once("}}") else {
                return Err("has {{ without }}".into());
            };
            skeleton.extend(before.chars().chain([SLOT]));
            names.push(name(inside)?);
            rest = after;
        }
        match names.len() {
            ..=TEMPLATE_NAMES_MAX => Ok(Self { skeleton: skeleton + rest, names }),
            count => Err(format!("has {count} names, at most {TEMPLATE_NAMES_MAX} are allowed")),
        }
    }

    /// Whether a message from this template has the output of runs.
    pub(crate) fn has_output(&self) -> bool {
        self.names.iter().any(|name| ["Output", "Report", "execution"].contains(name))
    }

    /// What is wrong with the template as the body of a request with these headers.
    pub fn flaw(&self, headers: &[String]) -> Option<TemplateFlaw> {
        self.body_type(headers).flaw(&self.skeleton)
    }

    /// The type of the body of a request with these headers.
    pub fn body_type(&self, headers: &[String]) -> BodyType {
        BodyType::of(content_type(headers).filter(|value| !value.is_empty()), &self.skeleton)
    }

    /// The text with the values that `value` returns for the names, escaped for `body_type`.
    pub fn fill(&self, body_type: BodyType, value: impl Fn(&str) -> TemplateValue) -> String {
        let mut texts = self.skeleton.split(SLOT);
        let mut out = texts.next().unwrap_or_default().to_owned();
        let mut known = BTreeMap::new();
        let slots = self.names.iter().zip(body_type.slot_syntaxes(&self.skeleton));
        for ((name, slot), text) in slots.zip(texts) {
            out += &slot.escape(known.entry(*name).or_insert_with(|| value(name)));
            out += text;
        }
        out
    }
}

/// The value of the header `Content-Type` among `headers`, which are as curl wants them.
pub(crate) fn content_type(headers: &[String]) -> Option<&str> {
    let line = headers.iter().find(|line| is_header(line, "content-type"))?;
    Some(line.split_once(':').map_or("", |(_, value)| value.trim()))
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

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = "application/json";
    const FORM: &str = "application/x-www-form-urlencoded";
    const PLAIN: &str = "text/plain; charset=utf-8";
    const XML: &str = "application/xml";

    /// `O` stands for the output, and `E` for the execution.
    fn read(text: &str, declared: &str) -> (Template, Vec<String>) {
        let text = text.replace('O', "{{.Output}}").replace('E', "{{ .execution }}");
        let headers = (!declared.is_empty()).then(|| format!("content-TYPE: {declared}"));
        (Template::read(&text).unwrap(), Vec::from_iter(headers))
    }

    #[test]
    fn a_value_is_escaped_for_the_type_of_the_body_and_its_place() {
        let value = |name: &str| match name {
            "Output" => TemplateValue { text: "<\"'&]]>\n".into(), json: None },
            _ => TemplateValue { text: "[\"a\"]".into(), json: Some("[\"a\"]".into()) },
        };
        let plain = "<\"'&]]>\n";
        let json = "<\\\"'&]]>\\n";
        let xml = "&lt;&quot;&#39;&amp;]]&gt;\n";
        let form = "%3C%22%27%26%5D%5D%3E%0A";
        let both = "%3C%5C%22%27%26%5D%5D%3E%5Cn";
        for (text, declared, kind, output) in [
            (r#"{"a": "\"O\\", "b": "it's O"}"#, "", JSON, json),
            (r#"[{"a": "O"}]"#, "", JSON, json),
            (r#"["O"]"#, "", JSON, json),
            (r#"{"a": O}"#, "", JSON, &format!("\"{json}\"")),
            ("{'a': 'O'}", "", JSON, &json.replace('\'', "\\u0027")),
            ("\"O\"", "application/vnd.api+json; charset=utf-8", JSON, json),
            (r#"{"a": "O"}"#, "text/plain", PLAIN, plain),
            (r#"{"a": "O"}"#, FORM, FORM, json),
            ("[O] failed: \"O\"", "", PLAIN, plain),
            ("{ O }", "", PLAIN, plain),
            ("<O> failed", "", PLAIN, plain),
            ("a=O", "text/plain", PLAIN, plain),
            ("a[b]=O&text=[O] failed", "", FORM, form),
            ("O", FORM, FORM, form),
            (r#"a=1&payload={"text": "O"}"#, "", FORM, both),
            ("payload=%7B%22text%22%3A+%22O%22%7D", "", FORM, both),
            ("<m a='O'>O</m>", "", XML, xml),
            ("a <b>O</b>", "text/html", XML, xml),
            ("<m><![CDATA[a]]>O</m>", "application/soap+xml", XML, xml),
            ("<m><![CDATA[O]]></m>", "text/xml", XML, "<\"'&]]]]><![CDATA[>\n"),
        ] {
            let (template, headers) = read(text, declared);
            let body_type = template.body_type(&headers);
            let found = (body_type.name(), template.fill(body_type, value));
            assert_eq!(found, (kind, text.replace('O', output)), "{text}");
        }
        let filled = read(r#"{"a": E, "b": "E"}"#, "").0.fill(BodyType::Json, value);
        assert_eq!(filled, r#"{"a": ["a"], "b": "[\"a\"]"}"#);
    }

    #[test]
    fn a_template_that_gives_no_valid_json_has_a_flaw() {
        for (text, declared, wanted) in [
            (r#"{"a": "O", "b": E}"#, "", ""),
            ("{\"a\": O}\n{\"b\": O}", "application/x-ndjson", ""),
            (r#"{"a": "O"#, "text/plain", ""),
            (r#"{"a": "O failed, see"#, "", "error: is not valid JSON: a string or a bracket"),
            (r#"{\"a\": \"O\"}"#, "", "error: has a backslash"),
            (r#"payload={\"a\": \"O\"}"#, "", "error: has a backslash"),
            (r#"payload={"a": "O & O"}"#, "", "error: is not valid JSON: a string"),
            ("{'a': 'O'}", "", "warning: is not valid JSON: key must be a string"),
            ("job O", JSON, "warning: is not valid JSON"),
        ] {
            let (template, headers) = read(text, declared);
            let found = match template.flaw(&headers) {
                None => String::new(),
                Some(TemplateFlaw::Broken(why)) => format!("error: {why}"),
                Some(TemplateFlaw::Doubtful(why)) => format!("warning: {why}"),
            };
            assert!(found.starts_with(wanted) && found.is_empty() == wanted.is_empty(), "{found}");
        }
    }
}
