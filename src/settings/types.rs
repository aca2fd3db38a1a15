//! The types of the rows in the table of settings.

use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_base::key_value::Key;

/// The prefix of the environment variables that contain settings.
pub const VARIABLE_PREFIX: &str = "BELLWETHER_";

/// A row of the table.
#[derive(PartialEq, Eq, Debug)]
pub struct Setting {
    /// The name: `--name` on the command line, `name` in the file.
    pub name: &'static str,
    /// The placeholder for the value in help.
    pub value: &'static str,
    /// Which values are accepted.
    pub kind: ValueKind,
    /// Maximum number of values. If it is above 1, values may also be separated by commas.
    pub values_max: usize,
    /// The default.
    pub fallback: Fallback,
    /// The description in help and man page, in whole sentences.
    pub help: &'static str,
    /// Whether it has an effect.
    pub status: Support,
    /// Whether its values give access to the node, so that the audit log has their changes.
    pub gives_access: bool,
}

/// Which values a setting accepts. Ranges include both bounds.
#[derive(PartialEq, Eq, Debug)]
pub enum ValueKind {
    /// True or false, as Go writes them; true when no value is given.
    Flag,
    /// Any text.
    Text,
    /// The name of a node.
    Name,
    /// A name in the `Host` header, without a port.
    Host,
    /// The origin of a web page: `https://HOST` or `http://HOST`, perhaps with a port.
    Origin,
    /// The name of an environment variable, or its beginning followed by `*`.
    Variable,
    /// The name of a time zone.
    Zone,
    /// A path that is not empty.
    Path,
    /// `ADDRESS:PORT`.
    Address,
    /// `ADDRESS` or `ADDRESS:PORT`. Contains the default port.
    Peer(u16),
    /// The same, or the name of a host instead of its address.
    PeerOrName(u16),
    /// `KEY=VALUE`.
    Pair,
    /// The value of the tag with this key.
    Tag(&'static str),
    /// A whole number.
    Count(RangeInclusive<u64>),
    /// A number of bytes, with the unit B, KiB, MiB or GiB.
    Size(RangeInclusive<u64>),
    /// A duration in the format of Go.
    Duration(RangeInclusive<Duration>),
    /// A duration, or `never`.
    DurationOrNever(RangeInclusive<Duration>),
    /// `user:NAME ROLE` or `group:NAME ROLE`.
    SocketRole,
    /// The same with limits, for the people that a proxy names.
    ProxyRole,
    /// A text for notifications.
    Notification(NotificationValue),
    /// One of these words, or a synonym for one of them.
    Word(&'static [&'static str], &'static [(&'static str, &'static str)]),
}

/// Which texts a setting about notifications accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NotificationValue {
    /// Mail addresses, separated by commas.
    Addresses,
    /// A mail address, perhaps with a name.
    Sender,
    /// A program with its arguments.
    Command,
    /// A URL.
    Url,
    /// A URL or a program with its arguments.
    UrlOrCommand,
    /// Names of events, separated by commas.
    Events,
    /// A text with names that stand for values.
    Template,
    /// A header of a request.
    Header,
}

/// The default of a setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fallback {
    /// There is none.
    Nothing,
    /// This value.
    Text(&'static str),
    /// A value that these words describe.
    Words(&'static str),
}

/// Whether a setting has an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Support {
    /// It has the effect that its help describes.
    Works,
    /// It is accepted with a warning and has no effect, for this reason.
    Ignored(&'static str),
    /// It is refused, for this reason.
    Refused(&'static str),
}

impl Setting {
    /// The name of the variable.
    pub fn variable(&self) -> String {
        variable_name(self.name)
    }

    /// A setting with an effect, with one value at most and no default.
    pub const fn new(name: &'static str, value: &'static str, kind: ValueKind) -> Self {
        let fallback = Fallback::Nothing;
        let status = Support::Works;
        Self { name, value, kind, values_max: 1, fallback, help: "", status, gives_access: false }
    }

    /// Sets the text for the help and the man page.
    pub const fn help(mut self, help: &'static str) -> Self {
        self.help = help;
        self
    }

    /// Sets the default value.
    pub(crate) const fn or(mut self, value: &'static str) -> Self {
        self.fallback = Fallback::Text(value);
        self
    }

    /// Sets the maximum number of values.
    pub const fn up_to(mut self, values_max: usize) -> Self {
        self.values_max = values_max;
        self
    }
}

impl Key for Setting {
    fn name(&self) -> &str {
        self.name
    }

    fn placeholder(&self) -> &str {
        self.value
    }

    fn is_repeatable(&self) -> bool {
        self.values_max > 1
    }
}

/// The environment variable for the setting `name`.
pub fn variable_name(name: &str) -> String {
    format!("{VARIABLE_PREFIX}{}", name.replace('-', "_").to_uppercase())
}
