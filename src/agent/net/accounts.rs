//! Looks up the users and groups of `socket-role`, again and again.
//!
//! A name service may hang, so each name has a thread of its own. An account has its role only if
//! its last lookup has succeeded.

use std::ffi::CString;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use mio::Waker;

use bellwether_api::SocketRole;
use bellwether_sys::user::{self, LOOKUP_INTERVAL};

use super::access::SocketUser;
use super::dns::STACK_BYTES;

/// How long the start of an agent waits for the first results.
const START_TIMEOUT: Duration = Duration::from_secs(1);

/// A user or a group of this host, by name or number.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Account {
    /// The user.
    User(String),
    /// The group.
    Group(String),
}

/// A function like [`Account::look_up`].
type FindAccount = fn(&Account) -> io::Result<Option<u32>>;

impl Account {
    /// The ID of the account with this name; `None` if there is none. This may wait for a name
    /// service.
    ///
    /// # Errors
    /// Those of getpwnam_r(3) and getgrnam_r(3).
    pub fn look_up(&self) -> io::Result<Option<u32>> {
        let name = CString::new(self.name())?;
        match self {
            Self::User(_) => Ok(user::look_up_name(&name)?.map(|user| user.uid)),
            Self::Group(_) => user::look_up_group(&name),
        }
    }

    /// The account by its ID. A name that is a number is the ID.
    ///
    /// # Errors
    /// A message, if `find` does not return the account.
    pub fn resolve(&self, find: FindAccount) -> Result<SocketUser, String> {
        let number = self.name().parse().ok();
        match (number.map_or_else(|| find(self), |number| Ok(Some(number))), self) {
            (Ok(Some(uid)), Self::User(_)) => Ok(SocketUser::User(uid)),
            (Ok(Some(gid)), Self::Group(_)) if number.is_some() => Ok(SocketUser::Group(gid)),
            (Ok(Some(gid)), Self::Group(_)) => Ok(SocketUser::Members(gid)),
            (Ok(None), _) => Err(format!("socket-role: there is no {self} on this host")),
            (Err(error), _) => Err(format!("socket-role: cannot look up the {self}: {error}")),
        }
    }

    fn name(&self) -> &str {
        let (Self::User(name) | Self::Group(name)) = self;
        name
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(f, "user {name:?}"),
            Self::Group(name) => write!(f, "group {name:?}"),
        }
    }
}

/// The accounts that have a role at the Unix sockets. Their threads end when this is dropped.
#[derive(Debug)]
pub(crate) struct SocketAccounts(Vec<WatchedAccount>);

#[derive(Debug)]
struct WatchedAccount {
    role: SocketRole,
    latest: Result<SocketUser, String>,
    results: Receiver<Result<SocketUser, String>>,
    again: Sender<()>,
}

impl SocketAccounts {
    /// Starts the lookups, and waits for them for at most [`START_TIMEOUT`]. Each later result
    /// wakes `waker`.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub(crate) fn start(roles: &[(Account, SocketRole)], waker: &Arc<Waker>) -> io::Result<Self> {
        let mut accounts = Vec::new();
        for (account, role) in roles.iter().cloned() {
            let (found, results) = bounded(1);
            let (again, requests) = bounded(1);
            let latest = Err(format!("socket-role: the lookup of the {account} has not ended"));
            let waker = Arc::clone(waker);
            thread::Builder::new().name("account".into()).stack_size(STACK_BYTES).spawn(
                move || {
                    let mut last = None;
                    loop {
                        let result = account.resolve(Account::look_up);
                        if last.as_ref() != Some(&result) {
                            last = Some(result.clone());
                            let _ = found.send(result);
                            let _ = waker.wake();
                        }
                        if requests.recv_timeout(LOOKUP_INTERVAL)
                            == Err(RecvTimeoutError::Disconnected)
                        {
                            return;
                        }
                    }
                },
            )?;
            accounts.push(WatchedAccount { role, latest, results, again });
        }
        let deadline = Instant::now() + START_TIMEOUT;
        for account in &mut accounts {
            if let Ok(result) = account.results.recv_deadline(deadline) {
                account.latest = result;
            }
        }
        Ok(Self(accounts))
    }

    /// Begins the next lookups at once.
    pub(crate) fn look_up_again(&self) {
        for account in &self.0 {
            // A full channel has such a request already.
            let _ = account.again.try_send(());
        }
    }

    /// Takes the new results, and returns whether anything has changed.
    pub(crate) fn poll(&mut self) -> bool {
        let mut has_changed = false;
        for account in &mut self.0 {
            if let Ok(result) = account.results.try_recv() {
                has_changed |= account.latest != result;
                account.latest = result;
            }
        }
        has_changed
    }

    /// The accounts that were found, with their roles.
    pub(crate) fn roles(&self) -> Vec<(SocketUser, SocketRole)> {
        self.0.iter().filter_map(|it| Some((*it.latest.as_ref().ok()?, it.role))).collect()
    }

    /// A message for each other account.
    pub(crate) fn errors(&self) -> Vec<String> {
        self.0.iter().filter_map(|account| account.latest.clone().err()).collect()
    }
}
