//! `bellwether audit verify`: checks the hash chains of the audit log, and prints their head.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::process::ExitCode;

use bellwether_base::text::{escape_control, quoted};
use bellwether_core::audit::{Bound, LogName, PAGE_BYTES, Positions, PositionsKind, Verifier};
use bellwether_core::cron::civil;

use super::{PAGE_ENTRIES, feed, read_positions};
use crate::cli::client::failure::Failure;
use crate::cli::context::Context;

pub(in crate::cli) fn verify(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let has_files = !cx.line.args.is_empty();
    let logs = if has_files { feed::selected(cx) } else { feed::offered(cx) };
    if has_files && cx.line.has("log") {
        return Err(Failure::usage("--log cannot be combined with FILE"));
    }
    let mut head = read_head(cx)?;
    if !has_files {
        let node = feed::page(cx, logs[0], Bound::Before(0), 1)?.node;
        let is_of_other = !head.node.is_empty() && head.node != node;
        for log in LogName::ALL {
            if is_of_other && !log.is_shared() && head.logs.remove(&log).is_some() {
                let other = quoted(&head.node);
                log::warn!("{}: the head has the entries of {other}, not of this node", log.name());
            }
        }
        head.node = node;
    }
    let anchored: Vec<_> = logs.iter().filter(|log| head.logs.contains_key(log)).collect();
    // The new head keeps the positions of the logs that are not checked now.
    let (checked, others) = head.logs.into_iter().partition(|(log, _)| logs.contains(log));
    let mut verifier = Verifier::new(checked);
    head.logs = others;
    let mut problems = Vec::new();
    for path in &cx.line.args {
        let checked = check_file(path, &mut verifier);
        checked.map_err(|error| Failure::refused(format!("{}: {error}", escape_control(path))))?;
    }
    if !has_files {
        for log in &logs {
            problems.extend(check_log(cx, *log, &mut verifier)?);
        }
    }
    let seen: Vec<_> = logs.iter().filter_map(|log| Some((log, verifier.seen(*log)?))).collect();
    for (log, (numbers, begun)) in &seen {
        let since = begun.map(|time| format!(", since {}", civil::format_utc(time)));
        let log = log.name();
        let first = numbers.start();
        let last = numbers.end();
        log::info!("{log}: read the entries {first} to {last}{}", since.unwrap_or_default());
    }
    if has_files && seen.is_empty() {
        problems.push("the files have no entry of the audit log".to_owned());
    }
    let (findings, ends) = verifier.finish();
    if let Some(ends) = ends
        && problems.is_empty()
    {
        head.logs.extend(ends);
        cx.print(head.to_string().as_bytes())?;
    }
    problems.extend(findings.iter().map(ToString::to_string));
    if !problems.is_empty() {
        return Err(Failure::refused(problems.join("\n")));
    }
    for (log, _) in seen {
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

/// The head that the command line names; an empty one if it names none.
fn read_head(cx: &Context<'_>) -> Result<Positions, Failure> {
    let kind = PositionsKind::Head;
    let Some(path) = cx.line.option("head") else { return Ok(Positions::new(kind)) };
    let missing = || Failure::refused(format!("{}: there is no such file", escape_control(path)));
    read_positions(cx, path, kind)?.ok_or_else(missing)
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

fn check_file(path: &str, verifier: &mut Verifier) -> std::io::Result<()> {
    let mut file = BufReader::new(File::open(path)?);
    let mut line = Vec::new();
    // The parts of a line that is too long are no entries.
    while (&mut file).take(PAGE_BYTES as u64).read_until(b'\n', &mut line)? > 0 {
        verifier.line(line.trim_ascii_end());
        line.clear();
    }
    Ok(())
}
