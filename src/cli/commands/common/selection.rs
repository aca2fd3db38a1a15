//! Which jobs a command is about.

use std::collections::BTreeSet;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::{CallbackSet, DeletedJob, Job};
use bellwether_base::text::{escape_control, quoted};
use bellwether_job::shell_words::shell_word;

use crate::client::failure::Failure;
use crate::client::{in_path, with_parameter};
use crate::context::CliContext;
use crate::format::table::each;

/// The options that select jobs as a [`Selector`] does, each with its parameter of the API.
const FILTERS: [(&str, &str); 4] = [
    ("kind", "kind"),
    ("receiver", "receiver"),
    ("stage", "stage"),
    ("http-status", "http_status"),
];

/// An existing job.
pub(crate) struct Selected {
    pub(crate) name: String,
    pub(crate) version: u64,
    /// The jobs that run after it.
    pub(crate) children: Vec<String>,
}

/// What is kept of a user.
pub(crate) struct JobsOfUser {
    pub(crate) existing: Vec<Selected>,
    pub(crate) deleted: Vec<String>,
    /// Limits a request to this user. The jobs of others may have had the same names.
    pub(crate) query: String,
}

impl Selected {
    fn of(job: Job) -> Self {
        let children = job.totals.dependent_jobs.iter().map(ToString::to_string).collect();
        Self { name: job.name.to_string(), version: job.totals.version, children }
    }
}

/// A word `KEY=VALUE`, which selects jobs by their metadata, or `tags.KEY=VALUE`.
pub(crate) struct Selector<'a> {
    /// `metadata` or `tags`.
    object: &'static str,
    key: &'a str,
    value: &'a str,
}

impl<'a> Selector<'a> {
    /// `None` for other words. No name of a job has `=`.
    pub(crate) fn of(word: &'a str) -> Option<Self> {
        let (key, value) = word.split_once('=')?;
        Some(match key.strip_prefix("tags.") {
            Some(key) => Self { object: "tags", key, value },
            None => Self { object: "metadata", key, value },
        })
    }

    pub(crate) fn parameter(&self) -> String {
        format!("{}[{}]={}", self.object, in_path(self.key), in_path(self.value))
    }
}

/// The jobs to change, each once: those with the given names, those that [`selected`] returns, or
/// `--all`.
///
/// # Errors
/// When a job does not exist, or when the command line has both names and such an option, or
/// neither.
pub(crate) fn to_change(cx: &CliContext<'_>) -> Result<Vec<Selected>, Failure> {
    if cx.line.has("all") {
        if !cx.line.args.is_empty() {
            return Err(Failure::usage("JOB cannot be used with --all"));
        }
        return listed(cx);
    }
    if let Some(jobs) = selected(cx)? {
        return Ok(jobs);
    }
    if cx.line.args.is_empty() {
        return Err(missing(cx));
    }
    // A name alone must not delete, disable or start the jobs of all hosts.
    let takes_groups = ["ack", "silence", "unsilence"].contains(&cx.line.command.name);
    let words = if takes_groups { with_groups(cx)? } else { cx.line.args.clone() };
    let mut seen = BTreeSet::new();
    let names = words.iter().filter(|name| seen.insert(*name));
    names.map(|name| cx.client.job(name).map(Selected::of)).collect()
}

/// The jobs that match `--set`, `--user`, the [`FILTERS`] and each [`Selector`]; `None` without any
/// of these. Beside a selector, a name is that of a group.
pub(crate) fn selected(cx: &CliContext<'_>) -> Result<Option<Vec<Selected>>, Failure> {
    let names: Vec<&String> = cx.line.args.iter().filter(|it| Selector::of(it).is_none()).collect();
    if names.is_empty() || selectors(cx).next().is_some() {
        if !is_selecting(cx) {
            return Ok(None);
        }
    } else if cx.line.has("set") {
        return Err(Failure::usage(
            "JOB cannot be used with --set, which selects all jobs of the set",
        ));
    } else if cx.line.has("user") {
        return Err(Failure::usage("JOB cannot be used with --user"));
    } else if let Some((option, ..)) = filters(cx).next() {
        return Err(Failure::usage(format!("JOB cannot be used with --{option}")));
    } else {
        return Ok(None);
    }
    let mut jobs = listed(cx)?;
    let mut of_groups = BTreeSet::new();
    for name in &names {
        let group: BTreeSet<String> =
            cx.client.group(name)?.into_iter().map(|it| it.name).collect();
        if !jobs.iter().any(|job| group.contains(&job.name)) {
            let name = quoted(name);
            return Err(Failure::refused(format!("no selected job is of a group named {name}")));
        }
        of_groups.extend(group);
    }
    jobs.retain(|job| names.is_empty() || of_groups.contains(&job.name));
    Ok(Some(jobs))
}

