//! Combines the command line, the environment and the configuration file into the settings of an
//! agent: flags override variables, variables override the file, and the file overrides defaults.
//! Overridden values are checked, too, and all errors are reported at once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bellwether_api::{HostRule, Role};
use bellwether_base::english::did_you_mean;
use bellwether_base::sort::StableSort;
use bellwether_base::text::{escape_control, quoted};
use bellwether_base::{ident, key_value};
use bellwether_job::RunOn;
use bellwether_launcher as launcher;
use bellwether_notification::NotificationSettings;
use bellwether_settings as settings;
use bellwether_settings::Settings;
use bellwether_settings::types::{NotificationValue, Setting, Support, VARIABLE_PREFIX, ValueKind};

use super::given::{Findings, GivenSetting, SettingError, SettingSource};
use super::notify_value::split_headers;
use super::value::{EffectiveValues, Value};
use super::{World, credentials, crypto_policy, dkron, file, notify, pass_env, value};
use bellwether_agent as agent;
use bellwether_agent::{AgentSettings, RereadSettings};

/// Environment variables that have the prefix but are not settings: those that a run gets, the one
/// that tests use to find their processes, and those of clients.
const NO_SETTINGS: [&str; 15] = [
    "TEST",
    "ADDR",
    "CA_FILE",
    "CLIENT_CERT",
    "CLIENT_KEY",
    "JOB_NAME",
    "SCHEDULED_FOR",
    "TRIGGER",
    "EXECUTION_ID",
    "ATTEMPT",
    "OUTPUT_FILE",
    "SUCCESS_CODES",
    "SKIP_CODES",
    "PARENT_SCHEDULED_FOR",
    "CATCHUP",
];

/// How long stopping may take.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(15);
/// The same in a container. Docker kills everything after ten seconds.
const CONTAINER_WAIT: Duration = Duration::from_secs(8);

/// A variable that exists only in the processes of runs.
const RUN_MARK: &str = "BELLWETHER_EXECUTION_ID";

/// The settings of an agent with the flags `given`.
///
/// # Errors
/// All errors, one clause each.
pub fn load(given: Vec<GivenSetting>, world: &World) -> Result<AgentSettings, Vec<String>> {
    Sum::gather(given, world).settle(world).map(|(settings, _)| settings)
}

/// The settings `jobs-dir` and `cron-dir` of this host, as far as the caller may read its files.
pub fn job_directories(world: &World) -> Vec<PathBuf> {
    let settings = Sum::gather(Vec::new(), world).choose(world).settings;
    settings.jobs_dir.into_iter().chain(settings.cron_dir).collect()
}

/// The setting `default-run-on` of this host, as far as the caller may read its files.
pub fn default_run_on(world: &World) -> RunOn {
    Sum::gather(Vec::new(), world).choose(world).settings.default_run_on
}

/// Like [`load`], for a check: with the path of the configuration file, which need not exist, and
/// with a warning for each of its lines that a flag overrides.
pub fn load_with_path(
    given: Vec<GivenSetting>,
    world: &World,
) -> Result<(AgentSettings, PathBuf), Vec<String>> {
    let mut sum = Sum::gather(given, world);
    sum.warn_of_overridden();
    let file = sum.file.clone();
    sum.settle(world).map(|(settings, _)| (settings, file))
}

/// Runs an agent with the flags `given`, and returns its exit code.
///
/// # Errors
/// Those of [`load`].
pub fn run_agent(given: &[GivenSetting], world: &World) -> Result<ExitCode, Vec<String>> {
    let sum = Sum::gather(given.to_vec(), world);
    let file = sum.file.clone();
    let (settings, at_start) = sum.settle(world)?;
    Ok(agent::serve(&settings, &|| {
        // A pipe can be read only once, and would block the agent.
        if file.exists() && !file.is_file() {
            return Ok(RereadSettings::of(&settings, Vec::new()));
        }
        let (current, values) = Sum::gather(given.to_vec(), world).settle(world)?;
        let mut changed = at_start.differences(&values);
        changed.retain(|name| !notify::is_reloaded(name));
        Ok(RereadSettings::of(&current, changed))
    }))
}

/// Reports that [`run_agent`] has refused the settings, to the recipients that can still be read.
pub fn report_invalid(given: &[GivenSetting], world: &World) {
    // A pipe can be read only once.
    let flag = given.iter().find(|given| given.setting.name == "config");
    let path = flag.map(|given| given.text.clone()).or_else(|| world.variable("BELLWETHER_CONFIG"));
    if path.is_some_and(|path| Path::new(&path).exists() && !Path::new(&path).is_file()) {
        return;
    }
    let mut sum = Sum::gather(given.to_vec(), world);
    let values = sum.choose(world);
    // Their defaults would start a launcher where, or as whom, none must run.
    if !["data-dir", "own-launcher"].iter().any(|name| values.broken.contains(name)) {
        agent::report_invalid(&sum.settings(&values, world));
    }
}

