//! The accounts of the users and groups that a policy names.
//!
//! A name service may hang, so each lookup runs in a child process with a timeout. Its response
//! holds only for the moment, so it expires after [`LOOKUP_INTERVAL`]. While the launcher is idle,
//! a user that was found is looked up again only for its next run.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::time::Duration;

use bellwether_base::codec::{Codec, Decoder, fields};
use bellwether_base::exec::policy::{GROUP_PREFIX, UserState};
use bellwether_base::time::Mono;
use bellwether_sys::process::Pid;
use bellwether_sys::task::Task;
use bellwether_sys::user::{self, LOOKUP_INTERVAL, ProcessIdentity};

use crate::rights::FileRights;

/// How long a lookup may take.
pub(crate) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// When a failed lookup is repeated if the jobs of its user fail in the meantime.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The launcher counts as busy if the time between two steps is in this range. The step at the end
/// of a lookup comes sooner, and that for the beat of an idle agent later.
const BUSY_STEP_INTERVAL: Range<Duration> = Duration::from_secs(1)..LOOKUP_INTERVAL;
/// How long a user that was found may stay expired while the launcher is idle.
const UNUSED_INTERVAL: Duration = Duration::from_mins(15);
/// How long a run waits for the lookup of such a user, before it starts with the last result.
const RENEWAL_WAIT: Duration = Duration::from_millis(500);
/// With this many lookups in progress, only those begin that a run waits for.
const LOOKUPS_MAX: usize = 8;

/// A user of jobs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct JobUser {
    pub(crate) name: String,
    pub(crate) home: String,
    /// `None` for the user of the launcher.
    pub(crate) identity: Option<ProcessIdentity>,
}

fields!(JobUser { name, home, identity });

/// The result of a lookup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Lookup {
    pub(crate) state: UserState,
    pub(crate) user: Option<JobUser>,
    /// The day since 1970 from which the account of the user is expired.
    pub(crate) expiry_day: Option<u64>,
    /// The group, if the name is that of one.
    pub(crate) group: Option<Group>,
}

fields!(Lookup { state, user, expiry_day, group });

/// A group that a policy names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Group {
    pub(crate) gid: u32,
    /// The members that the name service lists. There may be others.
    pub(crate) members: Vec<String>,
}

fields!(Group { gid, members });

/// The latest results, and the lookups in progress.
#[derive(Debug)]
pub(crate) struct Users {
    rights: FileRights,
    cache: BTreeMap<String, CachedLookup>,
    running: BTreeMap<String, RunningLookup>,
    last_step: Mono,
}

#[derive(Debug)]
struct RunningLookup {
    task: Task,
    started: Mono,
}

#[derive(Debug)]
struct CachedLookup {
    result: Lookup,
    /// `None` if runs must wait for a new result.
    expires: Option<Mono>,
}

impl CachedLookup {
    fn is_found_user(&self) -> bool {
        self.result.state == UserState::Found && self.result.user.is_some()
    }

    /// Whether a user that was found must be looked up again before its next run.
    fn is_stale(&self, now: Mono) -> bool {
        self.is_found_user() && self.is_expired(now)
    }

    fn is_expired(&self, now: Mono) -> bool {
        self.expires.is_none_or(|expires| expires <= now)
    }

    /// When to repeat the lookup if no run needs it.
    fn due(&self) -> Mono {
        match self.expires {
            Some(expires) if self.is_found_user() => expires + UNUSED_INTERVAL,
            Some(expires) => expires,
            None => Mono(0),
        }
    }
}

impl Users {
    pub(crate) fn new(rights: FileRights) -> Self {
        Self { rights, cache: BTreeMap::new(), running: BTreeMap::new(), last_step: Mono(0) }
    }

    /// Keeps track of exactly these users.
    pub(crate) fn set_names(&mut self, names: &BTreeSet<&String>) {
        self.cache.retain(|name, _| names.contains(name));
        self.running.retain(|name, _| names.contains(name));
        for &name in names {
            let result = Lookup::without_user(UserState::Pending);
            self.cache.entry(name.clone()).or_insert(CachedLookup { result, expires: None });
        }
    }

