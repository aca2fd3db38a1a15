//! Compares the jobs of a crontab with the accounts and files of this host.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::path::Path;

use bellwether_base::exec::NO_HOME;
use bellwether_base::sort::StableSort;
use bellwether_base::text::{abridged, quoted};
use bellwether_sys::clock;
use bellwether_sys::user::{self, User};

use bellwether_config::World;
use bellwether_crontab::files::account;
use bellwether_crontab::session::Session;
use bellwether_crontab::{Crontab, Dialect, ImportRules, ImportedJob, has_session};

/// Users of system crontabs that the importing host may lack.
const USUAL_USERS: [&str; 5] = ["root", "www-data", "apache", "nginx", "postgres"];
/// Most limits or variables that a remark names.
const NAMED_MAX: usize = 8;

/// Leaves out the jobs that cannot have run on the system below `root`, and remarks on what they
/// got from it and jobs do not. `is_installed` says that the crontab is not from another host.
pub(super) fn check_on_host(
    crontab: &mut Crontab,
    root: &Path,
    rules: &ImportRules,
    is_installed: bool,
) {
    let mut host = ImportHost::new(root, rules, is_installed);
    let mut users = BTreeSet::new();
    let mut zones = BTreeMap::new();
    let knows_zone = World::real().knows_zone;
    for mut job in std::mem::take(&mut crontab.jobs) {
        let unknown_zone = job
            .get("timezone")
            .filter(|zone| !*zones.entry((*zone).to_owned()).or_insert_with(|| knows_zone(zone)));
        let why_not = match unknown_zone {
            Some(zone) => Some(format!("this host has no time zone {}", quoted(zone))),
            None if job.is_disabled => None,
            None => host.why_not_run(&job.user),
        };
        if let Some(why) = why_not {
            crontab.leave_out(job.line, &why);
            continue;
        }
        job.umask = host.umask_of(&job);
        let mut remarks = host.about_job(&job);
        if !job.user.is_empty() && users.insert(job.user.clone()) {
            remarks.extend(host.about_user(&job.user));
        }
        for remark in &remarks {
            crontab.remark(job.line, remark);
        }
        crontab.jobs.push(job);
    }
    crontab.remarks.stable_sort_by_key(|remark| remark.line);
}

/// What cron on this host gives the lines of `user` through PAM, and their jobs lack.
pub(crate) fn session_remarks(rules: &ImportRules, user: &str) -> Vec<String> {
    let mut host = ImportHost::new(Path::new("/"), rules, true);
    if host.account(user).is_some() { host.about_user(user) } else { Vec::new() }
}

struct ImportHost<'a> {
    root: &'a Path,
    rules: &'a ImportRules,
    session: Session,
    /// Whether the place of the crontab says how it is read, and no option does.
    is_installed: bool,
    today: i64,
    accounts: BTreeMap<String, Option<User>>,
}

impl<'a> ImportHost<'a> {
    fn new(root: &'a Path, rules: &'a ImportRules, is_installed: bool) -> Self {
        let session = Session::read(root, rules.dialect);
        let today = clock::now().wall.second().0 / 86_400;
        Self { root, rules, session, is_installed, today, accounts: BTreeMap::new() }
    }

    fn account(&mut self, name: &str) -> Option<User> {
        let known = self.accounts.entry(name.to_owned());
        known.or_insert_with(|| account(name).ok().flatten()).clone()
    }

    fn has(&self, path: &str) -> bool {
        self.root.join(path.trim_start_matches('/')).exists()
    }

    fn why_not_run(&mut self, user: &str) -> Option<String> {
        let name = quoted(user);
        if self.is_installed && !user.is_empty() && self.account(user).is_none() {
            return Some(format!("cron never ran it: there is no user {name}"));
        }
        if !has_session(self.rules, user) {
            return None;
        }
        let what = self.session.refusal(user, self.today)?;
        Some(format!("cron does not run it: the {what} of {name} has expired"))
    }

    fn umask_of(&mut self, job: &ImportedJob) -> Option<u32> {
        if !job.takes_umask(self.rules) {
            return None;
        }
        let account = self.account(&job.user)?;
        let group = user::look_up_group(&CString::new(&*job.user).ok()?).ok().flatten();
        self.session.other_umask(account.uid != 0 && group == Some(account.gid))
    }

