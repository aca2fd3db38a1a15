//! `bellwether job edit`: a job as text in the editor of the user.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::super::client::REFUSED;
use super::super::{USAGE, World};
use super::apply::in_file;
use super::asker::{in_path, value_of};
use super::report::Report;
use super::{Asked, Refusal};
use crate::agent::FileZones;
use crate::job::{Context, FIELDS, RunOn, file};

/// The variables that name an editor, and the editor of a user without them.
const VARIABLES: [&str; 2] = ["VISUAL", "EDITOR"];
const EDITOR: &str = "vi";
/// Lets a shell split the words of the variable, such as `code --wait`. `$1` is the file.
const SCRIPT: &str = "\"$1\"";

/// Opens the job `name` in an editor, and stores what the user has made of it.
pub(super) fn edit(asked: &Asked<'_>, name: &str) -> Result<(), Refusal> {
    let path = format!("/v1/jobs/{}", in_path(name));
    let job = asked.asker.get(&path).map_err(|refusal| asked.asker.or_unknown(name, refusal))?;
    let before = as_file(asked, &job);
    let refuse = |error| Refusal::new(REFUSED, format!("there is no file for the editor: {error}"));
    let file = tempfile::Builder::new().prefix(&format!("{name}-")).suffix(".conf").tempfile();
    let mut file = file.map_err(refuse)?;
    file.write_all(before.as_bytes()).map_err(refuse)?;
    run_editor(asked.asker.world, file.path())?;
    let after = std::fs::read(file.path()).map_err(refuse)?;
    if after == before.as_bytes() {
        return asked.print(format!("{name} was not changed\n").as_bytes());
    }
    let stored = keys(&after, name).and_then(|keys| {
        let version = job["version"].as_u64().unwrap_or(0);
        asked.asker.replace(&path, version, keys.to_string().into_bytes()).and_then(value_of)
    });
    let stored = stored.map_err(|refusal| kept(file, name, refusal))?;
    let result = if stored["version"] == job["version"] { "unchanged" } else { "replaced" };
    let shown = json!({
        "name": name, "result": result, "next": stored["next"], "warnings": stored["warnings"],
        "changes": changes(&job, &stored),
    });
    Report::new(asked).add(&shown, None)
}

/// The job as a part of a file of jobs.
pub(super) fn as_file(asked: &Asked<'_>, job: &Value) -> String {
    let zones = FileZones::system();
    let context = Context {
        zones: &zones,
        default_zone: "UTC",
        default_run_on: RunOn::All,
        now: asked.now.second(),
        nodes: 0,
    };
    file::write(job, &context)
}

/// Runs the editor of the user, and waits for its end.
fn run_editor(world: &World, file: &Path) -> Result<(), Refusal> {
    let given = VARIABLES.iter().find_map(|name| world.variable(name).filter(|v| !v.is_empty()));
    let editor = given.unwrap_or_else(|| EDITOR.to_owned());
    let script: OsString = format!("{editor} {SCRIPT}").into();
    let ended = Command::new("/bin/sh").arg("-c").arg(script).arg("editor").arg(file).status();
    match ended {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => {
            let sentence =
                format!("the editor \"{editor}\" failed ({status}); nothing was changed");
            Err(Refusal::new(REFUSED, sentence))
        }
        Err(error) => Err(Refusal::new(REFUSED, format!("cannot run /bin/sh: {error}"))),
    }
}

/// The job in the text, which must still be the only one and have its name.
fn keys(bytes: &[u8], name: &str) -> Result<Value, Refusal> {
    let wrong = |sentence: String| Refusal::new(USAGE, sentence);
    let mut jobs = file::parse(bytes).map_err(|all| wrong(in_file(name, all).join("\n")))?;
    match (jobs.pop(), jobs.is_empty()) {
        (Some(mut job), true) if job.keys.get("name").is_some_and(|own| own == name) => {
            // The agent may have another default for new jobs than the text, which leaves this out.
            job.keys.entry("run_on").or_insert_with(|| "all".into());
            Ok(job.keys.into())
        }
        (Some(_), true) => Err(wrong(format!(
            "a job keeps its name: write [{name}], or store the text as a new job"
        ))),
        _ => Err(wrong(format!("the text must have one job, [{name}]"))),
    }
}

/// Keeps the text of the user after an error, and says where.
fn kept(file: NamedTempFile, name: &str, refusal: Refusal) -> Refusal {
    let why = if refusal.sentence.contains("which If-Match does not name") {
        format!("somebody has changed {name} in the meantime; see: bellwether job show {name}")
    } else {
        refusal.sentence
    };
    let sentence = match file.keep() {
        Ok((_, path)) => {
            let path = crate::text::escape_control(&path.to_string_lossy());
            format!("{why}\nYour text is kept. When it is right: bellwether job apply -f {path}")
        }
        Err(error) => format!("{why}\nYour text is lost: {error}"),
    };
    Refusal::new(refusal.code, sentence)
}

/// The keys of a definition that differ, with their values. `executor_config` repeats others.
fn changes(old: &Value, new: &Value) -> Vec<Value> {
    let keys = FIELDS.iter().map(|field| field.key).filter(|key| *key != "executor_config");
    let mut all: Vec<Value> = keys
        .filter(|key| old[*key] != new[*key])
        .map(|key| json!({ "key": key, "old": old[key], "new": new[key] }))
        .collect();
    let key = "executor_config";
    if all.is_empty() && old[key] != new[key] {
        all.push(json!({ "key": key, "old": old[key], "new": new[key] }));
    }
    all
}
