//! The rows of the commands that recover a cluster.

use super::{CommandRow, changes};
use crate::Invocation;
use crate::command::{Arg, Kind, Opt};
use crate::datadir::survivor;

pub(super) const RECOVER: &[CommandRow] = &[changes("cluster recover", "continue from one server")
    .args(&[Arg::new("DIR", Kind::Directory).optional()])
    .takes(&[Opt::flag("yes").short('y').help(
        "Recovers without confirmation. Required without a terminal: otherwise the command only \
         shows what would be lost, and exits with 2.",
    )])
    .help(
        "Continues a cluster that has permanently lost the majority of its voters. The server with
the data directory DIR becomes the only voter, and keeps the jobs and their history. DIR defaults
to /var/lib/bellwether. Root acts as the owner of DIR.

First stop all remaining agents. If several servers are left, use the one for which --dry-run
shows the highest epoch, and then the highest index.

Changes that had not reached this server are lost. Open runs, pending retries and all due times
until now are recorded as lost, because they may have run. The old files are moved into the
directory superseded-TIME.

Then start the agent. Reset each other node, workers too, and let it join again. The command is safe
to repeat, also after a crash.",
    )
    .local(|line| Ok(Invocation::RecoverCluster(survivor::parse(line))))];
