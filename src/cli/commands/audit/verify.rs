//! `bellwether audit verify`: checks the hash chains of the audit log, and prints their head.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::process::ExitCode;

use super::{PAGE_ENTRIES, feed, read_positions};
use crate::audit::{Bound, LogName, PAGE_BYTES, Positions, Verifier};
use crate::cli::client::failure::Failure;
use crate::cli::context::Context;
use crate::cron::civil;
use crate::text::{escape_control, quoted};

pub(in crate::cli) fn verify(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let (logs, has_files) = (feed::selected(cx), !cx.line.args.is_empty());
    if has_files && cx.line.has("log") {
        return Err(Failure::usage("--log cannot be combined with FILE"));
    }
    let Positions { mut node, logs: mut head } = read_head(cx)?;
    head.retain(|log, _| logs.contains(log));
    if !has_files {
        let theirs = feed::page(cx, logs[0], Bound::Before(0), 1)?.node;
        if !node.is_empty() && node != theirs && head.remove(&LogName::Refusals).is_some() {
            log::warn!("refusals: not checked against the head, which is of {}", quoted(&node));
        }
        node = theirs;
    }
    let (is_anchored, mut verifier) = (!head.is_empty(), Verifier::new(head));
    let mut problems = Vec::new();
    for path in &cx.line.args {
        let checked = check_file(path, &mut verifier);
        checked.map_err(|error| Failure::refused(format!("{}: {error}", escape_control(path))))?;
    }
    for log in logs.iter().filter(|_| !has_files) {
        problems.extend(check_log(cx, *log, &mut verifier)?);
    }
    let seen: Vec<_> = logs.iter().filter_map(|log| Some((log, verifier.seen(*log)?))).collect();
    for (log, (numbers, begun)) in &seen {
        let since = begun.map(|time| format!(", since {}", civil::format_utc(time)));
        let (log, first, last) = (log.name(), numbers.start(), numbers.end());
        log::info!("{log}: read the entries {first} to {last}{}", since.unwrap_or_default());
    }
    if has_files && seen.is_empty() {
        problems.push("the files have no entry of the audit log".to_owned());
    }
    let (findings, head) = verifier.finish();
    if let Some(logs) = head.filter(|_| problems.is_empty()) {
        cx.print(Positions { node, logs }.to_string().as_bytes())?;
    }
    problems.extend(findings.iter().map(ToString::to_string));
    if !problems.is_empty() {
        return Err(Failure::refused(problems.join("\n")));
    }
    if is_anchored {
        log::info!("the chains are intact, and unchanged up to the head");
    } else {
        log::info!("the chains are intact; only --head can show that they are the original ones");
    }
    Ok(ExitCode::SUCCESS)
}

/// The head that the command line names; an empty one if it names none.
fn read_head(cx: &Context<'_>) -> Result<Positions, Failure> {
    let Some(path) = cx.line.option("head") else { return Ok(Positions::default()) };
    let failed = |why: &str| Failure::refused(format!("{}: {why}", escape_control(path)));
    let head = read_positions(cx, path)?.ok_or_else(|| failed("there is no such file"))?;
    if head.logs.values().any(|position| position.hash.is_none()) {
        return Err(failed("this is a cursor, not the output of bellwether audit verify"));
    }
    Ok(head)
}

/// Checks all lines of `log` on the agent. Returns a message if these are not all entries.
fn check_log(
    cx: &Context<'_>,
    log: LogName,
    verifier: &mut Verifier,
) -> Result<Option<String>, Failure> {
    let mut bound = Bound::Oldest;
    loop {
        let page = feed::page(cx, log, bound, PAGE_ENTRIES)?;
        page.lines.iter().for_each(|line| verifier.line(line));
        match page.next {
            Some(next) => bound = next,
            None => return Ok((page.pending > 0).then(|| feed::pending(log, page.pending))),
        }
    }
}

fn check_file(path: &str, verifier: &mut Verifier) -> std::io::Result<()> {
    let (mut file, mut line) = (BufReader::new(File::open(path)?), Vec::new());
    // The parts of a line that is too long are no entries.
    while (&mut file).take(PAGE_BYTES as u64).read_until(b'\n', &mut line)? > 0 {
        verifier.line(line.trim_ascii_end());
        line.clear();
    }
    Ok(())
}
