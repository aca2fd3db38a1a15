//! The log of the two daemons, agent and launcher. It writes to standard error and never blocks an
//! event loop.
//!
//! It implements the logger of the crate `log`. The key-value pairs of a macro call become the
//! fields of a line. If standard error is a full pipe or is closed, lines are dropped and counted.
//! A line is `key=value` text or a JSON object; control characters are escaped. A message that
//! repeats too often is suppressed for a while, so that a recurring fault does not fill the disk;
//! another line then says how often. In the journal, a line begins with its priority.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use log::kv::{Error, Key, Value as FieldValue, VisitSource};
use log::{LevelFilter, Log, Metadata, Record};

use bellwether_base::text::{escape_control, escape_json, shortened};
use bellwether_base::time::Mono;

use crate::{clock, file, service};

/// The target of lines with the output of runs, whose number the caller limits.
pub const OUTPUT: &str = "output";
/// The target of lines about the ends of runs, whose limit is [`RUN_ENDS_MAX`].
pub const RUN_END: &str = "run_end";
/// Maximum length of a line, in bytes. A write of this size to a pipe is atomic.
const LINE_MAX_BYTES: usize = 4_096;
/// How often one message may be written in one window. A job that has had no such line in the
/// window still gets one, so that jobs which fail all the time don't hide another one.
const REPEATS_MAX: u32 = 20;
/// Most jobs that get such a line.
const JOBS_MAX: usize = 200;
/// Like [`REPEATS_MAX`], for the ends of runs. Each result has a message of its own, so successes
/// never displace failures.
const RUN_ENDS_MAX: u32 = 1_000;
const WINDOW: Duration = Duration::from_secs(10);
/// The size of a pipe that takes the output of several runs at once.
const WIDE_PIPE_BYTES: usize = 1 << 20;

static LOG: OnceLock<DaemonLog> = OnceLock::new();

/// Gets the level, the text and the fields of each line. Returns whether it has taken the line,
/// which otherwise goes to standard error. It must neither block nor log.
pub type LineSink = fn(log::Level, &str, &[(String, String)]) -> bool;

/// The sink of this process, if it has one.
pub static SINK: OnceLock<LineSink> = OnceLock::new();

/// Makes this process log to standard error: messages of the level `least` and above, as JSON
/// objects or as text. Only the first call in a process has an effect on the format.
pub fn start(least: LevelFilter, json: bool) {
    let is_journal = service::is_stderr_journal();
    let _ = log::set_logger(LOG.get_or_init(|| DaemonLog {
        json,
        is_journal,
        lines: Mutex::default(),
    }));
    log::set_max_level(least);
}

#[derive(Debug)]
struct DaemonLog {
    json: bool,
    /// Whether standard error is connected to journald(8), which adds the time itself.
    is_journal: bool,
    lines: Mutex<LineCounts>,
}

/// Counts the messages that were not written.
#[derive(Debug, Default)]
struct LineCounts {
    /// Lines that standard error could not take since the last one that it took.
    dropped: u64,
    /// The texts of messages are constant, so there are few.
    seen: BTreeMap<MessageKey, Repeats>,
}

/// Lines with the same key share a limit.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct MessageKey {
    message: String,
    max: u32,
}

/// How often a message was suppressed in one window.
#[derive(PartialEq, Eq, Debug)]
struct Suppressed {
    message: String,
    count: u32,
}

/// How often a message came since its window began.
#[derive(Debug, Default)]
struct Repeats {
    since: Mono,
    written: u32,
    suppressed: u32,
    /// The jobs that were named, at most [`JOBS_MAX`].
    jobs: BTreeSet<String>,
}

impl Repeats {
    fn has_window_ended(&self, now: Mono) -> bool {
        now.since(self.since) >= WINDOW
    }
}

/// The fields of a line, in their order.
#[derive(Default)]
struct LineFields(Vec<(String, String)>);

impl LineFields {
    fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(key, _)| key == name)?;
        Some(value)
    }
}

impl<'a> VisitSource<'a> for LineFields {
    fn visit_pair(&mut self, key: Key<'a>, value: FieldValue<'a>) -> Result<(), Error> {
        self.0.push((key.to_string(), value.to_string()));
        Ok(())
    }
}

/// When [`report_suppressed`] must be called at the latest, in nanoseconds of the monotonic clock.
static REPORT_AT: AtomicU64 = AtomicU64::new(NEVER.0);
const NEVER: Mono = Mono(u64::MAX);

