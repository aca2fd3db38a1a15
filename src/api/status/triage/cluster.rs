//! The rows about nodes, standing problems and notifications.

use std::collections::BTreeSet;

use bellwether_api_types::listed;
use bellwether_api_types::reason::UNCONFIRMED;
use bellwether_base::time::Wall;
use bellwether_job::UndeliveredNotification;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::problems::title;
use bellwether_scheduler::run::blocked::{advice_if_cut_off, advice_if_lost};
use bellwether_scheduler::store::Impairment::{DiskFull, DiskLow, NoLauncher, NoResponse};
use bellwether_scheduler::store::{Member, MemberState, StandingProblem};

use crate::ApiView;
use crate::types::{JsonStr, RowKind, StandingProblemItem, TriageRow};

const SEVERAL_LOST: &str =
    "Start the agents there. If a host is lost for good, see: bellwether nodes";

/// One row for each impairment that nodes have unexpectedly, worst first. Servers and workers get
/// separate rows.
pub(super) fn impaired_nodes(view: &ApiView<'_>) -> Vec<TriageRow> {
    let mut rows = Vec::new();
    let causes = [NoResponse, DiskFull, NoLauncher, DiskLow];
    for (cause, is_server) in causes.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let nodes = members(view, |it| {
            it.server == is_server
                && view.impairment(it.id) == Some(cause)
                && !view.is_absence_expected(it.id)
        });
        if nodes.is_empty() {
            continue;
        }
        let mut text = cause.said_of(nodes.len());
        let row = of_nodes(view, cause.as_str(), &nodes);
        let mut advice = cause.remedy(row.name.raw());
        if let [only] = nodes[..] {
            if let Some(outlook) = cause.outlook(view.runs_left(only.id)) {
                text += &format!("; {outlook}");
            }
            if advice.is_none() && view.can_judge_nodes() {
                advice = Some(advice_if_lost(view.state, only.id, None));
            }
        }
        if advice.is_none() && view.can_judge_nodes() {
            advice =
                Some(advice_if_cut_off(view.state, nodes[0].id).unwrap_or(SEVERAL_LOST.into()));
        }
        rows.push(TriageRow {
            cause: text.into(),
            advice: advice.unwrap_or_default().into(),
            ..row
        });
    }
    rows
}

/// The row of the nodes that are away as expected.
pub(super) fn absent_nodes(view: &ApiView<'_>) -> Option<TriageRow> {
    let nodes = members(view, |member| view.is_absence_expected(member.id));
    if nodes.is_empty() {
        return None;
    }
    Some(TriageRow { cause: "away, as expected".into(), ..of_nodes(view, "away", &nodes) })
}

/// When the last of these nodes is to be back: at the end of its drain, or of its grace period.
pub(super) fn end_of_absence(view: &ApiView<'_>, names: &[JsonStr<'_>]) -> Option<Wall> {
    let state = view.state;
    let names = BTreeSet::from_iter(names.iter().map(JsonStr::raw));
    let mut last = None;
    for member in state.members().filter(|member| names.contains(&*member.name)) {
        let graces = [state.grace_of_stop(member.id), state.grace_of_drain(member.id)];
        let current = graces.into_iter().flatten().filter(|grace| grace.contains(&view.now.wall));
        let end = match state.drain_end(member.id) {
            Some(end) => Some(end.wall()),
            None => current.map(|grace| grace.end).max(),
        };
        last = last.max(end);
    }
    last
}

fn members<'a>(view: &ApiView<'a>, is_wanted: impl Fn(&&Member) -> bool) -> Vec<&'a Member> {
    // The old entry of a rebuilt server is missed for as long as it has the vote.
    let voters = &view.state.servers().wanted;
    let is_needed = |it: &&Member| it.state == MemberState::Registered || voters.contains(&it.id);
    let mut found = Vec::from_iter(view.state.members().filter(is_needed).filter(is_wanted));
    found.sort_unstable_by_key(|member| &member.name);
    found
}

fn of_nodes(view: &ApiView<'_>, state: &'static str, nodes: &[&Member]) -> TriageRow {
    let names = Vec::from_iter(nodes.iter().map(|member| &*member.name));
    TriageRow {
        id: format!("node/{state}/{}", names[0]).into(),
        kind: RowKind::Node.into(),
        state: state.into(),
        name: listed(&names).into(),
        nodes: JsonStr::all(names.into_iter().map(str::to_owned)),
        since: nodes.iter().filter_map(|member| Some(view.condition(member.id)?.since)).min(),
        ..TriageRow::default()
    }
}

pub(super) fn standing_problem(
    view: &ApiView<'_>,
    problem: &StandingProblem,
    item: StandingProblemItem,
) -> TriageRow {
    let mut row = TriageRow::from(item);
    if row.job_name.is_empty() {
        row.name = title(view.state, problem).into();
    }
    row
}

/// The row of an undelivered notification. Its ID has the `position` in the list, because masked
/// recipients can have the same name.
pub(super) fn undelivered(position: usize, notification: &UndeliveredNotification) -> TriageRow {
    let UndeliveredNotification { job_name, to, since, reason } = notification.clone();
    let subject = if job_name.is_empty() { "a node" } else { job_name.raw() };
    let doubt = if reason.raw().starts_with(UNCONFIRMED) { "perhaps " } else { "" };
    let mut cause = format!("{doubt}not notified about {subject}");
    if !reason.is_empty() {
        cause += &format!(": {}", reason.raw());
    }
    let advice = if job_name.is_empty() {
        "See the log of the leader".into()
    } else {
        format!("To try it: bellwether job notify-test {subject}")
    };
    TriageRow {
        id: format!("notification/{position}").into(),
        kind: RowKind::Notification.into(),
        state: "undelivered".into(),
        name: to,
        cause: cause.into(),
        advice: advice.into(),
        job_name,
        since: Some(since),
        ..TriageRow::default()
    }
}
