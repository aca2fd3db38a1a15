//! The dashboard: the pages under `/ui/`, which use the API from a browser.
//!
//! The pages are the files in `ui/`. They hold no data, so that nobody needs a token to load them.
//! A page asks the API for its data, with the token of its user.

use bellwether_base::rng::stable_hash;
use bellwether_http::{Body, Method, Request, Response};

use super::response::etag::is_known;
use super::router::table::not_taken;

macro_rules! files {
    ($($name:literal,)*) => { &[$(($name, include_str!(concat!("../../ui/", $name))),)*] };
}

/// The name and the text of each file of the dashboard. The first one is the page itself.
pub(super) static FILES: &[(&str, &str)] = files![
    "index.html",
    "actions.js",
    "address.js",
    "api.js",
    "audit.js",
    "caller.js",
    "changes.js",
    "cluster-actions.js",
    "cluster.js",
    "dom.js",
    "edit.js",
    "form-controls.js",
    "form-draft.js",
    "form-editor.js",
    "form-errors.js",
    "form-fields.js",
    "form-preview.js",
    "form.css",
    "groups.js",
    "health.js",
    "icon.svg",
    "job-actions.js",
    "job-facts.js",
    "job.js",
    "jobs.js",
    "keys.js",
    "main.js",
    "metadata.js",
    "now.js",
    "output-colours.js",
    "output-lines.js",
    "output-reader.js",
    "output.css",
    "output.js",
    "page.js",
    "pages.js",
    "plot.js",
    "problems.js",
    "requests.js",
    "reruns.js",
    "roles.js",
    "run-table.js",
    "run.js",
    "runs.js",
    "scroll.js",
    "selection.js",
    "states.js",
    "style.css",
    "terminal.js",
    "text.js",
    "timeline.js",
    "title.js",
    "upcoming.js",
    "versions.js",
    "views.css",
    "welcome.js",
];

/// What each file is sent with. A browser then runs only the scripts of this directory, sends
/// nothing to other hosts, and refuses scripts that would turn text into HTML.
const FIELDS: [(&str, &str); 6] = [
    (
        "Content-Security-Policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'",
    ),
    ("X-Content-Type-Options", "nosniff"),
    ("Referrer-Policy", "no-referrer"),
    ("Cross-Origin-Opener-Policy", "same-origin"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Cache-Control", "no-cache"),
];

/// The response to a request for a file of the dashboard, or for a path that leads to it; `None` if
/// the request is for something else.
pub fn dashboard_page(request: &Request) -> Option<Response> {
    // Relative, because a proxy may serve the agent below a path of its own.
    let link = match request.path.as_str() {
        "/" | "/ui" | "/dashboard" => Some("ui/"),
        "/dashboard/" => Some("../ui/"),
        _ => None,
    };
    let name = request.path.strip_prefix("/ui/").unwrap_or("none");
    let file = FILES.iter().find(|file| file.0 == name || name.is_empty());
    match (link, file) {
        (None, None) => None,
        _ if !matches!(request.method, Method::Get | Method::Head) => {
            Some(not_taken(request, &["GET", "HEAD", "OPTIONS"]))
        }
        (Some(link), _) => Some(Response::new(302, Body::Empty).header("Location", link)),
        (None, Some((name, text))) => Some(file_response(request, name, text)),
    }
}

fn file_response(request: &Request, name: &str, text: &str) -> Response {
    let tag = format!("\"{:016x}\"", stable_hash(text.as_bytes()));
    let mut response = if is_known(&request.headers, &tag) {
        Response::new(304, Body::Empty)
    } else {
        Response::new(200, Body::Bytes(text.as_bytes().to_vec()))
    };
    for (name, value) in FIELDS {
        response = response.header(name, value);
    }
    response.header("Content-Type", media_type(name)).header("ETag", tag)
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("js") => "text/javascript; charset=utf-8",
        _ => "text/plain; charset=utf-8",
    }
}