    /// Ends all lookups, and makes runs wait for new results.
    pub(crate) fn invalidate(&mut self) {
        self.running.clear();
        for cached in self.cache.values_mut() {
            cached.expires = None;
        }
    }

    /// The latest result for `name`.
    pub(crate) fn get(&self, name: &str) -> Option<&Lookup> {
        self.cache.get(name).map(|cached| &cached.result)
    }

    /// Starts a lookup of `name` if a run needs a new result and none is in progress.
    pub(crate) fn start_lookup_if_needed(&mut self, name: &str, now: Mono) {
        let Some(cached) = self.cache.get(name) else { return };
        let is_needed = cached.expires.is_none() || cached.is_stale(now);
        if is_needed && !self.running.contains_key(name) {
            self.start_lookup(name, now);
        }
    }

    /// Whether a run of `name` must wait for a lookup that is in progress.
    pub(crate) fn is_pending(&self, name: &str, now: Mono) -> bool {
        let Some(cached) = self.cache.get(name) else { return false };
        let Some(lookup) = self.running.get(name) else { return false };
        if cached.expires.is_none() {
            return true;
        }
        cached.is_stale(now) && now < lookup.started + RENEWAL_WAIT
    }

    /// When [`Users::step`] has something to do. That is always so while a lookup is in progress.
    pub(crate) fn next_due(&self) -> Mono {
        if !self.running.is_empty() {
            return Mono(0);
        }
        self.cache.values().map(CachedLookup::due).min().unwrap_or(Mono(0))
    }

    /// Whether all users have a valid result.
    pub(crate) fn is_complete(&self) -> bool {
        self.cache.values().all(|cached| cached.expires.is_some())
    }

    /// Takes the result of the child `pid`, which has ended. Returns whether it was a lookup.
    pub(crate) fn child_ended(&mut self, pid: Pid, now: Mono) -> bool {
        self.finish_lookups(|lookup| lookup.task.pid() == pid, now) > 0
    }

    /// Ends the lookups that have timed out, and begins those that are due.
    pub(crate) fn step(&mut self, now: Mono) {
        self.finish_lookups(|lookup| lookup.started + LOOKUP_TIMEOUT <= now, now);
        let is_busy = BUSY_STEP_INTERVAL.contains(&now.since(self.last_step));
        self.last_step = now;
        while self.running.len() < LOOKUPS_MAX
            && let Some(name) = self.next_to_look_up(is_busy, now)
        {
            self.start_lookup(&name, now);
        }
    }

    /// Of the names that are due, the one whose result has expired first. A busy launcher renews
    /// each result as soon as it has expired.
    fn next_to_look_up(&self, is_busy: bool, now: Mono) -> Option<String> {
        let due = self.cache.iter().filter(|(name, cached)| {
            let is_due = cached.due() <= now || (is_busy && cached.is_expired(now));
            is_due && !self.running.contains_key(*name)
        });
        let (name, _) = due.min_by_key(|(_, cached)| cached.expires)?;
        Some(name.clone())
    }

    fn start_lookup(&mut self, name: &str, now: Mono) {
        match self.rights.as_root(|| Task::start(|output| write_lookup(name, output))) {
            Ok(task) => {
                self.running.insert(name.to_owned(), RunningLookup { task, started: now });
            }
            Err(error) => self.record(name, Lookup::failed(&error), now),
        }
    }

    /// Records what the lookups that are over have written. Returns their number.
    fn finish_lookups(&mut self, is_over: impl Fn(&RunningLookup) -> bool, now: Mono) -> usize {
        let mut results = Vec::new();
        for (name, lookup) in &self.running {
            if is_over(lookup) {
                results.push((name.clone(), read_lookup(&lookup.task)));
            }
        }
        let count = results.len();
        for (name, result) in results {
            self.running.remove(&name);
            self.record(&name, result, now);
        }
        count
    }

