//! The rows of the commands about the cluster, its data, and the program itself.

use super::jobs::{FOR, UNTIL};
use super::{
    CommandRow, NO_HEADER, OUTPUT, OUTPUT_JSON, OUTPUT_NARROW, YES, changes, reads, serves,
};
use crate::Invocation;
use crate::command::{Arg, Kind, Opt};
use crate::commands::access::{api, whoami};
use crate::commands::cluster::{nodes, voters};
use crate::commands::jobs::backup;
use crate::commands::{keygen, reload};
use crate::datadir::journal::JournalCommand;
use crate::datadir::{journal, reset};

const NODE: Arg = Arg::new("NODE", Kind::NODE);
const FILE: Arg = Arg::new("FILE", Kind::File);
const DIR: &[Arg] = &[Arg::new("DIR", Kind::Directory)];

pub(super) const CLUSTER: &[CommandRow] = &[
    reads("nodes", "list the nodes of the cluster")
        .takes(&[OUTPUT, NO_HEADER])
        .aliases(&["members", "node list", "node ls"])
        .guesses(&["cluster status", "node show", "node status"])
        .help(
            "Lists the nodes of the cluster, and whether they respond:
  bellwether nodes",
        )
        .remote(nodes::list),
    changes("node drain", "keep new runs from a node")
        .args(&[NODE])
        .takes(&[
            FOR,
            UNTIL,
            Opt::flag("wait").help(
                "Returns when the node has no run or retry left. Fails if the drain ends first, or \
                 the node stops responding.",
            ),
        ])
        .guesses(&["cordon", "node cordon", "node disable"])
        .help(
            "Starts no new runs on a node. Its open runs continue, but a run that is waiting for
its spread offset moves to another node or is missed:
  bellwether node drain db1 --for 30m

With --for or --until, each job follows its catchup key afterwards. That raises no alert, unless a
miss is not caught up, or a dependent job that needs all hosts waits for ten minutes.
Without them, the jobs for all nodes leave it out until node undrain.",
        )
        .remote(nodes::drain),
    changes("node undrain", "allow new runs on a node again")
        .args(&[NODE])
        .guesses(&["uncordon", "node uncordon", "node enable"])
        .help(
            "Allows new runs on a drained node again:
  bellwether node undrain db1",
        )
        .remote(nodes::undrain),
    changes("node remove", "remove a node that is gone for good")
        .args(&[NODE])
        .guesses(&["node rm", "node delete"])
        .help(
            "Removes a node from the cluster. It must be unreachable, and must not be a voter:
  bellwether node remove web1

NODE may be an ID. If two nodes have had the name, it means the one that has left.",
        )
        .remote(nodes::remove),
    reads("voters", "list the servers that elect the leader")
        .takes(&[OUTPUT_NARROW, NO_HEADER])
        .aliases(&["voters list", "voters ls"])
        .guesses(&["raft", "leader"])
        .help(
            "Lists the voters, whether each responds, and how many may fail:
  bellwether voters",
        )
        .remote(voters::list),
    changes("voters add", "let servers vote")
        .args(&[NODE.repeated()])
        .help(
            "Makes servers voters as soon as they have the journal:
  bellwether voters add n4

Each command that changes the voters waits up to a minute. After that it exits with 1, and the
leader continues the change. These commands are safe to repeat.",
        )
        .remote(voters::add),
    changes("voters remove", "take the vote from servers")
        .args(&[NODE.repeated()])
        .guesses(&["voters rm", "voters delete"])
        .help(
            "Removes servers from the voters; they remain nodes of the cluster:
  bellwether voters remove n2",
        )
        .remote(voters::remove),
    changes("voters replace", "replace a voter by another server")
        .args(&[Arg::new("OLD", Kind::NODE), Arg::new("NEW", Kind::NODE)])
        .help(
            "Replaces the voter OLD with the server NEW:
  bellwether voters replace n2 n4

Both may be IDs. If the new server has the name of the old one, give that name twice.",
        )
        .remote(voters::replace),
    changes("voters transfer", "let another voter lead")
        .args(&[NODE.optional()])
        .help(
            "Transfers the leadership to NODE, or to any other voter:
  bellwether voters transfer n3",
        )
        .remote(voters::transfer),
];

