//! Looks at what the host has beside the jobs, and gives the node the problems that it finds.
//!
//! That happens once a minute, at each reload, and when the policy, a unit or a file of cron
//! changes.

use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use mio::Interest;
use mio::unix::SourceFd;

use bellwether_api::SocketRole;
use bellwether_api::host::ProblemKind;
use bellwether_base::codec::Codec;
use bellwether_base::ident::ClusterId;
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Mono;
use bellwether_job::fields::process::BASH;
use bellwether_node::Input;
use bellwether_scheduler::problems::{HostFacts, HostReport, warning};
use bellwether_scheduler::store::{Finding, ProblemCause, ProblemSubject};
use bellwether_sys::watch::DirWatch;

use super::{Agent, HOST};
use crate::backups::Backups;
use crate::{Account, AgentSettings, programs};
use bellwether_crontab::running::{is_gone, is_running, running_lines, system_lines};
use bellwether_timers::lookup::UnitPath;

/// It exists if systemd has started the system: sd_booted(3).
const SYSTEMD_DIR: &str = "/run/systemd/system";
/// Where people and packages put units and lines of cron.
const WATCHED_DIRS: [&str; 6] = [
    "/etc",
    "/etc/cron.d",
    "/etc/systemd/system",
    "/lib/systemd/system",
    "/usr/lib/systemd/system",
    SYSTEMD_DIR,
];

/// Cron may be away at one check, for a restart or early in a boot, but not at two.
const CRON_GONE_AFTER: Duration = Duration::from_secs(90);

/// A running agent keeps its former values after these, but a new one has none.
const FATAL_AT_START: [ProblemKind; 4] = [
    ProblemKind::ConfigInvalid,
    ProblemKind::KeyFileInvalid,
    ProblemKind::MailPasswordInvalid,
    ProblemKind::TlsFileInvalid,
];

/// What the agent needs to find the problems of its host.
pub(super) struct HostWatch {
    /// Tells of changes at once, so that no warning is about a unit or a line as it was before.
    watch: Option<DirWatch>,
    /// The user with the role `proxy`, as the settings name it.
    pub(super) proxy_user: Option<String>,
    /// When cron was last seen. At first that is the boot, so that a restart ends no problem.
    cron_seen: Mono,
    backups: Option<Backups>,
}

impl HostWatch {
    pub(super) fn new(settings: &AgentSettings, cluster: ClusterId) -> Self {
        let mut proxy_user = None;
        for (account, role) in &settings.guests.of_socket {
            if let (Account::User(name), SocketRole::Proxy) = (account, role) {
                proxy_user = Some(name.clone());
            }
        }
        Self {
            watch: None,
            proxy_user,
            cron_seen: Mono(0),
            backups: Backups::of(settings, cluster),
        }
    }
}

