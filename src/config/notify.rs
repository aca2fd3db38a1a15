//! The settings for notifications: who is notified what about jobs without rules of their own, and
//! how.
//!
//! Dkron's settings for notifications are among them. Its webhooks get a request for each run.

use bellwether_base::exec::PROXY_VARIABLES;
use bellwether_job::fields::notify::kinds;
use bellwether_job::fields::url::is_url;
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_notification::{
    Heartbeat, MailServer, NotificationSettings, OWNER, Template, TemplateFlaw, WebhookFormat,
};
use bellwether_settings::SMTP_PORT;

use super::World;
use super::given::{Findings, SettingSource};
use super::value::{Address, EffectiveValues, Value};

/// Whether the setting `name` is read only here, so that a reload applies it.
pub(super) fn is_reloaded(name: &str) -> bool {
    const PREFIXES: [&str; 6] =
        ["notify-", "default-notify-", "heartbeat", "mail-", "webhook-", "pre-webhook-"];
    name != "notify-no-leader" && PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

impl Findings {
    /// The settings of the agent for notifications, without the password in `mail-password-file`.
    pub(super) fn notifications(
        &mut self,
        values: &EffectiveValues,
        world: &World,
    ) -> NotificationSettings {
        let text = |name| values.text(name).unwrap_or_default();
        let mail_server = self.mail_server(values, world);
        let mail_from = match values.text("mail-from") {
            None if mail_server.is_some() => format!("bellwether@{}", world.hostname),
            from => from.unwrap_or_default(),
        };
        let endpoint =
            ["webhook-endpoint", "webhook-url"].into_iter().find(|url| values.text(url).is_some());
        let webhook = endpoint
            .and_then(|url| self.format(values, [url, "webhook-payload", "webhook-headers"]));
        let start_webhook = self
            .format(values, ["pre-webhook-endpoint", "pre-webhook-payload", "pre-webhook-headers"]);
        let rules = self.rules(values, webhook.as_ref(), start_webhook.as_ref());
        let url = text("notify-url");
        let url = url.trim_end_matches('/');
        let heartbeat = values.text("heartbeat").map(|heartbeat| {
            if is_url(&heartbeat) {
                Heartbeat::Url(heartbeat)
            } else {
                Heartbeat::Command(heartbeat)
            }
        });
        NotificationSettings {
            rules,
            mail_from,
            mail_subject_prefix: text("mail-subject-prefix"),
            mail_template: values.text("mail-payload").and_then(|text| Template::read(&text).ok()),
            mail_server,
            webhook,
            start_webhook,
            url: url.strip_suffix("/ui").unwrap_or(url).to_owned(),
            heartbeat,
            reminds: values.settings.notify_remind.is_some(),
            node_name: String::new(),
            path: world.variable("PATH").map_or_else(String::new, with_sbin),
        }
    }

    /// The rules for the jobs that have none of their own.
    fn rules(
        &mut self,
        values: &EffectiveValues,
        webhook: Option<&WebhookFormat>,
        start_webhook: Option<&WebhookFormat>,
    ) -> Vec<NotificationRule> {
        let text = |name| values.text(name).unwrap_or_default();
        let owner = values.given("mail-host").map(|_| OWNER.to_owned());
        let rule = NotificationRule {
            mail: values.text("notify-mail").or(owner).unwrap_or_default(),
            command: text("notify-command"),
            webhook: text("notify-webhook"),
            on: kinds(&text("notify-on").into()).unwrap_or_default(),
            after: values.settings.notify_after,
            remind: values.settings.notify_remind,
            each_run: false,
        };
        let only = |webhook: &WebhookFormat, on: &[NotificationKind]| {
            let mail = String::new();
            let command = String::new();
            let webhook = webhook.url.clone();
            NotificationRule { mail, command, webhook, on: on.into(), each_run: true, ..rule }
        };
        let ends = [NotificationKind::Failure, NotificationKind::Success];
        let ends = if values.given("notify-on").is_some() { &*rule.on } else { &ends };
        let mut rules: Vec<NotificationRule> =
            webhook.iter().map(|webhook| only(webhook, ends)).collect();
        rules.extend(start_webhook.iter().map(|webhook| only(webhook, &[NotificationKind::Start])));
        if [&rule.mail, &rule.command, &rule.webhook].iter().any(|to| !to.is_empty()) {
            rules.insert(0, rule);
        } else if rules.is_empty()
            && let Some(mail) = values.text("default-notify-mail")
            && mail != "none"
        {
            rules.push(rule.into_fallback(&mail));
        }
        if rules.is_empty() {
            for name in ["notify-on", "notify-after"] {
                if let Some(given) = values.given(name) {
                    let others = "notify-mail, notify-command or notify-webhook";
                    self.warn(format!("{given}: has no effect without {others}"));
                }
            }
        }
        rules
    }

    /// Warns if the agent's environment names a proxy, and none is among the `passed` variables.
    pub(super) fn unused_proxies(&mut self, passed: &[(String, String)], world: &World) {
        let is_set = |name: &&str| world.variable(name).is_some_and(|value| !value.is_empty());
        let set: Vec<&str> = PROXY_VARIABLES.into_iter().filter(is_set).collect();
        if !set.is_empty() && !passed.iter().any(|(name, _)| set.contains(&name.as_str())) {
            self.warn(format!(
                "{}: webhooks, heartbeats and jobs use no proxy unless pass-env names its variable",
                set.join(", ")
            ));
        }
    }

    fn mail_server(&mut self, values: &EffectiveValues, world: &World) -> Option<MailServer> {
        if let Some(given) = values.given("mail-password") {
            if values.given("mail-password-file").is_some() {
                self.add_error(given, "is given beside mail-password-file");
            } else if given.place == SettingSource::Flag {
                self.warn(format!(
                    "{given}: every user of this host can read the password in the list of \
                     processes; mail-password-file keeps it in a file"
                ));
            }
        }
        if let Some(given) = values.given("mail-ca-file").filter(|it| !it.text.starts_with('/')) {
            self.add_error(given, "must be an absolute path");
        }
        let (given, host) = values.all("mail-host").next()?;
        // The port of a host with a port counts.
        let (host, port) = match host {
            Value::HostPort(host, port) => (host.clone(), *port),
            Value::Address(Address::Exact(address)) => {
                let host = address.ip().to_string();
                (if address.is_ipv6() { format!("[{host}]") } else { host }, address.port())
            }
            _ => {
                self.add_error(given, "must be the name or the address of a host");
                return None;
            }
        };
        let port = if port == SMTP_PORT { values.settings.mail_port } else { port };
        let text = |name| values.text(name).unwrap_or_default();
        let username = text("mail-username");
        let password = text("mail-password");
        let ca_file = values.text("mail-ca-file");
        let client_name = world.hostname.clone();
        Some(MailServer { host, port, username, password, ca_file, client_name })
    }

    /// The format of a webhook, from the settings with these names.
    fn format(
        &mut self,
        values: &EffectiveValues,
        [url, payload, headers]: [&str; 3],
    ) -> Option<WebhookFormat> {
        let url = values.text(url)?;
        let template = values.text(payload).and_then(|text| Template::read(&text).ok());
        let headers: Vec<String> = values.texts(headers).collect();
        match values.given(payload).zip(template.as_ref().and_then(|it| it.flaw(&headers))) {
            Some((given, TemplateFlaw::Broken(why))) => self.add_error(given, why),
            Some((given, TemplateFlaw::Doubtful(why))) => self.warn(format!("{given}: {why}")),
            None => {}
        }
        Some(WebhookFormat { url, template, headers })
    }
}

/// `path` with the directory in which sendmail is.
fn with_sbin(path: String) -> String {
    const SBIN: &str = "/usr/sbin";
    if path.split(':').any(|directory| directory == SBIN) { path } else { format!("{path}:{SBIN}") }
}
