//! Times and durations as users type them.

use super::checks::check_message;
use super::zones::{RULES, zone};
use bellwether::cron::moment::{self, Direction, Form};
use bellwether::cron::{Zone, civil, duration};
use bellwether::time::Wall;
use std::sync::LazyLock;

/// Half an hour before the clocks of Central Europe are set forward, and before they are set back.
const NOW: [Wall; 2] = [Wall(1_774_744_200_000), Wall(1_792_888_200_500)];

static ZONES: LazyLock<[Zone; RULES.len()]> = LazyLock::new(|| RULES.map(zone));

/// Durations and times survive a round trip. A time of day lies on the side of now that was asked
/// for, and a time that is not local is the same in all zones.
pub(crate) fn time_parse(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    match duration::parse(&text) {
        Ok(parsed) => {
            assert!(i64::try_from(parsed.as_nanos()).is_ok());
            assert_eq!(duration::parse(&duration::format(parsed)), Ok(parsed));
            assert_eq!(duration::parse_human(&text), Ok(parsed));
        }
        Err(error) => {
            assert!(text.is_char_boundary(error.at), "{error:?}");
            check_message(&error.message);
        }
    }
    let strict = civil::parse_rfc3339_strict(&text);
    assert!(strict.is_none() || strict == civil::parse_rfc3339(&text));
    for now in NOW {
        for direction in [Direction::Past, Direction::Future] {
            check_moment(&text, now, direction);
        }
    }
}

fn check_moment(text: &str, now: Wall, direction: Direction) {
    let in_utc = moment::parse(text, now, &Zone::utc(), direction);
    if let Some(at) = civil::parse_rfc3339(text) {
        assert_eq!(in_utc.map(|parsed| parsed.at), Ok(at));
    }
    for zone in ZONES.iter() {
        let parsed = moment::parse(text, now, zone, direction);
        assert_eq!(parsed.is_ok(), in_utc.is_ok());
        let Ok(parsed) = parsed else { continue };
        assert!(parsed.is_local || Ok(parsed) == in_utc, "{parsed:?}");
        assert_eq!(civil::parse_rfc3339(&civil::format_utc(parsed.at)), Some(parsed.at));
        match parsed.form {
            Form::TimeOfDay => {
                assert_eq!(parsed.at <= now, direction == Direction::Past, "{parsed:?}");
                assert!((parsed.at.0 - now.0).abs() <= 2 * 86_400_000, "{parsed:?}");
            }
            Form::Day { end } => assert!(parsed.at <= end.wall(), "{parsed:?}"),
            Form::Month { end } => assert!(parsed.at.second() <= end, "{text:?}"),
            Form::Exact => {}
        }
    }
}
