//! The rows of the commands about jobs and their runs.

use super::selectors::{HTTP_STATUS, KIND, RECEIVER, SET, STAGE, USER};
use super::{CommandRow, NO_HEADER, OUTPUT, OUTPUT_JSON, YES, changes, reads, serves};
use crate::Invocation;
use crate::command::{Arg, Kind, Opt, Values};
use crate::commands::{access, cluster, jobs, runs, status};
use crate::crontab::{self, migrate};

const JOB: Arg = Arg::new("JOB", Kind::JOB);
const JOB_OR_RUN: Arg = Arg::new("JOB|RUN", Kind::NameOf(&[Values::Jobs, Values::Runs]));
const JOB_OR_DELETED: Arg = JOB.kind(Kind::JOB_OR_DELETED);
/// Jobs that [`SET`] and [`USER`] can select instead.
const JOBS: &[Arg] = &[JOB.optional().repeated()];
const SELECTORS: Arg = Arg::new("KEY=VALUE", Kind::Selector).optional().repeated();
const OF_JOB: Opt = Opt::value("job", "JOB").kind(Kind::JOB).help("Only runs of this job.");
const OF_USER: Opt = USER.help("Only jobs that run as this user.");
const ALL: Opt = Opt::flag("all").excludes("set").help("Selects all jobs instead of JOB.");
const FILE: Opt = Opt::value("file", "PATH").short('f').kind(Kind::File);
const FOLLOW: Opt = Opt::flag("follow").short('f');
const VERSION: Arg = Arg::new("VERSION", Kind::TextOf(&[Values::Versions])).optional();
pub(super) const FOR: Opt = Opt::value("for", "DURATION")
    .excludes("until")
    .help("Ends by itself after this time, such as 90m, 2d or 1w.");
pub(super) const UNTIL: Opt =
    Opt::value("until", "TIME").help("Ends by itself at this time. See TIMES in bellwether(1).");
const EXTEND: Opt = Opt::flag("extend")
    .help("Keeps an earlier suspension that lasts at least as long. Implied for several jobs.");

