//! Mails: their text, and the format in which mail programs take them (RFC 5322, 2045 and 2047).

use bellwether_base::ident::NotificationId;
use bellwether_base::text::{escape_control, shortened, to_base64};
use bellwether_cron::civil::format_http;
use bellwether_job::SpecReader;
use bellwether_job::fields::mailbox::{Mailbox, is_html, mailboxes, sender};

use super::cluster::ClusterFacts;
use super::facts::NotificationFacts;
use super::message::{self, MessageLimits, NotificationMessage};
use super::output::output_text;
use super::readable::{indented, last_lines};

/// Most bytes of a mail.
pub(crate) const MAIL_MAX_BYTES: usize = 10 * 1024;
/// Longest subject, in bytes of UTF-8.
const SUBJECT_MAX_BYTES: usize = 200;
/// Most lines of output in a mail about one notification, and for each notification in a summary.
const LINES_MAX: usize = 20;
const SUMMARY_LINES_MAX: usize = 3;
/// Longest line that every mail server accepts as it is (RFC 5322 allows 998).
const LINE_MAX_BYTES: usize = 900;
/// Longest line of an encoded text (RFC 2045, section 6.7).
const ENCODED_LINE_MAX_BYTES: usize = 76;
/// How many bytes of UTF-8 an encoded word has at most; in base64 it must not exceed 75 characters.
const WORD_MAX_BYTES: usize = 45;
const PLAIN_TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";

/// A mail. Its headers are in one line each.
pub(crate) struct NotificationMail {
    headers: Vec<(&'static str, String)>,
    /// The address of the sender; empty if the mail program chooses it.
    pub(crate) sender: String,
    pub(crate) content_type: &'static str,
    /// The text, with a line end after each line.
    pub(crate) text: String,
}

impl NotificationMail {
    /// The mail to `addresses` with this text.
    pub(crate) fn new(
        message: &NotificationMessage<'_, '_>,
        addresses: &str,
        text: String,
    ) -> Self {
        let settings = message.context.settings;
        let subject = format!("{} {}", settings.mail_subject_prefix.trim(), message.headline());
        let cluster = message.cluster();
        let id =
            |notification: NotificationId| format!("<notice.{notification}@{cluster}.bellwether>");
        let mut headers = vec![
            ("To", addresses.to_owned()),
            (
                "Subject",
                encoded_words(shortened(&escape_control(subject.trim()), SUBJECT_MAX_BYTES)),
            ),
            // RFC 5322 calls the names of zones obsolete.
            ("Date", format_http(message.context.now.second()).replace("GMT", "+0000")),
            ("Message-ID", id(message.id)),
            ("Auto-Submitted", "auto-generated".into()),
        ];
        // As in cron, two variables of the job apply to the mail with its output.
        let job = message.about_output().and_then(|facts| facts.job);
        let env = job.map(|job| SpecReader::new(&job.spec).env().get()).unwrap_or_default();
        let variable = |name: &str| env.get(name).map_or("", String::as_str);
        let content_type = if is_html(variable("CONTENT_TYPE")) { HTML } else { PLAIN_TEXT };
        let mut senders: Vec<Mailbox<'_>> = mailboxes(&settings.mail_from).flatten().collect();
        if senders.is_empty() {
            senders.extend(sender(variable("MAILFROM")));
        }
        if !senders.is_empty() {
            let all: Vec<String> = senders.iter().map(with_name).collect();
            headers.insert(0, ("From", all.join(", ")));
        }
        if let Some(first) = message.single().and_then(|facts| facts.notification.first) {
            headers.push(("References", id(first)));
        }
        let sender = senders.first().map_or("", |sender| sender.address).to_owned();
        Self { headers, sender, content_type, text }
    }

    /// The headers, some of which have several lines.
    pub(crate) fn headers(&self) -> impl Iterator<Item = String> + '_ {
        self.headers.iter().map(|(name, value)| folded(&format!("{name}: {value}")))
    }

    /// The whole mail for sendmail(8), which ends lines as Unix does.
    pub(crate) fn to_message(&self) -> String {
        let mut message: String = self.headers().map(|header| header + "\n").collect();
        let is_plain =
            self.text.is_ascii() && self.text.lines().all(|line| line.len() <= LINE_MAX_BYTES);
        let (encoding, text) = if is_plain {
            ("7bit", self.text.clone())
        } else {
            ("quoted-printable", quoted_printable(&self.text))
        };
        message.push_str(&format!("MIME-Version: 1.0\nContent-Type: {}\n", self.content_type));
        message.push_str(&format!("Content-Transfer-Encoding: {encoding}\n\n{text}"));
        message
    }
}

