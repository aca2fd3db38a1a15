//! The verbs that change jobs, nodes and the cluster.

use std::process::ExitCode;

use serde_json::{Value, json};

use super::super::client::REFUSED;
use super::apply::apply;
use super::asker::{in_path, text, value_of};
use super::edit::{as_file, edit};
use super::lists::{Format, job_row};
use super::rows::{copy, each};
use super::{Asked, Refusal};

/// Creates a job whose command a shell runs.
pub(super) fn add(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let (name, schedule) = (asked.word(0), asked.word(1));
    let mut job = json!({
        "name": name,
        "schedule": schedule,
        "command": command(&asked.line.words[2..]),
        "shell": true,
    });
    for (option, key) in [("timezone", "timezone"), ("user", "run_as_user"), ("note", "note")] {
        if let Some(value) = asked.option(option) {
            job[key] = value.into();
        }
    }
    let known = asked.asker.ask("HEAD", &format!("/v1/jobs/{}", in_path(name)), None);
    if known.is_ok() {
        let sentence = format!("there is a job {name} already; see: bellwether job show {name}");
        return Err(Refusal::new(REFUSED, sentence));
    }
    let answer = asked.asker.ask("POST", "/v1/jobs", Some(job.to_string().into_bytes()))?;
    say(asked, &value_of(answer)?, "was added")?;
    Ok(ExitCode::SUCCESS)
}

/// The words after `--` as one shell command. A single word is the command as it stands.
fn command(words: &[String]) -> String {
    let quote = |word: &String| {
        let is_plain = |c: char| c.is_alphanumeric() || "-_./=:,@%+".contains(c);
        if !word.is_empty() && word.chars().all(is_plain) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', "'\\''"))
        }
    };
    match words {
        [script] => script.clone(),
        words => words.iter().map(quote).collect::<Vec<_>>().join(" "),
    }
}

/// Says what is different now, with the warnings of the agent and the next run.
fn say(asked: &Asked<'_>, job: &Value, what: &str) -> Result<(), Refusal> {
    for warning in job["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        log::warn!("{}", crate::text::escape_control(warning));
    }
    let next = match asked.time(job, "next") {
        next if next.is_empty() => "it has no next run".to_owned(),
        next => format!("next run: {next}"),
    };
    asked.print(format!("{} {what}; {next}\n", text(job, "name")).as_bytes())
}

