//! Answers what the policy allows: which user and secrets a process gets, who may give orders, and
//! where the spool is. It also polls the [`UnitTimers`] of the units that the policy names, and the
//! [`MovedLines`] of crontabs.
//!
//! A launcher that runs as root reads its policy file whenever it has changed. A file with an error
//! grants no more than the last valid one: see [`grants`]. A user that cannot be looked up fails
//! only the jobs of that user. Directory services need not list the members of a group, so a user
//! whom only a group may admit is looked up when an order names it.

mod account;
mod crontabs;
pub(crate) mod file;
pub(crate) mod grants;
pub(crate) mod secret_source;
pub(crate) mod users;

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::codec::Codec;
use bellwether_base::exec::is_delivery;
use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::exec::policy::{
    GrantedSecrets, PolicyStatus, UnitGrants, UserState, may_be_in_group,
};
use bellwether_base::time::Mono;
use bellwether_sys::file::{Dir, FileVersion};
use bellwether_sys::process::Pid;
use bellwether_sys::user::{self, ProcessIdentity};
use bellwether_sys::watch::DirWatch;
use bellwether_sys::{clock, procfs};

use crate::rights::{AgentIds, FileRights, is_trusted};
use crate::spool::directories::open_of_root;
use crate::unit::timers::UnitTimers;
use crontabs::MovedLines;
use file::{ParsedPolicy, PolicyFile, invalid};
use grants::Grants;
use users::{Group, JobUser, Lookup, Users};

/// After a change of these files, all users are looked up before their next run.
const USER_FILES: [&str; 3] = ["/etc/passwd", "/etc/group", "/etc/shadow"];
/// How often the files and the lookups are checked while the launcher is awake anyway.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest time without a check. The heartbeats of a connected agent wake the launcher sooner.
const IDLE_INTERVAL: Duration = Duration::from_secs(90);
/// How long the checks go on after a change. `systemctl enable --now` starts a timer only after a
/// reload of systemd, which takes seconds on a busy host.
const SETTLE_TIME: Duration = Duration::from_secs(15);
const ENABLED_TIMERS: &str = "/etc/systemd/system/timers.target.wants";
/// Maximum number of errors in the file that are reported.
const ERRORS_MAX: usize = 10;
/// Most users that are known only because orders have named them.
const REQUESTED_USERS_MAX: usize = 2_048;
/// How long such a user is known after its last order.
const REQUESTED_USER_LIFETIME: Duration = Duration::from_secs(90);
/// Most members of the groups in `any-writer` that are reported.
const MEMBERS_MAX: usize = 2_048;
/// The grants of secrets are not reported if they take more bytes.
const REPORTED_SECRETS_MAX_BYTES: usize = 256 * 1024;
/// The user and group ID of a delivery that the policy gives no user. Neither Debian nor systemd
/// assigns it, so unlike `nobody` it owns no file and no process.
const UNASSIGNED_ID: u32 = 65_530;

/// Which user a job gets.
#[derive(Debug)]
pub(super) enum Policy {
    /// All jobs run as the user of the launcher.
    Own(JobUser),
    /// A file decides.
    File(Box<WatchedPolicy>),
}

/// Whether the accounts that an order depends on are known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lookups {
    Pending,
    Done,
}

/// A policy file, and the accounts of its users.
#[derive(Debug)]
pub(super) struct WatchedPolicy {
    file: PolicyFile,
    data_dir: Dir,
    rights: FileRights,
    agent_uid: u32,
    /// The metadata of the policy file when it was read last.
    version: Option<FileVersion>,
    user_file_versions: [Option<FileVersion>; USER_FILES.len()],
    check_at: Mono,
    /// `None` if the system has no watch left. The files are then checked each second.
    watch: Option<DirWatch>,
    /// After a change in a watched directory, the checks run each second until this time.
    poll_until: Mono,
    /// The file as it was read last, with the grants that are in force.
    current: ParsedPolicy,
    /// The agent can alter the saved copy, so these only ever restrict what the file grants.
    last_valid: Grants,
    spool_error: Option<String>,
    users: Users,
    timers: UnitTimers,
    moved_lines: MovedLines,
    /// The users that may be members of a group, and when an order has last named each.
    requested_users: BTreeMap<String, Mono>,
}

