//! How the values in the body of a request are escaped. That depends on the type of the body, and
//! on the place of each value in it.
//!
//! The functions here read a *skeleton*: the text of a template with [`SLOT`] for each name.

use serde::de::IgnoredAny;

use bellwether_base::text::{decode_escapes, percent_encoded};
use bellwether_json::write::push_text;

use super::readable::visible;

/// Stands for a name in a skeleton.
pub(crate) const SLOT: char = '\0';

/// The type of a body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BodyType {
    /// Text for people, and all unknown types.
    Plain,
    /// JSON.
    Json,
    /// The fields of an HTML form.
    Form,
    /// XML or HTML.
    Markup,
}

/// The value of a name in a template.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TemplateValue {
    /// The value within a text.
    pub text: String,
    /// The value as JSON; `None` if it is a string.
    pub json: Option<String>,
}

/// Where a value is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SlotSyntax {
    syntax: Syntax,
    is_in_form: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Syntax {
    /// A text for people.
    Plain,
    /// The value of a field in a form.
    Field,
    /// Outside of the strings of JSON.
    JsonValue,
    /// In a string of JSON, between these quotes. Some receivers accept single ones.
    JsonString(char),
    Markup,
    Cdata,
}

/// Why a template does not give valid JSON, as a clause.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TemplateFlaw {
    /// No receiver can read it.
    Broken(String),
    /// A lenient receiver may read it.
    Doubtful(String),
}

impl BodyType {
    /// The type that a header `Content-Type` declares. Without one, the whole skeleton decides.
    pub(crate) fn of(content_type: Option<&str>, skeleton: &str) -> Self {
        let text = skeleton.trim();
        let is_of_key = |c: char| c.is_ascii_alphanumeric() || "_-.[]%".contains(c);
        let key = text.split_once('=').map(|(key, _)| key).filter(|key| !key.is_empty());
        let declared = content_type.and_then(|value| value.split(';').next());
        match declared.map(|name| name.trim().to_ascii_lowercase()) {
            Some(name) if name.contains("json") => Self::Json,
            Some(name) if name.ends_with("x-www-form-urlencoded") => Self::Form,
            Some(name) if name.ends_with("xml") || name.ends_with("html") => Self::Markup,
            Some(_) => Self::Plain,
            None if is_json(text) => Self::Json,
            None if key.is_some_and(|key| key.chars().all(is_of_key)) => Self::Form,
            None if text.starts_with('<') && (text.ends_with("/>") || is_closed(text)) => {
                Self::Markup
            }
            None => Self::Plain,
        }
    }

    /// The value of the header `Content-Type`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "text/plain; charset=utf-8",
            Self::Json => "application/json",
            Self::Form => "application/x-www-form-urlencoded",
            Self::Markup => "application/xml",
        }
    }

    /// The place of each slot in `skeleton`.
    pub(crate) fn slot_syntaxes(self, skeleton: &str) -> Vec<SlotSyntax> {
        let slot = |is_in_form| move |syntax| SlotSyntax { syntax, is_in_form };
        let all = |text: &str, syntax| vec![syntax; text.matches(SLOT).count()];
        let syntaxes = match self {
            Self::Plain => all(skeleton, Syntax::Plain),
            Self::Json => in_json(skeleton),
            Self::Markup => in_markup(skeleton),
            // Some receivers read JSON whatever the header says.
            Self::Form if is_json(skeleton) => in_json(skeleton),
            Self::Form => {
                let of_part = |part: &str| match json_in_field(part) {
                    Some(json) => in_json(&json),
                    None => all(part, Syntax::Field),
                };
                let parts = skeleton.split('&').flat_map(key_and_value);
                return parts.flat_map(of_part).map(slot(true)).collect();
            }
        };
        syntaxes.into_iter().map(slot(false)).collect()
    }

    /// What is wrong with the JSON in `skeleton`, if it has any.
    pub(crate) fn flaw(self, skeleton: &str) -> Option<TemplateFlaw> {
        match self {
            Self::Plain | Self::Markup => None,
            Self::Json => json_flaw(skeleton),
            Self::Form if is_json(skeleton) => json_flaw(skeleton),
            Self::Form => {
                let parts = skeleton.split('&').flat_map(key_and_value);
                parts.filter_map(json_in_field).find_map(|json| json_flaw(&json))
            }
        }
    }
}