/// The settings that result from the file at `path` alone.
pub fn load_file(path: &Path, world: &World) -> Result<AgentSettings, Vec<String>> {
    let mut sum = Sum::default();
    sum.add_file(path, world, true);
    sum.settle(world).map(|(settings, _)| settings)
}

/// The settings that would result if the file at `path` contained `bytes`.
pub fn load_text(path: &Path, bytes: &[u8], world: &World) -> Result<AgentSettings, Vec<String>> {
    let mut sum = Sum::default();
    (sum.given, sum.found.errors) = file::parse(&escape_control(&path.to_string_lossy()), bytes);
    sum.settle(world).map(|(settings, _)| settings)
}

/// The settings of a launcher with the flags `given`, and the path of its policy file. This may
/// run as root, and reads neither a file nor the environment.
///
/// # Errors
/// The first error.
pub fn launcher(
    given: Vec<GivenSetting>,
) -> Result<(launcher::LauncherSettings, Option<PathBuf>), String> {
    let mut dir = None;
    let mut idle_exit = Some(launcher::IDLE_EXIT);
    let mut policy = None;
    let mut resume = None;
    let mut after_stop = false;
    for given in given {
        match value::read(&given.setting.kind, &given.text) {
            Ok(Value::Text(path)) if given.setting.name == "policy" => policy = Some(path.into()),
            Ok(Value::Text(state)) if given.setting.name == "resume" => {
                let state = launcher::Resume::parse(&state);
                resume = Some(state.ok_or_else(|| format!("{given}: no number"))?);
            }
            Ok(Value::Text(path)) => {
                // An agent passes the whole path, which may contain any character.
                if !path.starts_with('/') {
                    let checked = value::check_expanded(&path, &|_| None);
                    checked.map_err(|why| format!("{given}: {why}"))?;
                }
                dir = Some(path.into());
            }
            Ok(Value::Duration(time)) => idle_exit = time,
            Ok(Value::Flag(flag)) => after_stop = flag,
            Ok(other) => unreachable!("the launcher's table has no {other:?}"),
            Err(why) => return Err(format!("{given}: {why}")),
        }
    }
    let dir = dir.ok_or("--data-dir: must be given")?;
    if policy.is_some() {
        idle_exit = None;
    }
    Ok((launcher::LauncherSettings { dir, idle_exit, resume, after_stop }, policy))
}

/// All given values, with errors and warnings. Flags come first, and the configuration file comes
/// last.
#[derive(Default)]
struct Sum {
    given: Vec<GivenSetting>,
    found: Findings,
    /// The configuration file, which need not exist.
    file: PathBuf,
}

impl Sum {
    /// The flags `given`, the environment and the configuration file.
    fn gather(given: Vec<GivenSetting>, world: &World) -> Self {
        let mut sum = Self { given, ..Self::default() };
        sum.add_variables(&world.variables);
        credentials::follow(&mut sum.given, world);
        // Flags come before variables in this list, so the first match has the highest priority.
        let named = sum.given.iter().find(|given| given.setting.name == "config");
        match named.map(|given| given.text.clone()).filter(|path| !path.is_empty()) {
            Some(path) => {
                sum.add_file(Path::new(&path), world, true);
            }
            None => {
                if !sum.add_file(Path::new(settings::CONFIG_FILE), world, false) {
                    sum.found.warnings.extend(dkron::file_warning(world));
                }
                sum.add_defaults(world);
            }
        }
        credentials::follow(&mut sum.given, world);
        sum
    }

    fn warn_of_overridden(&mut self) {
        let flags = self.given.iter().filter(|given| given.place == SettingSource::Flag);
        for line in self.given.iter().filter(|it| matches!(it.place, SettingSource::File(..))) {
            let mut same = flags.clone().filter(|flag| flag.setting.name == line.setting.name);
            if let Some(flag) = same.clone().next()
                && same.all(|flag| flag.text != line.text)
            {
                self.found.warn(format!("{line}: has no effect, because the agent gets {flag}"));
            }
        }
    }