pub(super) const INSPECT: &[CommandRow] = &[
    reads("status", "show what needs you, what runs, and what is next")
        .args(&[SELECTORS])
        .takes(&[
            Opt::flag("quiet")
                .short('q')
                .help("Prints nothing if the exit code is 0. For health checks."),
            Opt::flag("check").help("Prints one line, as a plugin for Nagios, Icinga or Zabbix."),
            Opt::flag("all").help("Shows all problems, hosts, suspensions and open runs in full."),
            Opt::value("since", "TIME")
                .sent()
                .excludes("quiet")
                .help("Adds the incidents that have ended since TIME, such as 12h."),
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            OUTPUT_JSON.help(
                "json for the response to GET /v1/summary; with --since, to GET /v1/incidents; on \
                 a worker, to GET /v1.",
            ),
        ])
        .guesses(&["ps", "top", "health", "info"])
        .for_one_job("job show")
        .help(
            "Shows the state of this node and the cluster, the jobs that need attention or are
suspended, the open runs, and what is due next. The text is for people, and may change:
  bellwether status
  watch -n 5 bellwether status

Each problem is one row, and a consequence stands below its cause. FOR is its
age, and N the number of its due times. Silenced jobs do not count.

KEY=VALUE and tags.KEY=VALUE select jobs as for the command jobs. All nodes are still shown. It is
an error if no job matches:
  bellwether status team=shop

A worker shows only its own state and the names of the servers.

The exit code is 1 if this node is not ready, has found an error in one of its files, has not
stored the jobs of its job files, or has an incomplete audit log. It does not depend on runs, and
callers without a role get it too.

With --check, the exit code also covers the jobs and the other nodes: 0 is OK, 1 WARNING,
2 CRITICAL, also if no agent responds, and 3 UNKNOWN, if the command line or your rights allow no
check. See docs/monitoring.md.",
        )
        .remote(status::status),
    reads("jobs", "list the jobs with their next run and state")
        .args(&[Arg::new("WORD|KEY=VALUE", Kind::Text).optional().repeated()])
        .takes(&[
            Opt::flag("failing")
                .help("Only enabled jobs with a failed or lost run that is undone."),
            Opt::value("state", "STATE").kind(Kind::TextOf(&[Values::JobStates])).help(
                "Only jobs in this state; attention selects all with a problem. See: bellwether \
                 help states",
            ),
            Opt::flag("never-ran")
                .excludes("failing")
                .help("Only jobs that have neither succeeded nor failed yet."),
            Opt::flag("deleted").help("Lists the deleted jobs that job rollback can restore."),
            Opt::value("sort", "KEY")
                .kind(Kind::Choice(&["name", "next"]))
                .help("name, or next for the next run. Default: name"),
            OF_USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            OUTPUT,
            NO_HEADER,
        ])
        .aliases(&["ls", "list", "job list", "job ls"])
        .guesses(&["get"])
        .help(
            "Lists the jobs. A WORD selects those with this substring in their names, KEY=VALUE
those with this label in their metadata, and tags.KEY=VALUE those with this tag:
  bellwether jobs
  bellwether jobs backup team=shop
  bellwether jobs --failing -o name | xargs -r bellwether run

At a terminal and without a filter, problems come first, and a group is one row. At a
terminal, a row also says if a dead or drained node stops the next run.",
        )
        .remote(jobs::list::jobs),
    reads("runs", "list the runs of a job, or of all jobs")
        .args(&[Arg::for_option("JOB", &OF_JOB), SELECTORS])
        .takes(&[
            OF_JOB,
            Opt::value("state", "STATE")
                .kind(Kind::TextOf(&[Values::RunStates]))
                .help("Only these states, such as failed,lost, or open. Default: all"),
            Opt::flag("failed").excludes("state").help(
                "Only runs that failed, timed out, were killed or are lost. The table at a \
                     terminal also has the missed ones.",
            ),
            Opt::value("since", "TIME").sent().help("Only runs after this time."),
            Opt::value("until", "TIME").sent().help("Only runs before this time."),
            Opt::value("node", "NODE")
                .kind(Kind::TextOf(&[Values::Nodes]))
                .sent()
                .help("Only runs on this node."),
            OF_USER.sent().help("Only runs of jobs that run as this user."),
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            Opt::value("count", "N")
                .short('n')
                .sent_as("_end")
                .help("How many runs to list. Default: 50"),
            OUTPUT,
            NO_HEADER,
        ])
        .aliases(&["history", "job runs"])
        .guesses(&["ps", "executions"])
        .help(
            "Lists the runs, newest first. JOB may be a group:
  bellwether runs backup --since 2d
  bellwether runs --state failed,missed,lost

KEY=VALUE and tags.KEY=VALUE select jobs as for the command status.

TIME is local, such as 02:00 or yesterday. See TIMES in bellwether(1).",
        )
        .remote(runs::list::runs),
    reads("output", "show what a run has printed")
        .args(&[JOB_OR_RUN])
        .takes(&[
            FOLLOW.help("Shows what is still to come, until the run ends."),
            Opt::value("tail", "N").short('n').help("Begins with the last N lines."),
            Opt::flag("exit-code").help("Exits as the run did, as bellwether run -f does."),
        ])
        .aliases(&["logs", "log", "job logs", "job output"])
        .guesses(&["tail"])
        .help(
            "Shows what a run has printed. RUN is its ID. JOB means the newest run, or the failed
one while its retry waits. Among several nodes or a group, a failed run is preferred:
  bellwether output backup --tail 5
  bellwether output 8123-db1-1 -f",
        )
        .remote(runs::output::output),
    reads("why", "say why a job did or did not run")
        .args(&[
            JOB_OR_RUN.kind(Kind::NameOf(&[Values::Jobs, Values::DeletedJobs, Values::Runs])),
            Arg::new("TIME", Kind::Text).optional().repeated(),
        ])
        .takes(&[OUTPUT_JSON])
        .aliases(&["job why"])
        .guesses(&["explain"])
        .help(
            "Explains what happened at TIME, to the run RUN, or by default at the newest due time
without a success. JOB may be a group or a deleted job:
  bellwether why invoices
  bellwether why invoices '2026-12-17 02:00'
  bellwether why 8123-db1-1

It warns if a dead or drained node stops the next run. For a job that is no longer
kept, it quotes the audit log. All times are in the time zone of the job. See TIMES
in bellwether(1).",
        )
        .remote(runs::why::why),
    reads("upcoming", "list what is due next")
        .args(&[SELECTORS])
        .takes(&[
            Opt::value("for", "TIME")
                .alias("until")
                .sent_as("until")
                .help("How far to look. See TIMES in bellwether(1). Default: 24h"),
            OF_USER.sent(),
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            OUTPUT,
            NO_HEADER,
        ])
        .for_one_job("job show")
        .help(
            "Lists the coming due times with their hosts and dependent jobs, and marks those that
a drain or a dead node stops. A job that is due seven times a day or more has one line, at the
end. The callbacks of a receiver share one line:
  bellwether upcoming
  bellwether upcoming --for 2h

KEY=VALUE and tags.KEY=VALUE select jobs as for the command status.",
        )
        .remote(jobs::upcoming::upcoming),
    reads("locks", "list the locks that are held")
        .takes(&[OUTPUT_JSON, NO_HEADER])
        .guesses(&["lock"])
        .for_one_job("why")
        .help(
            "Lists the locks that runs hold, and the runs that wait for each, in order:
  bellwether locks",
        )
        .remote(runs::locks::locks),
    reads("leftovers", "list the processes that ended runs have left")
        .args(&[JOB.optional()])
        .takes(&[OUTPUT_JSON, NO_HEADER])
        .help(
            "Lists the ended runs that still have processes, on all nodes:
  bellwether leftovers

To end them, use the command kill or the job key kill_leftovers.",
        )
        .remote(runs::leftovers::leftovers),
    serves("ui", "show the dashboard in a browser on this host")
        .guesses(&["dashboard", "web"])
        .help(
            "Serves the dashboard at a local address, which it prints, until Ctrl-C. Anyone who
has the address has your rights.

For a browser on another host, forward the port:
  ssh -L 41327:127.0.0.1:41327 web1",
        )
        .remote(access::ui::ui),
];

