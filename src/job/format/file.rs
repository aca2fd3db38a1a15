//! Files of jobs: sections of `key = value`, made for commands.
//!
//! A section `[name]` begins a job. A value is all that stands behind the `=`, without the blanks
//! around it; there are no quotes and no escapes. A value of several lines, or one that begins or
//! ends with blanks, stands between `key <<END` and a line with `END`, or any other word. Only a
//! whole line can be a comment, after `#`. A key with a dot, such as `tags.role`, is a part of an
//! object, which can also be written as JSON.

use std::borrow::Cow;
use std::fmt::Write as _;

use serde::Deserialize;
use serde_json::{Map, Value};

use bellwether_base::english::did_you_mean;
use bellwether_base::sort::StableSort;
use bellwether_base::text;
use bellwether_base::text::{is_key_like, nearest, quoted, shown_name};
use bellwether_cron as cron;
use bellwether_json as json;

use super::request::{SAFE_NAME, ZONE};
use super::shown::ShownJob;
use crate::dkron::is_default_zone;
use crate::fields::part_names::shown_part;
use crate::fields::value::{MASK, is_plain_key};
use crate::traps::{may_be_unexpanded_path, needs_shell_key, unexpanded_path};
use crate::warnings::same_meaning;
use crate::{ALL_FIELDS, Context, Draft, JobField, Mode, RunTotals, Spec, render};

/// Largest file, in bytes.
pub const FILE_MAX_BYTES: usize = 64 << 20;
/// Most mistakes that are listed. The rest of such a file is not read.
pub const ERRORS_MAX: usize = 100;

/// A line, from 1, and what is wrong there.
pub type FileError = (usize, String);

/// A job in a file.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct FileJob {
    /// The keys as JSON, as the API takes them.
    pub keys: Map<String, Value>,
    /// The line of the section, from 1.
    pub line: usize,
    /// The line of each key.
    pub places: Vec<(String, usize)>,
    /// The entries that can be read, but would not mean what they seem to. The file is refused.
    pub traps: Vec<FileError>,
    /// The name that former versions gave to this line of a crontab, if that was another one.
    pub former_name: Option<String>,
}

impl FileJob {
    /// The keys for the leader, which decides when a job gives up its former name.
    pub fn delivered_keys(&self) -> Map<String, Value> {
        let mut keys = self.keys.clone();
        if let Some(former) = &self.former_name
            && let Some(name) = keys.insert("name".into(), former.as_str().into())
        {
            keys.insert(SAFE_NAME.into(), name);
        }
        keys
    }

    /// The line of `field`, such as `env.PATH`; else that of another part of the same key; else
    /// that of the section.
    pub fn line_of(&self, field: &str) -> usize {
        let key = |field: &str| field.split(['.', '[']).next().map(str::to_owned);
        // A single rule has no index in a file.
        let field = field.replace("[0]", "");
        let exact =
            self.places.iter().find(|(known, _)| *known == field || shown_key(known) == field);
        let place =
            exact.or_else(|| self.places.iter().find(|(known, _)| key(known) == key(&field)));
        place.map_or(self.line, |(_, line)| *line)
    }

    /// Notes if the variable `key`, which has a plain value in the line `number`, is a path that
    /// only a shell would complete. That depends on the other entries.
    fn examine_path(&mut self, key: &str, number: usize) {
        let mut spec = Spec::default();
        for field in ["env", "metadata", "secrets"].into_iter().filter_map(JobField::named) {
            if let Some(value) = self.keys.get(field.key) {
                let _ = (field.read)(&mut spec, field.key, value);
            }
        }
        if let Some(value) = key.strip_prefix("env.").and_then(|name| spec.env.get(name))
            && let Some(why) = unexpanded_path(value, &spec)
        {
            let key = shown_key(key);
            self.traps
                .push((number, format!("{key}: {why}; if it is meant, write it after <<END")));
        }
    }

    /// Notes what is suspicious about the entry that begins with `line`, which has this `number`.
    fn examine_entry(&mut self, line: &str, number: usize, value: &str) {
        let Ok((key, kind)) = split(line) else { return };
        let shown = shown_key(key);
        match kind {
            EntryValue::Plain(_) if is_quoted(key, value) => {
                self.traps.push((number, format!("{shown}: {QUOTES}")));
            }
            EntryValue::Plain(_) if has_comment(key, value) => {
                self.traps.push((number, format!("{shown}: {COMMENT}")));
            }
            EntryValue::Plain(_) => {}
            EntryValue::Until(end) => {
                // The line that has ended the block was meant for another one that begins in it.
                let lines = || value.split('\n').zip(number + 1..);
                let ends = || lines().filter(|(inner, _)| last_word(inner) == end);
                let is_swallowing = ends().any(|(inner, _)| inner.contains("<<"));
                if !is_swallowing {
                    return;
                }
                let Some((inner, at)) = ends().next() else { return };
                let end = shown_end(end);
                let why = if inner.contains("<<") {
                    format!(
                        "a line {end} is missing before; if not, end the value with another word"
                    )
                } else {
                    format!("remove the blanks around {end}, or end the value with another word")
                };
                self.traps
                    .push((at, format!("{shown}: the value of line {number} goes on; {why}")));
            }
        }
    }
}

