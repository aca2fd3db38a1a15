//! A request whose route is known, as its handler sees it.
//!
//! A handler can read only those parameters of the query that the table of routes names. So the
//! document of the API, which is written from that table, has all of them.

use std::time::Duration;

use super::error::{ApiError, ErrorCode};
use super::guard::Caller;
use super::keys::key_text;
use super::params::{Param, ParamKind};
use super::{Answer, ApiView, ChangeLock, ChangeRequest, JobStyle, OnApplied, wants_pretty};
use crate::cron::{civil, duration};
use crate::http::{Headers, Request, Response};
use crate::store::{Job, Record};
use crate::time::Wall;

const DAY: Duration = Duration::from_secs(86_400);

/// A request whose route is known.
pub(super) struct Call<'a> {
    pub(super) view: &'a ApiView<'a>,
    pub(super) peer: &'a Caller,
    request: &'a Request,
    /// The parameters that the route names.
    params: &'static [Param],
    /// The variable segments of the path, decoded, in order.
    segments: &'a [String],
}

impl<'a> Call<'a> {
    pub(super) fn new(
        view: &'a ApiView<'a>,
        peer: &'a Caller,
        request: &'a Request,
        (params, segments): (&'static [Param], &'a [String]),
    ) -> Self {
        Self { view, peer, request, params, segments }
    }

