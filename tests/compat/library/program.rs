//! Writes a program that uses each public item of a library, with the types of that version.
//!
//! Each use is a function on a line of its own, so that the compiler's error shows it. They are
//! only compiled, never called.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde_json::Value;

use crate::library::{Id, Library, is_hidden, is_non_exhaustive, is_public, kind, list, text};
use crate::syntax::{Generics, Syntax};

/// The lifetime for the elided ones in the type of an `impl` block.
const OF_TYPE: &str = "'of_type";
/// The lifetime for the elided ones of a result, and for the parameter that it borrows from.
const OF_RESULT: &str = "'of_result";

pub(crate) struct Program<'a> {
    library: &'a Library,
    frozen: &'a [String],
    text: String,
    /// How many uses there are of each kind.
    counts: BTreeMap<&'static str, usize>,
}

/// The module, type or trait that has a function or a constant.
struct Owner<'a> {
    syntax: Syntax<'a>,
    generics: Generics,
}

/// A field that a program can read.
struct Field {
    /// Its name or its number.
    name: String,
    /// `_` if a program cannot write it.
    type_: String,
}

impl<'a> Program<'a> {
    pub(crate) fn using(library: &'a Library, frozen: &'a [String]) -> Self {
        let text = "fn any<T>() -> T { loop {} }\n".to_owned();
        let mut program = Self { library, frozen, text, counts: BTreeMap::new() };
        for (id, paths) in library.public_items() {
            for path in paths {
                program.add("paths", &format!("use {path} as _;"));
            }
            program.use_item(id, &paths[0]);
        }
        for id in library.impls() {
            program.use_impl(id);
        }
        program
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// # Panics
    /// If a kind of use is missing, so that a new format of rustdoc cannot empty the check.
    pub(crate) fn summary(&self) -> String {
        let mut parts = Vec::new();
        for kind in ["paths", "functions", "constants", "fields", "impls", "literals", "matches"] {
            let count = self.counts.get(kind).unwrap_or_else(|| panic!("no {kind} were found"));
            parts.push(format!("{count} {kind}"));
        }
        format!("the released library has {}", parts.join(", "))
    }

    fn add(&mut self, kind: &'static str, code: &str) {
        *self.counts.entry(kind).or_default() += 1;
        writeln!(self.text, "const _: () = {{ {code} }};").expect("a string has room");
    }

    fn is_frozen(&self, id: Id) -> bool {
        self.frozen.iter().any(|name| name == self.library.crate_name(id))
    }

    fn syntax(&self, item: Id) -> Syntax<'a> {
        Syntax { library: self.library, item, self_type: "", elided: "'_" }
    }

    /// Uses an item of a module. Like the functions that it calls, it returns `None` if a program
    /// cannot write the use.
    fn use_item(&mut self, id: Id, path: &str) -> Option<()> {
        let syntax = self.syntax(id);
        let (kind, inner) = kind(&self.library.item(id)["inner"]);
        let generics = syntax.generics(&inner["generics"])?;
        let applied = generics.applied_to(path);
        let syntax = Syntax { self_type: &applied, ..syntax };
        match kind {
            "struct" => self.use_struct(&Owner { syntax, generics }, path),
            "enum" => self.use_enum(&Owner { syntax, generics }, path),
            "trait" => {
                let mut generics = generics;
                generics.parameters.push(format!("This: {applied}"));
                let owner = Owner { syntax: Syntax { self_type: "This", ..syntax }, generics };
                for number in list(&inner["items"]) {
                    self.use_member(&owner, id.sibling(number), &format!("<This as {applied}>"));
                }
            }
            "type_alias" => {
                let target = syntax.type_(&inner["type"])?;
                let rest = format!("(value: *mut {applied}) -> *mut {target}");
                self.add("aliases", &function("check", &generics, &rest, "value"));
            }
            _ => {
                self.use_value(&Owner { syntax, generics: Generics::default() }, id, path);
            }
        }
        Some(())
    }