/// Logs how many lines were suppressed in the windows that have ended. Returns when to call it
/// again; `None` if no other line was suppressed.
pub fn report_suppressed(now: Mono) -> Option<Mono> {
    if REPORT_AT.load(Ordering::Relaxed) <= now.0
        && let Some(log) = LOG.get()
    {
        log.flush_until(now);
    }
    let next = Mono(REPORT_AT.load(Ordering::Relaxed));
    if next == NEVER { None } else { Some(next) }
}

impl Log for DaemonLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= log::max_level()
    }

    fn log(&self, record: &Record<'_>) {
        let message = record.args().to_string();
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        let now = clock::mono();
        self.write_suppressed(&mut lines, now);
        let mut fields = LineFields::default();
        // This returns only errors of the visitor, and this visitor never fails.
        let _ = record.key_values().visit(&mut fields);
        let job = fields.get("job");
        let is_admitted = match record.target() {
            OUTPUT => true,
            RUN_END => lines.admit(&message, RUN_ENDS_MAX, job, now),
            _ => lines.admit(&message, REPEATS_MAX, job, now),
        };
        if is_admitted {
            self.write(record.level(), &message, fields, &mut lines);
        }
        REPORT_AT.store(lines.report_at().0, Ordering::Relaxed);
    }

    /// Reports all suppressed lines, even if their windows have not ended.
    fn flush(&self) {
        self.flush_until(NEVER);
    }
}

impl LineCounts {
    /// Counts `message`, which may be about `job`, against its limit `max`. Returns whether it may
    /// be written.
    fn admit(&mut self, message: &str, max: u32, job: Option<&str>, now: Mono) -> bool {
        let key = MessageKey { message: message.to_owned(), max };
        let repeats = self.seen.entry(key).or_default();
        if repeats.written == 0 || repeats.has_window_ended(now) {
            *repeats = Repeats { since: now, ..Repeats::default() };
        }
        let mut is_new_job = false;
        if let Some(job) = job
            && repeats.jobs.len() < JOBS_MAX
        {
            is_new_job = repeats.jobs.insert(job.to_owned());
        }
        if is_new_job || repeats.written < max {
            repeats.written += 1;
            true
        } else {
            repeats.suppressed += 1;
            false
        }
    }

    /// When the first window ends in which a message was suppressed; [`NEVER`] if there is none.
    fn report_at(&self) -> Mono {
        let over_limit = self.seen.values().filter(|repeats| repeats.suppressed > 0);
        over_limit.map(|repeats| repeats.since + WINDOW).min().unwrap_or(NEVER)
    }

    /// Removes the messages that were suppressed in a window that has ended at `now`.
    fn take_suppressed(&mut self, now: Mono) -> Vec<Suppressed> {
        let mut taken = Vec::new();
        self.seen.retain(|key, repeats| {
            let is_due = repeats.suppressed > 0 && repeats.has_window_ended(now);
            if is_due {
                taken.push(Suppressed { message: key.message.clone(), count: repeats.suppressed });
            }
            !is_due
        });
        taken
    }
}

impl DaemonLog {
    fn flush_until(&self, now: Mono) {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        self.write_suppressed(&mut lines, now);
        REPORT_AT.store(lines.report_at().0, Ordering::Relaxed);
    }

    /// Writes how often each message was suppressed, if its window has ended.
    fn write_suppressed(&self, lines: &mut LineCounts, now: Mono) {
        for Suppressed { message, count } in lines.take_suppressed(now) {
            let fields = vec![("of".into(), message), ("count".into(), count.to_string())];
            let message = "repeated messages suppressed";
            self.write(log::Level::Warn, message, LineFields(fields), lines);
        }
    }

    fn write(
        &self,
        level: log::Level,
        message: &str,
        mut fields: LineFields,
        lines: &mut LineCounts,
    ) {
        if lines.dropped > 0 {
            fields.0.push(("lines_dropped".into(), lines.dropped.to_string()));
        }
        let line = self.line(level, message, &fields.0);
        let is_taken = match SINK.get() {
            Some(sink) => sink(level, &line, &fields.0),
            None => false,
        };
        if is_taken || write_to_stderr(&line).is_ok() {
            lines.dropped = 0;
        } else {
            lines.dropped += 1;
        }
    }

    /// Formats a line. If it is too long, shortens the longest values, so that a JSON object stays
    /// valid.
    fn line(&self, level: log::Level, message: &str, fields: &[(String, String)]) -> String {
        let prefix = if self.is_journal { priority_prefix(level) } else { "" };
        let mut value_max = LINE_MAX_BYTES;
        loop {
            let mut line = prefix.to_owned() + &self.line_with(level, message, fields, value_max);
            if line.len() < LINE_MAX_BYTES || value_max == 0 {
                line.push('\n');
                return line;
            }
            value_max /= 2;
        }
    }

