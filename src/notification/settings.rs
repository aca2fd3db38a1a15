//! The agent's settings for notifications.

use bellwether_job::NotificationRule;
use bellwether_job::fields::recipient::Recipient;

use crate::wording::template::Template;

/// The settings of the agent for notifications.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NotificationSettings {
    /// The rules for jobs that have none of their own. The address [`OWNER`](super::OWNER) stands
    /// for the owner of the job.
    pub rules: Vec<NotificationRule>,
    /// The sender of mails, perhaps with a name; if empty, the mail program chooses it. A
    /// [`MailServer`] needs one.
    pub mail_from: String,
    /// The beginning of the subject of each mail; may be empty.
    pub mail_subject_prefix: String,
    /// The text of mails, instead of the usual one.
    pub mail_template: Option<Template>,
    /// The server that takes the mails; `None` for the mail program of the host.
    pub mail_server: Option<MailServer>,
    /// The format of the requests to one webhook.
    pub webhook: Option<WebhookFormat>,
    /// The same for messages that only say that runs have started.
    pub start_webhook: Option<WebhookFormat>,
    /// The address under which people reach the API, without a slash at the end; empty if
    /// messages have no links to the dashboard.
    pub url: String,
    /// Who is notified again and again that the cluster works.
    pub heartbeat: Option<Heartbeat>,
    /// Whether open alerts are repeated, also to the recipients of jobs.
    pub reminds: bool,
    /// The name of this node.
    pub node_name: String,
    /// The `PATH` in which programs are found; if empty, that of the launcher.
    pub path: String,
}

/// A server that takes mails over SMTP.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MailServer {
    /// Its name or address.
    pub host: String,
    /// Its port. With 465, the connection begins with TLS.
    pub port: u16,
    /// The user; empty if the server wants no password.
    pub username: String,
    /// The password of that user.
    pub password: String,
    /// The absolute path of the certificates to trust.
    pub ca_file: Option<String>,
    /// The name with which this host greets the server.
    pub client_name: String,
}

/// How a webhook wants its requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WebhookFormat {
    /// The URL of the webhook.
    pub url: String,
    /// The body; `None` for the usual JSON.
    pub template: Option<Template>,
    /// Further headers, as [`header`](bellwether_job::fields::http::header) returns them.
    pub headers: Vec<String>,
}

/// Somebody who notices when no heartbeat comes any more.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Heartbeat {
    /// A program with its arguments.
    Command(String),
    /// A URL that gets a request with the method GET.
    Url(String),
}

impl Heartbeat {
    /// Who gets the heartbeat.
    pub fn recipient(&self) -> Recipient {
        match self {
            Self::Command(command) => Recipient::Command(command.clone()),
            Self::Url(url) => Recipient::Webhook(url.clone()),
        }
    }
}

impl NotificationSettings {
    /// Sets the password of the mail server, if there is one.
    pub fn set_mail_password(&mut self, password: String) {
        if let Some(server) = &mut self.mail_server {
            server.password = password;
        }
    }

    /// The environment of the processes that deliver messages.
    pub(super) fn env(&self) -> Vec<(String, String)> {
        if self.path.is_empty() {
            return Vec::new();
        }
        vec![("PATH".to_owned(), self.path.clone())]
    }
}
