//! The processes that deliver messages. All that is secret or comes from users is in their standard
//! input, which neither the list of processes nor a shell ever has.

use std::collections::BTreeMap;

use bellwether_base::exec::order::{INPUT_MAX_BYTES, Program, TAIL_MAX_BYTES};
use bellwether_base::ident::{Index, NotificationId};
use bellwether_base::text::shortened;
use bellwether_core::cron::civil::format_utc;
use bellwether_core::job::NotificationKind;
use bellwether_core::job::fields::http::{CURL, CurlOption, STATUS, config};
use bellwether_core::job::fields::recipient::Recipient;
use bellwether_core::job::fields::url::Url;
use bellwether_core::job::fields::value::ZERO_TIME;
use bellwether_core::job::shell_words::command_words;
use bellwether_core::store::{Execution, Notification};

use super::context::MessageContext;
use super::escaping::{BodyType, TemplateValue};
use super::facts::NotificationFacts;
use super::mail::{MAIL_MAX_BYTES, NotificationMail, mail_text};
use super::message::{MessageLimits, NotificationMessage, output_record, relevant};
use super::payload::{Payload, payload};
use super::settings::{Heartbeat, NotificationSettings};
use super::template::{Template, content_type};
use super::{redirect, smtp};

/// The program for mails, which every mail server has. It reads the recipients from the mail.
const SENDMAIL: [&str; 3] = ["sendmail", "-i", "-t"];
/// How long a request may take, in seconds.
const SECONDS_MAX: &str = "20";

/// A process that delivers a message. [`outcome`](super::outcome()) judges its end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delivery {
    /// The program to execute.
    pub program: Program,
    /// Its environment.
    pub env: Vec<(String, String)>,
    /// Its standard input, at most [`INPUT_MAX_BYTES`].
    pub input: String,
}

/// The limits to try, until the message is short enough. With the last ones, each message is,
/// except a mail with a long template.
const LIMITS: [MessageLimits; 4] = [
    MessageLimits { output: 10 * 1024, note: 4_096, notifications: 100 },
    MessageLimits { output: 4 * 1024, note: 1_024, notifications: 40 },
    MessageLimits { output: 1_024, note: 512, notifications: 10 },
    MessageLimits { output: 0, note: 128, notifications: 3 },
];

/// The process that tells `recipient` of `notices`, which are in order of their ids. `dropped`
/// further notifications are only counted. `outputs` has what [`output_records`] has requested.
pub fn compose(
    context: &MessageContext<'_>,
    recipient: &Recipient,
    notifications: &[(NotificationId, &Notification)],
    dropped: u32,
    outputs: &[(Index, Option<Vec<u8>>)],
) -> Delivery {
    let outputs: BTreeMap<Index, &[u8]> = outputs
        .iter()
        .filter_map(|(record, output)| Some((*record, &**output.as_ref()?)))
        .collect();
    let output = |run: &Execution| outputs.get(&output_record(run)?).copied();
    let facts = |(_, notification)| NotificationFacts::new(context, notification, output);
    let id = notifications.first().map_or(NotificationId(0), |(id, _)| *id);
    let facts: Vec<_> = relevant(notifications.to_vec()).into_iter().map(facts).collect();
    let message = NotificationMessage { context, id, facts: &facts, dropped, has_output: true };
    let is_report = message.single().is_some_and(|facts| facts.notification.report.is_some());
    let [usual, .., shortest] = LIMITS;
    // A report has all of the output that is kept, if that fits.
    if is_report {
        let limits = MessageLimits { output: TAIL_MAX_BYTES, ..usual };
        let (delivery, fits) = deliver(&message, recipient, for_recipient(limits, recipient));
        if fits {
            return delivery;
        }
    }
    for limits in LIMITS {
        let (delivery, fits) = deliver(&message, recipient, for_recipient(limits, recipient));
        if fits {
            return delivery;
        }
    }
    deliver(&message, recipient, shortest).0
}

/// The outbox gives a program only as many notifications as fit, so none need be left out.
fn for_recipient(limits: MessageLimits, recipient: &Recipient) -> MessageLimits {
    match recipient {
        Recipient::Mail(_) => limits,
        Recipient::Webhook(_) | Recipient::Command(_) => {
            MessageLimits { notifications: usize::MAX, ..limits }
        }
    }
}

/// The process that delivers `message`, and whether its input is short enough.
fn deliver(
    message: &NotificationMessage<'_, '_>,
    recipient: &Recipient,
    limits: MessageLimits,
) -> (Delivery, bool) {
    let settings = message.context.settings;
    let (program, input, max) = match recipient {
        Recipient::Mail(addresses) => {
            let is_output = message.about_output().is_some();
            let text = match &settings.mail_template {
                Some(template) if !is_output => filled_mail(template, message, limits),
                _ => mail_text(message, limits),
            };
            let mail = NotificationMail::new(message, addresses, text);
            let (program, input) = match &settings.mail_server {
                Some(server) => {
                    let limit = ("max-time", Some(SECONDS_MAX.into()));
                    let options = smtp::options(server, &mail, addresses, message.context.attempt);
                    curl(options.into_iter().chain([limit]))
                }
                None => (Program::of(&SENDMAIL), mail.to_message()),
            };
            (program, input, if is_output { INPUT_MAX_BYTES } else { MAIL_MAX_BYTES })
        }
        Recipient::Webhook(url) => {
            let (program, input) = curl(post(message, url, limits));
            (program, input, INPUT_MAX_BYTES)
        }
        Recipient::Command(command) => {
            (program(command), payload(message, limits) + "\n", INPUT_MAX_BYTES)
        }
    };
    let fits = input.len() <= max;
    (Delivery { program, env: settings.env(), input }, fits)
}

