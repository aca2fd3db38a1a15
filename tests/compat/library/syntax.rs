//! Writes rustdoc's types and generics as Rust. Each function returns `None` for what a program
//! cannot write, because it names a private or hidden type.

use serde_json::Value;

use crate::library::{Id, Library, kind, list, text};

/// Writes the types in the declaration of one item.
#[derive(Clone, Copy)]
pub(crate) struct Syntax<'a> {
    pub(crate) library: &'a Library,
    pub(crate) item: Id,
    /// What `Self` stands for.
    pub(crate) self_type: &'a str,
    /// What an elided lifetime is written as.
    pub(crate) elided: &'a str,
}

/// The generic parameters of a function.
#[derive(Clone, Default)]
pub(crate) struct Generics {
    pub(crate) lifetimes: Vec<String>,
    /// The declarations of types and constants.
    pub(crate) parameters: Vec<String>,
    /// Their names.
    pub(crate) arguments: Vec<String>,
    pub(crate) predicates: Vec<String>,
}

impl Generics {
    pub(crate) fn and(&self, inner: &Self) -> Self {
        let mut all = self.clone();
        all.lifetimes.extend_from_slice(&inner.lifetimes);
        all.parameters.extend_from_slice(&inner.parameters);
        all.arguments.extend_from_slice(&inner.arguments);
        all.predicates.extend_from_slice(&inner.predicates);
        all
    }

    /// The type at `path`, with these parameters as its arguments.
    pub(crate) fn applied_to(&self, path: &str) -> String {
        format!("{path}<{}>", [&self.lifetimes[..], &self.arguments].concat().join(", "))
    }
}

