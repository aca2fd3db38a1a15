//! What a node knows about its host, and what that means for a job.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bellwether_base::codec::{Codec, SortedSet, fields};
use bellwether_base::exec::policy::{PolicyStatus, may_be_in_group};
use bellwether_base::exec::unit::{timer_of, timer_warning};
use bellwether_base::rng::stable_hash;
use bellwether_cron as cron;
use bellwether_job::fields::process::BASH;
use bellwether_job::shell_words::after_umask;
use bellwether_job::{Executor, Spec, guard};

use crate::store::{Finding, ProblemCause, ProblemSubject};

/// Most findings of one node. The last one then says that there are more.
pub const NODE_FINDINGS_MAX: usize = 32;
/// Most lines of cron that a node compares with its jobs.
pub const CRON_LINES_MAX: usize = 1_000;
/// Most bytes of a report, so that one message between nodes holds it.
pub const REPORT_MAX_BYTES: usize = 768 << 10;

/// Variables that do not make the work of a command another one.
const COMMON_VARIABLES: [&str; 10] = [
    CATCHUP_VARIABLE,
    "HOME",
    "LANG",
    "LANGUAGE",
    "LOGNAME",
    "MAILFROM",
    "MAILTO",
    "PATH",
    "SHELL",
    "USER",
];
/// The variable of a crontab that sets `catchup` for the lines below it.
pub const CATCHUP_VARIABLE: &str = "BELLWETHER_CATCHUP";
/// In [`HostFacts::cron_lines`], it marks a line that runs nowhere.
const WITHOUT_CRON: u64 = 0;
/// In [`HostFacts::cron_lines`], it marks a host without [`BASH`]. A leader of 0.8.0 looks for it
/// there, and would refuse a report with a further field.
const WITHOUT_BASH: u64 = 1;

/// What decides whether a job can run on a host, and runs only once there.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostFacts {
    /// The [`cron_line`] and the `PATH:LINE` of each line in `cron-dir`, and of those that a
    /// running cron has in `/etc`. See also [`HostFacts::note_line_without_cron`].
    pub cron_lines: Vec<(u64, String)>,
    /// `None` if they are not known.
    pub units: Option<UnitFiles>,
    /// `None` before a launcher has reported it.
    pub policy: Option<PolicyStatus>,
}

/// The templates of services that systemd has, its services that the policy lists, and their
/// timers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UnitFiles {
    /// Their names.
    pub names: BTreeSet<String>,
    /// Those of them that are masked.
    pub masked: BTreeSet<String>,
}

/// What a node tells the leader about its host.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostReport {
    /// The problems of its files, of their jobs and of its settings.
    pub findings: Vec<Finding>,
    /// A hash of the recipients in its settings, if it is a server.
    pub recipients: Option<u64>,
    /// A hash of the tokens that it accepts, if it has a token file.
    pub tokens: Option<u64>,
    /// For about how many runs the reserve on its disk lasts; 0 if there is none to rely on.
    pub runs_left: u32,
    /// What the leader compares the other jobs with.
    pub facts: HostFacts,
}

fields!(UnitFiles { names: SortedSet, masked: SortedSet });
// The policy must be the last part of a message.
fields!(HostFacts { cron_lines, units, policy });
fields!(HostReport { findings, recipients, tokens, runs_left, facts });

impl HostReport {
    /// Whether the leader accepts it.
    pub fn is_valid(&self) -> bool {
        self.findings.len() <= NODE_FINDINGS_MAX
            && self.findings.iter().all(Finding::is_valid)
            && self.facts.cron_lines.len() <= CRON_LINES_MAX
            && self.to_bytes().len() <= REPORT_MAX_BYTES
    }

    /// The report without what exceeds the limits. What is left out counts as unknown.
    pub fn limited(mut self) -> Self {
        self.findings.retain(Finding::is_valid);
        self.findings = condense(self.findings);
        self.facts.cron_lines.truncate(CRON_LINES_MAX);
        if !self.is_valid() {
            self.facts.units = None;
        }
        if !self.is_valid() {
            self.facts = HostFacts::default();
        }
        self
    }
}

/// One finding for each problem, at most [`NODE_FINDINGS_MAX`].
pub(super) fn condense(findings: Vec<Finding>) -> Vec<Finding> {
    let mut kept: Vec<Finding> = Vec::new();
    for finding in findings {
        let is_same = |it: &&mut Finding| it.subject == finding.subject && it.id() == finding.id();
        if let Some(known) = kept.iter_mut().find(is_same) {
            known.add_jobs_of(&finding);
        } else if kept.len() < NODE_FINDINGS_MAX {
            kept.push(finding);
        } else {
            kept[NODE_FINDINGS_MAX - 1] = too_many();
        }
    }
    kept
}

