//! The recipients of notifications.

use std::borrow::Cow;

use bellwether_base::ident::RecipientId;
use bellwether_base::rng::stable_hash;

use super::events::EventRole;
use super::mailbox::mailboxes;
use super::url::Url;
use super::value::{MASK, Texts};
use crate::shell_words::command_words;
use crate::{NotificationKind, NotificationRule, SpecReader};

/// A recipient of notifications.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Recipient {
    /// Mail addresses or local users, separated by commas.
    Mail(String),
    /// A program with its arguments.
    Command(String),
    /// A URL.
    Webhook(String),
}

impl Recipient {
    /// The id of the recipient, which every node computes alike.
    pub fn id(&self) -> RecipientId {
        let (kind, address) = match self {
            Self::Mail(address) => ("mail", address),
            Self::Command(address) => ("command", address),
            Self::Webhook(address) => ("webhook", address),
        };
        RecipientId(stable_hash(format!("{kind} {address}").as_bytes()))
    }

    /// The recipient in a log, without what may be secret: of a command only the program, and of a
    /// URL only the server.
    pub fn label(&self) -> String {
        match self {
            Self::Mail(addresses) => addresses.clone(),
            Self::Command(command) => {
                // In quotes, the whole command is one word.
                let words = command_words(command).map(|words| words.into_argv());
                program_label(words.unwrap_or_default().first().map_or("", String::as_str))
            }
            Self::Webhook(url) => Url::parse(url).map_or(MASK.into(), |url| url.origin()),
        }
    }

    /// Whether the recipient comes from the stored definition `spec`, not from the settings.
    pub fn is_of_job(&self, spec: &[u8]) -> bool {
        let rules = own_rules(spec);
        match self {
            // A deferred mail goes to some of the addresses of a rule.
            Self::Mail(_) => !rules.is_empty(),
            Self::Command(_) | Self::Webhook(_) => {
                rules.iter().flat_map(recipients).any(|own| own == *self)
            }
        }
    }
}

/// The first word of a command, up to a sign that paths rarely have. The word may be meant to set a
/// variable, be a mistyped URL, or lack the blank before an argument.
pub fn program_label(word: &str) -> String {
    let start = word.split('/').next().unwrap_or(word);
    let has_capitals =
        start.as_bytes().windows(2).any(|two| two.iter().all(u8::is_ascii_uppercase));
    if has_capitals && !start.contains(['=', ':', '$']) {
        // Without its sign, nobody knows where the name of a variable ends.
        return MASK.into();
    }
    let is_sign = |c: char| !c.is_alphanumeric() && !"/._-+~$".contains(c);
    let end = word.match_indices(is_sign).next().map(|(at, sign)| at + sign.len());
    match end.into_iter().chain(word.find("--")).min() {
        Some(end) => format!("{}{MASK}", &word[..end]),
        None => word.to_owned(),
    }
}

/// The address in the rules of the agent that stands for the `owner_email` of a job.
pub const OWNER: &str = "owner_email";

/// The first address in the rule of `default-notify-mail`. It stands for nobody, and is not valid
/// in any other rule.
const FALLBACK: &str = "<>";

impl NotificationRule {
    /// This rule of the agent for `addresses` that nobody has chosen.
    pub fn into_fallback(self, addresses: &str) -> Self {
        Self { mail: format!("{FALLBACK}, {addresses}"), ..self }
    }

    /// Whether it is a result of [`NotificationRule::into_fallback`].
    pub fn is_fallback(&self) -> bool {
        self.addresses().len() < self.mail.len()
    }

    fn addresses(&self) -> &str {
        match self.mail.split_once(", ") {
            Some((FALLBACK, addresses)) => addresses,
            Some(_) | None => &self.mail,
        }
    }
}

/// The key of `metadata` in which `migrate cron` names the node and the crontab of a job, as in
/// `db1:user:ann`.
pub const CRONTAB_KEY: &str = "crontab";
/// The key in which it has the fingerprint of the line.
pub const LINE_KEY: &str = "crontab_line";

/// The entry of `metadata` with which `migrate cron` gives a job the recipients that the settings
/// name.
pub const LIKE_CRON: (&str, &str) = ("crontab_alerts", "settings");
/// The entry that adds `default-notify-mail` to them. Jobs that were moved before 0.9.0 lack it. It
/// is no other value of [`LIKE_CRON`], for which a leader of 0.8.0 would alert nobody.
pub const DEFAULT_MAIL: (&str, &str) = ("crontab_default_mail", "yes");
/// The entry that says that the other lines of its host rely on cron. Jobs that were moved before
/// 0.6.0 lack it.
pub const BESIDE_CRON: (&str, &str) = ("crontab_beside", "cron");

/// The rules of a job with the stored definition `spec`: its own, and those of `defaults` that
/// apply to it.
pub fn rules<'r>(spec: &[u8], defaults: &'r [NotificationRule]) -> Cow<'r, [NotificationRule]> {
    let mut reader = SpecReader::new(spec);
    let owner = reader.owner_email();
    let mut rules = reader.notify().get();
    if rules.is_empty() && !defaults.iter().any(|rule| names_owner(&rule.mail)) {
        return Cow::Borrowed(defaults);
    }
    let owner = owner.get();
    let inherited = Inherited::of(spec, &rules);
    for default in defaults.iter().filter(|rule| inherited.has(rule)) {
        // The webhook would hear of a run twice.
        for own in rules.iter_mut().filter(|own| default.each_run && !own.each_run) {
            if own.webhook == default.webhook {
                own.webhook.clear();
            }
        }
        rules.push(for_owner(default, &owner));
    }
    Cow::Owned(rules)
}

