//! Combines the settings for notifications with what the host has: a password, and sendmail.

use std::path::PathBuf;

use bellwether_notification::NotificationSettings;

use crate::{AgentSettings, programs, secrets};

/// The settings for notifications, as the configuration has them.
#[derive(Clone, Debug)]
pub(crate) struct RecipientSettings {
    notifications: NotificationSettings,
    password_file: Option<PathBuf>,
}

impl RecipientSettings {
    pub(crate) fn of(settings: &AgentSettings) -> Self {
        Self {
            notifications: settings.notifications.clone(),
            password_file: settings.mail_password_file.clone(),
        }
    }

    pub(crate) fn write_to(self, settings: &mut AgentSettings) {
        settings.notifications = self.notifications;
        settings.mail_password_file = self.password_file;
    }

    /// Reads the password of the mail server, if it is in a file. Returns whether it is.
    pub(crate) fn read_password(&mut self) -> Result<bool, String> {
        let Some(path) = &self.password_file else { return Ok(false) };
        let password = secrets::read_password(path, secrets::Reader::Myself)?;
        self.notifications.set_mail_password(password);
        Ok(true)
    }

    /// The settings that hold now for the node with this name.
    pub(crate) fn in_effect(&self, node_name: &str) -> NotificationSettings {
        let mut settings = self.notifications.clone();
        settings.node_name = node_name.to_owned();
        let path = &self.notifications.path;
        settings
            .rules
            .retain(|rule| !rule.is_fallback() || !programs::is_missing("sendmail", path));
        settings
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use bellwether_job::NotificationRule;

    use super::*;

    #[test]
    fn only_the_fallback_depends_on_sendmail() {
        let dir = tempfile::tempdir().unwrap();
        let chosen = NotificationRule { mail: "ann".into(), ..NotificationRule::default() };
        let rules = vec![chosen.clone(), NotificationRule::default().into_fallback("root")];
        let path = dir.path().display().to_string();
        let notifications =
            NotificationSettings { rules: rules.clone(), path, ..Default::default() };
        let settings = RecipientSettings { notifications, password_file: None };
        assert_eq!(settings.in_effect("n").rules, [chosen]);
        symlink("/bin/sh", dir.path().join("sendmail")).unwrap();
        assert_eq!(settings.in_effect("n").rules, rules);
    }
}
