//! Decides which notifications about standing problems are due.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_job::NotificationRule;
use bellwether_scheduler::store::{NotificationChanges, State, Subject};

use super::cluster::{ClusterAlerts, Course};

/// A problem is notified when it has lasted for a minute; a deployment or a restart takes less. Its
/// node looks again only after that minute, and needs some seconds to see that it is mended.
const NOTIFIED_AFTER: Duration = Duration::from_secs(75);
/// The end of a problem is notified if it has not returned within this time.
const OVER_AFTER: Duration = Duration::from_mins(1);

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
            Some(Some(ended)) if !has_lasted(ended, OVER_AFTER, now) => continue,
            Some(Some(_)) | None => Course::Over,
        };
        alerts.follow((Subject::Problem(id), to), notified, course, 0);
    }
    for (id, problem) in state.standing_problems() {
        if !has_lasted(problem.since, NOTIFIED_AFTER, now) || state.is_problem_held(problem, now) {
            continue;
        }
        for to in alerts.unaware_of(Subject::Problem(id)) {
            alerts.begin((Subject::Problem(id), to), problem.since, 0);
        }
    }
}

/// Also if the clock was set back since.
fn has_lasted(since: Wall, time: Duration, now: Wall) -> bool {
    since + time <= now || now + time <= since
}
