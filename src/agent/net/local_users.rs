//! Finds the accounts of the users of this host who call the API.
//!
//! A name service may hang, so each lookup has a thread of its own. Requests wait for it, but at
//! most [`NAME_WAIT`]. A caller without an account is known by its number, has no jobs of its own,
//! and is a member of no group.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use crossbeam_channel::{Receiver, Sender, bounded};
use mio::Waker;

use bellwether_api::Scope;
use bellwether_base::time::Mono;
use bellwether_scheduler::audit::Principal;
use bellwether_sys::user::{self, LOOKUP_INTERVAL};

use super::dns::STACK_BYTES;
use super::user_ids::is_distinct;

/// How long requests wait for one lookup.
const NAME_WAIT: Duration = Duration::from_secs(1);
/// Most lookups at once. Further users have no name for the moment.
const LOOKUPS_MAX: usize = 64;
/// Most results that are kept. Beyond this, all are forgotten.
const NAMES_MAX: usize = 4_096;
/// How long it is remembered that no name was found.
const FAILURE_KEPT: Duration = Duration::from_secs(1);

/// What is known of a user.
#[derive(Debug, Default)]
pub(super) struct LocalAccount {
    uid: u32,
    /// The user's own jobs; `None` if no job can name the user.
    pub(super) own: Option<Scope>,
    /// The groups of a person in the account database.
    pub(super) groups: Vec<u32>,
}

/// What the account database says about a user.
#[derive(Debug, Default)]
struct UserRecord {
    name: String,
    groups: Vec<u32>,
}

#[derive(Debug, Default)]
struct CachedAccount {
    account: Rc<LocalAccount>,
    expires_at: Mono,
}

/// The state of a lookup that has not ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lookup {
    Awaited,
    /// It has taken [`NAME_WAIT`], and requests no longer wait for it.
    Late,
}

/// The accounts of users, and the lookups that have not ended.
#[derive(Debug)]
pub(crate) struct LocalUsers {
    node: String,
    names: BTreeMap<u32, CachedAccount>,
    lookups: BTreeMap<u32, Lookup>,
    sender: Sender<(u32, LookupEvent)>,
    events: Receiver<(u32, LookupEvent)>,
    waker: Arc<Waker>,
    find: fn(u32) -> Option<UserRecord>,
}

#[derive(Debug)]
enum LookupEvent {
    Late,
    Ended(Option<UserRecord>),
}

impl LocalAccount {
    /// Only a name that a job can have is shown, so no name can be taken for an address.
    pub(super) fn principal(&self) -> Principal {
        let name = self.own.as_ref().and_then(Scope::user).map(str::to_owned);
        Principal::User { uid: self.uid, name }
    }
}

impl LocalUsers {
    /// The users of the node with the name `node`. Each result of a lookup wakes `waker`.
    pub(crate) fn new(node: &str, waker: &Arc<Waker>) -> Self {
        let names = BTreeMap::new();
        let lookups = BTreeMap::new();
        let (sender, events) = bounded(2 * LOOKUPS_MAX);
        let waker = Arc::clone(waker);
        Self { node: node.to_owned(), names, lookups, sender, events, waker, find: find_user }
    }

    /// The account of `uid`; `None` if it must be waited for: call this again when
    /// [`LocalUsers::poll`] has returned true.
    pub(super) fn account(&mut self, uid: u32, now: Mono) -> Option<Rc<LocalAccount>> {
        if let Some(cached) = self.names.get(&uid)
            && now < cached.expires_at
        {
            return Some(Rc::clone(&cached.account));
        }
        self.start_lookup(uid);
        if self.lookups.get(&uid) == Some(&Lookup::Awaited) {
            return None;
        }
        Some(Rc::new(LocalAccount { uid, ..LocalAccount::default() }))
    }

    pub(super) fn is_looking_up(&self, uid: u32) -> bool {
        self.lookups.contains_key(&uid)
    }

    /// Looks up each account again before it is used.
    pub(super) fn forget(&mut self) {
        self.names.clear();
    }

    /// Takes the events of the lookups, and returns whether there are any.
    pub(super) fn poll(&mut self, now: Mono) -> bool {
        let mut has_events = false;
        while let Ok((uid, event)) = self.events.try_recv() {
            has_events = true;
            match event {
                LookupEvent::Late => {
                    self.lookups.insert(uid, Lookup::Late);
                }
                LookupEvent::Ended(record) => {
                    self.lookups.remove(&uid);
                    self.cache(uid, record, now);
                }
            }
        }
        has_events
    }

    fn cache(&mut self, uid: u32, record: Option<UserRecord>, now: Mono) {
        if self.names.len() >= NAMES_MAX {
            self.names.clear();
        }
        let lifetime = if record.is_some() { LOOKUP_INTERVAL } else { FAILURE_KEPT };
        let UserRecord { name, groups } = record.unwrap_or_default();
        let account = Rc::new(LocalAccount { uid, own: self.own_jobs(uid, &name), groups });
        self.names.insert(uid, CachedAccount { account, expires_at: now + lifetime });
    }

    /// The jobs that run as this user on this node; `None` if no job can have that `name`.
    fn own_jobs(&self, uid: u32, name: &str) -> Option<Scope> {
        let scope = Scope::default().with_user(name).ok()?.with_node(&self.node).ok()?;
        Some(scope.with_uid(Some(uid)))
    }

