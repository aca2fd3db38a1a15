//! The row of the command that takes over timers of systemd.

use super::{CommandRow, reads};
use crate::command::{Arg, Kind, Opt};
use crate::commands::jobs::import_timer;

pub(super) const TIMERS: &[CommandRow] = &[reads(
    "import timer",
    "print systemd timers as a job file",
)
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
commands that hand over without a double run. Warnings and comments say how the jobs differ from
the timers; see CONVERSION OF TIMERS in bellwether(1).

NAME is a timer of this host, with or without .timer, or an instance such as dump@shop. It is read
with its drop-ins from the directories of systemd, or from SYSTEMD_UNIT_PATH. FILE contains a
slash or is in the working directory. It is read with the drop-ins and the service beside it, and
needs no systemd.

A timer that cannot be converted is left out with a warning. The exit code is 1 only if a timer is
not found or a file cannot be read; the other timers are still printed.",
)
.offline(import_timer::run)];
