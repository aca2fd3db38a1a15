//! The help of the daemons, the example of a configuration file, and the lists of options in the
//! man pages: all made from the table of settings, and from the texts in the directory `help`.
//!
//! `usage` has the help of the other commands, and `completion` the scripts for shells.

pub(super) mod completion;
pub(super) mod usage;

use std::fmt::Write;

use bellwether_settings as settings;
use bellwether_settings::types::{Fallback, Setting, Support, ValueKind};

use crate::format::wrap::wrap_indented;

/// Longest line of help, in characters.
const COLUMNS: usize = 80;

/// A setting that a configuration file cannot have, and a key that everybody would know.
const NOT_IN_EXAMPLE: [&str; 2] = ["config", "encrypt"];

/// The help of `bellwether agent`.
pub(super) fn agent() -> String {
    let others = |wanted: fn(&Support) -> bool| {
        wrapped(&names(settings::documented().filter(move |setting| wanted(&setting.status))), "  ")
    };
    include_str!("agent.txt")
        .replace("{options}\n", &options(works()))
        .replace("{ignored}\n", &others(|status| matches!(status, Support::Ignored(_))))
        .replace("{refused}\n", &others(|status| matches!(status, Support::Refused(_))))
}

/// The help of `bellwether launcher`.
pub(super) fn launcher() -> String {
    include_str!("launcher.txt").replace("{options}\n", &options(settings::LAUNCHER.iter()))
}

/// The settings that have an effect.
pub(super) fn works() -> impl Iterator<Item = &'static Setting> + Clone {
    settings::documented().filter(|setting| setting.status == Support::Works)
}

fn options(table: impl Iterator<Item = &'static Setting>) -> String {
    let mut text = String::new();
    for setting in table {
        let _ = writeln!(text, "  {}", synopsis(setting));
        text.push_str(&wrapped(&sentences(setting).join(" "), "      "));
    }
    text
}

/// A setting as an option with its value, such as `--data-dir DIR`.
fn synopsis(setting: &Setting) -> String {
    let Setting { name, value, .. } = setting;
    match setting.kind {
        // A flag takes its value only after `=`, so that the value is optional.
        ValueKind::Flag => format!("--{name}[={value}]"),
        _ => format!("--{name} {value}"),
    }
}

/// The description of a setting: its help, accepted values, whether it repeats, and the default.
fn sentences(setting: &Setting) -> Vec<String> {
    let mut all = vec![setting.help.to_owned()];
    match &setting.kind {
        ValueKind::Word(words, _) => all.push(format!("One of {}.", words.join(", "))),
        ValueKind::Count(range) => all.push(format!("From {} to {}.", range.start(), range.end())),
        ValueKind::Flag
        | ValueKind::Text
        | ValueKind::Name
        | ValueKind::Host
        | ValueKind::Origin
        | ValueKind::Variable
        | ValueKind::Zone
        | ValueKind::Path
        | ValueKind::Address
        | ValueKind::Peer(_)
        | ValueKind::PeerOrName(_)
        | ValueKind::Pair
        | ValueKind::Tag(_)
        | ValueKind::SocketRole
        | ValueKind::ProxyRole
        | ValueKind::Notification(_)
        | ValueKind::Size(_)
        | ValueKind::Duration(_)
        | ValueKind::DurationOrNever(_) => {}
    }
    if setting.values_max > 1 {
        all.push(format!("May be repeated, up to {} values.", setting.values_max));
    }
    match setting.fallback {
        Fallback::Nothing => {}
        // Omit the full stop, which would look like a part of the value.
        Fallback::Text(text) => all.push(format!("Default: {text}")),
        Fallback::Words(text) => all.push(format!("Default: {text}.")),
    }
    all
}