/// Reads the jobs in a file.
///
/// # Errors
/// What is wrong, up to [`ERRORS_MAX`] mistakes.
pub fn parse(bytes: &[u8]) -> Result<Vec<FileJob>, Vec<FileError>> {
    let (jobs, mut mistakes) = parse_partly(bytes);
    mistakes.extend(jobs.iter().flat_map(|job| job.traps.clone()));
    mistakes.stable_sort();
    mistakes.truncate(ERRORS_MAX);
    if mistakes.is_empty() { Ok(jobs) } else { Err(mistakes) }
}

/// Like [`parse`], but returns the jobs also if there are mistakes. They lack the wrong lines,
/// and have their own [`traps`](FileJob::traps).
pub fn parse_partly(bytes: &[u8]) -> (Vec<FileJob>, Vec<FileError>) {
    parse_at_most(bytes, usize::MAX)
}

/// Like [`parse_partly`], but stops at the first line of the job after `jobs_max` others. That job
/// is returned too, with only its name.
pub fn parse_at_most(bytes: &[u8], jobs_max: usize) -> (Vec<FileJob>, Vec<FileError>) {
    let mut mistakes = Vec::new();
    let jobs = read(bytes, jobs_max, &mut mistakes);
    (jobs, mistakes)
}

/// Reads a file with a single job.
///
/// # Errors
/// The first mistake.
pub fn parse_one(text: &str) -> Result<FileJob, FileError> {
    let (jobs, mut mistakes) = parse_at_most(text.as_bytes(), 1);
    let mut jobs = jobs.into_iter();
    let job = jobs.next();
    if let Some(second) = jobs.next() {
        mistakes.push((second.line, "another job begins here; give only one".into()));
    }
    mistakes.extend(job.iter().flat_map(|job| job.traps.clone()));
    match mistakes.into_iter().next() {
        Some(mistake) => Err(mistake),
        None => job.ok_or_else(|| (1, NO_NAME.into())),
    }
}

/// Most variables of a file that are examined as paths. Each takes the time of all in its job.
const PATHS_MAX: usize = 1_000;
const NO_NAME: &str = "a job begins with its name, as in [backup]";
const QUOTES: &str = "the quotes would be part of the value; remove them, or write it after <<END";
const COMMENT: &str = "the # and the rest would be part of the value; give a comment a line of its \
                       own, or write the value after <<END";

/// Reads until there are more than `jobs_max` jobs, and adds what is wrong to `mistakes`.
fn read(bytes: &[u8], jobs_max: usize, mistakes: &mut Vec<FileError>) -> Vec<FileJob> {
    let mut jobs = Vec::<FileJob>::new();
    let content = if bytes.len() <= FILE_MAX_BYTES {
        text::utf8(bytes).map_err(|error| (error.line, text::NOT_UTF8.into()))
    } else {
        Err((1, format!("the file is larger than {FILE_MAX_BYTES} bytes")))
    };
    let content = match content {
        Ok(content) => content,
        Err(mistake) => {
            mistakes.push(mistake);
            return jobs;
        }
    };
    let line_end = if content.trim_end().contains('\n') { '\n' } else { '\r' };
    let mut lines = content.split(line_end).zip(1..);
    let mut paths = Vec::new();
    while let Some((line, number)) = lines.next() {
        if mistakes.len() >= ERRORS_MAX || jobs.len() > jobs_max {
            break;
        }
        let line = &*with_small_key(line);
        let trimmed = line.trim();
        if trimmed.is_empty() || trimmed.starts_with('#') {
            continue;
        }
        let added = match trimmed.strip_prefix('[').map(|name| name.strip_suffix(']')) {
            Some(None) => Err("the line has no \"]\"".into()),
            Some(Some(name)) => {
                let keys = [("name".to_owned(), name.trim().into())].into_iter().collect();
                jobs.push(FileJob { keys, line: number, ..FileJob::default() });
                Ok(())
            }
            None => entry_at(line, &mut lines).and_then(|(key, value)| {
                let job = jobs.last_mut().ok_or(NO_NAME)?;
                job.examine_entry(line, number, &value);
                add(&mut job.keys, key, value)?;
                job.places.push((key.to_owned(), number));
                if let Ok((_, EntryValue::Plain(value))) = split(line)
                    && may_be_unexpanded(key, value)
                    && paths.len() < PATHS_MAX
                {
                    paths.push((jobs.len() - 1, key.to_owned(), number));
                }
                Ok(())
            }),
        };
        mistakes.extend(added.err().map(|what| (number, what)));
    }
    for (at, key, number) in paths {
        jobs[at].examine_path(&key, number);
    }
    jobs
}

/// `line` with the key of a job at its beginning in small letters.
fn with_small_key(line: &str) -> Cow<'_, str> {
    let entry = line.trim_start();
    let rest = entry.trim_start_matches(|c: char| c.is_ascii_alphabetic() || c == '_');
    let given = &entry[..entry.len() - rest.len()];
    let mut keys = ALL_FIELDS.iter().map(|field| field.key).chain([ZONE]);
    match keys.find(|key| key.eq_ignore_ascii_case(given)) {
        Some(key) if key != given => format!("{key}{rest}").into(),
        Some(_) | None => line.into(),
    }
}