    /// Adds the settings in [`settings::DEFAULTS_FILE`], unless they are given.
    fn add_defaults(&mut self, world: &World) {
        let mut defaults = Self::default();
        defaults.add_file(Path::new(settings::DEFAULTS_FILE), world, false);
        defaults
            .given
            .retain(|new| self.given.iter().all(|it| it.setting.name != new.setting.name));
        self.given.extend(defaults.given);
        // A directory that cannot be read is reported once.
        if self.found.errors.is_empty() {
            self.found.errors = defaults.found.errors;
        }
    }

    /// Adds variables of the environment. Empty ones are ignored.
    fn add_variables(&mut self, variables: &[(std::ffi::OsString, std::ffi::OsString)]) {
        let in_a_job = variables.iter().any(|(name, _)| name == RUN_MARK);
        for (name, text) in variables {
            let name = name.to_string_lossy();
            if text.is_empty() {
                continue;
            }
            self.found.warnings.extend(dkron::variable_warning(&name));
            let Some(short) = name.strip_prefix(VARIABLE_PREFIX) else { continue };
            // A run gets the name of its node in a variable. An agent that a job starts must not
            // use this name.
            let is_of_outer_node = in_a_job && short == "NODE_NAME";
            if NO_SETTINGS.contains(&short) || short.starts_with("PARAM_") || is_of_outer_node {
                continue;
            }
            match (settings::all().find(|setting| setting.variable() == name), text.to_str()) {
                (Some(setting), Some(text)) => {
                    self.given.push(GivenSetting {
                        setting,
                        text: text.into(),
                        place: SettingSource::Variable,
                    });
                }
                (Some(_), None) => {
                    let text = format!("{name}: is not UTF-8");
                    self.found.errors.push(SettingError { place: SettingSource::Variable, text });
                }
                (None, _) => {
                    let similar =
                        settings::suggest(short, settings::all()).and_then(settings::find);
                    let hint = did_you_mean(similar.map(|setting| setting.variable()));
                    let name = escape_control(&name);
                    self.found.warn(format!("{name}: is not a setting{hint}"));
                }
            }
        }
    }