pub(super) fn too_many() -> Finding {
    let message = "further problems are listed when these are solved";
    Finding::new(ProblemCause::TooMany, ProblemSubject::Settings, message)
}

impl HostFacts {
    /// The problems that the job `spec` has on this host.
    pub fn check_job(&self, spec: &Spec) -> Vec<Finding> {
        let mut findings = Vec::new();
        for subject in subjects_of(spec) {
            if let Some(finding) = self.check(&subject) {
                findings.push(Finding { job: spec.name.clone(), ..finding });
            }
        }
        findings
    }

    /// The problem of the jobs that name neither a user nor a unit.
    pub fn check_default_user(&self) -> Option<Finding> {
        self.check(&ProblemSubject::User(String::new()))
    }

    /// Notes that cron is gone, and that nothing else runs its line at `place`.
    pub fn note_line_without_cron(&mut self, place: String) {
        self.cron_lines.insert(0, (WITHOUT_CRON, place));
    }

    /// Notes that the host has no [`BASH`].
    pub fn note_missing_bash(&mut self) {
        self.cron_lines.insert(0, (WITHOUT_BASH, String::new()));
    }

    /// The problem of a host that must keep its cron, if that is gone.
    pub fn check_cron(&self) -> Option<Finding> {
        let (_, place) = self.cron_lines.iter().find(|(line, _)| *line == WITHOUT_CRON)?;
        let message = format!(
            "cron does not run, so the lines that have stayed with it run nowhere, such as \
             {place}; install and start cron, or see \"bellwether migrate cron --all --check\""
        );
        Some(Finding::new(
            ProblemCause::FileNotRead,
            ProblemSubject::file("/etc/crontab"),
            &message,
        ))
    }

    /// The problem if every writer can choose `proxy`, the user of the sign-on proxy. `any_writer`
    /// has the users of that key of the policy.
    pub fn check_proxy_user(&self, proxy: &str, any_writer: &[String]) -> Option<Finding> {
        let policy = self.policy.as_ref()?;
        let key = if policy.default_user.as_deref() == Some(proxy) {
            "default-user"
        } else if any_writer.iter().any(|user| user == proxy) {
            "any-writer"
        } else {
            return None;
        };
        let message = format!(
            "{key} in {} names {proxy:?}, the user of the sign-on proxy, so a job of the role \
             write can act as anybody; give the proxy a user of its own",
            policy.path.as_ref()?
        );
        Some(Finding::new(ProblemCause::ProxyUserShared, ProblemSubject::Settings, &message))
    }

    /// The problem of the jobs that need `subject`, if one is certain.
    pub fn check(&self, subject: &ProblemSubject) -> Option<Finding> {
        let (cause, message) = match subject {
            ProblemSubject::User(user) => {
                (ProblemCause::UserRefused, self.policy.as_ref()?.refusal(user)?)
            }
            ProblemSubject::Secret(name, user) => {
                (ProblemCause::SecretRefused, self.secret_refusal(name, user)?)
            }
            ProblemSubject::Unit(unit) => self.check_unit(unit)?,
            ProblemSubject::CronLine(hash) => {
                let (_, place) = self.cron_lines.iter().find(|(line, _)| line == hash)?;
                let message = format!("{place} runs the same line; remove one of the two");
                (ProblemCause::CronDuplicate, message)
            }
            ProblemSubject::File(path) if path == BASH => {
                self.cron_lines.iter().find(|(line, _)| *line == WITHOUT_BASH)?;
                let message = format!("shell: there is no {BASH}; install it, or set shell = true");
                (ProblemCause::ShellMissing, message)
            }
            ProblemSubject::Settings
            | ProblemSubject::File(_)
            | ProblemSubject::Job(_)
            | ProblemSubject::SeveralNodes
            | ProblemSubject::NodeCount(_)
            | ProblemSubject::Lock(_)
            | ProblemSubject::Receiver(_)
            | ProblemSubject::Crontab(_)
            | ProblemSubject::Tags
            | ProblemSubject::Zone(_) => return None,
        };
        Some(Finding::new(cause, subject.clone(), &message))
    }