/// A configuration file that sets nothing: each setting is a comment with its default, or with an
/// example if the default is not one fixed value.
pub(super) fn example_config() -> String {
    let mut text = include_str!("example.conf").to_owned();
    for setting in works().filter(|setting| !NOT_IN_EXAMPLE.contains(&setting.name)) {
        let value = match setting.fallback {
            Fallback::Text(text) => text,
            Fallback::Nothing | Fallback::Words(_) => example(setting),
        };
        text.push('\n');
        text.push_str(&wrapped(&sentences(setting).join(" "), "# "));
        let _ = writeln!(text, "#{} = {value}", setting.name);
    }
    text
}

/// A value that an operator might give `setting`; empty if none is known.
fn example(setting: &Setting) -> &'static str {
    match setting.name {
        "node-name" => "db1",
        "tag" => "role=web",
        "datacenter" => "dc1",
        "region" => "global",
        "http-addr" => "127.0.0.1:8080",
        "jobs-dir" => "/etc/bellwether/jobs.d",
        "cron-dir" => "/etc/bellwether/cron.d",
        "socket" => "/run/bellwether/api.sock",
        "socket-role" => "group:adm read",
        "proxy-role" => "group:ops write",
        "http-host" => "cron.example.com",
        "cors-origin" => "https://dashboard.example.com",
        "token-file" => "/etc/bellwether/tokens",
        "cert-file" => "/etc/bellwether/tls.crt",
        "key-file" => "/etc/bellwether/tls.key",
        "trusted-ca-file" => "/etc/bellwether/clients.crt",
        "bind-addr" | "advertise-addr" => "192.0.2.2:8946",
        "join" | "retry-join" => "192.0.2.1:8946",
        "remove-after" => "5m",
        "encrypt-file" => "/etc/bellwether/cluster.key",
        "server-key" => "/etc/bellwether/server.key",
        "worker-key" => "/etc/bellwether/worker.key",
        "timezone" => "Europe/Paris",
        "pass-env" => "LANG",
        "http-client" => "built-in",
        "notify-webhook" | "webhook-endpoint" | "webhook-url" => "https://hooks.example.com/cron",
        "pre-webhook-endpoint" => "https://hooks.example.com/cron/start",
        "pre-webhook-payload" => r#"{"text": "{{ .JobName }} has started"}"#,
        "snapshot-after" => "64MiB",
        "audit-size" => "256MiB",
        "spool-bytes" => "1GiB",
        "spool-dir" => "/var/spool/bellwether",
        "leave-timeout" => "15s",
        "mail-host" => "mail.example.com",
        "mail-username" => "cron@example.com",
        "mail-password" => "PASSWORD",
        "mail-password-file" => "/etc/bellwether/mail-password",
        "mail-ca-file" => "/etc/bellwether/mail-ca.crt",
        "mail-subject-prefix" => "Production:",
        "mail-payload" => "{{ .JobName }} wrote: {{ .Output }}",
        _ => match setting.kind {
            ValueKind::Flag => "true",
            ValueKind::Notification(kind) => bellwether_config::notify_value::example(kind),
            _ => "",
        },
    }
}

/// `text` in lines of at most [`COLUMNS`] characters, each of which begins with `indent`.
pub(super) fn wrapped(text: &str, indent: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    wrap_indented(&format!("{indent}{line}"), COLUMNS, indent)
}

/// The options themselves, with blanks between.
fn names(table: impl Iterator<Item = &'static Setting>) -> String {
    table.map(|setting| format!("--{}", setting.name)).collect::<Vec<_>>().join(" ")
}

/// The options of `bellwether agent` in mdoc(7), for bellwether(8). Only `--config` has its
/// description there; bellwether.conf(5) describes the others.
#[cfg(test)]
pub(super) fn man_options() -> String {
    let mut text = String::from(".Bd -literal -offset indent\n");
    for setting in works().filter(|setting| setting.name != "config") {
        let _ = writeln!(text, "{}", synopsis(setting).replace('-', "\\-"));
    }
    text.push_str(".Ed\n.Pp\nOne option selects the configuration file:\n");
    let config = works().filter(|setting| setting.name == "config");
    text + &man_list(config, |s| format!("Fl -{} Ar {}", s.name, s.value))
}

