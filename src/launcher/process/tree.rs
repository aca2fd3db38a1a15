//! Decides which processes belong to a run, given a list of all processes.
//!
//! A process leaves its group with setpgid(2), its session with setsid(2), its parent with a double
//! fork, and its cgroup through `pam_systemd`. So no single [`ProcessKey`] finds them all. The
//! *members* of a run are the processes with one of its keys and, repeatedly, the *relatives* of
//! each member: its children, and the processes in its session and in its login session, if it is
//! certain that a process of a run has opened these.
//!
//! A process can change its own mark, output and environment. `tracker::list_processes` therefore
//! reads those only from the launcher's children, and marks also from job users after a crash.

use std::collections::{HashMap, HashSet};

use bellwether_base::codec::{fields, variants};
use bellwether_sys::process::{Pid, Stat};
use bellwether_sys::procfs::ProcessMark;

/// A property by which processes are looked up, and which may show to which run they belong.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum ProcessKey {
    /// Its id and its start time, which no other process has.
    Process(u32, u64),
    /// Its parent.
    Parent(u32),
    /// Its session.
    Session(u32),
    /// The [`ProcessMark`] that it has inherited from the first process of a run.
    Mark(ProcessMark),
    /// The name of the cgroup of a run in which it is.
    Cgroup(String),
    /// The path of its login session, such as one that `su -` opens, unless the launcher is in it.
    Login(String),
    /// The inode of the pipe to which it writes.
    Output(u64),
    /// The `BELLWETHER_EXECUTION_ID` in its environment, which names a run.
    Execution(String),
}

/// A process in a [`ProcessList`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ListedProcess {
    pub(crate) pid: Pid,
    pub(crate) stat: Stat,
    /// The keys that `stat` does not show.
    pub(crate) keys: Vec<ProcessKey>,
}

/// All processes but the launcher.
#[derive(Debug)]
pub(crate) struct ProcessList {
    /// The session of the launcher. A new child is in it for a moment.
    own_session: u32,
    by_pid: HashMap<u32, ListedProcess>,
    by_key: HashMap<ProcessKey, Vec<u32>>,
    /// The processes that descend from the launcher.
    descendants: HashSet<u32>,
}

impl ProcessList {
    /// A list of `processes`, as the launcher `own_pid` in `own_session` sees them.
    pub(crate) fn new(own_pid: u32, own_session: u32, processes: Vec<ListedProcess>) -> Self {
        let mut by_key: HashMap<ProcessKey, Vec<u32>> = HashMap::new();
        for process in &processes {
            let stat_keys = [
                process.identity(),
                ProcessKey::Parent(process.stat.parent),
                ProcessKey::Session(process.stat.session),
            ];
            for key in stat_keys.into_iter().chain(process.keys.iter().cloned()) {
                by_key.entry(key).or_default().push(process.pid.get());
            }
        }
        let by_pid = processes.into_iter().map(|process| (process.pid.get(), process)).collect();
        let mut descendants = HashSet::new();
        let mut parents = vec![own_pid];
        while let Some(parent) = parents.pop() {
            let Some(children) = by_key.get(&ProcessKey::Parent(parent)) else { continue };
            for &child in children {
                if descendants.insert(child) {
                    parents.push(child);
                }
            }
        }
        Self { own_session, by_pid, by_key, descendants }
    }

    /// The process with this id.
    pub(crate) fn get(&self, pid: u32) -> Option<&ListedProcess> {
        self.by_pid.get(&pid)
    }

    /// The keys of the relatives of `member`.
    fn relatives_of(&self, member: &ListedProcess) -> Vec<ProcessKey> {
        let pid = member.pid.get();
        let mut keys = vec![ProcessKey::Parent(pid)];
        // A descendant is in the session and the login session of the launcher, which never count,
        // or in ones that a run has opened. Any other process may be in those of strangers: it
        // may have set its own mark, and an earlier launcher may have been started in a login.
        let is_descendant = self.descendants.contains(&pid);
        if is_descendant || member.stat.session == pid {
            keys.push(ProcessKey::Session(member.stat.session));
        }
        if is_descendant {
            let logins = member.keys.iter().filter(|key| matches!(key, ProcessKey::Login(_)));
            keys.extend(logins.cloned());
        }
        keys
    }

