//! The table of a job's fields, and the type [`Spec`] that is generated from it.
//!
//! Requests, stored bytes, API responses and the manual all follow this table. To add a field, add
//! a row.

pub(super) mod reader;

use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Map, Value};

use bellwether_base::exec::unit;
use bellwether_base::ident::{JOB_NAME_MAX_CHARS, check_job_name};
use bellwether_base::text::{Diagnostic, shown_name};
use bellwether_base::time::Wall;

use super::error::DefinitionError;
use super::fields::config::secret_texts;
use super::fields::exit_codes::{Empty, ExitCodes, ExitMeanings};
use super::fields::expression::config_schema;
use super::fields::limits::Limits;
use super::fields::lock::{LockScope, SLOTS_MAX};
use super::fields::notify::{self, NotificationRule};
use super::fields::params::Params;
use super::fields::policy::{Catchup, Concurrency, ParentOn, RunOn, TARGETS_MAX};
use super::fields::process::{Executor, PATH_MAX_BYTES, Shell, check_user};
use super::fields::processors::Processors;
use super::fields::secrets::Secrets;
use super::fields::value;
use super::fields::value::{FieldType, MASK, OptionalDuration, Texts, TextsLimits};
use super::shell_words::command_words;
use crate::Feature;
use reader::{SpecReader, StoredValue};

/// Largest stored form of a definition without `note` and the keys that disable it, in bytes.
/// An API response contains `command`, `env` and `payload` twice, and all defaults, so it is at
/// most about two and a half times as long.
pub const SPEC_MAX_BYTES: usize = 64 << 10;
/// Longest name of a job, in bytes. The limit in characters is lower.
const NAME_MAX_BYTES: usize = 4 * JOB_NAME_MAX_CHARS;
/// Longest `displayname` or `owner`, in bytes.
pub const LABEL_MAX_BYTES: usize = 256;
/// Longest `note`, in bytes.
pub const NOTE_MAX_BYTES: usize = 4_096;
/// Longest `disabled_reason`, in bytes.
pub const REASON_MAX_BYTES: usize = 4_096;
/// Most keys in each of `tags`, `metadata` and `executor_config`.
pub const KEYS_MAX: usize = 64;
/// Longest key in `tags`, `metadata` and `executor_config`, in bytes.
pub const KEY_MAX_BYTES: usize = 128;
/// Longest value in `tags` and `metadata`, in bytes.
pub const VALUE_MAX_BYTES: usize = 4_096;
/// Longest `payload`, and longest value in `executor_config`, in bytes.
pub const PAYLOAD_MAX_BYTES: usize = 32_000;
/// Longest `source_file`, in bytes.
pub const SOURCE_MAX_BYTES: usize = 512;
/// The longest wait before a retry of a job with at most ten retries.
pub const RETRY_WAIT_MAX: Duration = Duration::from_mins(5);
/// A job with more retries than this may wait longer than [`RETRY_WAIT_MAX`].
pub const FEW_RETRIES_MAX: u64 = 10;

const LABELS: TextsLimits = TextsLimits {
    count_max: KEYS_MAX,
    key_max_bytes: KEY_MAX_BYTES,
    value_max_bytes: VALUE_MAX_BYTES,
};
const CONFIG: TextsLimits = TextsLimits { value_max_bytes: PAYLOAD_MAX_BYTES, ..LABELS };
const VARIABLES: TextsLimits =
    TextsLimits { count_max: 256, key_max_bytes: 256, value_max_bytes: 16_384 };

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

/// Values of a job that are kept as the client has sent them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SentValues {
    /// Values as a client sent them, by the key of the job object. `executor_config` has only the
    /// keys that stand for a field of the job, with null for a value in canonical form.
    pub(crate) values: Map<String, Value>,
}

