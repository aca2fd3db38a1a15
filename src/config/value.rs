//! Parses the values of settings according to the table of settings.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use bellwether_api::{ProxyRole, SocketRole};
use bellwether_base::ident;
use bellwether_base::text::{character, escape_control, is_invisible, quoted};
use bellwether_cron as cron;
use bellwether_job::spec;
use bellwether_scheduler::audit::AccessRule;
use bellwether_settings as settings;
use bellwether_settings::Settings;
use bellwether_settings::parse::{count, flag, path, size, time, word};
use bellwether_settings::types::{Fallback, Setting, ValueKind};

use super::given::{GivenSetting, SettingSource};
use bellwether_agent::Account;

/// Longest name of a host, in bytes, from RFC 1035.
const HOST_MAX_BYTES: usize = 253;

/// A valid value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Value {
    Flag(bool),
    Text(String),
    Address(Address),
    /// The name of a host, and a port.
    HostPort(String, u16),
    Pair(String, String),
    SocketRole(Account, SocketRole),
    ProxyRole(ProxyRole),
    Count(u64),
    /// `None` means never.
    Duration(Option<Duration>),
}

/// An address to listen on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Address {
    /// As it was written.
    Exact(SocketAddr),
    /// Only the port was written.
    Port(u16),
}

/// The values that take effect, by name; defaults come from the table.
#[derive(Default)]
pub(super) struct EffectiveValues {
    chosen: BTreeMap<&'static str, Vec<(GivenSetting, Value)>>,
    /// Names of settings that have an invalid value.
    pub(super) broken: Vec<&'static str>,
    /// The values of the rows that have a field, once all values have been added.
    pub(super) settings: Settings,
}

impl EffectiveValues {
    /// Adds a value, unless a source with a higher priority has already given one. Returns the
    /// number of values that the setting then has.
    pub(super) fn add(&mut self, given: GivenSetting, value: Value) -> usize {
        let there = self.chosen.entry(given.setting.name).or_default();
        let rank = |given: &GivenSetting| match given.place {
            SettingSource::Flag => 0,
            SettingSource::Variable => 1,
            SettingSource::File(..) => 2,
        };
        if there.first().is_none_or(|(first, _)| rank(first) == rank(&given)) {
            there.push((given, value));
        }
        there.len()
    }

    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &(GivenSetting, Value)> {
        self.chosen.get(name).into_iter().flatten()
    }

    pub(super) fn given(&self, name: &str) -> Option<&GivenSetting> {
        self.all(name).next().map(|(given, _)| given)
    }

    /// The names of the settings that have another effect in `other`.
    pub(super) fn differences(&self, other: &Self) -> Vec<&'static str> {
        let differs = |setting: &&Setting| self.effective(setting) != other.effective(setting);
        settings::all().filter(differs).map(|setting| setting.name).collect()
    }

    /// The values that give access to the node, unless they are the default.
    pub(super) fn access_rules(&self) -> Vec<AccessRule> {
        let mut rules = Vec::new();
        for (given, value) in self.chosen.values().flatten() {
            let setting = given.setting;
            let default = default_text(setting).and_then(|text| read(&setting.kind, text).ok());
            if setting.gives_access && default.as_ref() != Some(value) {
                rules.push(AccessRule::new(setting.name, given.text.trim()));
            }
        }
        rules
    }

    /// The values of `setting`, or else its default.
    fn effective(&self, setting: &Setting) -> Vec<Value> {
        if let Some(chosen) = self.chosen.get(setting.name) {
            return chosen.iter().map(|(_, value)| value.clone()).collect();
        }
        let default = default_text(setting).and_then(|text| read(&setting.kind, text).ok());
        default.into_iter().collect()
    }

    /// All strings that were given for a setting.
    pub(super) fn texts(&self, name: &str) -> impl Iterator<Item = String> {
        self.all(name).filter_map(|(_, value)| match value {
            Value::Text(text) => Some(text.clone()),
            _ => None,
        })
    }

    /// The text of a setting in its usual form; `None` if it was not given and has no default.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        match self.all(name).next() {
            Some((_, Value::Text(text))) => Some(text.clone()),
            Some((given, _)) => Some(given.text.clone()),
            None => default_text(settings::find(name)?).map(str::to_owned),
        }
    }
}

fn default_text(setting: &Setting) -> Option<&'static str> {
    match setting.fallback {
        Fallback::Text(text) => Some(text),
        Fallback::Nothing | Fallback::Words(_) => None,
    }
}

