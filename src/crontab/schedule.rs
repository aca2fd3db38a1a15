//! The schedule of a line, as cron reads it.
//!
//! Jobs have a larger grammar than either cron, and give some texts another meaning. A field is
//! kept as it is if both agree. Otherwise it is replaced by the values that cron takes from it.

use bellwether_base::text::{deceptive, quoted};
use bellwether_base::time::Second;
use bellwether_cron::{self as cron, Zone};

use super::types::Dialect;

/// Clocks are changed at night: no later hour is skipped or repeated.
const CLOCK_CHANGE_HOUR_MAX: u32 = 3;

const KEYWORDS: [&str; 8] =
    [REBOOT, "@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];
/// The schedule of a line that runs when the host starts.
pub(super) const REBOOT: &str = "@reboot";

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

const MINUTE: Field = Field { name: "minute", low: 0, high: 59, names: &[] };
const HOUR: Field = Field { name: "hour", low: 0, high: 23, names: &[] };
const FIELDS: [Field; 5] = [
    MINUTE,
    HOUR,
    Field { name: "day-of-month", low: 1, high: 31, names: &[] },
    Field { name: "month", low: 1, high: 12, names: &MONTHS },
    Field { name: "day-of-week", low: 0, high: 7, names: &WEEKDAYS },
];
const DAY_FIELDS: [usize; 2] = [2, 4];

/// A schedule that cron accepts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CronSchedule {
    /// The schedule of a job with the same due times, or why there is none.
    pub(super) text: Result<String, String>,
    /// Where cron does not do what the fields seem to say.
    pub(super) remarks: Vec<String>,
}

/// Reads a keyword or five fields.
///
/// # Errors
/// Why cron refuses them.
pub(super) fn read(words: &[&str], dialect: Dialect) -> Result<CronSchedule, String> {
    if let [word] = words {
        if !KEYWORDS.contains(word) {
            return Err(refusal(word, "the schedule"));
        }
        return Ok(CronSchedule { text: Ok((*word).to_owned()), remarks: Vec::new() });
    }
    let mut fields = Vec::new();
    for (field, word) in FIELDS.iter().zip(words) {
        let unknown = || refusal(word, &format!("the {} field", field.name));
        fields.push(field.read(word, dialect).ok_or_else(unknown)?);
    }
    let remarks = fields.iter().filter_map(|values| values.oddity.clone()).collect();
    Ok(CronSchedule { text: text_of(words, &fields), remarks })
}

fn refusal(word: &str, place: &str) -> String {
    let cause = word.chars().find_map(deceptive).map(|name| format!(", which has {name}"));
    format!("cron does not accept {place}{}", cause.unwrap_or_default())
}

fn text_of(words: &[&str], fields: &[Values]) -> Result<String, String> {
    if fields.iter().any(|values| values.depends_on_version) {
        return Err("versions of cronie differ on a range that ends in 0 or SUN; write 7".into());
    }
    let is_valid = cron::parse(&words.join(" ")).is_ok();
    // Without a star, a day matches if one of its two fields does.
    let days = DAY_FIELDS.map(|at| &fields[at]);
    let has_other_days =
        days.iter().all(|day| day.star.is_none()) && !days.iter().all(|day| day.is_empty());
    let mut texts = Vec::new();
    for (at, (values, word)) in fields.iter().zip(words).enumerate() {
        texts.push(match &values.oddity {
            _ if values.is_empty() && has_other_days && DAY_FIELDS.contains(&at) => "*".to_owned(),
            Some(oddity) if values.is_empty() => return Err(format!("it never ran: {oddity}")),
            None if is_valid || !values.needs_rewrite => (*word).to_owned(),
            Some(_) | None => values.text(),
        });
    }
    Ok(texts.join(" "))
}

/// One of the five fields.
struct Field {
    name: &'static str,
    low: u32,
    high: u32,
    /// The names of the values from `low` on.
    names: &'static [&'static str],
}

/// What cron takes from a field.
#[derive(Default)]
struct Values {
    /// The step of the star with which the field begins. Such a star changes how the days combine
    /// and what happens when the clocks change.
    star: Option<u32>,
    /// A bit for each value of the other items.
    bits: u64,
    /// The ranges from which cronie draws a value.
    random: Vec<(u32, u32)>,
    /// The first part that cron does not read as people do.
    oddity: Option<String>,
    /// Whether the field may be beyond the grammar of jobs.
    needs_rewrite: bool,
    depends_on_version: bool,
}

