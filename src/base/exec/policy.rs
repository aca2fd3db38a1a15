//! The state of a launcher's policy, as the launcher reports it to its agent.
//!
//! The launcher refuses a run, and the API warns about a job, with the same function:
//! [`PolicyStatus::refusal`].

use std::collections::BTreeSet;
use std::io;

use super::unit::is_listed;
use crate::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, SortedSet, fields, variants};
use crate::ident::check_job_name;

/// How the name of a group begins in a list of users.
pub const GROUP_PREFIX: &str = "group:";
const NO_POLICY: &str = "the launcher of this node has no policy file; start it as root with \
                         --policy, see bellwether(8)";

/// The name of each secret, and the users and groups that get it.
pub type GrantedSecrets = Vec<(String, Vec<String>)>;

/// The users that a launcher gives to jobs, and what is wrong with its policy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PolicyStatus {
    /// The path of the policy file; `None` if the launcher has no policy.
    pub path: Option<String>,
    /// The errors in the file. Each begins with its path.
    pub errors: Vec<String>,
    /// The user of jobs that name none; `None` if the errors leave none.
    pub default_user: Option<String>,
    /// All users and groups that jobs may run as; without a policy, the user of the launcher.
    pub users: Vec<(String, UserState)>,
    /// `None` without a policy, and if there are too many.
    pub secrets: Option<GrantedSecrets>,
    /// The units that jobs may start.
    pub units: UnitGrants,
    /// The hash of the comment of each moved line in the crontabs of the host, which only root can
    /// read. `None` without a policy, and if they are not known.
    pub moved_lines: Option<BTreeSet<u64>>,
    /// The names of the jobs in these comments, as far as they are known.
    pub moved_jobs: BTreeSet<String>,
}

/// The units that jobs may start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UnitGrants {
    /// Their names and patterns.
    pub patterns: Vec<String>,
    /// Those that an active timer starts, each with that timer.
    pub timers: Vec<(String, String)>,
}

/// The result of the last lookup of a user.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UserState {
    /// The first lookup has not ended.
    Pending,
    /// Jobs can run as this user.
    Found,
    /// The lookup has failed. Jobs run with the part of the account that is known.
    Unconfirmed,
    /// There is no such user.
    Unknown,
    /// The name service has not responded in time.
    TimedOut,
    /// The lookup has failed with this errno(3).
    Failed(i32),
    /// The user has the ID of the agent.
    IsAgent,
    /// The user has the ID 0, but is not named `root`.
    IsRoot,
}

/// Whether a group among `names` may stand for `user`. No group stands for root.
pub fn may_be_in_group<'a>(user: &str, mut names: impl Iterator<Item = &'a String>) -> bool {
    !["", "root"].contains(&user) && names.any(|name| name.starts_with(GROUP_PREFIX))
}

impl PolicyStatus {
    /// Why a job with the `run_as_user` `name`, which may be empty, cannot start; `None` if no
    /// reason is known.
    pub fn refusal(&self, name: &str) -> Option<String> {
        let Some(path) = &self.path else {
            if name.is_empty() || self.state_of(name).is_some() {
                return None;
            }
            return Some(format!("run_as_user: {NO_POLICY}"));
        };
        let user = if name.is_empty() { self.default_user.as_deref() } else { Some(name) };
        if let Some(user) = user
            && let Some(state) = self.state_of(user)
        {
            return state.error(user, path);
        }
        if may_be_in_group(name, self.users.iter().map(|(listed, _)| listed)) {
            return None;
        }
        Some(match self.errors.first() {
            Some(error) if name.is_empty() => {
                format!("there is no default-user while the policy has an error: {error}")
            }
            Some(error) => format!(
                "run_as_user: {name:?} is not allowed while the policy has an error: {error}"
            ),
            None => format!(
                "run_as_user: the policy file of this node does not name {name:?}; add it to users \
                 in {path}"
            ),
        })
    }

    fn has_more_than_users(&self) -> bool {
        self.secrets.is_some()
            || self.units != UnitGrants::default()
            || self.moved_lines.is_some()
            || !self.moved_jobs.is_empty()
    }

    /// The state of the user `name`, if the policy names it.
    fn state_of(&self, name: &str) -> Option<UserState> {
        let (_, state) = self.users.iter().find(|(listed, _)| listed == name)?;
        Some(*state)
    }

