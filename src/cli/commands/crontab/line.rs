//! The lines of a crontab: variables, schedules and commands.

/// Clocks are changed at night: no later hour comes twice.
const CLOCK_CHANGE_HOUR_MAX: u8 = 3;

/// A line that starts a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CronLine {
    pub(super) schedule: String,
    /// The user of a system file; empty for the file of a user.
    pub(super) user: String,
    pub(super) command: String,
    /// The first separator of fields that is neither a space nor a tab.
    pub(super) unusual_blank: Option<char>,
}

/// A line that sets a variable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Variable {
    pub(super) name: String,
    pub(super) value: String,
}

/// The variable that a line sets; `None` if it is another line. Quotes around the name or the value
/// are not a part of them, as in cron.
pub(super) fn variable(line: &str) -> Option<Variable> {
    let (name, value) = line.split_once('=')?;
    let name = unquoted(name.trim());
    let is_name = !name.is_empty()
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !name.starts_with(|c: char| c.is_ascii_digit());
    is_name.then(|| Variable { name: name.to_owned(), value: unquoted(value.trim()).to_owned() })
}

fn unquoted(text: &str) -> &str {
    let inside = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

/// Reads the schedule, the user of a system file, and the command. `None` for an empty line.
///
/// # Errors
/// What is missing.
pub(super) fn parse(line: &str, has_user: bool) -> Result<Option<CronLine>, String> {
    // A dash keeps the line out of the log of some versions of cron.
    let mut rest = line.trim_start().trim_start_matches('-');
    if rest.is_empty() {
        return Ok(None);
    }
    let fields = if rest.starts_with('@') { 1 } else { 5 };
    let mut schedule = Vec::new();
    for _ in 0..fields {
        let (field, more) = next_word(rest).ok_or("it has fewer than five fields and a command")?;
        schedule.push(field);
        rest = more;
    }
    let mut user = "";
    if has_user {
        (user, rest) = next_word(rest).ok_or("it has no user and command")?;
    }
    if rest.is_empty() {
        return Err("it has no command".into());
    }
    let (schedule, user) = (schedule.join(" "), user.to_owned());
    let mut before_command = line[..line.len() - rest.len()].chars();
    let unusual_blank = before_command.find(|&c| c.is_whitespace() && !matches!(c, ' ' | '\t'));
    Ok(Some(CronLine { schedule, user, command: rest.trim_end().to_owned(), unusual_blank }))
}

/// Whether `c` is ignored at the start of a line. Concatenated files have byte-order marks there.
pub(super) fn is_padding(c: char) -> bool {
    c.is_whitespace() || crate::text::is_invisible(c)
}

/// The first word, and what follows it and its blanks.
fn next_word(text: &str) -> Option<(&str, &str)> {
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    (!word.is_empty()).then(|| (word, rest.trim_start()))
}

/// Whether the fields are a schedule, and not the words of a comment.
pub(super) fn is_schedule(line: &CronLine) -> bool {
    let starts = |c: char| c.is_ascii_digit() || c == '*' || c == '@';
    line.schedule.starts_with(starts) && crate::cron::parse(&line.schedule).is_ok()
}

/// The schedule with its minute spread over the next `delay` minutes; `None` if that exceeds the
/// hour, or if the minute is not one number.
pub(super) fn spread(schedule: &str, delay: &str) -> Option<String> {
    let (minute, rest) = schedule.split_once(' ')?;
    let (first, delay): (u8, u8) = (minute.parse().ok()?, delay.parse().ok()?);
    let last = first.checked_add(delay).filter(|last| *last < 60)?;
    Some(if delay == 0 { schedule.to_owned() } else { format!("{first}~{last} {rest}") })
}

/// Whether cron repeats a line with this schedule in an hour that comes twice, and a job does not:
/// a star in the minute has this effect in cron, but only one in the hour has it in a job.
pub(super) fn repeats_in_cron(schedule: &str) -> bool {
    let mut fields = schedule.split_whitespace();
    let (Some(minute), Some(hours)) = (fields.next(), fields.next()) else { return false };
    let first = |item: &str| item.split(['-', '/', '~']).next().and_then(|hour| hour.parse().ok());
    let mut first_hours = hours.split(',').filter_map(first);
    let is_at_night = first_hours.any(|hour: u8| hour <= CLOCK_CHANGE_HOUR_MAX);
    minute.starts_with('*') && !hours.starts_with('*') && is_at_night
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_star_in_the_minute_of_a_fixed_hour_at_night_is_special() {
        for (schedule, wanted) in [
            ("*/10 2 * * *", true),
            ("* 23,0-5 * * *", true),
            ("*/10 9-17 * * *", false),
            ("*/10 * * * *", false),
            ("*/10 */2 * * *", false),
            ("0 2 * * *", false),
            ("@hourly", false),
        ] {
            assert_eq!(repeats_in_cron(schedule), wanted, "{schedule}");
        }
    }

    #[test]
    fn variables_are_told_from_entries() {
        for (line, wanted) in [
            ("PATH=/bin", Some(("PATH", "/bin"))),
            (" \"A\" = ' b '", Some(("A", " b "))),
            ("X=", Some(("X", ""))),
            ("0 3 * * * A=1 run", None),
            ("@daily A=1", None),
        ] {
            let found = variable(line);
            let found = found.as_ref().map(|found| (&*found.name, &*found.value));
            assert_eq!(found, wanted, "{line}");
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