    /// The services that the policy names without a pattern, and whose timer is not active.
    pub(super) fn units_of_stopped_timers(&self) -> Vec<&str> {
        let Some((policy, files)) = self.policy.as_ref().zip(self.units.as_ref()) else {
            return Vec::new();
        };
        let mut units = Vec::new();
        for unit in &policy.units.patterns {
            if timer_of(unit).is_some_and(|timer| files.names.contains(&timer))
                && !files.masked.contains(unit)
                && policy.units.timers.iter().all(|(started, _)| started != unit)
            {
                units.push(unit.as_str());
            }
        }
        units
    }

    fn check_unit(&self, unit: &str) -> Option<(ProblemCause, String)> {
        let policy = self.policy.as_ref()?;
        if let Some(refusal) = policy.unit_refusal(unit) {
            return Some((ProblemCause::UnitRefused, refusal));
        }
        if let Some((_, timer)) = policy.units.timers.iter().find(|(started, _)| started == unit) {
            return Some((ProblemCause::TimerActive, timer_warning(unit, timer)));
        }
        let units = self.units.as_ref()?;
        let template = unit.split_once('@').map(|(stem, _)| format!("{stem}@.service"));
        let mut files = [Some(unit), template.as_deref()].into_iter().flatten();
        let message = match files.find(|file| units.names.contains(*file)) {
            Some(file) if !units.masked.contains(file) => return None,
            Some(file) => format!("unit: {file} is masked; run systemctl unmask {file}"),
            None => format!("unit: systemd has no {unit}; install it, or correct the name"),
        };
        Some((ProblemCause::UnitMissing, message))
    }

    fn secret_refusal(&self, name: &str, user: &str) -> Option<String> {
        let policy = self.policy.as_ref()?;
        let granted = policy.secrets.as_ref()?;
        let path = policy.path.as_ref()?;
        let user = if user.is_empty() { policy.default_user.as_deref()? } else { user };
        for (_, users) in granted.iter().filter(|(secret, _)| secret == name) {
            if users.iter().any(|it| it == user) || may_be_in_group(user, users.iter()) {
                return None;
            }
        }
        Some(format!(
            "secrets.{name}: the policy of this node does not grant it to the user {user:?}; add \
             \"secret = {name} FILE {user}\" to {path}"
        ))
    }
}

/// What the job `spec` needs of a host, apart from the default user.
pub fn subjects_of(spec: &Spec) -> Vec<ProblemSubject> {
    if !spec.unit.is_empty() {
        return vec![ProblemSubject::Unit(spec.unit.clone())];
    }
    let user = &spec.run_as_user;
    let mut subjects = Vec::new();
    if !user.is_empty() {
        subjects.push(ProblemSubject::User(user.clone()));
        subjects.push(ProblemSubject::CronLine(cron_line_of(spec)));
    }
    if spec.executor == Executor::Shell && spec.shell.path() == Some(BASH) {
        subjects.push(ProblemSubject::file(BASH));
    }
    for request in spec.secrets.requests() {
        subjects.push(ProblemSubject::Secret(request.name, user.clone()));
    }
    subjects
}

/// A hash that is the same for a line of cron and for the job that does its work. `env` has the
/// names and the values of its variables.
pub fn cron_line<'a>(
    user: &str,
    schedule: &str,
    command: &str,
    env: impl Iterator<Item = (&'a str, &'a str)>,
) -> u64 {
    let schedule = cron::parse(schedule).map_or_else(|_| schedule.to_owned(), |it| it.to_string());
    let mut text = format!("{user}\n{schedule}\n{}", original_command(command));
    let tells_apart = |name: &str| !COMMON_VARIABLES.contains(&name) && !name.starts_with("LC_");
    for (name, value) in BTreeSet::from_iter(env.filter(|(name, _)| tells_apart(name))) {
        text += &format!("\n{name}={value}");
    }
    stable_hash(text.as_bytes())
}

/// The [`cron_line`] of the job `spec`.
pub fn cron_line_of(spec: &Spec) -> u64 {
    let env = spec.env.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    cron_line(&spec.run_as_user, &spec.schedule, &spec.command, env)
}

/// A text that is the same for the command of a line of cron, and for that of its job.
pub fn original_command(command: &str) -> Cow<'_, str> {
    match guard::without_skip(essence(command)) {
        Cow::Borrowed(line) => guard::unwrapped(line),
        Cow::Owned(line) => guard::unwrapped(&line).into_owned().into(),
    }
}

/// `command` without the umask of cron, and without an end that ignores the exit code.
pub(crate) fn essence(command: &str) -> &str {
    let mut command = command.trim_end();
    while let Some(rest) = after_umask(command) {
        command = rest;
    }
    command.strip_suffix("|| true").unwrap_or(command).trim_end()
}