/// Reads `text` as a value of `kind`.
///
/// # Errors
/// A clause that can follow the name of the setting.
pub(crate) fn read(kind: &ValueKind, text: &str) -> Result<Value, String> {
    if let Some(c) = text.chars().find(|&c| is_invisible(c)) {
        return Err(format!("has {}, which is invisible", character(c)));
    }
    match kind {
        ValueKind::Flag => flag(text).map(Value::Flag),
        ValueKind::Text => Ok(Value::Text(text.into())),
        ValueKind::Name => checked(ident::check_name, text),
        ValueKind::Host => host(text).map(Value::Text),
        ValueKind::Origin => origin(text).map(Value::Text),
        ValueKind::Variable => variable(text).map(Value::Text),
        ValueKind::Zone => checked(cron::check_zone_name, text),
        ValueKind::Path => path(text).map(Value::Text),
        ValueKind::Address => address(text).map(Value::Address),
        ValueKind::Peer(port) => peer(text, *port).map(Value::Address),
        ValueKind::PeerOrName(port) => peer(text, *port)
            .map(Value::Address)
            .or_else(|_| host_port(text, *port).map(|(name, port)| Value::HostPort(name, port))),
        ValueKind::Pair => pair(text).map(|(key, value)| Value::Pair(key, value)),
        ValueKind::Tag(key) => {
            pair(&format!("{key}={text}")).map(|(key, value)| Value::Pair(key, value))
        }
        ValueKind::SocketRole => {
            socket_role(text).map(|(account, role)| Value::SocketRole(account, role))
        }
        ValueKind::ProxyRole => text.parse().map(Value::ProxyRole),
        ValueKind::Count(range) => count(text, range).map(Value::Count),
        ValueKind::Size(range) => size(text, range).map(Value::Count),
        ValueKind::Duration(range) => time(text, range).map(|time| Value::Duration(Some(time))),
        ValueKind::DurationOrNever(_) if text == "never" => Ok(Value::Duration(None)),
        ValueKind::DurationOrNever(range) => match time(text, range) {
            Ok(time) => Ok(Value::Duration(Some(time))),
            Err(error) => Err(format!("{error}, or never")),
        },
        ValueKind::Notification(kind) => super::notify_value::read(*kind, text).map(Value::Text),
        ValueKind::Word(words, synonyms) => word(text, words, synonyms).map(Value::Text),
    }
}

/// Refuses a path that only a shell, or another program, would change into the one that is meant.
/// `variable` returns the value of an environment variable.
///
/// # Errors
/// A clause that gives the path to write instead, if the variables tell.
pub(super) fn check_expanded(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<(), String> {
    let begins_name =
        |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphabetic() || "_{(".contains(c));
    let is_template = text.contains("{{") || text.starts_with("%h/") || text.starts_with("%S/");
    let has_variable = text.split('$').skip(1).any(begins_name);
    if !is_template && !has_variable && !text.starts_with('~') {
        return Ok(());
    }
    let path = expanded(text, variable).filter(|path| path.starts_with('/') && !is_template);
    let path = path.unwrap_or_else(|| "the absolute path".into());
    Err(format!("is not expanded here; write {}", escape_control(&path)))
}

/// `text` with the home directory and the variables that it names; `None` if one is unknown.
fn expanded(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let text = match text.strip_prefix('~') {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => variable("HOME")? + rest,
        Some(_) => return None,
        None => text.to_owned(),
    };
    let mut parts = text.split('$');
    let mut path = parts.next()?.to_owned();
    for part in parts {
        let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let end = part.find(|c| !is_of_name(c)).unwrap_or(part.len());
        let (name, rest) = match part.strip_prefix('{') {
            Some(inner) => inner.split_once('}')?,
            None => part.split_at(end),
        };
        path.push_str(&variable(name)?);
        path.push_str(rest);
    }
    Some(path)
}

fn checked(check: fn(&str) -> Result<(), String>, text: &str) -> Result<Value, String> {
    check(text).map(|()| Value::Text(text.into()))
}

fn host(text: &str) -> Result<String, String> {
    if text.is_empty() || text.len() > HOST_MAX_BYTES {
        return Err(format!("is not 1-{HOST_MAX_BYTES} bytes long"));
    }
    let of_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let bracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    match bracketed {
        Some(inner) if inner.parse::<std::net::Ipv6Addr>().is_ok() => {}
        Some(_) => return Err("is not an IPv6 address in brackets".to_owned()),
        None if text.bytes().all(of_name) => {}
        None if text.parse::<std::net::Ipv6Addr>().is_ok() => {
            return Err(format!("needs brackets, as in [{text}]"));
        }
        None if text.contains("://") => {
            return Err("is a URL; write the name of the host alone".to_owned());
        }
        None if text.contains(':') => {
            return Err("has a port; write the name alone, any port is accepted".to_owned());
        }
        None => return Err("is not the name of a host".to_owned()),
    }
    Ok(text.to_ascii_lowercase())
}

/// The origin of a page as browsers send it: in lower case, and without the usual port.
fn origin(text: &str) -> Result<String, String> {
    let lower = text.to_ascii_lowercase();
    let parts = lower.split_once("://").filter(|(scheme, _)| matches!(*scheme, "http" | "https"));
    let (scheme, place) = parts.ok_or_else(|| {
        "is not the origin of a page, as https://dashboard.example.com is".to_owned()
    })?;
    let has_port = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let (name, port) = match place.rsplit_once(':') {
        Some((name, port)) if has_port(port) => (name, Some(port)),
        Some(_) | None => (place, None),
    };
    if place.contains('/') {
        return Err(format!("has a path; write {scheme}://HOST"));
    }
    let name = host(name)?;
    let usual = if scheme == "https" { "443" } else { "80" };
    Ok(match port.filter(|port| *port != usual) {
        Some(port) => format!("{scheme}://{name}:{port}"),
        None => format!("{scheme}://{name}"),
    })
}

