//! What the audit log says of a request that was refused.

use bellwether_base::text::shortened;
use bellwether_http::{Body, Request, Response};
use bellwether_scheduler::audit::RefusedRequest;
use bellwether_scheduler::store::State;

use super::scope::Scope;
use crate::error::ApiError;

/// The statuses of responses that refuse the caller, whatever the request is about.
const REFUSING: [u16; 4] = [401, 403, 421, 429];
/// Maximum lengths of the parts of an entry, in bytes. Anyone can cause one.
const PATH_MAX_BYTES: usize = 200;
const JOB_MAX_BYTES: usize = 128;
const REASON_MAX_BYTES: usize = 300;

/// What must be remembered of a request until its response, in case that is a refusal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestLine {
    line: String,
    /// The job that the path or the query names.
    job: Option<String>,
}

impl RequestLine {
    /// The method and the path of `request`.
    pub fn of(request: &Request) -> Self {
        let line = [request.method.name(), " ", shortened(&request.path, PATH_MAX_BYTES)].concat();
        let job = job_of(request).map(|job| shortened(&job, JOB_MAX_BYTES).to_owned());
        Self { line, job }
    }

    /// The entry for this request, which `response` refuses.
    pub fn refused_by(&self, response: &Response) -> RefusedRequest {
        match error_in(response) {
            Some(error) => self.refused(response.status, error.job.as_deref(), &error.message),
            None => self.refused(response.status, None, ""),
        }
    }

    /// The entry for this request of a caller with `scope`; `None` unless `response` refuses the
    /// caller. That includes a job that is not found only because of the scope.
    pub fn refusal(
        &self,
        response: &Response,
        scope: &Scope,
        state: &State,
    ) -> Option<RefusedRequest> {
        if REFUSING.contains(&response.status) {
            return Some(self.refused_by(response));
        }
        if response.status != 404 || !scope.is_limited() {
            return None;
        }
        // Without rights, 404 can only mean that there is no such route.
        if scope == Scope::no_jobs() {
            return None;
        }
        let name = self.job.as_deref()?;
        let job = match state.job_named(name) {
            Some(job) => job,
            None => state.deleted_jobs().filter(|job| *job.name == *name).last()?,
        };
        if scope.contains(job) {
            return None;
        }
        Some(self.refused(404, None, &format!("the job is not among the {scope}")))
    }

    fn refused(&self, status: u16, job: Option<&str>, reason: &str) -> RefusedRequest {
        let job = self.job.as_deref().or(job).unwrap_or_default();
        RefusedRequest {
            line: self.line.clone(),
            status,
            job: shortened(job, JOB_MAX_BYTES).to_owned(),
            reason: shortened(reason, REASON_MAX_BYTES).to_owned(),
        }
    }
}

/// The job that the path of `request` names, or else its query.
fn job_of(request: &Request) -> Option<String> {
    let path = &request.path;
    if (path.starts_with("/v1/jobs/") || path.starts_with("/v1/executions/"))
        && let Ok(segments) = request.segments()
        && let Some(job) = segments.into_iter().nth(2)
    {
        return Some(job);
    }
    let (_, job) = request.query.iter().find(|(key, _)| key == "job")?;
    Some(job.clone())
}

/// The error in the body of `response`. Of a list of errors, it is the one that has decided the
/// status. The leader may have made the response, so only its body has the reason.
fn error_in(response: &Response) -> Option<ApiError> {
    let Body::Bytes(bytes) = &response.body else { return None };
    let mut error = ApiError::from_body(serde_json::from_slice(bytes).ok()?)?;
    if error.errors.is_empty() {
        return Some(error);
    }
    let cause = error.errors.iter().position(|listed| listed.code == error.code);
    Some(error.errors.swap_remove(cause.unwrap_or(0)))
}
