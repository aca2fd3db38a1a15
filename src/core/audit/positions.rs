//! A position in each log of one node, as text: the cursor of an export, or the head of a chain.
//!
//! ```text
//! head alpha
//! changes 12 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use bellwether_base::ident::Digest;

use super::chain::{from_hex, hash, to_hex, unlink};
use super::{LogEntry, LogName};

/// The positions in the logs of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Positions {
    /// What they are for.
    pub kind: PositionsKind,
    /// The name of the node, to which the logs that are not shared belong; empty if unknown.
    pub node: String,
    /// The logs that have a position.
    pub logs: BTreeMap<LogName, Position>,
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
        Self { kind, node: String::new(), logs: BTreeMap::new() }
    }
}

impl Position {
    /// The position of `entry`, whose line without its newline is `line`.
    pub fn of(entry: &LogEntry, line: &[u8]) -> Self {
        Self { number: entry.number, hash: unlink(line).map(|_| hash(line)) }
    }

    /// Whether `line` follows this position in its chain, as far as the two can tell.
    pub fn precedes(&self, line: &[u8]) -> bool {
        self.hash.zip(unlink(line)).is_none_or(|(hash, (_, previous))| hash == previous)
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
        Ok(())
    }
}

impl FromStr for Positions {
    /// The number of the first invalid line, from 1.
    type Err = usize;

    fn from_str(text: &str) -> Result<Self, usize> {
        let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1..);
        let (first, _) = lines.next().ok_or(1_usize)?;
        let (word, node) = first.split_once(' ').unwrap_or((first, ""));
        let mut kinds = [PositionsKind::Cursor, PositionsKind::Head].into_iter();
        let kind = kinds.find(|kind| kind.name() == word).ok_or(1_usize)?;
        let mut logs = BTreeMap::new();
        for (line, at) in lines.filter(|(line, _)| !line.is_empty()) {
            let (log, position) = position(line).ok_or(at)?;
            if logs.insert(log, position).is_some() {
                return Err(at);
            }
        }
        Ok(Self { kind, node: node.to_owned(), logs })
    }
}

fn position(line: &str) -> Option<(LogName, Position)> {
    let mut words = line.split_whitespace();
    let log = LogName::from_name(words.next()?)?;
    let number = words.next()?.parse().ok()?;
    let hash = match words.next() {
        Some(hex) => Some(from_hex(hex.as_bytes())?),
        None => None,
    };
    words.next().is_none().then_some((log, Position { number, hash }))
}
