//! The strings that settings about notifications accept.

use crate::job::fields::http;
use crate::job::fields::notify::{addresses, kinds, program, url};
use crate::notification::Template;
use crate::settings::types::NotificationValue;
use crate::text::quoted;

impl NotificationValue {
    /// Checks a value, and returns it in its usual form.
    ///
    /// # Errors
    /// A clause that can follow the name of the setting.
    pub(crate) fn read(self, text: &str) -> Result<String, String> {
        let text = text.trim();
        let read = match self {
            Self::Addresses => addresses(text),
            Self::Sender => {
                addresses(text).map(|all| if all.is_empty() { all } else { text.into() })
            }
            Self::Command => program(text),
            Self::Url | Self::UrlOrCommand if is_url(text) => url(text),
            Self::Url => Err(format!("{} is not an HTTP URL", quoted(text))),
            Self::UrlOrCommand => program(text),
            Self::Events => kinds(&text.into()).map(|_| text.to_owned()),
            Self::Template => Template::read(text).map(|_| text.to_owned()),
            // The value may be a secret.
            Self::Header => http::header(text).ok_or("must be like \"Name: value\"".into()),
        }?;
        if read.is_empty() { Err("must not be empty".into()) } else { Ok(read) }
    }

    /// A value for the example of a configuration file.
    pub(crate) fn example(self) -> &'static str {
        match self {
            Self::Addresses => "ops@example.com",
            Self::Sender => "Cron <cron@example.com>",
            Self::Command => "/usr/share/bellwether/notify/slack",
            Self::Url => "https://cron.example.com",
            Self::UrlOrCommand => "https://watch.example.com/ping/bellwether",
            Self::Events => "failure, recovery",
            Self::Template => r#"{"text": "{{ .JobName }}: {{ .Success }}"}"#,
            Self::Header => "Authorization: Bearer SECRET",
        }
    }
}

/// Whether a text begins as a URL for HTTP.
pub(super) fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), Some("http" | "https"))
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
