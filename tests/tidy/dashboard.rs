//! The modules of the dashboard are in layers, and import each other in no circle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::Complaint;

/// The directories of `ui`. A module imports only from its own and from those before it.
const LAYERS: [&str; 7] = ["base", "shell", "actions", "parts", "output", "form", "views"];

/// The modules that each module imports. All paths are relative to `ui`.
type Imports = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_dashboard_imports_only_downwards() {
    let mut modules = vec![("main.js".to_owned(), crate::read("ui/main.js"))];
    for layer in LAYERS {
        for entry in fs::read_dir(crate::root().join("ui").join(layer)).expect("a layer exists") {
            let name = entry.expect("a directory can be read").file_name();
            let path = format!("{layer}/{}", name.to_string_lossy());
            if path.ends_with(".js") {
                let text = crate::read(&format!("ui/{path}"));
                modules.push((path, text));
            }
        }
    }
    assert_eq!(complaints(&modules), Vec::<Complaint>::new());
}

fn complaints(modules: &[(String, String)]) -> Vec<Complaint> {
    let mut imports = Imports::new();
    for (path, text) in modules {
        imports.insert(path.clone(), imported_by(path, text));
    }
    let mut complaints = Vec::new();
    for (path, targets) in &imports {
        for target in targets {
            if !imports.contains_key(target) {
                complaints.push(format!("{path} imports {target}, which is no module"));
            } else if layer_of(target) > layer_of(path) {
                complaints.push(format!("{path} imports {target}, which is above it"));
            }
        }
        if leads_back(path, &imports) {
            complaints.push(format!("{path} is in a circle"));
        }
    }
    complaints
}

/// The modules in static and dynamic imports, and in the types of comments.
fn imported_by(path: &str, text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for piece in text.split('"') {
        if !piece.ends_with(".js") {
            continue;
        }
        if let Some(from_top) = piece.strip_prefix("../") {
            found.insert(from_top.to_owned());
        } else if let Some(sibling) = piece.strip_prefix("./") {
            found.insert(match path.split_once('/') {
                Some((layer, _)) => format!("{layer}/{sibling}"),
                None => sibling.to_owned(),
            });
        }
    }
    found
}

/// `main.js` is above all layers.
fn layer_of(path: &str) -> usize {
    let directory = path.split('/').next();
    LAYERS.iter().position(|layer| Some(*layer) == directory).unwrap_or(LAYERS.len())
}

fn leads_back(start: &str, imports: &Imports) -> bool {
    let mut reached = BTreeSet::new();
    let mut waiting = vec![start];
    while let Some(path) = waiting.pop() {
        for target in imports.get(path).into_iter().flatten() {
            if reached.insert(target.as_str()) {
                waiting.push(target);
            }
        }
    }
    reached.contains(start)
}

#[test]
fn a_wrong_import_is_seen() {
    for (in_base, in_shell, wanted) in [
        ("", r#"import { a } from "../base/a.js";"#, 0),
        (r#"import { b } from "../shell/b.js";"#, "", 1),
        (r#"import { c } from "./c.js";"#, "", 1),
        (r#"await import("../shell/b.js");"#, r#"import { a } from "../base/a.js";"#, 3),
    ] {
        let modules =
            [("base/a.js".into(), in_base.into()), ("shell/b.js".into(), in_shell.into())];
        assert_eq!(complaints(&modules).len(), wanted, "{in_base} {in_shell}");
    }
}
