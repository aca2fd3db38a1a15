//! Finds the links and anchors of a Markdown page, as GitHub renders it.
//!
//! It knows only the Markdown that we write: a heading begins with `#` and has no HTML and no
//! `_emphasis_`, and a block of code has fences.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex_lite::Regex;

static FENCE: LazyLock<Regex> =
    LazyLock::new(|| regex(r"^(?:[ >]|[-*+] |\d+\. )*(?:(```+)[^`]*|(~~~+).*)$"));
static HEADING: LazyLock<Regex> = LazyLock::new(|| regex(r"^ {0,3}#{1,6} +(.*?)(?: +#+)? *$"));
/// What follows the text of a link or an image, so it does not matter how that text wraps.
static INLINE: LazyLock<Regex> = LazyLock::new(|| regex(r"\]\(\s*<?([^\s<>)]*)[^)]*\)"));
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| regex(r"(?:\[([^\[\]]*))?\]\[([^\[\]]*)\]"));
static DEFINITION: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?m)^[ >]*\[([^\[\]^]+)\]:\s*<?([^\s<>]+)"));
static HTML_LINK: LazyLock<Regex> = LazyLock::new(|| regex(r"<\w+\s[^<>]*\b(?:href|src)="));

#[derive(Default)]
pub(crate) struct Page {
    pub(crate) anchors: BTreeSet<String>,
    /// The line and the target of each link.
    pub(crate) links: Vec<(usize, String)>,
    /// The line and a description of all that keeps a link from being checked.
    pub(crate) errors: Vec<(usize, String)>,
}

impl Page {
    pub(crate) fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let unfenced = page.hide_fences(text);
        let prose = page.hide_spans(&unfenced);
        for (line, prose_line) in text.lines().zip(prose.lines()) {
            if prose_line.trim_start().starts_with('#')
                && let Some(heading) = HEADING.captures(line)
            {
                page.add_anchor(&anchor_of(&heading[1]));
            }
        }
        page.add_links(&prose);
        page
    }

    /// Empties the lines of the blocks of code.
    fn hide_fences(&mut self, text: &str) -> String {
        let mut rest = String::new();
        let mut open: Option<(usize, &str)> = None;
        for (index, line) in text.lines().enumerate() {
            if let Some((_, fence)) = open {
                let line = line.trim_matches([' ', '>']);
                if line.starts_with(fence) && line.trim_matches(['`', '~']).is_empty() {
                    open = None;
                }
            } else if let Some(found) = FENCE.captures(line) {
                open = found.get(1).or(found.get(2)).map(|fence| (index + 1, fence.as_str()));
            } else {
                rest.push_str(line);
            }
            rest.push('\n');
        }
        if let Some((line, fence)) = open {
            self.errors.push((line, format!("{fence} is not closed")));
        }
        rest
    }

    /// Overwrites spans of code, comments and escaped characters, but keeps their line breaks.
    fn hide_spans(&mut self, text: &str) -> String {
        let mut prose = String::new();
        let mut rest = text;
        while let Some(start) = rest.find(['`', '<', '\\']) {
            prose.push_str(&rest[..start]);
            rest = &rest[start..];
            let length = span_length(rest).unwrap_or_else(|| {
                let what = "a span of code or a comment is not closed";
                self.errors.push((line_at(&prose, prose.len()), what.to_owned()));
                1
            });
            if length == 1 {
                prose.push_str(&rest[..1]);
            } else {
                prose.extend(rest[..length].chars().map(|c| if c == '\n' { c } else { '_' }));
            }
            rest = &rest[length..];
        }
        prose + rest
    }

    fn add_anchor(&mut self, anchor: &str) {
        let mut unique = anchor.to_owned();
        let mut number = 0;
        while !self.anchors.insert(unique) {
            number += 1;
            unique = format!("{anchor}-{number}");
        }
    }

    fn add_links(&mut self, prose: &str) {
        for found in INLINE.captures_iter(prose).chain(DEFINITION.captures_iter(prose)) {
            let target = found.get(found.len() - 1).expect("the last group is the target");
            self.links.push((line_at(prose, target.start()), target.as_str().to_owned()));
        }
        let labels: BTreeSet<String> =
            DEFINITION.captures_iter(prose).map(|found| label_of(&found[1])).collect();
        for found in REFERENCE.captures_iter(prose) {
            let mut label = found.get(2).expect("a reference has a label");
            if label.is_empty()
                && let Some(text) = found.get(1)
            {
                label = text;
            }
            if !labels.contains(&label_of(label.as_str())) {
                let what = format!("[{}] is not defined", label.as_str());
                self.errors.push((line_at(prose, label.start()), what));
            }
        }
        for found in HTML_LINK.find_iter(prose) {
            let what = "a link in HTML is not checked: write it in Markdown";
            self.errors.push((line_at(prose, found.start()), what.to_owned()));
        }
    }
}

/// The anchor of the first heading with this text.
pub(crate) fn anchor_of(heading: &str) -> String {
    let mut text = INLINE.replace_all(heading, "").to_lowercase().replace(' ', "-");
    text.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    text
}

pub(crate) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// The bytes of the span at the start of `text`, or 1 if its first character is an ordinary one.
fn span_length(text: &str) -> Option<usize> {
    if text.starts_with("<!--") {
        return text.find("-->").map(|end| end + "-->".len());
    }
    if let [b'\\', escaped, ..] = text.as_bytes()
        && escaped.is_ascii_punctuation()
    {
        return Some(2);
    }
    let opening = backticks(text);
    if opening == 0 {
        return Some(1);
    }
    let mut end = opening;
    loop {
        end += text[end..].find('`')?;
        if text[..end].contains("\n\n") {
            return None;
        }
        let closing = backticks(&text[end..]);
        end += closing;
        if closing == opening {
            return Some(end);
        }
    }
}

fn backticks(text: &str) -> usize {
    text.len() - text.trim_start_matches('`').len()
}

fn label_of(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ").to_lowercase()
}

fn line_at(text: &str, offset: usize) -> usize {
    text[..offset].matches('\n').count() + 1
}
