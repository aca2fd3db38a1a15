//! `bellwether audit`: shows, follows and exports the audit log. `verify` checks it, and `deletion`
//! searches it for `why`.

mod deletion;
mod feed;
mod verify;

pub(crate) use deletion::{LastDeletion, last_deletion};
pub(crate) use verify::verify;

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::path::Path;
use std::process::ExitCode;

use crate::client::failure::Failure;
use crate::context::CliContext;
use crate::format::report::diff;
use crate::format::table::Format;
use crate::poll::pause;
use crate::replace::replace;
use bellwether_base::text::{escape_control, quoted};
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_scheduler::audit::{
    Bound, KeyChange, LogEntry, LogName, Position, Positions, PositionsKind,
};
use bellwether_sys::user;
use feed::FeedPage;

/// How many entries are shown unless the command line says otherwise, and at most with `--count`.
const COUNT: u64 = 50;
const COUNT_MAX: u64 = 100_000;
/// How many entries are requested at once.
const PAGE_ENTRIES: u64 = 1_000;
/// Most bytes of a file with a cursor or a head.
const POSITIONS_MAX_BYTES: u64 = 16_384;

/// An entry, and its line.
type Item = (LogEntry, Vec<u8>);

/// The entries of one log that are still to be shown.
struct Feed {
    log: LogName,
    items: VecDeque<Item>,
    /// Where the next request begins.
    bound: Bound,
    /// Whether the agent had no more entries at the last request.
    is_at_end: bool,
    /// How many entries the agent had not written then.
    pending: u64,
}

pub(crate) fn show(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let count = cx.line.number("count", COUNT_MAX).map_err(Failure::usage)?;
    let path = cx.line.option("cursor-file");
    let filter = cx.line.options.iter().find(|(option, _)| option.parameter.is_some());
    if let Some((filter, _)) = filter
        && path.is_some()
    {
        let why = "the cursor would pass entries that were not shown";
        return Err(Failure::usage(format!("--{} excludes --cursor-file: {why}", filter.name)));
    }
    let mut cursor = path.map(|path| read_cursor(cx, path)).transpose()?;
    let is_whole = cursor.is_some() || cx.line.has("all") || cx.line.has("since");
    let count = if is_whole { count } else { count.or(Some(COUNT)) };
    let mut feeds = Vec::new();
    for log in feed::offered(cx) {
        feeds.push(match count {
            Some(count) => Feed::of_last(cx, log, count)?,
            None => Feed::at(log, cursor.as_ref().map_or(Bound::Oldest, |it| bound_of(it, log))),
        });
    }
    if let Some(count) = count {
        let all: usize = feeds.iter().map(|feed| feed.items.len()).sum();
        for _ in count as usize..all {
            take_oldest(&mut feeds);
        }
    }
    let mut shown = 0;
    loop {
        let before = cursor.clone();
        shown += print_new(cx, &mut feeds, cursor.as_mut())?;
        if let Some((path, new)) = path.zip(cursor.as_ref())
            && cursor != before
        {
            write_cursor(path, new)?;
        }
        if !cx.line.has("follow") {
            break;
        }
        pause();
        for feed in &mut feeds {
            feed.is_at_end = false;
        }
    }
    if shown == 0
        && let Some(name) = cx.line.option("job")
        && !cx.client.has_job(name)?
        && !cx.client.group(name)?.is_empty()
    {
        return Err(cx.client.unknown(name));
    }
    if shown == 0
        && let Some(name) = cx.line.args.first()
        && !cx.client.has_job(name)?
    {
        // `audit check` must not pass for a successful `audit verify`.
        return Err(Failure::usage(format!(
            "{} is neither an action of audit nor a job with such entries",
            quoted(name)
        )));
    }
    // An export is silent while there is nothing new.
    let is_search = filter.is_some() && Format::of(cx) != Format::Json;
    if shown == 0 && (cx.is_terminal || is_search) {
        log::info!("no entry matches");
    }
    Ok(ExitCode::SUCCESS)
}

impl Feed {
    fn at(log: LogName, bound: Bound) -> Self {
        Self { log, items: VecDeque::new(), bound, is_at_end: false, pending: 0 }
    }