impl Policy {
    /// Reads the policy file, if there is one, and opens the data directory. This process then
    /// accesses files as the user of the agent. `agent` is `Some` after an upgrade, which keeps
    /// that user; otherwise the file names it.
    ///
    /// # Errors
    /// If the user of the agent is not known, or if this process is not root.
    pub(super) fn open(
        file: Option<PolicyFile>,
        agent: Option<AgentIds>,
        data_dir: &Path,
    ) -> io::Result<(Self, Dir)> {
        let Some(file) = file else {
            let policy = Self::Own(own_user()?);
            return Ok((policy, Dir::create(data_dir)?));
        };
        if user::uid() != 0 {
            return Err(invalid("only root can start jobs as other users"));
        }
        let agent = match agent {
            Some(agent) => agent,
            None => file.agent(&file.read())?,
        };
        let rights = FileRights::switch_to_agent(agent)?;
        let data_dir = Dir::create(data_dir)?;
        // Root creates the spool there. The agent may have replaced the path with a link before an
        // upgrade opens it again, and must not lead root to a directory that it cannot write.
        if data_dir.denies_writing() {
            return Err(invalid("the user of the agent may not write to the data directory"));
        }
        let watch = rights.as_root(|| watch_files(&file.path)).ok();
        let mut policy = WatchedPolicy {
            watch,
            poll_until: Mono(0),
            file,
            last_valid: Grants::load(&data_dir),
            data_dir: data_dir.try_clone()?,
            rights,
            agent_uid: agent.uid,
            version: None,
            user_file_versions: Default::default(),
            check_at: Mono(0),
            current: ParsedPolicy::default(),
            spool_error: None,
            users: Users::new(rights),
            timers: UnitTimers::default(),
            moved_lines: MovedLines::default(),
            requested_users: BTreeMap::new(),
        };
        policy.refresh();
        if let Some(dir) = &policy.current.grants.spool_dir
            && let Err(error) = rights.as_root(|| open_of_root(Path::new(dir), agent.gid))
        {
            policy.spool_error = Some(format!("{}: spool-dir: {dir}: {error}", policy.file.name()));
        }
        Ok((Self::File(Box::new(policy)), data_dir))
    }

    /// Reads the file again if it has changed.
    pub(super) fn refresh(&mut self) {
        if let Self::File(policy) = self {
            policy.refresh();
        }
    }

    /// The descriptor whose events [`Policy::files_changed`] handles.
    pub(super) fn watch_fd(&self) -> Option<RawFd> {
        self.watched()?.watch.as_ref().map(DirWatch::as_raw_fd)
    }

    /// Handles the events of the watched directories. A written file is read at once, because a
    /// script may add a user to the policy and a job of that user in its next line.
    pub(super) fn files_changed(&mut self, now: Mono) {
        let Self::File(policy) = self else { return };
        policy.poll_until = now + SETTLE_TIME;
        let was_written = match &policy.watch {
            Some(watch) => watch.take_events(),
            None => false,
        };
        if was_written {
            policy.refresh();
        } else if policy.check_at + CHECK_INTERVAL < now {
            // The overdue check would run right now. Put it off, because an editor may have
            // removed the file and not yet written the new one.
            policy.check_at = now + CHECK_INTERVAL;
        }
    }

    /// Does what is due. Returns whether [`Policy::status`] may have changed since the last call.
    pub(super) fn step(&mut self, now: Mono) -> bool {
        let Self::File(policy) = self else { return false };
        if now < policy.check_at {
            return false;
        }
        policy.refresh();
        policy.expire_requested_users(now);
        policy.users.step(now);
        if now < policy.poll_until {
            policy.timers.hurry(CHECK_INTERVAL);
        }
        policy.rights.as_root(|| policy.timers.step(&policy.current.grants.units, now));
        policy.rights.as_root(|| policy.moved_lines.step(now));
        policy.check_at = now + CHECK_INTERVAL;
        true
    }

