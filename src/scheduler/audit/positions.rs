//! A position in each log of one node, as text: the cursor of an export, or the head of a chain.
//!
//! ```text
//! head alpha
//! changes 12 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08
//! age 31622400
//! kept changes 1 2026-12-26T08:14:03Z
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use bellwether_base::ident::Digest;
use bellwether_base::text::{from_hex, to_hex, utf8};
use bellwether_base::time::Wall;
use bellwether_cron::civil;

use super::chain::{hash, unlink};
use super::{LogEntry, LogName};

/// The first word in the line of a landmark.
const KEPT: &str = "kept";
/// What precedes the age, in seconds.
const AGE: &str = "age ";

/// The positions in the logs of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Positions {
    /// What they are for.
    pub kind: PositionsKind,
    /// The name of the node, to which the logs that are not shared belong; empty if unknown.
    pub node: String,
    /// The logs that have a position.
    pub logs: BTreeMap<LogName, Position>,
    /// How long the logs of a head must keep their entries.
    pub age: Option<Duration>,
    /// The landmarks of a head.
    pub landmarks: Vec<Landmark>,
}

/// An entry that a log must keep until it is old enough to expire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Landmark {
    /// Its log.
    pub log: LogName,
    /// Its number.
    pub number: u64,
    /// Its time.
    pub time: Wall,
}

/// What positions are for. One kind must not replace the other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PositionsKind {
    /// The last entries that were exported.
    Cursor,
    /// The last entries that were verified.
    Head,
}

impl PositionsKind {
    /// The first word of the text.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cursor => "cursor",
            Self::Head => "head",
        }
    }
}

impl Positions {
    /// The positions before all entries.
    pub fn new(kind: PositionsKind) -> Self {
        Self { kind, node: String::new(), logs: BTreeMap::new(), age: None, landmarks: Vec::new() }
    }
}

impl Position {
    /// The position of `entry`, whose line without its newline is `line`.
    pub fn of(entry: &LogEntry, line: &[u8]) -> Self {
        let hash = if unlink(line).is_some() { Some(hash(line)) } else { None };
        Self { number: entry.number, hash }
    }

    /// Whether `line` follows this position in its chain, as far as the two can tell.
    pub fn precedes(&self, line: &[u8]) -> bool {
        match (self.hash, unlink(line)) {
            (Some(hash), Some((_, previous))) => hash == previous,
            (None, _) | (_, None) => true,
        }
    }
}

/// One entry of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// Its number.
    pub number: u64,
    /// The hash of its line; `None` for a gap that is not stored.
    pub hash: Option<Digest>,
}

impl fmt::Display for Positions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", format!("{} {}", self.kind.name(), self.node).trim_end())?;
        for (log, Position { number, hash }) in &self.logs {
            let hash = hash.map(|hash| format!(" {}", to_hex(&hash))).unwrap_or_default();
            writeln!(f, "{} {number}{hash}", log.name())?;
        }
        if let Some(age) = self.age {
            writeln!(f, "{AGE}{}", age.as_secs())?;
        }
        for Landmark { log, number, time } in &self.landmarks {
            writeln!(f, "{KEPT} {} {number} {}", log.name(), civil::format_utc(*time))?;
        }
        Ok(())
    }
}

impl FromStr for Positions {
    /// The number of the first invalid line, from 1.
    type Err = usize;

    fn from_str(text: &str) -> Result<Self, usize> {
        let text = utf8(text.as_bytes()).map_err(|error| error.line)?;
        let mut lines = text.lines().map(str::trim).zip(1..);
        let (first, _) = lines.next().ok_or(1_usize)?;
        let (word, node) = first.split_once(' ').unwrap_or((first, ""));
        let mut kinds = [PositionsKind::Cursor, PositionsKind::Head].into_iter();
        let kind = kinds.find(|kind| kind.name() == word).ok_or(1_usize)?;
        let mut logs = BTreeMap::new();
        let mut age = None;
        let mut landmarks = Vec::new();
        for (line, at) in lines.filter(|(line, _)| !line.is_empty()) {
            if let Some(seconds) = line.strip_prefix(AGE) {
                age = Some(Duration::from_secs(seconds.trim().parse().map_err(|_| at)?));
                continue;
            }
            if let Some(landmark) = landmark(line) {
                landmarks.push(landmark);
                continue;
            }
            let (log, position) = position(line).ok_or(at)?;
            if logs.insert(log, position).is_some() {
                return Err(at);
            }
        }
        Ok(Self { kind, node: node.to_owned(), logs, age, landmarks })
    }
}

fn landmark(line: &str) -> Option<Landmark> {
    let [KEPT, log, number, time] = Vec::from_iter(line.split_whitespace())[..] else {
        return None;
    };
    let log = LogName::from_name(log)?;
    Some(Landmark { log, number: number.parse().ok()?, time: civil::parse_rfc3339(time)? })
}

fn position(line: &str) -> Option<(LogName, Position)> {
    let mut words = line.split_whitespace();
    let log = LogName::from_name(words.next()?)?;
    let number = words.next()?.parse().ok()?;
    let hash = match words.next() {
        Some(hex) => Some(from_hex(hex.as_bytes())?),
        None => None,
    };
    if words.next().is_some() {
        return None;
    }
    Some((log, Position { number, hash }))
}