    /// A feed that begins with the last `count` entries.
    fn of_last(cx: &CliContext<'_>, log: LogName, count: u64) -> Result<Self, Failure> {
        let mut feed = Self { is_at_end: true, ..Self::at(log, Bound::Oldest) };
        let mut next = Some(Bound::Before(u64::MAX));
        while let Some(bound) = next
            && (feed.items.len() as u64) < count
        {
            let page = feed::page(cx, log, bound, count - feed.items.len() as u64)?;
            if feed.bound == Bound::Oldest {
                feed.bound = Bound::After(page.last);
            }
            next = page.next;
            for item in feed.items_of(page)? {
                feed.items.push_front(item);
            }
        }
        Ok(feed)
    }

    /// Requests pages until there is an entry, or the agent has no more.
    fn fill(
        &mut self,
        cx: &CliContext<'_>,
        mut cursor: Option<&mut Positions>,
    ) -> Result<(), Failure> {
        while self.items.is_empty() && !self.is_at_end {
            let page = feed::page(cx, self.log, self.bound, PAGE_ENTRIES)?;
            if let Some(cursor) = cursor.as_deref_mut() {
                check_node(cursor, &page)?;
            }
            if let Bound::After(after) = self.bound
                && after > page.last.saturating_add(page.pending)
            {
                return Err(Failure::refused(format!(
                    "{}: the log ends at entry {}, but entry {after} was shown before; if the node \
                     was replaced, move the cursor file away; see: bellwether help audit verify",
                    self.log.name(),
                    page.last
                )));
            }
            let end = match self.bound {
                Bound::After(after) => after.max(page.last),
                Bound::Oldest | Bound::Before(_) => page.last,
            };
            (self.bound, self.is_at_end) =
                (page.next.unwrap_or(Bound::After(end)), page.next.is_none());
            self.items = self.items_of(page)?.into();
        }
        Ok(())
    }

    fn items_of(&mut self, page: FeedPage) -> Result<Vec<Item>, Failure> {
        if std::mem::replace(&mut self.pending, page.pending) == 0 && page.pending > 0 {
            log::warn!("{}", feed::pending(self.log, page.pending));
        }
        page.lines.into_iter().map(|line| Ok((feed::entry(&line)?, line))).collect()
    }
}

/// Prints what the agent has by now, moves `cursor` behind it, and returns the number of entries.
fn print_new(
    cx: &CliContext<'_>,
    feeds: &mut [Feed],
    mut cursor: Option<&mut Positions>,
) -> Result<usize, Failure> {
    let mut shown = 0;
    loop {
        for feed in &mut *feeds {
            feed.fill(cx, cursor.as_deref_mut())?;
        }
        let Some((log, (entry, mut line))) = take_oldest(feeds) else { return Ok(shown) };
        let position = Position::of(&entry, &line);
        let before = cursor.as_deref_mut().and_then(|cursor| cursor.logs.insert(log, position));
        if let Some(Position { number, .. }) = before.filter(|before| !before.precedes(&line)) {
            return Err(Failure::refused(format!(
                "{}: the log does not continue after entry {number} of the cursor; it was changed \
                 or replaced. Move the cursor file away to export the log from its beginning",
                log.name()
            )));
        }
        if Format::of(cx) != Format::Json {
            let lines: String = text(cx, &entry).lines().map(|it| cx.wrap(it.into())).collect();
            line = lines.trim_end_matches('\n').into();
        } else if entry.is_gap() {
            log::warn!("{}", gap(&entry));
        }
        line.push(b'\n');
        cx.print(&line)?;
        shown += 1;
    }
}

fn take_oldest(feeds: &mut [Feed]) -> Option<(LogName, Item)> {
    let waiting = feeds.iter_mut().filter(|feed| !feed.items.is_empty());
    let feed = waiting.min_by_key(|feed| feed.items[0].0.time)?;
    Some((feed.log, feed.items.pop_front()?))
}

/// Where an export continues. A new one also shows what has expired already.
fn bound_of(cursor: &Positions, log: LogName) -> Bound {
    Bound::After(cursor.logs.get(&log).map_or(0, |position| position.number))
}

/// Each node numbers the entries of its own logs, so a cursor belongs to one node.
fn check_node(cursor: &mut Positions, page: &FeedPage) -> Result<(), Failure> {
    if cursor.node != page.node && cursor.logs.keys().any(|log| !log.is_shared()) {
        let ours = quoted(&cursor.node);
        let theirs = quoted(&page.node);
        return Err(Failure::refused(format!(
            "the cursor is for the logs of the node {ours}, but this is {theirs}; use one \
             file for each node"
        )));
    }
    cursor.node.clone_from(&page.node);
    Ok(())
}

