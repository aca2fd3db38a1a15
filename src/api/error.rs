//! The errors of the API. The server writes them and the command line reads them back, so that no
//! program has to search a message for what went wrong, or where.

use std::fmt;

use bellwether_http::Response;
use bellwether_job::DefinitionError;
use bellwether_json::object::ToJson;

use super::types::{ErrorBody, JsonStr, NestedErrors};

/// Why a request failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiError {
    /// The kind of error, which determines the HTTP status.
    pub code: ErrorCode,
    /// The whole message for users of the API, with the location and the remedy.
    pub message: String,
    /// The message without the location and the remedy, for clients that word those themselves.
    pub detail: String,
    /// The name of the job that the error is about.
    pub job: Option<String>,
    /// The invalid key of the job, such as `schedule` or `env.PATH`.
    pub field: Option<String>,
    /// The line in the job file or the backup, from 1.
    pub line: Option<usize>,
    /// The position in the value of `field` or `parameter`, in bytes from 1.
    pub column: Option<u32>,
    /// The invalid query parameter.
    pub parameter: Option<String>,
    /// The query parameter that overrides this error.
    pub remedy: Option<Remedy>,
    /// The error of each job, if the request has several jobs.
    pub errors: Vec<Self>,
    headers: Vec<(&'static str, String)>,
}

/// Generates [`ErrorCode`] from rows of `variant = code in JSON, HTTP status;`.
macro_rules! error_codes {
    ($(#[doc = $help:literal] $variant:ident = $name:literal, $status:literal;)+) => {
        /// The kinds of errors. Their names in JSON never change.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum ErrorCode {
            $(#[doc = $help] $variant,)+
        }

        impl ErrorCode {
            const ALL: &[Self] = &[$(Self::$variant),+];

            /// The value of the key `code`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// The HTTP status of the response.
            pub const fn status(self) -> u16 {
                match self {
                    $(Self::$variant => $status,)+
                }
            }
        }
    };
}

error_codes! {
    /// The body is not valid JSON, or has the wrong shape.
    Malformed = "malformed", 400;
    /// A job definition is not valid.
    Invalid = "invalid", 400;
    /// The schedule of a preview is not valid.
    InvalidSchedule = "invalid_schedule", 400;
    /// The body of a restore is truncated.
    Incomplete = "incomplete", 400;
    /// A query parameter is not valid.
    BadQuery = "bad_query", 400;
    /// The idempotency key is not valid.
    BadIdempotencyKey = "bad_idempotency_key", 400;
    /// The request is not valid HTTP.
    BadRequest = "bad_request", 400;
    /// The caller is not authenticated.
    Unauthorized = "unauthorized", 401;
    /// The role of the caller is not sufficient.
    Forbidden = "forbidden", 403;
    /// A page of another site sent the request.
    CrossSite = "cross_site", 403;
    /// The route or the object does not exist.
    NotFound = "not_found", 404;
    /// The route does not take the method.
    MethodNotAllowed = "method_not_allowed", 405;
    /// The current state does not allow the change.
    Conflict = "conflict", 409;
    /// Other jobs run after the job.
    HasDependents = "has_dependents", 409;
    /// The job does not allow another open run.
    Overlap = "overlap", 409;
    /// The cluster is paused.
    Paused = "paused", 409;
    /// No node may run the job.
    NoNode = "no_node", 409;
    /// A limit on the number of jobs would be exceeded.
    TooManyJobs = "too_many_jobs", 409;
    /// The idempotency key belongs to another request.
    IdempotencyKeyReused = "idempotency_key_reused", 409;
    /// `If-Match` or `If-None-Match` excludes the stored version.
    VersionMismatch = "version_mismatch", 412;
    /// The route does not take the type of the body.
    UnsupportedMediaType = "unsupported_media_type", 415;
    /// No byte of the requested range of output is kept.
    RangeNotKept = "range_not_kept", 416;
    /// `Host` does not name this node.
    Misdirected = "misdirected", 421;
    /// The address has sent too many wrong tokens.
    TooMany = "too_many", 429;
    /// A stored definition can't be read.
    Bug = "bug", 500;
    /// The cluster has no leader.
    NoLeader = "no_leader", 503;
    /// The node has not applied its journal yet.
    Starting = "starting", 503;
    /// A queue is full.
    Overloaded = "overloaded", 503;
    /// The disk is full.
    DiskFull = "disk_full", 503;
    /// The server commits no records. Only the field `X-Stale` has this code.
    NoCommit = "no_commit", 503;
    /// The node is stopping.
    ReadOnly = "read_only", 503;
    /// A server of an older version could not read the change.
    NotUpgraded = "not_upgraded", 503;
    /// A node that the request needs is unreachable.
    Unreachable = "unreachable", 503;
    /// The files of the audit log cannot be read.
    AuditLog = "audit_log", 503;
    /// The node is a worker.
    NotAServer = "not_a_server", 503;
    /// The commit timed out; the change may still be made.
    OutcomeUnknown = "outcome_unknown", 504;
    /// For clients: a code of the HTTP layer or of a newer version.
    Other = "other", 500;
}

/// A query parameter with which a client confirms what was refused as a precaution. It is displayed
/// as it stands in a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Remedy {
    /// Run a job although the cluster is paused.
    Force,
    /// Take over a job that does not belong to the set.
    Adopt,
    /// Restore the valid jobs only.
    Partial,
    /// Delete this many jobs, although they are most of their set.
    DeleteUpTo(usize),
}

