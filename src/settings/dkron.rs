//! The settings of Dkron that have no effect here. Because of this table, the command line of a
//! Dkron agent either works unchanged, or the error message explains why a setting is refused. The
//! source is `dkron agent --help` of versions 0.7.2 and 4.

use super::types::{Fallback, Setting, Support, ValueKind};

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

/// The rows, sorted by status.
pub(super) const DKRON: &[Setting] = &[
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

pub(super) const fn ignored(name: &'static str, kind: ValueKind, why: &'static str) -> Setting {
    row(name, kind, Support::Ignored(why))
}

const fn refused(name: &'static str, why: &'static str) -> Setting {
    row(name, ValueKind::Text, Support::Refused(why))
}

const fn row(name: &'static str, kind: ValueKind, status: Support) -> Setting {
    let values_max = ANY_NUMBER;
    let fallback = Fallback::Nothing;
    Setting {
        name,
        value: "VALUE",
        kind,
        values_max,
        fallback,
        help: "",
        status,
        gives_access: false,
    }
}
