//! The part of `status` about what needs attention, in sentences: for a pipe, and for
//! `--all` with more problems than the summary has.

use bellwether_api_types::types::{
    GroupPart, Job, JobGroup, JobProblems, JobState, JobStateName, JsonStr, RemedyKind,
    StandingProblemItem, Summary, Triage,
};
use bellwether_base::english::counted;
use bellwether_job::UndeliveredNotification;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::store::ProblemCause;

use super::lines::{rest_line, shown_max};
use crate::client::failure::Failure;
use crate::commands::common::groups;
use crate::commands::common::incidents::first_remedy_line;
use crate::commands::common::selection::narrowed;
use crate::commands::common::states::{CAUSES_MAX, Detail, EXPECTED, clauses};
use crate::context::Context;
use crate::format::table::each;

/// How many of each are shown without `--all`. Those before the jobs must leave room for them.
const JOBS_SHOWN: usize = 10;
const STANDING_SHOWN: usize = 3;
/// How many causes are shown for a group.
const CAUSES_SHOWN: usize = 3;
/// A longer name does not widen the column of names.
const NAME_COLUMNS_MAX: usize = 24;

pub(super) const NO_RECIPIENT: &str =
    "Alerts:  nobody is notified unless a job names a recipient; set notify-mail";

/// The jobs that need someone, and why.
pub(super) fn needs(cx: &Context<'_>, mut summary: Summary<'_>) -> Result<String, Failure> {
    let mut groups = std::mem::take(&mut summary.problem_groups);
    let listed: usize = groups.iter().map(JobGroup::problem_jobs).sum();
    if cx.line.has("all") && summary.problem_jobs > listed {
        groups.extend(further_problems(cx, &groups)?);
        summary.problem_jobs = 0;
    }
    let held = Vec::from_iter(summary.standing_problems.extract_if(.., |it| it.alerts_held));
    let standing = &summary.standing_problems;
    let mut lines = standing_lines(cx, &counted(standing.len(), "standing problem"), standing);
    if standing.is_empty() || !groups.is_empty() {
        lines += &attention_lines(cx, &groups, &summary);
    }
    lines += &standing_lines(cx, &format!("Held back, {EXPECTED}"), &held);
    Ok(notification_lines(cx, &summary.undelivered, notify_warnings(&summary)) + &lines)
}

/// The warnings about recipients, unless a standing problem says the same.
pub(super) fn notify_warnings<'s, 'a>(summary: &'s Summary<'a>) -> &'s [JsonStr<'a>] {
    let standing = &summary.standing_problems;
    if has_kind(standing, ProblemCause::RecipientUnreachable) {
        &[]
    } else {
        &summary.notify_warnings
    }
}

/// Says that the settings have no recipient, unless a warning about a job does.
pub(super) fn notified(cx: &Context<'_>, summary: Option<&Summary<'_>>) -> String {
    if summary.is_some_and(|it| it.no_recipient && it.notify_warnings.is_empty()) {
        return cx.wrap(NO_RECIPIENT.into());
    }
    String::new()
}

pub(super) fn has_kind(problems: &[StandingProblemItem], cause: ProblemCause) -> bool {
    problems.iter().any(|problem| problem.kind == cause.as_str())
}

fn standing_lines(cx: &Context<'_>, heading: &str, problems: &[StandingProblemItem]) -> String {
    if problems.is_empty() {
        return String::new();
    }
    let mut lines = format!("{heading}:\n");
    let shown = shown_max(cx, STANDING_SHOWN);
    for problem in problems.iter().take(shown) {
        lines += &cx.wrap(format!("  {}", problem.message));
    }
    lines + &rest_line(cx, problems.len(), shown)
}

/// The problems besides the `known` ones, for which the summary has no room.
fn further_problems(cx: &Context<'_>, known: &[JobGroup]) -> Result<Vec<JobGroup>, Failure> {
    let target = narrowed(cx, "/v1/jobs?fields=name,states,silence,group&grouped");
    let mut found = Vec::new();
    each(cx.client.open(&target)?, &mut |job: Job| {
        let mut states = job.states.unwrap_or_default();
        states.retain(JobState::needs_attention);
        let silenced_until = job.totals.silence.map(|silence| silence.until);
        let alone = JobProblems { job_name: job.name, states, silenced_until, alerts_held: false };
        let group = job.group.unwrap_or_else(|| alone.into());
        let is_known = known.iter().any(|it| it.name == group.name && it.file == group.file);
        if group.problem_jobs() > 0 && !is_known {
            found.push(group);
        }
        Ok(())
    })?;
    Ok(found)
}