    fn use_struct(&mut self, owner: &Owner<'_>, path: &str) {
        let id = owner.syntax.item;
        let item = self.library.item(id);
        let (fields, is_complete) = self.fields(owner, &item["inner"]["struct"]["kind"]);
        self.use_fields(owner, path, &fields);
        if self.is_frozen(id) && is_complete && !is_non_exhaustive(item) {
            self.use_literal(owner, path, &fields);
        }
    }

    fn use_enum(&mut self, owner: &Owner<'_>, path: &str) {
        let id = owner.syntax.item;
        let item = self.library.item(id);
        let mut is_exhaustive = !is_non_exhaustive(item);
        let mut arms = String::new();
        for number in list(&item["inner"]["enum"]["variants"]) {
            let variant = self.library.item(id.sibling(number));
            if is_hidden(variant) {
                is_exhaustive = false;
                continue;
            }
            let path = format!("{path}::{}", text(&variant["name"]));
            let (fields, is_complete) = self.fields(owner, &variant["inner"]["variant"]["kind"]);
            self.use_fields(owner, &path, &fields);
            if self.is_frozen(id) && is_complete && !is_non_exhaustive(variant) {
                self.use_literal(owner, &path, &fields);
            }
            arms += &format!("{path} {{ .. }} => {{}} ");
        }
        if self.is_frozen(id) && is_exhaustive {
            let rest = format!("(value: {})", owner.syntax.self_type);
            let body = format!("match value {{ {arms}}}");
            self.add("matches", &function("check", &owner.generics, &rest, &body));
        }
    }

    /// The public fields of a struct or a variant of this `shape`, and whether it has no others.
    fn fields(&self, owner: &Owner<'_>, shape: &Value) -> (Vec<Field>, bool) {
        let numbers = match kind(shape) {
            ("tuple", numbers) => list(numbers),
            (_, named) => list(&named["fields"]),
        };
        let mut fields = Vec::new();
        for number in numbers {
            let field = self.library.item(owner.syntax.item.sibling(number));
            let is_of_variant = field["visibility"] == "default";
            if is_public(field) || (is_of_variant && !is_hidden(field)) {
                let type_ = owner.syntax.type_(&field["inner"]["struct_field"]);
                let name = text(&field["name"]).to_owned();
                fields.push(Field { name, type_: type_.unwrap_or_else(|| "_".to_owned()) });
            }
        }
        let is_complete = fields.len() == numbers.len();
        (fields, is_complete)
    }

    /// A pointer to a field allows no conversion of its type.
    fn use_fields(&mut self, owner: &Owner<'_>, path: &str, fields: &[Field]) {
        let rest = format!("(value: &mut {})", owner.syntax.self_type);
        for Field { name, type_ } in fields {
            let pattern = format!("{path} {{ {name}: field, .. }}");
            let body = format!("if let {pattern} = value {{ let _: *mut {type_} = field; }}");
            self.add("fields", &function("check", &owner.generics, &rest, &body));
        }
    }

    fn use_literal(&mut self, owner: &Owner<'_>, path: &str, fields: &[Field]) {
        let values = String::from_iter(fields.iter().map(|it| format!("{}: any(), ", it.name)));
        let rest = format!("() -> {}", owner.syntax.self_type);
        let body = format!("{path} {{ {values}}}");
        self.add("literals", &function("check", &owner.generics, &rest, &body));
    }

    fn use_impl(&mut self, id: Id) -> Option<()> {
        let item = self.library.item(id);
        let block = &item["inner"]["impl"];
        // `cargo-semver-checks` knows the auto traits, and a blanket impl follows from the others.
        if is_hidden(item) || block["is_synthetic"] == true || !block["blanket_impl"].is_null() {
            return None;
        }
        let syntax = Syntax { elided: OF_TYPE, ..self.syntax(id) };
        let self_type = syntax.type_(&block["for"])?;
        let syntax = Syntax { self_type: &self_type, ..syntax };
        let mut generics = syntax.generics(&block["generics"])?;
        generics.lifetimes.push(OF_TYPE.to_owned());
        let owner = Owner { syntax, generics };
        if !block["trait"].is_null() {
            return self.use_trait_impl(&owner, block);
        }
        for number in list(&block["items"]) {
            if is_public(self.library.item(id.sibling(number))) {
                self.use_member(&owner, id.sibling(number), &format!("<{self_type}>"));
            }
        }
        Some(())
    }