/// Which rules of the settings a job has beside its own.
#[derive(Clone, Copy)]
enum Inherited {
    All,
    /// All but the fallback, for a moved line without [`DEFAULT_MAIL`].
    Chosen,
    /// Only those for Dkron's webhooks, because programs keep their records by them.
    EachRun,
}

impl Inherited {
    /// For the job with the stored definition `spec`, which has the rules `own`.
    fn of(spec: &[u8], own: &[NotificationRule]) -> Self {
        let is_problem = |kind: &NotificationKind| {
            matches!(kind.traits().role, EventRole::Alert | EventRole::Miss)
        };
        // A rule without events is `notify = none`.
        if own.iter().any(|rule| rule.on.is_empty() || rule.on.iter().any(is_problem)) {
            return Self::EachRun;
        }
        if !mails_only_output(own) {
            return Self::All;
        }
        let metadata = SpecReader::new(spec).metadata().get();
        if metadata.contains_key(DEFAULT_MAIL.0) {
            Self::All
        } else if is_marked_like_cron(&metadata) {
            Self::Chosen
        } else if metadata.contains_key(CRONTAB_KEY) {
            // An old version has moved this line, and a false test in it still counts as a failure.
            Self::EachRun
        } else {
            Self::All
        }
    }

    fn has(self, rule: &NotificationRule) -> bool {
        match self {
            Self::All => true,
            Self::Chosen => !rule.is_fallback(),
            Self::EachRun => rule.each_run,
        }
    }
}

/// Whether `metadata` has [`LIKE_CRON`].
pub fn is_marked_like_cron(metadata: &Texts) -> bool {
    let (key, value) = LIKE_CRON;
    metadata.get(key).is_some_and(|own| own == value)
}

/// Whether there are `rules`, and they have no other event than the output of a run.
pub fn mails_only_output(rules: &[NotificationRule]) -> bool {
    !rules.is_empty() && rules.iter().all(|rule| rule.on == [NotificationKind::Output])
}

/// The rules in the stored definition `spec`.
pub fn own_rules(spec: &[u8]) -> Vec<NotificationRule> {
    SpecReader::new(spec).notify().get()
}

/// The rules for notifications about nodes, which have no owner.
pub fn node_rules(defaults: &[NotificationRule]) -> Vec<NotificationRule> {
    defaults.iter().map(|rule| for_owner(rule, "")).collect()
}

/// Whether [`OWNER`] is among `addresses`.
pub fn names_owner(addresses: &str) -> bool {
    addresses.split(", ").any(|address| address == OWNER)
}

/// `rule` with the valid addresses of the owner of a job.
fn for_owner(rule: &NotificationRule, owner: &str) -> NotificationRule {
    let owner: Vec<&str> = mailboxes(owner).flatten().map(|mailbox| mailbox.address).collect();
    let owner = owner.join(", ");
    let all = rule.mail.split(", ").map(|address| if address == OWNER { &*owner } else { address });
    let all: Vec<&str> = all.filter(|address| !address.is_empty()).collect();
    NotificationRule { mail: all.join(", "), ..rule.clone() }
}

/// The recipients of a rule.
pub fn recipients(rule: &NotificationRule) -> impl Iterator<Item = Recipient> + '_ {
    let all = [
        (rule.addresses(), Recipient::Mail as fn(String) -> Recipient),
        (&rule.command, Recipient::Command),
        (&rule.webhook, Recipient::Webhook),
    ];
    let named = all.into_iter().filter(|(address, _)| !address.is_empty());
    named.map(|(address, recipient)| recipient(address.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Spec;

    #[test]
    fn a_label_has_no_secret() {
        for (recipient, wanted) in [
            (Recipient::Command("/opt/a=b/tell --token hush".into()), "/opt/a=********"),
            (Recipient::Command("TOKEN=hu/sh tell".into()), "TOKEN=********"),
            (Recipient::Webhook("https://u:hush@h:81/hush".into()), "https://h:81"),
            (Recipient::Webhook("https://u:hu/sh@h/".into()), MASK),
        ] {
            assert_eq!(recipient.label(), wanted);
        }
    }

    #[test]
    fn the_fallback_is_only_for_jobs_that_alert_nobody_else() {
        let defaults = [NotificationRule::default().into_fallback("root")];
        assert!(super::super::notify::addresses(&defaults[0].mail).is_err());
        let rule =
            |mail: &str, on| NotificationRule { mail: mail.into(), on, ..Default::default() };
        for (notify, wanted) in [
            (vec![], "root"),
            (vec![rule("", vec![])], ""),
            (vec![rule("ann", vec![NotificationKind::Failure])], "ann"),
            (vec![rule("ann", vec![NotificationKind::Output])], "ann root"),
        ] {
            let spec = Spec { notify, source_file: "/d/a".into(), ..Spec::default() };
            let rules = rules(&spec.to_bytes(), &defaults);
            let labels = Vec::from_iter(rules.iter().flat_map(recipients).map(|to| to.label()));
            assert_eq!(labels.join(" "), wanted, "{:?}", spec.notify);
        }
    }

    #[test]
    fn stored_rules_can_be_read_by_themselves() {
        let rule =
            |mail: &str| NotificationRule { mail: mail.into(), ..NotificationRule::default() };
        let notify = vec![rule("a, b"), rule("c")];
        let expect = Some(std::time::Duration::from_hours(1));
        let spec = Spec { name: "x".into(), notify: notify.clone(), expect, ..Spec::default() };
        let bytes = spec.to_bytes();
        let mut reader = SpecReader::new(&bytes);
        assert_eq!(reader.notify().get(), notify);
        assert_eq!(reader.expect().json(), b"\"1h0m0s\"");
    }
}
