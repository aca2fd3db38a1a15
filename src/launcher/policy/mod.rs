//! Decides which user a process gets.
//!
//! A launcher that runs as root reads its policy file whenever it has changed. An error in the file
//! narrows the [`Grants`]. A user that cannot be looked up fails only the jobs of that user.
//! Directory services need not list the members of a group, so a user whom only a group may admit
//! is looked up when an order names it.

mod account;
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
use bellwether_base::exec::policy::{PolicyStatus, UnitGrants, UserState, may_be_in_group};
use bellwether_base::time::Mono;
use bellwether_sys::file::{Dir, FileVersion};
use bellwether_sys::process::Pid;
use bellwether_sys::user::{self, Identity};
use bellwether_sys::watch::DirWatch;
use bellwether_sys::{clock, procfs};

use crate::rights::FileRights;
use crate::spool::directories::open_of_root;
use crate::unit::timers::Timers;
use file::{ParsedPolicy, PolicyFile, invalid};
use grants::Grants;
use users::{JobUser, Lookup, Users};

/// After a change of these files, all users are looked up before their next run.
const USER_FILES: [&str; 3] = ["/etc/passwd", "/etc/group", "/etc/shadow"];
/// How often the files and the lookups are checked while the launcher is awake anyway.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest time without a check. The beats of an agent come more often.
const IDLE_INTERVAL: Duration = Duration::from_secs(90);
/// How long the checks go on after a change. `systemctl enable --now` starts a timer only after a
/// reload of systemd, which takes seconds on a busy host.
const SETTLING: Duration = Duration::from_secs(15);
const ENABLED_TIMERS: &str = "/etc/systemd/system/timers.target.wants";
/// Maximum number of errors in the file that are reported.
const ERRORS_MAX: usize = 10;
/// Most users that are known only because orders have named them.
const ORDERED_MAX: usize = 2_048;
/// How long such a user is known after its last order.
const ORDERED_KEPT: Duration = Duration::from_secs(90);
/// Most members of the groups in `any-writer` that are reported.
const MEMBERS_MAX: usize = 2_048;
/// The grants of secrets are not reported if they take more bytes.
const REPORTED_SECRETS_MAX_BYTES: usize = 256 * 1024;
/// The user and group ID of notifications while there is no default user. Neither Debian nor
/// systemd assigns it, so unlike `nobody` it owns no file and no process.
const UNASSIGNED_ID: u32 = 65_530;

/// Which user a job gets.
#[derive(Debug)]
pub(super) enum Policy {
    /// All jobs run as the user of the launcher.
    Own(JobUser),
    /// A file decides.
    File(Box<WatchedPolicy>),
}

/// A policy file, and the accounts of its users.
#[derive(Debug)]
pub(super) struct WatchedPolicy {
    file: PolicyFile,
    data_dir: Dir,
    rights: FileRights,
    agent_uid: u32,
    version: Option<FileVersion>,
    user_versions: [Option<FileVersion>; USER_FILES.len()],
    check_at: Mono,
    /// `None` if the system has no watch left. The files are then checked each second.
    watch: Option<DirWatch>,
    /// Until when the last change in a watched directory may go on.
    settled_at: Mono,
    /// The file as it was read last, with the grants that are in force.
    current: ParsedPolicy,
    last_valid: Grants,
    spool_error: Option<String>,
    users: Users,
    timers: Timers,
    /// The users that may be members of a group, and when an order has last named each.
    ordered: BTreeMap<String, Mono>,
}