impl Field {
    /// `None` if cron refuses `word`.
    fn read(&self, word: &str, dialect: Dialect) -> Option<Values> {
        let needs_rewrite = word.split(',').count() > cron::FIELD_MAX_ITEMS;
        let mut values = Values { needs_rewrite, ..Values::default() };
        let mut rest = word;
        let mut is_first = true;
        loop {
            self.item(&mut rest, is_first, dialect, &mut values)?;
            let Some(more) = rest.strip_prefix(',') else { break };
            rest = more;
            is_first = false;
        }
        if !rest.is_empty() {
            let read = quoted(&word[..word.len() - rest.len()]);
            let name = self.name;
            values.oddity.get_or_insert(format!("cron ignores the {name} field after {read}"));
        }
        (rest.is_empty() || dialect == Dialect::Debian).then_some(values)
    }

    /// Takes one item of a list from `rest`.
    fn item(
        &self,
        rest: &mut &str,
        is_first: bool,
        dialect: Dialect,
        to: &mut Values,
    ) -> Option<()> {
        let item = *rest;
        let is_cronie = dialect == Dialect::Cronie;
        let is_star = take(rest, '*');
        let first = if is_star || is_cronie && rest.starts_with('~') {
            self.low
        } else {
            self.value(rest)?
        };
        if is_cronie && !is_star && take(rest, '~') {
            let is_open = rest.is_empty() || rest.starts_with(',');
            let last = if is_open { self.high } else { self.value(rest)? };
            to.random.push((first, last));
            to.needs_rewrite = true;
            if self.low <= first && first <= last && last <= self.high {
                return Some(());
            }
            return None;
        }
        let last = if is_star {
            self.high
        } else if take(rest, '-') {
            self.value(rest)?
        } else if rest.starts_with('/') {
            return None;
        } else {
            first
        };
        let has_step = take(rest, '/');
        let step = if has_step { number(rest, 0, &[]).filter(|step| *step > 0)? } else { 1 };
        let is_allowed = |value: &u32| (self.low..=self.high).contains(value);
        // cronie checks only the values that a range has.
        if ![first, last].iter().all(is_allowed) {
            if !is_cronie {
                return None;
            }
            to.needs_rewrite = true;
        }
        if first > last {
            let item = quoted(&item[..item.len() - rest.len()]);
            let oddity = format!("{item} ends before it begins, and matches nothing in cron");
            to.oddity.get_or_insert(oddity);
            to.depends_on_version |= is_cronie && last == 0 && first <= 7 && !has_step;
        }
        if is_star && is_first {
            to.star = Some(step);
            return Some(());
        }
        for value in (first..=last).step_by(step as usize) {
            to.bits |= 1 << Some(value).filter(is_allowed)?;
        }
        Some(())
    }

    fn value(&self, rest: &mut &str) -> Option<u32> {
        number(rest, self.low, self.names)
    }
}

/// Takes `sign` from the start of `rest`, if it is there.
fn take(rest: &mut &str, sign: char) -> bool {
    rest.strip_prefix(sign).map(|more| *rest = more).is_some()
}

/// Takes a number, or one of the `names` of the numbers from `low` on.
fn number(rest: &mut &str, low: u32, names: &[&str]) -> Option<u32> {
    let end = rest.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(rest.len());
    let word;
    (word, *rest) = rest.split_at(end);
    let named = (low..).zip(names).find(|(_, name)| name.eq_ignore_ascii_case(word));
    named.map(|(value, _)| value).or_else(|| word.parse().ok())
}

impl Values {
    fn is_empty(&self) -> bool {
        self.star.is_none() && self.bits == 0 && self.random.is_empty()
    }

    /// The field in the grammar of jobs.
    fn text(&self) -> String {
        let star = self.star.map(|step| if step == 1 { "*".into() } else { format!("*/{step}") });
        let mut items = Vec::from_iter(star);
        let mut bits = self.bits;
        while bits != 0 {
            let first = bits.trailing_zeros();
            let last = first + (bits >> first).trailing_ones() - 1;
            items.push(if first == last { first.to_string() } else { format!("{first}-{last}") });
            bits &= u64::MAX << last << 1;
        }
        items.extend(self.random.iter().map(|(first, last)| format!("{first}~{last}")));
        items.join(",")
    }
}

/// The schedule with its minute spread over the next `delay` minutes; `None` if that exceeds the
/// hour, or if the minute is not one number.
pub(super) fn spread(schedule: &str, delay: &str) -> Option<String> {
    let delay: u8 = delay.parse().ok()?;
    if delay == 0 {
        return Some(schedule.to_owned());
    }
    let (minute, rest) = schedule.split_once(' ')?;
    let first: u8 = minute.parse().ok()?;
    let last = first.checked_add(delay).filter(|last| *last < 60)?;
    Some(format!("{first}~{last} {rest}"))
}

