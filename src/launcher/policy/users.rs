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
use bellwether_sys::user::{self, Identity, LOOKUP_INTERVAL};

use crate::rights::FileRights;

/// How long a lookup may take.
pub(crate) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// When a failed lookup is repeated if the jobs of its user fail in the meantime.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Two steps that are so far apart show a launcher that is in use. The end of a lookup comes
/// sooner, and the beats of an idle agent later.
const IN_USE: Range<Duration> = Duration::from_secs(1)..LOOKUP_INTERVAL;
/// How long a user that was found may stay expired while the launcher is idle.
const UNUSED_INTERVAL: Duration = Duration::from_secs(15 * 60);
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
    pub(crate) identity: Option<Identity>,
}

fields!(JobUser { name, home, identity });

/// The result of a lookup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Lookup {
    pub(crate) state: UserState,
    pub(crate) user: Option<JobUser>,
    /// The day since 1970 from which the account of the user is expired.
    pub(crate) expiry_day: Option<u64>,
    /// The ID and the listed members, if the name is that of a group.
    pub(crate) group: Option<(u32, Vec<String>)>,
}

fields!(Lookup { state, user, expiry_day, group });

/// The latest results, and the lookups in progress.
#[derive(Debug)]
pub(crate) struct Users {
    rights: FileRights,
    entries: BTreeMap<String, Entry>,
    /// The lookups in progress, and when each began.
    running: BTreeMap<String, (Task, Mono)>,
    stepped_at: Mono,
}

#[derive(Debug)]
struct Entry {
    result: Lookup,
    /// `None` if runs must wait for a new result.
    expires: Option<Mono>,
}

impl Entry {
    fn is_found_user(&self) -> bool {
        self.result.state == UserState::Found && self.result.user.is_some()
    }

    /// When to look again if no run needs it.
    fn due(&self) -> Mono {
        match self.expires {
            Some(at) if self.is_found_user() => at + UNUSED_INTERVAL,
            at => at.unwrap_or_default(),
        }
    }
}

impl Users {
    pub(crate) fn new(rights: FileRights) -> Self {
        Self { rights, entries: BTreeMap::new(), running: BTreeMap::new(), stepped_at: Mono(0) }
    }

    /// Keeps track of exactly these users.
    pub(crate) fn set_names(&mut self, names: &BTreeSet<&String>) {
        self.entries.retain(|name, _| names.contains(name));
        self.running.retain(|name, _| names.contains(name));
        for &name in names {
            let result = Lookup::without_user(UserState::Pending);
            self.entries.entry(name.clone()).or_insert(Entry { result, expires: None });
        }
    }

    /// Ends all lookups, and makes runs wait for new results.
    pub(crate) fn invalidate(&mut self) {
        self.running.clear();
        for entry in self.entries.values_mut() {
            entry.expires = None;
        }
    }

    /// The latest result for `name`.
    pub(crate) fn get(&self, name: &str) -> Option<&Lookup> {
        self.entries.get(name).map(|entry| &entry.result)
    }

    /// Whether a run of `name` must wait for a lookup. If so, the lookup has begun.
    pub(crate) fn must_wait(&mut self, name: &str, now: Mono) -> bool {
        let Some(entry) = self.entries.get(name) else { return false };
        let is_missing = entry.expires.is_none();
        let is_stale = entry.is_found_user() && entry.expires <= Some(now);
        if (is_missing || is_stale) && !self.running.contains_key(name) {
            self.begin(name, now);
        }
        let Some((_, began)) = self.running.get(name) else { return false };
        is_missing || is_stale && now < *began + RENEWAL_WAIT
    }

    /// When [`Users::step`] has something to do. It may have until a lookup has ended.
    pub(crate) fn next_due(&self) -> Mono {
        let due = self.entries.values().map(Entry::due).min().filter(|_| self.running.is_empty());
        due.unwrap_or_default()
    }

    /// Whether all users have a valid result.
    pub(crate) fn is_complete(&self) -> bool {
        self.entries.values().all(|entry| entry.expires.is_some())
    }

    /// Takes the result of the child `pid`, which has ended. Returns whether it was a lookup.
    pub(crate) fn child_ended(&mut self, pid: Pid, now: Mono) -> bool {
        self.finish(|task, _| task.pid() == pid, now)
    }

    /// Ends the lookups that have timed out, and begins those that are due.
    pub(crate) fn step(&mut self, now: Mono) {
        self.finish(|_, began| began + LOOKUP_TIMEOUT <= now, now);
        let is_in_use = IN_USE.contains(&now.since(self.stepped_at));
        self.stepped_at = now;
        let is_due = |entry: &Entry| entry.due() <= now || is_in_use && entry.expires <= Some(now);
        while self.running.len() < LOOKUPS_MAX {
            let idle = self.entries.iter().filter(|(name, _)| !self.running.contains_key(*name));
            let due = idle.filter(|(_, entry)| is_due(entry));
            let Some((name, _)) = due.min_by_key(|(_, entry)| entry.expires) else { return };
            self.begin(&name.clone(), now);
        }
    }

    fn begin(&mut self, name: &str, now: Mono) {
        match self.rights.as_root(|| Task::start(|output| write_lookup(name, output))) {
            Ok(task) => drop(self.running.insert(name.to_owned(), (task, now))),
            Err(error) => self.record(name, Lookup::failed(&error), now),
        }
    }

