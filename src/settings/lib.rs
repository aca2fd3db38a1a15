//! The one table of settings. Flags, variables, keys of the configuration file, help, man pages,
//! completion and the struct [`Settings`] are all made from it. `config` reads the values.
//!
//! To add a setting, add a row to `table` that ends with `=> field: Type = default`, and read that
//! field where it is needed. Without a fixed default, it ends with `=> field: Option<Type>`. Rows
//! without a field are texts and lists that `config` combines with others. `dkron` has the settings
//! of Dkron that have no effect.
#![forbid(unsafe_code)]

mod budget;
pub mod dkron;
pub mod parse;
mod row;
mod table;
pub mod types;

pub use budget::DiskBudget;
pub use table::{LAUNCHER, PEERS_PORT, SMTP_PORT, Settings};

use bellwether_base::text::nearest;
use dkron::{DKRON, ignored};
use table::AGENT;
use types::{Setting, ValueKind};

/// The configuration file that is read if it exists.
pub const CONFIG_FILE: &str = "/etc/bellwether/bellwether.conf";
/// A file that packages up to 0.7.0 have created, and that somebody may have changed.
/// [`CONFIG_FILE`] overrides it.
pub const DEFAULTS_FILE: &str = "/etc/bellwether/defaults.conf";

/// Former settings that installed files still have. They only warn, and no help or page lists them.
const RETIRED: &[Setting] = &[
    ignored("follow-cron", ValueKind::Flag, RETIRED_WHY),
    ignored("old-handshake", ValueKind::Text, RETIRED_WHY),
];
const RETIRED_WHY: &str = "this setting no longer exists; remove it";

/// Every setting that an agent accepts.
pub fn all() -> impl Iterator<Item = &'static Setting> + Clone {
    documented().chain(RETIRED)
}

/// The settings of an agent that the help and the man pages list.
pub fn documented() -> impl Iterator<Item = &'static Setting> + Clone {
    AGENT.iter().chain(DKRON)
}

/// The setting of that name. `notify.mail`, as in a job, is `notify-mail`.
pub fn find(name: &str) -> Option<&'static Setting> {
    let name = name.replacen("notify.", "notify-", 1);
    all().find(|setting| setting.name == name)
}

/// The setting that `name` was most likely meant to be: in another spelling, under the name it had
/// in Dkron 0.7, or one edit away.
pub fn suggest(
    name: &str,
    mut table: impl Iterator<Item = &'static Setting> + Clone,
) -> Option<&'static str> {
    let spelled = name.to_lowercase().replace('_', "-");
    let renamed = dkron::RENAMED.iter().find(|(old, _)| *old == spelled);
    let spelled = renamed.map_or(spelled.as_str(), |(_, new)| new);
    let names = table.clone().map(|setting| setting.name);
    table.find(|s| s.name == spelled).map(|s| s.name).or_else(|| nearest(spelled, names))
}