/// One field of a job: a row of the table.
pub struct JobField {
    /// The field's key in JSON.
    pub key: &'static str,
    /// The description of the field in the manual.
    pub meaning: &'static str,
    /// The JSON value that stored definitions omit: a missing key means this value. It must never
    /// change, even if the default of new jobs changes, because existing definitions rely on it.
    pub stored_default: &'static str,
    /// The equivalent key in Dkron's `executor_config`.
    pub dkron: Option<&'static str>,
    /// An example of a value for the manual, as JSON; empty for an unsupported field.
    pub example: &'static str,
    /// Whether clients without the right to see secrets get [`MASK`] instead of the field's
    /// strings.
    pub is_secret: bool,
    /// Whether no client and no file may set the field.
    pub is_set_by_node: bool,
    /// Whether disabling or enabling a job sets the field.
    pub is_suspension: bool,
    /// Whether the field has no effect on a run that starts, so that it cannot make one fail.
    pub is_descriptive: bool,
    /// Whether the field may keep its value when the job gets another user: it neither changes what
    /// a run does, nor sends its output anywhere.
    pub is_inheritable: bool,
    /// Whether a string is stored unchanged, so that it has no other spelling.
    pub(super) is_verbatim: bool,
    /// Whether the value is a time, which a request may give in the time zone of the job.
    pub(super) is_time: bool,
    /// Whether a value such as 0 or `false` is checked like any other. In other fields that version
    /// 0.1.0 did not have, it stands for a missing value.
    pub(super) is_strict: bool,
    /// The oldest schema of records that has this stored value, given as JSON.
    pub(super) schema: fn(&[u8]) -> u16,
    /// The quoted key with its colon, as in `"name":`.
    pub(super) label: &'static str,
    /// Appends the value as JSON. Appends nothing for an unsupported field.
    pub(super) write: fn(&Spec, &mut Vec<u8>),
    /// Sets the value from JSON. The string is the key that the request uses for the field; an
    /// error names it.
    pub(super) read: fn(&mut Spec, &str, &Value) -> Result<(), DefinitionError>,
    /// Sets the value to the default of new jobs.
    pub(super) reset: fn(&mut Spec),
    /// Whether two definitions have the same value.
    pub(super) is_same: fn(&Spec, &Spec) -> bool,
    /// Exchanges the values of two definitions.
    pub(super) swap: fn(&mut Spec, &mut Spec),
    /// The JSON Schema of the values that a request should have. Others are accepted, too.
    pub(super) json_schema: fn() -> Value,
    /// The strings of the value, with their names.
    pub(super) texts: fn(&mut Spec) -> Vec<(&str, &mut String)>,
    pub(super) describe: fn() -> String,
}