    /// When [`Policy::step`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let policy = self.watched()?;
        let check_at = policy.check_at;
        let must_poll = policy.watch.is_none() || check_at <= policy.poll_until;
        if must_poll {
            return Some(check_at);
        }
        Some(policy.users.next_due().clamp(check_at, check_at + IDLE_INTERVAL))
    }

    /// Notes the end of a child that belongs to no run.
    pub(super) fn child_ended(&mut self, pid: Pid, now: Mono) {
        let Self::File(policy) = self else { return };
        let mut has_result = policy.users.child_ended(pid, now);
        if !has_result {
            has_result = policy.timers.child_ended(pid);
        }
        if has_result {
            policy.check_at = now;
        }
    }

    /// Kills the lookups in progress before an upgrade: the new program would not know them.
    pub(super) fn cancel_lookups(&mut self) {
        if let Self::File(policy) = self {
            policy.users.invalidate();
        }
    }

    /// Starts the lookups that [`Policy::user`] needs to decide on `order`.
    pub(super) fn start_lookups(&mut self, order: &SpawnOrder, now: Mono) -> Lookups {
        match self {
            Self::Own(_) => Lookups::Done,
            Self::File(policy) => policy.start_lookups(order, now),
        }
    }

    /// Whether all users have been looked up.
    pub(super) fn is_complete(&self) -> bool {
        self.watched().is_none_or(|policy| policy.users.is_complete())
    }

    /// The user for the process of `order`.
    ///
    /// # Errors
    /// A message that says why it gets none.
    pub(super) fn user(&self, order: &SpawnOrder) -> Result<JobUser, String> {
        let name = &order.extras.user;
        let granted = match self {
            Self::Own(user) if name.is_empty() || *name == user.name => Some(user.clone()),
            Self::Own(_) => None,
            Self::File(policy) => policy.user(order),
        };
        let Some(user) = granted else { return Err(self.refusal(name)) };
        let uid = match &user.identity {
            Some(identity) => identity.uid,
            None => user::uid(),
        };
        // An empty `name` has no expiry day: jobs of the default user run even if it has expired.
        account::check(&order.extras, uid, self.expiry_day(name), clock::now().wall)?;
        Ok(user)
    }

    /// Why a job with the `run_as_user` `name` gets no user.
    fn refusal(&self, name: &str) -> String {
        if let Some(why) = self.status().refusal(name) {
            return why;
        }
        if let Self::File(policy) = self
            && let Some(why) = policy.group_refusal(name)
        {
            return why;
        }
        "the user of the job has not been looked up yet".into()
    }

    fn expiry_day(&self, name: &str) -> Option<u64> {
        self.watched()?.users.get(name)?.expiry_day
    }

    /// The file with the secret `name` for a job of `user`, or why the job does not get it. `None`
    /// if there is no policy.
    pub(super) fn secret_path(
        &self,
        name: &str,
        user: &JobUser,
    ) -> Option<Result<PathBuf, String>> {
        Some(self.watched()?.secret_path(name, &user.name))
    }

    /// What the agent learns about the policy.
    pub(super) fn status(&self) -> PolicyStatus {
        match self {
            Self::Own(user) => {
                let users = vec![(user.name.clone(), UserState::Found)];
                PolicyStatus { users, ..PolicyStatus::default() }
            }
            Self::File(policy) => policy.status(),
        }
    }

    /// With whose rights this process accesses files.
    pub(super) fn rights(&self) -> FileRights {
        match self {
            Self::Own(_) => FileRights::OWN,
            Self::File(policy) => policy.rights,
        }
    }

    /// The directory for the output of runs, if the policy names a usable one. It is asked for only
    /// after [`Policy::open`], so a change needs a reload. The spool checks the path again.
    pub(super) fn spool_dir(&self) -> Option<PathBuf> {
        let policy = self.watched()?;
        if policy.spool_error.is_some() {
            return None;
        }
        policy.current.grants.spool_dir.as_ref().map(PathBuf::from)
    }

    /// Whether a process of the user `uid` may give orders.
    pub(super) fn trusts(&self, uid: u32) -> bool {
        match self {
            Self::Own(_) => is_trusted(uid),
            Self::File(policy) => uid == policy.agent_uid || uid == 0,
        }
    }

    /// Whether the agent may have the process `pid` of the user `uid` ended, as the first process
    /// of a run that an earlier launcher has left.
    pub(super) fn may_end_orphan(&self, pid: Pid, uid: u32) -> bool {
        match self {
            // The kernel refuses the signals that this process may not send.
            Self::Own(_) => true,
            Self::File(policy) => policy.is_job_user(pid, uid),
        }
    }

    /// Whether the mark of the process `pid` of the user `uid` counts in the search for orphans.
    /// Any process can set any mark, so only the users of jobs are believed.
    pub(super) fn trusts_mark_of(&self, pid: Pid, uid: u32) -> bool {
        match self {
            Self::Own(_) => uid == user::uid(),
            Self::File(policy) => policy.is_job_user(pid, uid),
        }
    }

    /// The users and groups for whose jobs the role `write` is enough, and the listed members of
    /// these groups.
    pub(super) fn any_writer(&self) -> Vec<String> {
        let Self::File(policy) = self else { return Vec::new() };
        let names = &policy.current.grants.any_writer;
        let groups = names.iter().filter_map(|name| policy.group(name));
        let members = groups.flat_map(|group| &group.members);
        // A group never admits root, but `names` may. The agent's user and other names for user
        // ID 0 need no filter, because no job starts as them.
        let reported = members.filter(|name| *name != "root").take(MEMBERS_MAX);
        names.iter().chain(reported).cloned().collect()
    }

    fn watched(&self) -> Option<&WatchedPolicy> {
        match self {
            Self::Own(_) => None,
            Self::File(policy) => Some(policy),
        }
    }
}

