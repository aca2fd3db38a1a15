//! Notifications about standing problems: which are due, and what they say.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_core::problems::{describe, title};
use bellwether_core::store::{
    Notification, NotificationChanges, ProblemId, State, problem_subject,
};
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_report::problem_object;
use bellwether_report::types::StandingProblemItem;

use super::cluster::{ClusterAlerts, ClusterFacts, ClusterSubject, Course};
use super::readable::LocalClock;

/// A problem, or its end, is notified when it has lasted for this time. A deployment or a restart
/// takes less.
const NOTIFIED_AFTER: Duration = Duration::from_secs(60);

/// Adds the notifications that are due about standing problems at `now` to `changes`.
pub fn examine_problems(
    state: &State,
    defaults: &[NotificationRule],
    now: Wall,
    changes: &mut NotificationChanges,
) {
    let mut alerts = ClusterAlerts::new(state, defaults, now, changes);
    for (id, to, notified) in state.notifications().problem_alerts() {
        let course = match state.problem(id).map(|problem| problem.ended) {
            Some(None) => Course::Lasts,
            Some(Some(ended)) if !has_lasted(ended, now) => continue,
            Some(Some(_)) | None => Course::Over,
        };
        alerts.follow((problem_subject(id), to), notified, course, 0);
    }
    for (id, problem) in state.standing_problems().filter(|(_, it)| has_lasted(it.since, now)) {
        for to in alerts.unaware_of(problem_subject(id)) {
            alerts.begin((problem_subject(id), to), problem.since, 0);
        }
    }
}

/// Also if the clock was set back since.
fn has_lasted(since: Wall, now: Wall) -> bool {
    since + NOTIFIED_AFTER <= now || now + NOTIFIED_AFTER <= since
}

/// What `notification` says about the problem `id`.
pub(super) fn problem_facts(
    state: &State,
    notification: &Notification,
    id: ProblemId,
    clock: &LocalClock,
) -> ClusterFacts {
    let (name, what, object) = match state.problem(id) {
        Some(problem) => {
            let object = problem_object(state, id, problem, None);
            (title(state, problem), describe(state, problem, None), object)
        }
        None => {
            let since = notification.since;
            let object =
                StandingProblemItem { id: id.to_string().into(), since, ..Default::default() };
            (id.to_string(), "its text is no longer kept".to_owned(), object)
        }
    };
    let since = clock.show(notification.since);
    let (event, label, text) = if notification.kind == NotificationKind::Recovery {
        ("problem_recovery", "solved", format!("No longer a standing problem: {what}."))
    } else {
        ("problem", "problem", format!("Standing problem since {since}: {what}."))
    };
    ClusterFacts { name, event, label, text, subject: ClusterSubject::Problem(Box::new(object)) }
}