pub(super) const DATA: &[CommandRow] = &[
    changes("backup", "write all jobs into a file")
        .args(&[FILE.optional()])
        .help(
            "Writes all jobs with their counts, suspensions and silences, and a pause, into FILE or
to standard output. Only you can read FILE. If the backup fails, FILE stays as it was. If FILE has
the backup of another cluster, that is renamed to FILE.CLUSTER:
  bellwether backup jobs.backup

If FILE is a directory, the backup gets a name with the time, the cluster and the number of jobs.
The last seven backups of this cluster stay there, and all those of other clusters.",
        )
        .remote(backup::backup),
    changes("restore", "store the jobs of a backup")
        .args(&[FILE])
        .takes(&[
            Opt::flag("replace").sent().help("Also deletes the jobs that the file does not have."),
            Opt::flag("partial")
                .sent()
                .excludes("replace")
                .help("Skips invalid jobs, instead of rejecting all."),
            YES,
        ])
        .help(
            "Stores all jobs of a backup or none, and says what has changed. Jobs of the same name
are replaced, and keep their history:
  bellwether restore jobs.backup --dry-run
  bellwether restore jobs.backup

The backup of another cluster also brings back the suspensions of jobs from files, the silences
and the pause, unless they have expired.",
        )
        .remote(backup::restore),
    reads("journal verify", "check a data directory")
        .args(DIR)
        .guesses(&["fsck", "journal check"])
        .help(
            "Checks every byte of the data directory DIR, also while an agent uses it. For each
file, prints a JSON object with its name, length, first and last record, and any damage with its
position.

The exit code is 0 if the directory is intact, else 1. A last write that a crash has cut off is
reported as torn. That is not damage: it was never acknowledged, and the next start removes it.",
        )
        .local(|line| Ok(Invocation::Journal(JournalCommand::Verify(line.arg(0).into())))),
    reads("journal dump", "print the records of a data directory")
        .args(DIR)
        .takes(&[
            Opt::value("from", "INDEX").help("Begins with this record. Default: 1"),
            Opt::value("count", "N").help("Prints at most N records."),
            Opt::flag("runs").help("Prints the runs log instead of the journal."),
            Opt::flag("secrets").help("Also prints the values of env."),
        ])
        .help(
            "Prints each record in the data directory DIR as a JSON object, also while an agent
uses it. The output of a run is cut to its last 4 KiB.",
        )
        .local(|line| journal::parse_dump(line).map(Invocation::Journal)),
    reads("journal stats", "print the size of a data directory")
        .args(DIR)
        .help(
            "Prints one JSON object with the identity of the node in the data directory DIR, and
the number and size of its data, also while an agent uses it.",
        )
        .local(|line| Ok(Invocation::Journal(JournalCommand::Stats(line.arg(0).into())))),
    changes("journal recover", "save what is left of a damaged data directory")
        .args(DIR)
        .takes(&[Opt::flag("accept-loss").help(
            "Recovers the directory. Without this or --dry-run, the command only shows what would \
             be lost, and exits with 2.",
        )])
        .guesses(&["repair", "journal repair"])
        .help(
            "Keeps everything before the first damage in the data directory DIR, as a new node in
a new cluster. The agent must be stopped, and an intact snapshot or the first records must be
left. The damaged files are moved into the directory damaged-TIME; no file is deleted.

Later records and the output of ended runs are gone, and open runs end as lost. If records are
gone, pending retries and the due times since the last intact record are also recorded as lost,
because they may have run. After an interruption, repeat the command; until then, no agent starts
in DIR.",
        )
        .local(|line| Ok(Invocation::Journal(journal::parse_recover(line)))),
    changes("reset", "set the data of a stopped agent aside")
        .args(DIR)
        .takes(&[
            Opt::flag("yes").short('y').help(
                "Moves the data. Without this or --dry-run, the command only shows what it would \
                 move, and exits with 2.",
            ),
            Opt::flag("rejoin").excludes("genesis").help(
                "For a server whose data is damaged or lost. Start the agent with join \
                 afterwards. It returns to its cluster as a new node and receives all jobs.",
            ),
            Opt::flag("genesis").help(
                "Moves only the agreement of new servers to create a cluster, and needs no --yes. \
                 If one of them failed permanently before the cluster began, run this on each of \
                 the others.",
            ),
        ])
        .help(
            "Moves the jobs, their history and the identity of the agent in DIR into
DIR/reset-TIME, so that the next start begins afresh. The agent must be stopped. Running jobs
continue, but the new agent does not know them. Root acts as the owner of DIR.",
        )
        .local(|line| Ok(Invocation::Reset(reset::parse(line)))),
];