impl WatchedPolicy {
    fn refresh(&mut self) {
        // A file that changes while it is read has another version the next time.
        let (version, user_file_versions) = self.rights.as_root(|| {
            let version = FileVersion::of(&self.file.path).ok();
            let user_file_versions = USER_FILES.map(|path| FileVersion::of(Path::new(path)).ok());
            (version, user_file_versions)
        });
        if user_file_versions != self.user_file_versions {
            self.user_file_versions = user_file_versions;
            self.users.invalidate();
            self.check_at = Mono(0);
        }
        // A file that could not be read has no agent-user, and may be readable without a change.
        let may_have_been_unreadable = self.current.agent_user.is_none();
        if version != self.version || may_have_been_unreadable {
            self.version = version;
            self.read();
            self.check_at = Mono(0);
        }
    }

    fn read(&mut self) {
        let mut parsed = self.rights.as_root(|| self.file.read());
        parsed.errors.truncate(ERRORS_MAX);
        if !parsed.errors.is_empty() {
            parsed.grants = parsed.grants.within(&self.last_valid);
        } else if parsed.grants != self.last_valid {
            parsed.grants.save(&self.data_dir);
            self.last_valid = parsed.grants.clone();
        }
        self.current = parsed;
        self.timers.hurry(Duration::ZERO);
        self.track_names();
    }

    fn track_names(&mut self) {
        let ParsedPolicy { agent_user, grants, .. } = &self.current;
        let mut names = grants.names();
        names.extend(agent_user);
        names.extend(grants.groups());
        names.extend(self.requested_users.keys());
        self.users.set_names(&names);
    }

    /// Starts the lookups that `order` depends on.
    fn start_lookups(&mut self, order: &SpawnOrder, now: Mono) -> Lookups {
        let needs_group = self.needs_group(&order.extras.user);
        if needs_group {
            self.add_requested_user(&order.extras.user, now);
        }
        let mut names = Vec::from_iter(self.current.user_name(order));
        names.extend(&self.current.agent_user);
        if needs_group || !order.extras.secrets.is_empty() {
            names.extend(self.current.grants.groups());
        }
        for name in &names {
            self.users.start_lookup_if_needed(name, now);
        }
        if names.iter().any(|name| self.users.is_pending(name, now)) {
            Lookups::Pending
        } else {
            Lookups::Done
        }
    }

