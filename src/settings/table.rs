//! The rows of the settings.

use std::path::PathBuf;
use std::time::Duration;

use log::Level;

use bellwether_base::exec::output::SPOOL_MAX_BYTES;
use bellwether_consensus::cluster::VOTERS_MAX;
use bellwether_job::RunOn;
use bellwether_job::fields::notify::AFTER_MAX;

use super::parse;
use super::row::{count, duration, flag, path, size, text};
use super::types::{NotificationValue, Setting, ValueKind};
use bellwether_scheduler::store::REMOVE_AFTER_MIN;

/// Maximum number of tags of a node: the same as the maximum that a job may require.
const TAGS_MAX: usize = bellwether_job::spec::KEYS_MAX;
const ADDRESSES_MAX: usize = 16;
const HOSTS_MAX: usize = 64;
const SOCKET_ROLES_MAX: usize = 64;
const PROXY_ROLES_MAX: usize = 256;
const VARIABLES_MAX: usize = 256;
const HEADERS_MAX: usize = 8;
/// The port of mail servers.
pub const SMTP_PORT: u16 = 25;
/// The port for other nodes, the same as Dkron's.
pub const PEERS_PORT: u16 = 8_946;
/// Half of the descriptors that an agent requests from the system.
const CONNECTIONS_MAX: u64 = 32_768;

/// Enough to see each of many jobs. More of them would burden Prometheus.
const METRICS_JOBS_MAX: u64 = 10_000;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const TIB: u64 = 1 << 40;
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = HOUR.saturating_mul(24);

/// Log levels of Dkron, and the levels that they stand for.
const OLD_LEVELS: &[(&str, &str)] =
    &[("warning", "warn"), ("trace", "debug"), ("fatal", "error"), ("panic", "error")];

/// Defines `AGENT` with all rows, and [`Settings`] with a field for each row that names one.
macro_rules! settings {
    ($($row:expr $(=> $field:ident: $type:ty $(= $default:expr)?)?;)*) => {
        /// The settings that have an effect, in the order in which the help lists them.
        pub(super) const AGENT: &[Setting] = &[$($row.setting),*];

        /// The values of single settings. The agent, the node and the API all read this struct. Its
        /// default has the defaults of the table.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct Settings {
            $($(
                /// The help in its row of the table describes it.
                pub $field: $type,
            )?)*
        }

        impl Settings {
            /// `text` returns the text of a setting, which must be valid. A word is in lower case,
            /// and is not a synonym.
            pub fn read(text: impl Fn(&str) -> Option<String>) -> Self {
                Self {
                    $($($field: text($row.setting.name)
                        .and_then(|text| ($row.parse)(&text))
                        $(.unwrap_or($default))?,)?)*
                }
            }
        }

        impl Default for Settings {
            fn default() -> Self {
                Self::read(|_| None)
            }
        }
    };
}

