//! Time zones as sequences of spans, each with a constant offset from UTC.
//!
//! This file asks the time-zone crate only for the offset at an instant. `next.rs` handles local
//! times that are skipped or repeated.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use bellwether_base::time::Second;

/// Largest TZif file, in bytes. The largest files in use have about 4 KiB.
pub const TZIF_MAX_BYTES: usize = 256 * 1024;

/// Longest name of a time zone, in bytes. The longest name in use has 32 bytes.
pub const ZONE_NAME_MAX_BYTES: usize = 64;

/// Upper limit, in seconds, for the offset of a local clock from UTC and for the difference between
/// two local clocks.
pub(super) const OFFSET_MAX: i64 = 26 * 3_600;

/// A source of time zones. The agent reads the system's files; tests use tables.
pub trait Zones {
    /// The zone with this IANA name, such as `Europe/Paris`; `None` if it is unknown.
    fn zone(&self, name: &str) -> Option<Zone>;

    /// The release of the time zone data, such as `2026a`; `None` if it is unknown.
    fn version(&self) -> Option<String> {
        None
    }
}

impl<T: Zones> Zones for std::rc::Rc<T> {
    fn zone(&self, name: &str) -> Option<Zone> {
        T::zone(self, name)
    }

    fn version(&self) -> Option<String> {
        T::version(self)
    }
}

impl Zones for BTreeMap<String, Zone> {
    fn zone(&self, name: &str) -> Option<Zone> {
        self.get(name).cloned()
    }
}

/// A time zone; cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct Zone(TimeZone);

impl Zone {
    /// Coordinated Universal Time.
    pub fn utc() -> Self {
        Self(TimeZone::UTC)
    }

    /// Reads a zone from the contents of a TZif file (RFC 9636).
    ///
    /// # Errors
    /// If the file is too large or invalid: a clause that follows the name of the file.
    pub fn from_tzif(name: &str, bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() > TZIF_MAX_BYTES {
            let len = bytes.len();
            return Err(format!("is {len} bytes long, at most {TZIF_MAX_BYTES} are read"));
        }
        match TimeZone::tzif(name, bytes) {
            Ok(zone) => Ok(Self(zone)),
            Err(error) => Err(format!("is not a time zone file: {error}")),
        }
    }

    /// The name of the zone; `UTC` for [`Zone::utc`].
    pub fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    /// Whether the clocks of both zones show the same time, and name it in the same way, at each
    /// instant in `time`.
    pub fn agrees_with(&self, other: &Self, time: Range<Second>) -> bool {
        let mut at = time.start.0;
        while at < time.end.0 {
            let own = self.span_at(at);
            let theirs = other.span_at(at);
            let name = |zone: &Self| zone.0.to_offset_info(timestamp(at)).abbreviation().to_owned();
            if own.offset != theirs.offset || name(self) != name(other) {
                return false;
            }
            at = own.end.min(theirs.end);
        }
        true
    }

    /// The first instant at which the local clock shows `local`, in seconds since 1970, or a later
    /// time.
    pub(super) fn first_instant(&self, local: i64) -> Second {
        let mut at = local - OFFSET_MAX;
        loop {
            let span = self.span_at(at);
            let reached = at.max(local - span.offset);
            if reached < span.end {
                return Second(reached);
            }
            at = span.end;
        }
    }

    /// The span that contains `second`. Consecutive spans may have the same offset, because some
    /// transitions change only the abbreviation of the zone.
    pub(super) fn span_at(&self, second: i64) -> OffsetSpan {
        let at = timestamp(second);
        let offset = i64::from(self.0.to_offset(at).seconds());
        // The crate may report a transition at the end of a year a nanosecond too early. For a file
        // without a rule for the future, it may return a transition in the past.
        let end = self.0.following(at).next().map(|transition| {
            let at = transition.timestamp();
            at.as_second() + i64::from(at.subsec_nanosecond() > 0)
        });
        OffsetSpan { offset, end: end.filter(|&end| end > second).unwrap_or(i64::MAX) }
    }
}

impl fmt::Debug for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Zone({})", self.name())
    }
}

/// A span of time with a constant offset from UTC.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct OffsetSpan {
    /// Local time minus UTC, in seconds.
    pub(super) offset: i64,
    /// The first second of the next span; `i64::MAX` if there is none.
    pub(super) end: i64,
}

/// Checks the form of a zone's name. The check is strict because the name becomes part of a file
/// path.
///
/// # Errors
/// A clause that follows "time zone: ".
pub fn check_zone_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("must not be empty; write a name such as Europe/Paris".into());
    }
    if name.len() > ZONE_NAME_MAX_BYTES {
        let len = name.len();
        return Err(format!("is {len} bytes long, at most {ZONE_NAME_MAX_BYTES} are allowed"));
    }
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '_' | '-' | '+');
    if let Some((at, c)) = name.char_indices().find(|&(_, c)| !allowed(c)) {
        let shown = bellwether_base::text::character(c);
        return Err(format!(
            "has {shown} at character {}; write a name such as Europe/Paris",
            at + 1
        ));
    }
    if name.split('/').any(str::is_empty) {
        return Err("has an empty part; write a name such as Europe/Paris".into());
    }
    Ok(())
}

pub(super) fn timestamp(second: i64) -> Timestamp {
    let end = if second < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_second(second).unwrap_or(end)
}
