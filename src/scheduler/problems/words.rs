//! Which jobs a standing problem concerns, and what people read about it.

use bellwether_base::text::abridged;
use bellwether_cron as cron;
use bellwether_job::Spec;
use bellwether_job::callback::short_receiver;
use bellwether_job::fields::process::BASH;

use super::host::subjects_of;
use super::left_out::has_left_out;
use super::needs::{check_count, check_tags, node_count};
use super::rebuilt::{has_lost_job, old_entry};
use crate::schedule::is_node_of;
use crate::store::{Finding, ProblemCause, ProblemId, ProblemSubject, StandingProblem, State};

/// Most nodes that a text names.
const NODES_NAMED_MAX: usize = 5;

/// The standing problems that concern the job `spec`.
pub fn problems_of<'s>(state: &'s State, spec: &Spec) -> Vec<(ProblemId, &'s StandingProblem)> {
    let subjects = subjects_of(spec);
    let mut found = Vec::new();
    for (id, problem) in state.standing_problems() {
        let mut members = problem.nodes.iter().filter_map(|node| state.member(*node));
        let concerns = match &problem.finding.subject {
            ProblemSubject::Job(name) => *name == spec.name,
            ProblemSubject::SeveralNodes => match old_entry(state, problem) {
                Some(old) => has_lost_job(state, old, spec),
                None => members.any(|member| has_left_out(state, spec, member)),
            },
            _ if !is_about(&problem.finding, spec, &subjects) => false,
            ProblemSubject::NodeCount(count) => check_count(state, &spec.tags, *count).is_some(),
            ProblemSubject::Tags => check_tags(state, &spec.tags).is_some(),
            ProblemSubject::Zone(_) => true,
            _ => members.any(|member| is_node_of(state, member, spec)),
        };
        if concerns {
            found.push((id, problem));
        }
    }
    found
}

/// Whether the job `spec`, which has these `subjects`, has the problem on a node with `finding`.
pub(super) fn is_about(finding: &Finding, spec: &Spec, subjects: &[ProblemSubject]) -> bool {
    match &finding.subject {
        ProblemSubject::Settings | ProblemSubject::Job(_) | ProblemSubject::Receiver(_) => false,
        ProblemSubject::File(path) if path != BASH => {
            let directory = spec.source_file.rsplit_once('/').map(|(directory, _)| directory);
            *path == spec.source_file || Some(&**path) == directory
        }
        _ if spec.disabled => false,
        ProblemSubject::User(user) => *user == spec.run_as_user && spec.unit.is_empty(),
        // Only the leader knows the other jobs that have lost their comment.
        ProblemSubject::Crontab(_) => finding.job == spec.name,
        ProblemSubject::NodeCount(count) => node_count(spec) == Some(*count),
        ProblemSubject::Tags => spec.source_file.is_empty(),
        ProblemSubject::Lock(name) => *name == spec.lock && spec.source_file.is_empty(),
        ProblemSubject::Zone(zone) => {
            spec.parent_job.is_empty() && *zone == zone_of(&spec.schedule, &spec.timezone)
        }
        subject => subjects.contains(subject),
    }
}

/// The time zone of a job with these keys. Its schedule may name one.
pub(super) fn zone_of(schedule: &str, timezone: &str) -> String {
    match cron::parse(schedule).ok().and_then(|expression| expression.zone) {
        Some(zone) => zone.to_string(),
        None => timezone.to_owned(),
    }
}

/// The problem with its nodes and its remedy, as a clause. `job` is the one that the reader has
/// asked about, if any.
pub fn describe(state: &State, problem: &StandingProblem, job: Option<&str>) -> String {
    let finding = &problem.finding;
    let jobs = match job {
        Some(job) => job.to_owned(),
        None if finding.job.is_empty() => "jobs".to_owned(),
        None if finding.has_other_jobs => format!("{} and other jobs", finding.job),
        None => finding.job.clone(),
    };
    if let ProblemSubject::Receiver(name) = &finding.subject {
        let place = place(state, problem);
        return format!("{place} cannot connect to {name}, although {}", finding.message);
    }
    if old_entry(state, problem).is_some() {
        return format!("{jobs} will not run on {}: {}", place(state, problem), finding.message);
    }
    if finding.cause == ProblemCause::JobMissing && !finding.job.is_empty() {
        return format!(
            "on {}, a line that was moved from cron runs nowhere, because its job is missing \
             ({jobs}): {}",
            place(state, problem),
            finding.message
        );
    }
    if problem.nodes.is_empty() && !finding.job.is_empty() {
        return format!("{jobs}: {}", finding.message);
    }
    warning(finding, &jobs, &place(state, problem))
}