/// The key and the value of the entry that begins with `line`. `rest` has the lines after it.
fn entry_at<'a, 'r>(
    line: &'a str,
    rest: &mut impl Iterator<Item = (&'r str, usize)>,
) -> Result<(&'a str, String), String> {
    let (key, end) = match split(line)? {
        (key, EntryValue::Plain(value)) => return Ok((key, value.to_owned())),
        (key, EntryValue::Until(end)) => (key, end),
    };
    // A CR is part of the value unless the first line ends in one, as in a file from Windows.
    let cr = if line.ends_with('\r') { "\r" } else { "" };
    let mut value = Vec::new();
    loop {
        match rest.next().map(|(line, _)| line.strip_suffix(cr).unwrap_or(line)) {
            Some(line) if line == end => return Ok((key, value.join("\n"))),
            Some(line) => value.push(line),
            None => {
                let line = shown_end(end);
                return Err(format!("{}: the line {line} is missing or indented", shown_key(key)));
            }
        }
    }
}

/// Whether a sign in the value of `key` does no harm: a shell or a person reads it.
fn is_free_text(key: &str) -> bool {
    let for_people = ["note", "displayname", "owner", "disabled_reason"];
    key == "command" || key == "executor_config.command" || for_people.contains(&key)
}

/// Whether `value` stands in one pair of quotes, as other formats need.
fn is_quoted(key: &str, value: &str) -> bool {
    let is_in = |quote: char| {
        let inner = value.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote));
        inner.is_some_and(|inner| !inner.contains(quote))
    };
    (is_in('"') || is_in('\'')) && !is_free_text(key) && key != "notify.command"
}

/// Whether `value` seems to end in a comment. `#12` and a list such as `#ops #dev` are none.
fn has_comment(key: &str, value: &str) -> bool {
    let is_list = value.starts_with('#');
    let begins_comment = |word: &str| match word.strip_prefix('#') {
        Some("") => true,
        Some(rest) => !is_list && rest.starts_with(char::is_alphabetic),
        None => false,
    };
    let unquoted = without_quoted(value);
    unquoted.split_whitespace().skip(1).any(begins_comment) && !is_free_text(key)
}

/// `value` with empty quotes, so that a string of JSON or an argument hides its signs.
fn without_quoted(value: &str) -> String {
    let mut unquoted = String::new();
    let mut rest = value;
    while let Some(c) = rest.chars().next() {
        let is_apostrophe = unquoted.ends_with(char::is_alphanumeric);
        unquoted.push(c);
        rest = &rest[c.len_utf8()..];
        if c == '"' || (c == '\'' && !is_apostrophe) {
            let mut is_escaped = false;
            let end = rest.find(|inner| {
                let is_end = inner == c && !is_escaped;
                is_escaped = inner == '\\' && !is_escaped;
                is_end
            });
            let Some(end) = end else { return unquoted + rest };
            rest = &rest[end + 1..];
        }
    }
    unquoted
}

fn may_be_unexpanded(key: &str, value: &str) -> bool {
    key.starts_with("env.") && may_be_unexpanded_path(value)
}

/// The word with which `line` would end a block without its blanks, or with which it begins one.
fn last_word(line: &str) -> &str {
    line.rsplit("<<").next().unwrap_or(line).trim()
}