impl Policy {
    /// Reads the policy file, if there is one, and opens the data directory. This process then
    /// accesses files as the user of the agent. A launcher that was upgraded knows its `agent`.
    ///
    /// # Errors
    /// If the user of the agent is not known, or if this process is not root.
    pub(super) fn open(
        file: Option<PolicyFile>,
        agent: Option<(u32, u32)>,
        data_dir: &Path,
    ) -> io::Result<(Self, Dir)> {
        let Some(file) = file else { return Ok((Self::Own(own_user()?), Dir::create(data_dir)?)) };
        if user::uid() != 0 {
            return Err(invalid("only root can start jobs as other users"));
        }
        let (uid, gid) = agent.map_or_else(|| file.agent(&file.read()), Ok)?;
        let rights = FileRights::of_agent(uid, gid)?;
        let data_dir = Dir::create(data_dir)?;
        // Root makes the spool there, and the path may have become a link before an upgrade.
        if data_dir.denies_writing() {
            return Err(invalid("the user of the agent may not write to the data directory"));
        }
        let watch = rights.as_root(|| watch_files(&file.path)).ok();
        let mut policy = WatchedPolicy {
            watch,
            settled_at: Mono(0),
            file,
            last_valid: Grants::load(&data_dir),
            data_dir: data_dir.try_clone()?,
            rights,
            agent_uid: uid,
            version: None,
            user_versions: Default::default(),
            check_at: Mono(0),
            current: ParsedPolicy::default(),
            spool_error: None,
            users: Users::new(rights),
            timers: Timers::default(),
            ordered: BTreeMap::new(),
        };
        policy.refresh();
        if let Some(dir) = &policy.current.grants.spool_dir
            && let Err(error) = rights.as_root(|| open_of_root(Path::new(dir), gid))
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
    pub(super) fn watch(&self) -> Option<RawFd> {
        self.watched()?.watch.as_ref().map(DirWatch::as_raw_fd)
    }

    /// Checks at once if a file was written, so that a script finds the agent informed.
    pub(super) fn files_changed(&mut self, now: Mono) {
        let Self::File(policy) = self else { return };
        policy.settled_at = now + SETTLING;
        if policy.watch.as_ref().is_some_and(DirWatch::take_events) {
            policy.refresh();
        } else if policy.check_at + CHECK_INTERVAL < now {
            // An editor may have removed the file to write it anew.
            policy.check_at = now + CHECK_INTERVAL;
        }
    }

    /// Does what is due. Returns whether [`Policy::status`] may have changed since the last call.
    pub(super) fn step(&mut self, now: Mono) -> bool {
        let Self::File(policy) = self else { return false };
        let is_due = policy.check_at <= now;
        if is_due {
            policy.refresh();
            let count = policy.ordered.len();
            policy.ordered.retain(|_, at| now.since(*at) < ORDERED_KEPT);
            if policy.ordered.len() < count {
                policy.track_names();
            }
            policy.users.step(now);
            if now < policy.settled_at {
                policy.timers.hurry(CHECK_INTERVAL);
            }
            policy.rights.as_root(|| policy.timers.step(&policy.current.grants.units, now));
            policy.check_at = now + CHECK_INTERVAL;
        }
        is_due
    }

    /// When [`Policy::step`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let WatchedPolicy { check_at, watch, settled_at, users, .. } = self.watched()?;
        if watch.is_none() || check_at <= settled_at {
            return Some(*check_at);
        }
        Some(users.next_due().clamp(*check_at, *check_at + IDLE_INTERVAL))
    }

    /// Notes the end of a child that belongs to no run.
    pub(super) fn child_ended(&mut self, pid: Pid, now: Mono) {
        if let Self::File(policy) = self
            && (policy.users.child_ended(pid, now) || policy.timers.child_ended(pid))
        {
            policy.check_at = now;
        }
    }

    /// Kills the lookups in progress, of which the next program in this process would not know.
    pub(super) fn cancel_lookups(&mut self) {
        if let Self::File(policy) = self {
            policy.users.invalidate();
        }
    }

    /// Whether `order` must wait for a lookup before [`Policy::user`] can decide.
    pub(super) fn must_wait(&mut self, order: &SpawnOrder, now: Mono) -> bool {
        let Self::File(policy) = self else { return false };
        let needs_groups = policy.note_order(&order.extras.user, now);
        let WatchedPolicy { current, users, .. } = &mut **policy;
        let mut names = Vec::from_iter(current.name_for(order));
        names.extend(&current.agent_user);
        if needs_groups || !order.extras.secrets.is_empty() {
            names.extend(current.grants.groups());
        }
        names.into_iter().filter(|name| users.must_wait(name, now)).count() > 0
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
        let user = match self {
            Self::Own(user) => (name.is_empty() || *name == user.name).then(|| user.clone()),
            Self::File(policy) => policy.user(order),
        };
        let user = user.ok_or_else(|| {
            let refusal = self.status().refusal(name).or_else(|| self.watched()?.refusal(name));
            refusal.unwrap_or_else(|| "the user of the job has not been looked up yet".into())
        })?;
        let uid = user.identity.as_ref().map_or_else(user::uid, |identity| identity.uid);
        let expiry_day = self.watched().and_then(|policy| policy.users.get(name)?.expiry_day);
        account::check(&order.extras, uid, expiry_day, clock::now().wall).map(|()| user)
    }

