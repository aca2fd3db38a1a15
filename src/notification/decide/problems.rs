//! Decides which notifications about standing problems are due.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_job::NotificationRule;
use bellwether_scheduler::store::{NotificationChanges, State, Subject};

use super::cluster::{ClusterAlerts, Course};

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
        alerts.follow((Subject::Problem(id), to), notified, course, 0);
    }
    for (id, problem) in state.standing_problems() {
        if !has_lasted(problem.since, now) || state.is_problem_held(problem, now) {
            continue;
        }
        for to in alerts.unaware_of(Subject::Problem(id)) {
            alerts.begin((Subject::Problem(id), to), problem.since, 0);
        }
    }
}

/// Also if the clock was set back since.
fn has_lasted(since: Wall, now: Wall) -> bool {
    since + NOTIFIED_AFTER <= now || now + NOTIFIED_AFTER <= since
}