    fn about_job(&mut self, job: &ImportedJob) -> Vec<String> {
        let mut remarks = Vec::new();
        if let Some(dir) = job.get("cwd").filter(|dir| !self.has(dir)) {
            remarks
                .push(format!("HOME is {}, which this host lacks; the job needs it", quoted(dir)));
        }
        if job.get("cwd").is_none()
            && let Some(user) = self.account(&job.user)
            && let home = user.home.to_string_lossy()
            && !self.has(&home)
        {
            let mut effects = Vec::new();
            if self.rules.dialect == Dialect::Cronie {
                effects.push("cronie does not run this line");
            }
            if !NO_HOME.contains(&&*home) {
                effects.push("the job fails; create it, or write HOME=/ above the line");
            }
            if !effects.is_empty() {
                let effects = effects.join(", and ");
                remarks
                    .push(format!("the home directory {} is missing, so {effects}", quoted(&home)));
            }
        }
        let words = job.get("command").and_then(|command| command.split_once([' ', '\t']));
        if let Some((first, _)) = words.filter(|it| !self.rules.is_system && !it.0.contains('/')) {
            let is_user = USUAL_USERS.contains(&first) || self.account(first).is_some();
            let mut path = job.get("env.PATH").unwrap_or_default().split(':');
            if is_user && !path.any(|dir| self.has(&format!("{dir}/{first}"))) {
                let first = quoted(first);
                let hint = if self.is_installed {
                    "only lines in /etc/crontab and /etc/cron.d name a user"
                } else {
                    "if the lines name a user, give --system"
                };
                remarks.push(format!(
                    "the command begins with {first}, which is a user and not a program; {hint}"
                ));
            }
        }
        remarks
    }

    fn about_user(&mut self, name: &str) -> Vec<String> {
        let shown = quoted(name);
        let Some(user) = self.account(name) else {
            let hint = "; if the lines name no user, do not give --system";
            let hint = if self.rules.is_system && !self.is_installed { hint } else { "" };
            let is_strict = self.rules.is_system && self.rules.dialect == Dialect::Debian;
            let what = if is_strict { "ignore the whole file" } else { "not run the line" };
            return vec![format!("this host has no user {shown}, so its cron would {what}{hint}")];
        };
        let mut remarks = Vec::new();
        if !has_session(self.rules, name) {
            return remarks;
        }
        let own = self.session.limits.iter().filter(|limit| self.is_in(name, &user, &limit.domain));
        let limits: BTreeSet<&str> = own.map(|limit| limit.item.as_str()).collect();
        if !limits.is_empty() {
            let limits = abridged(&Vec::from_iter(limits), NAMED_MAX);
            remarks.push(format!(
                "limits.conf sets {limits} for {shown} under cron, but not for jobs; see the key \
                 limits in bellwether-job(5)"
            ));
        }
        if let Some(file) = &self.session.access_file {
            remarks.push(format!(
                "cron asks pam_access, but jobs do not; check that {} does not bar {shown}, or a \
                 blocked line starts to run",
                quoted(file)
            ));
        }
        if !self.session.personal.is_empty() {
            let names = Vec::from_iter(self.session.personal.iter().map(String::as_str));
            let names = abridged(&names, NAMED_MAX);
            remarks.push(format!("pam_env.conf sets {names} for {shown} under cron, not for jobs"));
        }
        remarks
    }

    /// Whether the first field of a line in limits.conf stands for this user.
    fn is_in(&self, name: &str, user: &User, domain: &str) -> bool {
        let is_in_range = |range: &str, id: u32| {
            let (first, last) = range.split_once(':')?;
            let first = if first.is_empty() { last } else { first };
            let first: u32 = first.parse().ok()?;
            Some((first..=last.parse().unwrap_or(u32::MAX)).contains(&id))
        };
        let is_member = |group: &str| {
            let gid = user::look_up_group(&CString::new(group).ok()?).ok()??;
            Some(user::groups(&CString::new(name).ok()?, user.gid).ok()?.contains(&gid))
        };
        match domain.strip_prefix('@') {
            _ if domain == name => true,
            // Debian applies neither the wildcard nor groups to root.
            _ if user.uid == 0 && self.rules.dialect == Dialect::Debian => false,
            Some(group) => is_in_range(group, user.gid).or_else(|| is_member(group)) == Some(true),
            None => domain == "*" || is_in_range(domain, user.uid) == Some(true),
        }
    }
}