impl ApiError {
    /// An error without a location. `message` is a lower-case clause without a full stop.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            code,
            detail: message.clone(),
            message,
            job: None,
            field: None,
            line: None,
            column: None,
            parameter: None,
            remedy: None,
            errors: Vec::new(),
            headers: Vec::new(),
        }
    }

    /// Names the job that the error is about. The message stays as it is.
    pub fn of_job(self, name: impl Into<String>) -> Self {
        Self { job: Some(name.into()), ..self }
    }

    /// Names the job among several, and begins the message with `job "NAME": `.
    pub(crate) fn in_job(self, name: &str) -> Self {
        Self { message: format!("job \"{name}\": {}", self.message), ..self.of_job(name) }
    }

    /// Names the invalid key of a job, and begins the message with `field: `.
    pub fn in_field(self, field: impl Into<String>) -> Self {
        let field = field.into();
        Self { message: format!("{field}: {}", self.message), field: Some(field), ..self }
    }

    /// Names the line, and begins the message with `line N: `.
    pub fn at_line(self, line: usize) -> Self {
        Self { message: format!("line {line}: {}", self.message), line: Some(line), ..self }
    }

    /// Names the invalid query parameter, and begins the message with it. The detail must continue
    /// that sentence, as in `must be an integer`.
    pub fn in_parameter(self, key: &str) -> Self {
        Self { message: format!("{key} {}", self.message), parameter: Some(key.into()), ..self }
    }

    /// Names the remedy, and ends the message with advice for users of the API.
    pub fn with_remedy(self, remedy: Remedy) -> Self {
        let advice = match remedy {
            Remedy::Force if self.code != ErrorCode::Paused => format!("?{remedy} runs it anyway"),
            Remedy::Force => format!("unpause it, or run the job with ?{remedy}"),
            Remedy::Adopt => format!("add ?{remedy} to take it over"),
            Remedy::Partial => format!("?{remedy} restores the others"),
            Remedy::DeleteUpTo(_) => format!("if that is meant, add {remedy}"),
        };
        Self { message: format!("{}; {advice}", self.message), remedy: Some(remedy), ..self }
    }

    /// Adds a header field to the response.
    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Reads the body of an error response; `None` if it is none. Control characters in the strings
    /// are not escaped.
    pub fn from_body(body: ErrorBody) -> Option<Self> {
        let string = |string: JsonStr<'_>| string.raw().to_owned();
        let message = Some(body.error).filter(|message| !message.is_empty()).map(string)?;
        let code = ErrorCode::ALL.iter().find(|code| body.code == code.name());
        Some(Self {
            code: code.copied().unwrap_or(ErrorCode::Other),
            detail: body.detail.map_or_else(|| message.clone(), string),
            message,
            job: body.job.map(string),
            field: body.field.map(string),
            line: body.line,
            column: body.column,
            parameter: body.parameter.map(string),
            remedy: body.remedy.and_then(|remedy| Remedy::parse(remedy.raw())),
            errors: body.errors.0.into_iter().filter_map(Self::from_body).collect(),
            headers: Vec::new(),
        })
    }
}