/// Generates the type [`Spec`], the table [`ALL_FIELDS`] and the accessors of
/// [`SpecReader`] from the same rows. A row is:
///
/// `key: type = default of new jobs, bounds, JSON omitted from stored bytes, more columns;`
///
/// "More columns" are the fields `dkron`, `example`, `schema` and the flags of [`JobField`], if
/// they differ from `None`, an empty string, 1 and `false`.
macro_rules! job_fields {
    (
        $(
            $(#[doc = $meaning:literal])+
            $key:ident: $type:ty = $default:expr, $bounds:expr, $stored:expr
            $(, $column:ident = $value:expr)*;
        )+
    ) => {
        /// The definition of a job: everything that a user can set. Two definitions are equal
        /// exactly when their stored bytes are equal.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct Spec {
            $($(#[doc = $meaning])+ pub $key: $type,)+
            /// The values of the keys as the client sent them, where that differs.
            pub sent: SentValues,
        }

        impl Default for Spec {
            /// The defaults of a new job. Its name, schedule and command are empty.
            fn default() -> Self {
                Self { $($key: $default,)+ sent: SentValues::default() }
            }
        }

        impl Spec {
            /// A definition with empty values instead of the defaults of new jobs.
            fn blank() -> Self {
                Self { $($key: Default::default(),)+ sent: SentValues::default() }
            }
        }

        /// The position of each field in [`ALL_FIELDS`].
        #[expect(non_camel_case_types, reason = "the variants are the keys")]
        enum Position {
            $($key,)+
        }

        impl<'s> SpecReader<'s> {
            $(
                #[doc = concat!("Finds the key `", stringify!($key), "`.")]
                pub fn $key(&mut self) -> StoredValue<'s, $type> {
                    self.value_at(Position::$key as usize)
                }
            )+
        }

        /// The number of fields of a job.
        pub(crate) const ALL_FIELDS_COUNT: usize = [$(stringify!($key)),+].len();

        /// Every field of a job, in the order in which they are stored and shown.
        pub static ALL_FIELDS: &[JobField] = &[$({
            let mut field = JobField {
                key: "",
                meaning: concat!($($meaning),+),
                stored_default: $stored,
                dkron: None,
                example: "",
                is_secret: false,
                is_set_by_node: false,
                is_suspension: false,
                is_descriptive: false,
                is_inheritable: false,
                is_verbatim: false,
                is_time: false,
                is_strict: false,
                schema: |_| 1,
                label: concat!("\"", stringify!($key), "\":"),
                write: |spec, out| spec.$key.write(out),
                reset: |spec| spec.$key = $default,
                is_same: |spec, other| spec.$key == other.$key,
                swap: |spec, other| std::mem::swap(&mut spec.$key, &mut other.$key),
                read: |spec, key, json| value::read(&mut spec.$key, key, json, &$bounds),
                texts: |spec| spec.$key.texts(),
                describe: || <$type as FieldType>::describe(&$bounds),
                json_schema: || <$type as FieldType>::json_schema(&$bounds),
            };
            field.key = stringify!($key);
            $(field.$column = $value;)*
            field
        }),+];
    };
}

/// The JSON of an empty string.
const EMPTY: &str = "\"\"";

job_fields! {
    /// The name of the job, unique in the cluster: 1-128 letters and digits of any language, `_`,
    /// `.` and `-`. It must not start with `.` or `-`.
    name: String = String::new(), NAME_MAX_BYTES, "", example = r#""nightly-backup""#,
        is_inheritable = true;
    /// A readable name of the job.
    displayname: String = String::new(), LABEL_MAX_BYTES, EMPTY,
        example = r#""Backup of the shop""#, is_descriptive = true, is_inheritable = true,
        is_verbatim = true;
    /// The time zone of the schedule; by default that of the agent that creates the job. It is
    /// stored when the job is created.
    timezone: String = String::new(), 256, EMPTY, example = r#""Europe/Paris""#,
        is_inheritable = true;
    /// When the job is due, see bellwether-schedule(5).
    schedule: String = String::new(), 1_024, EMPTY, example = r#""30 4 * * *""#,
        schema = |json| if bellwether_cron::is_after(json) { Feature::After.schema() } else { 1 },
        is_inheritable = true;
    /// The program to run with its arguments, or with `shell` a script for that shell.
    command: String = String::new(), 32_000, EMPTY, dkron = Some("command"),
        example = r#""/usr/local/bin/backup --all""#, is_verbatim = true;
    /// The shell that runs `command`. Pipes, redirections, variables, `*` and `$(...)` need one.
    /// With `bash`, a pipe fails if any of its commands does. `true` means `/bin/sh`, and a path
    /// another shell.
    shell: Shell = Shell::None, (), "false", dkron = Some("shell"), schema = Shell::schema,
        example = r#""bash""#;
    /// The person or team responsible for the job; for information only.
    owner: String = String::new(), LABEL_MAX_BYTES, EMPTY, example = r#""Shop team""#,
        is_descriptive = true, is_verbatim = true;
    /// The mail addresses of the owner. They get the notifications about a job without `notify`,
    /// if the agent has the setting `mail-host` and no `notify-mail`.
    owner_email: String = String::new(), 1_024, EMPTY, example = r#""shop@example.com""#,
        is_descriptive = true, is_verbatim = true;
    /// The user that the job runs as. For another user than its own, the launcher must run as root
    /// and have a policy file that names the user, see bellwether(8).
    run_as_user: String = String::new(), LABEL_MAX_BYTES, EMPTY, dkron = Some("su"),
        schema = |_| 3, example = r#""www-data""#;
    /// Whether the job is disabled; a disabled job has no due times, and none are caught up when
    /// it is enabled, except with `POST /v1/jobs/JOB/enable?since=TIME`.
    disabled: bool = false, (), "false", example = "true", is_suspension = true,
        is_descriptive = true, is_inheritable = true;
    /// The tags that a node must have to run the job; `"value:2"` chooses two of these nodes.
    tags: Texts = Texts::new(), LABELS, "{}", example = r#"{"role": "web:2"}"#;
    /// Labels of the job, which clients can use to filter the list of jobs.
    metadata: Texts = Texts::new(), LABELS, "{}", example = r#"{"team": "shop"}"#,
        is_descriptive = true, is_inheritable = true;
    /// How many times a failed run is retried. The wait before a retry grows to five minutes, and
    /// with more than 10 retries to an hour.
    retries: u64 = 0, 0..=100, "0", example = "3",
        schema = |json| match serde_json::from_slice::<u64>(json) {
            Ok(count) if count > FEW_RETRIES_MAX => 12,
            Ok(_) | Err(_) => 1,
        };
    /// The parent job: this job runs each time that the parent job succeeds, or as `parent_on`
    /// says.
    parent_job: String = String::new(), NAME_MAX_BYTES, EMPTY, example = r#""export""#;
    /// Where the output of a run goes besides the history: `log`, `syslog` and `files`. Other
    /// plugins of Dkron have no effect.
    processors: Processors = Processors::default(), (), "{}", schema = |_| 3,
        example = r#"{"syslog": {}}"#;
    /// Whether runs of the job may overlap. While a run is open, `forbid` skips another one,
    /// `queue` lets it wait, and `replace` ends the open run first.
    concurrency: Concurrency = Concurrency::Allow, (), "\"allow\"",
        schema = |json| if json == b"\"forbid\"" { 1 } else { 3 }, example = r#""forbid""#;
    /// The kind of the job: `shell` runs `command`, `http` sends the HTTP request that
    /// `executor_config` describes.
    executor: Executor = Executor::Shell, (), "\"shell\"",
        schema = |json| if json == b"\"http\"" { 3 } else { 1 }, example = r#""http""#;
    /// Dkron's form of `command`, `shell`, `env`, `payload`, `cwd`, `timeout` and the limit
    /// `total_memory`, and with `"executor": "http"` the request; other keys are stored unchanged.
    executor_config: Texts = Texts::new(), CONFIG, "{}", is_secret = true,
        schema = |json| config_schema(json, VALUE_MAX_BYTES),
        texts = |spec| secret_texts(&mut spec.executor_config),
        example = r#"{"command": "true", "timeout": "60s"}"#;
    /// Whether the job is deleted after its first success, together with its history. It stays if
    /// it has got another time with @at or @after since that run began.
    ephemeral: bool = false, (), "false", schema = |_| 2, example = "true";
    /// The job is not due before this time.
    starts_at: Option<Wall> = None, (), "null", example = r#""2030-01-31T08:00:00Z""#,
        is_time = true;
    /// The job is not due after this time, and no retry of a callback starts after it.
    expires_at: Option<Wall> = None, (), "null", example = r#""2030-12-31T00:00:00Z""#,
        is_time = true;
    /// Environment variables of the process, added to those that every job gets; only clients that
    /// may change jobs can see the values.
    env: Texts = Texts::new(), VARIABLES, "{}", dkron = Some("env"), is_secret = true,
        example = r#"{"DB_HOST": "db1"}"#, is_verbatim = true;
    /// The standard input of the process; by default it is empty.
    payload: String = String::new(), PAYLOAD_MAX_BYTES, EMPTY, dkron = Some("payload"),
        schema = |_| 2, example = r#""SELECT 1;\n""#, is_verbatim = true;
    /// The working directory, an absolute path; by default the user's home.
    cwd: String = String::new(), PATH_MAX_BYTES, EMPTY, dkron = Some("cwd"),
        example = r#""/srv/shop""#;
    /// How long a run may take; by default there is no limit.
    timeout: Option<Duration> = None,
        OptionalDuration { range: Duration::from_millis(1)..=YEAR, zero_is_none: true },
        EMPTY, dkron = Some("timeout"), example = r#""10m""#;
    /// The time between SIGTERM and SIGKILL when a run is stopped.
    kill_grace: Duration = 10 * SECOND, Duration::ZERO..=HOUR, "\"10s\"", example = r#""30s""#;
    /// How late a run may start; a later one is missed, unless it is caught up after an outage. A
    /// job whose @at has passed when it is stored gets an hour, unless it has this key.
    start_deadline: Duration = 60 * SECOND, SECOND..=DAY, "\"1m0s\"", example = r#""5m""#;
    /// Which due times missed during an outage still run: the latest, all, or none.
    catchup: Catchup = Catchup::Latest, (), "\"latest\"", example = r#""skip""#;
    /// The greatest age of a missed due time that still runs; by default this depends on the
    /// schedule.
    catchup_window: Option<Duration> = None,
        OptionalDuration { range: SECOND..=YEAR, zero_is_none: false }, EMPTY, example = r#""2h""#;
    /// How many missed due times run at most with `"catchup": "all"`.
    catchup_max: u64 = 100, 1..=10_000, "100", example = "10";
    /// The wait before the first retry; it doubles with each later retry.
    retry_backoff: Duration = SECOND, Duration::from_millis(100)..=RETRY_WAIT_MAX, "\"1s\"",
        example = r#""30s""#;
    /// On how many of the matching nodes the job runs; `parent` means that it follows its parent
    /// job on each of its nodes. If a new job sets neither this key nor `tags`, the setting
    /// `default-run-on` of the agent decides, as it does for an HTTP job with `tags` whose URL is
    /// not on loopback. Under `any`, a command follows a parent for one node, or for all nodes with
    /// its own `tags`; without tags, it needs this key below a parent for several. An update
    /// without this key keeps that decision, unless it changes `tags`, `parent_job`, or whether the
    /// URL is on loopback.
    run_on: RunOn = RunOn::All, (), "\"all\"", example = r#""any""#,
        schema = |json| if json == b"\"parent\"" { Feature::Inputs.schema() } else { 1 },
        is_inheritable = true;
    /// How many due times may wait with `"concurrency": "queue"`; 0 stands for 1.
    queue_max: u64 = 0, 0..=100, "0", schema = |_| 3, example = "5";
    /// Limits of each process: `memory` for its own data, `cpu_seconds` of processor time,
    /// `open_files`, `processes` of its user, and the niceness `nice`, 0-19. Limits of the whole
    /// run: `total_memory` in use, `cpu_percent` of one processor, and `tasks`, its processes and
    /// threads. The last two need a node with cgroups.
    limits: Limits = Limits::default(), (), "{}", dkron = Some("mem_limit"),
        schema = Limits::schema, example = r#"{"total_memory": "256MiB", "cpu_seconds": 60}"#;
    /// How many bytes of output a run may leave on the disk of its node: the first and the last
    /// part of a longer output.
    output_limit: u64 = 16 << 20, 1 << 20..=1 << 40, "16777216", example = "33554432";
    /// How many due times the history of the job keeps.
    keep: u64 = 100, 0..=10_000, "100", example = "1000";
    /// Whether a run with an unknown outcome may be repeated. Retries and reruns then prefer
    /// another node.
    idempotent: bool = false, (), "false", example = "true";
    /// The recipients of notifications about the job; by default those in the configuration of the
    /// agent.
    notify: Vec<NotificationRule> = Vec::new(), (), "[]", is_secret = true,
        schema = notify::schema, example = r#"[{"mail": "ops@example.org", "after": 2}]"#,
        is_descriptive = true;
    /// The longest time from one success to the next, after which the job is late; by default this
    /// depends on the schedule.
    expect: Option<Duration> = None,
        OptionalDuration { range: MINUTE..=YEAR, zero_is_none: true }, EMPTY, schema = |_| 5,
        example = r#""26h""#;
    /// How long a run may take before a notification is sent; by default three times as long as
    /// the longest of the last successful runs, and six hours for the first runs.
    warn_after: Option<Duration> = None,
        OptionalDuration { range: SECOND..=YEAR, zero_is_none: true }, EMPTY, schema = |_| 5,
        example = r#""45m""#;
    /// Any text about the job; for information only.
    note: String = String::new(), NOTE_MAX_BYTES, EMPTY, example = r#""See the wiki""#,
        is_descriptive = true, is_inheritable = true, is_verbatim = true;
    /// Why the job is disabled; it is removed when the job is enabled.
    disabled_reason: String = String::new(), REASON_MAX_BYTES, EMPTY,
        schema = |_| Feature::DisabledReason.schema(), example = r#""Until the disk is replaced""#,
        is_suspension = true, is_descriptive = true, is_inheritable = true, is_verbatim = true;
    /// The exit codes with which a run has succeeded. 0 counts only if it is listed. An HTTP job
    /// cannot have this key.
    success_codes: ExitCodes = ExitCodes::ZERO, Empty::Refused, "[0]", schema = |_| 7,
        example = "[0, 24]";
    /// The names of secrets that the node of a run keeps, and how the process gets each: `file` in
    /// the directory `$CREDENTIALS_DIRECTORY`, `env:VARIABLE`, or for an HTTP job `header:NAME`. A
    /// run does not start without them.
    secrets: Secrets = Secrets::default(), (), "{}", schema = |_| 7,
        example = r#"{"db-password": "env:PGPASSWORD"}"#;
    /// When a disabled job is enabled again; it is removed when the job is enabled.
    disabled_until: Option<Wall> = None, (), "null", schema = |_| 8,
        example = r#""2030-01-31T08:00:00Z""#, is_suspension = true, is_descriptive = true,
        is_inheritable = true, is_time = true;
    /// The name of a lock that each run must hold. Runs of all jobs with this lock wait for each
    /// other, in order.
    lock: String = String::new(), NAME_MAX_BYTES, EMPTY, schema = |_| 8, example = r#""database""#;
    /// How many runs may hold the lock at once. All jobs with the lock must agree.
    lock_slots: u64 = 1, 1..=SLOTS_MAX, "1", schema = |_| 8, example = "2",
        // Whoever gives a lock no slots does not want it to have one.
        is_strict = true;
    /// Whether the cluster has one such lock, or each node its own. All jobs with the lock must
    /// agree.
    lock_scope: LockScope = LockScope::Cluster, (), "\"cluster\"", schema = |_| 8,
        example = r#""node""#;
    /// How long a run may wait for the lock or for its disabled job to be enabled, or a callback
    /// for a node or its turn at its receiver; after that it is recorded as missed.
    lock_timeout: Duration = DAY, SECOND..=7 * DAY, "\"24h0m0s\"", schema = |_| 8,
        example = r#""2h""#;
    /// Whether the other processes of a run are ended when its first process has exited. By default
    /// they continue, so that a job can start a service.
    kill_leftovers: bool = false, (), "false", schema = |_| Feature::Leftovers.schema(),
        example = "true";
    /// The user ID that `run_as_user` must have. The job does not run for a later account of that
    /// name with another ID, or if the account has expired. It is removed when the job gets another
    /// user.
    run_as_uid: Option<u32> = None, (), "null", schema = |_| Feature::Accounts.schema(),
        example = "1000", is_strict = true;
    /// The file in `jobs-dir` or `cron-dir` that defines the job, on the node in its tag `node`.
    /// Only that node sets this key, and only the file can change the job.
    source_file: String = String::new(), SOURCE_MAX_BYTES, EMPTY,
        schema = |_| Feature::NodeFiles.schema(), is_set_by_node = true,
        example = r#""/etc/bellwether/jobs.d/backup.conf""#;
    /// Whether the file in `source_file` disables the job. Only its node sets this key.
    source_disabled: bool = false, (), "false", schema = |_| Feature::NodeFiles.schema(),
        is_set_by_node = true, example = "true", is_descriptive = true;
    /// The systemd service that a run starts, in place of `command`. The policy of the launcher
    /// must list it.
    unit: String = String::new(), unit::NAME_MAX_BYTES, EMPTY,
        schema = |_| Feature::Units.schema(), example = r#""backup.service""#;
    /// Each node starts its run at its own offset from the due time, which is shorter than this
    /// and always the same. At most the shortest interval of the schedule.
    spread: Option<Duration> = None,
        OptionalDuration { range: SECOND..=DAY, zero_is_none: true }, EMPTY,
        schema = |_| Feature::Spread.schema(), example = r#""30m""#;
    /// The exit codes that mean that there was nothing to do. Such a run is skipped: it is not
    /// retried, and starts only the dependent jobs whose `parent_on` is `always`.
    skip_codes: ExitCodes = ExitCodes::NONE, Empty::Allowed, "[]",
        schema = |_| Feature::SkipCodes.schema(), example = "[75]", is_strict = true;
    /// The parameters that a manual run may set, each with a `default` and a `pattern`. The
    /// process gets their values as `BELLWETHER_PARAM_NAME`.
    params: Params = Params::default(), (), "{}", schema = |_| Feature::Inputs.schema(),
        example = r#"{"DAY": {"default": "yesterday", "pattern": "[0-9a-z-]+"}}"#;
    /// After which results of `parent_job` the job runs. `failure` means that the parent or an
    /// earlier step has failed, timed out, been killed or been lost; `always` adds a success and a
    /// skip code. The process gets the result as `BELLWETHER_PARENT_RESULT`.
    parent_on: ParentOn = ParentOn::Success, (), "\"success\"",
        schema = |_| Feature::Steps.schema(), example = r#""always""#;
    /// On how many nodes at a time the job runs, in order of name; 0 means on all at once. After
    /// the first failure no further node starts, and a rerun resumes.
    rolling: u64 = 0, 0..=TARGETS_MAX, "0", schema = |_| Feature::Steps.schema(), example = "1";

    // A new row goes to the end.
}

/// The meaning of a stored definition without any keys. It does not depend on the defaults of new
/// jobs, so those defaults can change.
pub(super) static STORED_DEFAULTS: LazyLock<Spec> = LazyLock::new(|| {
    let mut spec = Spec::blank();
    for field in ALL_FIELDS {
        if let Ok(json) = serde_json::from_str(field.stored_default) {
            let _ = (field.read)(&mut spec, field.key, &json);
        }
    }
    spec
});

/// The defaults of a new job.
pub(super) static NEW_JOB: LazyLock<Spec> = LazyLock::new(Spec::default);

impl JobField {
    /// The field with this key.
    pub fn named(key: &str) -> Option<&'static Self> {
        ALL_FIELDS.iter().find(|field| field.key == key)
    }

    /// The value as JSON.
    pub(super) fn json(&self, spec: &Spec) -> Vec<u8> {
        let mut out = Vec::new();
        (self.write)(spec, &mut out);
        out
    }

    /// Replaces each [`MASK`] in a secret field by the text that `stored` has under the same name.
    ///
    /// # Errors
    /// If `stored` has no text under that name.
    pub(super) fn unmask(&self, spec: &mut Spec, stored: &Spec) -> Result<(), DefinitionError> {
        if !self.is_secret {
            return Ok(());
        }
        if (self.texts)(spec).iter().all(|(_, text)| *text != MASK) {
            return Ok(());
        }
        let rules = notify::counterparts(&spec.notify, &stored.notify);
        let mut masked = (self.texts)(spec);
        masked.retain(|(_, text)| *text == MASK);
        let mut stored = Spec { notify: rules, ..stored.clone() };
        let mut old = (self.texts)(&mut stored);
        for (name, text) in masked {
            let Some((_, old)) = old.iter_mut().find(|(old, _)| *old == name) else {
                let name = shown_name(name);
                let why = "has a masked value, but no stored value to keep";
                return Err(DefinitionError::new(format!("{}.{name}", self.key), why));
            };
            text.clone_from(old);
        }
        Ok(())
    }

    /// The description of the field in the manual: its meaning, the allowed values, and the default
    /// of new jobs if there is one.
    pub fn manual(&self) -> String {
        let meaning = self.meaning.trim().replace('`', "'");
        let bounds = (self.describe)();
        if self.example.is_empty() {
            return format!("{meaning} This is {bounds}.");
        }
        let default = String::from_utf8(self.json(&Spec::default())).unwrap_or_default();
        let default = match &*default {
            "" | EMPTY | "{}" | "null" => String::new(),
            value => format!(" Default: {value}."),
        };
        format!("{meaning} Value: {bounds}.{default}")
    }
}

