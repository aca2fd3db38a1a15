//! The parameters that requests may have, in the query or as keys of the body.
//!
//! Handlers read a query only through these rows, and the table of routes names those of each
//! route. The description of the API has the same rows.

use serde_json::{Value, json};

use bellwether_job::fields::value::Word as _;

use crate::types::{ATTENTION, ExecutionState, JobStateName, Stage};
use crate::{ApiError, ErrorCode};

/// One parameter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Param {
    pub(crate) key: &'static str,
    pub(crate) kind: ParamKind,
    /// What it does, as a sentence without a full stop.
    pub(crate) help: &'static str,
}

/// The values of a parameter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ParamKind {
    /// It is on with any value or none, unless that [`is_false`].
    Flag,
    /// A flag of Dkron, which is on whatever its value is.
    DkronFlag,
    /// A whole number.
    Number,
    Text,
    /// One of these words, in any letter case.
    Word(&'static [&'static str]),
    /// Some of these words, separated by commas.
    Words(&'static [&'static str]),
    /// A time in one of the forms of [`bellwether_cron::moment`].
    Time,
    /// Texts by name: `key[name]=text`.
    Texts,
    /// A list of names in a body, or one name.
    Names,
}

impl Param {
    /// Whether `key` in a query gives this parameter.
    fn is_given_by(&self, key: &str) -> bool {
        match self.kind {
            ParamKind::Texts => self.name_in(key).is_some(),
            _ => key == self.key,
        }
    }

    /// The name in `key`, if that is this parameter in the form `key[name]`.
    pub(super) fn name_in<'k>(&self, key: &'k str) -> Option<&'k str> {
        key.strip_prefix(self.key)?.strip_prefix('[')?.strip_suffix(']')
    }

    /// The 400 error for this parameter. `detail` continues a sentence that begins with the key.
    pub(crate) fn invalid(&self, detail: impl Into<String>) -> ApiError {
        ApiError::new(ErrorCode::BadQuery, detail).in_parameter(self.key)
    }

    /// Names this parameter as the cause of `error`, whose message stays as it is.
    pub(crate) fn blame(&self, mut error: ApiError) -> ApiError {
        error.parameter = Some(self.key.into());
        error
    }
}

impl ParamKind {
    /// The JSON Schema of the value.
    pub(crate) fn schema(self) -> Value {
        match self {
            Self::Flag | Self::DkronFlag | Self::Text => json!({ "type": "string" }),
            Self::Time => {
                let examples = ["2026-01-02T03:04:05Z", "2026-01-02", "3:00", "yesterday", "90m"];
                json!({ "type": "string", "examples": examples })
            }
            Self::Number => json!({ "type": "integer", "minimum": 0 }),
            Self::Word(words) => json!({ "type": "string", "enum": words }),
            Self::Words(words) => {
                json!({ "type": "array", "items": { "type": "string", "enum": words } })
            }
            Self::Texts => {
                json!({ "type": "object", "additionalProperties": { "type": "string" } })
            }
            Self::Names => json!({ "type": "array", "items": { "type": "string" } }),
        }
    }
}

/// The one that `key` gives in the query of a route with these `params`. Every route tolerates
/// [`PRETTY`] and [`CONSISTENT`].
pub(super) fn given_by<'p>(params: &'p [Param], key: &str) -> Option<&'p Param> {
    params.iter().chain(&[PRETTY, CONSISTENT]).find(|param| param.is_given_by(key))
}

/// Whether `key` means nothing to such a route. Keys that begin with `_` are left to clients that
/// defeat caches.
pub(super) fn is_unknown(params: &[Param], key: &str) -> bool {
    !key.starts_with('_') && given_by(params, key).is_none()
}

/// Whether `value` turns a flag off. HTTP libraries write a false option in these ways.
pub(crate) fn is_false(value: &str) -> bool {
    ["false", "0", "no", "off"].iter().any(|word| word.eq_ignore_ascii_case(value))
}

const fn dkron_flag(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::DkronFlag, help }
}

const fn flag(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::Flag, help }
}

const fn number(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::Number, help }
}

const fn text(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::Text, help }
}

const fn time(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::Time, help }
}

const fn texts(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::Texts, help }
}

const fn word(key: &'static str, words: &'static [&'static str], help: &'static str) -> Param {
    Param { key, kind: ParamKind::Word(words), help }
}

/// The names of the states of jobs, followed by [`ATTENTION`].
const fn job_states() -> [&'static str; JobStateName::WORDS.len() + 1] {
    let mut words = [ATTENTION; JobStateName::WORDS.len() + 1];
    let mut at = 0;
    while at < JobStateName::WORDS.len() {
        words[at] = JobStateName::WORDS[at].1;
        at += 1;
    }
    words
}

const fn stages() -> [&'static str; Stage::WORDS.len()] {
    let mut words = [""; Stage::WORDS.len()];
    let mut at = 0;
    while at < words.len() {
        words[at] = Stage::WORDS[at].1;
        at += 1;
    }
    words
}

const fn sort(keys: &'static [&'static str]) -> Param {
    word("_sort", keys, "The key to sort by")
}