impl Agent<'_> {
    /// Handles a change in a watched directory.
    pub(super) fn host_changed(&mut self) {
        if let Some(watch) = &self.host.watch {
            watch.take_events();
        }
        self.look_at_host();
    }

    /// Finds the problems of this node again.
    pub(super) fn look_at_host(&mut self) {
        // A mail server may have been installed or removed.
        self.apply_recipients();
        let mut facts = self.read_facts();
        if self.host.watch.is_none() && (facts.units.is_some() || !facts.cron_lines.is_empty()) {
            self.host.watch = self.watch_host();
        }
        let mut findings = self.files.findings();
        findings.extend(self.check_settings());
        if let Some(backups) = &mut self.host.backups {
            let units = Path::new(SYSTEMD_DIR).is_dir().then(|| UnitPath::system(None));
            findings.extend(backups.findings(units.as_ref(), self.now));
        }
        findings.extend(facts.check_default_user());
        if let Some(proxy) = &self.host.proxy_user {
            findings.extend(facts.check_proxy_user(proxy, &self.node.host().any_writer));
        }
        let mut timers = Vec::new();
        for (place, finding) in self.files.check_jobs(&mut facts) {
            if finding.cause == ProblemCause::TimerActive {
                timers.push(format!("{place}: {}", finding.message));
            }
            findings.push(finding.clone());
        }
        self.find_line_without_cron(&mut facts);
        if self.expects_cron() {
            findings.extend(facts.check_cron());
        }
        let tokens = self.token_file.is_some().then(|| self.hash_of_tokens());
        let report = HostReport { findings, tokens, facts, ..HostReport::default() }.limited();
        // The other causes have codes of their own.
        let mut others = Vec::new();
        for finding in &report.findings {
            let has_code = finding.cause == ProblemCause::TimerActive
                || finding.cause == ProblemCause::SettingsInvalid
                || finding.cause == ProblemCause::UserRefused && finding.job.is_empty()
                || self.files.is_error(finding);
            // Only the leader knows whether a backup was restored.
            if !has_code && finding.cause != ProblemCause::BackupUnrestored {
                others.push(warning(finding, &finding.job, ""));
            }
        }
        timers.truncate(super::files::SHOWN_MAX);
        self.report(ProblemKind::TimerActive, timers);
        self.report(ProblemKind::Standing, others);
        self.input(Input::Host(Box::new(report)));
    }

    /// Adds a line that nothing runs to `facts`, which must have the lines in `cron-dir`.
    fn find_line_without_cron(&mut self, facts: &mut HostFacts) {
        let root = Path::new("/");
        if !is_gone(root, !programs::is_missing("crontab", "/bin:/usr/bin")) {
            self.host.cron_seen = self.now.mono;
        }
        if self.now.mono.since(self.host.cron_seen) < CRON_GONE_AFTER {
            return;
        }
        let mut lines = system_lines(root, self.files.cron_dir());
        lines.retain(|(line, _)| facts.cron_lines.iter().all(|(own, _)| own != line));
        // Those of /etc/crontab come last, and matter most.
        if let Some((_, place)) = lines.pop() {
            facts.note_line_without_cron(place);
        }
    }

    /// Whether the settings say that this host must keep its cron. Only the leader knows the jobs
    /// that say so too. A host that has never had cron has `/etc/cron.d`, but no `/etc/crontab`.
    fn expects_cron(&self) -> bool {
        let moved = self.node.host().policy().and_then(|policy| policy.moved_lines.as_ref());
        let has_lines = self.files.has_crontabs() || moved.is_some_and(|lines| !lines.is_empty());
        has_lines && Path::new("/etc/crontab").exists()
    }

    fn hash_of_tokens(&self) -> u64 {
        let mut rules = self.conns.token_rules();
        rules.sort_unstable();
        stable_hash(&rules.to_bytes())
    }

    fn check_settings(&self) -> Option<Finding> {
        FATAL_AT_START.into_iter().find_map(|kind| self.node.host().problem(kind))?;
        let message = "the settings, a key or a certificate have an error, so the agent may not \
                       start again; run bellwether check-config there, correct it, and reload";
        Some(Finding::new(ProblemCause::SettingsInvalid, ProblemSubject::Settings, message))
    }

    fn read_facts(&self) -> HostFacts {
        let mut policy = self.node.host().policy().cloned();
        if let Some(policy) = &mut policy
            && !is_running(Path::new("/"))
        {
            // Without cron, the crontabs mean nothing.
            policy.moved_lines = None;
        }
        let patterns = policy.as_ref().map_or(&[][..], |policy| &policy.units.patterns);
        let has_units = !patterns.is_empty() && Path::new(SYSTEMD_DIR).is_dir();
        let units = if has_units { UnitPath::system(None).services(patterns).ok() } else { None };
        let cron_lines = running_lines(Path::new("/"), self.files.cron_dir());
        let mut facts = HostFacts { cron_lines, units, policy };
        if matches!(Path::new(BASH).try_exists(), Ok(false)) {
            facts.note_missing_bash();
        }
        facts
    }

    /// `None` if the system has no watch left. A change is then found within a minute.
    fn watch_host(&self) -> Option<DirWatch> {
        let watch = DirWatch::new(&WATCHED_DIRS.map(Path::new)).ok()?;
        let registry = self.poll.registry();
        registry.register(&mut SourceFd(&watch.as_raw_fd()), HOST, Interest::READABLE).ok()?;
        Some(watch)
    }
}