impl Spec {
    /// Checks the rules that go beyond the type of a single field and depend only on the
    /// definition.
    ///
    /// # Errors
    /// The first rule that is broken.
    pub(super) fn check(&self) -> Result<(), DefinitionError> {
        check_job_name(&self.name).map_err(|why| DefinitionError::new("name", why.to_string()))?;
        if !self.cwd.is_empty() && !self.cwd.starts_with('/') {
            let why = "is not an absolute path; begin it with \"/\"";
            return Err(DefinitionError::new("cwd", why));
        }
        check_user(&self.run_as_user)?;
        if self.run_as_uid.is_some() && self.run_as_user.is_empty() {
            return Err(DefinitionError::new("run_as_uid", "needs the name in run_as_user"));
        }
        if !self.lock.is_empty() {
            check_job_name(&self.lock).map_err(|why| DefinitionError::new("lock", why))?;
        }
        if self.run_on == RunOn::Parent && self.parent_job.is_empty() {
            return Err(DefinitionError::new("run_on", "\"parent\" needs the key parent_job"));
        }
        if self.parent_on != ParentOn::Success && self.parent_job.is_empty() {
            return Err(DefinitionError::new("parent_on", "needs the key parent_job"));
        }
        self.check_rolling()?;
        self.exit_meanings().check(self.executor)?;
        self.check_unit()?;
        self.params.check(self.executor)?;
        self.secrets.check(self.executor, &self.env)?;
        let config = &self.executor_config;
        let is_doubled =
            |field: &&JobField| field.dkron.is_some_and(|key| config.contains_key(key));
        if let Some(JobField { key, .. }) = ALL_FIELDS.iter().find(is_doubled) {
            let why = format!("belongs under the key {key}");
            return Err(DefinitionError::new(format!("executor_config.{key}"), why));
        }
        // Dkron's `executor_config` separates variables by commas, so a name with a comma is
        // ambiguous.
        if self.env.keys().any(|name| name.contains(['=', ','])) {
            let why = "the name of a variable must not hold \"=\" or \",\"";
            return Err(DefinitionError::new("env", why));
        }
        let is_wrong =
            |tag: &str| split_tag(tag).1.is_some_and(|n| !(1..=TARGETS_MAX).contains(&n));
        if let Some((key, _)) = self.tags.iter().find(|(_, tag)| is_wrong(tag)) {
            let why = format!("the count is out of range 1-{TARGETS_MAX}");
            return Err(DefinitionError::new(format!("tags.{}", shown_name(key)), why));
        }
        Ok(())
    }

