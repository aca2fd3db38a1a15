//! A value that was given for a setting, where it came from, and the errors in such values.

use std::fmt;

use bellwether_settings::types::{Setting, variable_name};

/// A value that was given for a setting.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GivenSetting {
    /// The setting.
    pub setting: &'static Setting,
    /// The value as it was written.
    pub text: String,
    /// Where it was given.
    pub place: SettingSource,
}

/// Where a value was given. Earlier variants override later ones.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SettingSource {
    /// On the command line.
    Flag,
    /// In the environment.
    Variable,
    /// In a file; line and column from 1.
    File(String, usize, usize),
}

/// An error in the settings.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SettingError {
    /// Where it was given.
    pub place: SettingSource,
    /// The whole message.
    pub text: String,
}

/// The errors in the settings, and the warnings.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) warnings: Vec<String>,
    pub(super) errors: Vec<SettingError>,
}

impl Findings {
    /// Adds a warning.
    pub(super) fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// Adds an error in the value `given`.
    pub(super) fn add_error(&mut self, given: &GivenSetting, why: impl fmt::Display) {
        let place = given.place.clone();
        let text = format!("{given}: {why}");
        self.errors.push(SettingError { place, text });
    }
}

impl GivenSetting {
    /// Suggests settings that would work. Each of the `lines` contains a name, a value and an
    /// effect. The settings are formatted in the same way as this value was given: as flags,
    /// environment variables or lines of the configuration file.
    pub(super) fn remedies(&self, lines: &[(&str, &str, &str)]) -> String {
        let shown = lines.iter().map(|(name, value, what)| {
            let line = match self.place {
                // Flags take their values only after `=`.
                SettingSource::Flag if *value == "true" => format!("--{name}={value}"),
                SettingSource::Flag => format!("--{name} {value}"),
                SettingSource::Variable => format!("{}={value}", variable_name(name)),
                SettingSource::File(..) => format!("{name} = {value}"),
            };
            format!("\n    {line}\n        {what}")
        });
        format!("; this would work:{}", shown.collect::<Vec<_>>().join(", or"))
    }
}

/// Formats the place and the name of the setting, which begin each message about the value.
impl fmt::Display for GivenSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.setting.name;
        match &self.place {
            SettingSource::Flag => write!(f, "--{name}"),
            SettingSource::Variable => f.write_str(&self.setting.variable()),
            SettingSource::File(file, line, column) => write!(f, "{file}:{line}:{column}: {name}"),
        }
    }
}
