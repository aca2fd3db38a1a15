//! Which jobs a command is about. A command on several jobs checks all of them before it changes
//! the first.

use std::collections::BTreeSet;

use bellwether_api::ErrorCode;
use bellwether_api::types::Job;
use bellwether_base::text::quoted;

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

impl Selected {
    fn of(job: Job) -> Self {
        let children = job.totals.dependent_jobs.iter().map(ToString::to_string).collect();
        Self { name: job.name.to_string(), children }
    }
}

/// The jobs to change, each once: those with the given names, those of `--set`, or `--all`.
///
/// # Errors
/// When a job does not exist, or when the command line has both names and a set, or neither.
pub(super) fn to_change(cx: &Context<'_>) -> Result<Vec<Selected>, Failure> {
    match (cx.line.args.as_slice(), cx.line.option("set")) {
        ([], None) if cx.line.has("all") => listed(cx, ""),
        _ if cx.line.has("all") => Err(Failure::usage("JOB cannot be used with --all")),
        ([], None) => Err(missing(cx)),
        ([], Some(set)) => of_set(cx, set),
        (_, Some(_)) => {
            Err(Failure::usage("JOB cannot be used with --set, which selects all jobs of the set"))
        }
        (names, None) => {
            let mut seen = BTreeSet::new();
            let names = names.iter().filter(|name| seen.insert(*name));
            names.map(|name| cx.client.job(name).map(Selected::of)).collect()
        }
    }
}

/// Whether the command is for many jobs, even if it finds only one.
pub(super) fn is_for_many(cx: &Context<'_>) -> bool {
    cx.line.args.len() > 1 || cx.line.has("set") || cx.line.has("all")
}

/// The whole names of the jobs to show: those that the arguments begin, and those of `--set`.
pub(super) fn to_read(cx: &Context<'_>) -> Result<Vec<String>, Failure> {
    let names = cx.line.args.iter().map(|name| cx.client.full_name(name));
    let mut names = names.collect::<Result<Vec<_>, _>>()?;
    if let Some(set) = cx.line.option("set") {
        names.extend(of_set(cx, set)?.into_iter().map(|job| job.name));
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    Ok(names)
}

/// The error of a command line that selects no job.
pub(super) fn missing(cx: &Context<'_>) -> Failure {
    Failure::usage(format!("{} needs JOB... or --set NAME", cx.line.command.name))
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

fn of_set(cx: &Context<'_>, set: &str) -> Result<Vec<Selected>, Failure> {
    let jobs = listed(cx, &format!("metadata[set]={}&", in_path(set)))?;
    if jobs.is_empty() {
        return Err(Failure::refused(format!("no job belongs to the set {}", quoted(set))));
    }
    Ok(jobs)
}

/// The jobs that match `filters`, each of which ends with `&`.
fn listed(cx: &Context<'_>, filters: &str) -> Result<Vec<Selected>, Failure> {
    let mut jobs = Vec::new();
    each(cx.client.open(&format!("/v1/jobs?{filters}fields=name,dependent_jobs"))?, &mut |job| {
        jobs.push(Selected::of(job));
        Ok(())
    })?;
    Ok(jobs)
}