pub(super) const AGENT: &[CommandRow] = &[
    serves("agent", "run an agent in the foreground")
        .guesses(&["start", "serve", "server", "daemon"])
        .help("Runs an agent in the foreground. See bellwether(8).")
        .daemon(crate::agent_action),
    serves("launcher", "run the processes of an agent, which starts it itself")
        .help("Runs the processes of an agent. See bellwether(8).")
        .daemon(crate::launcher_action),
    reads("check-config", "check configuration, policy and token files")
        .args(&[FILE.optional()])
        .takes(&[Opt::flag("example")
            .help("Prints a configuration file with all settings as comments instead.")])
        .guesses(&["check", "config", "validate"])
        .help(
            "Checks a configuration, policy or token file, and prints OK or every error. Without
FILE, checks bellwether.conf and launcher.conf in /etc/bellwether. Run it as root to check them as
their systemd services would see them; see bellwether(8). The caller's environment variables are
ignored. The exit code is 0 or 2.",
        )
        .local(crate::check_config_action),
    changes("reload", "make the agent or launcher read its files again")
        .takes(&[
            Opt::flag("launcher").help(
                "Reloads the launcher instead: it executes the installed program and reads its \
                 policy. Running jobs continue.",
            ),
            Opt::value("data-dir", "DIR")
                .kind(Kind::Directory)
                .help("The data directory. Default: /var/lib/bellwether"),
        ])
        .help(
            "Makes the agent of this host read its job files, recipients, tokens, keys,
certificates and time zones again, as SIGHUP does, and waits for the result. Names each changed
setting that needs a restart. The exit code is 1 if a file has an error.",
        )
        .local(|line| Ok(Invocation::Reload(reload::parse(line)))),
    reads("keygen", "print a new key for the nodes of a cluster")
        .takes(&[
            Opt::value("worker", "NAME").requires("server-key").help(
                "Prints the worker-key of the worker whose node-name is NAME. The servers need no \
                 change.",
            ),
            Opt::value("server-key", "FILE")
                .kind(Kind::File)
                .requires("worker")
                .help("The file from whose first key the worker-key is derived."),
        ])
        .help(
            "Prints a new key for encrypt-file or server-key. These files contain one key per
line. Use the same file on each node, and let only the agent read it:
  (umask 077; bellwether keygen > /etc/bellwether/encrypt.key)

To replace a key while the cluster runs, do each of these steps on all nodes and send SIGHUP to
their agents before you begin the next step:
  1. add the new key as the last line: all nodes accept it
  2. move it to the first line: all nodes use it
  3. remove the old key

To replace a server-key, give the workers their new keys between steps 2 and 3.",
        )
        .local(|line| keygen::parse_key(line).map(Invocation::Keygen)),
    reads("keygen token", "print a new token for a client")
        .args(&[
            Arg::new("NAME", Kind::Text).optional(),
            Arg::new("ROLE", Kind::Choice(&["read", "audit", "run", "write", "admin"])).optional(),
        ])
        .takes(&[
            Opt::value("jobs", "PATTERNS").help(
                "Limits the token to the jobs with these names, which are separated by commas. * \
                 stands for any characters.",
            ),
            Opt::value("user", "USER").help(
                "Limits the token to the jobs that run as USER. With the role write, it may change \
                 them, and its new jobs run as USER.",
            ),
            Opt::value("urls", "PREFIXES").help(
                "Limits the token to HTTP jobs that only call a URL below one of these, which are \
                 separated by commas.",
            ),
            Opt::value("expires", "TIME").help(
                "Refuses the token after a duration such as 90d, or from a time such as 2030-01-31 \
                 on, which is in UTC.",
            ),
        ])
        .help(
            "Generates a token for a client that calls the API over TCP. It shows the token, and
prints a line with its hash for the token-file of the agents:
  bellwether keygen token ann read >> /etc/bellwether/tokens
  bellwether keygen token ci run --jobs 'shop-*' --expires 90d

Then send SIGHUP to the agents. ROLE is read (the default), audit, run, write or admin. A token
with --jobs, --user or --urls cannot see other jobs.

Clients send the token as \"Authorization: Bearer TOKEN\". This program reads it from
$BELLWETHER_TOKEN_FILE or ~/.config/bellwether/token, which only its owner may read.",
        )
        .local(|line| keygen::parse_token(line).map(Invocation::MakeToken)),
];

