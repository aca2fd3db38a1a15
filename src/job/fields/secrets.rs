//! The secrets that a job names, and how its process gets each. Their values are not here: the
//! launcher of the run's node reads them.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};

use bellwether_base::exec::secret::{
    NAME_MAX_BYTES, SECRETS_MAX, SecretRequest, is_name, is_variable,
};
use bellwether_json::write::push_texts;

use super::process::{Executor, RUN_VARIABLES};
use super::value::{FieldType, Invalid, Texts};
use crate::error::DefinitionError;

/// How the variables begin that take a secret to the process that sends a request.
const HEADER_VARIABLE: &str = "BELLWETHER_SECRET_";
/// Longest text before the secret in a header, in bytes.
const HEADER_MAX_BYTES: usize = 128;

/// How the process gets each secret, by its name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Secrets(pub BTreeMap<String, SecretUse>);

/// How a process gets a secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SecretUse {
    /// As a file in `$CREDENTIALS_DIRECTORY`.
    File,
    /// In this variable.
    Variable(String),
    /// In a header of its HTTP request, after this text: `X-Key` or `Authorization: Bearer`.
    Header(String),
}

impl Secrets {
    /// What the launcher must hand over.
    pub fn requests(&self) -> Vec<SecretRequest> {
        let request = |(at, (name, how)): (usize, (&String, &SecretUse))| {
            let variable = match how {
                SecretUse::File => None,
                SecretUse::Variable(variable) => Some(variable.clone()),
                SecretUse::Header(_) => Some(format!("{HEADER_VARIABLE}{at}")),
            };
            SecretRequest { name: name.clone(), variable }
        };
        self.0.iter().enumerate().map(request).collect()
    }

    /// For each secret in a header: its name, the variable with its value, and the text before it.
    pub(super) fn headers(&self) -> impl Iterator<Item = (&str, String, String)> {
        self.0.iter().enumerate().filter_map(|(at, (name, how))| {
            let SecretUse::Header(start) = how else { return None };
            let colon = if start.contains(':') { "" } else { ":" };
            Some((&**name, format!("{HEADER_VARIABLE}{at}"), format!("{start}{colon}")))
        })
    }

    /// Whether the variable `name` gets a secret.
    pub fn has_variable(&self, name: &str) -> bool {
        self.in_variable(name).is_some()
    }

    /// The name of the secret that `variable` gets.
    pub(super) fn in_variable(&self, variable: &str) -> Option<&str> {
        let is_meant = |how: &SecretUse| matches!(how, SecretUse::Variable(own) if own == variable);
        self.0.iter().find(|(_, how)| is_meant(how)).map(|(name, _)| name.as_str())
    }

    /// Checks that each secret can reach a job with this `executor` and `env`.
    ///
    /// # Errors
    /// The first secret that cannot.
    pub(crate) fn check(&self, executor: Executor, env: &Texts) -> Result<(), DefinitionError> {
        for (name, how) in &self.0 {
            let why = match (how, executor) {
                (SecretUse::File, Executor::Http) => {
                    "an HTTP job reads no file; write \"header:Authorization: Bearer\"".into()
                }
                (SecretUse::Header(_), Executor::Shell) => {
                    "only an HTTP job has headers; write \"file\" or \"env:VARIABLE\"".into()
                }
                (SecretUse::Variable(variable), _) if env.contains_key(variable) => {
                    format!("env also sets {variable}; remove it there")
                }
                (SecretUse::Variable(variable), _)
                    if self.0.values().filter(|other| *other == how).count() > 1 =>
                {
                    format!("another secret also sets {variable}")
                }
                (SecretUse::File | SecretUse::Variable(_) | SecretUse::Header(_), _) => continue,
            };
            return Err(DefinitionError::new(format!("secrets.{name}"), why));
        }
        Ok(())
    }

    /// Sets one secret, or removes it if `how` is null. No error quotes `how`: it may be a value.
    fn set(&mut self, name: &str, how: &Value) -> Result<(), Invalid> {
        if !is_name(name) {
            return Err(Invalid::because(format!(
                "a name has 1-{NAME_MAX_BYTES} ASCII letters, digits, \"_\", \".\" and \"-\", and \
                 does not begin with \".\" or \"-\"; the node knows the file"
            )));
        }
        if how.is_null() {
            self.0.remove(name);
            return Ok(());
        }
        let how = SecretUse::parse(how.as_str().unwrap_or_default());
        self.0.insert(name.to_owned(), how.map_err(|why| Invalid::in_part(name, why))?);
        Ok(())
    }
}

impl SecretUse {
    fn parse(text: &str) -> Result<Self, String> {
        let is_reserved = |name: &str| {
            name.starts_with("BELLWETHER_") || RUN_VARIABLES.contains(&name) || !is_variable(name)
        };
        match text.trim().split_once(':').map(|(kind, rest)| (kind, rest.trim())) {
            None if text.trim() == "file" => Ok(Self::File),
            Some(("env", name)) if is_reserved(name) => Err(format!(
                "a variable has 1-{NAME_MAX_BYTES} ASCII letters, digits and \"_\", and cannot be \
                 PATH or one that bellwether sets"
            )),
            Some(("env", name)) => Ok(Self::Variable(name.to_owned())),
            Some(("header", start)) if (1..=HEADER_MAX_BYTES).contains(&start.len()) => {
                Ok(Self::Header(start.to_owned()))
            }
            Some(("header", _)) => Err(format!(
                "must be like \"header:X-Key\" or \"header:Authorization: Bearer\", with at most \
                 {HEADER_MAX_BYTES} bytes"
            )),
            Some(_) | None => Err("must be \"file\", \"env:VARIABLE\" or \"header:NAME\"; the \
                                   value belongs in a file on the node"
                .into()),
        }
    }
}

