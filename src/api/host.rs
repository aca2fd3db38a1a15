//! What the API knows about the host of this node, apart from the replicated state.

use std::collections::BTreeMap;

use bellwether_base::exec::policy::{PolicyStatus, may_be_in_group};
use bellwether_base::exec::unit;
use bellwether_core::job::Spec;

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
    /// `None` without a launcher, and with one that is too old to report it.
    policy: Option<PolicyStatus>,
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
    Superseded,
    NotJoined,
    AuditLog,
    JobFileInvalid,
    JobFilesPending,
    JobFilesChanged,
    TimerActive,
}

impl HostStatus {
    /// Why the launcher of this node would refuse a job with this `run_as_user`. `None` if it would
    /// not, for an empty name, and while the policy is not known.
    pub fn refusal_of(&self, user: &str) -> Option<String> {
        if user.is_empty() {
            return None;
        }
        self.policy.as_ref()?.refusal(user)
    }

    /// Why the launcher of this node would refuse the unit, the user or a secret of a job, if that
    /// is known.
    pub fn refusal_of_job(&self, spec: &Spec) -> Option<String> {
        if !spec.unit.is_empty() {
            return self.policy.as_ref()?.unit_refusal(&spec.unit);
        }
        self.refusal_of(&spec.run_as_user).or_else(|| self.secret_refusal(spec))
    }

    /// Why the launcher of this node would not give a job one of its secrets. `None` if it would,
    /// and if that is not known.
    pub fn secret_refusal(&self, spec: &Spec) -> Option<String> {
        let policy = self.policy.as_ref()?;
        let granted = policy.secrets.as_ref()?;
        let path = policy.path.as_ref()?;
        let user = match &spec.run_as_user {
            user if user.is_empty() => policy.default_user.as_ref()?,
            user => user,
        };
        let is_granted = |name: &String| {
            let mut lines = granted.iter().filter(|(secret, _)| secret == name);
            lines.any(|(_, users)| users.contains(user) || may_be_in_group(user, users.iter()))
        };
        let name = spec.secrets.requests().into_iter().find(|it| !is_granted(&it.name))?.name;
        Some(format!(
            "secrets.{name}: the policy of this node does not grant it to the user {user:?}; add \
             \"secret = {name} FILE {user}\" to {path}"
        ))
    }

    /// A warning if a timer of this node starts the unit of a job, too.
    pub fn timer_warning(&self, spec: &Spec) -> Option<String> {
        let timers = &self.policy.as_ref()?.units.timers;
        let (unit, timer) = timers.iter().find(|(unit, _)| *unit == spec.unit)?;
        Some(unit::timer_warning(unit, timer))
    }

    /// The state of the launcher's policy, if it is known.
    pub fn policy(&self) -> Option<&PolicyStatus> {
        self.policy.as_ref()
    }

    /// Replaces the state of the launcher's policy, and the problems that follow from it.
    pub fn set_policy(&mut self, policy: Option<PolicyStatus>) {
        let status = policy.clone().unwrap_or_default();
        let default_user = Vec::from_iter(status.default_user_error());
        self.set_problems(ProblemKind::DefaultUserUnavailable, default_user);
        self.set_problems(ProblemKind::UserUnavailable, status.user_errors().collect());
        self.set_problems(ProblemKind::NameService, status.unconfirmed().collect());
        self.set_problems(ProblemKind::PolicyInvalid, status.errors);
        self.policy = policy;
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
    pub fn exclusion(&self) -> Option<&str> {
        let kinds = [ProblemKind::Rejected, ProblemKind::TurnedAway, ProblemKind::NoJournal];
        kinds.into_iter().find_map(|kind| self.problem(kind))
    }

    /// Why this node cannot serve the cluster, if trying again soon will not help.
    pub fn obstacle(&self) -> Option<&str> {
        let superseded = self.problem(ProblemKind::Superseded);
        superseded.or(self.exclusion()).or(self.problem(ProblemKind::NoMajority))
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
            Self::NoMajority => "no_leader",
            Self::Superseded => "superseded",
            Self::NotJoined => "not_joined",
            Self::AuditLog => "audit_log",
            Self::JobFileInvalid => "job_file_invalid",
            Self::JobFilesPending => "job_files_pending",
            Self::JobFilesChanged => "job_files_changed",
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
            Self::Superseded => "the cluster was recovered without this node; see its log",
            Self::NotJoined => "this node has a cluster of its own, and does not join another",
            Self::AuditLog => "the audit log of this node is not complete",
            Self::JobFileInvalid => "a file in jobs-dir or cron-dir has an error",
            Self::JobFilesPending => "the files in jobs-dir and cron-dir are not stored yet",
            Self::JobFilesChanged => "the files in jobs-dir and cron-dir differ from what was read",
            Self::TimerActive => "a timer of systemd also starts the unit of a job",
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::policy::UserState;

    use super::*;

    #[test]
    fn a_job_gets_a_warning_only_if_the_launcher_is_known_to_refuse_its_user() {
        let users = [("a", UserState::Found), ("b", UserState::Unknown), ("c", UserState::Pending)];
        let users = users.map(|(name, state)| (name.to_owned(), state)).into();
        let none = PolicyStatus::default();
        let valid = PolicyStatus { path: Some("/p".into()), users, ..none.clone() };
        let broken = PolicyStatus { errors: vec!["/p:1:1: wrong".into()], ..valid.clone() };
        for (policy, user, wanted) in [
            (None, "a", None),
            (Some(&none), "", None),
            (Some(&none), "a", Some("has no policy file")),
            (Some(&PolicyStatus { path: None, ..valid.clone() }), "a", None),
            (Some(&valid), "b", Some("/p: there is no user \"b\"")),
            (Some(&valid), "c", None),
            (Some(&valid), "d", Some("does not name \"d\"; add it to users in /p")),
            (Some(&broken), "a", None),
            (Some(&broken), "d", Some("/p:1:1: wrong")),
        ] {
            let mut host = HostStatus::default();
            host.set_policy(policy.cloned());
            let warning = host.refusal_of(user);
            assert_eq!(warning.is_some(), wanted.is_some(), "{user}: {warning:?}");
            assert!(warning.unwrap_or_default().contains(wanted.unwrap_or_default()), "{user}");
        }
    }
}