pub(super) const OTHER: &[CommandRow] = &[
    changes("api", "send a request to the API of an agent")
        .args(&[Arg::new("METHOD", Kind::Text).optional(), Arg::new("PATH", Kind::Text)])
        .takes(&[Opt::value("data", "DATA").short('d').help(
            "Sends DATA, the content of a file as @FILE, or standard input as @-. The default \
             METHOD is then POST instead of GET.",
        )])
        .guesses(&["curl"])
        .help(
            "Sends a request to the API of the agent, and prints the response, which is indented
on a terminal:
  bellwether api '/v1/jobs?fields=name&q=backup'
  bellwether api PATCH '/v1/jobs/backup?fields=retries' -d '{\"retries\": 3}'",
        )
        .remote(api::api),
    reads("whoami", "show your name and what you may do")
        .takes(&[OUTPUT_JSON])
        .help(
            "Shows your name at the agent, your roles and their scopes, and when your token
expires:
  bellwether whoami",
        )
        .remote(whoami::whoami),
    reads("completion", "print the completion for bash, zsh or fish")
        .args(&[Arg::new("SHELL", Kind::Choice(&["bash", "zsh", "fish"])).optional()])
        .takes(&[
            Opt::value("word", "WORD")
                .repeated()
                .excludes("job-names")
                .help("The words of a command line. Prints the values that complete the last."),
            Opt::value("job-names", "PREFIX")
                .help("Prints the names of the jobs that begin with PREFIX."),
        ])
        .help(
            "Prints the completion for bash, zsh or fish. To use it in the current shell:
  source <(bellwether completion bash)
  source <(bellwether completion zsh)
  bellwether completion fish | source

Names of jobs, nodes and the like are completed if the agent of $BELLWETHER_ADDR or of this host
responds within 500 ms.",
        )
        .local(crate::completion_action),
    reads("version", "print the version")
        .aliases(&["--version", "-V"])
        .help("Prints the version of this program.")
        .local(|_| Ok(Invocation::Version)),
    reads("help", "print an overview, or the help of a command")
        .args(&[Arg::new("COMMAND", Kind::Command).optional().repeated()])
        .takes(&[Opt::flag("all").help("Lists all commands.")])
        .aliases(&["--help", "-h"])
        .guesses(&["man", "usage"])
        .help(
            "Lists the common commands, or prints the help of one. help states explains the states
of jobs and runs.",
        )
        .local(crate::help_action),
];