    /// Starts a lookup, unless one is running for `uid`, or there are too many.
    fn start_lookup(&mut self, uid: u32) {
        if self.lookups.contains_key(&uid) || self.lookups.len() >= LOOKUPS_MAX {
            return;
        }
        let events = self.sender.clone();
        let waker = Arc::clone(&self.waker);
        let find = self.find;
        if spawn(move || watch_lookup(uid, find, &events, &waker)).is_ok() {
            self.lookups.insert(uid, Lookup::Awaited);
        }
    }
}

/// Runs `find` in another thread, and sends its result, and before that whether it is late.
fn watch_lookup(
    uid: u32,
    find: fn(u32) -> Option<UserRecord>,
    events: &Sender<(u32, LookupEvent)>,
    waker: &Waker,
) {
    let notify = |event| {
        // The agent may have stopped.
        let _ = events.send((uid, event));
        let _ = waker.wake();
    };
    let (found, result) = bounded(1);
    // If the thread does not start, the channel is closed.
    let _ = spawn(move || drop(found.send(find(uid))));
    let record = match result.recv_timeout(NAME_WAIT) {
        Ok(record) => record,
        Err(_) => {
            notify(LookupEvent::Late);
            result.recv().unwrap_or_default()
        }
    };
    notify(LookupEvent::Ended(record));
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name("user-name".into()).stack_size(STACK_BYTES).spawn(work).map(drop)
}

/// The account of `uid`, if a job with its name in `run_as_user` would run as `uid`.
fn find_user(uid: u32) -> Option<UserRecord> {
    let Ok(Some(by_uid)) = user::look_up(uid) else { return None };
    let name = CString::new(by_uid.name.as_bytes()).ok()?;
    let Ok(Some(named)) = user::look_up_name(&name) else { return None };
    if named.uid != uid || !is_distinct(uid) {
        return None;
    }
    let mut groups = Vec::new();
    if !user::is_system(uid) {
        groups.extend(&user::groups(&name, named.gid).unwrap_or_default());
    }
    Some(UserRecord { name: name.into_string().unwrap_or_default(), groups })
}

#[cfg(test)]
mod tests {
    use mio::{Events, Poll, Token};

    use bellwether_api::{Caller, SocketRole};
    use bellwether_scheduler::audit::Actor;

    use super::*;

    /// The lookup of this user never ends.
    const HANGS: u32 = 100_000;

    fn find(uid: u32) -> Option<UserRecord> {
        if uid == HANGS {
            let _: Result<(), _> = crossbeam_channel::never().recv();
        }
        let name = *["ann", "a from b"].get(uid as usize)?;
        Some(UserRecord { name: name.to_owned(), groups: Vec::new() })
    }

    fn users() -> (LocalUsers, Poll) {
        let poll = Poll::new().unwrap();
        let waker = Arc::new(Waker::new(poll.registry(), Token(0)).unwrap());
        (LocalUsers { find, ..LocalUsers::new("n1", &waker) }, poll)
    }

    /// The client of a Unix socket that has `own`; `None` if it must wait.
    fn caller_of(users: &mut LocalUsers, uid: u32, now: Mono) -> Option<String> {
        let account = users.account(uid, now)?;
        let who = Actor { principal: account.principal(), ..Actor::anonymous(None) };
        let caller = Caller::at_socket(who, &[SocketRole::Own], account.own.clone());
        Some(match caller.role() {
            Some(role) => format!("{}: {} {}", caller.who, role.name(), caller.scope()),
            None => format!("{}: {:?}", caller.who, caller.origin),
        })
    }

    fn wait((users, poll): &mut (LocalUsers, Poll)) {
        while !users.poll(Mono(0)) {
            poll.poll(&mut Events::with_capacity(1), None).unwrap();
        }
    }

    #[test]
    fn a_caller_waits_for_its_name_for_a_limited_time_and_owns_nothing_without_it() {
        let mut both = users();
        for (uid, wanted) in [
            (HANGS, "uid 100000: Nameless"),
            (0, "uid 0 (ann): write jobs that run as ann on n1"),
            (1, "uid 1: Nameless"),
            (2, "uid 2: Nameless"),
        ] {
            assert_eq!(caller_of(&mut both.0, uid, Mono(0)), None, "{uid}");
            wait(&mut both);
            assert_eq!(caller_of(&mut both.0, uid, Mono(0)).as_deref(), Some(wanted));
        }
        let later = Mono(0) + LOOKUP_INTERVAL;
        assert_eq!(
            caller_of(&mut both.0, 0, later),
            None,
            "the number may be another user's by now"
        );
    }

    #[test]
    fn lookups_and_names_are_limited() {
        let mut both = users();
        both.0.names.extend((1..=NAMES_MAX as u32).map(|uid| (uid, CachedAccount::default())));
        caller_of(&mut both.0, 0, Mono(0));
        wait(&mut both);
        assert_eq!(both.0.names.len(), 1);
        both.0.lookups.extend((1..=LOOKUPS_MAX as u32).map(|uid| (uid, Lookup::Awaited)));
        assert_eq!(caller_of(&mut both.0, 99, Mono(0)).as_deref(), Some("uid 99: Nameless"));
    }
}
