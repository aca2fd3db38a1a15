//! The rows of the commands that read the audit log.

use super::{CommandRow, OUTPUT_JSON, reads};
use crate::command::{Arg, Kind, Opt, Values};
use crate::commands::audit;

const JOB: Opt =
    Opt::value("job", "JOB").kind(Kind::JOB_OR_DELETED).sent().help("Only entries about this job.");
const LOG: Opt =
    Opt::value("log", "LOG").kind(Kind::Choice(&["changes", "runs", "refusals", "node"])).help(
        "Only this part of the audit log: changes, runs, refusals or node. A worker has only the \
         last two.",
    );

pub(super) const AUDIT: &[CommandRow] = &[
    reads("audit", "show who has changed what, and what was refused")
        .args(&[Arg::for_option("JOB", &JOB)])
        .takes(&[
            LOG,
            JOB,
            Opt::value("user", "USER")
                .sent_as("who")
                .help("Only requests of this user or token, or from this address."),
            Opt::value("action", "ACTION")
                .kind(Kind::TextOf(&[Values::AuditActions]))
                .sent()
                .help("Only this action, such as delete."),
            Opt::value("since", "TIME").sent().help("All entries from this time on."),
            Opt::value("until", "TIME").sent().help("Only entries up to this time."),
            Opt::value("count", "N").short('n').help("Shows the last N entries. Default: 50"),
            Opt::flag("all").excludes("count").help("Shows all entries."),
            Opt::value("cursor-file", "PATH").kind(Kind::File).excludes("count").help(
                "Shows all entries after the position in PATH, and then stores the new position \
                 there. Without that file, begins with the oldest entry. Excludes all filters but \
                 --log.",
            ),
            Opt::flag("follow").short('f').help("Also shows new entries, while the agent runs."),
            OUTPUT_JSON.help("json for the lines as they are stored."),
        ])
        .help(
            "Shows entries of the audit log, oldest first. Missing entries are shown as a gap,
regardless of the filters:
  bellwether audit backup
  bellwether audit --log refusals --since yesterday
  bellwether audit -o json --cursor-file audit.cursor >> audit.jsonl

This needs the role audit, write or admin. A token with --jobs or --urls must name a JOB.",
        )
        .remote(audit::show),
    reads("audit verify", "check that the audit log is unchanged")
        .args(&[Arg::new("FILE", Kind::File).optional().repeated()])
        .takes(&[
            LOG,
            Opt::value("head", "PATH")
                .kind(Kind::File)
                .help("Also checks the entries against the output of an earlier check."),
        ])
        .help(
            "Checks the hash chains of the agent's audit log, or of the lines in each FILE, and
prints their head. Keep the head where the servers cannot change it. Only a check against it
detects a log that was truncated, or written anew:
  bellwether audit verify > audit.head
  bellwether audit verify --head audit.head

The exit code is 1 if an entry is changed or missing. A head is then printed only if every finding
is one of these: a gap that the chain itself records, the early removal of the oldest entries, or
a head from a node that is gone.",
        )
        .remote(audit::verify),
];