/// Every request may have this.
pub(crate) const PRETTY: Param = dkron_flag("pretty", "Indent the response");
/// Every read of the replicated state may have this.
pub(crate) const CONSISTENT: Param =
    flag(crate::CONSISTENT, "Include every change that was confirmed before the request");

/// Every change may have this.
pub(crate) const DRY_RUN: Param = flag(
    "dry-run",
    "Validate and respond, but change nothing; the value effect adds the key effect",
);

pub(crate) const START: Param = number("_start", "The first item to show, from 0");
pub(crate) const END: Param = number("_end", "The item after the last one to show");
pub(crate) const ORDER: Param = word("_order", &["ASC", "DESC"], "The direction of the order");
pub(super) const CALLBACK_FILTERS: [Param; 4] = [KIND, RECEIVER, STAGE, HTTP_STATUS];
/// What [`crate::response::paging::Page`] reads.
pub(super) const PAGE: [Param; 3] = [START, END, ORDER];

pub(crate) const JOB_SORT: Param = sort(&[
    "id",
    "name",
    "displayname",
    "schedule",
    "success_count",
    "error_count",
    "last_success",
    "last_error",
    "next",
]);
pub(crate) const RUN_SORT: Param =
    sort(&["id", "group", "started_at", "finished_at", "attempt", "state"]);
pub(crate) const OPEN_RUN_SORT: Param = sort(&["id", "group", "started_at", "job_name"]);
pub(crate) const MEMBER_SORT: Param = sort(&["id", "Name", "Status"]);

pub(crate) const TEXT: Param =
    text("q", "Only jobs with this substring in name or displayname, case-insensitive");
pub(crate) const NAME_PART: Param =
    text("q", "Only jobs with this substring in the name, case-insensitive");
pub(crate) const STATUS: Param = word(
    "status",
    &["untriggered", "running", "success", "failed", "partially_failed", "failing"],
    "Only jobs whose last run had this outcome, or that are running; failing excludes disabled \
     jobs",
);
pub(crate) const JOB_STATE: Param =
    word("state", &job_states(), "Only jobs to which this state applies, or that need attention");
pub(crate) const GROUP: Param = text("group", "Only the jobs of the groups with this name");
pub(crate) const GROUPED: Param =
    flag("grouped", "Show the jobs from the same section of the same file as one item");
pub(crate) const DISABLED: Param =
    word("disabled", &["true", "false"], "Only jobs that are disabled, or that are not");
pub(crate) const METADATA: Param = texts("metadata", "Only jobs with these metadata");
pub(crate) const TAGS: Param = texts("tags", "Only jobs with these tags");
pub(crate) const USER: Param = text("user", "Only jobs with this run_as_user");
pub(crate) const ON_NODE: Param = text("node", "Only jobs that this node may run");
pub(crate) const KIND: Param =
    word("kind", &["job", "callback"], "Only the callbacks, or only the other jobs");
pub(crate) const RECEIVER: Param =
    text("receiver", "Only the callbacks to this receiver; its scheme may be left out");
pub(crate) const STAGE: Param = Param {
    key: "stage",
    kind: ParamKind::Words(&stages()),
    help: "Only one-off jobs in these stages",
};
pub(crate) const HTTP_STATUS: Param = text(
    "http_status",
    "Only HTTP jobs whose last attempt got one of these statuses, separated by commas; none \
     stands for no response",
);
/// What [`crate::response::paging::JobQuery`] reads besides these.
pub(super) const JOB_FILTERS: [Param; 9] =
    [TEXT, STATUS, JOB_STATE, DISABLED, METADATA, TAGS, USER, GROUP, ON_NODE];
/// The router applies this one, by narrowing the scope of the caller.
pub(crate) const OF_USER: Param =
    text("user", "Responds as if only the jobs with this run_as_user existed");
/// The router applies the others too, if a route takes [`OF_METADATA`].
pub(super) const SELECTORS: [Param; 8] =
    [OF_USER, TEXT, OF_METADATA, TAGS, KIND, RECEIVER, STAGE, HTTP_STATUS];
pub(crate) const OF_METADATA: Param =
    texts("metadata", "Only jobs with these metadata; the nodes are all shown");

pub(crate) const MASKED: Param =
    flag("masked", "Mask the secrets of a definition, even if the caller may see them");