/// Prints jobs as a file of jobs: those that are named, or all.
fn export(asked: &Asked<'_>, names: &[String]) -> Result<ExitCode, Refusal> {
    let print = |job: &Value| asked.print((as_file(asked, job) + "\n").as_bytes());
    for name in names {
        print(&asked.asker.get(&asked.asker.job(name)?)?)?;
    }
    if names.is_empty() {
        each(asked.asker.ask("GET", "/v1/jobs", None)?, &mut |job| print(job))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Shows, exports, applies, enables, disables or deletes jobs.
pub(super) fn job(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let what = asked.word(0);
    if what == "apply" {
        return apply(asked);
    }
    let mut names = asked.line.words[1..].to_vec();
    if let Some(set) = asked.option("set") {
        names.extend(asked.asker.names_in_set(set)?);
    }
    if what == "export" {
        return export(asked, &names);
    }
    if names.is_empty() {
        let sentence = format!("name a job: bellwether job {what} JOB");
        return Err(Refusal::new(super::super::USAGE, sentence));
    }
    let mut is_done = true;
    for name in &names {
        let path = format!("/v1/jobs/{}", in_path(name));
        match what {
            "show" => show(asked, name)?,
            "edit" => edit(asked, name)?,
            "enable" | "disable" => {
                let note = asked.option("note").map(|note| json!({ "note": note }).to_string());
                let answer = change(asked, "POST", &format!("{path}/{what}"), name, note)?;
                say(asked, &value_of(answer)?, &format!("is {what}d"))?;
            }
            "notify-test" => is_done &= test_notices(asked, name, &path)?,
            "delete" => {
                let kill = if asked.has("kill") { "?kill" } else { "" };
                change(asked, "DELETE", &format!("{path}{kill}"), name, None)?;
                asked.print(format!("{name} was deleted\n").as_bytes())?;
            }
            _ => {}
        }
    }
    Ok(if is_done { ExitCode::SUCCESS } else { ExitCode::from(REFUSED) })
}

/// Sends a test to everybody who gets notices about a job. Returns whether all were delivered.
fn test_notices(asked: &Asked<'_>, name: &str, path: &str) -> Result<bool, Refusal> {
    let results = value_of(change(asked, "POST", &format!("{path}/notify-test"), name, None)?)?;
    let results = results.as_array().map_or(&[][..], Vec::as_slice);
    if results.is_empty() {
        let line =
            format!("nobody is told about {name}; set notify.mail: bellwether job edit {name}\n");
        asked.print(line.as_bytes())?;
    }
    for result in results {
        let end = match text(result, "reason") {
            reason if reason.is_empty() => "delivered".to_owned(),
            reason => format!("not delivered: {reason}"),
        };
        asked.print(format!("{}: {end}\n", text(result, "to")).as_bytes())?;
    }
    Ok(!results.is_empty() && results.iter().all(|result| result["delivered"] == true))
}

/// Shows a job as a file would have it, and its state in comments.
fn show(asked: &Asked<'_>, name: &str) -> Result<(), Refusal> {
    let path = asked.asker.job(name)?;
    if Format::of(asked)? == Format::Json {
        return copy(asked, asked.asker.ask("GET", &path, None)?);
    }
    let job = asked.asker.get(&path)?;
    let [.., next, last, result] = job_row(asked, &job);
    let mut lines = as_file(asked, &job) + &format!("# next run: {next}\n");
    if !last.is_empty() {
        lines += &format!("# last run: {last}, {result}\n");
    }
    asked.print(lines.as_bytes())
}

/// Changes the job `name`, which must be its whole name.
fn change(
    asked: &Asked<'_>,
    method: &str,
    path: &str,
    name: &str,
    body: Option<String>,
) -> Result<super::super::client::ClientAnswer, Refusal> {
    let answer = asked.asker.ask(method, path, body.map(String::into_bytes));
    answer.map_err(|refusal| asked.asker.or_unknown(name, refusal))
}

/// Pauses the cluster.
pub(super) fn pause(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let note = json!({ "note": asked.line.words.join(" ") }).to_string();
    asked.asker.ask("POST", "/v1/pause", Some(note.into_bytes()))?;
    asked.print(b"No job is started by its schedule now. To go on: bellwether unpause\n")?;
    Ok(ExitCode::SUCCESS)
}

/// Ends the pause of the cluster.
pub(super) fn unpause(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    asked.asker.ask("POST", "/v1/unpause", None)?;
    asked.print(b"Jobs are started by their schedules again.\n")?;
    Ok(ExitCode::SUCCESS)
}

/// Drains or removes a node.
pub(super) fn node(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let (what, name) = (asked.word(0), asked.word(1));
    let path = format!("/v1/members/{}", in_path(name));
    let done = match what {
        "drain" | "undrain" => {
            asked.asker.ask("POST", &format!("{path}/{what}"), None)?;
            if what == "drain" { "gets no new runs" } else { "gets new runs again" }
        }
        _ => {
            asked.asker.ask("DELETE", &path, None)?;
            "was removed"
        }
    };
    asked.print(format!("{name} {done}\n").as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::command;

    #[test]
    fn the_words_after_two_dashes_are_one_command() {
        for (words, wanted) in [
            (&["pg_dump shop | gzip > /srv/shop.gz"][..], "pg_dump shop | gzip > /srv/shop.gz"),
            (&["tar", "-czf", "/srv/a b.tgz", "/home"], "tar -czf '/srv/a b.tgz' /home"),
            (&["echo", "it's", ""], "echo 'it'\\''s' ''"),
        ] {
            let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
            assert_eq!(command(&words), wanted);
        }
    }
}