    /// The file with the secret `name` for a job of `user`, or why the job does not get it. `None`
    /// if there is no policy.
    pub(super) fn secret_path(
        &self,
        name: &str,
        user: &JobUser,
    ) -> Option<Result<PathBuf, String>> {
        let policy = self.watched()?;
        let WatchedPolicy { current, file, .. } = policy;
        let mut secrets = current.grants.secrets.iter();
        let user = &user.name;
        let secret = secrets.find(|it| it.name == name && policy.is_among(user, it.users.iter()));
        Some(match (secret, current.errors.first()) {
            (Some(secret), _) => secret.path(),
            (None, Some(error)) => {
                Err(format!("not granted while the policy has an error: {error}"))
            }
            (None, None) => Err(format!(
                "the policy of this node does not grant it to the user {user:?}; add \
                 \"secret = {name} FILE {user}\" to {}",
                file.name()
            )),
        })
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
        self.watched().map_or(FileRights::OWN, |policy| policy.rights)
    }

    /// The directory for the output of runs, if the policy names a usable one.
    pub(super) fn spool_dir(&self) -> Option<PathBuf> {
        let policy = self.watched().filter(|policy| policy.spool_error.is_none())?;
        policy.current.grants.spool_dir.as_ref().map(PathBuf::from)
    }

    /// Whether a process of the user `uid` may give orders.
    pub(super) fn trusts(&self, uid: u32) -> bool {
        match self {
            Self::Own(_) => crate::is_trusted(uid),
            Self::File(policy) => uid == policy.agent_uid || uid == 0,
        }
    }

    /// Whether the process `pid` of the user `uid` may be one of a job.
    pub(super) fn may_be_job(&self, pid: Pid, uid: u32) -> bool {
        // Without a policy, the kernel refuses what this process may not do.
        self.watched().is_none_or(|policy| {
            let mut names = policy.current.grants.names().into_iter();
            names.any(|name| match policy.group(name) {
                Some(_) if uid == 0 || uid == policy.agent_uid => false,
                Some((gid, _)) => procfs::has_group(pid, *gid),
                None => policy.allowed(name).and_then(Lookup::uid) == Some(uid),
            })
        })
    }

    /// Whether jobs are started as the user `uid` of the process `pid`.
    pub(super) fn is_job_user(&self, pid: Pid, uid: u32) -> bool {
        self.watched().map_or(uid == user::uid(), |_| self.may_be_job(pid, uid))
    }

    /// The users that everyone may choose who may change jobs.
    pub(super) fn any_writer(&self) -> Vec<String> {
        let Some(policy) = self.watched() else { return Vec::new() };
        let names = &policy.current.grants.any_writer;
        let members = names.iter().filter_map(|name| policy.group(name)).flat_map(|it| &it.1);
        // The launcher refuses the agent's user, and root under any other name.
        let members = members.filter(|name| *name != "root").take(MEMBERS_MAX);
        names.iter().chain(members).cloned().collect()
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
        let version_of = |path: &Path| FileVersion::of(path).ok();
        // A file that changes while it is read has another version the next time.
        let (version, user_versions) = self
            .rights
            .as_root(|| (version_of(&self.file.path), USER_FILES.map(Path::new).map(version_of)));
        if user_versions != self.user_versions {
            self.user_versions = user_versions;
            self.users.invalidate();
            self.check_at = Mono(0);
        }
        // Without an agent-user, the file may just not have been readable at that moment.
        if version != self.version || self.current.agent_user.is_none() {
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
        names.extend(agent_user.iter().chain(grants.groups()).chain(self.ordered.keys()));
        self.users.set_names(&names);
    }

    /// Notes that an order names the user `name`. Returns whether only a group can admit it.
    fn note_order(&mut self, name: &String, now: Mono) -> bool {
        let grants = &self.current.grants;
        if grants.all().any(|granted| granted == name) || !may_be_in_group(name, grants.all()) {
            return false;
        }
        if let Some(at) = self.ordered.get_mut(name) {
            *at = now;
        } else if self.ordered.len() < ORDERED_MAX {
            self.ordered.insert(name.clone(), now);
            self.track_names();
        }
        true
    }

    /// The ID and the listed members of `name`, if it is a group that was found.
    fn group(&self, name: &str) -> Option<&(u32, Vec<String>)> {
        self.users.get(name)?.group.as_ref()
    }

    /// Whether `names` has the user `name`, or one of its groups. No group stands for root.
    fn is_among<'a>(&self, name: &str, mut names: impl Iterator<Item = &'a String>) -> bool {
        let identity = self.users.get(name).and_then(|it| it.user.as_ref()?.identity.as_ref());
        let is_member = |gid| identity.is_some_and(|it| it.uid != 0 && it.groups.contains(gid));
        names.any(|it| it == name || self.group(it).is_some_and(|(gid, _)| is_member(gid)))
    }

