//! Writes the request that curl would send for the same options.

use bellwether_base::text::to_base64;
use bellwether_job::fields::http::is_header;
use bellwether_job::fields::request::HttpRequest;

use super::failure::{Code, RequestFailure};
use super::url::Destination;

const USER_AGENT: &str = concat!("bellwether/", env!("CARGO_PKG_VERSION"));

/// The options that the built-in client follows. A newer leader may send others.
const OPTIONS: [&str; 18] = [
    "cacert",
    "cert",
    "compressed",
    "data-raw",
    "globoff",
    "head",
    "header",
    "insecure",
    "key",
    "max-redirs",
    "max-time",
    "no-buffer",
    "proto",
    "request",
    "show-error",
    "silent",
    "url",
    "write-out",
];

/// The head and the body.
pub(super) fn write(request: &HttpRequest, target: &Destination) -> Result<String, RequestFailure> {
    if let Some(name) = request.names().find(|it| !it.starts_with('#') && !OPTIONS.contains(it)) {
        return Err(RequestFailure::new(Code::NotBuiltIn, format!("the option {name} needs curl")));
    }
    let own = |name: &str| request.headers().find(|line| is_header(line, name));
    if own("Transfer-Encoding").is_some() {
        return Err(RequestFailure::new(
            Code::NotBuiltIn,
            "the header Transfer-Encoding needs curl",
        ));
    }
    let body = request.get("data-raw");
    let method = match request.get("request") {
        Some(method) => method,
        None if request.has("head") => "HEAD",
        None if body.is_some() => "POST",
        None => "GET",
    };
    let mut lines = vec![format!("{method} {} HTTP/1.1", target.path)];
    match own("Host") {
        Some(line) => lines.extend(field(line)),
        None => lines.push(format!("Host: {}", target.authority())),
    }
    let basic = target.credentials.as_ref().map(|pair| format!("Basic {}", to_base64(pair)));
    for (name, value) in [
        ("Authorization", basic.as_deref()),
        ("User-Agent", Some(USER_AGENT)),
        ("Accept", Some("*/*")),
    ] {
        if own(name).is_none()
            && let Some(value) = value
        {
            lines.push(format!("{name}: {value}"));
        }
    }
    lines.extend(request.headers().filter(|line| !is_header(line, "Host")).filter_map(field));
    if let Some(body) = body {
        lines.push(format!("Content-Length: {}", body.len()));
    }
    Ok(lines.join("\r\n") + "\r\n\r\n" + body.unwrap_or_default())
}

/// The field for an option `header`, in which `A:` means no field, and `A;` an empty one.
fn field(line: &str) -> Option<String> {
    match line.split_once(':') {
        Some((_, "")) => None,
        Some(_) => Some(line.to_owned()),
        None => Some(format!("{}:", line.strip_suffix(';')?)),
    }
}
