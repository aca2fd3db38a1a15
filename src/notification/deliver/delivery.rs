//! The processes that deliver messages. All that is secret or comes from users is in their standard
//! input, which neither the list of processes nor a shell ever has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_api_types::Quorum;
use bellwether_base::exec::REQUEST;
use bellwether_base::exec::order::{
    DELIVERY_INPUT_MAX_BYTES, INPUT_MAX_BYTES, Program, SpawnExtras, SpawnOrder, TAIL_MAX_BYTES,
};
use bellwether_base::ident::{Index, Instance, JobId, NotificationId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_base::text::shortened;
use bellwether_base::time::Wall;
use bellwether_cron::Zones;
use bellwether_cron::civil::format_utc;
use bellwether_job::NotificationKind;
use bellwether_job::fields::http::{CURL, CurlOption, REDIRECTIONS_MAX, config, without_body};
use bellwether_job::fields::recipient::Recipient;
use bellwether_job::fields::request::SAME_URL_ONLY;
use bellwether_job::fields::response::STATUS;
use bellwether_job::fields::url::Url;
use bellwether_job::fields::value::ZERO_TIME;
use bellwether_job::shell_words::command_words;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{Execution, Notification, State, Subject};

use super::smtp;
use crate::decide::outages::Outage;
use crate::settings::{Heartbeat, NotificationSettings, WebhookFormat};
use crate::wording::context::MessageContext;
use crate::wording::escaping::{BodyType, TemplateValue};
use crate::wording::facts::NotificationFacts;
use crate::wording::mail::{MAIL_MAX_BYTES, NotificationMail, mail_text};
use crate::wording::message::{
    MessageLimits, NotificationMessage, OUTPUTS_MAX, output_record, relevant,
};
use crate::wording::payload::{Payload, payload};
use crate::wording::template::{Template, content_type};

/// The program for mails, which every mail server has. It reads the recipients from the mail.
const SENDMAIL: [&str; 3] = ["sendmail", "-i", "-t"];
/// How long a request may take, in seconds.
const SECONDS_MAX: &str = "20";
/// How long a process may take to deliver a message, and then to end after SIGTERM.
const TIMEOUT: Duration = Duration::from_secs(30);
const KILL_GRACE: Duration = Duration::from_secs(5);

/// A process that delivers a message. [`outcome`](crate::outcome()) judges its end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delivery {
    /// The program to execute.
    pub program: Program,
    /// Its environment.
    pub env: Vec<(String, String)>,
    /// Its standard input. Only a mail with a long output has more than [`INPUT_MAX_BYTES`].
    pub input: String,
}

impl Delivery {
    /// The order that makes the launcher `instance` start it as `run`.
    pub fn order(self, run: RunId, instance: Instance) -> SpawnOrder {
        SpawnOrder {
            run,
            instance,
            program: self.program,
            env: self.env,
            cwd: None,
            timeout_ms: TIMEOUT.as_millis() as u64,
            kill_grace_ms: KILL_GRACE.as_millis() as u64,
            tail_max_bytes: TAIL_MAX_BYTES as u32,
            extras: Box::new(SpawnExtras { input: self.input, ..SpawnExtras::default() }),
        }
    }
}

impl Outage {
    /// The process that tells `recipient` of it, in this `attempt`.
    pub fn compose(
        &self,
        settings: &NotificationSettings,
        zones: &dyn Zones,
        default_zone: &str,
        recipient: &Recipient,
        attempt: u32,
        now: Wall,
    ) -> Delivery {
        let context = &MessageContext {
            state: &State::new(),
            scheduler: &Scheduler::default(),
            zones,
            default_zone,
            groups: &[],
            can_rerun: &|_, _| false,
            settings,
            failed: &BTreeSet::new(),
            runs_left: &BTreeMap::new(),
            quorum: Quorum { voters: 0, responding: 0, full: 0, has_leader: false },
            attempt,
            now,
        };
        let kind =
            if self.is_over { NotificationKind::Recovery } else { NotificationKind::Failure };
        let notification = Notification {
            since: self.since,
            first: if self.is_over { Some(self.message_id(self.since)) } else { None },
            // No job has this id. The facts about the outage replace those of the subject.
            ..Notification::new(Subject::Job(JobId(0)), recipient.id(), kind, now)
        };
        let facts = &[NotificationFacts::new(context, &notification, |_| None).about_outage(self)];
        let id = self.message_id(self.changed);
        let message = NotificationMessage { context, id, facts, dropped: 0, has_output: false };
        deliver(&message, recipient, LIMITS[0])
    }