settings! {
    path("config", "FILE")
        .or_else("/etc/bellwether/bellwether.conf, if it exists")
        .help("Reads settings from FILE. The file itself cannot contain this setting.");
    path("data-dir", "DIR")
        .or("./bellwether.data")
        .help("Keeps all data in DIR, which is created if needed. DIR may contain other files.")
        => data_dir: PathBuf = "./bellwether.data".into();
    text("node-name", "NAME", ValueKind::Name)
        .or_else("the name that the node has had, or else the host name, with '-' in place of \
                  characters that are not allowed")
        .help(
            "The name of this node: 1-128 letters a-z and A-Z, digits, '_', '.' and '-', not \
             starting with '.' or '-'.",
        );
    text("tag", "KEY=VALUE", ValueKind::Pair)
        .up_to(TAGS_MAX)
        .help(
            "Gives this node a tag. Jobs use tags to choose the nodes that they run on. Each node \
             also has the tags of a Dkron node, unless it gets others: role=dkron, dc=dc1, \
             region=global and, on servers, server=true.",
        );
    text("datacenter", "NAME", ValueKind::Tag("dc"))
        .help("The same as the tag dc=NAME, for compatibility with Dkron.");
    text("region", "NAME", ValueKind::Tag("region"))
        .help("The same as the tag region=NAME, for compatibility with Dkron.");
    text("http-addr", "ADDRESS:PORT", ValueKind::Address)
        .or_else("127.0.0.1:8080, or none if socket is set")
        .up_to(ADDRESSES_MAX)
        .help(
            "Serves the API at this address, in addition to the socket api.sock in the data \
             directory. Must be an IP address or localhost, which means 127.0.0.1. With port 0 \
             the system chooses a port. A port alone, as in :8080, means 127.0.0.1, or all \
             addresses if token-file or anonymous is set (see bind-addr). An address that is not \
             loopback requires one of these two.",
        );
    path("jobs-dir", "DIR").help(
        "Defines the jobs of the files DIR/*.conf for this node: at the start, at each reload, \
         and as watch-files says. The jobs of a file that is removed are deleted, and so are all \
         if this setting is. Only root or the agent's user may write to DIR and its files. \
         See bellwether-job(5).",
    ) => jobs_dir: Option<PathBuf>;
    path("cron-dir", "DIR").help(
        "Like jobs-dir, for files in the format of /etc/cron.d. Cron must not read DIR too.",
    ) => cron_dir: Option<PathBuf>;
    flag("watch-files").or("true").help(
        "Whether changes in jobs-dir and cron-dir take effect without a reload. The agent looks \
         once a minute, and reads the files when they have not changed for five seconds. With \
         false, it reports files that differ from what it has read.",
    ) => watches_files: bool = true;
    path("socket", "PATH").help(
        "Serves the API at the Unix socket PATH, too. Every user can connect to it, and has the \
         role that socket-role gives. The directory must exist.",
    ) => socket: Option<PathBuf>;
    text("socket-role", "WHO ROLE", ValueKind::SocketRole)
    .up_to(SOCKET_ROLES_MAX)
    .gives_access()
    .help(
        "The role of a user or of the members of a group at the Unix sockets, as in \
         \"user:alice write\" or \"group:ops run\". Of several, a request uses the best. The \
         roles are those of anonymous, audit and own. audit is read with the audit log. own may \
         see and change only the jobs that run as the caller on this node. root and the \
         agent's user always have the role admin. A name may contain spaces. Names are looked up \
         every 30 seconds; one that is not found has no role. \"user:NAME proxy\" names the user \
         of a sign-on proxy, which has no role of its own; see proxy-role.",
    );
    text("proxy-role", "WHO ROLE", ValueKind::ProxyRole).up_to(PROXY_ROLES_MAX).gives_access().help(
        "The role of a person or a group that the sign-on proxy names in the headers \
         X-Remote-User and X-Remote-Groups, as in \"group:ops write\". The roles are those of \
         tokens, and so are the limits that may follow: user=NAME, and jobs=PATTERN for each \
         pattern. Requires a socket-role with the role proxy.",
    );
    text("http-host", "NAME", ValueKind::Host).up_to(HOSTS_MAX).help(
        "Also accepts requests whose Host header is NAME. Addresses, the node's own name, names \
         without a dot, and names that end in .localhost, .internal, .svc or .svc.cluster.local \
         are always accepted; all others are rejected.",
    );
    text("cors-origin", "ORIGIN", ValueKind::Origin).up_to(HOSTS_MAX).gives_access().help(
        "Lets the web pages of another site, such as https://dashboard.example.com, use the API. A \
         page has the rights of the user who looks at it or, with token-file, of the token that it \
         sends.",
    );
    path("token-file", "FILE").help(
        "Lets only clients with a token use the TCP addresses of the API. Each line of FILE has a \
         name, a role, and the SHA-256 of a token, as bellwether keygen token prints it; jobs=, \
         user=, urls= and expires= may follow. Only the agent's user or root may have access \
         to the file, but a group of the agent may read a file of root. SIGHUP reads it again.",
    ) => token_file: Option<PathBuf>;
    path("cert-file", "FILE").help(
        "Serves the TCP addresses of the API with TLS only. FILE has the certificate in the PEM \
         format, followed by those of the intermediate CAs. Requires key-file. SIGHUP reads it \
         again, together with key-file and trusted-ca-file. A renewed certificate is also noticed \
         without that.",
    );
    path("key-file", "FILE").help(
        "The private key for cert-file, in the PEM format and without a passphrase. Only the \
         agent's user or root may have access to the file, but a group of the agent may read a \
         file of root.",
    );
    path("trusted-ca-file", "FILE").help(
        "The certificates of the CAs that issue client certificates, or the client certificates \
         themselves, in the PEM format. Only a valid CA admits others. Requires cert-file.",
    );
    flag("client-cert-auth")
        .or_else("true if trusted-ca-file is set, else false")
        .help(
            "Whether requests over TCP need a client certificate that trusted-ca-file accepts. \
             /health and /ready need none. A certificate gives no role: the client needs a token, \
             too, unless anonymous is set.",
        )
        => client_cert_auth: Option<bool>;
    text("anonymous", "ROLE", ValueKind::Word(&["none", "read", "run", "write", "admin"], &[]))
    .or("none")
    .gives_access()
    .help(
        "The role of everyone who can reach a TCP address of the API. read can view everything, \
         run can also start existing jobs, write can also change jobs, admin can also change the \
         cluster. With none, only root and the agent's user have access, or clients with a \
         token if token-file is set.",
    );
    text("bind-addr", "ADDRESS:PORT", ValueKind::Peer(PEERS_PORT))
        .or_else("127.0.0.1:8946, or all addresses if advertise-addr is set")
        .help(
            "Listens for other nodes at this address, over UDP and TCP. A node that has no \
             settings about other nodes does not open this port. Must be an IP address; the port \
             is optional. An address that is not loopback requires a key (see encrypt-file) or \
             insecure. A port alone means all addresses: 0.0.0.0, or [::] if advertise-addr is an \
             IPv6 address.",
        );
    text("advertise-addr", "ADDRESS:PORT", ValueKind::Peer(0))
        .or_else("the address in bind-addr")
        .help(
            "The address at which other nodes reach this one. If bind-addr means all addresses of \
             the host, as 0.0.0.0 does, the default is the address from which this host reaches \
             the nodes in join. The start waits up to a minute for that.",
        );
    text("join", "ADDRESS:PORT", ValueKind::PeerOrName(PEERS_PORT))
        .up_to(ADDRESSES_MAX)
        .help(
        "Joins the cluster of the node at this address, which may also be the name of a host. One \
         reachable node is enough. The agent tries until it succeeds, and from then on also \
         remembers the addresses of the voters. It looks up names every 15 seconds. The list may \
         include this node, so that all nodes can use the same list. A single node that has never \
         had a job gives up its own cluster to join, unless it is in the list and bootstrap-expect \
         is not set.",
    );
    text("retry-join", "ADDRESS:PORT", ValueKind::PeerOrName(PEERS_PORT))
        .up_to(ADDRESSES_MAX)
        .help("The same as join, for compatibility with Dkron. The two lists are combined.");
    count::<u8>("bootstrap-expect", "COUNT", 0..=VOTERS_MAX as u64)
        .or("0")
        .help(
            "Creates a cluster as soon as exactly COUNT new servers with the same setting have \
             found each other. A value above 1 implies server. A cluster of two servers starts no \
             jobs while one of them is down; a cluster of three continues. With 0 or 1, a new \
             server that has nothing to join forms a cluster by itself.",
        )
        => bootstrap_expect: u8 = 0;
    flag("server")
        .or_else("true if there is nothing to join, else false")
        .help(
            "Whether this node is a server, which keeps the journal and can become the leader, or \
             a worker, which only runs jobs.",
        )
        => server: Option<bool>;
    duration("remove-after", REMOVE_AFTER_MIN..=DAY.saturating_mul(30))
        .help(
            "Makes a worker transient: it is removed after this much silence, its absence raises \
             no alert, and its share of the jobs for all nodes is then skipped. The minimum is \
             one minute.",
        )
        => remove_after: Option<Duration>;
    flag("work").or("true").help(
        "Whether this node runs jobs. A server that runs none is a witness: it helps the cluster \
         to keep a majority.",
    ) => work: bool = true;
    path("encrypt-file", "FILE").help(
        "A file with the keys that all nodes of the cluster share, one per line, as bellwether \
         keygen prints them. This node encrypts with the first key and accepts all of them. Only \
         the agent's user or root may have access to the file, but a group of the agent may \
         read a file of root. SIGHUP reads it again.",
    );
    text("encrypt", "KEY", ValueKind::Text).help(
        "The shared key itself instead of a file, as in Dkron: 16, 24 or 32 bytes in base64. \
         Every user of the host can read it on the command line.",
    );
    path("server-key", "FILE").help(
        "A file with the keys that only servers have. With it, the key in encrypt-file is not \
         enough to act as a server. Requires encrypt-file, and must be set on every server.",
    );
    path("worker-key", "FILE").help(
        "A file with the key of this worker, as bellwether keygen --worker prints it. Required if \
         the servers have a server-key. Requires encrypt-file.",
    );
    flag("insecure").or("false").gives_access().help(
        "Communicates with other hosts without a key. Anyone who can reach this node can then run \
         any command on every node.",
    ) => insecure: bool = false;
    text("timezone", "ZONE", ValueKind::Zone)
        .or_else("the time zone of the system")
        .help("The time zone of jobs that do not name one, such as Europe/Paris.")
        => timezone: Option<String>;
    text("default-run-on", "NODES", ValueKind::Word(&["all", "any"], &[]))
        .parsed_by(run_on)
        .or("any")
        .help(
            "Where a new job runs that sets neither run_on nor tags: on all nodes, as Dkron does, \
             or on any one node, as cron does. With any, a dependent command follows its \
             parent, and an HTTP job with tags is sent once, unless it calls loopback. A restored \
             job without run_on runs on all nodes. \
             Should be the same on all servers.",
        )
        => default_run_on: RunOn = RunOn::Any;
    text(
        "log-level",
        "LEVEL",
        ValueKind::Word(&["error", "warn", "info", "debug"], OLD_LEVELS),
    )
    .parsed_by(|word| word.parse::<Level>().ok())
    .or("info")
    .help("Logs messages of this level and more severe ones.")
        => log_level: Level = Level::Info;
    text("log-format", "FORMAT", ValueKind::Word(&["text", "json"], &[]))
        .or("text")
        .help("Writes log lines as key=value pairs or as JSON objects.")
        => log_format: String = "text".into();
    text("pass-env", "NAME", ValueKind::Variable).up_to(VARIABLES_MAX).help(
        "Gives jobs the environment variable NAME of the agent, in addition to TZ. With * at its \
         end, NAME stands for all variables that begin with it, and * alone for all variables \
         except the agent's own settings. Variables in the env of a job override them.",
    );
    count::<usize>("max-running", "COUNT", 1..=10_000)
        .or("4096")
        .help(
            "Runs at most COUNT jobs at once on this node. More runs move to a node that has \
             room, or wait in the order in which they were due, at most for their start_deadline.",
        )
        => running_max: usize = 4_096;
    count::<usize>("max-callbacks", "COUNT", 0..=10_000)
        .or("32")
        .help(
            "Keeps at most COUNT callbacks open to each scheme, host and port, in the whole \
             cluster; 0 means no limit. A callback is an HTTP job with @at or @after. More calls \
             wait, at most for their lock_timeout, and their URL paths take turns. Should be the \
             same on all servers.",
        )
        => callbacks_max: usize = 32;
    text("http-client", "CLIENT", ValueKind::Word(&["built-in", "curl"], &[]))
        .parsed_by(|word| Some(word == "curl"))
        .or_else("curl under FIPS or a system crypto policy other than DEFAULT, else built-in")
        .help(
            "Sends the requests of HTTP jobs, webhooks and the heartbeat with the built-in \
             client, or always with curl. Only curl has HTTP/2 and follows the crypto policy of \
             the system.",
        )
        => prefers_curl: Option<bool>;
    count::<usize>("max-connections", "COUNT", 1..=CONNECTIONS_MAX)
        .or("4096")
        .help(
            "Accepts at most COUNT connections to the API, and never more than half of the file \
             descriptors that the system allows.",
        )
        => connections_max: usize = 4_096;
    count::<usize>("metrics-jobs", "COUNT", 0..=METRICS_JOBS_MAX).or("1000").help(
        "Shows metrics of single jobs at /metrics for at most COUNT jobs. If there are more, only \
         those that need attention have metrics: jobs that fail, that are late, or that run much \
         longer than usual.",
    ) => metrics_jobs: usize = 1_000;
    flag("metrics-dkron").or("false").help(
        "Adds dkron_job_executions_succeeded_total and dkron_job_executions_failed_total to \
         /metrics, for alerts that were written for Dkron.",
    ) => metrics_dkron: bool = false;
    text("notify-mail", "ADDRESSES", ValueKind::Notification(NotificationValue::Addresses))
        .or_else("owner_email, if mail-host is set")
        .help(
            "Mails notifications about jobs to these addresses, separated by \
             commas. The address owner_email stands for the owner_email of the job. This setting \
             and the next five are for jobs that have no notify of their own, and should be the \
             same on all servers.",
        );
    text("notify-command", "COMMAND", ValueKind::Notification(NotificationValue::Command))
    .help(
        "Runs this program for each notification, with the notification as JSON on its standard \
         input. The notification is delivered if it exits with 0.",
    );
    text("notify-webhook", "URL", ValueKind::Notification(NotificationValue::Url))
        .help("Sends each notification as JSON to this URL, with the method POST.");
    text("notify-on", "EVENTS", ValueKind::Notification(NotificationValue::Events))
        .or("failure, recovery, missed, late, long")
        .help("The events that cause a notification. The events start, success and output can \
             be added.");
    count::<u64>("notify-after", "COUNT", 1..=AFTER_MAX)
        .or("1")
        .help("Notifies of failures only after COUNT consecutive ones.")
        => notify_after: u64 = 1;
    text("notify-remind", "DURATION", ValueKind::DurationOrNever(MINUTE..=DAY.saturating_mul(365)))
        .parsed_by(|text| Some(parse::time(text, &(Duration::ZERO..=Duration::MAX)).ok()))
        .or("24h")
        .help(
            "Repeats the notification at this interval while an alert is open; never turns that \
             off, also for the recipients of jobs. With 24h, all reminders come together, at \
             12:00 UTC.",
        )
        => notify_remind: Option<Duration> = Some(DAY);
    text("default-notify-mail", "ADDRESSES", ValueKind::Notification(NotificationValue::Addresses))
        .or("root")
        .help(
            "Stands for notify-mail while the settings name no recipient and the host has \
             sendmail; none turns that off.",
        );
    flag("notify-no-leader").or("false").help(
        "Whether a node without a vote reports that it has reached no leader for two minutes, or \
         cannot start. Voters always do. Set it on one worker of a cluster with one server.",
    ) => notifies_no_leader: bool = false;
    text("notify-url", "URL", ValueKind::Notification(NotificationValue::Url))
        .help("The address of the dashboard, for links in notifications.");
    text(
        "heartbeat",
        "URL | COMMAND",
        ValueKind::Notification(NotificationValue::UrlOrCommand),
    )
    .help(
        "Requests this URL, or runs this program, every minute while the cluster works. An \
         external monitor can thus detect that all servers are down.",
    );
    size("snapshot-after", 4 * KIB..=TIB).or_else("5% of the disk budget, at most 64MiB").help(
        "Takes a snapshot when the journal has grown by SIZE, or by the size of the last snapshot \
         if that is larger. The disk budget is the most free space that the data directory has \
         had at a start.",
    ) => snapshot_bytes: Option<u64>;
    size("ballast", 0..=TIB).or("16MiB").help(
        "Keeps a file of SIZE in the data directory, which is deleted to make room when the disk \
         is full. Jobs cannot be changed while less than SIZE is free in addition to it. Three \
         quarters of SIZE, at most 96MiB, are also allocated as a reserve, from which runs go on \
         when the disk is full. 0 turns all this off.",
    ) => ballast_bytes: u64 = 16 * MIB;
    duration("audit-age", DAY..=DAY.saturating_mul(36_500))
        .or("366d")
        .help("Keeps the entries of the audit log for at least DURATION, unless it is full.")
        => audit_age: Duration = DAY * 366;
    size("audit-size", 64 * KIB..=TIB).or_else("5% of the disk budget, at most 256MiB").help(
        "Keeps at most SIZE of each part of the audit log: changes, runs, refusals and node. The \
         oldest entries of that part are removed first.",
    ) => audit_bytes: Option<u64>;
    flag("audit-journald").or("false").help(
        "Also sends each entry of the audit log to systemd-journald(8) when it is on the disk.",
    ) => audit_journald: bool = false;
    size("spool-bytes", 0..=SPOOL_MAX_BYTES)
        .or_else("10% of the disk budget, or of the file system of spool-dir, at most 32GiB")
        .help(
            "Keeps at most SIZE of the output of runs on this node, see spool-dir. \
             The output of the oldest runs is removed first, and that of runs that \
             ended more than 32 days ago, too. With 0, only the end of each output is kept.",
        )
        => spool_bytes: Option<u64>;
    path("spool-dir", "DIR")
        .or_else("the directory spool in the data directory")
        .help(
            "Keeps the output of runs in DIR, which is created if needed. No other agent may use \
             it. Output from before a change of this setting stays readable if it is in the \
             default directory. A launcher with a policy has this setting in its policy file.",
        )
        => spool_dir: Option<PathBuf>;
    duration("leave-timeout", Duration::ZERO..=HOUR)
        .or_else("15s, or 8s in a container: docker stop waits for 10s")
        .help("The shutdown timeout: the agent exits if stopping takes longer.")
        => leave_timeout: Option<Duration>;
    flag("own-launcher").or("true").help(
        "Whether the agent starts a launcher if none is running. Set it to false if the launcher \
         is a service of its own, so that jobs never run as the agent's user.",
    ) => has_own_launcher: bool = true;
    flag("stop-jobs")
        .or_else("true if the agent is the first process of a container, else false")
        .help(
            "Whether running jobs end when the agent stops. It then waits for them, and records \
             how they ended. Those that are left get SIGKILL one second before leave-timeout, and \
             SIGTERM a quarter of that timeout earlier, at most 10 seconds. With false, they \
             continue. Set it if something else ends them together with the agent, such as a \
             container with an init process.",
        )
        => stop_jobs: Option<bool>;
    // These have the names that Dkron gives them.
    text("mail-host", "HOST", ValueKind::PeerOrName(SMTP_PORT)).help(
        "Sends mails through this server, with curl. Without it, the program sendmail of the host \
         takes them.",
    );
    count::<u16>("mail-port", "PORT", 1..=65_535)
        .or("25")
        .help("The port of that server. With 465, the connection begins with TLS.")
        => mail_port: u16 = SMTP_PORT;
    text("mail-username", "NAME", ValueKind::Text).help("The user at that server.");
    text("mail-password", "PASSWORD", ValueKind::Text).help(
        "The password of that user. It is only sent over TLS, except to this host. Every user of \
         the host can read it on the command line.",
    );
    path("mail-password-file", "FILE").help(
        "A file with that password. Only the agent's user or root may have access to the \
         file, but a group of the agent may read a file of root. SIGHUP reads it again.",
    );
    path("mail-ca-file", "FILE").help(
        "Requires TLS, and trusts only the certificates in FILE. FILE \
         may hold the self-signed certificate of the server. The path must be absolute, and the \
         default user of jobs must be able to read the file.",
    );
    text("mail-from", "ADDRESS", ValueKind::Notification(NotificationValue::Sender))
        .or_else("what sendmail chooses, or bellwether at the host name if mail-host is set")
        .help("The sender of mails, as in cron@example.com or Cron <cron@example.com>.");
    text("mail-subject-prefix", "TEXT", ValueKind::Text)
        .help("Begins the subject of each mail with TEXT.");
    text("mail-payload", "TEMPLATE", ValueKind::Notification(NotificationValue::Template))
        .help(
            "The text of mails, in which names such as {{ .JobName }} and {{ .Output }} stand for \
             values. docs/delivery.md lists them.",
        );
    text("webhook-endpoint", "URL", ValueKind::Notification(NotificationValue::Url)).help(
        "Sends a request to this URL when a run has ended, in the format of the next two \
         settings. If notify-on is set, it chooses the events.",
    );
    text("webhook-url", "URL", ValueKind::Notification(NotificationValue::Url))
        .help("The same as webhook-endpoint.");
    text(
        "webhook-payload",
        "TEMPLATE",
        ValueKind::Notification(NotificationValue::Template),
    )
    .or_else("JSON, as for notify-webhook")
    .help("The body of these requests.");
    text("webhook-headers", "HEADER", ValueKind::Notification(NotificationValue::Header))
        .up_to(HEADERS_MAX)
        .help("Adds a header to these requests.");
    text("pre-webhook-endpoint", "URL", ValueKind::Notification(NotificationValue::Url))
        .help("Notifies this URL of each run that starts.");
    text(
        "pre-webhook-payload",
        "TEMPLATE",
        ValueKind::Notification(NotificationValue::Template),
    )
    .or_else("JSON, as for notify-webhook")
    .help("The body of these requests.");
    text(
        "pre-webhook-headers",
        "HEADER",
        ValueKind::Notification(NotificationValue::Header),
    )
    .up_to(HEADERS_MAX)
    .help("Adds a header to these requests.");
}

fn run_on(word: &str) -> Option<RunOn> {
    match word {
        "any" => Some(RunOn::Any),
        "all" => Some(RunOn::All),
        _ => None,
    }
}

/// The settings of a launcher, which are flags only.
pub const LAUNCHER: &[Setting] = &[
    Setting::new("data-dir", "DIR", ValueKind::Path)
        .help("The data directory of the agent that this launcher serves. Required."),
    Setting::new(
        "idle-exit",
        "DURATION",
        ValueKind::DurationOrNever(Duration::ZERO..=Duration::MAX),
    )
    .or("1m")
    .help("Ends the launcher after DURATION without an agent and without runs, or never."),
    Setting::new("policy", "FILE", ValueKind::Path).help(
        "Lets jobs run as the users that FILE names. The launcher must run as root. It then never \
         exits when idle.",
    ),
    Setting::new("after-stop", "BOOL", ValueKind::Flag).help(
        "Only disables the controllers of the delegated cgroup, so that systemd can start the \
         launcher again after a crash. Use it in ExecStopPost of a unit with Delegate=yes.",
    ),
    Setting::new("resume", "STATE", ValueKind::Text)
        .help("Only a launcher that upgrades itself gives this option."),
];