    /// Refuses the keys that would decide the order of the nodes of a roll in another way.
    pub(super) fn check_rolling(&self) -> Result<(), DefinitionError> {
        let why = if self.rolling == 0 {
            return Ok(());
        } else if self.run_on != RunOn::All || self.counted_tag().is_some() {
            "needs run_on = all, and tags without a count"
        } else if self.spread.is_some() {
            "cannot be combined with spread; remove one of them"
        } else if matches!(self.concurrency, Concurrency::Queue | Concurrency::Replace) {
            "cannot be combined with concurrency = queue or replace, because a due time that finds \
             a roll open is skipped"
        } else {
            return Ok(());
        };
        Err(DefinitionError::new("rolling", why))
    }

    /// The program and its arguments, without redirections at the end of the command. The list is
    /// never empty.
    ///
    /// # Errors
    /// The mistake in `command` and its position. A validated definition never causes an error.
    pub fn argv(&self) -> Result<Vec<String>, Diagnostic> {
        if let Some(shell) = self.shell.path() {
            let mut argv = vec![shell.to_owned()];
            if self.shell == Shell::Bash {
                argv.extend(["-o".into(), "pipefail".into()]);
            }
            argv.extend(["-c".into(), self.command.clone()]);
            return Ok(argv);
        }
        let words = command_words(&self.command)?.into_argv();
        match words.first() {
            Some(program) if !program.is_empty() => Ok(words),
            Some(_) | None => Err(Diagnostic::new(0, 0, "names no program")),
        }
    }

