//! Hides the secrets of a definition from clients that may only read it.

use std::ops::Range;

use super::error::DefinitionError;
use super::fields::config::{HEADERS, URL};
use super::fields::http::get;
use super::fields::process::Executor;
use super::fields::url::password;
use super::fields::value::{MASK, check_text};
use super::spec::{FIELDS, PAYLOAD_MAX_BYTES, Spec};

impl Spec {
    /// The definition with [`MASK`] instead of secrets, for clients that may not see them. A client
    /// can send it back without changing the stored secrets.
    pub fn masked(&self) -> Self {
        let mut shown = self.clone();
        for field in FIELDS.iter().filter(|field| field.is_secret) {
            for (_, text) in (field.texts)(&mut shown) {
                *text = MASK.into();
            }
        }
        mask_password(&mut shown, password);
        shown.sent = self.sent.masked();
        shown
    }

    /// The definition as servers without [`Feature::MasksByKey`](super::Feature::MasksByKey) mask
    /// it. Only for the lines of the audit log that they write too; it must never change.
    pub(crate) fn masked_by_executor(&self) -> Self {
        let mut shown = Self { executor_config: self.executor_config.clone(), ..self.masked() };
        if self.executor == Executor::Http {
            if let Some(headers) = shown.executor_config.get_mut(HEADERS) {
                *headers = MASK.into();
            }
            mask_password(&mut shown, well_formed_password);
        }
        shown
    }
}

fn mask_password(spec: &mut Spec, find: fn(&str) -> Option<Range<usize>>) {
    if let Some(url) = spec.executor_config.get_mut(URL)
        && let Some(password) = find(url)
    {
        url.replace_range(password, MASK);
    }
}

/// Replaces a [`MASK`] in the URL of a job by the password that `stored` has.
///
/// # Errors
/// If `stored` has no password for the same scheme, user and host.
pub(super) fn unmask_password(spec: &mut Spec, stored: &Spec) -> Result<(), DefinitionError> {
    let url = get(spec, URL);
    let old_url = get(stored, URL);
    let Some(mask) = password(url).filter(|password| url[password.clone()] == *MASK) else {
        return Ok(());
    };
    let account = |url: &str, password: &Range<usize>| {
        let host = url[password.end..].split(['/', '?', '#']).next().unwrap_or_default();
        [&url[..password.start], host].concat()
    };
    let Some(old) = password(old_url).filter(|old| account(old_url, old) == account(url, &mask))
    else {
        let detail = "has a masked password, but no stored one for this user and host";
        return Err(invalid(detail));
    };
    let unmasked = [&url[..mask.start], &old_url[old], &url[mask.end..]].concat();
    check_text(&unmasked, PAYLOAD_MAX_BYTES).map_err(invalid)?;
    spec.executor_config.insert(URL.into(), unmasked);
    Ok(())
}

fn well_formed_password(url: &str) -> Option<Range<usize>> {
    let start = url.find("://")? + "://".len();
    let authority = url[start..].split(['/', '?', '#']).next()?;
    let (credentials, _) = authority.rsplit_once('@')?;
    Some(start + credentials.find(':')? + 1..start + credentials.len())
}

fn invalid(detail: impl Into<String>) -> DefinitionError {
    DefinitionError::new(format!("executor_config.{URL}"), detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(url: &str) -> Spec {
        let executor_config = [(URL.to_owned(), url.to_owned())].into();
        Spec { executor: Executor::Http, executor_config, ..Spec::default() }
    }

    #[test]
    fn the_password_of_a_url_is_masked_and_kept() {
        for (url, shown) in [
            ("http://u:secret@h/?k=1", "http://u:********@h/?k=1"),
            ("https://u:a:b@c@h:81", "https://u:********@h:81"),
            (" http://:é@[::1]#a@b", " http://:********@[::1]#a@b"),
            ("http://svc:kJ8/x9Qz@host/", "http://svc:********@host/"),
            ("http://svc:a#b@host/", "http://svc:********@host/"),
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
        let stored = request("https://u:secret@h/a");
        for (url, wanted) in [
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
