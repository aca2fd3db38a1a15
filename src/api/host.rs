//! What the API knows about the host of this node, apart from the replicated state.

use std::collections::BTreeMap;

use bellwether_base::exec::policy::PolicyStatus;
use bellwether_scheduler::problems::HostFacts;
use bellwether_scheduler::store::Impairment;

/// The code in `/ready` of a node that cannot read the stored definition of a job.
pub const DEFINITION_UNREADABLE: &str = "definition_unreadable";

/// The code in `/ready` of a node that the cluster has not accepted.
pub const NOT_REGISTERED: &str = "not_registered";

/// The state of this node's launcher and configuration files.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostStatus {
    /// The users whose jobs the role `write` may change, from the policy of the launcher.
    pub any_writer: Vec<String>,
    /// The names and addresses at which this node looks for its cluster.
    pub sought: Vec<String>,
    /// Whether its disk is full or nearly full.
    pub disk: Option<Impairment>,
    /// For about how many runs the reserve on its disk lasts; 0 if there is none to rely on.
    pub runs_left: u32,
    facts: HostFacts,
    /// No list is empty.
    problems: BTreeMap<ProblemKind, Vec<String>>,
}

/// A fault that `/ready` reports with a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs)] // `summary` describes each.
pub enum ProblemKind {
    PolicyInvalid,
    DefaultUserUnavailable,
    UserUnavailable,
    NameService,
    TokenFileInvalid,
    TokenExpires,
    KeyFileInvalid,
    MailPasswordInvalid,
    TlsFileInvalid,
    CertificateInvalid,
    CertificateExpiring,
    ConfigInvalid,
    RestartRequired,
    SocketRoleUnresolved,
    Rejected,
    TurnedAway,
    NoJournal,
    NoMajority,
    NotFounded,
    NoCluster,
    Superseded,
    NotJoined,
    AuditLog,
    JobFileInvalid,
    JobFilesPending,
    TimerActive,
    Standing,
}

impl HostStatus {
    /// What decides whether a job can run on this node.
    pub fn facts(&self) -> &HostFacts {
        &self.facts
    }

    /// Replaces the facts that the launcher does not report.
    pub fn set_facts(&mut self, facts: &HostFacts) {
        self.facts.cron_lines.clone_from(&facts.cron_lines);
        self.facts.units.clone_from(&facts.units);
    }

    /// The state of the launcher's policy, if it is known.
    pub fn policy(&self) -> Option<&PolicyStatus> {
        self.facts.policy.as_ref()
    }

    /// Replaces the state of the launcher's policy, and the problems that follow from it.
    pub fn set_policy(&mut self, policy: Option<PolicyStatus>) {
        let status = policy.clone().unwrap_or_default();
        let default_user = Vec::from_iter(status.default_user_error());
        self.set_problems(ProblemKind::DefaultUserUnavailable, default_user);
        self.set_problems(ProblemKind::UserUnavailable, status.user_errors().collect());
        self.set_problems(ProblemKind::NameService, status.unconfirmed().collect());
        self.set_problems(ProblemKind::PolicyInvalid, status.errors);
        self.facts.policy = policy;
    }

    /// Replaces the problems of one kind. The role `read` sees the messages.
    pub fn set_problems(&mut self, kind: ProblemKind, messages: Vec<String>) {
        if messages.is_empty() {
            self.problems.remove(&kind);
        } else {
            self.problems.insert(kind, messages);
        }
    }

    /// The first message of this kind.
    pub fn problem(&self, kind: ProblemKind) -> Option<&str> {
        self.problems.get(&kind)?.first().map(String::as_str)
    }

    /// Why the cluster does not send this node the journal, if that is known.
    pub(crate) fn exclusion(&self) -> Option<&str> {
        let kinds = [ProblemKind::Rejected, ProblemKind::TurnedAway, ProblemKind::NoJournal];
        kinds.into_iter().find_map(|kind| self.problem(kind))
    }