    /// Why no group of the policy admits the user `name`.
    fn refusal(&self, name: &str) -> Option<String> {
        let path = self.file.name();
        match self.state(name) {
            UserState::Found => Some(format!(
                "run_as_user: the policy file of this node does not name {name:?} or one of its \
                 groups; add it to users in {path}"
            )),
            UserState::Unconfirmed => UserState::TimedOut.error(name, &path),
            state => state.error(name, &path),
        }
    }

    fn user(&self, order: &SpawnOrder) -> Option<JobUser> {
        let found = self.current.name_for(order).and_then(|name| self.allowed(name));
        found.and_then(|found| found.user.clone()).or_else(|| {
            let id = UNASSIGNED_ID;
            let identity = Some(Identity { uid: id, gid: id, groups: Vec::new() });
            let user = JobUser { name: id.to_string(), home: "/".into(), identity };
            (is_delivery(order.run) && id != self.agent_uid).then_some(user)
        })
    }

    /// The account of `name`, if jobs may run as this user.
    fn allowed(&self, name: &str) -> Option<&Lookup> {
        let is_usable = matches!(self.state(name), UserState::Found | UserState::Unconfirmed);
        let is_granted = self.is_among(name, self.current.grants.all()) && !self.has_other_agent();
        if is_usable && is_granted { self.users.get(name) } else { None }
    }

    fn state(&self, name: &str) -> UserState {
        let Some(found) = self.users.get(name) else { return UserState::Pending };
        let by_id = found.uid().map(|uid| UserState::of_account(name, uid, Some(self.agent_uid)));
        by_id.filter(|state| *state != UserState::Found).unwrap_or(found.state)
    }

    /// Whether the file is for another agent than the one that this launcher serves.
    fn has_other_agent(&self) -> bool {
        let found = self.current.agent_user.as_ref().and_then(|name| self.users.get(name));
        found.and_then(Lookup::uid).is_some_and(|uid| uid != self.agent_uid)
    }

    fn status(&self) -> PolicyStatus {
        let ParsedPolicy { agent_user, grants, errors } = &self.current;
        let path = self.file.name();
        let mut errors = errors.clone();
        if self.has_other_agent() {
            errors.insert(0, format!("{path}: agent-user has changed: restart the launcher"));
            return PolicyStatus { path: Some(path), errors, ..PolicyStatus::default() };
        }
        let unknown = agent_user.as_ref().filter(|name| self.state(name) == UserState::Unknown);
        errors.extend(unknown.map(|name| self.file.unknown_agent(name)));
        errors.extend(self.spool_error.clone());
        let users = grants.names().into_iter().map(|name| (name.clone(), self.state(name)));
        let secrets = grants.secrets.iter().map(|it| (it.name.clone(), it.users.clone()));
        let secrets = Some(secrets.collect::<Vec<_>>());
        let secrets = secrets.filter(|it| it.to_bytes().len() <= REPORTED_SECRETS_MAX_BYTES);
        let default_user = grants.default_user.clone();
        let units =
            UnitGrants { patterns: grants.units.clone(), timers: self.timers.active.clone() };
        PolicyStatus {
            path: Some(path),
            errors,
            default_user,
            users: users.collect(),
            secrets,
            units,
        }
    }
}

impl ParsedPolicy {
    fn name_for<'a>(&'a self, order: &'a SpawnOrder) -> Option<&'a String> {
        let name = &order.extras.user;
        if name.is_empty() { self.grants.default_user.as_ref() } else { Some(name) }
    }
}

fn watch_files(policy: &Path) -> io::Result<DirWatch> {
    let mut own_dir = policy.canonicalize()?;
    own_dir.pop();
    DirWatch::new(&[&own_dir, Path::new("/etc"), Path::new(ENABLED_TIMERS)])
}

/// The user of this process.
fn own_user() -> io::Result<JobUser> {
    let uid = user::uid();
    let (name, home) = match user::look_up(uid)? {
        Some(known) => (known.name.to_string_lossy().into(), known.home.to_string_lossy().into()),
        None => (uid.to_string(), "/".to_string()),
    };
    Ok(JobUser { name, home, identity: None })
}