pub(super) const CONTROL: &[CommandRow] = &[
    changes("run", "run a job now")
        .args(&[JOB.repeated()])
        .takes(&[
            FOLLOW.help(
                "Shows the output, waits for the end with all retries, and exits as the job did.",
            ),
            Opt::flag("force").sent().help("Runs the job even while the cluster is paused."),
            Opt::value("param", "NAME=VALUE")
                .short('p')
                .repeated()
                .help("Sets a parameter that the job declares in params."),
        ])
        .aliases(&["job run"])
        .guesses(&["start", "trigger", "exec", "job start", "job trigger"])
        .help(
            "Runs a job now, also a disabled one:
  bellwether run backup
  bellwether run migrate -f && deploy
  bellwether run report -p DAY=2030-01-31

With the default parameters, it cancels the waiting retry of a scheduled run.
At a terminal, it asks for confirmation while another retry of the job waits.

With -f, Ctrl-C ends only the command, not the run. The exit code is that of the job, or else:
  124       it timed out
  125       it was missed or skipped, or its outcome is unknown
  126, 127  it could not be started
  128+N     signal N ended it

A job may also exit with these codes itself; the last line on standard error says which it was. If
the agent refuses the run, the exit code is that of any failed command. With several nodes, the
first nonzero code counts, but one of skip_codes only if no node had work.",
        )
        .remote(runs::start::run),
    changes("rerun", "repeat a run with its due time")
        .args(&[JOB_OR_RUN.optional().repeated()])
        .takes(&[
            SET,
            USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            Opt::value("since", "TIME")
                .sent()
                .help("Repeats each due time of JOB from TIME on that lacks a success."),
            Opt::value("until", "TIME").sent().requires("since").help("Only up to this due time."),
            Opt::value("at", "TIME").sent().excludes("since").help("Repeats this due time of JOB."),
            Opt::flag("all")
                .sent()
                .help("Takes each past due time, whatever its outcome, on all nodes of the job."),
            Opt::value("timezone", "ZONE")
                .sent()
                .help("The time zone of TIME. Default: that of this host"),
            FOLLOW.help("Shows the output, waits for the end, and exits as run -f does."),
            Opt::flag("force")
                .help("Also in a pause, after a clean-up, or if a lost run may still be running."),
        ])
        .aliases(&["job rerun"])
        .guesses(&["retry", "repeat", "backfill", "replay", "job retry"])
        .help(
            "Repeats a run, with its due time in BELLWETHER_SCHEDULED_FOR and the job's current
definition. JOB alone repeats the last failure of each open incident, with the values of its
parameters, and the missed due times. A retry that waits is replaced, and so starts now:
  bellwether rerun 8123-db1-1 -f
  bellwether rerun invoices --since 3d --dry-run

Several jobs can be selected as for the command silence. At a terminal, --since asks for
confirmation if a manual run may have done the work.

The reruns of a job run one at a time, in order, and at most 100 may be open. If --since finds
more, it starts the oldest and exits with 1. See SELECTION OF RERUNS in bellwether(1).",
        )
        .remote(runs::rerun::rerun),
    changes("ack", "acknowledge failed, lost or missed work")
        .args(JOBS)
        .takes(&[
            SET,
            USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            ALL,
            Opt::value("node", "NODE").kind(Kind::TextOf(&[Values::Nodes])).help(
                "Ends only the incidents of this node, in jobs that run on each of their nodes.",
            ),
            Opt::value("reason", "TEXT").help("Says why nothing is left to do. Required."),
        ])
        .aliases(&["job ack"])
        .guesses(&["acknowledge", "dismiss", "resolve", "reset-failed"])
        .help(
            "Ends the open incidents of jobs, and their alerts. That work is not caught up, no
longer makes the job late, and starts no dependent job. Open runs continue, and the next failure
is a new incident, which alerts again unless the job is silenced:
  bellwether ack backup --reason 'copied by hand'

Several jobs can be selected as for the command silence. In place of JOB, an administrator can
name the backup of an earlier cluster that status reports as not restored.",
        )
        .remote(runs::ack::ack),
    changes("kill", "end a run, or all runs of a job")
        .args(&[JOB_OR_RUN.kind(Kind::NameOf(&[Values::Jobs, Values::OpenRuns])).repeated()])
        .takes(&[Opt::flag("forget")
            .help("Abandons a run on a node that will not return, instead of ending it.")])
        .aliases(&["job kill"])
        .guesses(&["stop", "cancel", "job stop"])
        .help(
            "Ends runs with SIGTERM, and after the job's kill_grace with SIGKILL:
  bellwether kill 8123-db1-1
  bellwether kill backup

For an ended run, or a job without an open run, it ends the leftover processes.",
        )
        .remote(runs::kill::kill),
    changes("pause", "suspend the schedules of all jobs")
        .args(&[Arg::new("NOTE", Kind::Text).optional().repeated()])
        .takes(&[
            FOR,
            UNTIL,
            EXTEND.help("Keeps an earlier pause that lasts at least as long."),
            Opt::flag("skip").help("Drops its due times when it ends, as unpause --skip does."),
            Opt::value("note", "TEXT").alias("reason").help("Says why, instead of NOTE."),
        ])
        .guesses(&["stop", "suspend"])
        .help(
            "Pauses the cluster: no due time, dependent job or next host of a roll starts until
the pause ends. Open runs continue. Its due times then follow each job's catchup:
  bellwether pause 'until the migration is done'
  bellwether pause --for 30m 'kernel update'

NOTE must not begin with the name of a job, because job disable was probably meant. --note accepts
any text.",
        )
        .remote(cluster::pause::pause),
    changes("unpause", "end a pause")
        .takes(&[Opt::flag("skip")
            .sent()
            .help("Drops the due times of the pause, except those of ephemeral one-off jobs.")])
        .guesses(&["resume", "continue"])
        .for_one_job("job enable")
        .help(
            "Ends a pause, so that jobs are started by their schedules again. Its due times
follow each job's catchup, and chains and rolls continue:
  bellwether unpause",
        )
        .remote(cluster::pause::unpause),
    changes("silence", "suspend the notifications about a job")
        .args(JOBS)
        .takes(&[
            SET,
            USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            ALL,
            Opt::value("from", "TIME")
                .help("Begins at this time, from which --for counts. See TIMES in bellwether(1)."),
            FOR,
            UNTIL,
            EXTEND,
            Opt::value("reason", "TEXT").alias("note").help("Says why."),
        ])
        .aliases(&["job silence"])
        .guesses(&["mute", "snooze", "job mute"])
        .help(
            "Suspends the notifications about jobs for up to 366 days. The jobs continue to run.
--from plans a later silence, in addition to the others. A job that still fails when its silence
ends is reported:
  bellwether silence backup --for 2h --reason 'the disk is being replaced'

Every command that changes several jobs also accepts the selectors of the command jobs, such as
file=backup.conf or tags.node=web1. A name beside a selector is a group: \"dump tags.node=web1\"
is the job of the group dump on web1.",
        )
        .remote(jobs::silence::silence),
    changes("unsilence", "end the silence of a job")
        .args(&[JOB.kind(Kind::NameOf(&[Values::SilencedJobs])).optional().repeated()])
        .takes(&[SET, USER, KIND, RECEIVER, STAGE, HTTP_STATUS, ALL])
        .aliases(&["job unsilence"])
        .guesses(&["unmute"])
        .help(
            "Ends the silence of jobs before its time, and removes their planned silences:
  bellwether unsilence backup",
        )
        .remote(jobs::silence::unsilence),
];

