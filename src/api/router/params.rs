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
pub(crate) struct RouteParam {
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
    /// Names. A body has a list of them, or one; a query repeats the key.
    Names,
}

impl RouteParam {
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
pub(super) fn given_by<'p>(params: &'p [RouteParam], key: &str) -> Option<&'p RouteParam> {
    params.iter().chain(&[PRETTY, CONSISTENT]).find(|param| param.is_given_by(key))
}

/// Whether `key` means nothing to such a route. Keys that begin with `_` are left to clients that
/// defeat caches.
pub(super) fn is_unknown(params: &[RouteParam], key: &str) -> bool {
    !key.is_empty() && !key.starts_with('_') && given_by(params, key).is_none()
}

/// Whether `value` turns a flag off. HTTP libraries write a false option in these ways.
pub(crate) fn is_false(value: &str) -> bool {
    ["false", "0", "no", "off"].iter().any(|word| word.eq_ignore_ascii_case(value))
}

const fn dkron_flag(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::DkronFlag, help }
}

const fn flag(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Flag, help }
}

const fn number(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Number, help }
}

const fn text(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Text, help }
}

const fn time(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Time, help }
}

const fn texts(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Texts, help }
}

const fn word(key: &'static str, words: &'static [&'static str], help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Word(words), help }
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

const fn sort(keys: &'static [&'static str]) -> RouteParam {
    word("_sort", keys, "The key to sort by")
}

/// Every request may have this.
pub(crate) const PRETTY: RouteParam = dkron_flag("pretty", "Indent the response");
/// Every read of the replicated state may have this.
pub(crate) const CONSISTENT: RouteParam =
    flag(crate::CONSISTENT, "Include every change that was confirmed before the request");

/// Every change may have this.
pub(crate) const DRY_RUN: RouteParam = flag(
    "dry-run",
    "Validate and respond, but change nothing; the value effect adds the key effect",
);

pub(crate) const START: RouteParam = number("_start", "The first item to show, from 0");
pub(crate) const END: RouteParam = number("_end", "The item after the last one to show");
pub(crate) const ORDER: RouteParam = word("_order", &["ASC", "DESC"], "The direction of the order");
pub(super) const CALLBACK_FILTERS: [RouteParam; 4] = [KIND, RECEIVER, STAGE, HTTP_STATUS];
/// What [`crate::response::paging::Page`] reads.
pub(super) const PAGE: [RouteParam; 3] = [START, END, ORDER];

pub(crate) const JOB_SORT: RouteParam = sort(&[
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
pub(crate) const RUN_SORT: RouteParam =
    sort(&["id", "group", "started_at", "finished_at", "attempt", "state"]);
pub(crate) const OPEN_RUN_SORT: RouteParam = sort(&["id", "group", "started_at", "job_name"]);
pub(crate) const MEMBER_SORT: RouteParam = sort(&["id", "Name", "Status"]);

pub(crate) const TEXT: RouteParam =
    text("q", "Only jobs with this substring in name or displayname, case-insensitive");
pub(crate) const IDS: RouteParam =
    names("id", "Only the jobs with these names; repeat the parameter for each");
pub(crate) const STATUS: RouteParam = word(
    "status",
    &["untriggered", "running", "success", "failed", "partially_failed", "failing"],
    "Only jobs whose last run had this outcome, or that are running; failing excludes disabled \
     jobs",
);
pub(crate) const JOB_STATE: RouteParam =
    word("state", &job_states(), "Only jobs to which this state applies, or that need attention");
pub(crate) const GROUP: RouteParam = text("group", "Only the jobs of the groups with this name");
pub(crate) const GROUPED: RouteParam =
    flag("grouped", "Show the jobs from the same section of the same file as one item");
pub(crate) const DISABLED: RouteParam =
    word("disabled", &["true", "false"], "Only jobs that are disabled, or that are not");
pub(crate) const METADATA: RouteParam = texts("metadata", "Only jobs with these metadata");
pub(crate) const TAGS: RouteParam = texts("tags", "Only jobs with these tags");
pub(crate) const USER: RouteParam = text("user", "Only jobs with this run_as_user");
pub(crate) const ON_NODE: RouteParam = text("node", "Only jobs that this node may run");
pub(crate) const KIND: RouteParam =
    word("kind", &["job", "callback"], "Only the callbacks, or only the other jobs");
pub(crate) const RECEIVER: RouteParam =
    text("receiver", "Only the callbacks to this receiver; its scheme may be left out");
pub(crate) const STAGE: RouteParam = RouteParam {
    key: "stage",
    kind: ParamKind::Words(&stages()),
    help: "Only one-off jobs in these stages",
};
pub(crate) const HTTP_STATUS: RouteParam = text(
    "http_status",
    "Only HTTP jobs whose last attempt got one of these statuses, separated by commas; none \
     stands for no response",
);
/// What [`crate::response::paging::JobQuery`] reads besides these.
pub(super) const JOB_FILTERS: [RouteParam; 10] =
    [IDS, TEXT, STATUS, JOB_STATE, DISABLED, METADATA, TAGS, USER, GROUP, ON_NODE];
/// The router applies this one, by narrowing the scope of the caller.
pub(crate) const OF_USER: RouteParam =
    text("user", "Responds as if only the jobs with this run_as_user existed");
/// The router applies the others too, if a route takes [`OF_METADATA`].
pub(super) const SELECTORS: [RouteParam; 8] =
    [OF_USER, TEXT, OF_METADATA, TAGS, KIND, RECEIVER, STAGE, HTTP_STATUS];
pub(crate) const OF_METADATA: RouteParam =
    texts("metadata", "Only jobs with these metadata; the nodes are all shown");

pub(crate) const MASKED: RouteParam =
    flag("masked", "Mask the secrets of a definition, even if the caller may see them");
pub(crate) const FIELDS: RouteParam =
    text("fields", "Only these keys of each object, separated by commas");

pub(crate) const STATE: RouteParam = RouteParam {
    key: "state",
    kind: ParamKind::Words(&all_and_states()),
    help: "Only executions in these states; by default those that may have started",
};
pub(crate) const JOB: RouteParam = text("job", "Only this job");
pub(crate) const JOB_AGAIN: RouteParam =
    text("jobs", "Has no effect; the dashboard of Dkron repeats the job here");
pub(crate) const NODE: RouteParam = text("node", "Only executions on this node");
pub(crate) const SINCE: RouteParam = time("since", "Only executions that started then or later");
pub(crate) const UNTIL: RouteParam = time("until", "Only executions that started then or earlier");
pub(crate) const BEFORE: RouteParam =
    text("before", "Only executions that follow this one in the list: its id, or its group");

pub(crate) const ENDED_SINCE: RouteParam =
    time("since", "Add the incidents that ended then or later");
pub(crate) const EXECUTION: RouteParam =
    text("execution", "Only the incident whose first or last run has this id");
pub(crate) const INCIDENT_STATE: RouteParam = RouteParam {
    key: "state",
    kind: ParamKind::Words(&["open", "recovered", "acknowledged", "ended"]),
    help: "Only incidents in these states; without since, the default is open",
};

pub(super) const LOCAL_ZONE: RouteParam =
    text("timezone", "The time zone of times without an offset; by default that of the server");
pub(crate) const DUE_UNTIL: RouteParam = time("until", "The last due time; in 24 hours by default");
pub(crate) const PLAN: RouteParam = flag(
    "plan",
    "Add the key plan, the due times that a pause covers, and the parents of selected jobs",
);
pub(crate) const FROM: RouteParam = time("from", "The beginning; 12 hours ago by default");
pub(crate) const REACHES: RouteParam = time("until", "The end; in 12 hours by default");
pub(crate) const FREQUENT: RouteParam = word(
    "frequent",
    &["true", "false"],
    "Of all jobs, only those that run more often than hourly, or only the others",
);
pub(crate) const WITHOUT_NEXT: RouteParam =
    flag("without-next", "Leave next null, which saves sorting all jobs at the first request");
pub(crate) const DAYS: RouteParam =
    number("days", "How many days to show; 30 by default, at most 365");
pub(crate) const STEP: RouteParam = text("step", "The length of a step, such as 15m, the default");
pub(crate) const RECEIVER_STEP: RouteParam =
    text("step", "Add the key steps, with steps of this length, such as 15m");

pub(crate) const OUTPUT_MAX: RouteParam =
    number("output_size_limit", "How many bytes of each output to show, from the end");
pub(crate) const FOLLOW: RouteParam = flag("follow", "Continue until the run ends");

pub(crate) const AT: RouteParam =
    time("at", "The time or day to explain, in the job's time zone, or the id of an execution");
pub(crate) const READER_ZONE: RouteParam =
    text("timezone", "The text names the job's zone if it differs from this one, or the server's");
pub(crate) const WHO: RouteParam = text("who", "Only changes by this user or token");
pub(crate) const SUBJECT: RouteParam = text("name", "Only changes of this job or node");
pub(crate) const ACTION: RouteParam = word("action", &ACTIONS, "Only changes of this kind");

pub(crate) const AUDIT_FILTERS: [RouteParam; 4] = [WHO, SUBJECT, JOB, ACTION];
pub(crate) const LOGGED_SINCE: RouteParam = time("since", "Only entries of this time or later");
pub(crate) const LOGGED_UNTIL: RouteParam = time("until", "Only entries of this time or earlier");
pub(crate) const AFTER_ENTRY: RouteParam =
    number("after", "Begin after the entry with this number; by default with the oldest one");
pub(crate) const BEFORE_ENTRY: RouteParam =
    number("before", "Begin before the entry with this number, and list the newest first");
pub(crate) const ENTRIES: RouteParam =
    number("count", "How many entries to show at most; 1,000 by default");

pub(crate) const SCHEMA: RouteParam =
    text("schema", "Only the schema of this name, such as JobDefinition");

pub(crate) const COUNT: RouteParam = number("count", "How many times to show; 1 by default");
pub(crate) const SCHEDULE: RouteParam = text("schedule", "The schedule");
pub(crate) const TIMEZONE: RouteParam = text("timezone", "The time zone of the schedule");
pub(crate) const EXPLAIN: RouteParam =
    flag("explain", "Also show the schedule in words, warnings, and how many jobs are due then");
pub(crate) const NAME: RouteParam = text("name", "The name of the job, on which ~ depends");

pub(crate) const RUN_ON_CREATE: RouteParam = dkron_flag("runoncreate", "Also run the job once");
pub(crate) const OWED_SINCE: RouteParam =
    time("since", "Catch up the undecided due times after this time, as after an outage");
pub(crate) const EXTEND: RouteParam =
    flag("extend", "Change nothing if an earlier suspension lasts at least as long");
pub(crate) const SKIP: RouteParam =
    flag("skip", "Drop the due times of the pause, instead of leaving them to catchup");
pub(crate) const KILL: RouteParam =
    flag("kill", "Also kill the open runs and leftover processes of the job");
pub(crate) const WITHDRAW: RouteParam =
    flag("kill", "Withdraw the waiting call of a callback, even if its time stays");
pub(crate) const FORCE: RouteParam = flag("force", "Run the job even if the cluster is paused");
pub(crate) const FORCE_RERUN: RouteParam =
    flag("force", "Rerun even in a pause, after a clean-up, or if a lost run may still be running");
pub(crate) const IF_UNDONE: RouteParam =
    flag("if_undone", "Start nothing if the work is done or under way; X-Unchanged then says so");
pub(crate) const IF_SEEN: RouteParam =
    text("if_seen", "Refuse the change unless its dry run would still return this as seen");
pub(crate) const LAST_FAILURES: RouteParam =
    flag("last_failures", "Leave out the nodes that have failed again or recovered since");
pub(crate) const DUE_AT: RouteParam =
    time("at", "The due time to repeat, or its day; a callback needs none");
pub(crate) const ALL_DUE: RouteParam =
    flag("all", "Take each past due time of the schedule, whatever has become of it");
pub(crate) const DUE_SINCE: RouteParam = time("since", "Only due times then or later");
pub(crate) const DUE_BEFORE: RouteParam =
    time("until", "Only due times then or earlier; a date includes its day");
pub(crate) const WAIT: RouteParam = text(
    crate::WAIT,
    "Return the executions when all have ended, or 202 after this timeout, such as 90s",
);
pub(crate) const REPLACE: RouteParam =
    flag("replace", "Delete all jobs that the body does not have");
pub(crate) const SET: RouteParam = text("set", "The set to which the jobs belong");
pub(crate) const ADOPT: RouteParam = flag("adopt", "Take over jobs that are not of the set");
pub(crate) const KEEP_DISABLED: RouteParam = flag(
    "keep-disabled",
    "With apply, also keep a job disabled that an earlier apply has disabled",
);
pub(crate) const PRUNE: RouteParam =
    flag("prune", "Delete the jobs of the set that the body lacks");
pub(crate) const APPLY: RouteParam = flag(
    "apply",
    "Give new jobs the default-run-on of the leader, and leave disabled jobs disabled",
);
pub(crate) const DELETE_UP_TO: RouteParam =
    number("delete-up-to", "How many jobs prune may delete, even if they are most of the set");
pub(crate) const PARTIAL: RouteParam = flag("partial", "Skip invalid jobs, and restore the others");
pub(crate) const VOTER: RouteParam = flag("voter", "The node is ready only if it also has a vote");
pub(crate) const CLUSTER: RouteParam =
    flag("cluster", "Return the leader's view, which has more details of jobs and nodes");

const fn names(key: &'static str, help: &'static str) -> RouteParam {
    RouteParam { key, kind: ParamKind::Names, help }
}

// Keys of bodies.
pub(crate) const NOTE: RouteParam = text("note", "A note that says why");
pub(crate) const ENDS_AFTER: RouteParam = text("for", "How long it lasts, such as 90m or 2d");
pub(crate) const ENDS_AT: RouteParam = time("until", "When it ends");
pub(crate) const BEGINS_AT: RouteParam = time("from", "When it begins; by default at once");
pub(crate) const SILENCE_KEYS: [RouteParam; 4] = [BEGINS_AT, ENDS_AFTER, ENDS_AT, NOTE];
pub(crate) const VERSION: RouteParam =
    number("version", "The version to store again; by default the last one that differs");
pub(super) const JOB_NOTE: RouteParam = text("note", "Replaces the note of the job");
pub(crate) const REASON: RouteParam =
    text("reason", "Why the job is disabled; kept until it is enabled");
pub(crate) const ACK_REASON: RouteParam = text("reason", "Why nothing is left to do; required");
pub(crate) const ACK_NODE: RouteParam =
    text("node", "Only the incidents of this node; by default all");
pub(crate) const ADD: RouteParam = names("add", "The servers to add as voters");
pub(crate) const REMOVE: RouteParam = names("remove", "The voters to remove");
pub(crate) const OLD: RouteParam = text("old", "The voter to replace");
pub(crate) const NEW: RouteParam = text("new", "The server that replaces it");
pub(crate) const TO: RouteParam = text("to", "The voter that is to lead; by default any");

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
pub(crate) const PARAMS: RouteParam = RouteParam {
    key: "params",
    kind: ParamKind::Texts,
    help: "The values of parameters of the job, by name",
};
