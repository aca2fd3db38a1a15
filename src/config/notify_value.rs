//! The strings that settings about notifications accept.

use bellwether_job::fields::http;
use bellwether_job::fields::notify::{addresses, kinds, program, url};
use bellwether_job::fields::url::is_url;
use bellwether_notification::Template;
use bellwether_settings::types::NotificationValue;

/// Checks a value, and returns it in its usual form.
///
/// # Errors
/// A clause that can follow the name of the setting.
pub(crate) fn read(kind: NotificationValue, text: &str) -> Result<String, String> {
    let text = text.trim();
    let read = match kind {
        NotificationValue::Addresses => addresses(text),
        NotificationValue::Sender => {
            addresses(text).map(|all| if all.is_empty() { all } else { text.into() })
        }
        NotificationValue::Command => program(text),
        NotificationValue::Url | NotificationValue::UrlOrCommand if is_url(text) => url(text),
        NotificationValue::Url => Err("must begin with http:// or https://".into()),
        NotificationValue::UrlOrCommand => program(text),
        NotificationValue::Events => kinds(&text.into()).map(|_| text.to_owned()),
        NotificationValue::Template => Template::read(text).map(|_| text.to_owned()),
        // The value may be a secret.
        NotificationValue::Header => {
            http::header(text).ok_or("must be like \"Name: value\"".into())
        }
    }?;
    if read.is_empty() { Err("must not be empty".into()) } else { Ok(read) }
}

/// A value for the example of a configuration file.
pub fn example(kind: NotificationValue) -> &'static str {
    match kind {
        NotificationValue::Addresses => "ops@example.com",
        NotificationValue::Sender => "Cron <cron@example.com>",
        NotificationValue::Command => "/usr/share/bellwether/notify/slack",
        NotificationValue::Url => "https://cron.example.com",
        NotificationValue::UrlOrCommand => "https://watch.example.com/ping/bellwether",
        NotificationValue::Events => "failure, recovery",
        NotificationValue::Template => r#"{"text": "{{ .JobName }}: {{ .Success }}"}"#,
        NotificationValue::Header => "Authorization: Bearer SECRET",
    }
}

/// Splits `text` at each comma before the name of a header. Other commas belong to a value.
pub(super) fn split_headers(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (at, _) in text.match_indices(',') {
        let next = text[at + 1..].split(',').next().unwrap_or_default().trim();
        if http::header(next).is_some() && !is_url(next) {
            parts.push(&text[start..at]);
            start = at + 1;
        }
    }
    parts.push(&text[start..]);
    parts
}
