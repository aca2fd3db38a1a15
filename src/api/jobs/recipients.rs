//! Warnings about rules that can never deliver a notification.

use crate::api::ApiView;
use crate::job::fields::recipient::{OWNER, Recipient, names_owner, recipients};
use crate::job::shell_words::command_words;
use crate::job::{NotificationKind, NotificationRule, Spec};
use crate::json::quoted;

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
    pub fn warnings(&self, rules: &[NotificationRule], node: &str) -> Vec<String> {
        let warning = |recipient: Recipient| {
            let (program, remedy) = match &recipient {
                Recipient::Mail(_) if !self.has_mail_server => {
                    ("sendmail".to_owned(), "; install a mail server, or set mail-host")
                }
                Recipient::Mail(_) | Recipient::Webhook(_) => ("curl".to_owned(), "; install it"),
                Recipient::Command(command) => {
                    (command_words(command).ok()?.into_argv().into_iter().next()?, "")
                }
            };
            (self.is_missing)(&program).then(|| {
                let (to, program) = (quoted(&recipient.label()), quoted(&program));
                format!("notify: nothing reaches {to}, because {node} has no {program}{remedy}")
            })
        };
        rules.iter().flat_map(recipients).filter_map(warning).collect()
    }
}

/// The warnings about the recipients of the job `spec`.
pub(in crate::api) fn notify_warnings(view: &ApiView<'_>, spec: &Spec) -> Vec<String> {
    let mut warnings = view.delivery.warnings(&spec.notify, view.node_name);
    if spec.notify.iter().any(|rule| names_owner(&rule.mail)) {
        warnings.push(format!("notify: {OWNER} stands for the owner only in notify-mail"));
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
