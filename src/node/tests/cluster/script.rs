//! A history as a list of actions, so that a find outlasts the generator that has found it.
//!
//! Each line of its text has the time in seconds, a verb, and the verb's keys as JSON:
//!
//! ```text
//! 0.0 job {"name":"dump","schedule":"*/20 * * * * *"}
//! 21.5 kill {"job":"dump","node":"n2"}
//! 30.5 unpause
//! ```
//!
//! A line that begins with `#` is a comment. The laws and the ledger each have their own verbs.
//! Both repair everything after the last line, which may be an `end` that only lets time pass.

use std::cell::Cell;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::Once;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The delays of messages and disks with which a script must show its case. With one alone, it
/// could depend on a coincidence that the next change of the product ends.
pub(super) const JITTERS: [u64; 3] = [0, 1, 2];

const END: &str = "end";
const END_STEP_MS: usize = 10_000;

#[derive(Clone, Default, PartialEq, Debug)]
pub(super) struct Script {
    pub(super) lines: Vec<Line>,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Line {
    pub(super) at_ms: i64,
    pub(super) verb: String,
    /// Null if the verb has none.
    pub(super) keys: Value,
}

impl Script {
    /// Reads `NAME.txt` in the directory `scripts` of the simulation `simulation`.
    pub(super) fn read(simulation: &str, name: &str) -> Self {
        let path = Self::directory(simulation).join(format!("{name}.txt"));
        let text = std::fs::read_to_string(&path);
        let text = text.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let mut lines = Vec::new();
        for line in text.lines() {
            if !line.is_empty() && !line.starts_with('#') {
                lines.push(Line::parse(line).unwrap_or_else(|| panic!("{name}: {line}")));
            }
        }
        Self { lines }
    }

    /// The names of all scripts of a simulation, in order.
    pub(super) fn names(simulation: &str) -> Vec<String> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(Self::directory(simulation)).expect("it has scripts") {
            let path = entry.expect("it can be read").path();
            names.push(path.file_stem().expect("a name").to_string_lossy().into_owned());
        }
        names.sort_unstable();
        names
    }

    fn directory(simulation: &str) -> std::path::PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/cluster/{simulation}/scripts"))
    }

    /// Adds an action after all that are not later.
    pub(super) fn add(&mut self, at_ms: i64, action: &impl Serialize) {
        let (verb, keys) = match serde_json::to_value(action).expect("an action is JSON") {
            Value::String(verb) => (verb, Value::Null),
            Value::Object(one) => one.into_iter().next().expect("an action has a verb"),
            other => panic!("{other} is no action"),
        };
        let position = self.lines.partition_point(|line| line.at_ms <= at_ms);
        self.lines.insert(position, Line { at_ms, verb, keys });
    }

    pub(super) fn actions<A: DeserializeOwned>(&self) -> Vec<(i64, A)> {
        let mut actions = Vec::new();
        for line in &self.lines {
            let action = line.action().unwrap_or_else(|error| panic!("{line}: {error}"));
            actions.push((line.at_ms, action));
        }
        actions
    }

    /// Removes each line and each key without which `shows` still holds. A panic in `shows` means
    /// that the script has become invalid.
    pub(super) fn shrunk<A>(mut self, shows: impl Fn(&Self) -> bool) -> Self
    where
        A: Serialize + DeserializeOwned,
    {
        let holds = |it: &Self| quietly(|| shows(it)).unwrap_or(false);
        loop {
            self.remove_lines(&holds);
            let before = self.clone();
            for at in (0..self.lines.len()).rev() {
                self.remove_keys::<A>(at, &holds);
            }
            if self == before {
                break;
            }
        }
        self.end_earlier(&holds);
        self
    }

    fn end_earlier(&mut self, holds: &impl Fn(&Self) -> bool) {
        let [.., before, end] = &self.lines[..] else { return };
        if end.verb != END {
            return;
        }
        let end_ms = end.at_ms;
        for at_ms in (before.at_ms..end_ms).step_by(END_STEP_MS) {
            let mut shorter = self.clone();
            shorter.lines.last_mut().expect("the end").at_ms = at_ms;
            if holds(&shorter) {
                *self = shorter;
                return;
            }
        }
    }

    /// Tries long runs of lines first, because most lines have nothing to do with a find.
    fn remove_lines(&mut self, holds: &impl Fn(&Self) -> bool) {
        let mut length = self.lines.len();
        while length > 1 {
            length = length.div_ceil(3);
            // Without its `end`, a script would keep any line that lets enough time pass.
            let mut end = self.lines.iter().take_while(|line| line.verb != END).count();
            while end > 0 {
                let start = end.saturating_sub(length);
                let mut fewer = self.clone();
                fewer.lines.drain(start..end);
                if holds(&fewer) {
                    *self = fewer;
                }
                end = start;
            }
        }
    }

    fn remove_keys<A>(&mut self, at: usize, holds: &impl Fn(&Self) -> bool)
    where
        A: Serialize + DeserializeOwned,
    {
        let meaning = |line: &Line| serde_json::to_value(line.action::<A>().ok()?).ok();
        for (object, key) in keys_of(&self.lines[at].keys, "") {
            let mut fewer = self.clone();
            let Some(Value::Object(keys)) = fewer.lines[at].keys.pointer_mut(&object) else {
                continue;
            };
            keys.remove(&key);
            let new = meaning(&fewer.lines[at]);
            if new == meaning(&self.lines[at]) || new.is_some() && holds(&fewer) {
                *self = fewer;
            }
        }
    }
}