    /// Whether the session `id` is that of the launcher, or its leader is alive and not one of
    /// `members`.
    fn is_foreign_session(&self, id: u32, members: &HashSet<u32>) -> bool {
        id == self.own_session || (self.get(id).is_some() && !members.contains(&id))
    }
}

impl ListedProcess {
    /// The key that only this process has.
    pub(crate) fn identity(&self) -> ProcessKey {
        ProcessKey::Process(self.pid.get(), self.stat.start_ticks)
    }
}

/// What is known about the processes of one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ProcessTree {
    /// The keys that identify members for as long as the run is tracked.
    roots: Vec<ProcessKey>,
    /// The identities, sessions and login sessions of the members in the last list. A session that
    /// was empty there is forgotten, because the kernel may reuse its number.
    found: Vec<ProcessKey>,
}

impl ProcessTree {
    /// The processes that have one of `roots`, and their relatives.
    pub(crate) fn new(roots: Vec<ProcessKey>) -> Self {
        Self { roots, found: Vec::new() }
    }

    /// Adds a key that identifies members for as long as the run is tracked.
    pub(crate) fn add_root(&mut self, key: ProcessKey) {
        self.roots.push(key);
    }

    /// Adds a key that identifies members in the next list.
    pub(crate) fn add(&mut self, key: ProcessKey) {
        self.found.push(key);
    }

    /// Forgets the sessions and login sessions. Call this before a pause between lists, in which
    /// one of them could end and its number be reused unnoticed.
    pub(crate) fn forget_reusable_keys(&mut self) {
        self.found.retain(|key| matches!(key, ProcessKey::Process(..)));
    }

    /// Returns the processes of the run in `list`, and remembers them for the next list.
    pub(crate) fn find<'l>(&mut self, list: &'l ProcessList) -> Vec<&'l ListedProcess> {
        let mut pending = std::mem::take(&mut self.found);
        pending.extend_from_slice(&self.roots);
        let mut visited = HashSet::new();
        let mut member_pids = HashSet::new();
        let mut members = Vec::new();
        while let Some(key) = pending.pop() {
            // A foreign session is skipped. If its leader turns out to be a member later, that
            // brings this key again.
            if let ProcessKey::Session(id) = key
                && list.is_foreign_session(id, &member_pids)
            {
                continue;
            }
            let Some(pids) = list.by_key.get(&key) else { continue };
            if !visited.insert(key.clone()) {
                continue;
            }
            for &pid in pids {
                if !member_pids.insert(pid) {
                    continue;
                }
                let Some(member) = list.get(pid) else { continue };
                pending.extend(list.relatives_of(member));
                self.found.push(member.identity());
                members.push(member);
            }
            if matches!(key, ProcessKey::Session(_) | ProcessKey::Login(_)) {
                self.found.push(key);
            }
        }
        members
    }
}

// The next program after an upgrade reads these. "tie" names a key in errors of the decoder.
fields!(ProcessTree { roots, found });
variants!(ProcessKey "tie" {
    Process = 0 (pid, start_ticks),
    Parent = 1 (pid),
    Session = 2 (id),
    Mark = 3 (mark),
    Cgroup = 4 (name),
    Login = 5 (path),
    Output = 6 (inode),
    Execution = 7 (id),
});

#[cfg(test)]
mod tests {
    use super::*;

    /// The launcher is process 5 in session 4.
    fn list(rows: &str) -> ProcessList {
        let process = |row: &str| {
            let words: Vec<&str> = row.split_whitespace().collect();
            let number = |at: usize| words[at].parse::<u32>().unwrap();
            let has = |word| words.contains(&word);
            let keys = [
                has("mark").then_some(ProcessKey::Mark(ProcessMark(1))),
                has("other-mark").then_some(ProcessKey::Mark(ProcessMark(2))),
                has("cgroup").then(|| ProcessKey::Cgroup("run".into())),
                has("login").then(|| ProcessKey::Login("/session-1.scope".into())),
            ];
            let stat = Stat {
                is_zombie: false,
                parent: number(1),
                group: number(2),
                session: number(2),
                start_ticks: if has("later") { 2 } else { 1 },
                resident_bytes: 0,
            };
            let keys = keys.into_iter().flatten().collect();
            ListedProcess { pid: Pid::new(number(0)).unwrap(), stat, keys }
        };
        ProcessList::new(5, 4, rows.split_terminator(',').map(process).collect())
    }