/// A value, as the first line of an entry has it.
enum EntryValue<'a> {
    Plain(&'a str),
    /// The value is in the next lines, up to this one.
    Until(&'a str),
}

/// Splits a line into its key and its value.
fn split(line: &str) -> Result<(&str, EntryValue<'_>), String> {
    let equals = line.find('=').unwrap_or(line.len());
    // A password with a `=` would become part of the name.
    let key = line[..equals].split("<<").next().unwrap_or_default().trim();
    if key.starts_with("env.") && key.contains(char::is_whitespace)
        || key.starts_with("processors.") && !is_plain_key(key)
    {
        return Err(without_sign(line));
    }
    if let Some((key, end)) = line.split_once("<<").filter(|(key, _)| key.len() < equals) {
        let key = key.trim();
        let end = end.trim();
        return if end.is_empty() || end.contains(char::is_whitespace) {
            let key = shown_key(key);
            Err(format!("{key}: after << comes one word, which ends the value"))
        } else {
            Ok((key, EntryValue::Until(end)))
        };
    }
    match line.split_once('=') {
        Some((key, value)) if has_next_entry(value.trim()) => Err(format!(
            "{}: the line has a second key; add a line end, or write the value after <<END",
            shown_key(key.trim())
        )),
        Some((key, value)) => Ok((key.trim(), EntryValue::Plain(value.trim()))),
        None => Err(without_sign(line)),
    }
}

/// Whether `value` runs into an entry that may have a secret, as after `echo … >> FILE` if the last
/// line had no end. Everybody would see that secret in a command or a note.
fn has_next_entry(value: &str) -> bool {
    let mut quote = None;
    let mut last = ' ';
    for (at, c) in value.char_indices() {
        // A script may have the same words, as in `process.env.A = 1` or `--set=env.A=1`.
        if quote.is_none() && !" \t.".contains(last) && begins_entry(&value[at..], last) {
            return true;
        }
        if quote == Some(c) {
            quote = None;
        } else if quote.is_none() && matches!(c, '"' | '\'') {
            quote = Some(c);
        }
        last = c;
    }
    false
}

/// Whether `text`, which follows the character `last`, begins with a key for a secret and its `=`.
fn begins_entry(text: &str, last: char) -> bool {
    const NAME_MAX_CHARS: usize = 256;
    let mut keys = ["env.", "notify.", "executor_config."].into_iter();
    let Some(rest) = keys.find_map(|key| text.strip_prefix(key)) else { return false };
    let is_of_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let (name, rest) =
        rest.split_at(rest.bytes().take(NAME_MAX_CHARS).take_while(is_of_name).count());
    let is_variable = !name.is_empty() && !name.contains(|c: char| c.is_ascii_lowercase());
    rest.starts_with(" = ") || rest.starts_with('=') && is_variable && last.is_alphanumeric()
}

/// The error for a line in which no `=` follows a key. The line may be a part of a secret, so only
/// a key of a job is repeated.
fn without_sign(line: &str) -> String {
    let line = line.trim();
    // Without a separator, the name of a part would run into the value.
    let key = line.split_once([' ', '\t', ':']).map(|(key, _)| shown_key(key));
    match leading_field(line).map(|field| key.unwrap_or(field.into())) {
        Some(key) => format!("{key}: no \"=\" follows the key; write key = value"),
        None => "the line has no key of a job; write key = value, and a value of several lines \
                 after key <<END"
            .into(),
    }
}

/// The key of a job with which `text` begins.
fn leading_field(text: &str) -> Option<&'static str> {
    let word = text.split(|c: char| !c.is_ascii_lowercase() && c != '_').next()?;
    ALL_FIELDS.iter().map(|field| field.key).find(|key| *key == word)
}

/// The key of an entry for a message, without anything that may be its value.
fn shown_key(key: &str) -> String {
    match (leading_field(key), key.split_once('.')) {
        (Some(field), Some((own, part))) if field == own => {
            let part = if is_plain_key(part) { shown_part(own, part, "") } else { MASK };
            format!("{own}.{}", shown_name(part))
        }
        (Some(field), _) => field.to_owned(),
        (None, _) if is_key_like(key) => key.to_owned(),
        (None, _) => MASK.to_owned(),
    }
}

/// The word that ends a value, for a message. After a missing line end, it has a line of the value.
fn shown_end(word: &str) -> String {
    let is_plain = word.chars().all(|c| c.is_ascii_uppercase() || "_'\"-".contains(c));
    if is_plain { quoted(word) } else { "with the word after <<".into() }
}

/// Adds the entry `key = value` to the keys of a job.
///
/// # Errors
/// If the key is unknown or given twice, or if the value has the wrong type.
pub fn add(keys: &mut Map<String, Value>, key: &str, value: String) -> Result<(), String> {
    if key == ZONE {
        let is_twice = keys.insert(ZONE.to_owned(), value.into()).is_some();
        return if is_twice { Err(format!("{ZONE}: is given again")) } else { Ok(()) };
    }
    let (own, part) = key.split_once('.').map_or((key, None), |(own, part)| (own, Some(part)));
    let Some(field) = JobField::named(own) else {
        let similar = same_meaning(own).or(nearest(own, ALL_FIELDS.iter().map(|field| field.key)));
        if similar.is_none() && !is_key_like(own) {
            return Err(without_sign(key));
        }
        return Err(format!("{} is not a key of a job{}", quoted(own), did_you_mean(similar)));
    };
    let is_twice = match part {
        None if is_object(field) => {
            let object = json::read_object(value.as_bytes()).map_err(|_| {
                format!("{own}: write one part in each line, as in {own}.key = value")
            })?;
            keys.insert(own.to_owned(), object.into()).is_some()
        }
        None => keys.insert(own.to_owned(), typed(field, value)?).is_some(),
        Some(_) if !is_object(field) && own != NOTIFY => {
            return Err(format!("{own}: has no parts"));
        }
        Some(part) => {
            let object = keys.entry(own).or_insert_with(|| Map::new().into());
            let has_option = part.contains('.');
            let (object, part) = match part.split_once('.') {
                Some((plugin, option)) if is_nested(own) => {
                    let plugins = object.as_object_mut().ok_or("is not an object")?;
                    (plugins.entry(plugin).or_insert_with(|| Map::new().into()), option)
                }
                Some(_) | None => (object, part),
            };
            let object = object.as_object_mut().ok_or("is not an object")?;
            let value = match (own, value.parse::<u64>()) {
                _ if is_nested(own) && value == "{}" && !has_option => Map::new().into(),
                ("limits", Ok(number)) => number.into(),
                _ => Value::from(value),
            };
            object.insert(part.to_owned(), value).is_some()
        }
    };
    if is_twice { Err(format!("{}: is given again", shown_key(key))) } else { Ok(()) }
}

/// The key whose value is a list. A single rule is written like an object.
const NOTIFY: &str = "notify";

/// Whether the parts of the object `key` have parts.
fn is_nested(key: &str) -> bool {
    key == "processors" || key == "params"
}