    /// Why this node cannot serve the cluster, if trying again soon will not help.
    pub fn obstacle(&self) -> Option<&str> {
        let superseded = self.problem(ProblemKind::Superseded);
        superseded.or(self.exclusion()).or(self.why_no_leader())
    }

    /// Which servers are missing, if there is no leader because of them.
    pub(crate) fn why_no_leader(&self) -> Option<&str> {
        let kinds = [ProblemKind::NoMajority, ProblemKind::NotFounded, ProblemKind::NoCluster];
        kinds.into_iter().find_map(|kind| self.problem(kind))
    }

    /// The messages of each kind that has some.
    pub fn problems(&self) -> &BTreeMap<ProblemKind, Vec<String>> {
        &self.problems
    }
}

impl ProblemKind {
    /// The code in `/ready`.
    pub fn code(self) -> &'static str {
        match self {
            Self::PolicyInvalid => "policy_invalid",
            Self::DefaultUserUnavailable => "default_user_unavailable",
            Self::UserUnavailable => "user_unavailable",
            Self::NameService => "name_service",
            Self::TokenFileInvalid => "token_file_invalid",
            Self::TokenExpires => "token_expires",
            Self::KeyFileInvalid => "key_file_invalid",
            Self::MailPasswordInvalid => "mail_password_invalid",
            Self::TlsFileInvalid => "tls_file_invalid",
            Self::CertificateInvalid => "certificate_invalid",
            Self::CertificateExpiring => "certificate_expiring",
            Self::ConfigInvalid => "config_invalid",
            Self::RestartRequired => "restart_required",
            Self::SocketRoleUnresolved => "socket_role_unresolved",
            Self::Rejected | Self::TurnedAway => NOT_REGISTERED,
            Self::NoJournal => "no_journal",
            Self::NoMajority | Self::NotFounded => "no_leader",
            Self::NoCluster => "no_cluster",
            Self::Superseded => "superseded",
            Self::NotJoined => "not_joined",
            Self::AuditLog => "audit_log",
            Self::JobFileInvalid => "job_file_invalid",
            Self::JobFilesPending => "job_files_pending",
            Self::Standing => "standing_problem",
            Self::TimerActive => "timer_active",
        }
    }

    /// A message without names and paths, which everyone may see.
    pub fn summary(self) -> &'static str {
        match self {
            Self::PolicyInvalid => "the policy file of the launcher has an error",
            Self::DefaultUserUnavailable => "no job can run as the default user",
            Self::UserUnavailable => "no job can run as one of the users in the policy",
            Self::NameService => "a user in the policy cannot be looked up",
            Self::TokenFileInvalid => "the token file has an error",
            Self::TokenExpires => "a token expires within a week",
            Self::KeyFileInvalid => "a key file has an error",
            Self::MailPasswordInvalid => "the mail password file has an error",
            Self::TlsFileInvalid => "a file for TLS has an error; the old ones stay in use",
            Self::CertificateInvalid => {
                "the certificate of the API has expired or is not valid yet"
            }
            Self::CertificateExpiring => "the certificate of the API expires soon",
            Self::ConfigInvalid => "the configuration has an error; see bellwether check-config",
            Self::RestartRequired => "a changed setting needs a restart",
            Self::SocketRoleUnresolved => "an account in socket-role was not found",
            Self::Rejected => "the leader rejects this node; see its log",
            Self::TurnedAway => "the cluster rejects this node; see its log",
            Self::NoJournal => "this server has no vote, and gets no journal",
            Self::NoMajority => "no majority of the voters responds",
            Self::NotFounded => "the cluster waits for its founders",
            Self::NoCluster => "this server has no data, and waits for its cluster",
            Self::Superseded => "the cluster was recovered without this node; see its log",
            Self::NotJoined => "this node has a cluster of its own, and does not join another",
            Self::AuditLog => "the audit log of this node is not complete",
            Self::JobFileInvalid => "a file in jobs-dir or cron-dir has an error",
            Self::JobFilesPending => "the files in jobs-dir and cron-dir are not stored yet",
            Self::Standing => "this node has a standing problem",
            Self::TimerActive => "a timer of systemd also starts the unit of a job",
        }
    }
}