    fn finish(&mut self, is_over: impl Fn(&Task, Mono) -> bool, now: Mono) -> bool {
        let over = self.running.iter().filter(|(_, (task, began))| is_over(task, *began));
        let results: Vec<_> = over.map(|(name, it)| (name.clone(), read_lookup(&it.0))).collect();
        let has_results = !results.is_empty();
        for (name, result) in results {
            self.running.remove(&name);
            self.record(&name, result, now);
        }
        has_results
    }

    fn record(&mut self, name: &str, result: Lookup, now: Mono) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let is_definite = matches!(result.state, UserState::Found | UserState::Unknown);
        let is_known = entry.expires.is_some() && entry.result.has_account();
        let is_same = result.uid().is_none_or(|uid| Some(uid) == entry.result.uid());
        if !is_definite && is_known && is_same {
            entry.result.state = UserState::Unconfirmed;
            entry.result.expiry_day = result.expiry_day.or(entry.result.expiry_day);
        } else {
            entry.result = result;
        }
        let is_urgent = !is_definite && !entry.result.has_account();
        entry.expires = Some(now + if is_urgent { RETRY_INTERVAL } else { LOOKUP_INTERVAL });
    }
}

impl Lookup {
    /// The ID of the user, if it is known.
    pub(crate) fn uid(&self) -> Option<u32> {
        Some(self.user.as_ref()?.identity.as_ref()?.uid)
    }

    fn has_account(&self) -> bool {
        self.user.is_some() || self.group.is_some()
    }

    fn without_user(state: UserState) -> Self {
        Self { state, user: None, expiry_day: None, group: None }
    }

    fn failed(error: &io::Error) -> Self {
        Self::without_user(UserState::Failed(
            error.raw_os_error().unwrap_or(bellwether_sys::EAGAIN),
        ))
    }
}

/// Writes the account, and then again with its expiry and with its groups: getgrouplist(3) asks
/// every name service, so it can hang even for a local user.
fn write_lookup(name: &str, output: &mut File) {
    let mut write = |result: Lookup| drop(output.write_all(&result.to_bytes()));
    let group = name.strip_prefix(GROUP_PREFIX);
    let c_name = CString::new(group.unwrap_or(name)).unwrap_or_default();
    if group.is_some() {
        return write(match user::look_up_members(&c_name) {
            Ok(None) => Lookup::without_user(UserState::Unknown),
            Ok(group) => Lookup { group, ..Lookup::without_user(UserState::Found) },
            Err(error) => Lookup::failed(&error),
        });
    }
    let account = match user::look_up_name(&c_name) {
        Ok(Some(account)) => account,
        Ok(None) => return write(Lookup::without_user(UserState::Unknown)),
        Err(error) => return write(Lookup::failed(&error)),
    };
    let found = |state, expiry_day, groups| {
        let identity = Some(Identity { uid: account.uid, gid: account.gid, groups });
        let home = account.home.to_string_lossy().into_owned();
        let user = Some(JobUser { name: name.to_owned(), home, identity });
        Lookup { state, user, expiry_day, group: None }
    };
    write(found(UserState::Unconfirmed, None, vec![account.gid]));
    let expiry_day = user::expiry_day(&c_name);
    write(found(UserState::Unconfirmed, expiry_day, vec![account.gid]));
    if let Ok(groups) = user::groups(&c_name, account.gid) {
        write(found(UserState::Found, expiry_day, groups));
    }
}

/// The last result that [`write_lookup`] has written completely.
fn read_lookup(task: &Task) -> Lookup {
    let bytes = task.output().unwrap_or_default();
    let mut input = Decoder::new(&bytes);
    let last = std::iter::from_fn(|| input.get().ok()).last();
    last.unwrap_or(Lookup::without_user(UserState::TimedOut))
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

    fn account(state: UserState, uid: u32, groups: &[u32]) -> Lookup {
        let identity = Some(Identity { uid, gid: 1, groups: groups.to_vec() });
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
            assert_eq!(users.entries["a"].expires, Some(Mono(0) + interval));
        }
    }

    #[test]
    fn lookups_are_repeated_and_limited_but_a_run_never_waits_for_another_user() {
        let code = in_fork(|| {
            let names: Vec<String> = (0..=LOOKUPS_MAX).map(|number| format!("u{number}")).collect();
            let mut users = users(&names);
            users.step(Mono(0));
            assert_eq!(users.running.len(), LOOKUPS_MAX);
            assert!(users.must_wait(&names[LOOKUPS_MAX], Mono(0)));
            assert_eq!(users.running.len(), LOOKUPS_MAX + 1);
            let ended = Mono(0) + LOOKUP_TIMEOUT;
            users.step(ended);
            assert!(users.is_complete() && users.running.is_empty());
            users.step(ended + LOOKUP_INTERVAL);
            assert_eq!(users.running.len(), LOOKUPS_MAX);
            assert!(!users.must_wait(&names[0], ended + LOOKUP_INTERVAL));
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
            assert!(!users.must_wait("a", Mono(1)));
            users.step(expired);
            assert!(users.running.is_empty());
            assert!(users.must_wait("a", expired));
            assert!(users.next_due() <= expired);
            assert!(!users.must_wait("a", expired + RENEWAL_WAIT));
            users.running.clear();
            users.step(expired + Duration::from_secs(1));
            assert_eq!(users.running.len(), 1, "a launcher that is in use does not wait for a run");
        });
        assert_eq!(code, 0);
    }
}