    /// Why a job cannot start `unit`; `None` if it can.
    pub fn unit_refusal(&self, unit: &str) -> Option<String> {
        let Some(path) = &self.path else { return Some(format!("unit: {NO_POLICY}")) };
        if is_listed(unit, &self.units.patterns) {
            return None;
        }
        Some(match self.errors.first() {
            Some(error) => {
                format!("unit: {unit} is not allowed while the policy has an error: {error}")
            }
            None => format!(
                "unit: the policy file of this node does not list {unit}; add it to units in {path}"
            ),
        })
    }

    /// Why no job can run as the default user that the policy grants.
    pub fn default_user_error(&self) -> Option<String> {
        self.refusal(self.default_user.as_ref()?)
    }

    /// A message for each other user as whom no job can run.
    pub fn user_errors(&self) -> impl Iterator<Item = String> {
        let others = self.users.iter().filter(|(name, _)| Some(name) != self.default_user.as_ref());
        others.filter_map(|(name, state)| state.error(name, self.path.as_ref()?))
    }

    /// A message for each user whose jobs run although the last lookup has failed.
    pub fn unconfirmed(&self) -> impl Iterator<Item = String> {
        let users = self.users.iter().filter(|(_, state)| *state == UserState::Unconfirmed);
        users.map(|(name, _)| {
            format!("cannot look up the {}; its jobs may have old or missing groups", account(name))
        })
    }
}

impl UserState {
    /// The state of the existing user `name`, who has the ID `uid`.
    pub fn of_account(name: &str, uid: u32, agent_uid: Option<u32>) -> Self {
        if Some(uid) == agent_uid {
            Self::IsAgent
        } else if uid == 0 && name != "root" {
            Self::IsRoot
        } else {
            Self::Found
        }
    }

    /// Why no job can run as the user `name` of the policy file `path`; `None` if no reason is
    /// known.
    pub fn error(self, name: &str, path: &str) -> Option<String> {
        let error = match self {
            Self::Pending | Self::Found | Self::Unconfirmed => return None,
            Self::Unknown => format!("there is no {} on this host", account(name)),
            Self::TimedOut => {
                format!("the name service does not respond for the {}", account(name))
            }
            Self::Failed(errno) => {
                format!(
                    "cannot look up the {}: {}",
                    account(name),
                    io::Error::from_raw_os_error(errno)
                )
            }
            Self::IsAgent => {
                format!("{name:?} has the user id of the agent, whose keys a job could read")
            }
            Self::IsRoot => {
                format!("{name:?} is root under another name; write root if you mean that")
            }
        };
        Some(format!("{path}: {error}"))
    }
}

/// How a message calls the user or group `name`.
fn account(name: &str) -> String {
    match name.strip_prefix(GROUP_PREFIX) {
        Some(group) => format!("group {group:?}"),
        None => format!("user {name:?}"),
    }
}

/// The status is always the last part of a message. Empty parts at its end have no bytes.
/// The moved jobs follow the timers, without a unit: that is where protocol 9 has them.
impl Codec for PolicyStatus {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.path).put(&self.errors).put(&self.default_user).put(&self.users);
        if self.has_more_than_users() {
            let mut units = self.units.clone();
            units.timers.extend(self.moved_jobs.iter().map(|name| (String::new(), name.clone())));
            out.put(&self.secrets).put(&units);
        }
        if let Some(moved_lines) = &self.moved_lines {
            out.put(moved_lines);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let mut status = Self {
            path: input.get()?,
            errors: input.get()?,
            default_user: input.get()?,
            users: input.get()?,
            ..Self::default()
        };
        if input.remaining() > 0 {
            status.secrets = input.get()?;
            status.units = input.get()?;
            while let Some((_, name)) = status.units.timers.pop_if(|(unit, _)| unit.is_empty()) {
                let is_in_order = status.moved_jobs.first().is_none_or(|next| name < *next);
                if !is_in_order || check_job_name(&name).is_err() {
                    return Err(DecodeError::Invalid("name of a moved job"));
                }
                status.moved_jobs.insert(name);
            }
            if input.remaining() > 0 {
                status.moved_lines = Some(SortedSet::decode(input)?);
            }
            if !status.has_more_than_users() {
                return Err(DecodeError::Invalid("end of a policy"));
            }
        }
        Ok(status)
    }
}

fields!(UnitGrants { patterns, timers });

variants!(UserState "state of a user" {
    Pending = 0,
    Found = 1,
    Unconfirmed = 2,
    Unknown = 3,
    TimedOut = 4,
    Failed = 5 (errno),
    IsAgent = 6,
    IsRoot = 7,
});
