//! The configuration file: `key = value` lines, where keys are the names of the flags.

use bellwether_base::english::did_you_mean;
use bellwether_base::key_value::{self, Assignment, Error};
use bellwether_base::text;
use bellwether_settings as settings;
use bellwether_settings::types::Setting;

use super::dkron;
use super::given::{GivenSetting, SettingError, SettingSource};

/// The settings in the file `name`, which contains `bytes`, and all errors in it.
pub fn parse(name: &str, bytes: &[u8]) -> (Vec<GivenSetting>, Vec<SettingError>) {
    let (mut entries, mut errors) = key_value::parse(name, bytes, setting);
    // For Dkron's YAML or JSON, the first error also shows the same settings in our syntax.
    if bytes.len() <= key_value::FILE_MAX_BYTES
        && let Ok(content) = text::undecoded_lines(bytes)
        && key_value::format_of_dkron(content).is_some()
        && let Some(error) = errors.first_mut()
    {
        error.message += &dkron::translation(&String::from_utf8_lossy(content));
    }
    for Assignment { key, line, column, .. } in entries.extract_if(.., |it| has_next_entry(it)) {
        let what = format!("{}: the line has a second setting; add a line end", key.name);
        errors.push(Error { line, column, message: format!("{name}:{line}:{column}: {what}") });
    }
    let place = |line, column| SettingSource::File(name.into(), line, column);
    let given = entries.into_iter().map(|entry| GivenSetting {
        setting: entry.key,
        text: entry.value.into(),
        place: place(entry.line, entry.column),
    });
    let errors = errors
        .into_iter()
        .map(|error| SettingError { place: place(error.line, error.column), text: error.message });
    (given.collect(), errors.collect())
}

/// Whether the value of `entry` contains a second setting with a secret, as in
/// `data-dir = /srvencrypt = KEY`. `echo … >> FILE` causes that if the last line had no end. A
/// message about the path would then show the key.
fn has_next_entry(entry: &Assignment<'_, Setting>) -> bool {
    if dkron::may_be_secret(entry.key) {
        return false;
    }
    let mut secrets = settings::all().filter(|setting| dkron::may_be_secret(setting));
    secrets.any(|setting| {
        let parts = entry.value.split_once(setting.name);
        let Some((before, after)) = parts else { return false };
        // `disk-encrypt=true` is a valid tag, so a bare `=` counts only after a name with a dash.
        let has_sign =
            after.starts_with(" = ") || after.starts_with('=') && setting.name.contains('-');
        !before.is_empty() && has_sign
    })
}

/// The setting of an agent with this key.
fn setting(key: &str) -> Result<&'static Setting, String> {
    if key == "config" {
        return Err("config: a file cannot name another one".into());
    }
    settings::find(key).ok_or_else(|| {
        let hint =
            settings::suggest(key, settings::all().filter(|setting| setting.name != "config"));
        let shown = key_value::unknown_key(key, hint.is_some());
        let hint = did_you_mean(hint);
        let unseen = key.chars().find_map(text::deceptive);
        let unseen = unseen.map(|name| format!("; it has {name}")).unwrap_or_default();
        format!("{shown} is not a setting{unseen}{hint}")
    })
}
