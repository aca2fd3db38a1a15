//! The rows of the commands that turn installed nodes into a cluster.

use super::{CommandRow, YES, changes};
use crate::command::{Arg, Kind, Opt};
use crate::commands::cluster::setup;

const BIND_ADDR: Opt = Opt::value("bind-addr", "ADDRESS").help(
    "The address of this host that the other nodes can reach, with an optional port. Default: the \
     setting bind-addr, or else the address that the routing table chooses.",
);
const CONFIG: Opt = Opt::value("config", "FILE")
    .kind(Kind::File)
    .help("The configuration file of the service. Default: /etc/bellwether/bellwether.conf");
const KEY_FILE: Opt = Opt::value("key-file", "FILE").kind(Kind::File);

pub(super) const SETUP: &[CommandRow] = &[
    changes("cluster init", "let other nodes join this one")
        .takes(&[
            BIND_ADDR,
            KEY_FILE.help("Reads the key from FILE, or from standard input if FILE is -."),
            Opt::flag("pin").excludes("no-pin").help("Keeps the existing jobs on this node."),
            Opt::flag("no-pin").help("Lets the existing jobs run on the nodes that join."),
            YES.help("Founds a new cluster on a server that waits for its lost one."),
            CONFIG,
        ])
        .guesses(&["cluster create", "init"])
        .help(
            "Prepares the service on this host for other nodes. Creates the cluster key in
cluster.key beside the configuration file, sets bind-addr and encrypt-file, and restarts the agent.
Also sets join to this node, so that it waits for its cluster if it ever loses its data. Jobs, their
history and open runs are kept. Lists the jobs that would also run on other nodes, and offers to pin
them to this one. Needs root, and can be repeated:
  sudo bellwether cluster init",
        )
        .remote(setup::init),
    changes("cluster join", "make this node a member of a cluster")
        .args(&[Arg::new("ADDRESS", Kind::Text).repeated()])
        .takes(&[
            KEY_FILE.help(
                "Reads the cluster key from FILE, or from standard input if FILE is -. \
                 Required unless the node has the key already.",
            ),
            BIND_ADDR,
            Opt::flag("worker").help("Joins as a worker, which only runs jobs."),
            Opt::flag("reset").help(
                "First moves the data of this node aside, with its jobs and their history, as \
                 bellwether reset does.",
            ),
            CONFIG,
        ])
        .guesses(&["join"])
        .help(
            "Makes the service on this host join the cluster of the server at ADDRESS. Stores the
key, changes the settings, restarts the agent, and waits until it has joined. A server then becomes
a voter, and replaces a lost voter of the same name. Refuses a node that has jobs or belongs to
another cluster. Needs root, and can be repeated:
  sudo bellwether cluster join 192.0.2.1 --key-file cluster.key",
        )
        .remote(setup::join),
];