    /// What the exit codes of the job mean.
    pub fn exit_meanings(&self) -> ExitMeanings {
        ExitMeanings { success: self.success_codes, skip: self.skip_codes }
    }

    /// Whether each node has its own run, which no other node may take over.
    pub fn runs_on_each(&self) -> bool {
        matches!(self.run_on, RunOn::All | RunOn::Parent) && self.counted_tag().is_none()
    }

    /// The tag with the lowest count: its key and that count. `None` if no tag has a count.
    pub fn counted_tag(&self) -> Option<(&str, u64)> {
        let counts =
            self.tags.iter().filter_map(|(key, value)| Some((key.as_str(), split_tag(value).1?)));
        counts.min_by_key(|&(_, count)| count)
    }
}

/// Splits a tag into its value and the count after its last colon: `web:2` gives `web` and 2.
pub fn split_tag(value: &str) -> (&str, Option<u64>) {
    match value.rsplit_once(':') {
        Some((start, count)) if !count.is_empty() && count.bytes().all(|b| b.is_ascii_digit()) => {
            // A number that overflows is out of range anyway.
            (start, Some(count.parse().unwrap_or(u64::MAX)))
        }
        Some(_) | None => (value, None),
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::testing::random_spec;

    #[test]
    fn each_available_field_has_a_valid_example() {
        for field in ALL_FIELDS {
            let key = field.key;
            let meaning = field.meaning.trim();
            assert!(meaning.ends_with('.') && meaning.len() > 10, "{key}: {meaning}");
            let is_available = !field.json(&Spec::default()).is_empty();
            assert_eq!(is_available, !field.example.is_empty(), "{key}");
            if is_available {
                let example = serde_json::from_str(field.example).expect(key);
                assert_eq!((field.read)(&mut Spec::default(), key, &example), Ok(()));
            }
        }
    }

    /// [`random_spec`] sets every field, so this test finds fields that are not stored.
    #[test]
    fn every_field_is_stored_except_unsupported_ones() {
        let mut stored = std::collections::BTreeSet::new();
        for seed in 0..500 {
            let spec = random_spec(&mut Rng::new(seed));
            stored.extend(
                bellwether_json::read_object(&spec.to_bytes())
                    .unwrap()
                    .into_iter()
                    .map(|(key, _)| key),
            );
        }
        for field in ALL_FIELDS.iter().filter(|field| !field.is_set_by_node) {
            let is_stored = !field.json(&Spec::default()).is_empty();
            assert_eq!(stored.contains(field.key), is_stored, "{}", field.key);
        }
    }

    #[test]
    fn only_secrets_are_masked() {
        for seed in 0..500 {
            let spec = random_spec(&mut Rng::new(seed));
            let masked = spec.masked();
            assert!(masked.env.values().all(|value| value == MASK), "seed {seed}");
            assert!(masked.env.keys().eq(spec.env.keys()), "seed {seed}");
            let mut hidden = masked.notify.iter().map(|rule| (&*rule.command, &*rule.webhook));
            assert!(hidden.all(|(command, url)| ["", MASK].contains(&command) && url == MASK));
            let env = spec.env.clone();
            let notify = spec.notify.clone();
            let mut config = masked.executor_config.iter();
            assert!(config.all(|(key, text)| key == "url" || text == MASK), "seed {seed}");
            let executor_config = spec.executor_config.clone();
            assert_eq!(Spec { env, notify, executor_config, ..masked }, spec, "seed {seed}");
        }
    }
}
