//! The row of the command that takes over timers of systemd.

use super::{Row, reads};
use crate::command::{Arg, Kind, Opt};
use crate::commands::import_timer;

pub(super) const TIMERS: &[Row] = &[reads("import timer", "print systemd timers as a job file")
    .args(&[Arg::new("NAME|FILE", Kind::File).optional().repeated()])
    .takes(&[
        Opt::flag("all").help("Takes all enabled timers of this host."),
        Opt::value("node", "NODE").help(
            "Pins the jobs to this node, and adds its name to theirs, for job apply. Without it, \
             the file is meant for jobs-dir.",
        ),
    ])
    .help(
        "Prints a job file whose jobs start the services of these timers, and changes nothing:
  bellwether import timer logrotate man-db > timers.conf
  bellwether import timer --node db1 units/backup.timer > backup.conf

The timers stay active. A comment at the top has the line for the policy of the launcher, and the
commands that hand over without a double run.

NAME is a timer of this host, with or without .timer, or an instance such as dump@shop. It is read
with its drop-ins from the directories of systemd, or from those in SYSTEMD_UNIT_PATH. FILE has a
slash, or is a file in the working directory. It is read with the drop-ins and the service beside
it, and needs no systemd.

OnCalendar becomes a schedule with exactly the same times, with one exception: if the clock skips
such a time, systemd leaves it out, but the job runs right after the gap. OnUnitActiveSec and
OnUnitInactiveSec become @every, RandomizedDelaySec becomes spread, and Persistent becomes catchup.
Runs never overlap. Warnings and comments name what differs from the timer.

A timer is left out, with a warning, if it is masked or in a directory systemd/user,
if it elapses only after a boot, if no schedule has its times, or if its service has
RemainAfterExit, Restart, RestartForceExitStatus, RefuseManualStart or RefuseManualStop. The exit
code is 1 only if a timer is not found or a file cannot be read; the other timers are still
printed.",
    )
    .offline(import_timer::run)];