    /// The id of the message about its change `at` this time. Recipients may ignore one that they
    /// know, so it is the same in each attempt, and differs between senders.
    fn message_id(&self, at: Wall) -> NotificationId {
        let key = format!("{} {} {}", self.kind.name(), self.node, at.0);
        NotificationId(stable_hash(key.as_bytes()))
    }
}

/// The limits to try, until the message is short enough. With the last ones, each message is,
/// except a mail with a long template.
const LIMITS: [MessageLimits; 4] = [
    MessageLimits { output: 10 * 1024, note: 4_096, notifications: 100 },
    MessageLimits { output: 4 * 1024, note: 1_024, notifications: 40 },
    MessageLimits { output: 1_024, note: 512, notifications: 10 },
    MessageLimits { output: 0, note: 128, notifications: 3 },
];

/// The process that tells `recipient` of `notifications`, which are in order of their ids.
/// `dropped` further ones are only counted. `outputs` has what [`output_records`] has requested.
pub fn compose(
    context: &MessageContext<'_>,
    recipient: &Recipient,
    notifications: &[(NotificationId, &Notification)],
    dropped: u32,
    outputs: &[(Index, Option<Vec<u8>>)],
) -> Delivery {
    let output_of = |run: &Execution| shown_output(run, outputs);
    let mut facts = Vec::new();
    for (_, notification) in relevant(context.state, notifications.to_vec()) {
        facts.push(NotificationFacts::new(context, notification, output_of));
    }
    let id = match notifications.first() {
        Some((id, _)) => *id,
        None => NotificationId(0),
    };
    let message = NotificationMessage { context, id, facts: &facts, dropped, has_output: true };
    let is_report = message.single().is_some_and(|facts| facts.notification.report.is_some());
    let [usual, .., shortest] = LIMITS;
    if let Some(delivery) = deliver_long_output(&message, recipient) {
        return delivery;
    }
    // A report has all of the output that is kept, if that fits.
    let whole_output = MessageLimits { output: TAIL_MAX_BYTES, ..usual };
    if is_report && let Some(delivery) = deliver_if_fits(&message, recipient, whole_output) {
        return delivery;
    }
    for limits in LIMITS {
        if let Some(delivery) = deliver_if_fits(&message, recipient, limits) {
            return delivery;
        }
    }
    deliver(&message, recipient, shortest)
}

/// What a message has of the output of `run`.
fn shown_output<'o>(run: &Execution, outputs: &'o [(Index, Option<Vec<u8>>)]) -> Option<&'o [u8]> {
    let record = output_record(run)?;
    let at = outputs.iter().position(|(read, _)| *read == record)?;
    let output = outputs[at].1.as_deref()?;
    if at < OUTPUTS_MAX {
        return Some(output);
    }
    Some(without_body(output, run.run.outcome()?.exit_code?))
}

