//! Standing problems: misconfigurations that are certain to make a job fail, not run, run twice or
//! notify nobody.

use bellwether_base::codec::{Codec, fields, variants};
use bellwether_base::ident::NodeId;
use bellwether_base::rng::stable_hash;
use bellwether_base::text::{escape_control, shortened};
use bellwether_base::time::Wall;
use bellwether_job::Feature;
use bellwether_job::fields::value::Word;

use crate::store::backup_name::BackupName;

/// Longest message of a finding, in bytes.
const MESSAGE_MAX_BYTES: usize = 1_000;
/// Longest path or name in a finding, in bytes.
const NAME_MAX_BYTES: usize = 1_024;
/// The bits of a hash that a [`ProblemId`] has. The others mark the subjects of notifications.
const ID_MASK: u64 = (1 << 60) - 1;

/// Identifies a problem. Equal findings have the same id, whichever node and job they are about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ProblemId(pub(in crate::store) u64);

/// The kind of a standing problem.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ProblemCause {
    /// A file or directory has an error.
    FileInvalid,
    /// A file has jobs and a name that is not read, or is empty; or cron is gone.
    FileNotRead,
    /// The files differ from what was read.
    FilesChanged,
    /// The launcher refuses a user.
    UserRefused,
    /// The launcher refuses a unit.
    UnitRefused,
    /// The launcher refuses a secret.
    SecretRefused,
    /// The host has no such unit.
    UnitMissing,
    /// A timer starts the unit, too.
    TimerActive,
    /// Cron or another job runs the same line.
    CronDuplicate,
    /// A command does only a part of its work, because no shell reads it; or a node has no bash.
    ShellMissing,
    /// A server has other recipients than the others.
    RecipientsDiffer,
    /// A server lacks the program that delivers to a recipient.
    RecipientUnreachable,
    /// Further problems have no room in the list.
    TooMany,
    /// Jobs of the role `write` can run as the user of the sign-on proxy.
    ProxyUserShared,
    /// Jobs for several nodes have left out a node that they need, and have not run on it since.
    NodeLeftOut,
    /// A job asks for more nodes than can run it, or none has its tags.
    TooFewNodes,
    /// A job and the job of a file name the same lock, but get two separate locks.
    LockNotShared,
    /// The leader lacks the time zone of a job.
    ZoneMissing,
    /// An agent runs with settings or keys that it could not read again.
    SettingsInvalid,
    /// A server accepts other tokens than the others.
    TokensDiffer,
    /// A line that was moved is back in its crontab, or its comment there has changed.
    CrontabChanged,
    /// The last run of a job could not create its file in `log_dir`.
    LogFileMissing,
    /// An earlier version has stored a job that is now refused, and has a shell if it needs one.
    JobInvalid,
    /// A node gets no connection to a receiver of callbacks that other nodes reach.
    ReceiverUnreachable,
    /// An agent is rejected, because another one has started from a copy of its data directory.
    NodeCopied,
    /// The last daily backup of a server has failed, or none was taken for days.
    BackupFailed,
    /// A server has the backup of an earlier cluster, which nobody has restored.
    BackupUnrestored,
    /// A line of a crontab or a timer was handed over to a job that does not exist.
    JobMissing,
}

/// What a problem is about, and so which jobs it concerns.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ProblemSubject {
    /// No job in particular.
    Settings,
    /// The jobs of the file or directory with this path.
    File(String),
    /// The job with this name.
    Job(String),
    /// The jobs with this `run_as_user`, which is empty for the default user.
    User(String),
    /// The jobs that start this unit.
    Unit(String),
    /// The jobs that want the secret with the first name for the user with the second.
    Secret(String, String),
    /// The jobs whose user, schedule, command and variables have this hash.
    CronLine(u64),
    /// The jobs that run on several nodes.
    SeveralNodes,
    /// The jobs that ask for this number of nodes.
    NodeCount(u64),
    /// The jobs with this `lock` that no file defines.
    Lock(String),
    /// The jobs with this time zone.
    Zone(String),
    /// The jobs that were moved from the crontab that this value of their `metadata` names.
    Crontab(String),
    /// The jobs whose tags no node has.
    Tags,
    /// The callbacks to this receiver.
    Receiver(String),
}