/// A mailbox as a header has it.
fn with_name(mailbox: &Mailbox<'_>) -> String {
    let name = mailbox.plain_name();
    let address = mailbox.address;
    if name.is_empty() {
        return address.to_owned();
    }
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" -_".contains(&byte));
    match encoded_words(&name) {
        words if words != name || is_plain => format!("{words} <{address}>"),
        _ => format!("\"{}\" <{address}>", name.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}

/// A header in lines that are not too long. It may be continued after each comma.
fn folded(header: &str) -> String {
    match header.len() {
        ..=ENCODED_LINE_MAX_BYTES => header.to_owned(),
        _ => header.replace(", ", ",\n "),
    }
}

/// The text of the mail.
pub(crate) fn mail_text(message: &NotificationMessage<'_, '_>, limits: MessageLimits) -> String {
    if let Some(facts) = message.about_output() {
        return output_text(facts, limits.output);
    }
    match message.single() {
        Some(facts) => notification_text(message, facts, limits),
        None => summary_text(message, limits),
    }
}

fn notification_text(
    message: &NotificationMessage<'_, '_>,
    facts: &NotificationFacts<'_>,
    limits: MessageLimits,
) -> String {
    let name = &facts.name;
    let clock = &facts.clock;
    // The output follows.
    let mut text = message.text_without_output();
    if facts.is_failing()
        && let Some(last) = facts.last_success()
    {
        text += &format!(" The last success was {}.", clock.show(last));
    }
    text += "\n\n";
    let output = last_lines(facts.output.unwrap_or_default(), LINES_MAX, limits.output);
    if !output.is_empty() {
        text += &format!("{output}\n");
    }
    let mut line = |what: &str, value: &str| text += &format!("{what:<14}{value}\n");
    if let Some(run) = &facts.execution {
        line("Due:", &clock.show(run.scheduled_for()));
    }
    if let Some(next) = facts.next {
        line("Next run:", &clock.show(next));
    }
    if let Some(id) = facts.execution_id() {
        line("All output:", &format!("bellwether output {id}"));
    }
    if facts.is_live() {
        if !facts.steps.is_stopped_roll
            && let Some(id) = facts.rerun_id(message.context)
        {
            line("Run again:", &format!("bellwether rerun {id} -f"));
        } else {
            line("Details:", &format!("bellwether why {name}"));
        }
        if facts.is_about_open_incident() {
            let node = facts.node_among_others().map(|node| format!(" --node {node}"));
            let node = escape_control(&node.unwrap_or_default());
            line("Acknowledge:", &format!("bellwether ack {name}{node} --reason TEXT"));
        }
    }
    let url = message.url(Some(facts));
    if !url.is_empty() {
        line("Dashboard:", &url);
    }
    let note = facts.note();
    if !note.trim().is_empty() {
        text += &format!("\nNote of the job:\n{}", indented(shortened(note.trim(), limits.note)));
    }
    text
}

fn summary_text(message: &NotificationMessage<'_, '_>, limits: MessageLimits) -> String {
    let mut text = format!("{}\n\n", message.text_without_output());
    let all = message::folded(message.facts.iter());
    for &(facts, count) in all.iter().take(limits.notifications) {
        text += &format!("[{}] ", facts.label());
        if count > 1
            && let Some(call) = &facts.call
        {
            text += &format!("{}, such as ", call.in_words(count));
        }
        text += &format!("{}\n", facts.headline());
        if let Some(problem) = facts.about_cluster.as_ref().and_then(ClusterFacts::problem) {
            text += &format!("  {}\n", problem.message);
        }
        if let Some(nodes) = &facts.failing_nodes {
            text += &format!("  {nodes}\n");
        }
        if !facts.steps.text.is_empty() {
            text += &format!(" {}\n", facts.steps.text);
        }
        let output = facts.output.unwrap_or_default();
        text += &last_lines(output, SUMMARY_LINES_MAX, limits.output / 4);
    }
    let left_out: usize = all.iter().skip(limits.notifications).map(|(_, count)| count).sum();
    if left_out > 0 {
        text += &format!("… and {left_out} more\n");
    }
    match message.url(None) {
        url if url.is_empty() => text += "\nAll jobs:     bellwether jobs\n",
        url => text += &format!("\nAll jobs:     {url}\n"),
    }
    text
}

/// `text` as a header can have it: as it is, or as encoded words (RFC 2047).
fn encoded_words(text: &str) -> String {
    if text.is_ascii() && !text.contains("=?") {
        return text.to_owned();
    }
    let mut words = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let word = shortened(rest, WORD_MAX_BYTES);
        rest = &rest[word.len()..];
        words.push(format!("=?UTF-8?B?{}?=", to_base64(word.as_bytes())));
    }
    words.join(" ")
}

/// `text` in lines of at most 76 characters of ASCII (RFC 2045, section 6.7).
fn quoted_printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len() * 2);
    for line in text.lines() {
        let mut length = 0;
        for (at, byte) in line.bytes().enumerate() {
            let is_last = at + 1 == line.len();
            let is_plain = matches!(byte, b'!'..=b'<' | b'>'..=b'~') || byte == b' ' && !is_last;
            let width = if is_plain { 1 } else { 3 };
            if length + width >= ENCODED_LINE_MAX_BYTES {
                out.push_str("=\n");
                length = 0;
            }
            if is_plain {
                out.push(char::from(byte));
            } else {
                out.push('=');
                for digit in [byte >> 4, byte & 0xf] {
                    out.push(char::from(b"0123456789ABCDEF"[usize::from(digit)]));
                }
            }
            length += width;
        }
        out.push('\n');
    }
    out
}
