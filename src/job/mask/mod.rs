//! Hides the secrets of a definition from clients that may only read it.

pub(super) mod command;
mod former;
mod harmless;
mod names;
mod passwords;
pub(super) mod response;

use serde_json::{Map, Value};

use super::error::DefinitionError;
use super::fields::config::{CALLBACK_KEYS, URL};
use super::fields::http::get;
use super::fields::part_names::{CONFIG, ENV, is_mixed, shown_part};
use super::fields::url::Url;
use super::fields::value::{MASK, check_text};
use super::spec::{ALL_FIELDS, PAYLOAD_MAX_BYTES, Spec};

/// How the versions of bellwether mask a definition, oldest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MaskRules {
    /// The headers and the password of a request are masked only if the job sends one.
    ByExecutor,
    /// See [`Feature::MasksByKey`](super::Feature::MasksByKey).
    ByKey,
    /// See [`Feature::MasksByType`](super::Feature::MasksByType).
    ByType,
    /// See [`Feature::NarrowMasks`](super::Feature::NarrowMasks).
    Narrow,
}

impl MaskRules {
    /// Like [`shown_part`], by these rules.
    pub fn shown_part<'n>(self, key: &str, name: &'n str, value: &str) -> &'n str {
        match self {
            Self::ByExecutor | Self::ByKey => name,
            Self::ByType if [ENV, CONFIG].contains(&key) && is_mixed(name) => MASK,
            Self::ByType | Self::Narrow => shown_part(key, name, value),
        }
    }
}

impl Spec {
    /// The definition with [`MASK`] instead of secrets, for clients that may not see them. A client
    /// can send it back without changing the stored secrets.
    pub fn masked(&self) -> Self {
        let mut shown = self.masked_by_type(MaskRules::Narrow);
        for key in CALLBACK_KEYS {
            if let Some(text) = shown.executor_config.get_mut(key) {
                *text = get(self, key).into();
            }
        }
        shown
    }

    fn masked_by_type(&self, rules: MaskRules) -> Self {
        let mut shown = self.with_masked_values();
        names::mask(self, &mut shown, rules);
        shown.command = command::masked_by(&self.command, rules).into_owned();
        if let Some(text) = shown.executor_config.get_mut(URL).filter(|text| !text.is_empty()) {
            *text = masked_url_by(text, rules);
        }
        shown.sent.values = self.sent.masked().values;
        shown
    }

    /// The definition as servers with these `rules` mask it.
    pub fn masked_by(&self, rules: MaskRules) -> Self {
        match rules {
            MaskRules::ByExecutor => former::by_executor(self),
            MaskRules::ByKey => former::by_key(self),
            MaskRules::ByType | MaskRules::Narrow => self.masked_by_type(rules),
        }
    }

    pub(super) fn with_masked_values(&self) -> Self {
        let mut shown = self.clone();
        for field in ALL_FIELDS.iter().filter(|field| field.is_secret) {
            for (_, text) in (field.texts)(&mut shown) {
                *text = MASK.into();
            }
        }
        shown
    }

    /// Puts what this stored job has in the place of the masks in `request` that are no value of a
    /// field.
    pub(super) fn unmask_request(&self, request: &mut Map<String, Value>) {
        self.sent.unmask(request);
        names::unmask(request, self);
        command::unmask(request, &self.command);
    }
}

/// The query of `url`, with its question mark; empty if it has none.
fn query(url: &str) -> &str {
    url.find('?').map_or("", |start| &url[start..])
}

/// The URL `text` without its password and the secrets in its query.
pub fn masked_url(text: &str) -> String {
    masked_url_by(text, MaskRules::Narrow)
}

fn masked_url_by(text: &str, rules: MaskRules) -> String {
    let Ok(url) = Url::parse(text) else { return MASK.into() };
    let mut shown = text.to_owned();
    if let Some(password) = url.password() {
        shown.replace_range(password, MASK);
    }
    with_masked_query(&shown, rules)
}

fn with_masked_query(url: &str, rules: MaskRules) -> String {
    let query = query(url);
    [&url[..url.len() - query.len()], &command::masked_by(query, rules)].concat()
}

/// Puts the query that `stored` has in the place of its masked form, if the rest of the URL is as
/// it was shown.
fn unmask_query(spec: &mut Spec, stored: &Spec) -> Result<(), DefinitionError> {
    let text = get(spec, URL);
    let old_text = get(stored, URL);
    if !command::has_lost_password(query(text), query(old_text)) {
        return Ok(());
    }
    let former = stored.masked_by(MaskRules::ByType);
    if text != get(&stored.masked(), URL) && text != get(&former, URL) {
        return Err(invalid(
            "has a masked value, which is kept only if the stored URL is the same",
        ));
    }
    spec.executor_config.insert(URL.into(), old_text.into());
    Ok(())
}