/// What `finding` means for `jobs`, as a clause. `place` has the names of the nodes, and is empty
/// if the reader knows them.
pub fn warning(finding: &Finding, jobs: &str, place: &str) -> String {
    let message = &finding.message;
    let on = if place.is_empty() { String::new() } else { format!(" on {place}") };
    match finding.cause {
        ProblemCause::UserRefused
        | ProblemCause::UnitRefused
        | ProblemCause::SecretRefused
        | ProblemCause::UnitMissing => format!("{jobs} would fail{on}: {message}"),
        ProblemCause::ShellMissing if finding.subject == ProblemSubject::file(BASH) => {
            format!("{jobs} would fail{on}: {message}")
        }
        // The message is a part of the ID, so another one would end the alert and begin a new one.
        ProblemCause::CrontabChanged => format!(
            "the crontab of {jobs} has changed{on}: {message}; a line that is back runs twice; if \
             you have removed the line to retire it, delete the job too"
        ),
        ProblemCause::TimerActive | ProblemCause::CronDuplicate => {
            format!("{jobs} would run twice{on}: {message}")
        }
        ProblemCause::LogFileMissing => format!("{jobs}{on}: {message}"),
        ProblemCause::LockNotShared => {
            format!("{jobs} would overlap with a job of a file{on}: {message}")
        }
        // Its due time has succeeded wherever it had a run, so it lacks nothing that a rerun knows.
        ProblemCause::NodeLeftOut if matches!(finding.subject, ProblemSubject::Job(_)) => format!(
            "{jobs} did not run{on}: {message}; only \"bellwether rerun {jobs} --all --at TIME\" \
             makes up for it, and runs on the other nodes again"
        ),
        ProblemCause::NodeLeftOut => format!("{jobs} did not run{on}: {message}"),
        _ if place.is_empty() => message.clone(),
        _ => format!("on {place}, {message}"),
    }
}

/// What the problem is about in a few words, such as `user backup on db1`.
pub fn title(state: &State, problem: &StandingProblem) -> String {
    let subject = match &problem.finding.subject {
        ProblemSubject::Settings => match problem.finding.cause {
            ProblemCause::NodeCopied => "a copied data directory".to_owned(),
            ProblemCause::TooMany => "further problems".to_owned(),
            ProblemCause::ProxyUserShared => "the user of the proxy".to_owned(),
            ProblemCause::SettingsInvalid => "the settings".to_owned(),
            ProblemCause::BackupFailed => "the backup".to_owned(),
            ProblemCause::TokensDiffer => "tokens".to_owned(),
            _ => "recipients".to_owned(),
        },
        ProblemSubject::User(user) if user.is_empty() => "the default user".to_owned(),
        ProblemSubject::User(user) => format!("user {user}"),
        ProblemSubject::Secret(name, _) => format!("secret {name}"),
        ProblemSubject::CronLine(_) => format!("cron line of {}", problem.finding.job),
        ProblemSubject::Crontab(_) => format!("crontab of {}", problem.finding.job),
        ProblemSubject::SeveralNodes if old_entry(state, problem).is_some() => "lost jobs".into(),
        ProblemSubject::SeveralNodes => "jobs for several nodes".to_owned(),
        ProblemSubject::NodeCount(count) => format!("jobs for {count} nodes"),
        ProblemSubject::Tags => "jobs without a node".to_owned(),
        ProblemSubject::Lock(name) => format!("lock {name}"),
        ProblemSubject::Receiver(name) => format!("receiver {}", short_receiver(name)),
        ProblemSubject::Zone(name) => format!("time zone {name}"),
        ProblemSubject::File(_) if problem.finding.cause == ProblemCause::BackupUnrestored => {
            "earlier backup".to_owned()
        }
        ProblemSubject::File(name) | ProblemSubject::Job(name) | ProblemSubject::Unit(name) => {
            name.clone()
        }
    };
    if problem.nodes.is_empty() {
        subject
    } else {
        format!("{subject} on {}", place(state, problem))
    }
}

fn place(state: &State, problem: &StandingProblem) -> String {
    abridged(&node_names(state, problem), NODES_NAMED_MAX)
}

/// The names of the nodes that have `problem`, in order.
pub fn node_names<'a>(state: &'a State, problem: &StandingProblem) -> Vec<&'a str> {
    let mut names: Vec<&str> = problem.nodes.iter().filter_map(|it| state.last_name(*it)).collect();
    names.sort_unstable();
    names
}
