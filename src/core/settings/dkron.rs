//! The settings that only Dkron has. Because of this table, the command line of a Dkron agent
//! either works unchanged, or the error message explains why a setting is refused. The source is
//! `dkron agent --help` of versions 0.7.2 and 4.

use super::types::{Fallback, NotificationValue, Setting, Support, ValueKind};

const CRONITOR: &str = "give the URL of a monitor as heartbeat, or to notify-webhook";
const METRICS_PUSH: &str = "metrics are not sent anywhere";
const BACKEND: &str = "jobs are kept in the data directory, not in another store";
const TUNING: &str = "the timing between nodes cannot be changed";
const JOINING: &str = "the agent tries to join until it succeeds";
const ONE_PORT: &str = "nodes use only the port of bind-addr";

/// Settings of Dkron 0.7.2, and their names in this program.
pub const RENAMED: [(&str, &str); 4] = [
    ("node", "node-name"),
    ("bind", "bind-addr"),
    ("advertise", "advertise-addr"),
    ("webhook-header", "webhook-headers"),
];

/// The port of mail servers.
pub const SMTP_PORT: u16 = 25;
const HEADERS_MAX: usize = 8;

/// The rows, sorted by status. Some of the first ones exist only here, and belong to the others.
pub(super) const DKRON: &[Setting] = &[
    Setting::new("mail-host", "HOST", ValueKind::PeerOrName(SMTP_PORT)).help(
        "Sends mails through this server, with curl. Without it, the program sendmail of the host \
         takes them.",
    ),
    Setting::new("mail-port", "PORT", ValueKind::Count(1..=65_535))
        .or("25")
        .help("The port of that server. With 465, the connection begins with TLS."),
    Setting::new("mail-username", "NAME", ValueKind::Text).help("The user at that server."),
    Setting::new("mail-password", "PASSWORD", ValueKind::Text).help(
        "The password of that user. It is only sent over TLS, except to this host. Every user of \
         the host can read it on the command line.",
    ),
    Setting::new("mail-password-file", "FILE", ValueKind::Path).help(
        "A file with that password. Only the user of the agent or root may have access to the \
         file, but the group of the agent may read a file of root. SIGHUP reads it again.",
    ),
    Setting::new("mail-ca-file", "FILE", ValueKind::Path).help(
        "Requires TLS, and trusts the certificates in FILE. FILE \
         may hold the self-signed certificate of the server. The path must be absolute, and the \
         default user of jobs must be able to read the file.",
    ),
    Setting::new("mail-from", "ADDRESS", ValueKind::Notification(NotificationValue::Sender))
        .or_else("what sendmail chooses, or bellwether at the host name if mail-host is set")
        .help("The sender of mails, as in cron@example.com or Cron <cron@example.com>."),
    Setting::new("mail-subject-prefix", "TEXT", ValueKind::Text)
        .help("Begins the subject of each mail with TEXT."),
    Setting::new("mail-payload", "TEMPLATE", ValueKind::Notification(NotificationValue::Template))
        .help(
            "The text of mails, in which names such as {{ .JobName }} and {{ .Output }} stand for \
         values. docs/notices.md lists them.",
        ),
    Setting::new("webhook-endpoint", "URL", ValueKind::Notification(NotificationValue::Url)).help(
        "Sends a request to this URL when a run has ended, in the format of the next two \
         settings. If notify-on is set, it chooses the events.",
    ),
    Setting::new("webhook-url", "URL", ValueKind::Notification(NotificationValue::Url))
        .help("The same as webhook-endpoint."),
    Setting::new(
        "webhook-payload",
        "TEMPLATE",
        ValueKind::Notification(NotificationValue::Template),
    )
    .or_else("JSON, as for notify-webhook")
    .help("The body of these requests."),
    Setting::new("webhook-headers", "HEADER", ValueKind::Notification(NotificationValue::Header))
        .up_to(HEADERS_MAX)
        .help("Adds a header to these requests."),
    Setting::new("pre-webhook-endpoint", "URL", ValueKind::Notification(NotificationValue::Url))
        .help("Notifies this URL of each run that starts."),
    Setting::new(
        "pre-webhook-payload",
        "TEMPLATE",
        ValueKind::Notification(NotificationValue::Template),
    )
    .or_else("JSON, as for notify-webhook")
    .help("The body of these requests."),
    Setting::new(
        "pre-webhook-headers",
        "HEADER",
        ValueKind::Notification(NotificationValue::Header),
    )
    .up_to(HEADERS_MAX)
    .help("Adds a header to these requests."),
    ignored("ui", ValueKind::Flag, "the dashboard is always there"),
    ignored("ui-dir", ValueKind::Text, "the dashboard is a part of the program"),
    ignored("disable-usage-stats", ValueKind::Flag, "nothing is ever reported to anyone"),
    ignored("enable-prometheus", ValueKind::Flag, "/metrics always has them"),
    ignored("profile", ValueKind::Text, TUNING),
    ignored("serf-reconnect-timeout", ValueKind::Text, TUNING),
    ignored("raft-multiplier", ValueKind::Text, TUNING),
    ignored("retry-max", ValueKind::Text, JOINING),
    ignored("retry-interval", ValueKind::Text, JOINING),
    ignored("rpc-port", ValueKind::Text, ONE_PORT),
    ignored("advertise-rpc-port", ValueKind::Text, ONE_PORT),
    ignored("discover", ValueKind::Text, "Dkron never used it either"),
    refused("backend", BACKEND),
    refused("backend-machine", BACKEND),
    refused("keyspace", BACKEND),
    refused("cronitor-endpoint", CRONITOR),
    refused("dog-statsd-addr", METRICS_PUSH),
    refused("dog-statsd-tags", METRICS_PUSH),
    refused("statsd-addr", METRICS_PUSH),
    refused("otel-endpoint", METRICS_PUSH),
];

/// The maximum number of values for these settings. It is so high that no setting is refused
/// because it is repeated.
const ANY_NUMBER: usize = 1_024;

const fn ignored(name: &'static str, kind: ValueKind, why: &'static str) -> Setting {
    row(name, kind, Support::Ignored(why))
}

const fn refused(name: &'static str, why: &'static str) -> Setting {
    row(name, ValueKind::Text, Support::Refused(why))
}

const fn row(name: &'static str, kind: ValueKind, status: Support) -> Setting {
    let values_max = ANY_NUMBER;
    let fallback = Fallback::Nothing;
    Setting { name, value: "VALUE", kind, values_max, fallback, help: "", status }
}