fn is_object(field: &JobField) -> bool {
    field.stored_default == "{}"
}

/// The value as JSON of the type that the field has.
fn typed(field: &JobField, value: String) -> Result<Value, String> {
    // Ansible and Python write `True`.
    let is_true = value.eq_ignore_ascii_case("true");
    let is_word = is_true || value.eq_ignore_ascii_case("false");
    match field.stored_default.as_bytes().first() {
        Some(b't' | b'f') if is_word => Ok(is_true.into()),
        Some(b't' | b'f') if field.key != "shell" => {
            Err(format!("{}: must be true or false", field.key))
        }
        Some(b'0'..=b'9') => value
            .parse::<u64>()
            .map(Value::from)
            .map_err(|_| format!("{}: must be an integer", field.key)),
        _ => Ok(value.into()),
    }
}

/// Writes a job, which is given as the API shows it, without the keys that have their defaults.
/// The API shows a command in two spellings, of which the file has the one that means the same job.
/// `context` has the time zones of this host; a job of another zone gets both.
pub fn write(job: &Value, context: &Context<'_>) -> String {
    let shown = ShownJob::deserialize(job).unwrap_or_default();
    let job = &shown.0;
    let in_config =
        |field: &JobField| field.dkron.is_some_and(|key| !job["executor_config"][key].is_null());
    let mut plain = job.clone();
    if let Some(config) = plain.get_mut("executor_config").and_then(Value::as_object_mut) {
        config.retain(|key, _| !ALL_FIELDS.iter().any(|field| field.dkron == Some(key)));
    }
    let mut by_config = job.clone();
    if let Some(keys) = by_config.as_object_mut() {
        keys.retain(|key, _| !ALL_FIELDS.iter().any(|field| field.key == key && in_config(field)));
    }
    let same = |other: &&Value| {
        let again = shown_again(other, context);
        again.is_some_and(|again| again.fields().eq(shown.fields()))
    };
    if let Some(keys) = [&plain, &by_config].into_iter().find(same) {
        return text_of(keys);
    }
    // Dkron has only one of the limits.
    by_config["limits"] = job["limits"].clone();
    by_config["limits"].as_object_mut().map(|limits| limits.remove("total_memory"));
    text_of(Some(&by_config).filter(same).unwrap_or(job))
}

/// The job as the API would show it if it was created from these keys; `None` if it is not valid on
/// this host.
fn shown_again(job: &Value, context: &Context<'_>) -> Option<ShownJob> {
    let name = job["name"].as_str()?.to_owned();
    // A mask stays a mask.
    let mut known = Spec { name: name.clone(), ..Spec::default() };
    for field in ALL_FIELDS.iter().filter(|field| field.is_secret || field.key == "executor") {
        let _ = (field.read)(&mut known, field.key, &job[field.key]);
    }
    let keys = changed(job);
    let keys = keys.map(|(field, value)| (field.key.to_owned(), value.clone()));
    let draft = Draft::of(keys.chain([("name".to_owned(), name.into())]).collect());
    let parsed = draft.finish(Some(&known), Mode::Replace, None, context).ok()?;
    let mut shown = Vec::new();
    render(&parsed.canonical, &RunTotals::default(), &mut shown);
    serde_json::from_slice(&shown).ok()
}

/// The keys that a file must have, with their values.
fn changed(job: &Value) -> impl Iterator<Item = (&'static JobField, &Value)> {
    let keys = Vec::from_iter(job.as_object().into_iter().flat_map(Map::keys).map(String::as_str));
    let is_given = move |field: &&JobField| field.key != "name" && keys.contains(&field.key);
    let fields = ALL_FIELDS.iter().filter(is_given);
    fields.map(|field| (field, &job[field.key])).filter(|(field, value)| {
        let default = || serde_json::from_str::<Value>(field.stored_default).unwrap_or_default();
        !value.is_null() && (**value != default() || needs_default(job, field.key))
    })
}

/// Whether a file would not define `job` without `key`, although that has its stored default.
fn needs_default(job: &Value, key: &str) -> bool {
    match key {
        // The agent chooses it for new jobs.
        "run_on" => {
            let is_child = job["parent_job"].as_str().is_some_and(|parent| !parent.is_empty());
            is_child || job["tags"].is_null() || job["executor"] == "http"
        }
        "shell" => {
            let command = job["command"].as_str().or(job["executor_config"]["command"].as_str());
            command.is_some_and(needs_shell_key)
        }
        _ => false,
    }
}

fn text_of(job: &Value) -> String {
    let mut out = format!("[{}]\n", job["name"].as_str().unwrap_or_default());
    for (field, value) in changed(job) {
        match value {
            // Names that an entry can't have are written as JSON.
            Value::Object(parts) if !parts.iter().all(|part| is_plain(field.key, part)) => {
                entry(&mut out, field.key, value);
            }
            Value::Object(parts) => {
                for (part, value) in parts {
                    match value {
                        Value::Object(options) if !options.is_empty() => {
                            for (option, value) in options {
                                entry(&mut out, &format!("{}.{part}.{option}", field.key), value);
                            }
                        }
                        value => entry(&mut out, &format!("{}.{part}", field.key), value),
                    }
                }
            }
            Value::Array(rules) => match rules.as_slice() {
                [Value::Object(rule)] if !names_somebody(rule) => {
                    entry(&mut out, field.key, &"none".into());
                }
                [Value::Object(rule)] => {
                    for (part, value) in rule {
                        entry(&mut out, &format!("{}.{part}", field.key), &words(value));
                    }
                }
                _ => entry(&mut out, field.key, value),
            },
            value => entry(&mut out, field.key, value),
        }
        if field.key == "schedule" && has_default_zone(job) {
            entry(&mut out, ZONE, &job[ZONE]);
        }
    }
    out
}

