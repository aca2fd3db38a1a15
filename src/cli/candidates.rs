//! The values that complete a command line, for the scripts of `bellwether completion`.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde::de::DeserializeOwned;

use bellwether_api::AUDIT_ACTIONS;
use bellwether_api_types::types::{
    DeletedJob, Execution, ExecutionState, Job, JobVersion, JsonStr, Member, MetadataSummary,
    Suspension, SuspensionKind,
};
use bellwether_job::fields::value::Word;

use super::client::failure::Failure;
use super::client::{ApiClient, NAMES_MAX, in_path, job_path};
use super::command::{CommandLine, Kind, Values};
use super::lexer::{self, Token};
use super::parser::{self, Named};
use crate::commands::jobs::list::state_words;
use bellwether_config::World;

/// Whoever presses the tab key does not wait for an agent that is slow or away.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How many of the newest runs are offered for an empty word, and searched for any other.
const RUNS_OFFERED: usize = 10;
const RUNS_SEARCHED: usize = 200;

/// The word at the cursor.
struct PartialWord {
    kind: Kind,
    prefix: String,
    first_arg: String,
}

/// The output of `completion --word` and `--job-names`: one value in each line.
pub(super) fn lines(line: CommandLine, world: &World) -> String {
    let mut words: Vec<String> = line.options.iter().map(|(_, word)| word.clone()).collect();
    if line.has("job-names") {
        words.insert(0, "run".into());
    }
    let Some(partial) = last_word(&words) else { return String::new() };
    let (Kind::NameOf(kinds) | Kind::TextOf(kinds)) = partial.kind else { return String::new() };
    let (sender, receiver) = mpsc::channel();
    let world = World { variables: world.variables.clone(), ..World::real() };
    thread::spawn(move || {
        let client = ApiClient::new(&line, &world);
        let mut found = BTreeSet::new();
        for kind in kinds {
            found.extend(values(&client, *kind, &partial).unwrap_or_default());
        }
        found.retain(|value| value.starts_with(&partial.prefix) && is_plain(value));
        let _ = sender.send(found);
    });
    receiver.recv_timeout(TIMEOUT).unwrap_or_default().into_iter().map(|it| it + "\n").collect()
}

/// Whether a shell takes `value` as it is. Bash expands candidates, and a set may have any name.
fn is_plain(value: &str) -> bool {
    value.chars().all(|c| !c.is_ascii() || c.is_alphanumeric() || "-_.,/@+".contains(c))
}

fn last_word(words: &[String]) -> Option<PartialWord> {
    let (first, rest) = words.split_first()?;
    let (last, rest) = rest.split_last()?;
    let Ok(Named::Command(row, mut words)) = parser::find(first, rest) else { return None };
    words.push(last.clone());
    let mut tokens = lexer::split(&words, row.command.options());
    let last = tokens.pop()?;
    let mut args = Vec::new();
    for token in tokens {
        if let Token::Arg(_, word) = token {
            args.push(word);
        }
    }
    let (kind, prefix) = match last {
        Token::Option(option, value) => (option.kind, value),
        Token::Arg(_, word) => {
            let repeated = row.command.args.last().filter(|arg| arg.repeats);
            (row.command.args.get(args.len()).or(repeated)?.kind, word.to_owned())
        }
        Token::Unknown(_) | Token::Malformed(_) => return None,
    };
    Some(PartialWord { kind, prefix, first_arg: args.first().copied().unwrap_or_default().into() })
}

/// The values of a `kind`; at least those that begin as `partial` does.
fn values(
    client: &ApiClient<'_>,
    kind: Values,
    partial: &PartialWord,
) -> Result<Vec<String>, Failure> {
    let prefix = &partial.prefix;
    let search = format!("q={}&_end={NAMES_MAX}", in_path(prefix));
    let jobs = |filter: &str| {
        names(client, &format!("/v1/jobs?{search}&fields=name&{filter}"), |job: Job| job.name)
    };
    let count = if prefix.is_empty() { RUNS_OFFERED } else { RUNS_SEARCHED };
    let runs = |path: &str| {
        names(client, &format!("{path}?fields=id&_end={count}"), |run: Execution<'static>| run.id)
    };
    Ok(match kind {
        Values::Jobs => client.names(prefix)?,
        Values::DisabledJobs => jobs("disabled=true")?,
        Values::SilencedJobs => {
            // This list is short, but it has the planned silences.
            let mut first: Vec<Suspension<'_>> = client.get("/v1/suspensions")?;
            first.retain(|it| !it.kind.is(SuspensionKind::Disabled));
            let present = jobs("state=silenced")?;
            first.iter().map(|it| it.job.to_string()).chain(present).collect()
        }
        Values::DeletedJobs => {
            names(client, &format!("/v1/deleted-jobs?{search}"), |job: DeletedJob| job.name)?
        }
        Values::Runs | Values::OpenRuns if prefix.starts_with(char::is_alphabetic) => Vec::new(),
        Values::Runs => runs("/v1/executions")?,
        Values::OpenRuns => runs("/v1/busy")?,
        Values::Versions => {
            let all: Vec<JobVersion> = client.get(&(job_path(&partial.first_arg) + "/versions"))?;
            all.iter().filter(|it| !it.deleted).map(|it| it.version.to_string()).collect()
        }
        Values::Nodes => names(client, "/v1/members", |node: Member<'static>| node.name)?,
        Values::Sets => {
            let metadata: MetadataSummary = client.get("/v1/metadata")?;
            let sets = metadata.keys.iter().filter(|it| it.key == "set").flat_map(|it| &it.values);
            sets.map(|set| set.value.to_string()).collect()
        }
        Values::JobStates => state_words().into_iter().map(Into::into).collect(),
        Values::RunStates => {
            let earlier = prefix.trim_end_matches(|c| c != ',');
            let words = ExecutionState::WORDS.iter().map(|(_, word)| *word).chain(["open"]);
            words.map(|word| format!("{earlier}{word}")).collect()
        }
        Values::AuditActions => AUDIT_ACTIONS.into_iter().map(Into::into).collect(),
    })
}

fn names<T: DeserializeOwned>(
    client: &ApiClient<'_>,
    target: &str,
    name: fn(T) -> JsonStr<'static>,
) -> Result<Vec<String>, Failure> {
    Ok(client.get::<Vec<T>>(target)?.into_iter().map(|item| name(item).to_string()).collect())
}