    /// A process is "pid parent session keys". The leader of the run is process 10.
    #[test]
    fn a_run_has_all_processes_that_a_key_leads_to_and_no_other() {
        type Sweep = (&'static str, &'static [u32]);
        let rows: &[(&str, &[Sweep])] = &[
            ("its session", &[("10 5 10, 11 5 10, 20 5 20, 21 20 20", &[10, 11])]),
            ("a child in a new session", &[("10 5 10, 11 10 11, 12 5 11", &[10, 11, 12])]),
            ("a daemon", &[("10 5 10, 12 5 11 mark, 13 5 11, 20 5 20 other-mark", &[10, 12, 13])]),
            ("a daemon in its cgroup", &[("12 5 12 cgroup, 13 12 13", &[12, 13])]),
            ("a daemon of su -", &[("10 5 10, 11 10 10 login, 13 5 13 login", &[10, 11, 13])]),
            ("another login", &[("10 5 10, 13 1 13 login", &[10])]),
            ("a leader before its setsid", &[("10 5 4, 20 5 4, 3 1 4", &[10])]),
            ("a guest in its cgroup", &[("30 1 30, 31 30 30 cgroup", &[31])]),
            ("a session whose leader was reaped", &[("11 5 10", &[11])]),
            ("the number of the leader is reused", &[("10 1 10 later, 11 10 10 later", &[])]),
            (
                "the parent of a process has ended",
                &[("10 5 10, 11 10 11", &[10, 11]), ("11 5 11", &[11]), ("12 5 11", &[12])],
            ),
            (
                "the number of a member is reused",
                &[("10 5 10, 11 10 11", &[10, 11]), ("11 1 11 later, 12 11 11", &[])],
            ),
            (
                "the number of an empty session is reused",
                &[("10 5 10, 11 10 11", &[10, 11]), ("10 5 10", &[10]), ("12 1 11", &[])],
            ),
            ("su has ended", &[("10 5 10 login", &[10]), ("13 5 13 login", &[13])]),
            (
                "a daemon of su - in a script",
                &[("10 5 10, 11 10 11, 12 11 11 login, 13 5 13 login", &[10, 11, 12, 13])],
            ),
            // In the following rows, another launcher has started the run.
            ("an orphan", &[("10 1 10, 11 1 10, 12 1 12 mark, 13 1 12", &[10, 11, 12, 13])]),
            ("the daemon of an orphan", &[("12 1 11 mark, 13 12 11", &[12, 13])]),
            (
                "the login in which that launcher was started",
                &[("30 1 30 login, 10 1 10 mark login, 20 1 20 other-mark login", &[10])],
            ),
            (
                "that login has only runs left",
                &[("10 1 10 mark login, 20 1 20 other-mark login later", &[10])],
            ),
            ("a mark in another login", &[("30 1 30 login, 31 30 30 mark login", &[31])]),
            ("a mark in another session without a leader", &[("31 1 30, 32 31 30 mark", &[32])]),
        ];
        let mut wrong = Vec::new();
        for (case, lists) in rows {
            let mut tree = ProcessTree::new(vec![
                ProcessKey::Mark(ProcessMark(1)),
                ProcessKey::Cgroup("run".into()),
            ]);
            tree.add(ProcessKey::Process(10, 1));
            tree.add(ProcessKey::Session(10));
            for (processes, wanted) in *lists {
                let list = list(processes);
                let mut found: Vec<u32> = tree.find(&list).iter().map(|it| it.pid.get()).collect();
                found.sort_unstable();
                if found != *wanted {
                    wrong.push(format!("{case}: {processes}: {found:?}"));
                }
            }
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
    }

    #[test]
    fn a_number_that_is_reused_between_two_lists_does_not_lead_to_the_run() {
        let mut tree = ProcessTree::new(vec![ProcessKey::Mark(ProcessMark(1))]);
        assert_eq!(tree.find(&list("11 5 10 mark login, 12 11 12, 13 11 13")).len(), 3);
        tree.forget_reusable_keys();
        let later = list("12 5 12, 13 1 13 later, 20 1 10, 21 1 21 login");
        assert_eq!(tree.find(&later).iter().map(|it| it.pid.get()).collect::<Vec<_>>(), [12]);
    }
}
