//! The comment that replaces a moved line of a crontab:
//!
//! ```text
//! #bellwether backup.ann.db1 2026-01-02T03:04:15Z 0 3 * * * /usr/local/bin/backup
//! ```
//!
//! It names the job and the time after which cron no longer runs the line. A comment with the
//! checksum of the variables follows the last one. A crontab need not be UTF-8, so all other bytes
//! stay as they are.

use std::collections::BTreeMap;

use bellwether_base::exec::crontab::{
    CHECKSUM_PREFIX, MOVED_LINE_PREFIX as PREFIX, MovedLine, checksum_comment,
};
use bellwether_base::ident::check_job_name;
use bellwether_base::time::Wall;
use bellwether_cron::civil;

/// A line that was moved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Marker<'a> {
    pub(super) job: &'a str,
    /// Later due times belong to the job.
    pub(super) since: Wall,
    /// The original line, with its newline.
    pub(super) original: &'a [u8],
}

/// The lines of `crontab` with their newlines, and their numbers from 1.
pub(super) fn lines(crontab: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    (1..).zip(crontab.split_inclusive(|&byte| byte == b'\n'))
}

/// The marker that `line` is.
pub(super) fn parse(line: &[u8]) -> Option<Marker<'_>> {
    let MovedLine { job, since, original } = MovedLine::split(line)?;
    let job = str::from_utf8(job).ok().filter(|job| check_job_name(job).is_ok())?;
    let since = civil::parse_rfc3339(str::from_utf8(since).ok()?)?;
    Some(Marker { job, since, original })
}

/// `crontab` with markers in place of the lines in `jobs`, which has names by line number.
pub(super) fn comment_out(crontab: &[u8], jobs: &BTreeMap<usize, String>, since: Wall) -> Vec<u8> {
    let since = civil::format_utc(since.second().wall());
    let last = jobs.keys().next_back().copied();
    let mut marked = Vec::new();
    for (number, line) in needed_lines(crontab) {
        let start = marked.len();
        if let Some(job) = jobs.get(&number) {
            marked.extend(format!("{PREFIX}{job} {since} ").as_bytes());
        }
        marked.extend(line);
        if Some(number) == last {
            // Nothing can follow a line without a newline.
            let at = if line.ends_with(b"\n") { marked.len() } else { start };
            let comment = checksum_comment(&marked);
            marked.splice(at..at, comment.into_bytes());
        }
    }
    marked
}

/// `crontab` with the original lines in place of the markers whose number `is_wanted`.
pub(super) fn restore(crontab: &[u8], is_wanted: impl Fn(usize) -> bool) -> Vec<u8> {
    let mut restored = Vec::new();
    for (number, line) in lines(crontab) {
        match parse(line) {
            Some(marker) if is_wanted(number) => restored.extend(marker.original),
            _ => restored.extend(line),
        }
    }
    restored
}

/// `crontab` without its checksums if no marker is left.
pub(super) fn tidied(crontab: &[u8]) -> Vec<u8> {
    needed_lines(crontab).flat_map(|(_, line)| line).copied().collect()
}

/// The [`lines`] of `crontab`, without the checksums if it has no marker.
fn needed_lines(crontab: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let has_marker = lines(crontab).any(|(_, line)| parse(line).is_some());
    lines(crontab).filter(move |(_, line)| has_marker || !is_checksum(line))
}

/// `crontab` with empty lines in place of the markers and checksums, which are no notes for the
/// lines below.
pub(super) fn blanked(crontab: &[u8]) -> Vec<u8> {
    let mut kept = Vec::new();
    for (_, line) in lines(crontab) {
        let is_ours = parse(line).is_some() || is_checksum(line);
        kept.extend(if is_ours { b"\n" } else { line });
    }
    kept
}

fn is_checksum(line: &[u8]) -> bool {
    line.starts_with(CHECKSUM_PREFIX.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bellwether_base::exec::crontab::outdated_checksums;

    #[test]
    fn only_the_chosen_lines_change_and_all_bytes_come_back() {
        let crontab = b"A=\xfc\n  0 3 * * *  a \r\n#bellwether is nice\n@daily b\n@daily c";
        let jobs = BTreeMap::from([(2, "a".to_owned()), (5, "c".to_owned())]);
        let marked = comment_out(crontab, &jobs, Wall(15_500));
        let start = b"A=\xfc\n#bellwether a 1970-01-01T00:00:15Z   0 3 * * *  a \r\n\
            #bellwether is nice\n@daily b\n";
        let checksum = checksum_comment(b"A=\xfc");
        let end = b"#bellwether c 1970-01-01T00:00:15Z @daily c";
        let wanted = [start, checksum.as_bytes(), end].concat();
        assert_eq!(marked.escape_ascii().to_string(), wanted.escape_ascii().to_string());
        assert_eq!(tidied(&restore(&marked, |_| true)), crontab);
        assert_eq!(tidied(&restore(&marked, |_| false)), marked);
        assert_eq!(blanked(&marked), b"A=\xfc\n\n#bellwether is nice\n@daily b\n\n\n");
    }

    #[test]
    fn a_later_migration_hides_no_change_and_inherits_none_from_an_undo_by_hand() {
        let jobs = BTreeMap::from([(4, "b".to_owned())]);
        let old = checksum_comment(b"A=1");
        for (first, wanted) in
            [("#bellwether a 1970-01-01T00:00:15Z @daily a", &[3][..]), ("@daily a", &[])]
        {
            let crontab = format!("A=2\n{first}\n{old}@daily b\n");
            let marked = comment_out(crontab.as_bytes(), &jobs, Wall(0));
            assert!(marked.ends_with(checksum_comment(b"A=2").as_bytes()));
            let outdated = outdated_checksums(&marked).into_iter().map(|(number, _)| number);
            assert_eq!(outdated.collect::<Vec<_>>(), wanted, "{first}");
        }
    }

    #[test]
    fn a_comment_that_only_looks_like_a_marker_is_none() {
        for line in [
            "#bellwether a 1970-01-01T00:00:15Z",
            "#bellwether a today @daily a",
            "#bellwether ../a 1970-01-01T00:00:15Z @daily a",
            "##bellwether a 1970-01-01T00:00:15Z @daily a",
        ] {
            assert_eq!(parse(line.as_bytes()), None, "{line}");
        }
    }
}
