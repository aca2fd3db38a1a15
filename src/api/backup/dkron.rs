//! Lets a job that Dkron has exported do here what it has done there.

use serde_json::{Map, Value};

use bellwether_base::text::quoted;
use bellwether_cron::explain::DaySteps;

/// Keys that all job objects of bellwether have, and none of Dkron.
const OWN_KEYS: [&str; 3] = ["created_at", "start_deadline", "version"];
/// A key that each job has since Dkron 2.
const KEY_OF_DKRON_2: &str = "displayname";

/// Whether Dkron has written the object `job`.
pub(super) fn is_exported(job: &Map<String, Value>) -> bool {
    job.contains_key("success_count") && !OWN_KEYS.iter().any(|key| job.contains_key(*key))
}

/// Rewrites what would have another meaning here. Returns a warning if that is the schedule.
pub(super) fn keep_meaning(job: &mut Map<String, Value>) -> Option<String> {
    // Its programs have got `*` and `$HOME` as they stand.
    job.entry("shell").or_insert(false.into());
    let schedule = same_times(job.get("schedule")?.as_str()?, job.contains_key(KEY_OF_DKRON_2))?;
    let warning = format!("schedule: is now {}, which has the times of Dkron", quoted(&schedule));
    job.insert("schedule".into(), schedule.into());
    Some(warning)
}

/// The schedule with the due times that `schedule` has in Dkron; `None` if it is the same.
fn same_times(schedule: &str, is_dkron_2: bool) -> Option<String> {
    let words: Vec<&str> = schedule.split_whitespace().collect();
    let has_zone = words.first()?.contains("TZ=");
    let (zone, given) = words.split_at(usize::from(has_zone));
    let mut fields: Vec<String> = given.iter().map(|field| (*field).to_owned()).collect();
    if fields.len() == 5 {
        // The first field is always the second; the weekday may be missing.
        fields.push("*".into());
    }
    let [_, _, hour, _, month, _] = &mut fields[..] else { return None };
    for field in [hour, month] {
        if field == "?" {
            *field = "*".into();
        }
    }
    let same = [zone.join(" "), fields.join(" ")].join(" ").trim_start().to_owned();
    if let Some(steps) = DaySteps::of(&same) {
        return Some(if is_dkron_2 { steps.either } else { steps.both });
    }
    if fields == given { None } else { Some(same) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_keeps_the_times_that_it_has_in_dkron() {
        for (schedule, is_dkron_2, wanted) in [
            ("0 0 2 * *", false, "0 0 2 * * *"),
            ("TZ=UTC 0 0 2 * *", false, "TZ=UTC 0 0 2 * * *"),
            ("0 12 ? * ? *", true, "0 12 * * * *"),
            ("0 0 0 */2 * MON", true, "0 0 0 1-31/2 * MON"),
            ("0 0 0 13 * */2", true, "0 0 0 13 * 0-6/2"),
            ("0 0 0 */2 * MON", false, "0 0 */2 * MON"),
            ("0 0 0 */2 * ?", true, ""),
            ("0 0 2 * * *", true, ""),
            ("@every 1h", true, ""),
            ("", true, ""),
        ] {
            assert_eq!(same_times(schedule, is_dkron_2).unwrap_or_default(), wanted, "{schedule}");
        }
    }
}