/// Replaces a [`MASK`] in the URL of a job by the password that `stored` has.
///
/// # Errors
/// If `stored` has no password for the same scheme, user and host, or if a new command or query
/// has a mask.
pub(super) fn unmask_password(spec: &mut Spec, stored: &Spec) -> Result<(), DefinitionError> {
    if command::has_lost_password(&spec.command, &stored.command) {
        let detail = "has a masked password, which is kept only if the stored command is the same";
        return Err(DefinitionError::new(command::COMMAND, detail));
    }
    unmask_query(spec, stored)?;
    let text = get(spec, URL);
    let old_text = get(stored, URL);
    let old_url = Url::parse(old_text).ok();
    if text == MASK && old_url.is_none() && !old_text.is_empty() {
        spec.executor_config.insert(URL.into(), old_text.into());
        return Ok(());
    }
    let Ok(url) = Url::parse(text) else { return Ok(()) };
    let Some(mask) = url.password().filter(|password| text[password.clone()] == *MASK) else {
        return Ok(());
    };
    let old_url = old_url.filter(|old| old.origin() == url.origin() && old.user() == url.user());
    let Some(old) = old_url.and_then(|old| old.password()) else {
        let detail = "has a masked password, but no stored one for this user and host";
        return Err(invalid(detail));
    };
    let unmasked = [&text[..mask.start], &old_text[old], &text[mask.end..]].concat();
    check_text(&unmasked, PAYLOAD_MAX_BYTES).map_err(invalid)?;
    spec.executor_config.insert(URL.into(), unmasked);
    Ok(())
}

fn invalid(detail: impl Into<String>) -> DefinitionError {
    DefinitionError::new(format!("executor_config.{URL}"), detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Executor;

    fn request(url: &str) -> Spec {
        let executor_config = [(URL.to_owned(), url.to_owned())].into();
        Spec { executor: Executor::Http, executor_config, ..Spec::default() }
    }

    #[test]
    fn a_name_of_words_is_shown_when_all_servers_show_it() {
        for (name, is_shown) in [
            ("S3BucketName", true),
            ("Ec2InstanceType", true),
            ("Summer2024Secret", false),
            ("c2VjcmV0c2VjcmV0", false),
            ("S3cretPassword", false),
        ] {
            assert_eq!(MaskRules::Narrow.shown_part(ENV, name, "a") == name, is_shown, "{name}");
            assert_eq!(MaskRules::ByType.shown_part(ENV, name, "a"), MASK, "{name}");
        }
    }

    #[test]
    fn the_password_of_a_url_is_masked_and_kept() {
        for (url, shown) in [
            ("http://u:secret@h/?k=1", "http://u:********@h/?k=1"),
            ("https://u:a:b@c@h:81", "https://u:********@h:81"),
            (" http://:é@[::1]#a@b", " http://:********@[::1]#a@b"),
            ("http:///ann:secret@h/", "http:///ann:********@h/"),
            ("http://svc:kJ8/x9Qz@host/", "********"),
            ("http://svc:secrethost/", "********"),
            ("http:////svc:secret@host/", "********"),
            ("", ""),
            ("http://h/cron.php?a=1&key=x", "http://h/cron.php?a=1&key=********"),
            ("http://u:p@h/?access_token=x&a=1", "http://u:********@h/?access_token=********&a=1"),
            ("http://token@h:81/a:b@c", "http://********@h:81/a:b@c"),
            ("http://token:@h", "http://********:@h"),
            ("http://:@h", "http://:@h"),
            ("http://h:81?mail=a:b@c", "http://h:81?mail=a:b@c"),
        ] {
            let stored = request(url);
            let mut masked = stored.masked();
            assert_eq!(get(&masked, URL), shown);
            assert_eq!(unmask_password(&mut masked, &stored), Ok(()));
            assert_eq!(masked, stored);
        }
    }

    #[test]
    fn a_password_is_kept_only_for_its_user_and_host() {
        let stored = request("https://u:secret@h/a?key=x");
        for (url, wanted) in [
            ("https://other/a?key=********", None),
            ("https://u:********@h/b", Some("https://u:secret@h/b")),
            ("https://u:new@other/", Some("https://u:new@other/")),
            ("https://u:********@other/a", None),
            ("https://v:********@h/a", None),
            ("http://u:********@h/a", None),
        ] {
            let mut spec = request(url);
            let result = unmask_password(&mut spec, &stored).ok().map(|()| get(&spec, URL));
            assert_eq!(result, wanted, "{url}");
        }
    }
}
