//! The recipients of a job, rules that can never deliver a notification, and notifications that
//! were not delivered.

use std::time::Duration;

use bellwether_base::ident::{JobId, RecipientId};
use bellwether_base::text::quoted;
use bellwether_base::time::Wall;
use bellwether_job::fields::recipient::{
    OWNER, Recipient, is_marked_like_cron, mails_only_output, names_owner, own_rules,
    program_label, recipients, rules,
};
use bellwether_job::fields::value::Word;
use bellwether_job::shell_words::command_words;
use bellwether_job::{NotificationKind, NotificationRule, Spec, UndeliveredNotification};
use bellwether_scheduler::store::{Job, Subject};
use bellwether_settings::Settings;

use crate::ApiView;
use crate::types::{JobRecipient, JsonStr};

/// How long a notification waits before it is shown, in milliseconds. Normally it may wait for a
/// minute, to share a message with others.
const SHOWN_AFTER_MS: i64 = 90_000;
/// How long an unconfirmed message is shown.
const UNCONFIRMED_SHOWN: Duration = Duration::from_hours(24);
const NAME_RECIPIENT: &str = "set notify-mail, notify-webhook or notify-command";

/// Which recipients a caller may know.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct KnownRecipients {
    /// Programs and webhooks, which are secrets.
    secret: bool,
    /// Those in the settings, which no scope contains.
    of_settings: bool,
}

impl KnownRecipients {
    pub(crate) fn of(view: &ApiView<'_>, sees_secrets: bool) -> Self {
        Self { secret: sees_secrets, of_settings: !view.scope.keeps_secrets() }
    }

    /// The name of `recipient` or what stands for it, and whether the caller may know it.
    pub(super) fn label(self, recipient: &Recipient, is_of_job: bool) -> (String, bool) {
        match recipient {
            _ if !is_of_job && !self.of_settings => ("a recipient of the agent".into(), false),
            Recipient::Command(_) if !self.secret => ("a program".into(), false),
            Recipient::Webhook(_) if !self.secret => ("a webhook".into(), false),
            Recipient::Mail(_) | Recipient::Command(_) | Recipient::Webhook(_) => {
                (recipient.label(), true)
            }
        }
    }
}

/// What a node has to deliver messages with.
#[derive(Clone, Copy)]
pub struct DeliveryTools<'a> {
    /// Whether `mail-host` is set.
    pub has_mail_server: bool,
    /// Whether the program with this name or path is known to be missing.
    pub is_missing: &'a dyn Fn(&str) -> bool,
}

impl DeliveryTools<'_> {
    /// A message for each recipient in `rules` that the node `node` cannot reach.
    pub fn warnings(
        &self,
        settings: &Settings,
        rules: &[NotificationRule],
        node: &str,
    ) -> Vec<String> {
        let all = rules.iter().flat_map(recipients);
        all.filter_map(|to| self.warning(settings, &to, node)).collect()
    }

    fn warning(&self, settings: &Settings, recipient: &Recipient, node: &str) -> Option<String> {
        let (program, remedy) = match recipient {
            Recipient::Mail(_) if !self.has_mail_server => {
                ("sendmail".to_owned(), "; install a mail server, or set mail-host")
            }
            Recipient::Webhook(_) if settings.prefers_curl != Some(true) => return None,
            Recipient::Mail(_) | Recipient::Webhook(_) => ("curl".to_owned(), "; install it"),
            Recipient::Command(command) => {
                let program = command_words(command).ok()?.into_argv().into_iter().next()?;
                (program, "; install it, or allow it with chmod +x")
            }
        };
        if !(self.is_missing)(&program) {
            return None;
        }
        let to = quoted(&recipient.label());
        let program = quoted(&program_label(&program));
        Some(format!("notify: nothing reaches {to}, because {node} has no {program}{remedy}"))
    }
}

/// Who is notified about `job`, as far as the caller may know.
pub(crate) fn of_job(view: &ApiView<'_>, job: &Job, sees_secrets: bool) -> Vec<JobRecipient> {
    let known = KnownRecipients::of(view, sees_secrets);
    let mut found = Vec::new();
    for rule in rules(&job.spec, view.notification_rules).iter() {
        for recipient in recipients(rule) {
            let of_job = recipient.is_of_job(&job.spec);
            found.push(JobRecipient {
                to: known.label(&recipient, of_job).0.into(),
                on: JsonStr::all(rule.on.iter().map(|event| event.as_str())),
                after: rule.after,
                of_job,
            });
        }
    }
    found
}

/// The warnings about the recipients of the job `spec`.
pub(crate) fn notify_warnings(view: &ApiView<'_>, spec: &Spec) -> Vec<String> {
    let mut warnings = view.delivery.warnings(view.settings, &spec.notify, view.node_name);
    if spec.notify.iter().any(|rule| names_owner(&rule.mail)) {
        warnings.push(format!("notify: {OWNER} stands for the owner only in notify-mail"));
    }
    if is_marked_like_cron(&spec.metadata)
        && mails_only_output(&rules(&spec.to_bytes(), view.notification_rules))
    {
        let what = "notify: has only the event output, so a failure without output reaches nobody";
        warnings.push(format!("{what}; {NAME_RECIPIENT}"));
    }
    let rules = if spec.notify.is_empty() { view.notification_rules } else { &spec.notify };
    let alerts = rules.iter().filter(|rule| !rule.each_run);
    let afters = alerts.filter(|rule| rule.on.contains(&NotificationKind::Failure));
    if let Some(after) = afters.map(|rule| rule.after).find(|after| *after > spec.keep.max(1)) {
        warnings.push(format!(
            "keep: no failure is notified, because a rule waits for {after} in a row and the \
             history keeps only {}",
            spec.keep
        ));
    }
    warnings
}