/// The positions of this `kind` in the file `path`; `None` if it does not exist.
fn read_positions(
    cx: &CliContext<'_>,
    path: &str,
    kind: PositionsKind,
) -> Result<Option<Positions>, Failure> {
    let failed = |why: String| Failure::refused(format!("{}: {why}", escape_control(path)));
    let bytes = match (cx.world.read_file)(Path::new(path), POSITIONS_MAX_BYTES) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => bytes.map_err(|error| failed(error.to_string()))?,
    };
    match String::from_utf8_lossy(&bytes).parse::<Positions>() {
        Ok(found) if found.kind == kind => Ok(Some(found)),
        Ok(found) => Err(failed(format!("is a {}, not a {}", found.kind.name(), kind.name()))),
        Err(line) => Err(failed(format!("line {line} was not written by bellwether audit"))),
    }
}

/// Reads the cursor, and makes sure that it can be written before anything is printed.
fn read_cursor(cx: &CliContext<'_>, path: &str) -> Result<Positions, Failure> {
    let kind = PositionsKind::Cursor;
    let cursor = read_positions(cx, path, kind)?.unwrap_or(Positions::new(kind));
    write_cursor(path, &cursor).map(|()| cursor)
}

fn write_cursor(path: &str, cursor: &Positions) -> Result<(), Failure> {
    let owner = (user::uid(), user::gid());
    replace(Path::new(path), cursor.to_string().as_bytes(), owner, 0o600)
        .map_err(|error| Failure::refused(format!("{}: {error}", escape_control(path))))
}

/// An entry for people: one line, and the diff of each changed key.
fn text(cx: &CliContext<'_>, entry: &LogEntry) -> String {
    let time = entry.time.map_or("-".to_owned(), |time| civil::format_in(time.second(), cx.zone()));
    if entry.is_gap() {
        return format!("{time}  gap  {}", gap(entry));
    }
    let LogEntry { user, from, action, name, request, status, count, .. } = entry;
    // A caller with a scope gets neither the author nor the name.
    if entry.log == LogName::Changes.name() && entry.version == 0 {
        return format!("{time}  {action}  {}", entry.note).trim_end().to_owned();
    }
    let caller = match (user.is_empty(), from.is_empty()) {
        (true, true) => "various".to_owned(),
        _ if !entry.login.is_empty() => format!("{user} for {}", entry.login),
        _ if !entry.via.is_empty() => format!("{user} via {}", entry.via),
        (false, false) => format!("{user} from {from}"),
        _ => format!("{user}{from}"),
    };
    let object = match (*status, *count) {
        (0, 0) => name.to_string(),
        (0, _) => format!("various requests: {count}"),
        (_, 1) => format!("{request} with {status}"),
        _ => format!("{request} with {status}, {count} more times"),
    };
    let shown = |at: Wall| civil::format_in(at.second(), cx.zone());
    // Only a planned silence has both times.
    let preposition = if entry.until.is_some() { "from" } else { "for" };
    let details = [
        entry.rolled_back_to.map(|version| format!(" to version {version}")),
        entry.scheduled_for.map(|at| format!(" {preposition} {}", shown(at))),
        entry.until.map(|until| format!(" until {}", shown(until))),
        entry.since.map(|since| format!(" with its due times since {}", shown(since))),
    ];
    let mut details: String = details.into_iter().flatten().collect();
    if !entry.params.is_empty() {
        details += &format!(" with {}", entry.params);
    }
    if !entry.force.is_empty() {
        details += &format!(" despite a {}", entry.force.to_string().replace('_', " "));
    }
    if entry.kill {
        details += " and its processes";
    }
    if !entry.note.is_empty() {
        details += &format!(": {}", entry.note);
    }
    if !entry.reason.is_empty() {
        let job = if name.is_empty() { String::new() } else { format!("job {name}: ") };
        details += &format!("\n    {job}{}", entry.reason);
    }
    let rest = format!("{object}{details}");
    let head = format!("{time}  {caller}  {action}  {}", rest.strip_prefix(": ").unwrap_or(&rest));
    let mut lines = format!("{}\n", head.trim_end());
    for KeyChange { key, old, new } in &entry.changes {
        lines += &diff(key.raw(), old, new);
    }
    lines.trim_end_matches('\n').to_owned()
}

fn gap(entry: &LogEntry) -> String {
    let log = &entry.log;
    let first = entry.first();
    let last = entry.number;
    let reason = &entry.reason;
    format!("{log}: the entries {first} to {last} are missing: {reason}")
}
