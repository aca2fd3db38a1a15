//! Finds the credentials of a request, in the forms in which a response may repeat them.

use bellwether_base::mask::OutputMask;
use bellwether_base::text::{from_base64, percent_decoded, percent_encoded, to_base64};

use super::passwords::{ends_in_name, passwords, signatures};
use crate::fields::url::{Url, password_in};

/// A shorter value, such as that of `auth=true`, is masked only together with its name.
const VALUE_MIN_BYTES: usize = 6;

/// The mask for the response to a request with this `url` and these `headers`, which contain the
/// values `secrets`.
pub fn response_mask<'a>(
    url: &str,
    headers: impl IntoIterator<Item = &'a str>,
    secrets: &[String],
) -> OutputMask {
    let mut mask = OutputMask::default();
    if let Ok(url) = Url::parse(url) {
        if let Some(pair) = url.basic_credentials() {
            add_basic(&mut mask, &pair);
        }
        let target = url.path.split('#').next().unwrap_or_default();
        if let Some(start) = target.find('?') {
            add_passwords(&mut mask, &target[start..]);
        }
    }
    for line in headers {
        add_header(&mut mask, line);
    }
    for secret in secrets {
        add_value(&mut mask, secret, secret);
    }
    mask
}

fn add_header(mask: &mut OutputMask, line: &str) {
    let Some((name, value)) = line.split_once(": ") else { return };
    let name = name.to_ascii_lowercase();
    if name == "cookie" {
        for cookie in value.split(';') {
            add_value(mask, cookie, cookie.split_once('=').map_or(cookie, |(_, value)| value));
        }
    } else if name.ends_with("authorization") || ends_in_name(format!("{name}:").as_bytes()) {
        let (scheme, token) = value.split_once(' ').unwrap_or(("", value));
        add_value(mask, line, token);
        if !name.ends_with("authorization") {
            add_value(mask, line, value);
        }
        if scheme.eq_ignore_ascii_case("basic")
            && let Ok(pair) = from_base64(token.trim())
        {
            add_basic(mask, &pair);
        }
    } else {
        add_passwords(mask, line);
    }
}

/// Adds what is masked in `text` if that is part of a definition.
fn add_passwords(mask: &mut OutputMask, text: &str) {
    for value in passwords(text).into_iter().chain(signatures(text)) {
        let start = text[..value.start].rfind(['?', '&']).map_or(0, |at| at + 1);
        // A shell would end the value at more characters than a server does.
        let end = text[value.end..].find('&').map_or(text.len(), |at| value.end + at);
        add_value(mask, &text[start..end], &text[value.start..end]);
    }
}

/// Adds the `pair` of a user and a password.
fn add_basic(mask: &mut OutputMask, pair: &[u8]) {
    add_spellings(mask, &to_base64(pair));
    let pair = String::from_utf8_lossy(pair);
    if let Some(password) = password_in(&pair) {
        add_value(mask, &pair, &pair[password]);
    }
}

fn add_value(mask: &mut OutputMask, with_name: &str, value: &str) {
    if value.len() < VALUE_MIN_BYTES {
        return mask.add(with_name.as_bytes());
    }
    let plain = percent_decoded(value);
    add_spellings(mask, value);
    add_spellings(mask, &String::from_utf8_lossy(&plain));
    add_spellings(mask, &to_base64(&plain));
}

/// Adds `text` as it is, and as a URL, a page or the JSON of common frameworks has it.
fn add_spellings(mask: &mut OutputMask, text: &str) {
    let json = text.replace('\\', "\\\\").replace('"', "\\\"");
    let ascii_json = with_unicode_escapes(&json, "");
    let markup = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let attribute = markup.replace('"', "&quot;");
    for spelling in [
        text,
        &percent_encoded(text),
        &json,
        &ascii_json,
        &ascii_json.replace('/', "\\/"),
        &with_unicode_escapes(&json, "&<>"),
        &markup,
        &attribute.replace('\'', "&#39;"),
        &attribute.replace('\'', "&#x27;"),
    ] {
        mask.add(spelling.as_bytes());
    }
}

/// `json` with an escape for each of the `signs`, and for each character beyond ASCII.
fn with_unicode_escapes(json: &str, signs: &str) -> String {
    let mut escaped = String::new();
    for unit in json.encode_utf16() {
        match char::from_u32(unit.into()) {
            Some(c) if c.is_ascii() && !signs.contains(c) => escaped.push(c),
            Some(_) | None => escaped += &format!("\\u{unit:04x}"),
        }
    }
    escaped
}
