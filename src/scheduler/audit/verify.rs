//! Checks hash chains. It needs only the lines, so it does not trust the server that sent them.
//!
//! Whoever can write the files can also compute a new chain. Only a head that was kept elsewhere
//! proves that the entries up to it are unchanged.
//!
//! The oldest entries expire, so a chain may begin anywhere. The landmarks of a head tell that from
//! a removal: each is an entry that was too young to expire.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_base::ident::Digest;
use bellwether_base::time::Wall;
use bellwether_cron::civil;

use super::chain::{self, ORIGIN};
use super::entry::EXPIRED;
use super::files::parse;
use super::{Landmark, LogName, Position};

/// Most findings that are kept.
pub(super) const FINDINGS_MAX: usize = 100;
/// Into how many periods the time is divided for which entries are kept. The first entry of each
/// is a landmark. So an entry can be removed unnoticed at most one period before it would expire.
const PERIODS: i64 = 32;

/// Checks the lines of all logs. Those of each log must come in order.
#[derive(Debug, Default)]
pub struct Verifier {
    /// The entries of the head that have not been seen yet.
    head: BTreeMap<LogName, Position>,
    chains: BTreeMap<LogName, LogChain>,
    findings: Vec<Finding>,
    /// The time in which no entry may have expired; `None` if the lines may begin anywhere.
    kept: Option<RangeInclusive<Wall>>,
    /// The landmarks of the head.
    old_landmarks: Vec<Landmark>,
    new_landmarks: Vec<Landmark>,
}

/// What was seen of one log.
#[derive(Clone, Copy, Debug)]
struct LogChain {
    first: u64,
    begun: Option<Wall>,
    /// It has no hash after lines that could not be read.
    last: Position,
}

/// Something that is wrong with a log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Finding {
    /// A line is not an entry.
    Unreadable,
    /// This entry does not name the hash of the line before it.
    Broken(LogName, u64),
    /// These entries are not there, and the chain does not say so.
    Missing(LogName, RangeInclusive<u64>),
    /// The chain says that these entries were lost, and the head is from before that.
    Lost(LogName, RangeInclusive<u64>),
    /// This entry follows one that has the same or a higher number.
    Repeated(LogName, u64),
    /// This entry has another hash than the head.
    Rewritten(LogName, u64),
    /// The log ends before this entry of the head.
    Truncated(LogName, u64),
    /// The log does not have this entry of the head, but later ones.
    HeadGone(LogName, u64),
    /// These first entries are gone, although the oldest of them is only from this time.
    Removed(LogName, RangeInclusive<u64>, Wall),
}

impl Verifier {
    /// A verifier that also checks the positions in `head`.
    pub fn new(head: BTreeMap<LogName, Position>) -> Self {
        Self { head, ..Self::default() }
    }

    /// Also checks that the logs still have those of `landmarks` that are younger than `age`, and
    /// chooses new ones.
    pub fn keeping(self, landmarks: Vec<Landmark>, age: Duration, now: Wall) -> Self {
        let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        let kept = Some(Wall(now.0.saturating_sub(age_ms))..=now);
        Self { kept, old_landmarks: landmarks, ..self }
    }

    /// Whether further lines cannot change the result.
    pub fn has_enough(&self) -> bool {
        self.findings.len() >= FINDINGS_MAX
    }

    /// The landmarks for the new head.
    pub fn landmarks(&self) -> &[Landmark] {
        &self.new_landmarks
    }