/// The options of `bellwether launcher` as a list of mdoc(7), for bellwether(8).
#[cfg(test)]
pub(super) fn man_launcher_options() -> String {
    man_list(settings::LAUNCHER.iter(), |s| format!("Fl -{} Ar {}", s.name, s.value))
}

/// The keys of a policy file as a list of mdoc(7), for bellwether(8).
#[cfg(test)]
pub(super) fn man_policy() -> String {
    let rows = bellwether_launcher::POLICY_KEYS.iter().map(|key| {
        let setting = Setting::new(key.name, key.placeholder, ValueKind::Text);
        setting.up_to(key.values_max).help(key.help)
    });
    man_list(rows.collect::<Vec<_>>().iter(), |s| format!("Cm {} Li = Ar {}", s.name, s.value))
}

/// The keys as a list of mdoc(7), for bellwether.conf(5).
#[cfg(test)]
pub(super) fn man_keys() -> String {
    let keys = works().filter(|setting| setting.name != "config");
    man_list(keys, |s| format!("Cm {} Li = Ar {}", s.name, s.value))
}

/// The keys of a job as a list of mdoc(7), for bellwether-job(5).
#[cfg(test)]
pub(super) fn man_job_keys() -> String {
    let mut fields: Vec<_> = bellwether_job::ALL_FIELDS.iter().collect();
    fields.sort_by_key(|field| field.key);
    let mut text = String::from(".Bl -tag -width Ds\n");
    for field in fields {
        let _ = write!(text, ".It Cm {}\n{}", field.key, man_text(&field.manual()));
        if !field.example.is_empty() {
            let example = format!("\"{}\": {}", field.key, field.example);
            let escaped = example.replace('\\', "\\e").replace('"', "\\(dq").replace('-', "\\-");
            let _ = writeln!(text, ".Dl {escaped}");
        }
    }
    text.push_str(".El\n");
    text
}

/// The names that only Dkron has, for bellwether(8). Neighbours with one reason share an item.
#[cfg(test)]
pub(super) fn man_dkron() -> String {
    let all: Vec<&Setting> = settings::documented().collect();
    let mut text = String::from(".Bl -tag -width Ds\n");
    for group in all.chunk_by(|a, b| a.status == b.status) {
        let what = match group[0].status {
            Support::Ignored(why) => format!("No effect: {why}."),
            Support::Refused(why) => format!("Rejected: {why}."),
            Support::Works => continue,
        };
        let names: Vec<_> = group.iter().map(|setting| format!("Fl -{}", setting.name)).collect();
        let _ = write!(text, ".It {}\n{}", names.join(" , "), man_text(&what));
    }
    text.push_str(".El\n");
    text
}

#[cfg(test)]
fn man_list<'a>(
    table: impl Iterator<Item = &'a Setting>,
    head: impl Fn(&Setting) -> String,
) -> String {
    let mut text = String::from(".Bl -tag -width Ds\n");
    for setting in table {
        let _ = writeln!(text, ".It {}", head(setting));
        text.push_str(&man_text(&sentences(setting).join(" ")));
    }
    text.push_str(".El\n");
    text
}

/// Puts each sentence on its own line, as mdoc(7) requires, and escapes everything that mdoc(7)
/// would read as a macro.
#[cfg(test)]
pub(super) fn man_text(text: &str) -> String {
    let mut out = String::new();
    for sentence in text.replace(". ", ".\n").lines() {
        let escaped = sentence.replace('\\', "\\e").replace('-', "\\-").replace('\'', "\\(aq");
        for line in wrapped(&escaped, "").lines() {
            let guard = if line.starts_with('.') { "\\&" } else { "" };
            let _ = writeln!(out, "{guard}{line}");
        }
    }
    out
}
