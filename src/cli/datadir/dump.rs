//! `bellwether journal dump`: prints records as JSON objects, one per line, with named fields.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

use serde_json::{Map, Value, json};

use bellwether_base::codec::{Codec, Printed};
use bellwether_base::text::escape_json;
use bellwether_base::time::Wall;
use bellwether_consensus::journal::{
    DirectoryOwner, FileSummary, HardFile, Inspection, JournalItem, OpenError, RunsLog, Storage,
};
use bellwether_cron::civil;
use bellwether_job::Spec;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::{Entry, Replay};

use super::inspect::{clause, kind_name, look_again, open, owner_of};

/// How much of a run's output is shown: at most its last 4,096 bytes.
const TAIL_SHOWN_MAX_BYTES: usize = 4096;

/// The options: which records to print, and how.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DumpOptions {
    /// The index of the first record.
    pub from: u64,
    /// Maximum number of records.
    pub count: Option<u64>,
    /// Whether to print the records of the runs log instead of the journal.
    pub runs: bool,
    /// Whether to print the values of environment variables.
    pub secrets: bool,
}

/// Prints the records. The exit code is 0, or 1 if the log is damaged before the last requested
/// record.
pub(crate) fn run(
    path: &Path,
    choice: DumpOptions,
    out: &mut dyn Write,
) -> Result<ExitCode, String> {
    let mut printer = Printer::new(choice, out);
    let wrong = look_again(&open(path)?, |storage| {
        let wrong = if choice.runs { printer.runs(storage)? } else { printer.journal(storage)? };
        let is_final = wrong.is_none();
        Ok((wrong, is_final))
    })?;
    match printer.finish() {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            return Err(format!("cannot write to standard output: {error}"));
        }
        Ok(()) | Err(_) => {}
    }
    wrong.map_or(Ok(ExitCode::SUCCESS), Err)
}

/// Prints each record only once, even if the directory is read several times.
struct Printer<'o> {
    out: BufWriter<&'o mut dyn Write>,
    next: u64,
    left: u64,
    secrets: bool,
    failed: Option<io::Error>,
}

impl<'o> Printer<'o> {
    fn new(choice: DumpOptions, out: &'o mut dyn Write) -> Self {
        let out = BufWriter::new(out);
        let left = choice.count.unwrap_or(u64::MAX);
        Printer { out, next: choice.from, left, secrets: choice.secrets, failed: None }
    }

    /// Prints the journal. Returns a description of its damage, if there is any.
    fn journal(&mut self, storage: &dyn Storage) -> Result<Option<String>, String> {
        let owner = owner(storage)?;
        let begun = Inspection::begin(storage, owner);
        let mut inspection = begun.map_err(|error| error.to_string())?;
        let mut replay = Replay::new();
        let secrets = self.secrets;
        let mut visit = |item: JournalItem<'_>| {
            if let JournalItem::Record(_) = item
                && let Some(entry) = replay.take(item)?
            {
                let index = entry.index.0;
                self.record(index, || entry_json(&entry, secrets));
            }
            Ok(())
        };
        while let Some(part) = inspection.next(&mut visit) {
            if let Some(wrong) = wrong_of(&part) {
                return Ok(Some(wrong));
            }
        }
        Ok(None)
    }

    fn runs(&mut self, storage: &dyn Storage) -> Result<Option<String>, String> {
        let mut place = 0;
        let part = RunsLog::inspect(storage, owner(storage)?.store, &mut |raw| {
            let record = RunsRecord::decode(raw.kind, raw.schema, raw.payload);
            let record = record.map_err(|error| error.to_string())?;
            place += 1;
            self.record(place, || record_json(&record, place, record.name(), false));
            Ok(())
        });
        Ok(wrong_of(&part))
    }

    fn record(&mut self, index: u64, json: impl FnOnce() -> Map<String, Value>) {
        if index < self.next || self.left == 0 || self.failed.is_some() {
            return;
        }
        self.next = index + 1;
        self.left -= 1;
        let line = escape_json(&ordered(json()));
        self.failed = writeln!(self.out, "{line}").err();
    }

    fn finish(mut self) -> io::Result<()> {
        self.failed.take().map_or(Ok(()), Err)?;
        self.out.flush()
    }
}