/// The process that mails more of an output than its tail, if `message` has more, and that fits.
fn deliver_long_output(
    message: &NotificationMessage<'_, '_>,
    recipient: &Recipient,
) -> Option<Delivery> {
    let max_bytes = match message.context.settings.mail_server {
        Some(_) => smtp::OPTIONS_MAX_BYTES,
        None => DELIVERY_INPUT_MAX_BYTES,
    };
    let mut output = message.about_output()?.output?.len().min(max_bytes);
    while output > TAIL_MAX_BYTES {
        let delivery = deliver(message, recipient, MessageLimits { output, ..LIMITS[0] });
        if delivery.input.len() <= max_bytes {
            return Some(delivery);
        }
        // The headers and the encoding have made it too long.
        output -= output / 4;
    }
    None
}

/// The process that delivers `message`; `None` if its input is too long.
fn deliver_if_fits(
    message: &NotificationMessage<'_, '_>,
    recipient: &Recipient,
    limits: MessageLimits,
) -> Option<Delivery> {
    let delivery = deliver(message, recipient, for_recipient(limits, recipient));
    let max_bytes = match recipient {
        Recipient::Mail(_) if message.about_output().is_none() => MAIL_MAX_BYTES,
        Recipient::Mail(_) | Recipient::Webhook(_) | Recipient::Command(_) => INPUT_MAX_BYTES,
    };
    if delivery.input.len() <= max_bytes { Some(delivery) } else { None }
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

/// The process that delivers `message`.
fn deliver(
    message: &NotificationMessage<'_, '_>,
    recipient: &Recipient,
    limits: MessageLimits,
) -> Delivery {
    let settings = message.context.settings;
    match recipient {
        Recipient::Mail(addresses) => send_mail(message, addresses, limits),
        Recipient::Webhook(url) => send(&REQUEST, settings, post(message, url, limits)),
        Recipient::Command(command) => {
            run_command(settings, command, payload(message, limits) + "\n")
        }
    }
}

fn send_mail(
    message: &NotificationMessage<'_, '_>,
    addresses: &str,
    limits: MessageLimits,
) -> Delivery {
    let settings = message.context.settings;
    let is_output = message.about_output().is_some();
    let text = match &settings.mail_template {
        Some(template) if !is_output => filled_mail(template, message, limits),
        _ => mail_text(message, limits),
    };
    let mail = NotificationMail::new(message, addresses, text);
    let Some(server) = &settings.mail_server else {
        let mut words = SENDMAIL.to_vec();
        // Every second attempt is for a mail server that refuses the option.
        if mail.sender.contains('@') && !message.context.attempt.is_multiple_of(2) {
            words.extend(["-f", &mail.sender]);
        }
        return Delivery {
            program: Program::of(&words),
            env: settings.env(),
            input: mail.to_message(),
        };
    };
    let mut options = smtp::options(server, &mail, addresses, message.context.attempt);
    options.push(("max-time", Some(SECONDS_MAX.into())));
    send(&CURL, settings, options)
}

/// `template`, filled once for each notification: its names are those of one run.
fn filled_mail(
    template: &Template,
    message: &NotificationMessage<'_, '_>,
    limits: MessageLimits,
) -> String {
    let mut parts = Vec::new();
    for facts in message.facts.chunks(1).take(limits.notifications) {
        let single = NotificationMessage { facts, dropped: 0, ..*message };
        parts.push(template.fill(BodyType::Plain, values(&single, template, limits)));
    }
    let others = message.facts.len() - parts.len() + message.dropped as usize;
    if others > 0 {
        parts.push(format!("and {others} more"));
    }
    let paragraphs: Vec<&str> = parts.iter().map(|part| part.trim_end_matches('\n')).collect();
    if paragraphs.is_empty() { String::new() } else { paragraphs.join("\n\n") + "\n" }
}

/// The process that tells somebody else that the cluster works; `None` if nobody is to be notified.
pub fn heartbeat(settings: &NotificationSettings) -> Option<Delivery> {
    match settings.heartbeat.as_ref()? {
        Heartbeat::Command(command) => Some(run_command(settings, command, String::new())),
        Heartbeat::Url(url) => {
            let mut options = request(url);
            options.push(("location", None));
            options.push(("max-redirs", Some(REDIRECTIONS_MAX.to_string())));
            Some(send(&REQUEST, settings, options))
        }
    }
}

/// `command` is from a setting or a definition, and was checked when that was read.
fn run_command(settings: &NotificationSettings, command: &str, input: String) -> Delivery {
    let program = match command_words(command) {
        Ok(words) => Program::discarding(words.discarded(), words.into_argv()),
        Err(_) => Program::of(&[command]),
    };
    Delivery { program, env: settings.env(), input }
}

fn send(program: &[&str], settings: &NotificationSettings, options: Vec<CurlOption>) -> Delivery {
    Delivery { program: Program::of(program), env: settings.env(), input: config(options) }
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
    let format = webhook_format(message, url);
    let mut headers = Vec::new();
    let mut template = None;
    if let Some(format) = format {
        headers.clone_from(&format.headers);
        template = format.template.as_ref();
    }
    let body_type = match template {
        Some(template) => template.body_type(&headers),
        None => BodyType::Json,
    };
    let body = match template {
        Some(template) => template.fill(body_type, values(message, template, limits)),
        None => payload(message, limits),
    };
    if content_type(&headers).is_none() {
        headers.push(format!("Content-Type: {}", body_type.name()));
    }
    headers.push(format!("Idempotency-Key: {}", message.unique_id()));
    // Without this, curl may wait for a permission to send a long body.
    headers.push("Expect:".into());
    let mut options = request(url);
    options.push((SAME_URL_ONLY, None));
    options.extend(headers.into_iter().map(|header| ("header", Some(header))));
    options.push(("data-raw", Some(body)));
    options
}

/// The format that the settings have for `message` to the webhook `url`, if any.
fn webhook_format<'a>(
    message: &NotificationMessage<'_, 'a>,
    url: &str,
) -> Option<&'a WebhookFormat> {
    let settings = message.context.settings;
    let are_starts =
        message.facts.iter().all(|facts| facts.notification.kind == NotificationKind::Start);
    if are_starts
        && let Some(format) = &settings.start_webhook
        && format.url == url
    {
        return Some(format);
    }
    settings.webhook.as_ref().filter(|format| format.url == url)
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
    let text = match name {
        "Report" => mail_text(message, limits),
        "JobName" => {
            let names: Vec<&str> = message.facts.iter().map(|facts| &*facts.name).collect();
            names.join(", ")
        }
        "ReportingNode" => message.context.settings.node_name.clone(),
        "StartTime" => match single.and_then(start_time) {
            Some(started) => format_utc(started),
            None => ZERO_TIME.into(),
        },
        "FinishedAt" => match single.and_then(NotificationFacts::ending) {
            Some(ending) => format_utc(ending.finished),
            None => ZERO_TIME.into(),
        },
        "Success" => {
            let text = message.facts.iter().all(is_success).to_string();
            return TemplateValue { json: Some(text.clone()), text };
        }
        "NodeName" => match single {
            Some(facts) => facts.node.clone(),
            None => String::new(),
        },
        "Output" => {
            let output = single.and_then(|facts| facts.output).unwrap_or_default();
            let start = output.len().saturating_sub(limits.output);
            String::from_utf8_lossy(&output[start..]).into_owned()
        }
        key => return Payload::new(message, limits).value(key),
    };
    TemplateValue { text, json: None }
}

/// When the run has started or, if it has not ended, when it was ordered.
fn start_time(facts: &NotificationFacts<'_>) -> Option<Wall> {
    if let Some(ending) = facts.ending() {
        return Some(ending.started);
    }
    let execution = facts.execution?;
    Some(execution.run.not_before.unwrap_or(execution.claimed))
}

fn is_success(facts: &NotificationFacts<'_>) -> bool {
    match facts.notification.kind {
        NotificationKind::Output => facts.has_succeeded(),
        kind => matches!(kind, NotificationKind::Recovery | NotificationKind::Success),
    }
}
