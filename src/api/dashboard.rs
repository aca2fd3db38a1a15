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
    "actions/callbacks.js",
    "actions/cluster.js",
    "actions/dialog.js",
    "actions/jobs.js",
    "actions/report.js",
    "actions/requests.js",
    "actions/reruns.js",
    "actions/runner.js",
    "actions/selection.js",
    "actions/suspensions.js",
    "base/address.js",
    "base/api.js",
    "base/changes.js",
    "base/dom.js",
    "base/filter.js",
    "base/groups.js",
    "base/receivers.js",
    "base/roles.js",
    "base/states.js",
    "base/terminal.js",
    "base/text.js",
    "form/controls.js",
    "form/editor.js",
    "form/errors.js",
    "form/fields.js",
    "form/form.css",
    "form/merge.js",
    "form/preview.js",
    "form/view.js",
    "icon.svg",
    "main.js",
    "output/colours.js",
    "output/lines.js",
    "output/output.css",
    "output/reader.js",
    "output/viewer.js",
    "parts/deletion.js",
    "parts/filter-box.js",
    "parts/grid.js",
    "parts/health.js",
    "parts/job-facts.js",
    "parts/job-status.js",
    "parts/metadata.js",
    "parts/nodes.js",
    "parts/pagination.js",
    "parts/plan.js",
    "parts/plot.js",
    "parts/problems.js",
    "parts/rows.js",
    "parts/run-table.js",
    "parts/timeline.js",
    "parts/triage.js",
    "parts/versions.js",
    "parts/welcome.js",
    "shell/caller.js",
    "shell/drafts.js",
    "shell/keys.js",
    "shell/notice.js",
    "shell/page.js",
    "shell/prefetch.js",
    "shell/scroll.js",
    "shell/title.js",
    "style.css",
    "views/audit.js",
    "views/cluster.js",
    "views/job.js",
    "views/jobs.js",
    "views/node.js",
    "views/now.js",
    "views/receiver.js",
    "views/run.js",
    "views/runs.js",
    "views/upcoming.js",
    "views/views.css",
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
