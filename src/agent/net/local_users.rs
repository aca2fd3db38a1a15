//! Finds the names of the users of this host who call the API.
//!
//! A name service may hang, so each lookup has a thread of its own. Requests wait for it, but at
//! most [`NAME_WAIT`]. A caller without a name is known by its number, and has no jobs of its own.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use crossbeam_channel::{Receiver, Sender, bounded};
use mio::Waker;

use bellwether_api::{Caller, CallerName, Principal, Scope, SocketRole};
use bellwether_base::time::Mono;
use bellwether_sys::user::{self, LOOKUP_INTERVAL};

use super::dns::STACK_BYTES;

/// How long requests wait for one lookup.
const NAME_WAIT: Duration = Duration::from_secs(1);
/// Most lookups at once. Further users have no name for the moment.
const LOOKUPS_MAX: usize = 64;
/// Most results that are kept. Beyond this, all are forgotten.
const NAMES_MAX: usize = 4_096;
/// How long it is remembered that no name was found.
const FAILURE_KEPT: Duration = Duration::from_secs(1);

/// A client whose user the kernel has named by number.
#[derive(Debug)]
pub(super) enum LocalUser {
    /// At a Unix socket, with what the settings give to it.
    Unix(u32, Vec<SocketRole>),
    /// At a TCP socket, from this address.
    Tcp(u32, IpAddr),
}

/// The names of users, and the lookups that have not ended.
#[derive(Debug)]
pub(in crate::agent) struct LocalUsers {
    node: String,
    /// Each result with the time until which it is used.
    names: BTreeMap<u32, (Option<String>, Mono)>,
    /// Whether requests still wait for each lookup.
    lookups: BTreeMap<u32, bool>,
    sender: Sender<(u32, LookupEvent)>,
    events: Receiver<(u32, LookupEvent)>,
    waker: Arc<Waker>,
    find: fn(u32) -> Option<String>,
}

#[derive(Debug)]
enum LookupEvent {
    Late,
    Ended(Option<String>),
}

impl LocalUsers {
    /// The users of the node with the name `node`. Each result of a lookup wakes `waker`.
    pub(in crate::agent) fn new(node: &str, waker: &Arc<Waker>) -> Self {
        let names = BTreeMap::new();
        let lookups = BTreeMap::new();
        let (sender, events) = bounded(2 * LOOKUPS_MAX);
        let waker = Arc::clone(waker);
        Self { node: node.to_owned(), names, lookups, sender, events, waker, find: name_of }
    }

    /// Moves what is known of `local` into `caller`. Returns false if its name must be waited for:
    /// call this again when [`LocalUsers::poll`] has returned true.
    pub(super) fn identify(
        &mut self,
        local: &mut Option<LocalUser>,
        caller: &mut Caller,
        now: Mono,
    ) -> bool {
        let Some(LocalUser::Unix(uid, _) | LocalUser::Tcp(uid, _)) = *local else { return true };
        let name = match self.names.get(&uid).filter(|(_, until)| now < *until).cloned() {
            Some((name, _)) => name,
            None if self.look_up(uid) => return false,
            None => None,
        };
        // Only a name that a job can have is shown, so no name can be taken for an address.
        let own = name.and_then(|name| Scope::default().with_user(&name).ok());
        let name = own.as_ref().and_then(Scope::user).map(str::to_owned);
        let principal = Principal::User { uid, name };
        match local.take() {
            Some(LocalUser::Unix(_, roles)) => {
                let own = own.and_then(|own| own.with_node(&self.node).ok());
                *caller = Caller::at_socket(CallerName { principal, address: None }, &roles, own);
            }
            Some(LocalUser::Tcp(_, address)) => {
                caller.who = CallerName { principal, address: Some(address) };
            }
            None => {}
        }
        true
    }

    /// Takes the events of the lookups, and returns whether there are any.
    pub(super) fn poll(&mut self, now: Mono) -> bool {
        let mut has_events = false;
        for (uid, event) in self.events.try_iter() {
            has_events = true;
            let LookupEvent::Ended(name) = event else {
                self.lookups.insert(uid, false);
                continue;
            };
            self.lookups.remove(&uid);
            if self.names.len() >= NAMES_MAX {
                self.names.clear();
            }
            let until = now + if name.is_some() { LOOKUP_INTERVAL } else { FAILURE_KEPT };
            self.names.insert(uid, (name, until));
        }
        has_events
    }

    /// Starts a lookup unless one is running. Returns whether to wait for it.
    fn look_up(&mut self, uid: u32) -> bool {
        if let Some(&is_awaited) = self.lookups.get(&uid) {
            return is_awaited;
        }
        let events = self.sender.clone();
        let waker = Arc::clone(&self.waker);
        let find = self.find;
        let watch = move || watch_lookup(uid, find, &events, &waker);
        let is_started = self.lookups.len() < LOOKUPS_MAX && spawn(watch).is_ok();
        if is_started {
            self.lookups.insert(uid, true);
        }
        is_started
    }
}

/// Runs `find` in another thread, and sends its result, and before that whether it is late.
fn watch_lookup(
    uid: u32,
    find: fn(u32) -> Option<String>,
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
    let name = result.recv_timeout(NAME_WAIT).or_else(|_| {
        notify(LookupEvent::Late);
        result.recv()
    });
    notify(LookupEvent::Ended(name.ok().flatten()));
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name("user-name".into()).stack_size(STACK_BYTES).spawn(work).map(drop)
}

/// The name of `uid`, if a job with this name in `run_as_user` would run as `uid`.
fn name_of(uid: u32) -> Option<String> {
    let name = user::look_up(uid).ok()??.name;
    let named = user::look_up_name(&CString::new(name.as_bytes()).ok()?).ok()??;
    if named.uid != uid || !user::is_distinct(uid) {
        return None;
    }
    name.into_string().ok()
}

#[cfg(test)]
mod tests {
    use mio::{Events, Poll, Token};

    use bellwether_api::CallerOrigin;

    use super::*;

    /// The lookup of this user never ends.
    const HANGS: u32 = 100_000;

    fn find(uid: u32) -> Option<String> {
        if uid == HANGS {
            let _: Result<(), _> = crossbeam_channel::never().recv();
        }
        ["ann", "a from b"].get(uid as usize).map(|name| (*name).to_owned())
    }

    fn users() -> (LocalUsers, Poll) {
        let poll = Poll::new().unwrap();
        let waker = Arc::new(Waker::new(poll.registry(), Token(0)).unwrap());
        (LocalUsers { find, ..LocalUsers::new("n1", &waker) }, poll)
    }

    /// The client of a Unix socket that has `own`; `None` if it must wait.
    fn caller_of(users: &mut LocalUsers, uid: u32, now: Mono) -> Option<String> {
        let mut local = Some(LocalUser::Unix(uid, vec![SocketRole::Own]));
        let mut caller = Caller::new(None, "", CallerOrigin::UnixSocket);
        users.identify(&mut local, &mut caller, now).then(|| match caller.role {
            Some(role) => format!("{}: {} {}", caller.who, role.name(), caller.scope),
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
        both.0.names.extend((1..=NAMES_MAX as u32).map(|uid| (uid, (None, Mono(0)))));
        caller_of(&mut both.0, 0, Mono(0));
        wait(&mut both);
        assert_eq!(both.0.names.len(), 1);
        both.0.lookups.extend((1..=LOOKUPS_MAX as u32).map(|uid| (uid, true)));
        assert_eq!(caller_of(&mut both.0, 99, Mono(0)).as_deref(), Some("uid 99: Nameless"));
    }
}