    /// Stores `result`. A lookup that has failed keeps the last valid account, unless it shows that
    /// the user has another ID now.
    fn record(&mut self, name: &str, result: Lookup, now: Mono) {
        let Some(cached) = self.cache.get_mut(name) else { return };
        let has_failed = !matches!(result.state, UserState::Found | UserState::Unknown);
        let has_valid_account = cached.expires.is_some() && cached.result.is_resolved();
        let has_other_uid = result.uid().is_some() && result.uid() != cached.result.uid();
        if has_failed && has_valid_account && !has_other_uid {
            cached.result.state = UserState::Unconfirmed;
            if result.expiry_day.is_some() {
                cached.result.expiry_day = result.expiry_day;
            }
        } else {
            cached.result = result;
        }
        let fails_jobs = has_failed && !cached.result.is_resolved();
        let interval = if fails_jobs { RETRY_INTERVAL } else { LOOKUP_INTERVAL };
        cached.expires = Some(now + interval);
    }
}

impl Lookup {
    /// The IDs of the user and of its groups, if they are known.
    pub(crate) fn identity(&self) -> Option<&ProcessIdentity> {
        self.user.as_ref()?.identity.as_ref()
    }

    /// The ID of the user, if it is known.
    pub(crate) fn uid(&self) -> Option<u32> {
        Some(self.identity()?.uid)
    }

    fn is_resolved(&self) -> bool {
        self.user.is_some() || self.group.is_some()
    }

    fn without_user(state: UserState) -> Self {
        Self { state, user: None, expiry_day: None, group: None }
    }

    fn failed(error: &io::Error) -> Self {
        let errno = error.raw_os_error().unwrap_or(bellwether_sys::EAGAIN);
        Self::without_user(UserState::Failed(errno))
    }
}

/// Looks up the user or group `name`, and writes the result. This runs in a child process.
fn write_lookup(name: &str, output: &mut File) {
    match name.strip_prefix(GROUP_PREFIX) {
        Some(group) => write_result(&look_up_group(group), output),
        None => write_user_lookup(name, output),
    }
}

fn look_up_group(name: &str) -> Lookup {
    match user::look_up_members(&CString::new(name).unwrap_or_default()) {
        Ok(Some((gid, members))) => {
            Lookup { group: Some(Group { gid, members }), ..Lookup::without_user(UserState::Found) }
        }
        Ok(None) => Lookup::without_user(UserState::Unknown),
        Err(error) => Lookup::failed(&error),
    }
}

/// Writes the account, and then again with its expiry and with its groups: getgrouplist(3) asks
/// every name service, so it can hang even for a local user.
fn write_user_lookup(name: &str, output: &mut File) {
    let c_name = CString::new(name).unwrap_or_default();
    let account = match user::look_up_name(&c_name) {
        Ok(Some(account)) => account,
        Ok(None) => return write_result(&Lookup::without_user(UserState::Unknown), output),
        Err(error) => return write_result(&Lookup::failed(&error), output),
    };
    let user_with = |groups| JobUser {
        name: name.to_owned(),
        home: account.home.to_string_lossy().into_owned(),
        identity: Some(ProcessIdentity { uid: account.uid, gid: account.gid, groups }),
    };

    let mut result = Lookup::without_user(UserState::Unconfirmed);
    result.user = Some(user_with(vec![account.gid]));
    write_result(&result, output);

    result.expiry_day = user::expiry_day(&c_name);
    write_result(&result, output);

    if let Ok(groups) = user::groups(&c_name, account.gid) {
        result.state = UserState::Found;
        result.user = Some(user_with(groups));
        write_result(&result, output);
    }
}

fn write_result(result: &Lookup, output: &mut File) {
    // The reader ignores an incomplete result.
    let _ = output.write_all(&result.to_bytes());
}

/// The last result that [`write_lookup`] has written completely.
fn read_lookup(task: &Task) -> Lookup {
    let bytes = task.output().unwrap_or_default();
    let mut input = Decoder::new(&bytes);
    let mut last = Lookup::without_user(UserState::TimedOut);
    while let Ok(result) = input.get() {
        last = result;
    }
    last
}