    fn line_with(
        &self,
        level: log::Level,
        message: &str,
        fields: &[(String, String)],
        value_max: usize,
    ) -> String {
        let time = if self.is_journal { None } else { Some(clock::now().wall.rfc3339()) };
        let level = level.as_str().to_lowercase();
        if self.json {
            // `BTreeMap::from` would add a sorting routine to the launcher, whose size is limited.
            let mut members = BTreeMap::new();
            members.insert("level", level.as_str());
            members.insert("msg", message);
            if let Some(time) = &time {
                members.insert("time", time);
            }
            for (key, value) in fields {
                members.insert(key, shortened(value, value_max));
            }
            return json_object(&members);
        }
        let mut text = String::new();
        if let Some(time) = time {
            text.push_str(&format!("time={time} "));
        }
        text.push_str(&format!("level={level} msg=\"{}\"", escape_control(message)));
        for (key, value) in fields {
            let value = text_value(shortened(value, value_max));
            text.push_str(&format!(" {key}={value}"));
        }
        text
    }
}

/// Makes room for the output of a run, if standard error is a pipe. The usual size holds only a few
/// hundred lines, and the reader may not be scheduled while they are written.
pub fn widen_pipe() {
    let _ = rustix::pipe::fcntl_setpipe_size(io::stderr(), WIDE_PIPE_BYTES);
}

/// Writes `line`, unless that would block.
fn write_to_stderr(line: &str) -> io::Result<()> {
    let stderr = io::stderr();
    if !file::is_writable(stderr.as_fd())? {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    stderr.lock().write_all(line.as_bytes())
}

/// The prefix from which journald takes the priority of a line, sd-daemon(3).
fn priority_prefix(level: log::Level) -> &'static str {
    match level {
        log::Level::Error => "<3>",
        log::Level::Warn => "<4>",
        log::Level::Info => "<6>",
        log::Level::Debug | log::Level::Trace => "<7>",
    }
}

/// The first `bytes_max` bytes of `text`, or fewer so that no character is cut.
pub fn cut(text: &str, bytes_max: usize) -> &str {
    shortened(text, bytes_max)
}

/// Returns `value` unchanged, or in quotes if it contains a character that could end the value.
fn text_value(value: &str) -> String {
    let plain = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '=' | '\\');
    if !value.is_empty() && value.chars().all(plain) {
        return value.to_owned();
    }
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", escape_control(&escaped))
}

fn json_object(members: &BTreeMap<&str, &str>) -> String {
    let mut encoded = Vec::new();
    for (key, value) in members {
        encoded.push(format!("{}:{}", json_string(key), json_string(value)));
    }
    format!("{{{}}}", encoded.join(","))
}