impl fmt::Display for SecretUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => f.write_str("file"),
            Self::Variable(name) => write!(f, "env:{name}"),
            Self::Header(start) => write!(f, "header:{start}"),
        }
    }
}

impl FieldType for Secrets {
    type Bounds = ();

    /// Also accepts an array of names, and a string such as `a, b`. These replace all secrets by
    /// files.
    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let names: Option<Vec<&str>> = match json {
            Value::Object(object) => {
                object.iter().try_for_each(|(name, how)| self.set(name, how))?;
                None
            }
            Value::Array(names) => {
                Some(names.iter().map(|name| name.as_str().unwrap_or_default()).collect())
            }
            Value::String(text) => {
                Some(text.split([',', ' ', '\n']).filter(|name| !name.is_empty()).collect())
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => return Err(Invalid::Value),
        };
        if let Some(names) = names {
            self.0.clear();
            names.into_iter().try_for_each(|name| self.set(name, &"file".into()))?;
        }
        match self.0.len() {
            ..=SECRETS_MAX => Ok(()),
            count => Err(Invalid::because(format!(
                "has {count} names, at most {SECRETS_MAX} are allowed"
            ))),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        let texts = self.0.iter().map(|(name, how)| (name.clone(), how.to_string()));
        push_texts(out, &texts.collect::<Texts>());
    }

    fn describe((): &()) -> String {
        format!("an object of at most {SECRETS_MAX} strings")
    }

    fn json_schema((): &()) -> Value {
        let name = format!("^[A-Za-z0-9_][A-Za-z0-9_.-]{{0,{}}}$", NAME_MAX_BYTES - 1);
        json!({
            "type": "object",
            "maxProperties": SECRETS_MAX,
            "propertyNames": { "pattern": name },
            "additionalProperties": { "type": "string", "pattern": "^(file|env:.+|header:.+)$" },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fields::value;

    #[test]
    fn names_and_uses_are_stored_or_refused_without_quoting_a_value() {
        let many = |count: usize| json!((0..count).map(|n| format!("s{n}")).collect::<Vec<_>>());
        let long = "x".repeat(NAME_MAX_BYTES + 1);
        let header = "x".repeat(HEADER_MAX_BYTES + 1);
        let shell = Executor::Shell;
        let http = Executor::Http;
        for (executor, json, wanted) in [
            (shell, json!({"a": "env: A"}), r#"{"a":"env:A","old":"env:OLD"}"#),
            (shell, json!({"old": null, "a.b": "file"}), r#"{"a.b":"file"}"#),
            (shell, json!(["b", "a"]), r#"{"a":"file","b":"file"}"#),
            (shell, json!("a, b"), r#"{"a":"file","b":"file"}"#),
            (shell, many(SECRETS_MAX), r#"{"s0":"file","#),
            (http, json!({"old": "header:A: Bearer"}), r#"{"old":"header:A: Bearer"}"#),
            (shell, many(SECRETS_MAX + 1), "secrets: has 17 names, at most 16"),
            (shell, json!(["../x"]), "secrets: a name has"),
            (shell, json!(["/etc/hunter2"]), "secrets: a name has"),
            (shell, json!([".process"]), "secrets: a name has"),
            (shell, json!([long]), "secrets: a name has"),
            (shell, json!([1]), "secrets: a name has"),
            (shell, json!(true), "secrets: must be an object"),
            (shell, json!({"a": "hunter2"}), "secrets.a: must be \"file\""),
            (shell, json!({"a": "env:A=hunter2"}), "secrets.a: a variable has"),
            (shell, json!({"a": "env:PATH"}), "secrets.a: a variable has"),
            (shell, json!({"a": "env:BELLWETHER_OUTPUT_FILE"}), "secrets.a: a variable has"),
            (shell, json!({"a": "env:OLD"}), "secrets.a: another secret also sets OLD"),
            (shell, json!({"a": "env:SET"}), "secrets.a: env also sets SET"),
            (shell, json!({"a": "header:A"}), "secrets.a: only an HTTP job"),
            (http, json!({"a": "file"}), "secrets.a: an HTTP job reads no file"),
            (http, json!({"a": "header:"}), "secrets.a: must be like"),
            (http, json!({"a": format!("header:{header}")}), "secrets.a: must be like"),
        ] {
            let mut secrets = Secrets([("old".into(), SecretUse::Variable("OLD".into()))].into());
            let env = Texts::from([("SET".into(), String::new())]);
            let mut out = Vec::new();
            let read = value::read(&mut secrets, "secrets", &json, &());
            let found = match read.and_then(|()| secrets.check(executor, &env)) {
                Ok(()) => {
                    secrets.write(&mut out);
                    assert!(secrets.requests().iter().all(SecretRequest::is_valid), "{json}");
                    String::from_utf8(out).unwrap()
                }
                Err(error) => error.to_string(),
            };
            assert!(found.starts_with(wanted) && !found.contains("hunter2"), "{json}: {found}");
        }
    }
}
