//! The crates of one version as rustdoc describes them, and the public paths of their items.
//!
//! The JSON is read without types, because its format gets a new number with most compilers while
//! the parts that are read here stay. The crate `rustdoc-types` documents it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::Value;

/// The crate that programs depend on. Its paths are preferred.
const ROOT: &str = "bellwether";

/// An item in the crate that defines it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Id {
    /// The position of the crate in the library.
    krate: usize,
    number: u64,
}

impl Id {
    /// The item of the same crate with this `number`.
    pub(crate) fn sibling(self, number: &Value) -> Self {
        Self { krate: self.krate, number: number.as_u64().expect("an ID is a number") }
    }
}

pub(crate) struct Library {
    /// The name and the JSON of each crate.
    crates: Vec<(String, Value)>,
    /// By the path of its definition and its kind, which is how other crates refer to an item.
    definitions: BTreeMap<(String, String), Id>,
    /// The paths of each item that is neither private nor hidden.
    public: BTreeMap<Id, Vec<String>>,
    paths: BTreeSet<String>,
}

impl Library {
    pub(crate) fn read(directory: &Path) -> Self {
        let mut crates: Vec<(String, Value)> = Vec::new();
        for entry in fs::read_dir(directory).expect("rustdoc has written the directory") {
            let path = entry.expect("the directory can be read").path();
            let name = path.file_stem().expect("a file has a name").to_string_lossy().into_owned();
            let json = fs::read(&path).expect("the file can be read");
            crates.push((name, serde_json::from_slice(&json).expect("rustdoc writes JSON")));
        }
        crates.sort_by(|a, b| a.0.cmp(&b.0));
        assert!(crates.first().is_some_and(|first| first.0 == ROOT), "no JSON of {ROOT}");

        let mut library = Self {
            definitions: definitions(&crates),
            crates,
            public: BTreeMap::new(),
            paths: BTreeSet::new(),
        };
        for krate in 0..library.crates.len() {
            let (name, json) = &library.crates[krate];
            let root = Id { krate, number: json["root"].as_u64().expect("a crate has a root") };
            library.add_path(root, name.clone());
        }
        library
    }

    /// Adds `path` for the item, and for a module the paths below it.
    fn add_path(&mut self, id: Id, path: String) {
        for (name, member) in self.members(id) {
            self.add_path(member, format!("{path}::{name}"));
        }
        self.paths.insert(path.clone());
        self.public.entry(id).or_default().push(path);
    }

    /// The names that a module offers; none for another item.
    fn members(&self, module: Id) -> Vec<(String, Id)> {
        let mut members = Vec::new();
        for number in list(&self.item(module)["inner"]["module"]["items"]) {
            let id = module.sibling(number);
            let item = self.item(id);
            if !is_public(item) {
                continue;
            }
            let ("use", import) = kind(&item["inner"]) else {
                members.push((text(&item["name"]).to_owned(), id));
                continue;
            };
            let Some(target) = self.definition(module.sibling(&import["id"])) else { continue };
            if import["is_glob"] == true {
                members.extend(self.members(target));
            } else if is_public(self.item(target)) {
                members.push((text(&import["name"]).to_owned(), target));
            }
        }
        members
    }

    /// The item that `id` refers to; `None` if it is not of this library.
    fn definition(&self, id: Id) -> Option<Id> {
        if self.item(id)["crate_id"] == 0 {
            return Some(id);
        }
        self.definitions.get(&definition_key(self.summary(id))).copied()
    }

    fn summary(&self, id: Id) -> &Value {
        &self.crates[id.krate].1["paths"][id.number.to_string()]
    }

    pub(crate) fn item(&self, id: Id) -> &Value {
        &self.crates[id.krate].1["index"][id.number.to_string()]
    }

    pub(crate) fn crate_name(&self, id: Id) -> &str {
        &self.crates[id.krate].0
    }

    /// Each item that a program can name, with its paths.
    pub(crate) fn public_items(&self) -> impl Iterator<Item = (Id, &[String])> {
        self.public.iter().map(|(id, paths)| (*id, paths.as_slice()))
    }

    pub(crate) fn has_path(&self, path: &str) -> bool {
        self.paths.contains(path)
    }

    /// All `impl` blocks, also those of private types.
    pub(crate) fn impls(&self) -> Vec<Id> {
        let mut impls = Vec::new();
        for (krate, (_, json)) in self.crates.iter().enumerate() {
            for item in json["index"].as_object().expect("a crate has items").values() {
                if item["crate_id"] == 0 && kind(&item["inner"]).0 == "impl" {
                    impls.push(Id { krate, number: item["id"].as_u64().expect("it has an ID") });
                }
            }
        }
        impls
    }

    /// How a program names the item that `id` refers to; `None` if it cannot.
    pub(crate) fn path_of(&self, id: Id) -> Option<String> {
        match self.definition(id) {
            Some(id) => self.public.get(&id).map(|paths| paths[0].clone()),
            None => foreign_path(&Vec::from_iter(list(&self.summary(id)["path"]).iter().map(text))),
        }
    }
}

fn definitions(crates: &[(String, Value)]) -> BTreeMap<(String, String), Id> {
    let mut definitions = BTreeMap::new();
    for (krate, (_, json)) in crates.iter().enumerate() {
        for (number, summary) in json["paths"].as_object().expect("a crate has paths") {
            if summary["crate_id"] == 0 {
                let number = number.parse().expect("an ID is a number");
                definitions.insert(definition_key(summary), Id { krate, number });
            }
        }
    }
    definitions
}

fn definition_key(summary: &Value) -> (String, String) {
    (summary["path"].to_string(), summary["kind"].to_string())
}

/// The public path of an item of another project. Rustdoc gives the path of its definition, which
/// often leads through private modules.
fn foreign_path(definition: &[&str]) -> Option<String> {
    let (name, modules) = definition.split_last()?;
    let module = match modules {
        // These derived traits are unstable.
        _ if ["StructuralPartialEq", "TrivialClone"].contains(name) => return None,
        ["std", "os", "fd", ..] => "std::os::fd".to_owned(),
        ["std", "os", system, module, ..] => format!("std::os::{system}::{module}"),
        ["core", "sync", "atomic"] => "std::sync::atomic".to_owned(),
        ["std" | "core" | "alloc", module, ..] => format!("std::{module}"),
        ["serde_core", ..] => "serde".to_owned(),
        [dependency, ..] if !dependency.starts_with(ROOT) => (*dependency).to_owned(),
        _ => return None,
    };
    Some(format!("{module}::{name}"))
}

/// Whether the item is declared `pub`, and is not hidden.
pub(crate) fn is_public(item: &Value) -> bool {
    item["visibility"] == "public" && !is_hidden(item)
}

pub(crate) fn is_hidden(item: &Value) -> bool {
    list(&item["attrs"]).iter().any(|attribute| attribute["other"] == "#[doc(hidden)]")
}

pub(crate) fn is_non_exhaustive(item: &Value) -> bool {
    list(&item["attrs"]).iter().any(|attribute| attribute == "non_exhaustive")
}

/// The name and the content of a variant of one of rustdoc's enums.
pub(crate) fn kind(value: &Value) -> (&str, &Value) {
    match value.as_object().and_then(|object| object.iter().next()) {
        Some((name, content)) => (name, content),
        None => (text(value), &Value::Null),
    }
}

/// The elements of an array; none of null.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("rustdoc's format has changed: {value} is no string"))
}
