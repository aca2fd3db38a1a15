//! The rules that only new values must meet. Released versions have stored jobs that break them.
//! These jobs still load, can be changed, and come back from a backup.

use bellwether_base::text::quoted;
use bellwether_cron::explain::DaySteps;

use super::error::DefinitionError;
use super::fields::config::{CALLBACK_KEYS, URL};
use super::fields::http;
use super::fields::mailbox::{ASSIGNMENT, has_assignment};
use super::fields::process::Executor;
use super::fields::request;
use super::fields::url::Url;
use super::spec::Spec;
use super::spec::reader::SpecReader;

impl Spec {
    /// Checks the values that the job does not have yet. `stored` is its canonical form, if it
    /// exists.
    ///
    /// # Errors
    /// If the name can be taken for another one, or a URL, an address or a request cannot work.
    pub fn check_new(&self, stored: Option<&[u8]>) -> Result<(), DefinitionError> {
        if stored.is_none() {
            check_scripts(&self.name).map_err(|why| DefinitionError::new("name", why))?;
        }
        for (key, text) in self.urls() {
            let Err(why) = Url::parse(text) else { continue };
            let stored = stored.and_then(|stored| Self::from_bytes(stored).ok());
            if stored.is_none_or(|stored| !stored.urls().contains(&(key, text))) {
                return Err(DefinitionError::new(key, why));
            }
        }
        if self.mails_to_assignment() {
            let stored = stored.and_then(|stored| Self::from_bytes(stored).ok());
            if stored.is_none_or(|stored| !stored.mails_to_assignment()) {
                return Err(DefinitionError::new("notify.mail", ASSIGNMENT));
            }
        }
        if self.executor == Executor::Http {
            self.check_new_request(stored)?;
        }
        Ok(())
    }

    /// Refuses a new schedule that has other days in Dkron, whose clients may post it.
    pub(super) fn check_day_steps(&self, stored: Option<&[u8]>) -> Result<(), DefinitionError> {
        if self.parent_job.is_empty()
            && let Some(steps) = DaySteps::of(&self.schedule)
            && stored.is_none_or(|it| SpecReader::new(it).schedule().get() != self.schedule)
        {
            return Err(DefinitionError::new("schedule", steps.to_string()));
        }
        Ok(())
    }

    fn check_new_request(&self, stored: Option<&[u8]>) -> Result<(), DefinitionError> {
        for key in CALLBACK_KEYS {
            let Err(error) = http::check_callback_key(self, key) else { continue };
            let stored = stored.and_then(|stored| Self::from_bytes(stored).ok());
            if stored.is_none_or(|stored| http::get(&stored, key) != http::get(self, key)) {
                return Err(error);
            }
        }
        request::input(self, 0, u32::MAX).map(drop)
    }

    fn mails_to_assignment(&self) -> bool {
        self.notify.iter().any(|rule| has_assignment(&rule.mail))
    }

    /// The URLs that get requests, with their keys.
    fn urls(&self) -> Vec<(&'static str, &str)> {
        let mut urls = Vec::new();
        if self.executor == Executor::Http {
            urls.push(("executor_config.url", http::get(self, URL)));
        }
        for rule in self.notify.iter().filter(|rule| !rule.webhook.is_empty()) {
            urls.push(("notify.webhook", &*rule.webhook));
        }
        urls
    }
}

/// Refuses a word with letters of two scripts that look alike, such as `backup` with a Cyrillic a.
fn check_scripts(name: &str) -> Result<(), String> {
    for word in name.split(['_', '.', '-']) {
        let mut letters = word.chars().filter_map(|c| Some((c, script(c)?)));
        if let Some((first, one)) = letters.next()
            && let Some((second, other)) = letters.find(|(_, other)| *other != one)
        {
            let code = u32::from(if second.is_ascii() { first } else { second });
            return Err(format!(
                "{} mixes {one} and {other} letters (U+{code:04X}), so it may look like another \
                 name; use one script, or put '-' between them",
                quoted(word)
            ));
        }
    }
    Ok(())
}

/// The script of `c`, if that has letters like those of another one.
pub fn script(c: char) -> Option<&'static str> {
    Some(match c {
        _ if !c.is_alphabetic() => return None,
        'A'..='\u{2af}' | '\u{1e00}'..='\u{1eff}' => "Latin",
        '\u{370}'..='\u{3ff}' | '\u{1f00}'..='\u{1fff}' => "Greek",
        '\u{400}'..='\u{52f}' | '\u{1c80}'..='\u{1c8f}' | '\u{a640}'..='\u{a69f}' => "Cyrillic",
        '\u{530}'..='\u{58f}' => "Armenian",
        '\u{13a0}'..='\u{13ff}' | '\u{ab70}'..='\u{abbf}' => "Cherokee",
        '\u{2c80}'..='\u{2cff}' => "Coptic",
        '\u{a4d0}'..='\u{a4ff}' => "Lisu",
        '\u{1d00}'..='\u{1dbf}' => "phonetic",
        '\u{2100}'..='\u{218f}' | '\u{1d400}'..='\u{1d7ff}' => "mathematical",
        '\u{ff21}'..='\u{ff5a}' => "full-width",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_of_a_new_name_has_only_one_of_the_scripts_that_look_alike() {
        for (name, wanted) in [
            ("backup2", ""),
            ("größe.việt", ""),
            ("backup-база_2", ""),
            ("dbバックアップ処理", ""),
            ("b\u{430}ckup", "\"b\u{430}ckup\" mixes Latin and Cyrillic letters (U+0430)"),
            ("db-\u{3bf}ld", "\"\u{3bf}ld\" mixes Greek and Latin letters (U+03BF)"),
            ("s3\u{430}", "\"s3\u{430}\" mixes Latin and Cyrillic"),
            ("b\u{1d5ba}ckup", "\"b\u{1d5ba}ckup\" mixes Latin and mathematical"),
        ] {
            let found = check_scripts(name).err().unwrap_or_default();
            assert!(found.starts_with(wanted) && found.is_empty() == wanted.is_empty(), "{found}");
        }
    }

    #[test]
    fn a_stored_job_keeps_a_value_that_a_new_request_cannot_have() {
        for (key, value) in [("finalCode", "4xx"), ("redirects", "never")] {
            let config = [(URL.into(), "http://a/".into()), (key.into(), value.into())];
            let spec = Spec {
                name: "a".into(),
                executor: Executor::Http,
                executor_config: config.into(),
                ..Spec::default()
            };
            let stored = spec.to_bytes();
            assert!(spec.check_new(None).unwrap_err().to_string().contains(key));
            assert_eq!(Spec::from_bytes(&stored).unwrap().check_new(Some(&stored)), Ok(()));
            assert_eq!(spec.masked(), spec);
        }
    }
}
