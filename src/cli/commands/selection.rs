//! Which jobs a command is about. A command on several jobs checks all of them before it changes
//! the first.

use std::collections::BTreeSet;

use bellwether_api::ErrorCode;
use bellwether_api::types::{DeletedJob, Job};
use bellwether_base::text::quoted;
use bellwether_core::job::Feature;

use crate::cli::client::failure::Failure;
use crate::cli::client::{Request, in_path};
use crate::cli::context::Context;
use crate::cli::format::table::each;

/// An existing job.
pub(super) struct Selected {
    pub(in crate::cli) name: String,
    /// The jobs that run after it.
    pub(super) children: Vec<String>,
}

/// What is kept of a user.
pub(super) struct JobsOfUser {
    pub(super) existing: Vec<Selected>,
    pub(super) deleted: Vec<String>,
    /// Limits a request to this user. The jobs of others may have had the same names.
    pub(super) query: String,
}

impl Selected {
    fn of(job: Job) -> Self {
        let children = job.totals.dependent_jobs.iter().map(ToString::to_string).collect();
        Self { name: job.name.to_string(), children }
    }
}

/// The jobs to change, each once: those with the given names, those of `--set` and `--user`, or
/// `--all`.
///
/// # Errors
/// When a job does not exist, or when the command line has both names and such an option, or
/// neither.
pub(super) fn to_change(cx: &Context<'_>) -> Result<Vec<Selected>, Failure> {
    match (cx.line.args.as_slice(), selecting_option(cx)) {
        ([], None) => Err(missing(cx)),
        ([], Some(_)) => listed(cx),
        (_, Some("set")) => {
            Err(Failure::usage("JOB cannot be used with --set, which selects all jobs of the set"))
        }
        (_, Some(option)) => Err(Failure::usage(format!("JOB cannot be used with --{option}"))),
        (names, None) => {
            let mut seen = BTreeSet::new();
            let names = names.iter().filter(|name| seen.insert(*name));
            names.map(|name| cx.client.job(name).map(Selected::of)).collect()
        }
    }
}

/// If `--user` alone selects the jobs: those of that user, which may be none, and the names of its
/// deleted jobs. `None` also if a server is too old to clear only these.
pub(super) fn all_of_user(cx: &Context<'_>) -> Result<Option<JobsOfUser>, Failure> {
    let Some(user) = user(cx)?.filter(|_| cx.line.args.is_empty() && !cx.line.has("set")) else {
        return Ok(None);
    };
    if !cx.client.has_feature(Feature::Privacy)? {
        return Ok(None);
    }
    let query = format!("?user={}", in_path(user));
    let deleted: Vec<DeletedJob> = cx.client.get(&format!("/v1/deleted-jobs{query}"))?;
    let deleted: Vec<String> = deleted.iter().map(|job| job.name.to_string()).collect();
    let existing = if deleted.is_empty() { listed(cx)? } else { matching(cx)? };
    Ok(Some(JobsOfUser { existing, deleted, query }))
}

/// Whether the command is for many jobs, even if it finds only one.
pub(super) fn is_for_many(cx: &Context<'_>) -> bool {
    cx.line.args.len() > 1 || selecting_option(cx).is_some()
}

/// The name in `--user`, for a request whose response the command does not filter itself.
///
/// # Errors
/// When the name is empty, or when an older agent would ignore it.
pub(super) fn user_to_send<'c>(cx: &'c Context<'_>) -> Result<Option<&'c str>, Failure> {
    let user = user(cx)?;
    if user.is_some() {
        cx.client.require_feature(Feature::Accounts, "--user")?;
    }
    Ok(user)
}

/// The whole names of the jobs to show: those that the arguments begin, and those of `--set` and
/// `--user`.
pub(super) fn to_read(cx: &Context<'_>) -> Result<Vec<String>, Failure> {
    let names = cx.line.args.iter().map(|name| cx.client.full_name(name));
    let mut names = names.collect::<Result<Vec<_>, _>>()?;
    if selecting_option(cx).is_some() {
        names.extend(listed(cx)?.into_iter().map(|job| job.name));
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    Ok(names)
}

/// The error of a command line that selects no job.
pub(super) fn missing(cx: &Context<'_>) -> Failure {
    Failure::usage(format!("{} needs JOB... or --set NAME or --user USER", cx.line.command.name))
}

pub(in crate::cli) fn names(jobs: &[Selected]) -> Vec<String> {
    jobs.iter().map(|job| job.name.clone()).collect()
}

/// Lets the agent check the `request` for each of several `names`, and changes nothing.
///
/// # Errors
/// The first refusal, except one because of child jobs, which are deleted before their parent.
pub(super) fn check_all(
    cx: &Context<'_>,
    names: &[String],
    request: impl Fn(&str) -> Request,
) -> Result<(), Failure> {
    if names.len() < 2 {
        return Ok(());
    }
    for name in names {
        if let Err(failure) = cx.client.preview(request(name))
            && !failure.is(ErrorCode::HasDependents)
        {
            return Err(failure.about(name));
        }
    }
    Ok(())
}

/// The first option of the command line that selects jobs.
fn selecting_option(cx: &Context<'_>) -> Option<&'static str> {
    ["all", "set", "user"].into_iter().find(|option| cx.line.has(option))
}

fn user<'c>(cx: &'c Context<'_>) -> Result<Option<&'c str>, Failure> {
    match cx.line.option("user") {
        Some("") => Err(Failure::usage("--user needs the name of a user")),
        user => Ok(user),
    }
}

/// The jobs that match `--set` and `--user`.
///
/// # Errors
/// When one of these is given, and there is no such job.
fn listed(cx: &Context<'_>) -> Result<Vec<Selected>, Failure> {
    let jobs = matching(cx)?;
    let set = cx.line.option("set").map(|set| format!("belongs to the set {}", quoted(set)));
    let user = user(cx)?.map(|user| format!("runs as {}", quoted(user)));
    let wanted: Vec<String> = set.into_iter().chain(user).collect();
    if jobs.is_empty() && !wanted.is_empty() {
        return Err(Failure::refused(format!("no job {}", wanted.join(" and "))));
    }
    Ok(jobs)
}

fn matching(cx: &Context<'_>) -> Result<Vec<Selected>, Failure> {
    let user = user(cx)?;
    let mut target = "/v1/jobs?fields=name,dependent_jobs,run_as_user".to_owned();
    if let Some(set) = cx.line.option("set") {
        target += &format!("&metadata[set]={}", in_path(set));
    }
    if let Some(user) = user {
        target += &format!("&user={}", in_path(user));
    }
    let mut jobs = Vec::new();
    each(cx.client.open(&target)?, &mut |job: Job| {
        // An older agent ignores the user, and lists all jobs.
        if user.is_none_or(|user| job.run_as_user.raw() == user) {
            jobs.push(Selected::of(job));
        }
        Ok(())
    })?;
    Ok(jobs)
}