pub(crate) const FIELDS: Param =
    text("fields", "Only these keys of each object, separated by commas");

pub(crate) const STATE: Param = Param {
    key: "state",
    kind: ParamKind::Words(&all_and_states()),
    help: "Only executions in these states; by default those that may have started",
};
pub(crate) const JOB: Param = text("job", "Only this job");
pub(crate) const NODE: Param = text("node", "Only executions on this node");
pub(crate) const SINCE: Param = time("since", "Only executions that started then or later");
pub(crate) const UNTIL: Param = time("until", "Only executions that started then or earlier");
pub(crate) const BEFORE: Param =
    text("before", "Only executions that follow this one in the list: its id, or its group");

pub(crate) const ENDED_SINCE: Param = time("since", "Add the incidents that ended then or later");
pub(crate) const EXECUTION: Param =
    text("execution", "Only the incident whose first or last run has this id");
pub(crate) const INCIDENT_STATE: Param = Param {
    key: "state",
    kind: ParamKind::Words(&["open", "recovered", "acknowledged", "ended"]),
    help: "Only incidents in these states; without since, the default is open",
};

pub(super) const LOCAL_ZONE: Param =
    text("timezone", "The time zone of times without an offset; by default that of the server");
pub(crate) const DUE_UNTIL: Param = time("until", "The last due time; in 24 hours by default");
pub(crate) const PLAN: Param = flag(
    "plan",
    "Add the key plan, the due times that a pause covers, and the parents of selected jobs",
);
pub(crate) const FROM: Param = time("from", "The beginning; 12 hours ago by default");
pub(crate) const REACHES: Param = time("until", "The end; in 12 hours by default");
pub(crate) const FREQUENT: Param = word(
    "frequent",
    &["true", "false"],
    "Of all jobs, only those that run more often than hourly, or only the others",
);
pub(crate) const WITHOUT_NEXT: Param =
    flag("without-next", "Leave next null, which saves sorting all jobs at the first request");
pub(crate) const DAYS: Param = number("days", "How many days to show; 30 by default, at most 365");
pub(crate) const STEP: Param = text("step", "The length of a step, such as 15m, the default");
pub(crate) const RECEIVER_STEP: Param =
    text("step", "Add the key steps, with steps of this length, such as 15m");

pub(crate) const OUTPUT_MAX: Param =
    number("output_size_limit", "How many bytes of each output to show, from the end");
pub(crate) const FOLLOW: Param = flag("follow", "Continue until the run ends");

pub(crate) const AT: Param =
    time("at", "The time or day to explain, in the job's time zone, or the id of an execution");
pub(crate) const READER_ZONE: Param =
    text("timezone", "The text names the job's zone if it differs from this one, or the server's");
pub(crate) const WHO: Param = text("who", "Only changes by this user or token");
pub(crate) const SUBJECT: Param = text("name", "Only changes of this job or node");
pub(crate) const ACTION: Param = word("action", &ACTIONS, "Only changes of this kind");

pub(crate) const AUDIT_FILTERS: [Param; 4] = [WHO, SUBJECT, JOB, ACTION];
pub(crate) const LOGGED_SINCE: Param = time("since", "Only entries of this time or later");
pub(crate) const LOGGED_UNTIL: Param = time("until", "Only entries of this time or earlier");
pub(crate) const AFTER_ENTRY: Param =
    number("after", "Begin after the entry with this number; by default with the oldest one");
pub(crate) const BEFORE_ENTRY: Param =
    number("before", "Begin before the entry with this number, and list the newest first");
pub(crate) const ENTRIES: Param =
    number("count", "How many entries to show at most; 1,000 by default");

pub(crate) const SCHEMA: Param =
    text("schema", "Only the schema of this name, such as JobDefinition");

pub(crate) const COUNT: Param = number("count", "How many times to show; 1 by default");
pub(crate) const SCHEDULE: Param = text("schedule", "The schedule");
pub(crate) const TIMEZONE: Param = text("timezone", "The time zone of the schedule");
pub(crate) const EXPLAIN: Param =
    flag("explain", "Also show the schedule in words, warnings, and how many jobs are due then");
pub(crate) const NAME: Param = text("name", "The name of the job, on which ~ depends");

pub(crate) const RUN_ON_CREATE: Param = dkron_flag("runoncreate", "Also run the job once");
pub(crate) const OWED_SINCE: Param =
    time("since", "Catch up the undecided due times after this time, as after an outage");
pub(crate) const EXTEND: Param =
    flag("extend", "Change nothing if an earlier suspension lasts at least as long");
pub(crate) const KILL: Param =
    flag("kill", "Also kill the open runs and leftover processes of the job");
