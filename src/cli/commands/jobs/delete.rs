//! `bellwether job delete`: deletes jobs, each after its child jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::Job;
use bellwether_base::sort::StableSort;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::commands::common::conditions::Conditions;
use crate::commands::common::selection::{self, JobsOfUser, Selected};
use crate::context::{CliContext, named_jobs};
use crate::format::table::each;

pub(crate) fn delete(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let Some(JobsOfUser { existing, deleted, query }) = selection::all_of_user(cx)? else {
        return delete_jobs(cx, &selection::to_change(cx)?, None);
    };
    // The next account with this name and ID could read the secrets in the former versions.
    let mut names = BTreeSet::from_iter(deleted);
    names.extend(selection::names(&existing));
    let names = Vec::from_iter(names);
    let what = format!("{}, with all former versions", named_jobs(&names));
    let code = delete_jobs(cx, &existing, Some(&what))?;
    for name in &names {
        let request = ApiRequest::change("DELETE", &format!("{}/versions{query}", job_path(name)));
        match cx.client.send(request) {
            // Only the newest deletions are kept.
            Err(failure) if !failure.is(ErrorCode::NotFound) => return Err(failure.about(name)),
            Ok(_) | Err(_) => {}
        }
    }
    let what = format!("the former versions of {}", named_jobs(&names));
    cx.report(&format!("Deleted {what}."), &format!("delete {what}"))?;
    Ok(code)
}

/// `what` is for the question at a terminal, if it is more than the jobs.
fn delete_jobs(
    cx: &CliContext<'_>,
    jobs: &[Selected],
    what: Option<&str>,
) -> Result<ExitCode, Failure> {
    let request = |name: &str| ApiRequest::change("DELETE", &cx.with_options(&job_path(name)));
    let mut names = deletion_order(jobs, &BTreeSet::new()).map_err(|(parent, why)| {
        // Deleting its child jobs would not help if a file defines the job.
        match cx.client.preview(request(parent)) {
            Err(failure) if failure.is(ErrorCode::Conflict) => failure.about(parent),
            Err(_) | Ok(_) => Failure::refused(why),
        }
    })?;
    let mut conditions = Conditions::check_all(cx, &names, request)?;
    let is_named = names.len() == 1 && cx.line.args.contains(&names[0]);
    if !is_named && cx.must_confirm() {
        cx.confirm_deletion(what.unwrap_or(&named_jobs(&names)))?;
    }
    if cx.line.has("kill") && names.len() > 1 {
        // A kill frees a slot or a lock, which would start a run that is about to be deleted.
        names = deletion_order(jobs, &running_jobs(cx)?).unwrap_or(names);
    }
    let versions = BTreeMap::from_iter(jobs.iter().map(|job| (&job.name, job.version)));
    for name in &names {
        let mut request = conditions.apply(name, request(name));
        if !is_named && let Some(version) = versions.get(name) {
            request = request.header("If-Match", version.to_string());
        }
        match cx.client.send(request.with_effect()) {
            Ok(_) => {}
            Err(failure) if conditions.leave_out(name, &failure) => continue,
            // The child jobs would be gone by now.
            Err(failure) if cx.line.is_dry_run() && failure.is(ErrorCode::HasDependents) => {}
            Err(failure) if selection::is_gone(cx, &failure) => {
                log::warn!("{name} is gone already; if it is a callback, it may have been sent");
                continue;
            }
            Err(failure) => return Err(failure.about(name)),
        }
        cx.report(&format!("{name} was deleted"), &format!("delete {name}"))?;
    }
    Ok(conditions.exit_code())
}

fn running_jobs(cx: &CliContext<'_>) -> Result<BTreeSet<String>, Failure> {
    let mut names = BTreeSet::new();
    each(cx.client.open("/v1/jobs?state=running&fields=name")?, &mut |job: Job| {
        names.insert(job.name.to_string());
        Ok(())
    })?;
    Ok(names)
}

/// The names of `jobs`, each after those of its child jobs. The `last` ones come as late as that
/// allows.
///
/// # Errors
/// A job with a child job that is not among them, and the message.
fn deletion_order<'a>(
    jobs: &'a [Selected],
    last: &BTreeSet<String>,
) -> Result<Vec<String>, (&'a str, String)> {
    let mut unvisited: BTreeMap<_, _> = jobs.iter().map(|job| (&job.name, job)).collect();
    for Selected { name, children, .. } in jobs {
        let kept = children.iter().filter(|child| !unvisited.contains_key(child));
        let kept: Vec<String> = kept.cloned().collect();
        if !kept.is_empty() {
            let kept = named_jobs(&kept);
            let why = format!("{name} is the parent_job of {kept}; delete or change those, too");
            return Err((name, why));
        }
    }
    // Depth first without recursion, because a chain may be long.
    let mut stack: Vec<_> = jobs.iter().rev().map(|job| (&job.name, false)).collect();
    stack.stable_sort_by_key(|(name, _)| !last.contains(*name));
    let mut order = Vec::new();
    while let Some((name, is_expanded)) = stack.pop() {
        if is_expanded {
            order.push(name.clone());
        } else if let Some(job) = unvisited.remove(name) {
            stack.push((name, true));
            stack.extend(job.children.iter().rev().map(|child| (child, false)));
        }
    }
    Ok(order)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn child_jobs_are_deleted_before_their_parents_and_running_jobs_last() {
        for (jobs, wanted) in [
            ("b a", Some("b a")),
            ("a>b b", Some("b a")),
            ("b>c x a>b>d c d", Some("c b x d a")),
            ("a>b>c b", None),
            ("a running-1 b running-2 c", Some("a b c running-1 running-2")),
            ("running>b a b", Some("a b running")),
            ("a>running running b", Some("running a b")),
        ] {
            let job = |text: &str| {
                let mut names = text.split('>').map(str::to_owned);
                Selected { name: names.next().unwrap(), version: 1, children: names.collect() }
            };
            let selected: Vec<Selected> = jobs.split(' ').map(job).collect();
            let names = selected.iter().map(|job| job.name.clone());
            let running = names.filter(|name| name.starts_with("running")).collect();
            let order = deletion_order(&selected, &running);
            assert_eq!(order.ok().map(|names| names.join(" ")).as_deref(), wanted, "{jobs}");
        }
    }
}