/// Whether the agent has chosen the time zone of the job. Another agent might choose another one.
fn has_default_zone(job: &Value) -> bool {
    let schedule = cron::parse(job["schedule"].as_str().unwrap_or_default().trim());
    let is_default = is_default_zone(job["timezone"].as_str().unwrap_or_default());
    is_default && job[ZONE].is_string() && schedule.is_ok_and(|parsed| parsed.zone.is_none())
}

fn names_somebody(rule: &Map<String, Value>) -> bool {
    ["mail", "command", "webhook"].iter().any(|key| rule.contains_key(*key))
}

/// A list of words as a string.
fn words(value: &Value) -> Value {
    let Value::Array(words) = value else { return value.clone() };
    let words: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
    if words.is_empty() { "none".into() } else { words.join(", ").into() }
}

/// Whether a part of the object `key` can be an entry.
fn is_plain(key: &str, (part, value): (&String, &Value)) -> bool {
    let is_name = |name: &str| {
        let has_dot = is_nested(key) && name.contains('.');
        !has_dot && !name.contains(['=', '\n', '\r']) && !name.contains("<<") && name.trim() == name
    };
    let is_value = match value {
        Value::Object(options) => {
            options.iter().all(|(name, value)| is_name(name) && value.is_string())
        }
        value => value.is_string() || value.is_number(),
    };
    let has_blank = key == "env" && part.contains(char::is_whitespace);
    is_name(part) && is_value && !has_blank && (key != "processors" || has_plain_keys(part, value))
}

fn has_plain_keys(part: &str, value: &Value) -> bool {
    let mut options = value.as_object().into_iter().flat_map(Map::keys);
    is_plain_key(part) && options.all(|option| is_plain_key(option))
}