pub(crate) const WITHDRAW: Param =
    flag("kill", "Withdraw the call or retry that a callback still waits to send");
pub(crate) const FORCE: Param = flag("force", "Run the job even if the cluster is paused");
pub(crate) const FORCE_RERUN: Param =
    flag("force", "Rerun even if the cluster is paused, or a lost run may still be running");
pub(crate) const DUE_AT: Param =
    time("at", "The due time to repeat, or its day; a callback needs none");
pub(crate) const ALL_DUE: Param =
    flag("all", "Take each past due time of the schedule, whatever has become of it");
pub(crate) const DUE_SINCE: Param = time("since", "Only due times then or later");
pub(crate) const DUE_BEFORE: Param =
    time("until", "Only due times then or earlier; a date includes its day");
pub(crate) const WAIT: Param = text(
    crate::WAIT,
    "Return the executions when all have ended, or 202 after this timeout, such as 90s",
);
pub(crate) const REPLACE: Param = flag("replace", "Delete all jobs that the body does not have");
pub(crate) const SET: Param = text("set", "The set to which the jobs belong");
pub(crate) const ADOPT: Param = flag("adopt", "Take over jobs that are not of the set");
pub(crate) const KEEP_DISABLED: Param =
    flag("keep-disabled", "With apply, also keep a suspension that has no end");
pub(crate) const PRUNE: Param = flag("prune", "Delete the jobs of the set that the body lacks");
pub(crate) const APPLY: Param = flag(
    "apply",
    "Give new jobs the default-run-on of the leader, and keep a suspension that has an end",
);
pub(crate) const DELETE_UP_TO: Param =
    number("delete-up-to", "How many jobs prune may delete, even if they are most of the set");
pub(crate) const PARTIAL: Param = flag("partial", "Skip invalid jobs, and restore the others");
pub(crate) const VOTER: Param = flag("voter", "The node is ready only if it also has a vote");
pub(crate) const CLUSTER: Param =
    flag("cluster", "Return the leader's view, which has more details of jobs and nodes");

const fn names(key: &'static str, help: &'static str) -> Param {
    Param { key, kind: ParamKind::Names, help }
}

// Keys of bodies.
pub(crate) const NOTE: Param = text("note", "A note that says why");
pub(crate) const ENDS_AFTER: Param = text("for", "How long it lasts, such as 90m or 2d");
pub(crate) const ENDS_AT: Param = time("until", "When it ends");
pub(crate) const BEGINS_AT: Param = time("from", "When it begins; by default at once");
pub(crate) const SILENCE_KEYS: [Param; 4] = [BEGINS_AT, ENDS_AFTER, ENDS_AT, NOTE];
pub(crate) const VERSION: Param =
    number("version", "The version to store again; by default the last one that differs");
pub(super) const JOB_NOTE: Param = text("note", "Replaces the note of the job");
pub(crate) const REASON: Param =
    text("reason", "Why the job is disabled; kept until it is enabled");
pub(crate) const ACK_REASON: Param = text("reason", "Why nothing is left to do; required");
pub(crate) const ACK_NODE: Param = text("node", "Only the incidents of this node; by default all");
pub(crate) const ADD: Param = names("add", "The servers to add as voters");
pub(crate) const REMOVE: Param = names("remove", "The voters to remove");
pub(crate) const OLD: Param = text("old", "The voter to replace");
pub(crate) const NEW: Param = text("new", "The server that replaces it");
pub(crate) const TO: Param = text("to", "The voter that is to lead; by default any");

/// The actions of the entries in all parts of the audit log.
pub const ACTIONS: [&str; 33] = [
    "create",
    "change",
    "enable",
    "disable",
    "delete",
    "run",
    "clear_history",
    "kill",
    "forget",
    "restore",
    "pause",
    "unpause",
    "drain",
    "undrain",
    "remove_node",
    "change_voters",
    "rollback",
    "rerun",
    "silence",
    "unsilence",
    "acknowledge",
    "clear_versions",
    "leave",
    "recover",
    "join",
    "change_node",
    "start",
    "stop",
    "grant",
    "revoke",
    "backup",
    "transfer",
    bellwether_scheduler::audit::REFUSE,
];

/// `all`, followed by the names of the states.
const fn all_and_states() -> [&'static str; ExecutionState::WORDS.len() + 1] {
    let mut all = ["all"; ExecutionState::WORDS.len() + 1];
    let mut at = 0;
    while at < ExecutionState::WORDS.len() {
        all[at + 1] = ExecutionState::WORDS[at].1;
        at += 1;
    }
    all
}
pub(crate) const PARAMS: Param = Param {
    key: "params",
    kind: ParamKind::Texts,
    help: "The values of parameters of the job, by name",
};