    pub(super) fn body(&self) -> &'a [u8] {
        &self.request.body
    }

    pub(super) fn headers(&self) -> &'a Headers {
        &self.request.headers
    }

    /// Whether the request has an idempotency key.
    pub(super) fn has_key(&self) -> bool {
        key_text(self.request).is_some()
    }

    /// Whether the query has `param`, with any value.
    pub(super) fn has(&self, param: &Param) -> bool {
        self.values(param).next().is_some()
    }

    /// The text of `param`; `None` if it is missing or empty.
    pub(super) fn text(&self, param: &Param) -> Option<&'a str> {
        self.values(param).next().filter(|value| !value.is_empty())
    }

    /// Whether the route names `param`.
    pub(super) fn takes(&self, param: &Param) -> bool {
        self.params.contains(param)
    }

    /// The duration of `param`; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is not a duration.
    pub(super) fn duration(&self, param: &Param) -> Result<Option<Duration>, ApiError> {
        let parse = |text| {
            duration::parse(text).map_err(|_| {
                bad_query(&format!("{} must be a duration such as 90s or 15m", param.key))
            })
        };
        self.text(param).map(parse).transpose()
    }

    /// The number of `param`; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is not a whole number.
    pub(super) fn number(&self, param: &Param) -> Result<Option<usize>, ApiError> {
        match self.text(param) {
            None => Ok(None),
            // A number that overflows has the same effect as no limit.
            Some(text) if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                Ok(Some(text.parse().unwrap_or(usize::MAX)))
            }
            Some(_) => Err(bad_query(&format!("{} must be a whole number", param.key))),
        }
    }

    /// The word of `param`, as the table of parameters spells it; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is none of the words.
    pub(super) fn word(&self, param: &Param) -> Result<Option<&'static str>, ApiError> {
        let (ParamKind::Word(words), Some(text)) = (param.kind, self.text(param)) else {
            return Ok(None);
        };
        one_of(words, text).map(Some).ok_or_else(|| {
            let (last, others) = words.split_last().unwrap_or((&"", &[]));
            bad_query(&format!("{} must be {} or {last}", param.key, others.join(", ")))
        })
    }

    /// The words of `param`; empty if it is missing or empty.
    ///
    /// # Errors
    /// 400 if one of them is unknown.
    pub(super) fn words(&self, param: &Param) -> Result<Vec<&'static str>, ApiError> {
        let (ParamKind::Words(words), Some(text)) = (param.kind, self.text(param)) else {
            return Ok(Vec::new());
        };
        let found = text.split(',').map(|text| one_of(words, text.trim()));
        found.collect::<Option<_>>().ok_or_else(|| {
            let sentence = format!("{} must be some of {}", param.key, words.join(", "));
            bad_query(&sentence)
        })
    }

    /// The time of `param`; `None` if it is missing or empty. A duration counts from now: back if
    /// `sign` is -1, and ahead if it is 1.
    ///
    /// # Errors
    /// 400 if the value is neither a time nor a duration.
    pub(super) fn time(&self, param: &Param, sign: i64) -> Result<Option<Wall>, ApiError> {
        let Some(text) = self.text(param) else { return Ok(None) };
        let days = || DAY.checked_mul(text.strip_suffix('d')?.parse().ok()?);
        let from_now = |distance: Duration| {
            let distance = i64::try_from(distance.as_millis()).unwrap_or(i64::MAX);
            Wall(self.view.now.wall.0.saturating_add(sign * distance))
        };
        // A plus sign that is not percent-encoded arrives as a space.
        let time = || civil::parse_rfc3339(&text.replace(' ', "+"));
        let distance = duration::parse(text).ok().or_else(days);
        distance.map(from_now).or_else(time).map(Some).ok_or_else(|| {
            let example = "such as 2026-01-02T03:04:05Z, or a duration such as 90m or 2d";
            bad_query(&format!("{} must be a time {example}", param.key))
        })
    }

    /// The names and texts of `param`, which is written as `key[name]=text`.
    pub(super) fn texts(&self, param: &Param) -> Vec<(&'a str, &'a str)> {
        self.check(param);
        let name = |key: &'a str| key.strip_prefix(param.key)?.strip_prefix('[')?.strip_suffix(']');
        let query = self.request.query.iter();
        query.filter_map(|(key, value)| Some((name(key)?, value.as_str()))).collect()
    }

    fn values(&self, param: &Param) -> impl Iterator<Item = &'a str> + use<'a> {
        self.check(param);
        let wanted = param.key;
        let query = self.request.query.iter().filter(move |(key, _)| key == wanted);
        query.map(|(_, value)| value.as_str())
    }

    /// Tests reach every handler, and fail if one reads a parameter that its route does not name.
    fn check(&self, param: &Param) {
        debug_assert!(self.takes(param), "the route does not name {param:?}");
    }

    pub(super) fn wants_pretty(&self) -> bool {
        wants_pretty(self.request)
    }

    pub(super) fn job_style(&self) -> JobStyle {
        JobStyle { pretty: self.wants_pretty(), secrets: self.peer.sees_secrets() }
    }

    pub(super) fn segment(&self, at: usize) -> &'a str {
        self.segments.get(at).map_or("", String::as_str)
    }

    /// The job that the first variable segment names.
    pub(super) fn job(&self) -> Result<&'a Job, ApiError> {
        self.job_named(self.segment(0))
    }

    pub(super) fn job_named(&self, name: &str) -> Result<&'a Job, ApiError> {
        self.view.state.job_named(name).ok_or_else(|| {
            let shown: String = crate::text::escape_control(name).chars().take(128).collect();
            ApiError::new(ErrorCode::NotFound, format!("there is no job named \"{shown}\""))
                .of_job(shown)
        })
    }

    /// A change that settles no due times first.
    pub(super) fn change(&self, lock: ChangeLock, record: Record, then: OnApplied) -> Answer {
        let actor = self.peer.who.clone();
        let (settle, instead, key) = (None, None, None);
        Answer::Change(Box::new(ChangeRequest { lock, settle, record, instead, actor, key, then }))
    }

    pub(super) fn json(&self, status: u16, body: Vec<u8>) -> Response {
        let body = if self.wants_pretty() { crate::job::pretty(&body) } else { body };
        Response::json(status, body)
    }
}

/// The word that is equal to `text` in any letter case.
fn one_of(words: &[&'static str], text: &str) -> Option<&'static str> {
    words.iter().find(|word| word.eq_ignore_ascii_case(text)).copied()
}

/// The 400 response to an invalid query.
pub(super) fn bad_query(sentence: &str) -> ApiError {
    ApiError::new(ErrorCode::BadQuery, sentence)
}