impl SlotSyntax {
    /// `value` as it must be written here.
    pub(crate) fn escape(self, value: &TemplateValue) -> String {
        let text = &value.text;
        let string = || {
            let mut out = Vec::new();
            push_text(&mut out, text);
            String::from_utf8(out).unwrap_or_default()
        };
        let xml_characters = || visible(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
        let escaped = match self.syntax {
            Syntax::Plain => visible(text),
            Syntax::Field => text.clone(),
            Syntax::JsonValue => value.json.clone().unwrap_or_else(string),
            Syntax::JsonString(quote) => {
                let string = string();
                let inside = string.get(1..string.len().saturating_sub(1)).unwrap_or_default();
                if quote == '"' { inside.to_owned() } else { inside.replace('\'', "\\u0027") }
            }
            Syntax::Markup => xml_characters()
                .replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;")
                .replace('"', "&quot;")
                .replace('\'', "&#39;"),
            Syntax::Cdata => xml_characters().replace("]]>", "]]]]><![CDATA[>"),
        };
        if self.is_in_form { percent_encoded(&escaped) } else { escaped }
    }
}

/// Whether `skeleton` is meant as JSON, even if it has a mistake. `[{{.JobName}}] failed` is not.
fn is_json(skeleton: &str) -> bool {
    let text = skeleton.trim();
    let inside = text.trim_start_matches(|c: char| c == '[' || c.is_whitespace());
    match inside.strip_prefix('{').map(str::trim_start) {
        Some(keys) => {
            let is_bare_key = |(key, _): (&str, &str)| key.chars().all(char::is_alphanumeric);
            keys.starts_with(['"', '\'', '\\'])
                || text.ends_with(['}', ']']) && keys.split_once(':').is_some_and(is_bare_key)
        }
        None => text.starts_with('[') && text.contains('"') && json_flaw(text).is_none(),
    }
}

/// Whether `text` ends with the end tag of an element.
fn is_closed(text: &str) -> bool {
    text.ends_with('>') && text.rsplit('<').next().is_some_and(|tag| tag.starts_with('/'))
}

fn key_and_value(field: &str) -> impl Iterator<Item = &str> {
    field.splitn(2, '=')
}

/// The JSON in a part of a form, with its structure decoded.
fn json_in_field(part: &str) -> Option<String> {
    let bytes = decode_escapes(part, "%", b' '..=b'~');
    let text = String::from_utf8_lossy(&bytes);
    Some(text.replace('+', " ")).filter(|text| is_json(text))
}

/// Each character of `skeleton`, and where it is.
fn json_syntax(skeleton: &str) -> impl Iterator<Item = (char, Syntax)> {
    let mut syntax = Syntax::JsonValue;
    let mut is_escaped = false;
    skeleton.chars().map(move |c| {
        let before = syntax;
        match (std::mem::take(&mut is_escaped), syntax, c) {
            (true, ..) => {}
            (_, Syntax::JsonValue, '"' | '\'') => syntax = Syntax::JsonString(c),
            (_, Syntax::JsonString(_), '\\') => is_escaped = true,
            (_, Syntax::JsonString(quote), _) if c == quote => syntax = Syntax::JsonValue,
            _ => {}
        }
        (c, before)
    })
}

fn in_json(skeleton: &str) -> Vec<Syntax> {
    json_syntax(skeleton).filter(|(c, _)| *c == SLOT).map(|(_, syntax)| syntax).collect()
}

fn in_markup(skeleton: &str) -> Vec<Syntax> {
    let syntax = |(at, _)| {
        let before: &str = &skeleton[..at];
        if before.rfind("<![CDATA[") > before.rfind("]]>") { Syntax::Cdata } else { Syntax::Markup }
    };
    skeleton.match_indices(SLOT).map(syntax).collect()
}

fn json_flaw(skeleton: &str) -> Option<TemplateFlaw> {
    let mut sample = String::new();
    for (c, syntax) in json_syntax(skeleton) {
        match (c, syntax) {
            ('\\', Syntax::JsonValue) => {
                let why = "has a backslash outside of the strings of its JSON; write \" for \\\"";
                return Some(TemplateFlaw::Broken(why.into()));
            }
            (SLOT, Syntax::JsonValue) => sample.push_str("null"),
            (SLOT, _) => sample.push('x'),
            _ => sample.push(c),
        }
    }
    // Some types allow one value in each line.
    let mut values = serde_json::Deserializer::from_str(&sample).into_iter::<IgnoredAny>();
    let error = values.find_map(Result::err)?;
    Some(if error.is_eof() {
        TemplateFlaw::Broken("is not valid JSON: a string or a bracket is not closed".into())
    } else {
        let message = error.to_string();
        let (what, _) = message.split_once(" at line ").unwrap_or((&message, ""));
        TemplateFlaw::Doubtful(format!("is not valid JSON: {what}"))
    })
}