/// The jobs of the group `name`, unless a job or the group of another file has that name too.
pub(crate) fn only_group(cx: &CliContext<'_>, name: &str) -> Result<Option<Vec<String>>, Failure> {
    if cx.client.has_job(name)? {
        return Ok(None);
    }
    let jobs = cx.client.group(name)?;
    let sources = jobs.iter().filter_map(|job| job.keys.source());
    let files = BTreeSet::from_iter(sources.map(|source| source.file_name().to_owned()));
    if files.len() != 1 {
        return Ok(None);
    }
    Ok(Some(jobs.into_iter().map(|job| job.name).collect()))
}

/// The arguments, each once, with the jobs of an [`only_group`] in the place of its name.
pub(crate) fn with_groups(cx: &CliContext<'_>) -> Result<Vec<String>, Failure> {
    let mut words = Vec::new();
    for word in &cx.line.args {
        words.extend(only_group(cx, word)?.unwrap_or_else(|| vec![word.clone()]));
    }
    let mut seen = BTreeSet::new();
    words.retain(|word| seen.insert(word.clone()));
    Ok(words)
}

fn selectors<'c>(cx: &'c CliContext<'_>) -> impl Iterator<Item = Selector<'c>> {
    cx.line.args.iter().filter_map(|word| Selector::of(word))
}

/// The option, the parameter and the value of each of the [`FILTERS`] that is given.
fn filters<'c>(
    cx: &'c CliContext<'_>,
) -> impl Iterator<Item = (&'static str, &'static str, &'c str)> {
    FILTERS.into_iter().filter_map(|(option, key)| Some((option, key, cx.line.option(option)?)))
}

/// Whether one of the [`FILTERS`] is given.
pub(crate) fn has_filter(cx: &CliContext<'_>) -> bool {
    filters(cx).next().is_some()
}

/// Refuses a selection that a server would ignore, and so select all jobs.
pub(crate) fn check_filters(cx: &CliContext<'_>) -> Result<(), Failure> {
    for (option, _, value) in filters(cx) {
        if value.trim().is_empty() {
            return Err(Failure::usage(format!("--{option} needs a value")));
        }
    }
    user(cx)?;
    Ok(())
}

/// `target` with a parameter for each [`Selector`] and each of the [`FILTERS`].
pub(crate) fn narrowed(cx: &CliContext<'_>, target: &str) -> String {
    let mut parameters = Vec::from_iter(selectors(cx).map(|selector| selector.parameter()));
    parameters.extend(filters(cx).map(|(_, key, value)| format!("{key}={}", in_path(value))));
    let mut target = target.to_owned();
    for parameter in parameters {
        target = with_parameter(&target, &parameter);
    }
    target
}

/// The options that select the callbacks of a row, each after a space.
pub(crate) fn options_for(set: &CallbackSet) -> String {
    let mut words = String::new();
    if set.receiver.is_empty() {
        words += " --kind callback";
    }
    let values =
        [("receiver", &set.receiver), ("stage", &set.stage), ("http-status", &set.http_status)];
    for (option, value) in values.into_iter().filter(|(_, value)| !value.is_empty()) {
        words += &option_words(option, value.raw());
    }
    words
}

fn option_words(option: &str, value: &str) -> String {
    format!(" --{option} {}", escape_control(&shell_word(value)))
}

/// Whether `failure` only says that a selected job is gone, as a callback is after its success.
pub(crate) fn is_gone(cx: &CliContext<'_>, failure: &Failure) -> bool {
    failure.is(ErrorCode::NotFound) && is_selecting(cx)
}

/// The selectors and the filters for a suggested command, each after a space.
pub(crate) fn selector_words(cx: &CliContext<'_>) -> String {
    let options = filters(cx).map(|(option, _, value)| option_words(option, value));
    label_words(cx) + &options.collect::<String>()
}

/// The same without the filters.
pub(crate) fn label_words(cx: &CliContext<'_>) -> String {
    let words = cx.line.args.iter().filter(|word| Selector::of(word).is_some());
    words.map(|word| format!(" {}", escape_control(&shell_word(word)))).collect()
}

/// How many jobs the selectors match; `None` if there is no selector. It precedes the requests that
/// are [`narrowed`].
///
/// # Errors
/// When no job matches, because an empty view would look like good news.
pub(crate) fn check_selectors(cx: &CliContext<'_>) -> Result<Option<u64>, Failure> {
    check_filters(cx)?;
    if selectors(cx).next().is_none() && !has_filter(cx) {
        return Ok(None);
    }
    let count = cx.client.open(&narrowed(cx, "/v1/jobs?fields=name&_end=1"))?.total;
    if count == Some(0) {
        return Err(Failure::refused(format!("no job {}", conditions(cx).join(" and "))));
    }
    Ok(count)
}

