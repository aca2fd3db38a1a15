//! Six fields with a step such as `*/2` in one day field, and a value in the other. As in cron, a
//! day must then match both fields. For Dkron 2 and later, one is enough.

use std::fmt;

use bellwether_base::text::quoted;

/// Beginnings of a list that only serve to make a day match both fields, as in an imported timer.
const MARKERS: [&str; 2] = ["*/31,", "*/7,"];

/// The two meanings of such a schedule, each in a form that has only one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DaySteps {
    /// A day must match one of the fields.
    pub either: String,
    /// A day must match both.
    pub both: String,
}

impl DaySteps {
    /// `None` if `schedule` does not have this form.
    pub fn of(schedule: &str) -> Option<Self> {
        let words: Vec<&str> = schedule.split_whitespace().collect();
        let (zone, fields) = words.split_at(usize::from(words.first()?.contains("TZ=")));
        let [second, minute, hour, day, month, weekday] = fields[..] else { return None };
        let is_any = |field| matches!(field, "*" | "?" | "*/1");
        let is_step = |field: &str| {
            field.starts_with("*/") && !MARKERS.iter().any(|it| field.starts_with(it))
        };
        if is_any(day) || is_any(weekday) || !(is_step(day) || is_step(weekday)) {
            return None;
        }
        let joined = |fields: &[&str]| [zone, fields].concat().join(" ");
        let with = |days: &str, weekdays: &str| {
            let day = day.replace("*/", days);
            joined(&[second, minute, hour, &day, month, &weekday.replace("*/", weekdays)])
        };
        let both = if second == "0" { joined(&fields[1..]) } else { with("?/", "?/") };
        Some(Self { either: with("1-31/", "0-6/"), both })
    }
}

impl fmt::Display for DaySteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "with this step, a day must match both day fields, but in Dkron only one; write {} \
             for one, or {} for both",
            quoted(&self.either),
            quoted(&self.both)
        )
    }
}