#[cfg(test)]
mod tests {
    use bellwether_sys::spawn::in_fork;

    use super::*;

    fn users(names: &[String]) -> Users {
        let mut users = Users::new(FileRights::OWN);
        users.set_names(&names.iter().collect());
        users
    }

    /// What the launcher does for a run of `name`.
    fn must_wait(users: &mut Users, name: &str, now: Mono) -> bool {
        users.start_lookup_if_needed(name, now);
        users.is_pending(name, now)
    }

    fn account(state: UserState, uid: u32, groups: &[u32]) -> Lookup {
        let identity = Some(ProcessIdentity { uid, gid: 1, groups: groups.to_vec() });
        let user = Some(JobUser { name: "a".into(), home: "/".into(), identity });
        Lookup { user, ..Lookup::without_user(state) }
    }

    #[test]
    fn a_failed_lookup_keeps_the_last_account_unless_that_is_known_to_have_changed() {
        use UserState::{Failed, Found, TimedOut, Unconfirmed, Unknown};
        for (is_invalidated, result, is_kept) in [
            (false, Lookup::without_user(TimedOut), true),
            (false, Lookup::without_user(Failed(5)), true),
            (false, account(Unconfirmed, 7, &[1]), true),
            (false, account(Unconfirmed, 8, &[1]), false),
            (false, account(Found, 7, &[1]), false),
            (false, Lookup::without_user(Unknown), false),
            (true, Lookup::without_user(TimedOut), false),
            (true, account(Unconfirmed, 7, &[1]), false),
        ] {
            let mut users = users(&["a".into()]);
            users.record("a", account(Found, 7, &[1, 2]), Mono(0));
            if is_invalidated {
                users.invalidate();
            }
            users.record("a", result.clone(), Mono(0));
            let wanted = if is_kept { account(Unconfirmed, 7, &[1, 2]) } else { result };
            assert_eq!(users.get("a"), Some(&wanted));
            let interval = if wanted.state == TimedOut { RETRY_INTERVAL } else { LOOKUP_INTERVAL };
            assert_eq!(users.cache["a"].expires, Some(Mono(0) + interval));
        }
    }

    #[test]
    fn lookups_are_repeated_and_limited_but_a_run_never_waits_for_another_user() {
        let code = in_fork(|| {
            let names: Vec<String> = (0..=LOOKUPS_MAX).map(|number| format!("u{number}")).collect();
            let mut users = users(&names);
            users.step(Mono(0));
            assert_eq!(users.running.len(), LOOKUPS_MAX);
            assert!(must_wait(&mut users, &names[LOOKUPS_MAX], Mono(0)));
            assert_eq!(users.running.len(), LOOKUPS_MAX + 1);
            let ended = Mono(0) + LOOKUP_TIMEOUT;
            users.step(ended);
            assert!(users.is_complete() && users.running.is_empty());
            users.step(ended + LOOKUP_INTERVAL);
            assert_eq!(users.running.len(), LOOKUPS_MAX);
            assert!(!must_wait(&mut users, &names[0], ended + LOOKUP_INTERVAL));
        });
        assert_eq!(code, 0);
    }

    #[test]
    fn a_user_that_was_found_is_looked_up_again_for_its_next_run_which_waits_only_briefly() {
        let code = in_fork(|| {
            let mut users = users(&["a".into()]);
            users.record("a", account(UserState::Found, 7, &[1]), Mono(0));
            let expired = Mono(0) + LOOKUP_INTERVAL;
            assert_eq!(users.next_due(), expired + UNUSED_INTERVAL);
            assert!(!must_wait(&mut users, "a", Mono(1)));
            users.step(expired);
            assert!(users.running.is_empty());
            assert!(must_wait(&mut users, "a", expired));
            assert!(users.next_due() <= expired);
            assert!(!must_wait(&mut users, "a", expired + RENEWAL_WAIT));
            users.running.clear();
            users.step(expired + Duration::from_secs(1));
            assert_eq!(users.running.len(), 1, "a launcher that is in use does not wait for a run");
        });
        assert_eq!(code, 0);
    }
}