/// `template`, filled once for each notification: its names are those of one run.
fn filled_mail(
    template: &Template,
    message: &NotificationMessage<'_, '_>,
    limits: MessageLimits,
) -> String {
    let fill = |facts| {
        let single = NotificationMessage { facts, dropped: 0, ..*message };
        template.fill(BodyType::Plain, values(&single, template, limits))
    };
    let mut parts: Vec<String> =
        message.facts.chunks(1).take(limits.notifications).map(fill).collect();
    let others = message.facts.len() - parts.len() + message.dropped as usize;
    if others > 0 {
        parts.push(format!("and {others} more"));
    }
    let lines = parts.iter().map(|part| format!("{}\n", part.trim_end_matches('\n')));
    lines.collect::<Vec<_>>().join("\n")
}

/// The process that tells somebody else that the cluster works; `None` if nobody is to be notified.
pub fn heartbeat(settings: &NotificationSettings) -> Option<Delivery> {
    let (program, input) = match settings.heartbeat.as_ref()? {
        Heartbeat::Command(command) => (program(command), String::new()),
        Heartbeat::Url(url) => {
            let follow = [("location", None), ("max-redirs", Some(redirect::REDIRECTS_MAX.into()))];
            curl(request(url).into_iter().chain(follow))
        }
    };
    Some(Delivery { program, env: settings.env(), input })
}

/// The program in a setting or a definition, which was checked when it was read.
fn program(command: &str) -> Program {
    let words = command_words(command).map(|words| words.into_argv());
    Program::Words(words.unwrap_or_else(|_| vec![command.to_owned()]))
}

fn curl(options: impl IntoIterator<Item = CurlOption>) -> (Program, String) {
    (Program::of(&CURL), config(options))
}

/// The options of each request over HTTP.
fn request(url: &str) -> Vec<CurlOption> {
    vec![
        ("url", Some(Url::parse(url).map_or(url.to_owned(), |url| url.for_curl()))),
        ("globoff", None),
        ("proto", Some("=http,https".into())),
        // The option `fail` would discard the body, which often says what is wrong.
        ("write-out", Some(format!("{STATUS}%{{http_code}}\n"))),
        ("no-buffer", None),
        ("silent", None),
        ("show-error", None),
        ("max-time", Some(SECONDS_MAX.into())),
    ]
}

/// The options that post `message` to a webhook.
fn post(
    message: &NotificationMessage<'_, '_>,
    url: &str,
    limits: MessageLimits,
) -> Vec<CurlOption> {
    let settings = message.context.settings;
    let are_starts =
        message.facts.iter().all(|facts| facts.notification.kind == NotificationKind::Start);
    let starts = if are_starts { settings.start_webhook.as_ref() } else { None };
    let format = starts.into_iter().chain(&settings.webhook).find(|format| format.url == url);
    let mut headers = format.map_or(Vec::new(), |format| format.headers.clone());
    let template = format.and_then(|format| format.template.as_ref());
    let body_type = template.map_or(BodyType::Json, |template| template.body_type(&headers));
    let body = template.map(|template| template.fill(body_type, values(message, template, limits)));
    if content_type(&headers).is_none() {
        headers.push(format!("Content-Type: {}", body_type.name()));
    }
    headers.push(format!("Idempotency-Key: {}", message.unique_id()));
    // Without this, curl may wait for a permission to send a long body.
    headers.push("Expect:".into());
    let mut options = request(url);
    options.extend(redirect::options());
    options.extend(headers.into_iter().map(|header| ("header", Some(header))));
    options.push(("data-raw", Some(body.unwrap_or_else(|| payload(message, limits)))));
    options
}

/// The function that gives a template its values.
fn values(
    message: &NotificationMessage<'_, '_>,
    template: &Template,
    limits: MessageLimits,
) -> impl Fn(&str) -> TemplateValue {
    let text_max = limits.output.max(limits.note);
    let message = NotificationMessage { has_output: template.has_output(), ..*message };
    move |name| {
        let TemplateValue { text, json } = value(&message, name, limits);
        TemplateValue { text: shortened(&text, text_max).to_owned(), json }
    }
}

/// The value of a name in a template.
fn value(
    message: &NotificationMessage<'_, '_>,
    name: &str,
    limits: MessageLimits,
) -> TemplateValue {
    let single = message.single();
    let ending = single.and_then(NotificationFacts::ending);
    let text = match name {
        "Report" => mail_text(message, limits),
        "JobName" => Vec::from_iter(message.facts.iter().map(|facts| &*facts.name)).join(", "),
        "ReportingNode" => message.context.settings.node_name.clone(),
        "StartTime" => {
            let run = single.and_then(|facts| facts.execution);
            let ordered = run.map(|run| run.run.not_before.unwrap_or(run.claimed));
            ending.map(|ending| ending.started).or(ordered).map_or(ZERO_TIME.into(), format_utc)
        }
        "FinishedAt" => ending.map_or(ZERO_TIME.into(), |ending| format_utc(ending.finished)),
        "Success" => {
            let is_good = |facts: &NotificationFacts<'_>| match facts.notification.kind {
                NotificationKind::Output => facts.has_succeeded(),
                kind => matches!(kind, NotificationKind::Recovery | NotificationKind::Success),
            };
            message.facts.iter().all(is_good).to_string()
        }
        "NodeName" => single.map_or_else(String::new, |facts| facts.node.clone()),
        "Output" => {
            let output = single.and_then(|facts| facts.output).unwrap_or_default();
            let start = output.len().saturating_sub(limits.output);
            String::from_utf8_lossy(&output[start..]).into_owned()
        }
        key => return Payload::new(message, limits).value(key),
    };
    let json = if name == "Success" { Some(text.clone()) } else { None };
    TemplateValue { text, json }
}