    /// Whether the policy does not name the user `name`, but a group may admit it.
    fn needs_group(&self, name: &str) -> bool {
        let grants = &self.current.grants;
        let is_named = grants.all().any(|granted| granted == name);
        !is_named && may_be_in_group(name, grants.all())
    }

    fn add_requested_user(&mut self, name: &str, now: Mono) {
        if let Some(requested_at) = self.requested_users.get_mut(name) {
            *requested_at = now;
        } else if self.requested_users.len() < REQUESTED_USERS_MAX {
            self.requested_users.insert(name.to_owned(), now);
            self.track_names();
        }
    }

    fn expire_requested_users(&mut self, now: Mono) {
        let count_before = self.requested_users.len();
        self.requested_users.retain(|_, at| now.since(*at) < REQUESTED_USER_LIFETIME);
        if self.requested_users.len() < count_before {
            self.track_names();
        }
    }

    /// The group `name`, if it is one and was found.
    fn group(&self, name: &str) -> Option<&Group> {
        self.users.get(name)?.group.as_ref()
    }

    /// Whether `grantee`, a name in the policy, is `user` or one of its groups. No group stands for
    /// root.
    fn covers(&self, grantee: &str, user: &str) -> bool {
        if grantee == user {
            return true;
        }
        let Some(group) = self.group(grantee) else { return false };
        let Some(identity) = self.users.get(user).and_then(Lookup::identity) else { return false };
        identity.uid != 0 && identity.groups.contains(&group.gid)
    }

    /// Why no group of the policy admits the user `name`.
    fn group_refusal(&self, name: &str) -> Option<String> {
        let path = self.file.name();
        match self.state(name) {
            UserState::Found => Some(format!(
                "run_as_user: the policy file of this node does not name {name:?} or one of its \
                 groups; add it to users in {path}"
            )),
            // The lookup has failed, so the known part of the account may lack the group. That
            // state has no message, because a user that the policy admits still runs jobs in it.
            UserState::Unconfirmed => UserState::TimedOut.error(name, &path),
            state => state.error(name, &path),
        }
    }

    fn user(&self, order: &SpawnOrder) -> Option<JobUser> {
        if let Some(name) = self.current.user_name(order)
            && let Some(lookup) = self.allowed_account(name)
            && let Some(user) = &lookup.user
        {
            return Some(user.clone());
        }
        // Whatever the refusal, a notification must get out: it may be about that very problem.
        // The agent can call any order a delivery, but gets only an ID that owns nothing.
        if is_delivery(order.run) && self.agent_uid != UNASSIGNED_ID {
            return Some(unassigned_user());
        }
        None
    }

    fn secret_path(&self, name: &str, user: &str) -> Result<PathBuf, String> {
        for secret in &self.current.grants.secrets {
            if secret.name == name && secret.users.iter().any(|grantee| self.covers(grantee, user))
            {
                return secret.path();
            }
        }
        if let Some(error) = self.current.errors.first() {
            return Err(format!("not granted while the policy has an error: {error}"));
        }
        Err(format!(
            "the policy of this node does not grant it to the user {user:?}; add \
             \"secret = {name} FILE {user}\" to {}",
            self.file.name()
        ))
    }

    /// Whether jobs may run as the user `uid` of the process `pid`.
    fn is_job_user(&self, pid: Pid, uid: u32) -> bool {
        for name in self.current.grants.names() {
            let is_match = match self.group(name) {
                // The members of a group may never have been looked up, so the process is asked.
                Some(group) => {
                    uid != 0 && uid != self.agent_uid && procfs::has_group(pid, group.gid)
                }
                None => self.allowed_account(name).and_then(Lookup::uid) == Some(uid),
            };
            if is_match {
                return true;
            }
        }
        false
    }

