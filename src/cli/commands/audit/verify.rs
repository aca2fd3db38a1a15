//! `bellwether audit verify`: checks the hash chains of the audit log, and prints their head.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::ops::ControlFlow;
use std::path::Path;
use std::process::ExitCode;

use bellwether_api_types::types::Member;
use bellwether_base::sort::StableSort;
use bellwether_base::text::{NOT_UTF8, escape_control, quoted, undecoded_lines};
use bellwether_cron::civil;
use bellwether_scheduler::audit::{
    Bound, Finding, LogEntry, LogName, PAGE_BYTES, Positions, PositionsKind, Verifier,
};

use super::{PAGE_ENTRIES, feed, read_positions};
use crate::client::failure::Failure;
use crate::context::CliContext;

pub(crate) fn verify(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let has_files = !cx.line.args.is_empty();
    let mut logs = if has_files { feed::selected(cx) } else { feed::offered(cx) };
    if has_files && cx.line.has("log") {
        return Err(Failure::usage("--log cannot be combined with FILE"));
    }
    let mut head = read_head(cx)?;
    let mut agent_age = None;
    let mut unchecked = None;
    if !has_files {
        let page = feed::page(cx, logs[0], Bound::Before(0), 1)?;
        agent_age = page.age;
        unchecked = match_node(cx, &mut head, &mut logs, page.node)?;
    }
    let anchored: Vec<_> = logs.iter().filter(|log| head.logs.contains_key(log)).collect();
    // The new head keeps the positions of the logs that are not checked now.
    let (checked, others) = head.logs.into_iter().partition(|(log, _)| logs.contains(log));
    let mut verifier = Verifier::new(checked);
    head.logs = others;
    let mut problems = Vec::new();
    if has_files {
        check_files(&cx.line.args, &mut verifier)?;
    } else {
        // Files may be any part of an export, so only the agent must have the landmarks.
        let landmarks = head.landmarks.extract_if(.., |it| logs.contains(&it.log)).collect();
        if let Some(age) = head.age.or(agent_age) {
            verifier = verifier.keeping(landmarks, age, cx.now);
        }
        for log in &logs {
            problems.extend(check_log(cx, *log, &mut verifier)?);
        }
        head.landmarks.extend(verifier.landmarks());
        head.landmarks.stable_sort_by_key(|landmark| landmark.log);
    }
    let seen = report_seen(&logs, &verifier);
    if has_files && seen.is_empty() {
        problems.push("the files have no entry of the audit log".to_owned());
    }
    let (findings, ends) = verifier.finish();
    if let Some(ends) = ends
        && problems.is_empty()
    {
        head.logs.extend(ends);
        // Whoever shortens the age gains nothing before a check has reported the removal.
        let is_reported = findings.iter().any(|finding| matches!(finding, Finding::Removed(..)));
        head.age = if is_reported { agent_age } else { head.age.max(agent_age) };
        cx.print(head.to_string().as_bytes())?;
    }
    problems.extend(findings.iter().map(ToString::to_string));
    problems.extend(unchecked);
    if !has_files && findings.iter().any(|finding| matches!(finding, Finding::Missing(..))) {
        problems.push("for the repair, see \"A damaged log\" in audit.md of the manual".into());
    }
    if !has_files && findings.iter().any(may_follow_replacement) {
        problems.push("if this node was replaced under its name, begin a new head".into());
    }
    if !problems.is_empty() {
        return Err(Failure::refused(problems.join("\n")));
    }
    for log in &seen {
        if anchored.contains(&log) {
            log::info!("{}: the chain is intact, and unchanged up to the head", log.name());
        } else {
            log::info!(
                "{}: the chain is intact; no head shows that it is the original",
                log.name()
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// A new node begins its own logs again, and copies only the shared ones.
fn may_follow_replacement(finding: &Finding) -> bool {
    matches!(finding, Finding::Truncated(log, _) | Finding::Rewritten(log, _) if !log.is_shared())
}

/// Says which entries were read, and returns the logs that had any.
fn report_seen(logs: &[LogName], verifier: &Verifier) -> Vec<LogName> {
    let mut seen = Vec::new();
    for &log in logs {
        let Some((numbers, begun)) = verifier.seen(log) else { continue };
        let since = begun.map(|time| format!(", since {}", civil::format_utc(time)));
        let name = log.name();
        let (first, last) = numbers.into_inner();
        log::info!("{name}: read the entries {first} to {last}{}", since.unwrap_or_default());
        seen.push(log);
    }
    seen
}

/// Handles a `head` with the own logs of another node than `node`. While that node exists, the head
/// keeps them, and `logs` loses them. Otherwise the head loses them, and the result says so.
fn match_node(
    cx: &CliContext<'_>,
    head: &mut Positions,
    logs: &mut Vec<LogName>,
    node: String,
) -> Result<Option<String>, Failure> {
    if head.node.is_empty() || head.node == node || head.logs.keys().all(|log| log.is_shared()) {
        head.node = node;
        return Ok(None);
    }
    if logs.iter().all(|log| log.is_shared()) {
        return Ok(None);
    }
    let other = quoted(&head.node);
    let what = format!("the logs node and refusals are not checked: the head has those of {other}");
    let members: Vec<Member<'_>> = cx.client.get("/v1/members")?;
    if members.iter().any(|member| member.name == head.node.as_str()) {
        logs.retain(|log| log.is_shared());
        if logs.is_empty() {
            return Err(Failure::refused(what));
        }
        log::warn!("{what}; run the check there too");
        return Ok(None);
    }
    head.landmarks.retain(|landmark| landmark.log.is_shared());
    head.logs.retain(|log, _| log.is_shared());
    head.node = node;
    Ok(Some(format!("{what}, which is gone; if it was renamed, correct the name in the head")))
}

/// The head that the command line names; an empty one if it names none.
fn read_head(cx: &CliContext<'_>) -> Result<Positions, Failure> {
    let kind = PositionsKind::Head;
    let Some(path) = cx.line.option("head") else { return Ok(Positions::new(kind)) };
    let missing = || Failure::refused(format!("{}: there is no such file", escape_control(path)));
    read_positions(cx, path, kind)?.ok_or_else(missing)
}

/// Checks all lines of `log` on the agent. Returns a message if these are not all entries.
fn check_log(
    cx: &CliContext<'_>,
    log: LogName,
    verifier: &mut Verifier,
) -> Result<Option<String>, Failure> {
    let mut bound = Bound::Oldest;
    loop {
        let page = feed::page(cx, log, bound, PAGE_ENTRIES)?;
        for line in &page.lines {
            verifier.line(line);
        }
        match page.next {
            Some(next) => bound = next,
            None if page.pending > 0 => return Ok(Some(feed::pending(log, page.pending))),
            None => return Ok(None),
        }
    }
}

/// Checks the lines of all files, in the order of their entries.
fn check_files(paths: &[String], verifier: &mut Verifier) -> Result<(), Failure> {
    let mut order = Vec::from_iter(0..paths.len());
    // A pipe can be read only once.
    if paths.len() > 1 && paths.iter().all(|path| Path::new(path).is_file()) {
        let starts: Result<Vec<Starts>, Failure> = paths.iter().map(|path| starts(path)).collect();
        order = in_order(&starts?);
    }
    for at in order {
        each_line(&paths[at], &mut |line| {
            verifier.line(line);
            if verifier.has_enough() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
    }
    Ok(())
}

/// The number of the first entry that a file has of each log.
type Starts = BTreeMap<LogName, u64>;

fn starts(path: &str) -> Result<Starts, Failure> {
    let mut starts = Starts::new();
    each_line(path, &mut |line| {
        if let Ok(entry) = serde_json::from_slice::<LogEntry>(line)
            && let Some(log) = LogName::from_name(entry.log.raw())
        {
            starts.entry(log).or_insert(entry.first());
        }
        ControlFlow::Continue(())
    })?;
    Ok(starts)
}

/// The positions of `files`, ordered so that each log ascends. Two files may have no log in common,
/// so this is no plain sort.
fn in_order(files: &[Starts]) -> Vec<usize> {
    let mut waiting = Vec::from_iter(0..files.len());
    let mut order = Vec::new();
    while !waiting.is_empty() {
        let mut lowest = Starts::new();
        for (log, first) in waiting.iter().flat_map(|at| &files[*at]) {
            lowest.entry(*log).and_modify(|low| *low = *first.min(low)).or_insert(*first);
        }
        let is_next = |at: &usize| files[*at].iter().all(|(log, first)| lowest[log] == *first);
        // If the logs contradict each other, the check says where.
        order.push(waiting.remove(waiting.iter().position(is_next).unwrap_or(0)));
    }
    order
}

/// Calls `take` with each line of a file, without its end.
fn each_line(path: &str, take: &mut dyn FnMut(&[u8]) -> ControlFlow<()>) -> Result<(), Failure> {
    let refused = |why: &str| Failure::refused(format!("{}: {why}", escape_control(path)));
    let failed = |error: io::Error| refused(&error.to_string());
    let mut file = BufReader::new(File::open(path).map_err(failed)?);
    let mut line = Vec::new();
    loop {
        let is_first = line.is_empty();
        line.clear();
        let read = (&mut file).take(PAGE_BYTES as u64).read_until(b'\n', &mut line);
        match read.map_err(failed)? {
            PAGE_BYTES => return Err(refused("a line is too long for an entry of the audit log")),
            1.. if is_first && undecoded_lines(&line).is_err() => return Err(refused(NOT_UTF8)),
            1.. if take(line.trim_ascii_end()).is_continue() => {}
            _ => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LogName::{Changes, Runs};

    #[test]
    fn files_are_ordered_by_each_log_that_they_have() {
        for (files, wanted) in [
            (&[&[(Changes, 9)][..], &[(Changes, 1)], &[(Changes, 5)]][..], &[1, 2, 0][..]),
            (&[&[(Runs, 2)], &[(Changes, 2), (Runs, 1)], &[(Changes, 1)]], &[2, 1, 0]),
            (&[&[(Changes, 2)], &[], &[(Changes, 1)]], &[1, 2, 0]),
            (&[&[(Changes, 1), (Runs, 2)], &[(Changes, 2), (Runs, 1)]], &[0, 1]),
        ] {
            let files: Vec<Starts> =
                files.iter().map(|file| file.iter().copied().collect()).collect();
            assert_eq!(in_order(&files), wanted);
        }
    }
}
