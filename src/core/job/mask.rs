//! Hides the secrets of a definition from clients that may only read it.

use std::ops::Range;

use super::error::DefinitionError;
use super::fields::http::{URL, get};
use super::fields::process::Executor;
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
        mask_password(&mut shown);
        shown.sent = self.sent.masked();
        shown
    }
}

/// Replaces the password in the URL of an HTTP job by [`MASK`].
fn mask_password(spec: &mut Spec) {
    if let (Some(password), Some(url)) = (password(spec), spec.executor_config.get_mut(URL)) {
        url.replace_range(password, MASK);
    }
}

/// Replaces a [`MASK`] in the URL of an HTTP job by the password that `stored` has.
///
/// # Errors
/// If `stored` has no password for the same scheme, user and host.
pub(super) fn unmask_password(spec: &mut Spec, stored: &Spec) -> Result<(), DefinitionError> {
    let url = get(spec, URL);
    let old_url = get(stored, URL);
    let Some(mask) = password(spec).filter(|password| url[password.clone()] == *MASK) else {
        return Ok(());
    };
    let account = |url: &str, password: &Range<usize>| {
        let host = url[password.end..].split(['/', '?', '#']).next().unwrap_or_default();
        [&url[..password.start], host].concat()
    };
    let Some(old) = password(stored).filter(|old| account(old_url, old) == account(url, &mask))
    else {
        let detail = "has a masked password, but no stored one for this user and host";
        return Err(invalid(detail));
    };
    let unmasked = [&url[..mask.start], &old_url[old], &url[mask.end..]].concat();
    check_text(&unmasked, PAYLOAD_MAX_BYTES).map_err(invalid)?;
    spec.executor_config.insert(URL.into(), unmasked);
    Ok(())
}

/// The position of the password in the URL of an HTTP job; `None` if it has none.
fn password(spec: &Spec) -> Option<Range<usize>> {
    if spec.executor != Executor::Http {
        return None;
    }
    let url = get(spec, URL);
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
            ("http://u@h:81/a:b@c", "http://u@h:81/a:b@c"),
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
