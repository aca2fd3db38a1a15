//! What the audit log says of a request that was refused.

use bellwether_base::text::shortened;
use bellwether_core::audit::RefusedRequest;
use bellwether_core::store::State;
use bellwether_http::{Body, Request, Response};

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
        let names_job =
            ["/v1/jobs/", "/v1/executions/"].iter().any(|it| request.path.starts_with(it));
        let segments = if names_job { request.segments().ok() } else { None };
        let job = segments.and_then(|segments| segments.into_iter().nth(2));
        let in_query = request.query.iter().find(|(key, _)| key == "job");
        let job = job.or_else(|| in_query.map(|(_, name)| name.clone()));
        Self { line, job: job.map(|job| shortened(&job, JOB_MAX_BYTES).to_owned()) }
    }

    /// The entry for this request, which `response` refuses.
    pub fn refused_by(&self, response: &Response) -> RefusedRequest {
        // The leader may have made the response, so only its body has the reason.
        let error = match &response.body {
            Body::Bytes(bytes) => serde_json::from_slice(bytes).ok().and_then(ApiError::from_body),
            Body::Empty | Body::Stream(_) => None,
        };
        let Some(mut error) = error else { return self.refused(response.status, None, "") };
        if !error.errors.is_empty() {
            let cause = error.errors.iter().position(|it| it.code == error.code);
            error = error.errors.swap_remove(cause.unwrap_or(0));
        }
        self.refused(response.status, error.job.as_deref(), &error.message)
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
        let name = self.job.as_deref()?;
        let deleted = || state.deleted_jobs().filter(|job| *job.name == *name).last();
        if scope.contains(state.job_named(name).or_else(deleted)?) {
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
