//! A row of the table of settings, with the parser of its value.
//!
//! The constructor of a row chooses both the texts that the setting accepts and the type of its
//! value. So a field of [`Settings`](super::Settings) with another type does not compile.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use super::parse;
use super::types::{Fallback, Setting, ValueKind};

/// A setting whose value is a `T`.
pub(super) struct SettingRow<T> {
    pub(super) setting: Setting,
    /// Parses a text that the setting has accepted, so it need not check a range.
    pub(super) parse: fn(&str) -> Option<T>,
}

pub(super) const fn text(
    name: &'static str,
    value: &'static str,
    kind: ValueKind,
) -> SettingRow<String> {
    SettingRow { setting: Setting::new(name, value, kind), parse: |text| Some(text.into()) }
}

pub(super) const fn path(name: &'static str, value: &'static str) -> SettingRow<PathBuf> {
    text(name, value, ValueKind::Path).parsed_by(|text| Some(text.into()))
}

pub(super) const fn flag(name: &'static str) -> SettingRow<bool> {
    text(name, "BOOL", ValueKind::Flag).parsed_by(|text| parse::flag(text).ok())
}

pub(super) const fn count<T: TryFrom<u64>>(
    name: &'static str,
    value: &'static str,
    range: RangeInclusive<u64>,
) -> SettingRow<T> {
    text(name, value, ValueKind::Count(range))
        .parsed_by(|text| text.parse::<u64>().ok()?.try_into().ok())
}

pub(super) const fn size(name: &'static str, range: RangeInclusive<u64>) -> SettingRow<u64> {
    text(name, "SIZE", ValueKind::Size(range))
        .parsed_by(|text| parse::size(text, &(0..=u64::MAX)).ok())
}

pub(super) const fn duration(
    name: &'static str,
    range: RangeInclusive<Duration>,
) -> SettingRow<Duration> {
    text(name, "DURATION", ValueKind::Duration(range))
        .parsed_by(|text| parse::time(text, &(Duration::ZERO..=Duration::MAX)).ok())
}

impl SettingRow<String> {
    pub(super) const fn parsed_by<T>(self, parse: fn(&str) -> Option<T>) -> SettingRow<T> {
        SettingRow { setting: self.setting, parse }
    }
}

impl<T> SettingRow<T> {
    pub(super) const fn help(mut self, help: &'static str) -> Self {
        self.setting.help = help;
        self
    }

    /// Sets the default, as a user would write it.
    pub(super) const fn or(mut self, value: &'static str) -> Self {
        self.setting.fallback = Fallback::Text(value);
        self
    }

    /// Sets a description of the default, if it is not a fixed value.
    pub(super) const fn or_else(mut self, words: &'static str) -> Self {
        self.setting.fallback = Fallback::Words(words);
        self
    }

    pub(super) const fn gives_access(mut self) -> Self {
        self.setting.gives_access = true;
        self
    }

    pub(super) const fn up_to(mut self, values_max: usize) -> Self {
        self.setting.values_max = values_max;
        self
    }
}