    /// The account of `name`, if jobs may run as this user.
    fn allowed_account(&self, name: &str) -> Option<&Lookup> {
        let is_usable = matches!(self.state(name), UserState::Found | UserState::Unconfirmed);
        let is_granted = self.current.grants.all().any(|grantee| self.covers(grantee, name));
        if is_usable && is_granted && !self.has_other_agent() { self.users.get(name) } else { None }
    }

    fn state(&self, name: &str) -> UserState {
        let Some(lookup) = self.users.get(name) else { return UserState::Pending };
        let Some(uid) = lookup.uid() else { return lookup.state };
        match UserState::of_account(name, uid, Some(self.agent_uid)) {
            UserState::Found => lookup.state,
            forbidden => forbidden,
        }
    }

    /// Whether the file is for another agent than the one that this launcher serves.
    fn has_other_agent(&self) -> bool {
        let Some(name) = &self.current.agent_user else { return false };
        let Some(uid) = self.users.get(name).and_then(Lookup::uid) else { return false };
        uid != self.agent_uid
    }

    fn status(&self) -> PolicyStatus {
        let ParsedPolicy { agent_user, grants, errors } = &self.current;
        let path = self.file.name();
        let mut errors = errors.clone();
        if self.has_other_agent() {
            errors.insert(0, format!("{path}: agent-user has changed: restart the launcher"));
            return PolicyStatus { path: Some(path), errors, ..PolicyStatus::default() };
        }
        if let Some(name) = agent_user
            && self.state(name) == UserState::Unknown
        {
            errors.push(self.file.unknown_agent(name));
        }
        if let Some(error) = &self.spool_error {
            errors.push(error.clone());
        }
        let users = grants.names().into_iter().map(|name| (name.clone(), self.state(name)));
        PolicyStatus {
            path: Some(path),
            errors,
            default_user: grants.default_user.clone(),
            users: users.collect(),
            secrets: self.reported_secrets(),
            units: UnitGrants {
                patterns: grants.units.clone(),
                timers: self.timers.active.clone(),
            },
            moved_lines: self.moved_lines.found.as_ref().map(|it| it.hashes.clone()),
            moved_jobs: self.moved_lines.found.iter().flat_map(|it| &it.jobs).cloned().collect(),
        }
    }

    /// `None` if they are too large for a message.
    fn reported_secrets(&self) -> Option<GrantedSecrets> {
        let mut secrets = GrantedSecrets::new();
        for secret in &self.current.grants.secrets {
            secrets.push((secret.name.clone(), secret.users.clone()));
        }
        if secrets.to_bytes().len() > REPORTED_SECRETS_MAX_BYTES {
            return None;
        }
        Some(secrets)
    }
}

impl ParsedPolicy {
    /// The name of the user that `order` asks for.
    fn user_name<'a>(&'a self, order: &'a SpawnOrder) -> Option<&'a String> {
        let name = &order.extras.user;
        if name.is_empty() { self.grants.default_user.as_ref() } else { Some(name) }
    }
}

fn watch_files(policy: &Path) -> io::Result<DirWatch> {
    let mut policy_dir = policy.canonicalize()?;
    policy_dir.pop();
    DirWatch::new(&[&policy_dir, Path::new("/etc"), Path::new(ENABLED_TIMERS)])
}

/// The user of this process.
fn own_user() -> io::Result<JobUser> {
    let uid = user::uid();
    let Some(account) = user::look_up(uid)? else {
        return Ok(JobUser { name: uid.to_string(), home: "/".into(), identity: None });
    };
    let name = account.name.to_string_lossy().into();
    let home = account.home.to_string_lossy().into();
    Ok(JobUser { name, home, identity: None })
}

/// The user with [`UNASSIGNED_ID`].
fn unassigned_user() -> JobUser {
    let identity = ProcessIdentity { uid: UNASSIGNED_ID, gid: UNASSIGNED_ID, groups: Vec::new() };
    JobUser { name: UNASSIGNED_ID.to_string(), home: "/".into(), identity: Some(identity) }
}