/// A clause for each selector.
fn conditions(cx: &CliContext<'_>) -> Vec<String> {
    let words = cx.line.args.iter().filter(|word| Selector::of(word).is_some());
    let mut clauses = Vec::from_iter(words.map(|word| format!("has {}", quoted(word))));
    for (_, key, value) in filters(cx) {
        clauses.push(format!("has the {} {}", key.replace("http_", "HTTP "), quoted(value)));
    }
    clauses
}

pub(crate) fn is_selecting(cx: &CliContext<'_>) -> bool {
    cx.line.has("set") || cx.line.has("user") || selectors(cx).next().is_some() || has_filter(cx)
}

/// If `--user` alone selects the jobs: those of that user, which may be none, and the names of its
/// deleted jobs.
pub(crate) fn all_of_user(cx: &CliContext<'_>) -> Result<Option<JobsOfUser>, Failure> {
    let is_only_selector = cx.line.args.is_empty() && !cx.line.has("set") && !has_filter(cx);
    let Some(user) = user(cx)? else { return Ok(None) };
    if !is_only_selector {
        return Ok(None);
    }
    check_filters(cx)?;
    let query = format!("?user={}", in_path(user));
    let deleted: Vec<DeletedJob> = cx.client.get(&format!("/v1/deleted-jobs{query}"))?;
    let deleted: Vec<String> = deleted.iter().map(|job| job.name.to_string()).collect();
    let existing = if deleted.is_empty() { listed(cx)? } else { matching(cx)? };
    Ok(Some(JobsOfUser { existing, deleted, query }))
}

/// Whether the command is for many jobs, even if it finds only one.
pub(crate) fn is_for_many(cx: &CliContext<'_>) -> bool {
    cx.line.args.len() > 1 || cx.line.has("all") || is_selecting(cx)
}

/// The whole names of the jobs to show: those that the arguments name, and those of `--set` and
/// `--user`.
pub(crate) fn to_read(cx: &CliContext<'_>) -> Result<Vec<String>, Failure> {
    if selectors(cx).next().is_some() {
        return Ok(names(&selected(cx)?.unwrap_or_default()));
    }
    let mut names = Vec::new();
    for word in &cx.line.args {
        names.extend(cx.client.jobs_named(word)?);
    }
    if is_selecting(cx) {
        names.extend(listed(cx)?.into_iter().map(|job| job.name));
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    Ok(names)
}

/// The error of a command line that selects no job.
pub(crate) fn missing(cx: &CliContext<'_>) -> Failure {
    Failure::usage(format!("{} needs JOB... or --set NAME or --user USER", cx.line.command.name))
}

pub(crate) fn names(jobs: &[Selected]) -> Vec<String> {
    jobs.iter().map(|job| job.name.clone()).collect()
}

fn user<'c>(cx: &'c CliContext<'_>) -> Result<Option<&'c str>, Failure> {
    match cx.line.option("user") {
        Some("") => Err(Failure::usage("--user needs the name of a user")),
        user => Ok(user),
    }
}

/// The jobs that match `--set`, `--user` and the selectors.
///
/// # Errors
/// When one of these is given, and there is no such job.
fn listed(cx: &CliContext<'_>) -> Result<Vec<Selected>, Failure> {
    let jobs = matching(cx)?;
    let set = cx.line.option("set").map(|set| format!("belongs to the set {}", quoted(set)));
    let user = user(cx)?.map(|user| format!("runs as {}", quoted(user)));
    let wanted: Vec<String> = set.into_iter().chain(user).chain(conditions(cx)).collect();
    if jobs.is_empty() && !wanted.is_empty() {
        return Err(Failure::refused(format!("no job {}", wanted.join(" and "))));
    }
    Ok(jobs)
}

fn matching(cx: &CliContext<'_>) -> Result<Vec<Selected>, Failure> {
    check_filters(cx)?;
    let user = user(cx)?;
    let mut target = narrowed(cx, "/v1/jobs?fields=name,version,dependent_jobs");
    if let Some(set) = cx.line.option("set") {
        target += &format!("&metadata[set]={}", in_path(set));
    }
    if let Some(user) = user {
        target += &format!("&user={}", in_path(user));
    }
    let mut jobs = Vec::new();
    each(cx.client.open(&target)?, &mut |job: Job| {
        jobs.push(Selected::of(job));
        Ok(())
    })?;
    Ok(jobs)
}