/// Warnings about recipients that get no notifications.
fn notification_lines(
    cx: &Context<'_>,
    undelivered: &[UndeliveredNotification],
    warnings: &[JsonStr<'_>],
) -> String {
    let about = |UndeliveredNotification { job_name, to, since, reason }: &_| {
        let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
        let (subject, test) = if job_name.is_empty() {
            ("a node".to_owned(), "the log of the leader".to_owned())
        } else {
            (job_name.to_string(), format!("bellwether job notify-test {job_name}"))
        };
        let since = cx.since(*since);
        format!("a notification to {to} about {subject} is undelivered {since}{why}; see {test}")
    };
    let all = warnings.iter().map(ToString::to_string).chain(undelivered.iter().map(about));
    let shown = shown_max(cx, STANDING_SHOWN);
    let lines: String = all.take(shown).map(|text| cx.wrap(format!("Warning: {text}"))).collect();
    lines + &rest_line(cx, warnings.len() + undelivered.len(), shown)
}

/// The first of `groups` with their problems.
fn attention_lines(cx: &Context<'_>, groups: &[JobGroup], summary: &Summary<'_>) -> String {
    if groups.is_empty() {
        return "No job needs attention.\n".into();
    }
    let count = summary.problem_jobs.max(groups.iter().map(JobGroup::problem_jobs).sum());
    let shown = &groups[..groups.len().min(shown_max(cx, JOBS_SHOWN))];
    let widths = shown.iter().map(|it| it.name.to_string().chars().count());
    let width = widths.filter(|width| *width <= NAME_COLUMNS_MAX).max().unwrap_or(0);
    let has_held = groups.iter().flat_map(JobGroup::problems).any(|part| part.first.alerts_held);
    let muted = if has_held { "Silenced or expected" } else { "Silenced" };
    let mut lines = match summary.triage.jobs {
        0 if !summary.standing_problems.is_empty() => format!("{muted}:\n"),
        0 => format!("No job needs attention. {muted}:\n"),
        1 => "1 job needs attention:\n".to_owned(),
        count => format!("{count} jobs need attention:\n"),
    };
    for (at, group) in shown.iter().enumerate() {
        let detail = if at < CAUSES_MAX { Detail::Since } else { Detail::Known };
        lines += &problem_lines(cx, group, width, detail);
    }
    lines += &rest_line(cx, count, shown.iter().map(JobGroup::problem_jobs).sum());
    lines += "  See: bellwether why JOB, bellwether output JOB\n";
    lines + &remedy_lines(shown, Some(&summary.triage))
}

fn remedy_lines(groups: &[JobGroup], triage: Option<&Triage>) -> String {
    use JobStateName::{Failing, Late, Lost, Missed};
    let has = |names: &[JobStateName]| {
        let parts = groups.iter().flat_map(JobGroup::problems);
        let mut states =
            parts.filter(|part| !part.first.alerts_held).flat_map(|part| &part.first.states);
        states.any(|it| names.iter().any(|name| it.state.is(*name)))
    };
    let mut lines = String::new();
    let can_rerun = |it: &Triage| it.open.iter().chain(&it.silenced).any(|row| row.can_rerun);
    if has(&[Failing, Missed]) && triage.is_none_or(can_rerun) {
        lines += "  To repeat what has failed or was missed: bellwether rerun JOB...\n";
    }
    let first = |kind| triage.map(|it| first_remedy_line(it, kind)).unwrap_or_default();
    lines += &first(RemedyKind::Run);
    if has(&[Failing, Missed, Lost, Late]) {
        lines += "  If nothing is left to do: bellwether ack JOB... --reason TEXT\n";
    }
    lines + &first(RemedyKind::AcknowledgeNode)
}

/// The problems of one job; or the state of a group, and a line for each cause.
fn problem_lines(cx: &Context<'_>, group: &JobGroup, width: usize, detail: Detail) -> String {
    let name = group.name.to_string();
    let width = width.max(name.chars().count());
    if let [GroupPart { first: job, nodes, .. }] = &group.parts[..]
        && nodes.is_empty()
    {
        let mut clauses = clauses(cx, job.job_name.raw(), &job.states, detail);
        if job.silenced_until.is_some() {
            clauses.push("silenced".into());
        } else if job.alerts_held {
            clauses.push(EXPECTED.into());
        }
        let line = cx.wrap(format!("  {name:width$}  {}", cx.marked(&clauses.join("; "))));
        return cx.painted(line, width + 4);
    }
    let mut lines = cx.wrap(format!("  {name:width$}  {}", group.text));
    let shown = shown_max(cx, CAUSES_SHOWN);
    for part in group.problems().take(shown) {
        let line = cx.wrap(format!("    {}", cx.marked(&groups::clause(cx, part, detail))));
        lines += &cx.painted(line, 4);
    }
    if group.problems().count() > shown {
        lines += &format!("    and other causes; see: bellwether why {name}\n");
    }
    lines
}
