//! The variables of a crontab, and the keys of a job that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_job::fields::mailbox::{ASSIGNMENT, has_assignment, is_html, sender};
use bellwether_job::fields::notify::addresses;
use bellwether_job::spec::SPEC_MAX_BYTES;

use super::line::{DEBIAN_TEXT_MAX_BYTES, Variable};
use super::types::{Dialect, ImportRules, has_session};

pub(super) const STANDARD_SHELL: &str = "/bin/sh";

/// The entries of a job file.
pub(super) type Keys = Vec<(String, String)>;

/// The variables that are set so far. As in cron, they hold for the lines below.
pub(super) struct Variables<'a> {
    rules: &'a ImportRules,
    values: BTreeMap<String, String>,
    /// The length of all names and values.
    bytes: usize,
    /// The names of those whose values are not UTF-8.
    unreadable: BTreeSet<String>,
}

impl<'a> Variables<'a> {
    pub(super) fn new(rules: &'a ImportRules) -> Self {
        Self { rules, values: BTreeMap::new(), bytes: 0, unreadable: BTreeSet::new() }
    }

    /// Sets a variable as cron does, and returns what a person should know about it.
    pub(super) fn set(&mut self, variable: Variable<'_>, is_utf8: bool) -> Option<String> {
        let Variable { name, value, is_cut } = variable;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if name.is_empty() || !name.chars().all(is_plain) {
            return Some("jobs get no variable whose name has other signs than _, . and -".into());
        }
        if self.is_set_by_cron(name) {
            return Some(format!("cron sets {name} itself, so that this line has no effect"));
        }
        self.bytes += name.len() + value.len();
        let old = self.values.insert(name.to_owned(), value.to_owned());
        self.bytes -= old.map_or(0, |old| name.len() + old.len());
        self.unreadable.remove(name);
        if !is_utf8 {
            self.unreadable.insert(name.to_owned());
        }
        if is_cut {
            return Some(format!(
                "cron reads only the first {DEBIAN_TEXT_MAX_BYTES} bytes of the line"
            ));
        }
        self.remark(name, value)
    }

    fn is_set_by_cron(&self, name: &str) -> bool {
        name == "LOGNAME" || name == "USER" && self.rules.dialect == Dialect::Cronie
    }

    fn remark(&self, name: &str, value: &str) -> Option<String> {
        let is_debian = self.rules.dialect == Dialect::Debian;
        let has_no_effect =
            ["MLS_LEVEL", "XDG_SESSION_CLASS", "CONTENT_TRANSFER_ENCODING"].contains(&name);
        let mails_output = self.rules.mails_output;
        Some(match name {
            "MAILTO" => return self.remark_on_mail(value),
            "CONTENT_TYPE" if mails_output && is_html(value) => return None,
            "CONTENT_TYPE" => "CONTENT_TYPE has no effect; mails are plain text in UTF-8".into(),
            "MAILFROM" if mails_output && sender(value).is_some() => return None,
            "MAILFROM" => "MAILFROM has no effect; the setting mail-from names the sender".into(),
            _ if has_no_effect => format!("{name} has no effect, except as a variable of the job"),
            "CRON_TZ" if is_debian => {
                "Debian's cron does not know CRON_TZ, so that these jobs ran \
                                       in local time, and still do"
                    .into()
            }
            "RANDOM_DELAY" if is_debian => {
                "Debian's cron does not know RANDOM_DELAY, so that there is no delay".into()
            }
            "TZ" => "TZ changes the time that the command sees, not when it runs".into(),
            _ if value.contains('$') || value.starts_with("~/") => {
                format!("cron does not expand the value of {name}, and neither does a job")
            }
            _ if value.contains(" #") || value.contains("\t#") => {
                format!("the # and what follows it are a part of the value of {name}, as in cron")
            }
            _ => return None,
        })
    }