    /// Checks the next line, without its newline.
    pub fn line(&mut self, line: &[u8]) {
        let Some(entry) = parse(line) else { return self.report(Finding::Unreadable) };
        let Some(log) = LogName::from_name(entry.log.raw()) else {
            return self.report(Finding::Unreadable);
        };
        let first = entry.first();
        let number = entry.number;
        let before = self.chains.get(&log).map(|chain| chain.last);
        let previous = chain::unlink(line).map(|(_, previous)| previous);
        // A search makes up such a line for entries that are not in the files. It has no hash.
        let is_unstored_gap = entry.is_gap() && previous.is_none();

        if let Some(before) = before {
            if first <= before.number {
                return self.report(Finding::Repeated(log, first));
            }
            if first - 1 > before.number {
                self.report(Finding::Missing(log, before.number + 1..=first - 1));
            } else if !is_unstored_gap && !is_linked(before, previous) {
                self.report(Finding::Broken(log, first));
            }
        } else if !is_unstored_gap {
            self.check_first_link(log, first, previous);
        } else if entry.reason == EXPIRED {
            // An export that has begun late says so. The log of the server looks no different.
            return;
        }

        if is_unstored_gap {
            self.report(Finding::Missing(log, first..=number));
        } else if entry.is_gap() && self.head.get(&log).is_none_or(|head| head.number < number) {
            self.report(Finding::Lost(log, first..=number));
        }
        if before.is_none() {
            self.check_beginning(log, first);
        }
        if let Some(time) = entry.time
            && !entry.is_gap()
        {
            self.consider_landmark(Landmark { log, number, time });
        }
        let last = Position::of(&entry, line);
        if let Some(hash) = &last.hash {
            self.compare_with_head(log, number, hash);
        }
        let chain = self.chains.entry(log).or_insert(LogChain { first, begun: entry.time, last });
        chain.last = last;
    }

    /// The entries of `log` that were seen, and the time of the first one.
    pub fn seen(&self, log: LogName) -> Option<(RangeInclusive<u64>, Option<Wall>)> {
        self.chains.get(&log).map(|chain| (chain.first..=chain.last.number, chain.begun))
    }

    /// Returns the first [`FINDINGS_MAX`] findings, and the new head. There is none if a chain is
    /// not intact: a later check against it would hide that.
    pub fn finish(mut self) -> (Vec<Finding>, Option<BTreeMap<LogName, Position>>) {
        for (log, Position { number, .. }) in std::mem::take(&mut self.head) {
            let is_passed = self.chains.get(&log).is_some_and(|chain| chain.last.number >= number);
            if is_passed {
                self.findings.push(Finding::HeadGone(log, number));
            } else {
                self.findings.push(Finding::Truncated(log, number));
            }
        }
        let is_loss =
            |finding: &Finding| matches!(finding, Finding::Lost(..) | Finding::Removed(..));
        let is_intact = !self.has_enough() && self.findings.iter().all(is_loss);
        let head = self.chains.iter().map(|(log, chain)| (*log, chain.last)).collect();
        (self.findings, is_intact.then_some(head))
    }

    /// Checks the hash `previous` that the first line of a log names, which has the entry `first`.
    fn check_first_link(&mut self, log: LogName, first: u64, previous: Option<Digest>) {
        if let Some(previous) = previous
            && (first > 1 || previous == ORIGIN)
        {
            self.compare_with_head(log, first - 1, &previous);
        } else {
            self.report(Finding::Broken(log, first));
        }
    }

    /// Checks that all entries before `first` may have expired.
    fn check_beginning(&mut self, log: LogName, first: u64) {
        let Some(kept) = &self.kept else { return };
        let is_removed =
            |it: &&Landmark| it.log == log && it.number < first && it.time > *kept.start();
        if let Some(oldest) = self.old_landmarks.iter().find(is_removed) {
            self.report(Finding::Removed(log, oldest.number..=first - 1, oldest.time));
        }
    }

    /// Makes `entry` a landmark if it is the first one of a later period.
    fn consider_landmark(&mut self, entry: Landmark) {
        let Some(kept) = &self.kept else { return };
        if entry.time <= *kept.start() {
            return;
        }
        let period_ms = kept.end().ms_since(*kept.start()) / PERIODS + 1;
        // The clock of a server may be ahead.
        let period = |it: &Landmark| it.time.min(*kept.end()).ms_since(*kept.start()) / period_ms;
        let last = self.new_landmarks.iter().rfind(|last| last.log == entry.log);
        if last.is_none_or(|last| period(last) < period(&entry)) {
            self.new_landmarks.push(entry);
        }
    }