/// Catches a panic of `attempt`, and does not print it. Other threads still print theirs.
fn quietly<T>(attempt: impl FnOnce() -> T) -> Option<T> {
    static HOOK: Once = Once::new();
    thread_local!(static IS_QUIET: Cell<bool> = const { Cell::new(false) });
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_QUIET.get() {
                print(info);
            }
        }));
    });
    IS_QUIET.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(attempt));
    IS_QUIET.set(false);
    result.ok()
}

/// Each key at any depth of `value`, after the JSON pointer of its object.
fn keys_of(value: &Value, pointer: &str) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (key, inner) in value.as_object().into_iter().flatten() {
        all.push((pointer.to_owned(), key.clone()));
        all.extend(keys_of(inner, &format!("{pointer}/{key}")));
    }
    all
}

impl Line {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ' ');
        let seconds: f64 = parts.next()?.parse().ok()?;
        let verb = parts.next()?.to_owned();
        let keys = serde_json::from_str(parts.next().unwrap_or("null")).ok()?;
        Some(Self { at_ms: (seconds * 1_000.0).round() as i64, verb, keys })
    }

    fn action<A: DeserializeOwned>(&self) -> serde_json::Result<A> {
        serde_json::from_value(json!({ &self.verb: self.keys }))
    }
}

impl fmt::Display for Line {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?} {}", self.at_ms as f64 / 1_000.0, self.verb)?;
        if !self.keys.is_null() {
            write!(out, " {}", self.keys)?;
        }
        Ok(())
    }
}

impl fmt::Display for Script {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(out, "{line}")?;
        }
        Ok(())
    }
}

#[test]
fn shrinking_leaves_only_the_lines_and_keys_that_show_the_case() {
    let mut script = Script::default();
    for second in 0..40 {
        let keys = json!({ "job": second % 7, "keys": { "keep": second, "lock": "db" } });
        script.add(second * 1_000 + 500, &json!({ "edit": keys }));
    }
    script.add(90_000, &END);
    let shows = |script: &Script| {
        assert!(script.lines.last().unwrap().at_ms > 45_000, "the run has not ended");
        assert!(script.lines.iter().any(|line| line.at_ms == 3_500), "the job is unknown");
        script.lines.iter().any(|line| line.keys["keys"]["keep"] == 31)
    };
    let text = script.shrunk::<Value>(shows).to_string();
    assert_eq!(text, "3.5 edit {}\n31.5 edit {\"keys\":{\"keep\":31}}\n51.5 end\n");
    let parsed = Vec::from_iter(text.lines().map(|line| Line::parse(line).unwrap()));
    assert_eq!(Script { lines: parsed }.to_string(), text);
}