/// The name of an environment variable, or its beginning and `*`.
fn variable(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('*').unwrap_or(text);
    if text.is_empty() || name.contains(['=', '*', '$', ' ']) || name.contains(char::is_control) {
        return Err("is not the name of a variable; write NAME, or * for all".to_owned());
    }
    Ok(text.into())
}

fn address(text: &str) -> Result<Address, String> {
    if let Ok(exact) = text.parse() {
        return Ok(Address::Exact(exact));
    }
    let example = "write ADDRESS:PORT, as in 127.0.0.1:8080";
    if text.contains("{{") {
        return Err(format!("is a template, which is not filled in; {example}"));
    }
    if text.starts_with('[') || text.parse::<IpAddr>().is_ok() {
        return Err(format!("is not an address with a port; {example} or [::1]:8080"));
    }
    let Some((name, port)) = text.rsplit_once(':') else {
        return Err(format!("is not an address with a port; {example}"));
    };
    // `parse` alone would accept a plus sign.
    let digits = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let port = match port.parse() {
        Ok(port) if digits => port,
        _ => return Err(format!("has no port from 0 to 65535; {example}")),
    };
    match name {
        "" => Ok(Address::Port(port)),
        _ if name.eq_ignore_ascii_case("localhost") => {
            Ok(Address::Exact((Ipv4Addr::LOCALHOST, port).into()))
        }
        _ => Err(format!("is not an address, and names are not looked up; {example}")),
    }
}

/// An address with an optional port, which is `port` by default.
fn peer(text: &str, port: u16) -> Result<Address, String> {
    let tries = [text.to_owned(), format!("{text}:{port}"), format!("[{text}]:{port}")];
    let found =
        if text.is_empty() { None } else { tries.iter().find_map(|text| address(text).ok()) };
    let example = "write ADDRESS or ADDRESS:PORT, as in 192.0.2.1:8946";
    found.ok_or_else(|| format!("is not an address, and names are not looked up; {example}"))
}

/// The name of a host with an optional port, which is `port` by default.
fn host_port(text: &str, port: u16) -> Result<(String, u16), String> {
    let (name, port) = match text.rsplit_once(':') {
        Some((name, written)) => (name, written.parse().ok()),
        None => (text, Some(port)),
    };
    // Without this rule a wrong address such as 1.2.3 would be taken for a name.
    let is_name = name.contains(|c: char| c.is_ascii_alphabetic()) && !name.starts_with('[');
    match (host(name), port) {
        (Ok(name), Some(port @ 1..)) if is_name => Ok((name, port)),
        _ => {
            let example = "write it as 192.0.2.1:8946 or db1.example:8946";
            Err(format!("is neither the address nor the name of a node; {example}"))
        }
    }
}

fn pair(text: &str) -> Result<(String, String), String> {
    let Some((key, value)) = text.split_once('=') else {
        return Err("has no \"=\"; write KEY=VALUE".to_owned());
    };
    if key.is_empty() || key.len() > spec::KEY_MAX_BYTES {
        return Err(format!("the key is not 1-{} bytes long", spec::KEY_MAX_BYTES));
    }
    if value.len() > spec::VALUE_MAX_BYTES {
        return Err(format!("the value is longer than {} bytes", spec::VALUE_MAX_BYTES));
    }
    if text.contains(char::is_control) {
        return Err("has a control character".to_owned());
    }
    if spec::split_tag(value).1.is_some() {
        let what = "ends like a count, so no job could select it";
        return Err(format!("the value {what}"));
    }
    Ok((key.into(), value.into()))
}

fn may_be_proxy(account: &Account) -> bool {
    matches!(account, Account::User(name) if name != "root" && name != "0")
}

fn socket_role(text: &str) -> Result<(Account, SocketRole), String> {
    // A name may contain spaces, as many do in Active Directory.
    let Some((who, role)) = text.trim().rsplit_once(char::is_whitespace) else {
        return Err("is not WHO ROLE, as in user:alice write".to_owned());
    };
    let account = match who.split_once(':').map(|(kind, name)| (kind, name.trim())) {
        Some(("user", name)) if !name.is_empty() => Account::User(name.into()),
        Some(("group", name)) if !name.is_empty() => Account::Group(name.into()),
        _ => return Err("begins with neither user:NAME nor group:NAME".into()),
    };
    match SocketRole::from_name(role) {
        Some(SocketRole::Proxy) if !may_be_proxy(&account) => {
            Err(format!("the proxy must be one user, and not root; {} is not", quoted(who)))
        }
        Some(role) => Ok((account, role)),
        None => Err("the role must be one of own, read, audit, run, write, admin, proxy".into()),
    }
}