pub(super) const DEFINE: &[CommandRow] = &[
    changes("add", "create a job in one line")
        .args(&[
            Arg::new("NAME", Kind::Name),
            Arg::new("SCHEDULE", Kind::Schedule).optional(),
            Arg::new("COMMAND", Kind::Program).repeated().optional(),
        ])
        .takes(&[Opt::value("url", "URL")
            .excludes("unit")
            .help("Short for --executor http --executor-config url=URL.")])
        .takes_job_keys()
        .aliases(&["job add", "job create"])
        .guesses(&["create", "new", "schedule", "job new"])
        .help(
            "Creates a job whose command a shell runs. It never replaces a job. A single word
after -- is a shell script; several words are a program and its arguments:
  bellwether add backup '0 3 * * *' -- 'pg_dump -Fc shop > /srv/shop.dump'
  bellwether add space @monthly --timeout 5m --env LANG=C -- df -h

Only a job with --parent-job needs no schedule:
  bellwether add compress --parent-job backup -- gzip -f /srv/shop.dump

A job that sends an HTTP request or starts a systemd unit has no command:
  bellwether add ping @hourly --url https://example.com/ping
  bellwether add rotate @daily --unit logrotate.service",
        )
        .remote(jobs::add::add),
    reads("job show", "show the definition and the state of a job")
        .args(JOBS)
        .takes(&[SET, USER, OUTPUT_JSON])
        .aliases(&["show", "describe", "job get", "job describe", "job status"])
        .guesses(&["get", "inspect", "cat", "info"])
        .help(
            "Prints a job as a job file, with its state in comments:
  bellwether job show backup",
        )
        .remote(jobs::show::show),
    changes("job edit", "change a job in an editor")
        .args(JOBS)
        .takes(&[SET, USER])
        .aliases(&["edit"])
        .guesses(&["update", "set", "job update", "job set"])
        .help(
            "Opens a job in $VISUAL or $EDITOR, and stores the result. If the job cannot be
stored, the edits are kept in a file:
  bellwether job edit backup",
        )
        .remote(jobs::edit::edit),
    reads("job history", "show the versions of a job")
        .args(&[JOB_OR_DELETED, VERSION])
        .takes(&[
            Opt::value("count", "N").short('n').help("Lists only the newest N versions."),
            OUTPUT_JSON,
        ])
        .aliases(&["job versions"])
        .guesses(&["versions", "diff", "job diff"])
        .help(
            "Lists the versions of a job, newest first, with their time, author and changed keys.
With VERSION, prints that version as a job file. JOB may be a recently deleted job:
  bellwether job history backup",
        )
        .remote(jobs::versions::history),
    changes("job rollback", "store an earlier version of a job again")
        .args(&[JOB_OR_DELETED, VERSION])
        .aliases(&["rollback"])
        .guesses(&["undo", "revert", "undelete", "job undo", "job revert", "job undelete"])
        .help(
            "Restores VERSION, or by default the last version that differs. A deleted job is
created again. An existing job stays enabled or disabled:
  bellwether job rollback backup --dry-run
  bellwether job rollback backup",
        )
        .remote(jobs::versions::rollback),
    changes("job clear-versions", "delete the former versions of a job")
        .args(&[JOB_OR_DELETED])
        .takes(&[YES.help("Deletes the versions without confirmation.")])
        .help(
            "Deletes the former versions of a job, and those of deleted jobs of this name. Use it
if a version contains a password:
  bellwether job clear-versions backup",
        )
        .remote(jobs::versions::clear),
    reads("job export", "print jobs as a job file")
        .args(JOBS)
        .takes(&[SET, USER])
        .aliases(&["export"])
        .help(
            "Prints the named jobs, or all jobs, in the form that job apply reads:
  bellwether job export > jobs.conf",
        )
        .remote(jobs::show::export),
    reads("job check", "find the errors in files of jobs")
        .args(&[Arg::new("PATH", Kind::File).repeated()])
        .takes(&[
            Opt::flag("jobs-dir").excludes("cron-dir").help(
                "Checks job files by the rules of the setting jobs-dir. This is the default in a \
                 directory named jobs.d.",
            ),
            Opt::flag("cron-dir").help(
                "Checks crontabs by the rules of the setting cron-dir. This is the default in a \
                 directory named cron.d, and for a file that looks like a crontab. For that of a \
                 user, use import crontab.",
            ),
        ])
        .guesses(&["job validate", "job lint", "validate", "lint"])
        .help(
            "Prints each error with its file and line, and exits with 1 if there is one. It needs no
agent. PATH is a file with any name, a directory, or - for standard input:
  bellwether job check jobs.conf

By default, files are checked as job apply reads them. Their owners and modes are not checked. To
check what depends on the cluster, such as other jobs, nodes and users, use job apply --dry-run.",
        )
        .local(|line| Ok(Invocation::CheckJobs(line.clone()))),
    changes("job apply", "create and replace jobs from files")
        .takes(&[
            FILE.help(
                "The file, a directory with files *.conf, or - for standard input. Required.",
            ),
            SET.sent().help("The jobs belong to this set, and to no other."),
            Opt::flag("prune")
                .sent()
                .requires("set")
                .help("Also deletes the jobs of the set that no file has."),
            Opt::value("delete-up-to", "N")
                .sent()
                .requires("prune")
                .help("How many jobs may be deleted, even if they are most or all of the set."),
            Opt::flag("adopt")
                .sent()
                .requires("set")
                .help("Takes over existing jobs that do not belong to the set."),
            Opt::flag("disabled").help("Stores the jobs disabled."),
            Opt::flag("keep-disabled")
                .sent()
                .help("Also keeps a job disabled whose file has lost the line disabled = true."),
            OUTPUT_JSON,
            Opt::flag("exit-code")
                .requires("dry-run")
                .help("Exits with 1 if something would change."),
            YES,
        ])
        .aliases(&["apply"])
        .guesses(&["job import"])
        .help(
            "Stores all jobs of the files or none, and shows the keys that change:
  bellwether job apply -f jobs.conf --dry-run
  bellwether job apply -f jobs/ --set shop --prune

bellwether-job(5) describes job files. A job that someone has disabled stays disabled,
unless its file has the key disabled.",
        )
        .remote(jobs::apply::apply),
    changes("job disable", "suspend the schedule of a job")
        .args(JOBS)
        .takes(&[
            SET,
            USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            FOR,
            UNTIL,
            EXTEND,
            Opt::value("reason", "TEXT")
                .alias("note")
                .help("Says why, until the job is enabled. The note of the job is kept."),
        ])
        .aliases(&["disable"])
        .guesses(&["stop", "suspend", "job stop", "job pause", "job suspend"])
        .help(
            "Disables jobs, so that only bellwether run starts them. Running processes continue;
retries and queued runs are held until the job is enabled:
  bellwether job disable backup --reason 'until the disk is replaced'
  bellwether job disable backup --until 06:00",
        )
        .remote(jobs::disable::disable),
    changes("job enable", "resume the schedule of a job")
        .args(&[JOB.kind(Kind::NameOf(&[Values::DisabledJobs])).optional().repeated()])
        .takes(&[
            SET,
            USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            Opt::value("if-reason", "TEXT").help("Only jobs that are disabled with this reason."),
            Opt::value("note", "TEXT").help("Also replaces the note of the job."),
        ])
        .aliases(&["enable"])
        .guesses(&["start", "resume", "job start", "job resume", "job unpause"])
        .help(
            "Enables jobs. Due times that passed while they were disabled are not caught up:
  bellwether job enable --set shop",
        )
        .remote(jobs::disable::enable),
    changes("job delete", "delete jobs and their history")
        .args(JOBS)
        .takes(&[
            SET,
            USER,
            KIND,
            RECEIVER,
            STAGE,
            HTTP_STATUS,
            Opt::flag("kill").sent().help("Also kills the open runs and leftover processes."),
            YES,
        ])
        .aliases(&["job rm", "job remove"])
        .guesses(&["rm", "del", "remove", "job del"])
        .help(
            "Deletes jobs. A parent job can only be deleted together with its dependent jobs:
  bellwether job delete --set shop --dry-run
  bellwether job delete old-report

With --user alone, it also deletes the former versions of all the user's jobs, even deleted ones,
so that a new account of that name cannot read them. This cannot be undone.",
        )
        .remote(jobs::delete::delete),
    changes("job notify-test", "send a test notification")
        .args(JOBS)
        .takes(&[SET, USER])
        .help(
            "Sends a test to each recipient of the job's notifications:
  bellwether job notify-test backup

The exit code is 1 if there is no recipient, or if a test was not delivered or is unconfirmed.",
        )
        .remote(jobs::notify_test::notify_test),
    reads("import crontab", "print a crontab as a job file")
        .args(&[Arg::new("FILE", Kind::File).optional().repeated()])
        .takes(&[
            Opt::value("user", "USER").short('u').help(
                "The owner of the crontab, as whom the jobs run. That needs the role admin, and a \
                 policy file of the launcher that names the user. Without FILE, reads the crontab \
                 of this user.",
            ),
            Opt::flag("system").help(
                "The lines name a user after the schedule. Implied for /etc/crontab and \
                 /etc/cron.d, which are read if there is no FILE.",
            ),
            Opt::flag("disabled").help(
                "Also takes lines in comments and lines that cron does not accept, as disabled \
                 jobs.",
            ),
            Opt::flag("all").help(
                "Also takes what belongs to the system: the lines for /etc/cron.daily and the \
                 like, and the files of packages in /etc/cron.d.",
            ),
            Opt::flag("mail-output").help(
                "Mails the output of each run that prints something, as cron does: to MAILTO, or \
                 else to the owner.",
            ),
            Opt::value("dialect", "CRON").kind(Kind::Choice(&["debian", "cronie"])).help(
                "debian or cronie. They differ in syntax, in backslashes and in PATH. Only cronie \
                 knows CRON_TZ and RANDOM_DELAY. Default: the cron of this host.",
            ),
        ])
        .help(
            "Prints crontabs as a job file, and changes nothing. FILE may be a directory, or - for
standard input:
  crontab -l | bellwether import crontab - > jobs.conf
  bellwether import crontab --system > system.conf

Cron continues to run its lines. To move them without a double run, use migrate cron. Unlike
moved lines, these jobs catch up after an outage, except below BELLWETHER_CATCHUP=skip.

Each line is read as cron reads it, and what cron does not run is left out. For example, Debian's
cron ignores a whole file that has a syntax error or lacks the last newline. In a file that may be
from another host, an unknown user is only a warning. @reboot becomes a systemd service in a
comment. A line that job apply would refuse is left out, such as one whose URL the shell cuts at &.

A job runs as the user in its line, or as the user after whom a file in /var/spool/cron is named.
Otherwise, if /etc/bellwether/launcher.conf exists, it runs as the owner of FILE, or for standard
input as the caller.

Jobs get the variables of the crontab, cron's PATH, and the variables that PAM gives to cron on
this host, such as those in /etc/environment. They have no PAM session, so limits.conf does not
apply.

MAILTO becomes notify.mail, which sends a mail only when the job fails and when it recovers.
MAILTO=\"\" becomes notify = none. Without MAILTO, the settings of the agent apply.

A job is named after its program, or after a comment \"# Name: NAME\" above the line. The user,
the host, and a hash of the line and its variables are appended, so different lines never replace
each other. To replace an earlier import, use job apply with --set and --prune.",
        )
        .local(|line| crontab::parse(line).map(Invocation::Import)),
    changes("migrate cron", "move the lines of crontabs into jobs")
        .args(&[Arg::new("FILE", Kind::File).optional().repeated()])
        .takes(&[
            Opt::value("user", "USER")
                .short('u')
                .kind(Kind::Name)
                .excludes("all")
                .help("Moves the crontab of this user. Needs root."),
            Opt::flag("all").help(
                "Moves all crontabs of this host. A file that belongs to a package stays, unless \
                 it is named as FILE. Needs root.",
            ),
            Opt::flag("check").excludes("undo").help(
                "Moves nothing, but prints the lines that run twice, nowhere, or with an old text \
                 or old variables, and exits with 1 if there is one.",
            ),
            Opt::flag("undo").help("Gives the lines back to cron, and deletes their jobs."),
            Opt::flag("uninstall").excludes("undo").help(
                "Does what the removal of the package does: gives back the enabled lines that no \
                 other node can run, and disables their jobs, which keep their history. With \
                 --all, it does the same for the timers of systemd.",
            ),
            Opt::value("node", "NODE").kind(Kind::NODE).help(
                "The name of this host in the cluster. Default: that of the agent at --addr.",
            ),
            Opt::value("save-dir", "DIR").kind(Kind::Directory).help(
                "Where the old crontabs are saved. Default: /var/backups/bellwether for root, \
                 otherwise ~/.local/state/bellwether",
            ),
            YES.help("Moves the lines without confirmation."),
        ])
        .help(
            "Turns the lines of your crontab into jobs, and comments them out. FILE is
/etc/crontab or a file in /etc/cron.d. The jobs keep cron's user, host, time zone, environment and
mail. Like cron, they catch nothing up, except below BELLWETHER_CATCHUP=latest or all. Keep cron for
the files of packages and for @reboot.

No due time runs twice or is left out. The command first shows its plan and tries a run as each
user. After an interruption, repeat it at once:
  sudo bellwether migrate cron --all --dry-run
  sudo bellwether migrate cron --all",
        )
        .remote(migrate::cron),
    reads("next", "show when a schedule is due")
        .args(&[Arg::new("SCHEDULE", Kind::Schedule)])
        .takes(&[
            Opt::value("timezone", "ZONE").help(
                "The time zone of the schedule and of all times. Default: that of this host.",
            ),
            Opt::value("from", "TIME").help(
                "Prints times after this one, at which the intervals of @every start. See TIMES \
                 in bellwether(1). Default: now",
            ),
            Opt::value("count", "N").short('n').help("How many times to print. Default: 5"),
            Opt::value("name", "NAME")
                .help("The name of the job, which determines the values of ~ and H."),
            Opt::flag("explain")
                .help("First says what the schedule means, and warns of common mistakes."),
        ])
        .help(
            "Prints when a schedule is due, one RFC 3339 time a line, and nothing if it never is.
It needs no agent. SCHEDULE is one argument, so it needs quotes:
  bellwether next --explain '*/15 9-17 * * MON-FRI'
  bellwether next 'CRON_TZ=Europe/Paris 0 4 L * *'",
        )
        .local(|line| Ok(Invocation::Next(line.clone()))),
];
