//! Tests of how the pages of the dashboard are served.

use bellwether_job::ALL_FIELDS;
use bellwether_job::fields::value::Word;

use super::*;
use crate::dashboard::FILES;
use crate::types::JobStateName;

/// Largest size of all files together, in bytes.
const SIZE_MAX_BYTES: usize = 460 * 1024;

/// The response to a request of somebody without any rights.
fn ask(text: &str) -> Response {
    let mut world = World::new();
    // The pages hold no data, so any node can serve them in any state.
    world.is_server = false;
    world.established = false;
    world.not_ready = vec![STARTING];
    match handle(world.view(), &request(text), &peer(None)) {
        ApiAction::Now(response) => response,
        other => panic!("{text}: {other:?}"),
    }
}

#[test]
fn the_table_has_every_file_of_the_folder() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ui");
    let mut in_folder = BTreeMap::new();
    let mut waiting = vec![folder.clone()];
    while let Some(path) = waiting.pop() {
        if path.is_dir() {
            waiting.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            let name = path.strip_prefix(&folder).unwrap().to_str().unwrap().to_owned();
            in_folder.insert(name, std::fs::read_to_string(path).unwrap());
        }
    }
    let in_table = FILES.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
    assert_eq!(in_table.collect::<BTreeMap<_, _>>(), in_folder);
    let size: usize = in_folder.values().map(String::len).sum();
    assert!(size <= SIZE_MAX_BYTES, "{size} bytes, at most {SIZE_MAX_BYTES}");
}

#[test]
fn the_editor_has_a_field_for_every_key_of_a_job() {
    let form = FILES.iter().filter(|(name, _)| ["form/view.js", "form/fields.js"].contains(name));
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    let shown: BTreeSet<&str> = form.flat_map(|(_, text)| text.split(is_separator)).collect();
    for field in ALL_FIELDS.iter().filter(|field| field.key != "name" && !field.is_set_by_node) {
        assert!(shown.contains(field.key), "{}", field.key);
    }
}

#[test]
fn the_page_takes_the_same_states_for_problems_as_the_agent() {
    let mut words = Vec::new();
    for (state, word) in JobStateName::WORDS {
        if state.is_problem() {
            words.push(word);
        }
    }
    let (_, text) = FILES.iter().find(|(name, _)| *name == "base/states.js").unwrap();
    assert!(text.contains(&format!("const PROBLEMS = {words:?};")), "{words:?}");
}

#[test]
fn every_file_is_served_to_everybody_with_its_type_and_its_tag() {
    for (name, text) in FILES.iter().copied() {
        let kind = match name.rsplit_once('.').unwrap().1 {
            "html" => "text/html; charset=utf-8",
            "css" => "text/css; charset=utf-8",
            "svg" => "image/svg+xml",
            "js" => "text/javascript; charset=utf-8",
            _ => panic!("{name}: of an unknown type"),
        };
        let response = ask(&format!("GET /ui/{name}"));
        assert_eq!((response.status, &*body_text(&response)), (200, text));
        assert_eq!(header(&response, "Content-Type"), Some(kind), "{name}");
        let policy = header(&response, "Content-Security-Policy").unwrap();
        assert!(policy.starts_with("default-src 'none'; script-src 'self';"), "{policy}");
        assert!(policy.ends_with("; require-trusted-types-for 'script'"), "{policy}");
        for (field, value) in [
            ("X-Content-Type-Options", "nosniff"),
            ("Referrer-Policy", "no-referrer"),
            ("Cross-Origin-Opener-Policy", "same-origin"),
            ("Cross-Origin-Resource-Policy", "same-origin"),
            ("Cache-Control", "no-cache"),
        ] {
            assert_eq!(header(&response, field), Some(value), "{name}");
        }
        let tag = header(&response, "ETag").unwrap();
        assert!(tag.starts_with('"'), "{name}: a weak tag {tag}");
        for (seen, status) in [(tag, 304), (&format!("\"x\", {tag}"), 304), ("\"x\"", 200)] {
            let again = ask(&format!("GET /ui/{name}\nIf-None-Match: {seen}"));
            assert_eq!((again.status, again.body == Body::Empty), (status, status == 304));
            assert_eq!(header(&again, "ETag"), Some(tag), "{name}");
        }
    }
    assert_eq!(ask("GET /ui/").body, ask("GET /ui/index.html").body);
}

#[test]
fn other_paths_lead_to_the_pages_below_any_prefix() {
    for (text, status, field) in [
        ("GET /", 302, ("Location", "ui/")),
        ("GET /ui", 302, ("Location", "ui/")),
        ("GET /dashboard", 302, ("Location", "ui/")),
        ("GET /dashboard/", 302, ("Location", "../ui/")),
        ("HEAD /", 302, ("Location", "ui/")),
        ("POST /ui/", 405, ("Allow", "GET, HEAD, OPTIONS")),
        ("DELETE /", 405, ("Allow", "GET, HEAD, OPTIONS")),
        ("OPTIONS /ui/", 200, ("Allow", "GET, HEAD, OPTIONS")),
        ("GET /ui/none.js", 404, ("Content-Type", "")),
        ("GET /ui/index.html/", 404, ("Content-Type", "")),
        ("GET /ui//", 404, ("Content-Type", "")),
        ("GET /ui/%2e%2e/Cargo.toml", 400, ("Content-Type", "")),
        ("GET //", 404, ("Content-Type", "")),
        // A stranger may have directed this name to the node.
        ("GET /ui/\nHost: evil.example", 421, ("Content-Type", "")),
        ("GET /\nHost: evil.example", 421, ("Content-Type", "")),
    ] {
        let response = ask(text);
        let found = header(&response, field.0).unwrap_or_default();
        assert_eq!((response.status, found), (status, field.1), "{text}");
    }
}

/// The page acts on the names in a row without counting them.
#[test]
fn a_row_lists_as_many_callbacks_as_the_page_can_select() {
    let limit = format!("export const SELECTED_MAX = {};", status::callbacks::SELECTED_MAX);
    assert!(body_text(&ask("GET /ui/actions/jobs.js")).contains(&limit));
}