    /// Compares the entry `number` with the head, if that names it.
    fn compare_with_head(&mut self, log: LogName, number: u64, hash: &Digest) {
        let Some(&head) = self.head.get(&log) else { return };
        if head.number != number {
            return;
        }
        self.head.remove(&log);
        if head.hash != Some(*hash) {
            self.findings.push(Finding::Rewritten(log, number));
        }
    }

    fn report(&mut self, finding: Finding) {
        if !self.has_enough() {
            self.findings.push(finding);
        }
    }
}

/// Whether a line that names the hash `previous` can follow the line at `before`.
fn is_linked(before: Position, previous: Option<Digest>) -> bool {
    let Some(previous) = previous else { return false };
    before.hash.is_none_or(|hash| hash == previous)
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = |numbers: &RangeInclusive<u64>| match (numbers.start(), numbers.end()) {
            (first, last) if first == last => format!("entry {first} is"),
            (first, last) => format!("entries {first} to {last} are"),
        };
        let (log, what) = match self {
            Self::Unreadable => return f.write_str("a line is not an entry of the audit log"),
            Self::Broken(log, at) => (log, format!("entry {at} or the one before it was changed")),
            Self::Missing(log, all) => (log, format!("{} missing or damaged", entries(all))),
            Self::Lost(log, all) => (log, format!("{} recorded as a gap", entries(all))),
            Self::Repeated(log, at) => (log, format!("entry {at} is repeated or out of order")),
            Self::Rewritten(log, at) => {
                (log, format!("the entries up to {at} differ from those of the head"))
            }
            Self::Truncated(log, at) => {
                (log, format!("the log ends before entry {at} of the head"))
            }
            Self::HeadGone(log, at) => {
                (log, format!("entry {at} of the head has expired or was removed"))
            }
            Self::Removed(log, all, time) => {
                let time = civil::format_utc(*time);
                (log, format!("{} removed, but too recent to expire: since {time}", entries(all)))
            }
        };
        write!(f, "{}: {what}", log.name())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::audit::{LogEntry, Positions, PositionsKind};
    use bellwether_json::object::ToJson;

    const DAY_MS: i64 = 86_400_000;
    const AGE_DAYS: u64 = 366;

    /// Verifies the entries `first` to `today` on that day. Each has the number of its day.
    fn verify(first: u64, today: u64, head: &Positions) -> (Vec<Finding>, Positions) {
        let time = |day: u64| Wall(day as i64 * DAY_MS);
        let age = Duration::from_hours(AGE_DAYS * 24);
        let mut verifier =
            Verifier::new(head.logs.clone()).keeping(head.landmarks.clone(), age, time(today));
        let mut previous = ORIGIN;
        for number in 1..=today {
            let json = LogEntry::by("ann", LogName::Changes, number, time(number)).to_json();
            let mut line = Vec::new();
            previous = chain::link(&json[..json.len() - 1], &previous, &mut line);
            if number >= first {
                verifier.line(line.trim_ascii_end());
            }
        }
        let landmarks = verifier.landmarks().to_vec();
        let (findings, logs) = verifier.finish();
        let head = Positions { logs: logs.unwrap(), landmarks, ..head.clone() };
        (findings, head.to_string().parse().unwrap())
    }

    #[test]
    fn the_first_entries_may_expire_but_not_be_removed_earlier() {
        let period_days = AGE_DAYS.div_ceil(PERIODS as u64);
        let (_, head) = verify(1, 400, &Positions::new(PositionsKind::Head));
        assert_eq!(head.landmarks.len(), PERIODS as usize);
        for today in [400, 401, 430, 700] {
            let oldest_kept = today - AGE_DAYS + 1;
            assert_eq!(verify(oldest_kept, today, &head).0, [], "{today}");
            let first = oldest_kept + period_days;
            let (findings, new_head) = verify(first, today, &head);
            assert_matches!(findings[..], [Finding::Removed(..)], "{today}");
            assert_eq!(verify(first, today, &new_head).0, [], "the new head acknowledges it");
        }
        let without_landmarks = Positions { landmarks: Vec::new(), ..head };
        assert_eq!(verify(399, 400, &without_landmarks).0, []);
    }
}