    /// Adds the settings in a file. It may be missing unless it `must_exist`; returns false then.
    fn add_file(&mut self, path: &Path, world: &World, must_exist: bool) -> bool {
        self.file = path.into();
        let name = escape_control(&path.to_string_lossy());
        match (world.read_file)(path, key_value::FILE_MAX_BYTES as u64 + 1) {
            Ok(bytes) => {
                let (given, errors) = file::parse(&name, &bytes);
                self.given.extend(given);
                self.found.errors.extend(errors);
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound && !must_exist => return false,
            Err(error) => {
                let text = format!("{name}: cannot be read: {error}");
                self.found
                    .errors
                    .push(SettingError { place: SettingSource::File(name, 0, 0), text });
            }
        }
        true
    }

    /// The settings, and the values that they are made from.
    fn settle(mut self, world: &World) -> Result<(AgentSettings, EffectiveValues), Vec<String>> {
        let values = self.choose(world);
        let settings = self.settings(&values, world);
        let mut errors = self.found.errors;
        if errors.is_empty() {
            return Ok((settings, values));
        }
        // The sort is stable: errors of one source stay in the order in which they were found.
        errors.stable_sort_by(|a, b| a.place.cmp(&b.place));
        Err(errors.into_iter().map(|error| error.text).collect())
    }

    /// The settings as far as they are valid. Their errors are added to the findings.
    fn settings(&mut self, values: &EffectiveValues, world: &World) -> AgentSettings {
        let tls = self.found.tls_files(values);
        let http_addrs = self.found.http_addrs(values, role(values), tls.as_ref());
        let guests = self.found.guests(values, role(values));
        if let Some(given) = values.given("timezone").filter(|g| !(world.knows_zone)(&g.text)) {
            self.found.add_error(given, "is not a time zone of this system");
        }
        let tags = self.tags(values);
        let peers = self.found.peers(values);
        let notifications = self.found.notifications(values, world);
        let job_env = pass_env::choose(values, &world.variables, &mut self.found);
        self.found.unused_proxies(&job_env, world);
        if let Some(given) = values.given("spool-dir")
            && !values.settings.has_own_launcher
        {
            let what = "is for an agent with own-launcher; write it into the policy file";
            self.found.add_error(given, what);
        }
        if let Some(given) = values.given("remove-after")
            && peers.as_ref().map_or(self.found.errors.is_empty(), |peers| peers.server)
        {
            self.found.add_error(given, "is only for a worker");
        }
        let usual = if world.is_first_process { CONTAINER_WAIT } else { LEAVE_TIMEOUT };
        let leave_timeout = values.settings.leave_timeout.unwrap_or(usual);
        let node_name = values.text("node-name").unwrap_or_else(|| clean_name(&world.hostname));
        let mut settings = values.settings.clone();
        if settings.prefers_curl.is_none() && crypto_policy::is_in_force(world) {
            settings.prefers_curl = Some(true);
        }
        AgentSettings {
            values: settings,
            http_addrs,
            hosts: HostRule {
                names: sorted(values.texts("http-host")),
                origins: sorted(values.texts("cors-origin")),
                is_https: tls.is_some(),
            },
            tls,
            guests,
            access_rules: values.access_rules(),
            notifications: NotificationSettings { node_name: node_name.clone(), ..notifications },
            mail_password_file: values.text("mail-password-file").map(PathBuf::from),
            node_name,
            is_named_by_host: values.given("node-name").is_none(),
            tags,
            job_env,
            stops_jobs: values.settings.stop_jobs.unwrap_or(world.is_first_process),
            leave_timeout,
            peers,
            warnings: std::mem::take(&mut self.found.warnings),
        }
    }

    /// Checks all values and picks those that take effect.
    fn choose(&mut self, world: &World) -> EffectiveValues {
        let mut values = EffectiveValues::default();
        for given in std::mem::take(&mut self.given) {
            match given.setting.status {
                Support::Works => self.add_values(&given, world, &mut values),
                Support::Ignored(why) => {
                    let warning = format!("{given}: has no effect: {why}");
                    if !self.found.warnings.contains(&warning) {
                        self.found.warn(warning);
                    }
                }
                Support::Refused(why) => {
                    self.found.add_error(&given, format_args!("is rejected: {why}"));
                }
            }
        }
        values.settings = Settings::read(|name| values.text(name));
        values
    }

    fn add_values(&mut self, given: &GivenSetting, world: &World, values: &mut EffectiveValues) {
        for given in split(given) {
            let is_expanded = match given.setting.kind {
                ValueKind::Path => value::check_expanded(&given.text, &|name| world.variable(name)),
                _ => Ok(()),
            };
            match is_expanded.and_then(|()| value::read(&given.setting.kind, &given.text)) {
                Ok(value) => {
                    let max = given.setting.values_max;
                    if values.add(given.clone(), value) > max {
                        self.found.add_error(&given, format_args!("has more than {max} values"));
                    }
                }
                Err(why) => {
                    values.broken.push(given.setting.name);
                    self.found.add_error(&given, why);
                }
            }
        }
    }

    fn tags(&mut self, values: &EffectiveValues) -> Vec<(String, String)> {
        let mut tags = BTreeMap::new();
        for (given, value) in
            ["tag", "datacenter", "region"].iter().flat_map(|name| values.all(name))
        {
            if let Value::Pair(key, value) = value
                && tags.insert(key.clone(), value.clone()).is_some()
            {
                let what = format!("the key {} is given twice", quoted(key));
                self.found.add_error(given, what);
            }
        }
        tags.into_iter().collect()
    }
}

fn sorted(texts: impl Iterator<Item = String>) -> Vec<String> {
    texts.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The role of everyone who can reach a TCP address.
fn role(values: &EffectiveValues) -> Option<Role> {
    Role::from_name(&values.text("anonymous")?)
}

/// Splits a value at its commas. Each part gets its own position.
fn split(given: &GivenSetting) -> Vec<GivenSetting> {
    let setting: &'static Setting = given.setting;
    if setting.values_max == 1 || setting.kind == ValueKind::Text {
        return vec![given.clone()];
    }
    let mut parts = Vec::new();
    let mut at = 0;
    let is_header = setting.kind == ValueKind::Notification(NotificationValue::Header);
    let texts =
        if is_header { split_headers(&given.text) } else { given.text.split(',').collect() };
    for part in texts {
        let text = part.trim();
        let blanks = part.len() - part.trim_start().len();
        let place = match &given.place {
            SettingSource::File(file, line, column) => {
                SettingSource::File(file.clone(), *line, column + at + blanks)
            }
            place => place.clone(),
        };
        parts.push(GivenSetting { setting, text: text.into(), place });
        at += part.len() + 1;
    }
    parts
}

/// `hostname` as a name that [`ident::check_name`] accepts.
fn clean_name(hostname: &str) -> String {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    let name: String = hostname.chars().map(|c| if allowed(c) { c } else { '-' }).collect();
    let name: String =
        name.trim_start_matches(['.', '-']).chars().take(ident::NAME_MAX_BYTES).collect();
    if name.is_empty() { "node".into() } else { name }
}
