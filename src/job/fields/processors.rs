//! `processors`: Dkron's plugins for the output of a run, of which three work here.
//!
//! The history keeps the output whatever Dkron's key `forward` says, because clients of version
//! 0.1.0 find it there.
//!
//! The stored form has only these three. The job object shows what the client has sent, which
//! [`SentValues`](crate::dkron::as_sent::SentValues) keeps. Older definitions have only that,
//! and their processors do nothing until a client sends them again.

use serde_json::{Map, Value, json};

use bellwether_base::text::{nearest, quoted, shown_name};
use bellwether_json::kind;
use bellwether_json::write::Object;

use super::part_names::shown_part;
use super::process::PATH_MAX_BYTES;
use super::value::{FieldType, Invalid, MASK, requests_nothing};
use crate::error::DefinitionError;

/// Where the output of a run goes besides the history.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Processors {
    /// The log of the agent on the node that has run the job.
    pub log: bool,
    /// The syslog of that node.
    pub syslog: bool,
    /// The directory for a file with the output of each run, on the node that runs the job. Empty
    /// if there is to be none.
    pub files: String,
}

const LOG: &str = "log";
const SYSLOG: &str = "syslog";
const FILES: &str = "files";
/// The key of `files` with the directory.
const LOG_DIR: &str = "log_dir";
/// The keys that Dkron's clients send, and that change nothing here.
const INERT_KEYS: [&str; 2] = ["forward", "type"];
/// Dkron's directory if the key is missing.
const LOG_DIR_DEFAULT: &str = "/var/log/dkron";
/// The stored form has the directory behind this, as the name of a processor without an object.
/// Nodes that don't know `files` yet ignore that.
pub(crate) const STORED_FILES: &str = "files=";
/// The other processor that Dkron has without a licence. It does something even if its object is
/// empty.
const FLUENT: &str = "fluent";

impl Processors {
    /// Those of the `stored` form; none if it is unreadable.
    pub fn of_stored(stored: &Value) -> Self {
        let mut processors = Self::default();
        processors.read(stored, &()).map(|()| processors).unwrap_or_default()
    }

    /// The file for the output of the run with the id `execution`.
    pub fn file(&self, execution: &str) -> Option<String> {
        let directory = self.files.trim_end_matches('/');
        (!self.files.is_empty()).then(|| format!("{directory}/{execution}.log"))
    }

    fn flag(&mut self, name: &str) -> Option<&mut bool> {
        match name {
            LOG => Some(&mut self.log),
            SYSLOG => Some(&mut self.syslog),
            _ => None,
        }
    }
}

impl FieldType for Processors {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        *self = Self::default();
        let processors = match json {
            Value::Object(processors) => processors,
            _ if requests_nothing(json) => return Ok(()),
            _ => return Err(Invalid::Value),
        };
        for (name, config) in processors {
            if let (Some(directory), Value::Null) = (name.strip_prefix(STORED_FILES), config) {
                self.files = usable(directory).unwrap_or_default().into();
            }
            if let (FILES, Value::Object(config)) = (&**name, config) {
                self.files = directory(config).unwrap_or_default().into();
            }
            let flag = self.flag(name);
            match config {
                Value::Null => continue,
                Value::Object(_) => {}
                // This is the stored form.
                Value::Bool(true) if flag.is_some() => {}
                other => {
                    let why = format!("must be an object, not {}", kind(other));
                    return Err(Invalid::in_part(name, why));
                }
            }
            if let Some(flag) = flag {
                *flag = true;
            }
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        let mut object = Object::begin(out);
        for (name, is_wanted) in [(LOG, self.log), (SYSLOG, self.syslog)] {
            if is_wanted {
                object.flag(name, true);
            }
        }
        if !self.files.is_empty() {
            object.raw(&format!("{STORED_FILES}{}", self.files), "null");
        }
        object.end();
    }

    fn describe((): &()) -> String {
        "an object with an object for each processor".into()
    }

    fn json_schema((): &()) -> Value {
        let config = json!({ "type": ["object", "boolean", "null"] });
        json!({ "type": "object", "additionalProperties": config })
    }
}

/// Rewrites the `stored` form as a client would send it. The directory counts as a secret.
pub fn show(stored: &mut Value, with_secrets: bool) {
    let processors = Processors::of_stored(stored);
    if processors.files.is_empty() {
        return;
    }
    let directory = if with_secrets { &processors.files } else { MASK };
    *stored = json!({ FILES: { LOG_DIR: directory } });
    for (name, is_wanted) in [(LOG, processors.log), (SYSLOG, processors.syslog)] {
        if is_wanted {
            stored[name] = json!({});
        }
    }
}

/// The directory that the object of `files` names; `None` if no file can be there.
fn directory(config: &Map<String, Value>) -> Option<&str> {
    match config.get(LOG_DIR) {
        None | Some(Value::Null) => Some(LOG_DIR_DEFAULT),
        Some(Value::String(directory)) if directory.trim().is_empty() => Some(LOG_DIR_DEFAULT),
        Some(Value::String(directory)) => usable(directory.trim()),
        Some(_) => None,
    }
}

fn usable(directory: &str) -> Option<&str> {
    let is_short = directory.len() <= PATH_MAX_BYTES;
    Some(directory)
        .filter(|directory| directory.starts_with('/') && is_short && !directory.contains('\0'))
}

/// The trap in a request whose `files` would write none.
pub(crate) fn unusable_directory(request: &Map<String, Value>) -> Option<DefinitionError> {
    let config = request.get("processors")?.get(FILES)?.as_object()?;
    let is_misspelt = |key: &&String| *key != LOG_DIR && nearest(key, [LOG_DIR]).is_some();
    if let Some(key) = config.keys().find(is_misspelt) {
        let key = format!("processors.files.{}", shown_name(key));
        return Some(DefinitionError::new(key, "would have no effect; write log_dir"));
    }
    if directory(config).is_some() {
        return None;
    }
    Some(DefinitionError::new("processors.files.log_dir", "must be an absolute path"))
}

/// The warnings about the processors in a request that have no effect.
pub(crate) fn warnings(request: &Map<String, Value>) -> Vec<String> {
    let Some(Value::Object(processors)) = request.get("processors") else { return Vec::new() };
    let mut warnings = Vec::new();
    for (name, config) in processors {
        warnings.extend(warning(name, config));
        if let (LOG | SYSLOG | FILES, Value::Object(config)) = (&**name, config) {
            let is_known =
                |key: &str| INERT_KEYS.contains(&key) || (&**name, key) == (FILES, LOG_DIR);
            for key in config.keys().filter(|key| !is_known(key)) {
                let key = shown_name(shown_part("executor_config", key, ""));
                warnings.push(format!("processors.{name}.{key}: is kept, but has no effect"));
            }
        }
    }
    warnings
}

fn warning(name: &str, config: &Value) -> Option<String> {
    let config = config.as_object()?;
    let is_wanted = !config.is_empty() || name == FLUENT;
    if !is_wanted || name == FILES || Processors::default().flag(name).is_some() {
        return None;
    }
    Some(format!("processors: {} has no effect; the history keeps the output", quoted(name)))
}
