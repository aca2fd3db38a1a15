//! Changes settings in the text of a configuration file, and keeps its comments and other lines.

use bellwether_base::key_value;

use bellwether_config::file;
use bellwether_config::given::SettingSource;

/// The text of a configuration file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SettingsFile(pub(super) String);

impl SettingsFile {
    /// The values of the setting `key`, as they are written.
    pub(super) fn values(&self, key: &str) -> Vec<String> {
        self.entries(key).into_iter().map(|(_, value)| value).collect()
    }

    /// Replaces the lines of the setting `key`, unless it has these values. New lines come last.
    pub(super) fn set(&mut self, key: &str, values: impl IntoIterator<Item = String>) {
        let old = self.entries(key);
        let new: Vec<String> = values.into_iter().collect();
        if old.iter().map(|(_, value)| value).eq(&new) {
            return;
        }
        let mut text = String::new();
        let lines = (1..).zip(key_value::lines(self.0.trim_end().as_bytes()));
        for (_, line) in lines.filter(|(number, _)| old.iter().all(|(line, _)| line != number)) {
            text.extend([&*String::from_utf8_lossy(line), "\n"]);
        }
        if text == "\n" {
            text.clear();
        }
        text.extend(new.iter().map(|value| format!("{key} = {value}\n")));
        self.0 = text;
    }

    /// The number and the value of each line of the setting `key`.
    fn entries(&self, key: &str) -> Vec<(usize, String)> {
        let (given, _) = file::parse("", self.0.as_bytes());
        let own = given.into_iter().filter(|given| given.setting.name == key);
        let entries = own.filter_map(|given| match given.place {
            SettingSource::File(_, line, _) => Some((line, given.text)),
            _ => None,
        });
        entries.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_of_a_changed_setting_are_replaced() {
        for (old, values, new) in [
            ("", &["a"][..], "join = a\n"),
            ("#join = x\nwork = true", &["a", "b"], "#join = x\nwork = true\njoin = a\njoin = b\n"),
            ("join=a # ours\r\n", &["a"], "join=a # ours\r\n"),
            ("join = a\r\nwork = true\r\njoin = b\r\n\r\n", &["c"], "work = true\njoin = c\n"),
            ("\u{feff}join = a\nwork = true\n", &[], "work = true\n"),
        ] {
            let mut file = SettingsFile(old.into());
            file.set("join", values.iter().map(ToString::to_string));
            assert_eq!(file.0, new, "{old:?}");
            assert_eq!(file.values("join"), values);
        }
    }
}