/// `text` as a JSON string without control characters.
fn json_string(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    let escaped = escaped.replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t");
    format!("\"{}\"", escape_json(&escaped))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_value_never_ends_its_field_or_line() {
        for (value, shown) in [
            ("plain", "plain"),
            ("/a/path.x:80", "/a/path.x:80"),
            ("", "\"\""),
            ("two words", "\"two words\""),
            ("a=b", "\"a=b\""),
            ("say \"hi\"", "\"say \\\"hi\\\"\""),
            ("line\nlevel=error", "\"line\\nlevel=error\""),
            ("\x1b[2J", "\"\\x1b[2J\""),
        ] {
            assert_eq!(text_value(value), shown);
        }
    }

    fn suppressed(message: &str, count: u32) -> Suppressed {
        Suppressed { message: message.to_owned(), count }
    }

    fn log(json: bool) -> DaemonLog {
        DaemonLog { json, is_journal: false, lines: Mutex::default() }
    }

    #[test]
    fn a_line_in_the_journal_has_its_priority_and_no_time() {
        use log::Level::{Debug, Error, Info, Warn};
        for (json, level, value, wanted) in [
            (false, Error, "a", r#"<3>level=error msg="m" x=a"#),
            (false, Warn, "<0>", r#"<4>level=warn msg="m" x=<0>"#),
            (false, Info, "\n<0>a\r\0", r#"<6>level=info msg="m" x="\n<0>a\r\x00""#),
            (false, Debug, "a", r#"<7>level=debug msg="m" x=a"#),
            (true, Warn, "\n<0>a\0", r#"<4>{"level":"warn","msg":"m","x":"\n<0>a\u0000"}"#),
        ] {
            let journal = DaemonLog { is_journal: true, ..log(json) };
            let fields = [("x".to_owned(), value.to_owned())];
            assert_eq!(journal.line(level, "m", &fields), format!("{wanted}\n"));
            assert!(!log(json).line(level, "m", &fields).starts_with('<'));
        }
    }

    #[test]
    fn the_values_of_a_long_line_are_shortened() {
        for long in ["é", "\"", "\\", "\u{1b}", "\u{9b}", "x", " "] {
            let long = long.repeat(LINE_MAX_BYTES);
            let fields = [("x", long.as_str()), ("short", "kept"), ("y", &long)];
            let fields = fields.map(|(key, value)| (key.to_owned(), value.to_owned()));
            for json in [false, true] {
                let line = log(json).line(log::Level::Info, "long", &fields);
                assert!(line.len() <= LINE_MAX_BYTES && line.len() > 512, "{}", line.len());
                let text = line.strip_suffix('\n').unwrap();
                assert!(!text.contains(|c: char| c.is_control()), "{text:?}");
                assert!(text.contains("kept"), "{text}");
                if json {
                    let read: Value = serde_json::from_str(text).unwrap();
                    assert_eq!((&read["msg"], &read["short"]), (&"long".into(), &"kept".into()));
                }
            }
        }
    }

    #[test]
    fn a_line_of_json_has_no_control_characters_and_keeps_its_values() {
        let value = "\u{1b}[2J\u{9b}31m\u{7f}\r\n\t\0\\n\"é\\";
        let line = log(true).line(log::Level::Warn, "odd", &[("x".to_owned(), value.to_owned())]);
        assert!(!line.trim_end().contains(|c: char| c.is_control()), "{line:?}");
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["x"], value);
    }

    #[test]
    fn a_message_that_repeats_is_limited() {
        let mut lines = LineCounts::default();
        let written = (0..100).filter(|_| lines.admit("again", REPEATS_MAX, None, Mono(0))).count();
        assert_eq!(written, REPEATS_MAX as usize);
        assert!(lines.admit("another", REPEATS_MAX, None, Mono(0)));
        assert!(lines.admit("again", REPEATS_MAX, None, Mono(0) + WINDOW));
    }

    #[test]
    fn jobs_that_fail_all_the_time_do_not_hide_another_one() {
        let mut lines = LineCounts::default();
        let mut written = |job: &str, count: usize| {
            (0..count)
                .filter(|_| lines.admit("run failed", REPEATS_MAX, Some(job), Mono(0)))
                .count()
        };
        assert_eq!(written("often", 100), REPEATS_MAX as usize);
        assert_eq!((written("rare", 1), written("rare", 1)), (1, 0));
        let more = (0..2 * JOBS_MAX).map(|n| written(&n.to_string(), 1)).sum::<usize>();
        assert_eq!(more, JOBS_MAX - 2);
        assert_eq!(lines.take_suppressed(Mono(0) + WINDOW)[0].count as usize, 81 + JOBS_MAX + 2);
    }

    #[test]
    fn a_flood_of_successes_is_counted_and_suppresses_no_failure() {
        let mut lines = LineCounts::default();
        for (message, max, count, wanted) in [
            ("run succeeded", RUN_ENDS_MAX, RUN_ENDS_MAX + 7, RUN_ENDS_MAX),
            ("run failed", REPEATS_MAX, REPEATS_MAX, REPEATS_MAX),
            ("run failed", RUN_ENDS_MAX, RUN_ENDS_MAX, RUN_ENDS_MAX),
        ] {
            let written = (0..count).filter(|_| lines.admit(message, max, Some("a"), Mono(0)));
            assert_eq!(written.count(), wanted as usize, "{message}");
        }
        assert_eq!(lines.take_suppressed(NEVER), [suppressed("run succeeded", 7)]);
    }

    /// The next such message may come a day later.
    #[test]
    fn suppressed_lines_are_reported_when_their_window_ends() {
        let mut lines = LineCounts::default();
        for (message, count, at) in [("again", 100, 0), ("few", REPEATS_MAX, 0), ("later", 25, 1)] {
            for _ in 0..count {
                lines.admit(message, REPEATS_MAX, None, Mono(at));
            }
        }
        let end = Mono(0) + WINDOW;
        assert_eq!(lines.report_at(), end);
        assert_eq!(lines.take_suppressed(Mono(end.0 - 1)), []);
        assert_eq!(lines.take_suppressed(end), [suppressed("again", 100 - REPEATS_MAX)]);
        assert_eq!(lines.report_at(), Mono(1) + WINDOW);
        assert_eq!(lines.take_suppressed(Mono(1) + WINDOW), [suppressed("later", 5)]);
        assert_eq!(lines.report_at(), NEVER);
    }
}