/// A problem as it is found on one node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Finding {
    /// Its kind.
    pub cause: ProblemCause,
    /// What it is about.
    pub subject: ProblemSubject,
    /// What is wrong and the remedy, as a clause without a node. The role `read` sees it.
    pub message: String,
    /// The name of one job that it concerns; empty if the message says that.
    pub job: String,
    /// Whether it concerns other jobs, too.
    pub has_other_jobs: bool,
}

/// A problem in the replicated state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StandingProblem {
    /// What was found on the first of the nodes.
    pub finding: Finding,
    /// The nodes that have it, in order; none if it lies in the definition of a job.
    pub nodes: Vec<NodeId>,
    /// When it was found.
    pub since: Wall,
    /// When it ended. An ended problem is kept until its end can be notified.
    pub ended: Option<Wall>,
}

impl Finding {
    /// A finding that names no job.
    pub fn new(cause: ProblemCause, subject: ProblemSubject, message: &str) -> Self {
        let message = shortened(&escape_control(message), MESSAGE_MAX_BYTES).to_owned();
        Self { cause, subject, message, job: String::new(), has_other_jobs: false }
    }

    /// The id of the problem. It stays the same when a line moves within its file.
    pub fn id(&self) -> ProblemId {
        let mut bytes = self.cause.to_bytes();
        // Each server has its own backups of the same cluster.
        match self.backup() {
            Some(backup) => bytes.extend(backup.cluster.family().to_bytes()),
            None => bytes.extend(self.subject.to_bytes()),
        }
        if !matches!(self.subject, ProblemSubject::File(_) | ProblemSubject::CronLine(_)) {
            bytes.extend(self.message.as_bytes());
        }
        ProblemId(stable_hash(&bytes) & ID_MASK)
    }

    /// The backup that is not restored, if that is the problem.
    pub fn backup(&self) -> Option<BackupName> {
        match (self.cause, &self.subject) {
            (ProblemCause::BackupUnrestored, ProblemSubject::File(path)) => {
                BackupName::of_path(path)
            }
            _ => None,
        }
    }

    /// Notes the jobs of `other`, which has the same id.
    pub(crate) fn add_jobs_of(&mut self, other: &Self) {
        self.has_other_jobs |= other.has_other_jobs || other.job != self.job;
    }

    /// Whether its texts are within the limits, and have no control character.
    pub fn is_valid(&self) -> bool {
        let is_plain = |text: &str| !text.contains(char::is_control);
        let is_name = |name: &str| name.len() <= NAME_MAX_BYTES && is_plain(name);
        let has_names = match &self.subject {
            ProblemSubject::Settings
            | ProblemSubject::CronLine(_)
            | ProblemSubject::SeveralNodes
            | ProblemSubject::NodeCount(_)
            | ProblemSubject::Tags => true,
            ProblemSubject::File(name)
            | ProblemSubject::Job(name)
            | ProblemSubject::User(name)
            | ProblemSubject::Unit(name)
            | ProblemSubject::Lock(name)
            | ProblemSubject::Crontab(name)
            | ProblemSubject::Receiver(name)
            | ProblemSubject::Zone(name) => is_name(name),
            ProblemSubject::Secret(name, user) => is_name(name) && is_name(user),
        };
        has_names
            && is_name(&self.job)
            && self.message.len() <= MESSAGE_MAX_BYTES
            && is_plain(&self.message)
    }
}

impl ProblemCause {
    /// The oldest schema of records with this cause.
    pub fn schema(self) -> u16 {
        match self {
            Self::LogFileMissing | Self::JobInvalid => Feature::JobProblems.schema(),
            Self::ReceiverUnreachable => Feature::UnsentCalls.schema(),
            Self::NodeCopied => Feature::Copies.schema(),
            Self::BackupFailed | Self::BackupUnrestored | Self::JobMissing => {
                Feature::Backups.schema()
            }
            _ => Feature::Problems.schema(),
        }
    }
}

impl ProblemSubject {
    /// The file or directory at `path`, which may be longer than that of any job.
    pub fn file(path: &str) -> Self {
        Self::File(valid_name(path))
    }

    /// The crontab `origin`, which any client may have written.
    pub fn crontab(origin: &str) -> Self {
        Self::Crontab(valid_name(origin))
    }