    fn remark_on_mail(&self, value: &str) -> Option<String> {
        Some(match recipients(value) {
            Err(why) => format!("{why}; the settings of the agent decide who is notified"),
            Ok(_) if value.is_empty() => return None,
            Ok(_) if value.contains(' ') => {
                "cron sent no mail because of the space in MAILTO, but the job does".into()
            }
            Ok(_) if self.rules.mails_output => return None,
            Ok(_) => "cron mailed all output there; now a mail is sent when a job fails and when \
                      it recovers; --mail-output keeps cron's way"
                .into(),
        })
    }

    /// The value of a variable that only cronie follows, unless it is empty.
    pub(super) fn of_cronie(&self, name: &str) -> Option<&str> {
        if self.rules.dialect != Dialect::Cronie {
            return None;
        }
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The key `shell`.
    ///
    /// # Errors
    /// If cron could not start that shell.
    pub(super) fn shell(&self) -> Result<&str, String> {
        match self.values.get("SHELL").map(String::as_str) {
            None | Some(STANDARD_SHELL) => Ok("true"),
            Some(path) if path.starts_with('/') && !path.contains(' ') => Ok(path),
            Some(_) => Err("cron cannot start the SHELL, which must be an absolute path".into()),
        }
    }

    /// The variables of a process of `user` under cron, apart from those that each job has.
    ///
    /// # Errors
    /// If no job can have them.
    pub(super) fn environment(&self, user: &str) -> Result<BTreeMap<&str, &str>, String> {
        if let Some(name) = self.unreadable.first() {
            return Err(format!("the value of {name} is not UTF-8: save the text as UTF-8"));
        }
        if self.bytes > SPEC_MAX_BYTES {
            return Err(format!("its variables have more than {SPEC_MAX_BYTES} bytes"));
        }
        // These become keys of the job that everybody sees.
        for name in ["HOME", "SHELL"] {
            if self.values.get(name).is_some_and(|value| value.contains('=')) {
                return Err(format!("{name} has \"=\" in its value; is a line end missing?"));
            }
        }
        let path = match self.rules.dialect {
            Dialect::Debian => "/usr/bin:/bin",
            Dialect::Cronie => "/usr/bin:/bin:/usr/sbin:/sbin",
        };
        // Jobs have a LANG by default, and cron has none. An empty one has no effect.
        let mut all = BTreeMap::from([("LANG", ""), ("PATH", path)]);
        for (name, value) in &self.rules.session_env {
            let is_replaced = ["HOME", "SHELL"].contains(&&**name) || self.is_set_by_cron(name);
            if !is_replaced && (has_session(self.rules, user) || is_locale(name)) {
                all.insert(name, value);
            }
        }
        all.extend(self.values.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        all.retain(|name, value| (*name, *value) != ("SHELL", STANDARD_SHELL));
        Ok(all)
    }

    /// The keys of `notify` for a job of `user` with the variables `environment`.
    pub(super) fn notify(
        &self,
        environment: &BTreeMap<&str, &str>,
        user: &str,
        mails_only_failures: bool,
    ) -> Keys {
        let mailto = match self.rules.dialect {
            Dialect::Debian => self.values.get("MAILTO").map(String::as_str),
            Dialect::Cronie => environment.get("MAILTO").copied(),
        };
        let owner = Some(user).filter(|user| self.rules.mails_output && !user.is_empty());
        let mut keys = Keys::new();
        match mailto.or(owner).map(recipients) {
            Some(Ok(all)) if all.is_empty() => keys.push(("notify".into(), "none".into())),
            Some(Ok(all)) => {
                keys.push(("notify.mail".into(), all));
                if self.rules.mails_output && !mails_only_failures {
                    keys.push(("notify.on".into(), "output".into()));
                }
            }
            Some(Err(_)) | None => {}
        }
        keys
    }
}

fn recipients(mailto: &str) -> Result<String, String> {
    if mailto.contains('$') {
        Err("a job does not expand the $ in MAILTO".into())
    } else if has_assignment(mailto) {
        Err(format!("MAILTO {ASSIGNMENT}"))
    } else {
        addresses(mailto)
    }
}

/// Whether cronie passes this variable of its own process on.
pub(super) fn is_locale(name: &str) -> bool {
    ["LANG", "LANGUAGE"].contains(&name) || name.starts_with("LC_")
}
