//! Times and time zones in requests and messages.

use bellwether_api_types::types::Job;
use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_cron::{self as cron, Zones, civil};
use bellwether_job::JobSilence;

use crate::client::in_path;
use crate::context::CliContext;

/// `target` with the options, and with the zone in which the agent is to read their times.
pub(crate) fn with_times(cx: &CliContext<'_>, target: &str) -> String {
    let has_time = ["since", "until", "for", "at"].into_iter().any(|option| cx.line.has(option));
    let mut target = cx.with_options(target);
    if has_time && !cx.line.has("timezone") {
        target += &format!("&timezone={}", in_path(cx.zone().name()));
    }
    target
}

/// The name of the zone in which the schedule of `job` is read, unless that names its own.
pub(crate) fn zone_name(job: &Job) -> &str {
    if job.zone.is_empty() { job.timezone.raw() } else { job.zone.raw() }
}

/// The zone of `job`, if its clocks show another time than those of this host.
pub(crate) fn foreign_zone(cx: &CliContext<'_>, job: &Job) -> Option<String> {
    let own = cron::parse(job.schedule.raw()).ok().and_then(|expression| expression.zone);
    let name = own.as_deref().unwrap_or(zone_name(job));
    is_foreign(cx, name).then(|| escape_control(name))
}

pub(crate) fn is_foreign(cx: &CliContext<'_>, zone: &str) -> bool {
    if zone.is_empty() || zone == cx.zone().name() {
        return false;
    }
    let year = cx.now.second()..cx.now.second().plus(366 * 86_400);
    !cx.zones().zone(zone).is_some_and(|it| it.agrees_with(cx.zone(), year))
}

/// ` from` and ` until` with the local times of `silence`.
pub(crate) fn period(cx: &CliContext<'_>, silence: &JobSilence) -> String {
    let since = civil::format_in(silence.since.second(), cx.zone());
    format!(" from {since}{}", until(cx, Some(silence.until)))
}

/// ` until` and the local time of `end`; empty if there is none.
pub(crate) fn until(cx: &CliContext<'_>, end: Option<Wall>) -> String {
    end.map_or(String::new(), |end| format!(" until {}", civil::format_in(end.second(), cx.zone())))
}