/// Writes one entry.
pub fn entry(out: &mut String, key: &str, value: &Value) {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let is_misleading = is_quoted(key, &text)
        || has_comment(key, &text)
        || has_next_entry(&text)
        || may_be_unexpanded(key, &text);
    if text.trim() == text && !text.contains('\n') && !is_misleading {
        let _ = writeln!(out, "{key} = {text}");
        return;
    }
    // The word that ends the value is longer than any such line in it.
    let rests = text.split('\n').filter_map(|line| last_word(line).strip_prefix("END"));
    let taken = rests.filter(|rest| rest.bytes().all(|byte| byte == b'_')).map(str::len).max();
    let end = format!("END{}", "_".repeat(taken.map_or(0, |longest| longest + 1)));
    let _ = writeln!(out, "{key} <<{end}\n{text}\n{end}");
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::fields::value::Texts;
    use crate::testing::{context, random_spec};
    use crate::{Executor, RunOn, Spec};

    #[test]
    fn a_file_has_jobs_with_typed_values() {
        let text = "# jobs\n[backup]\nschedule = 0 3 * * *\ncommand  = dump a | gzip # no comment\n\
                    shell = True\nretries = 2\ntags.role = db\nprocessors.syslog = {}\n\
                    note <<X\n  two\nlines\nX\n[b]\nshell = /bin/bash\n";
        let jobs = parse(text.as_bytes()).expect("valid");
        let wanted = r#"{"name":"backup","schedule":"0 3 * * *","shell":true,"retries":2,
            "command":"dump a | gzip # no comment","tags":{"role":"db"},
            "processors":{"syslog":{}},"note":"  two\nlines"}"#;
        let wanted: Value = serde_json::from_str(wanted).expect("JSON");
        assert_eq!(Value::from(jobs[0].keys.clone()), wanted);
        assert_eq!((jobs[0].line, jobs[0].places.last()), (2, Some(&("note".into(), 9))));
        assert_eq!(jobs[1].keys["shell"], "/bin/bash");
        let windows = text.replace('\n', "\r\n");
        assert_eq!(parse(windows.as_bytes()).expect("valid"), jobs);
    }

    #[test]
    fn a_file_is_read_however_it_was_saved() {
        let text = "# jobs\n[a]\n  # indented\ncommand <<END\ncd /tmp\necho a\nEND";
        let wanted = parse(text.as_bytes()).expect("valid");
        assert_eq!(wanted[0].keys["command"], "cd /tmp\necho a");
        for saved in [
            text.replace('\n', "\r\n"),
            text.replace('\n', "\r\n") + "\r",
            text.replace('\n', "\r\n") + "\n",
            text.replace('\n', "\r\n").replacen('\r', "", 2),
            text.replace('\n', "\r"),
            format!("\u{feff}{text}"),
        ] {
            assert_eq!(parse(saved.as_bytes()).as_ref(), Ok(&wanted), "{saved:?}");
        }
    }

    #[test]
    fn quotes_and_comments_that_would_be_part_of_a_value_are_refused() {
        for (entry, is_refused) in [
            ("env.A = \"b\"", true),
            ("env.A = 1 # for now", true),
            ("env.A = 1 #temporary", true),
            ("env.A = #ops #dev", false),
            (r#"executor_config.body = {"text":"a \" #ops"}"#, false),
            (r#"executor_config.body = {"text":"a"} #ops"#, true),
            ("notify.command = post --text='done #ops'", false),
            ("env.A = it's 1 # isn't it", true),
            ("env.A = 5\" # wide", true),
            ("ENV.A = \"b\"", true),
            ("Note = \"b\"", false),
            ("env.A = ~/b", true),
            ("env.A = $B/c\nenv.B = /b", true),
            ("env.A = $2y$10/c", false),
            ("env.A <<END\n~/b\nEND", false),
            ("env.A = ticket #12", false),
            ("command = '/opt/a b'", false),
            ("note = \"a\"", false),
            ("note = a # b", false),
            ("env.A = \"", false),
            ("env.A <<END\n\"b\" # c\nEND", false),
            ("env.A <<END\nb\n  END\n[b]\nnote <<END\nc\nEND", true),
        ] {
            let file = format!("[a]\n{entry}\n");
            assert_eq!(parse_one(&file).is_err(), is_refused, "{entry}");
            assert_eq!(parse(file.as_bytes()).is_err(), is_refused, "{entry}");
        }
    }

    #[test]
    fn a_job_keeps_its_time_zone_on_an_agent_in_another_one() {
        let [paris, utc] =
            ["Europe/Paris", "UTC"].map(|default_zone| Context { default_zone, ..context() });
        for (keys, has_zone) in [
            ("schedule = 0 3 * * *", true),
            ("schedule = 0 3 * * *\ntimezone = Local", true),
            ("schedule = 0 3 * * *\ntimezone = Asia/Tokyo", false),
            ("schedule = CRON_TZ=Asia/Tokyo 0 3 * * *", false),
            ("parent_job = b", false),
        ] {
            let store = |text: &str, context| {
                let draft = Draft::of(parse_one(text).expect("valid").keys);
                draft.finish(None, Mode::Replace, None, context).expect("valid").canonical
            };
            let stored = store(&format!("[a]\ncommand = x\n{keys}"), &paris);
            let mut shown = Vec::new();
            render(&stored, &RunTotals::default(), &mut shown);
            let file = write(&serde_json::from_slice(&shown).expect("JSON"), &utc);
            assert_eq!(file.contains("\nzone = Europe/Paris\n"), has_zone, "{file}");
            assert_eq!(store(&file, &utc), stored, "{file}");
        }
    }

    #[test]
    fn a_single_rule_for_notices_is_written_like_an_object() {
        let text = "[a]\nnotify.mail = b, c\nnotify.on = late, long\n";
        let jobs = parse(text.as_bytes()).expect("valid");
        assert_eq!(jobs[0].keys["notify"].to_string(), r#"{"mail":"b, c","on":"late, long"}"#);
        let rule = serde_json::json!({ "mail": "b, c", "on": ["late", "long"] });
        let job = serde_json::json!({ "name": "a", "notify": [rule] });
        assert_eq!(write(&job, &context()), text);
    }

    #[test]
    fn the_value_of_a_variable_without_its_sign_is_neither_stored_nor_quoted() {
        for line in ["env.PW: c2Vj=", "env.PW c2Vj==", "env.PW\tc2Vj", "env.PW: c2Vj<<x\nx"] {
            let errors = parse(format!("[a]\n{line}").as_bytes()).expect_err(line);
            assert!(errors[0].1.contains("env.PW") && !errors[0].1.contains("c2Vj"), "{errors:?}");
        }
        let job = serde_json::json!({ "name": "a", "env": { "A B": "c" } });
        assert_eq!(parse_one(&write(&job, &context())).unwrap().keys["env"], job["env"]);
    }

    #[test]
    fn a_line_that_runs_into_a_secret_is_refused() {
        for (value, is_refused) in [
            ("backup.shenv.PW = x", true),
            ("echo 'a = b'notify.webhook = x", true),
            ("/bin/falseenv.PW=x", true),
            ("helm --set=env.A=b", false),
            ("node -e process.env.A = 1", false),
            ("echo env.A = b", false),
            ("echo 'env.A = b' \"myenv.A = b\"", false),
        ] {
            let found = parse_one(&format!("[a]\ncommand = {value}"));
            assert_eq!(found.is_err(), is_refused, "{value}");
        }
    }

    #[test]
    fn each_mistake_is_named_with_its_line() {
        let text = "schedule = x\n[a]\nscedule = x\nretries = many\ntags = x\nowner.x = 1\nnote\n\
                    disabled = yes\nnote = 1\nnote = 2\n[b\npayload <<END\n";
        let complaints = parse(text.as_bytes()).expect_err("invalid");
        let wanted = [
            "1: a job begins with its name, as in [backup]",
            "3: \"scedule\" is not a key of a job; did you mean schedule?",
            "4: retries: must be an integer",
            "5: tags: write one part in each line, as in tags.key = value",
            "6: owner: has no parts",
            "7: note: no \"=\" follows the key; write key = value",
            "8: disabled: must be true or false",
            "10: note: is given again",
            "11: the line has no \"]\"",
            "12: payload: the line \"END\" is missing or indented",
        ];
        let shown = complaints.into_iter().map(|(line, what)| format!("{line}: {what}"));
        assert_eq!(shown.collect::<Vec<_>>(), wanted);
        assert_eq!(parse(b"[a]\nnote = \xff\n").expect_err("no UTF-8").len(), 1);
    }

    #[test]
    fn the_spelling_of_a_client_is_kept() {
        for (keys, wanted) in [
            (r#""command":"true","timeout":"60s""#, "command = true\ntimeout = 60s\n"),
            (
                r#""executor":"shell","executor_config":{"command":"true","timeout":"60s"}"#,
                "executor_config.command = true\nexecutor_config.timeout = 60s\n",
            ),
            (
                r#""executor_config":{"command":"true","mem_limit":"1GB"},"limits":{"nice":5}"#,
                "executor_config.command = true\nexecutor_config.mem_limit = 1GB\n\
                 limits.nice = 5\n",
            ),
        ] {
            let job = format!(r#"{{"name":"a","schedule":"@daily","timezone":"UTC",{keys}}}"#);
            let job = serde_json::from_str(&job).expect("JSON");
            let shown = shown_again(&job, &context()).expect("a valid job");
            assert_eq!(
                write(&shown.0, &context()).replacen("run_on = all\n", "", 1),
                format!("[a]\ntimezone = UTC\nschedule = @daily\n{wanted}")
            );
        }
    }

    /// The file of a job with masked secrets keeps those that are stored.
    #[test]
    fn every_job_survives_a_file() {
        for (seed, default_run_on, is_masked) in
            (0..500).map(|seed| (seed, [RunOn::All, RunOn::Any][seed as usize % 2], seed % 3 == 0))
        {
            let spec = Spec { executor_config: Texts::new(), ..random_spec(&mut Rng::new(seed)) };
            if spec.executor != Executor::Shell {
                continue;
            }
            let context = Context { default_run_on, ..context() };
            let mut shown = Vec::new();
            let visible = if is_masked { spec.masked() } else { spec.clone() };
            render(&visible.to_bytes(), &RunTotals::default(), &mut shown);
            let file = write(&serde_json::from_slice(&shown).expect("JSON"), &context);
            assert!(!file.contains("executor_config"), "seed {seed}:\n{file}");
            let job = parse_one(&file).unwrap_or_else(|why| panic!("{seed}: {why:?}\n{file}"));
            let again = Draft::of(job.keys).finish(Some(&spec), Mode::Replace, None, &context);
            let again = again.unwrap_or_else(|why| panic!("seed {seed}: {why}\n{file}"));
            assert!(again.traps.iter().all(|it| !it.detail.contains("or quote it")), "seed {seed}");
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            assert_eq!(text(&again.canonical), text(&spec.to_bytes()), "seed {seed}:\n{file}");
        }
    }

    #[test]
    fn every_text_can_be_a_value() {
        for text in [
            "END",
            "a\nEND",
            "END_\nEND\nEND_x",
            "a\r\nb\r",
            "\r\n",
            "[b]",
            "# no",
            "<<",
            "aenv.A = b",
            "",
            "'a'",
        ] {
            let mut file = "[a]\n".to_owned();
            entry(&mut file, "payload", &text.into());
            entry(&mut file, "owner", &"ann".into());
            let job = parse_one(&file).unwrap_or_else(|why| panic!("{why:?}\n{file}"));
            assert_eq!((&job.keys["payload"], &job.keys["owner"]), (&text.into(), &"ann".into()));
        }
    }

    #[test]
    fn a_single_job_is_alone_in_its_file() {
        for (text, wanted) in [
            ("", (1, NO_NAME)),
            ("# a\n", (1, NO_NAME)),
            ("[a]\n\n[b]\n", (3, "another job begins here; give only one")),
            ("[a]\nx = 1\n[b]\n", (2, "\"x\" is not a key of a job")),
            ("[a]\ntags.\u{1b}=\ntags.\u{1b}=", (3, "tags.********: is given again")),
        ] {
            assert_eq!(parse_one(text), Err((wanted.0, wanted.1.to_owned())), "{text}");
        }
        let mistakes = parse("x\n".repeat(ERRORS_MAX + 1).as_bytes()).expect_err("no keys");
        assert_eq!(mistakes.len(), ERRORS_MAX);
    }

    #[test]
    fn each_field_has_a_line() {
        let text =
            "[a]\ntags.a = b\ntags.b = c\nnotify.on = x\nnotify.mail = x\nschedule = @daily\n";
        let job = parse_one(text).expect("valid");
        for (field, line) in [
            ("tags", 2),
            ("tags.b", 3),
            ("notify[0]", 4),
            ("notify[0].mail", 5),
            ("schedule", 6),
            ("command", 1),
        ] {
            assert_eq!(job.line_of(field), line, "{field}");
        }
    }
}