/// What a person should know about a job with this schedule. `has_zone` says that cronie has
/// followed `CRON_TZ`.
pub(super) fn warnings(schedule: &str, has_zone: bool) -> Vec<String> {
    let Ok(parsed) = cron::parse(schedule) else { return Vec::new() };
    let mut warnings = cron::explain(&parsed, &Zone::utc(), Second(0)).warnings;
    // cron follows the clock if the minute or the hour has a star, a job only if the hour has one.
    let follows_clock = has_zone || schedule.starts_with('*');
    let hours = schedule.split(' ').nth(1).and_then(|word| HOUR.read(word, Dialect::Cronie));
    let is_at_night = |hours: Values| {
        hours.star.is_none() && hours.bits.trailing_zeros() <= CLOCK_CHANGE_HOUR_MAX
    };
    if follows_clock && hours.is_some_and(is_at_night) {
        let why = "if the clocks change in one of these hours, cron repeats or skips the hour; the \
                   job does not repeat it, and runs once after a skipped one";
        warnings.push(why.into());
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The schedule of the job, `refused`, or `none`.
    fn outcome(schedule: &str, dialect: Dialect) -> String {
        let found = read(&schedule.split(' ').collect::<Vec<_>>(), dialect);
        found.map_or("refused".into(), |found| found.text.unwrap_or("none".into()))
    }

    #[test]
    fn fields_mean_what_they_mean_to_each_cron() {
        let many = format!("{}9 * * * *", "1,2,3,".repeat(30));
        for (schedule, debian, cronie) in [
            ("09,39 */2 1-7 jan-MAR 0-7", "same", "same"),
            ("@daily", "same", "same"),
            ("@DAILY", "refused", "refused"),
            ("@manually", "refused", "refused"),
            ("0/15 * * * *", "refused", "refused"),
            ("*/0 * * * *", "refused", "refused"),
            ("1, * * * *", "refused", "refused"),
            ("0 24 * * *", "refused", "refused"),
            ("0 0 0 * *", "refused", "refused"),
            ("0 0 L * *", "refused", "refused"),
            ("0 0 ? * 5", "refused", "refused"),
            ("0 0 * * 5L", "refused", "refused"),
            ("H 0 * * *", "refused", "refused"),
            ("0 0 * * monday", "refused", "refused"),
            ("0 0 * * mon#2", "0 0 * * 1", "refused"),
            ("0 0 * * 1\u{2013}5", "0 0 * * 1", "refused"),
            ("*5 */2.5 * * *", "* */2 * * *", "refused"),
            ("0 22-2 * * *", "none", "none"),
            ("0 22-2,9-11 * * *", "0 9-11 * * *", "0 9-11 * * *"),
            ("0 0 * * FRI-SUN", "none", "none"),
            ("0 0 * * 1,FRI-SUN", "0 0 * * 1", "none"),
            ("0 0 13 * 5-1", "0 0 13 * *", "0 0 13 * *"),
            ("0 0 */2 * 5-1", "none", "none"),
            ("0 0 5-1,*/10 * 3", "0 0 1,11,21,31 * 3", "0 0 1,11,21,31 * 3"),
            ("5-64/30 * * * *", "refused", "5,35 * * * *"),
            ("0-60 * * * *", "refused", "refused"),
            ("5~30 0 * * *", "5 0 * * *", "same"),
            ("~ 0 * * *", "refused", "same"),
            ("~10 20~ * * *", "refused", "0~10 20~23 * * *"),
            ("0~30/5 0 * * *", "0 0 * * *", "refused"),
            (&many, "1-3,9 * * * *", "1-3,9 * * * *"),
        ] {
            for (dialect, wanted) in [(Dialect::Debian, debian), (Dialect::Cronie, cronie)] {
                let wanted = if wanted == "same" { schedule } else { wanted };
                assert_eq!(outcome(schedule, dialect), wanted, "{schedule} {dialect:?}");
            }
        }
    }

    #[test]
    fn a_fixed_hour_at_night_gets_a_warning_where_cron_follows_the_clock() {
        for (schedule, has_zone, wanted) in [
            ("*/10 2 * * *", false, true),
            ("* 23,0-5 * * *", false, true),
            ("*/10 9-17 * * *", false, false),
            ("*/10 * * * *", false, false),
            ("*/10 */2 * * *", false, false),
            ("0 2 * * *", false, false),
            ("0 2 * * *", true, true),
            ("@hourly", true, false),
        ] {
            assert_eq!(warnings(schedule, has_zone).len(), usize::from(wanted), "{schedule}");
        }
    }

    #[test]
    fn a_random_delay_spreads_the_minute() {
        for (schedule, delay, wanted) in [
            ("5 3 * * *", "10", Some("5~15 3 * * *")),
            ("5 3 * * *", "0", Some("5 3 * * *")),
            ("55 3 * * *", "10", None),
            ("*/5 * * * *", "3", None),
            ("@daily", "3", None),
        ] {
            assert_eq!(spread(schedule, delay).as_deref(), wanted);
        }
    }
}