    /// The receiver `name`, which any client may have written.
    pub fn receiver(name: &str) -> Self {
        Self::Receiver(valid_name(name))
    }
}

fn valid_name(text: &str) -> String {
    shortened(&escape_control(text), NAME_MAX_BYTES).to_owned()
}

impl std::fmt::Display for ProblemId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:015x}", self.0)
    }
}

impl Word for ProblemCause {
    const WORDS: &'static [(Self, &'static str)] = &[
        (Self::FileInvalid, "file_invalid"),
        (Self::FileNotRead, "file_not_read"),
        (Self::FilesChanged, "files_changed"),
        (Self::UserRefused, "user_refused"),
        (Self::UnitRefused, "unit_refused"),
        (Self::SecretRefused, "secret_refused"),
        (Self::UnitMissing, "unit_missing"),
        (Self::TimerActive, "timer_active"),
        (Self::CronDuplicate, "cron_duplicate"),
        (Self::ShellMissing, "shell_missing"),
        (Self::RecipientsDiffer, "recipients_differ"),
        (Self::RecipientUnreachable, "recipient_unreachable"),
        (Self::TooMany, "too_many"),
        (Self::ProxyUserShared, "proxy_user_shared"),
        (Self::NodeLeftOut, "node_left_out"),
        (Self::TooFewNodes, "too_few_nodes"),
        (Self::LockNotShared, "lock_not_shared"),
        (Self::ZoneMissing, "zone_missing"),
        (Self::SettingsInvalid, "settings_invalid"),
        (Self::TokensDiffer, "tokens_differ"),
        (Self::CrontabChanged, "crontab_changed"),
        (Self::LogFileMissing, "log_file_missing"),
        (Self::JobInvalid, "job_invalid"),
        (Self::ReceiverUnreachable, "receiver_unreachable"),
        (Self::NodeCopied, "node_copied"),
        (Self::BackupFailed, "backup_failed"),
        (Self::BackupUnrestored, "backup_unrestored"),
        (Self::JobMissing, "job_missing"),
    ];
}

variants!(ProblemCause "cause of a problem" {
    FileInvalid = 0 "file_invalid",
    FileNotRead = 1 "file_not_read",
    FilesChanged = 2 "files_changed",
    UserRefused = 3 "user_refused",
    UnitRefused = 4 "unit_refused",
    SecretRefused = 5 "secret_refused",
    UnitMissing = 6 "unit_missing",
    TimerActive = 7 "timer_active",
    CronDuplicate = 8 "cron_duplicate",
    ShellMissing = 9 "shell_missing",
    RecipientsDiffer = 10 "recipients_differ",
    RecipientUnreachable = 11 "recipient_unreachable",
    TooMany = 12 "too_many",
    ProxyUserShared = 13 "proxy_user_shared",
    NodeLeftOut = 14 "node_left_out",
    TooFewNodes = 15 "too_few_nodes",
    LockNotShared = 16 "lock_not_shared",
    ZoneMissing = 17 "zone_missing",
    SettingsInvalid = 18 "settings_invalid",
    TokensDiffer = 19 "tokens_differ",
    CrontabChanged = 20 "crontab_changed",
    LogFileMissing = 21 "log_file_missing",
    JobInvalid = 22 "job_invalid",
    ReceiverUnreachable = 23 "receiver_unreachable",
    NodeCopied = 24 "node_copied",
    BackupFailed = 25 "backup_failed",
    BackupUnrestored = 26 "backup_unrestored",
    JobMissing = 27 "job_missing",
});

variants!(ProblemSubject "subject of a problem" {
    Settings = 0 "settings",
    File = 1 "file" (path),
    Job = 2 "job" (name),
    User = 3 "user" (name),
    Unit = 4 "unit" (name),
    Secret = 5 "secret" (name, user),
    CronLine = 6 "cron_line" (hash),
    SeveralNodes = 7 "several_nodes",
    NodeCount = 8 "node_count" (count),
    Lock = 9 "lock" (name),
    Zone = 10 "zone" (name),
    Crontab = 11 "crontab" (origin),
    Tags = 12 "tags",
    Receiver = 13 "receiver" (name),
});

fields!(Finding { cause, subject, message, job, has_other_jobs });
fields!(StandingProblem { finding, nodes, since, ended });