fn owner(storage: &dyn Storage) -> Result<DirectoryOwner, String> {
    let hard = match HardFile::read(storage) {
        Ok(copy) => copy.map(|copy| copy.hard),
        Err(OpenError::Damaged(_)) => None,
        Err(error) => return Err(error.to_string()),
    };
    owner_of(hard, storage).ok_or_else(|| "it holds no data of an agent".to_owned())
}

fn wrong_of(part: &FileSummary) -> Option<String> {
    part.wrong.as_ref().map(|wrong| clause(part, wrong))
}

/// Formats a record. The fields that all record types share come first, in an order that is easy to
/// read.
fn ordered(mut object: Map<String, Value>) -> String {
    let mut out = String::from("{");
    let mut put = |key: &str, value: &Value| {
        let comma = if out.len() > 1 { "," } else { "" };
        out.push_str(&format!("{comma}{}:{value}", Value::from(key)));
    };
    for key in ["index", "epoch", "kind", "wall", "actor"] {
        if let Some(value) = object.remove(key) {
            put(key, &value);
        }
    }
    for (key, value) in &object {
        put(key, value);
    }
    out.push('}');
    out
}

fn entry_json(entry: &Entry, secrets: bool) -> Map<String, Value> {
    let mut object = record_json(&entry.record, entry.index.0, kind_name(&entry.record), secrets);
    object.insert("epoch".into(), entry.epoch.0.into());
    object.insert("wall".into(), civil::format_utc(entry.wall).into());
    object.insert("actor".into(), entry.actor.as_str().into());
    object
}

/// A record of either log with its number and kind.
fn record_json(record: &impl Codec, index: u64, kind: &str, secrets: bool) -> Map<String, Value> {
    let mut object = match record.show() {
        Printed::Fields(fields) => object(fields, secrets),
        _ => Map::new(),
    };
    object.insert("index".into(), index.into());
    object.insert("kind".into(), kind.into());
    object
}

fn object(fields: Vec<(String, Printed)>, secrets: bool) -> Map<String, Value> {
    let mut object = Map::new();
    for (name, value) in fields {
        let value = match value {
            Printed::Bytes(spec) if name == "job" => definition(&spec, secrets),
            Printed::Bytes(bytes) => {
                let start = bytes.len().saturating_sub(TAIL_SHOWN_MAX_BYTES);
                object.insert(format!("{name}_bytes"), bytes.len().into());
                String::from_utf8_lossy(bytes.get(start..).unwrap_or_default()).into()
            }
            value => json(value, secrets),
        };
        object.insert(name, value);
    }
    object
}

fn json(value: Printed, secrets: bool) -> Value {
    match value {
        Printed::Null | Printed::Bytes(_) => Value::Null,
        Printed::Bool(value) => value.into(),
        Printed::Number(value) => match u64::try_from(value) {
            Ok(value) => value.into(),
            Err(_) => (value as i64).into(),
        },
        Printed::Text(text) => text.into(),
        Printed::Time(ms) => civil::format_utc(Wall(ms)).into(),
        Printed::List(values) => values.into_iter().map(|value| json(value, secrets)).collect(),
        Printed::Fields(fields) => object(fields, secrets).into(),
    }
}

/// A job definition as JSON. If the bytes cannot be decoded, only their number is shown, because
/// they could contain a secret.
fn definition(spec: &[u8], secrets: bool) -> Value {
    match Spec::from_bytes(spec) {
        Ok(spec) => {
            let bytes = if secrets { spec.to_bytes() } else { spec.masked().to_bytes() };
            serde_json::from_slice(&bytes).unwrap_or(Value::Null)
        }
        Err(error) => json!({"unreadable": error.to_string(), "bytes": spec.len()}),
    }
}