    fn use_trait_impl(&mut self, owner: &Owner<'_>, block: &Value) -> Option<()> {
        let syntax = owner.syntax;
        let mut associated = Vec::new();
        for number in list(&block["items"]) {
            let member = self.library.item(syntax.item.sibling(number));
            if let ("assoc_type", inner) = kind(&member["inner"]) {
                let type_ = syntax.type_(&inner["type"])?;
                associated.push(format!("{} = {type_}", text(&member["name"])));
            }
        }
        let bound = syntax.path_with(&block["trait"], associated)?;
        let mut needed = owner.generics.clone();
        needed.predicates.push(format!("{}: {bound}", syntax.self_type));
        let needs = function("needs", &needed, "()", "");
        let call = format!("needs::<{}>()", owner.generics.arguments.join(", "));
        self.add("impls", &format!("{needs} {}", function("check", &owner.generics, "()", &call)));
        Some(())
    }

    /// Uses a member of the type or trait at `prefix`.
    fn use_member(&mut self, owner: &Owner<'_>, id: Id, prefix: &str) {
        let member = self.library.item(id);
        if !is_hidden(member) {
            self.use_value(owner, id, &format!("{prefix}::{}", text(&member["name"])));
        }
    }

    fn use_value(&mut self, owner: &Owner<'_>, id: Id, path: &str) -> Option<()> {
        match kind(&self.library.item(id)["inner"]) {
            ("function", inner) => self.use_function(owner, inner, path),
            ("constant" | "static" | "assoc_const", inner) => {
                let syntax = Syntax { elided: "'static", ..owner.syntax };
                let type_ = match kind(&inner["type"]) {
                    // Another element is an addition.
                    ("array", array) if !self.is_frozen(id) => {
                        format!("[{}]", syntax.type_(&array["type"])?)
                    }
                    _ => syntax.type_(&inner["type"])?,
                };
                let body = format!("let _: *const {type_} = &{path};");
                self.add("constants", &function("check", &owner.generics, "()", &body));
                Some(())
            }
            _ => None,
        }
    }

    /// Writes a function with the released signature, which passes its parameters on.
    fn use_function(&mut self, owner: &Owner<'_>, inner: &Value, path: &str) -> Option<()> {
        let own = owner.syntax.generics(&inner["generics"])?;
        let mut generics = owner.generics.and(&own);
        generics.lifetimes.push(OF_RESULT.to_owned());

        let inputs = list(&inner["sig"]["inputs"]);
        let is_borrowed_self =
            |input: &Value| input[0] == "self" && kind(&input[1]).0 == "borrowed_ref";
        let borrows_self = inputs.first().is_some_and(is_borrowed_self);
        let mut parameters = Vec::new();
        let mut arguments = Vec::new();
        for (at, input) in inputs.iter().enumerate() {
            let elided = if borrows_self && at > 0 { "'_" } else { OF_RESULT };
            if let Some(type_) = (Syntax { elided, ..owner.syntax }).type_(&input[1]) {
                parameters.push(format!("p{at}: {type_}"));
                arguments.push(format!("p{at}"));
            } else {
                arguments.push("any()".to_owned());
            }
        }
        let call = format!("{path}::<{}>({})", own.arguments.join(", "), arguments.join(", "));
        let call = if inner["header"]["is_unsafe"] == true {
            format!("unsafe {{ {call} }}")
        } else {
            call
        };
        let syntax = Syntax { elided: OF_RESULT, ..owner.syntax };
        let (result, body) = match syntax.result(&inner["sig"]["output"]) {
            Some(result) => (result, call),
            None => (String::new(), call + ";"),
        };
        let rest = format!("({}){result}", parameters.join(", "));
        self.add("functions", &function("check", &generics, &rest, &body));
        Some(())
    }
}

/// A function whose `rest` is its parameters and its result.
fn function(name: &str, generics: &Generics, rest: &str, body: &str) -> String {
    let parameters = [&generics.lifetimes[..], &generics.parameters].concat().join(", ");
    format!("fn {name}<{parameters}>{rest} where {} {{ {body} }}", generics.predicates.join(", "))
}
