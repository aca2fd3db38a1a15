//! Decides when an open alert is repeated.

use std::time::Duration;

use bellwether_base::time::Wall;

/// The interval of a rule that names none.
pub(super) const DAILY: Duration = Duration::from_hours(24);

/// When the alert is repeated that was last sent at `sent`. All daily reminders are due at 12:00
/// UTC, so that they are one message. The first comes after half a day at the earliest.
pub(super) fn due(sent: Wall, interval: Duration) -> Wall {
    if interval != DAILY {
        return sent + interval;
    }
    let day_ms = DAILY.as_millis() as i64;
    let midnight = Wall(sent.0 - sent.0.rem_euclid(day_ms));
    midnight + DAILY + DAILY / 2
}

#[cfg(test)]
mod tests {
    use bellwether_cron::civil::parse_rfc3339;

    use super::*;

    #[test]
    fn daily_reminders_are_due_at_noon_of_the_next_day() {
        let at = |time: &str| parse_rfc3339(&format!("2030-01-{time}Z")).unwrap();
        for (sent, hours, wanted) in [
            ("01T00:00:00", 24, "02T12:00:00"),
            ("01T12:00:05", 24, "02T12:00:00"),
            ("01T23:59:59", 24, "02T12:00:00"),
            ("01T03:00:00", 4, "01T07:00:00"),
        ] {
            assert_eq!(due(at(sent), Duration::from_hours(hours)), at(wanted), "{sent}");
        }
    }
}