/// Whether the settings send alerts to somebody else than `default-notify-mail`.
fn has_chosen_recipient(view: &ApiView<'_>) -> bool {
    view.notification_rules.iter().any(|rule| !rule.each_run && !rule.is_fallback())
}

pub(crate) fn settings_name_recipient(view: &ApiView<'_>) -> bool {
    view.notification_rules.iter().flat_map(recipients).next().is_some()
}

/// The warning about those of `jobs` that nobody is notified of.
pub(crate) fn without_recipient<'a>(
    view: &ApiView<'_>,
    jobs: impl Iterator<Item = &'a Job>,
) -> Option<String> {
    let has_recipient = |job: &Job| {
        let rules = rules(&job.spec, view.notification_rules);
        !mails_only_output(&rules) && rules.iter().flat_map(recipients).next().is_some()
    };
    let mut unheard = jobs.filter(|job| !has_recipient(job));
    let first = unheard.next()?;
    let others = if unheard.next().is_some() { " and other jobs" } else { "" };
    let remedy = if mails_only_output(&own_rules(&first.spec)) {
        let remedy =
            if has_chosen_recipient(view) { "add the event failure" } else { NAME_RECIPIENT };
        &format!("only its output is mailed; {remedy}")
    } else if settings_name_recipient(view) {
        "its key notify names nobody, as after MAILTO=\"\" in a crontab"
    } else {
        NAME_RECIPIENT
    };
    Some(format!("nobody is notified about {}{others}; {remedy}", first.name))
}

/// The last message to a webhook, which has not confirmed that it has got it.
#[derive(Debug)]
pub struct UnconfirmedMessage {
    /// The job of its oldest notification, or the id that stands for a node or a standing problem.
    pub job: JobId,
    /// When it was sent.
    pub sent: Wall,
}

/// The recipients whose last message was given up or is unconfirmed, including expired ones.
pub(in crate::jobs) fn unserved<'a>(view: &ApiView<'a>) -> impl Iterator<Item = RecipientId> + 'a {
    let unconfirmed = view.leads.into_iter().flat_map(|leads| leads.unconfirmed.keys());
    view.state.notifications().given_up().keys().chain(unconfirmed).copied()
}

/// The oldest notification that `to` should have got by now, about `job` or about anything. One
/// that was given up or is unconfirmed counts until `to` gets another, or for a day.
pub(in crate::jobs) fn undelivered_to(
    view: &ApiView<'_>,
    to: RecipientId,
    job: Option<JobId>,
    sees_secrets: bool,
) -> Option<UndeliveredNotification> {
    let state = view.state;
    let now = view.now.wall;
    let job_id = |subject| Subject::from_stored(subject).job();
    let visible_job = |subject| view.job(job_id(subject)?);
    let is_visible = |subject| match job_id(subject) {
        Some(_) => !view.scope.is_limited() || visible_job(subject).is_some(),
        None => !view.scope.keeps_secrets(),
    };
    let is_wanted = |subject| (job.is_none() || job == job_id(subject)) && is_visible(subject);
    let shown = |subject, since, ends_alert| {
        let recipient = state.recipient(view.notification_rules, (subject, to), ends_alert)?;
        let job_name = state.notified_name((subject, to)).unwrap_or_default().to_owned().into();
        let is_of_job = visible_job(subject).is_some_and(|job| recipient.is_of_job(&job.spec));
        let (label, is_known) =
            KnownRecipients::of(view, sees_secrets).label(&recipient, is_of_job);
        // It may quote what the recipient has responded.
        let reason = match view.leads {
            Some(leads) if is_known => leads.delivery_failures.get(&to).cloned(),
            Some(_) | None => None,
        };
        let reason = reason.unwrap_or_default().into();
        Some(UndeliveredNotification { job_name, to: label.into(), since, reason })
    };
    let given_up = state.notifications().given_up().get(&to);
    let given_up = given_up.filter(|one| now < one.until && is_wanted(one.job));
    if let Some(found) = given_up.and_then(|one| shown(one.job, one.since, false)) {
        return Some(found);
    }
    if let Some(message) = view.leads.and_then(|leads| leads.unconfirmed.get(&to))
        && now < message.sent + UNCONFIRMED_SHOWN
        && is_wanted(message.job)
        && let Some(found) = shown(message.job, message.sent, false)
    {
        return Some(found);
    }
    let (_, oldest) = state.notifications().waiting(to).find(|(_, one)| is_wanted(one.job))?;
    if now.ms_since(oldest.at) <= SHOWN_AFTER_MS {
        return None;
    }
    shown(oldest.job, oldest.at, oldest.kind.ends_alert())
}
