//! How a crontab is read, and what is found in it.

pub use bellwether_base::exec::crontab::{CrontabKind, Dialect};
use bellwether_base::text::escape_control;
use bellwether_job::format::file::entry;

use super::random::RandomTimes;

/// How a crontab is read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportRules {
    /// Whether the lines name a user after the schedule, as in `/etc/crontab`.
    pub is_system: bool,
    /// The owner of a crontab whose lines name no user. If empty, the jobs get no `run_as_user`.
    pub user: String,
    /// The cron that has read the crontab so far.
    pub dialect: Dialect,
    /// Whether lines that cron does not run, such as those in comments, become disabled jobs.
    pub takes_disabled: bool,
    /// Whether the lines that run `/etc/cron.daily` and the like are taken, too.
    pub takes_all: bool,
    /// Whether the other lines count although cron would ignore the whole file for one of them.
    pub reads_past_errors: bool,
    /// Whether a line is left out for which `job apply` would refuse its whole file.
    pub leaves_out_traps: bool,
    /// Whether the output of each run is mailed, to `MAILTO` or else to the user.
    pub mails_output: bool,
    /// The variables that PAM gives to cron's jobs. `PATH` replaces cron's default.
    pub session_env: Vec<(String, String)>,
}

impl ImportRules {
    /// The rules for the crontab of an unknown user, without options.
    pub fn new(dialect: Dialect) -> Self {
        Self {
            is_system: false,
            user: String::new(),
            dialect,
            takes_disabled: false,
            takes_all: false,
            reads_past_errors: false,
            leaves_out_traps: false,
            mails_output: false,
            session_env: Vec::new(),
        }
    }
}

/// Whether cron asks PAM before it runs a line of `user`.
pub fn has_session(rules: &ImportRules, user: &str) -> bool {
    !(rules.dialect == Dialect::Cronie && rules.is_system && user == "root")
}

/// What is found in a crontab, in the order of its lines.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Crontab {
    /// At most one job for each line.
    pub jobs: Vec<ImportedJob>,
    /// What a person should know.
    pub remarks: Vec<Remark>,
    /// For each line with `@reboot`, its number and a systemd service that does the same.
    pub boot_units: Vec<(usize, String)>,
    /// The lines that cron runs at random times, with or without a job.
    pub random_times: Vec<RandomTimes>,
}

/// The job for one line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportedJob {
    /// The number of the line, from 1. Only LF ends a line.
    pub line: usize,
    /// A valid name of at most 60 characters, without user and host. Other jobs may have it, too.
    pub name: String,
    /// Whether a comment has given the name.
    pub is_named: bool,
    /// The user, as in the key `run_as_user`; empty if it is not known.
    pub user: String,
    /// The entries of a job file, such as `env.PATH`.
    pub keys: Vec<(String, String)>,
    /// Whether cron does not run the line. `keys` then has `disabled`.
    pub is_disabled: bool,
    /// The umask that cron gives the line, if a job has another. It is no part of the job's name.
    pub umask: Option<u32>,
}

impl ImportedJob {
    /// Appends the job as the section `name` of a job file.
    pub fn write(&self, name: &str, out: &mut String) {
        out.push_str(&format!("[{name}]\n"));
        for (key, value) in self.entries() {
            entry(out, key, &value.into());
        }
    }

    /// The keys and their values, with a command that sets the umask.
    pub fn entries(&self) -> impl Iterator<Item = (&str, String)> {
        self.keys.iter().map(|(key, value)| match self.umask {
            Some(mask) if key == "command" => (key.as_str(), format!("umask {mask:03o}; {value}")),
            _ => (key.as_str(), value.clone()),
        })
    }

    /// Whether PAM sets the umask of the line, and its command can do so too. A crontab may name
    /// any interpreter.
    pub fn takes_umask(&self, rules: &ImportRules) -> bool {
        let has_shell = self.get("shell").is_some_and(|it| it == "true" || it.ends_with("sh"));
        has_shell && has_session(rules, &self.user)
    }

    /// The value of `key`.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.keys.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str())
    }
}

/// What a person should know about a line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Remark {
    /// The number of the line, from 1.
    pub line: usize,
    /// A clause without control characters. It does not begin with "left out".
    pub text: String,
    /// Whether the line has no job for this reason.
    pub is_left_out: bool,
    /// Whether the line is a comment that looks like an entry.
    pub is_comment: bool,
}

impl Crontab {
    /// Adds a remark on a line.
    pub fn remark(&mut self, line: usize, text: &str) {
        let text = escape_control(text);
        self.remarks.push(Remark { line, text, is_left_out: false, is_comment: false });
    }

    /// Says why a line has no job.
    pub fn leave_out(&mut self, line: usize, why: &str) {
        let text = escape_control(why);
        self.remarks.push(Remark { line, text, is_left_out: true, is_comment: false });
    }
}