impl From<ApiError> for ErrorBody {
    fn from(error: ApiError) -> Self {
        let detail = if error.detail == error.message { None } else { Some(error.detail.into()) };
        Self {
            detail,
            error: error.message.into(),
            code: error.code.name().into(),
            job: error.job.map(Into::into),
            field: error.field.map(Into::into),
            line: error.line,
            column: error.column,
            parameter: error.parameter.map(Into::into),
            remedy: error.remedy.map(|remedy| remedy.to_string().into()),
            errors: NestedErrors(error.errors.into_iter().map(Self::from).collect()),
        }
    }
}

impl From<DefinitionError> for ApiError {
    fn from(DefinitionError { field, detail, column }: DefinitionError) -> Self {
        let error = Self { column, ..Self::new(ErrorCode::Invalid, detail) };
        match field {
            Some(field) => error.in_field(field),
            None => error,
        }
    }
}

impl From<ApiError> for Response {
    fn from(mut error: ApiError) -> Self {
        let headers = std::mem::take(&mut error.headers);
        let mut response = Self::json(error.code.status(), ErrorBody::from(error).to_json());
        response.headers = headers;
        match response.status {
            429 | 503 => response.header("Retry-After", "1"),
            _ => response,
        }
    }
}

impl Remedy {
    fn parse(text: &str) -> Option<Self> {
        let count = text.split_once('=').and_then(|(_, count)| count.parse().ok());
        let all = [Self::Force, Self::Adopt, Self::Partial].into_iter();
        all.chain(count.map(Self::DeleteUpTo)).find(|remedy| remedy.to_string() == text)
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Force => f.write_str("force"),
            Self::Adopt => f.write_str("adopt"),
            Self::Partial => f.write_str("partial"),
            Self::DeleteUpTo(count) => write!(f, "delete-up-to={count}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_client_reads_the_error_that_the_server_wrote() {
        let remedies = [Remedy::Force, Remedy::Adopt, Remedy::Partial, Remedy::DeleteUpTo(12)];
        for (code, remedy) in ErrorCode::ALL.iter().zip(remedies.into_iter().cycle()) {
            let plain = ApiError::new(*code, "is \"wrong\"");
            let located = plain.clone().in_field("env.A: b").at_line(3).of_job("a");
            let errors = vec![located, plain.clone().in_parameter("at")];
            let error = ApiError { errors, ..plain.with_remedy(remedy) };
            let body = serde_json::from_slice(&ErrorBody::from(error.clone()).to_json()).unwrap();
            assert_eq!(ApiError::from_body(body), Some(error));
        }
    }

    #[test]
    fn errors_of_other_versions_are_read() {
        for (json, code) in [
            (json!({ "error": "no", "code": "paused" }), Some(ErrorCode::Paused)),
            (json!({ "error": "no", "code": "new", "remedy": "new=1" }), Some(ErrorCode::Other)),
            (json!("no"), None),
            (json!({}), None),
        ] {
            let read = serde_json::from_value(json).ok().and_then(ApiError::from_body);
            assert_eq!(read, code.map(|code| ApiError::new(code, "no")));
        }
    }
}