impl Syntax<'_> {
    pub(crate) fn type_(&self, value: &Value) -> Option<String> {
        Some(match kind(value) {
            ("primitive", name) if name == "never" => "!".to_owned(),
            ("generic", name) if name == "Self" => self.self_type.to_owned(),
            ("primitive" | "generic", name) => text(name).to_owned(),
            ("resolved_path", path) => self.path(path)?,
            ("tuple", types) if list(types).is_empty() => "()".to_owned(),
            ("tuple", types) => format!("({},)", self.types(types)?),
            ("slice", element) => format!("[{}]", self.type_(element)?),
            ("array", array) => {
                format!("[{}; {}]", self.type_(&array["type"])?, text(&array["len"]))
            }
            ("borrowed_ref", reference) => {
                let lifetime = self.lifetime(&reference["lifetime"]);
                let mutable = if reference["is_mutable"] == true { "mut " } else { "" };
                format!("&{lifetime} {mutable}{}", self.type_(&reference["type"])?)
            }
            ("raw_pointer", pointer) => {
                let mutable = if pointer["is_mutable"] == true { "mut" } else { "const" };
                format!("*{mutable} {}", self.type_(&pointer["type"])?)
            }
            ("impl_trait", bounds) => format!("(impl {})", self.bounds(bounds)?),
            ("dyn_trait", object) => self.trait_object(object)?,
            ("function_pointer", function) => self.function_pointer(function)?,
            // For `T::Item`, rustdoc does not give the arguments of the trait.
            ("qualified_path", path) if path["trait"]["path"] == "" => {
                format!("<{}>::{}", self.type_(&path["self_type"])?, text(&path["name"]))
            }
            ("qualified_path", path) => {
                let self_type = self.type_(&path["self_type"])?;
                format!("<{self_type} as {}>::{}", self.path(&path["trait"])?, text(&path["name"]))
            }
            _ => panic!("this type cannot be written yet: {value}"),
        })
    }

    fn types(&self, types: &Value) -> Option<String> {
        let types: Option<Vec<String>> = list(types).iter().map(|it| self.type_(it)).collect();
        Some(types?.join(", "))
    }

    fn lifetime<'v>(&'v self, lifetime: &'v Value) -> &'v str {
        match lifetime.as_str() {
            None | Some("'_") => self.elided,
            Some(name) => name,
        }
    }

    /// A type or a trait, with its arguments.
    pub(crate) fn path(&self, path: &Value) -> Option<String> {
        self.path_with(path, Vec::new())
    }

    /// The same, with `more` after the arguments.
    pub(crate) fn path_with(&self, path: &Value, more: Vec<String>) -> Option<String> {
        let name = self.library.path_of(self.item.sibling(&path["id"]))?;
        if let Some(call) = path["args"].get("parenthesized") {
            let inner = self.higher_ranked();
            let result = inner.result(&call["output"])?;
            return Some(format!("{name}({}){result}", inner.types(&call["inputs"])?));
        }
        let given = &path["args"]["angle_bracketed"];
        let mut arguments = Vec::new();
        for argument in list(&given["args"]) {
            arguments.push(match kind(argument) {
                ("lifetime", lifetime) => self.lifetime(lifetime).to_owned(),
                ("type", type_) => self.type_(type_)?,
                ("const", constant) => text(&constant["expr"]).to_owned(),
                _ => panic!("this argument cannot be written yet: {argument}"),
            });
        }
        for constraint in list(&given["constraints"]) {
            let name = text(&constraint["name"]);
            arguments.push(match kind(&constraint["binding"]) {
                ("equality", term) => format!("{name} = {}", self.type_(&term["type"])?),
                (_, bounds) => format!("{name}: {}", self.bounds(bounds)?),
            });
        }
        arguments.extend(more);
        Some(if arguments.is_empty() { name } else { format!("{name}<{}>", arguments.join(", ")) })
    }

    /// For the signature of a closure or a function pointer, whose elided lifetimes are its own.
    fn higher_ranked(&self) -> Self {
        Self { elided: "'_", ..*self }
    }

    /// The arrow and the type of a result, if there is one.
    pub(crate) fn result(&self, output: &Value) -> Option<String> {
        if output.is_null() {
            return Some(String::new());
        }
        Some(format!(" -> {}", self.type_(output)?))
    }

    fn function_pointer(&self, function: &Value) -> Option<String> {
        let inner = self.higher_ranked();
        let mut inputs = Vec::new();
        for input in list(&function["sig"]["inputs"]) {
            inputs.push(inner.type_(&input[1])?);
        }
        let result = inner.result(&function["sig"]["output"])?;
        Some(format!("({}fn({}){result})", binder(function), inputs.join(", ")))
    }

    fn trait_object(&self, object: &Value) -> Option<String> {
        let mut bounds = Vec::new();
        for bound in list(&object["traits"]) {
            bounds.push(binder(bound) + &self.path(&bound["trait"])?);
        }
        if !object["lifetime"].is_null() {
            bounds.push(self.lifetime(&object["lifetime"]).to_owned());
        }
        Some(format!("(dyn {})", bounds.join(" + ")))
    }

    fn bounds(&self, bounds: &Value) -> Option<String> {
        let mut written = Vec::new();
        for bound in list(bounds) {
            match kind(bound) {
                ("trait_bound", bound) if bound["modifier"] == "maybe" => {
                    written.push("?Sized".to_owned());
                }
                ("trait_bound", bound) => {
                    written.push(binder(bound) + &self.path(&bound["trait"])?);
                }
                ("outlives", lifetime) => written.push(self.lifetime(lifetime).to_owned()),
                // A caller that may capture more than `use<…>` lists still compiles.
                ("use", _) => {}
                _ => panic!("this bound cannot be written yet: {bound}"),
            }
        }
        Some(written.join(" + "))
    }

    pub(crate) fn generics(&self, generics: &Value) -> Option<Generics> {
        let mut all = Generics::default();
        for parameter in list(&generics["params"]) {
            let name = text(&parameter["name"]);
            match kind(&parameter["kind"]) {
                ("lifetime", lifetime) => {
                    all.lifetimes.push(name.to_owned());
                    for shorter in list(&lifetime["outlives"]) {
                        all.predicates.push(format!("{name}: {}", text(shorter)));
                    }
                }
                // It stands for an `impl Trait` among the parameters.
                ("type", type_) if type_["is_synthetic"] == true => {}
                ("type", type_) => {
                    all.parameters.push(format!("{name}: {}", self.bounds(&type_["bounds"])?));
                    all.arguments.push(name.to_owned());
                }
                (_, constant) => {
                    all.parameters
                        .push(format!("const {name}: {}", self.type_(&constant["type"])?));
                    all.arguments.push(name.to_owned());
                }
            }
        }
        for predicate in list(&generics["where_predicates"]) {
            let ("bound_predicate", predicate) = kind(predicate) else {
                panic!("this predicate cannot be written yet: {predicate}");
            };
            let type_ = self.type_(&predicate["type"])?;
            let bounds = self.bounds(&predicate["bounds"])?;
            all.predicates.push(format!("{}{type_}: {bounds}", binder(predicate)));
        }
        Some(all)
    }
}

/// `for<'a> `, if `owner` has lifetimes of its own.
fn binder(owner: &Value) -> String {
    let names = Vec::from_iter(list(&owner["generic_params"]).iter().map(|it| text(&it["name"])));
    if names.is_empty() { String::new() } else { format!("for<{}> ", names.join(", ")) }
}
