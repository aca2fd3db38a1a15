//! A request whose route is known, as its handler sees it.
//!
//! A handler can read only those parameters of the query that the table of routes names. So the
//! document of the API, which is written from that table, has all of them.

use std::time::Duration;

use bellwether_base::english::any_of;
use bellwether_base::text::quoted;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::moment::{self, Direction, Form, Moment};
use bellwether_cron::{Zone, duration};
use bellwether_http::{Headers, Request};
use bellwether_scheduler::store::{Claim, Job};

use super::idempotency::has_own_key;
use super::params::{FROM, LOCAL_ZONE, MASKED, ParamKind, REACHES, RouteParam, is_unknown};
use crate::auth::caller::Caller;
use crate::change::{Change, Editor};
use crate::error::{ApiError, ErrorCode};
use crate::{ApiAction, ApiView, ChangeKey, ChangeRequest, JobStyle, OnApplied, wants_pretty};

/// How far a timeline reaches back without `from`, and ahead without `until`, in seconds.
const REACH: i64 = 12 * 3_600;

/// A request whose route is known.
pub(crate) struct Call<'a> {
    pub(crate) view: &'a ApiView<'a>,
    pub(crate) peer: &'a Caller,
    request: &'a Request,
    /// The parameters that the route names.
    params: &'static [RouteParam],
    /// The variable segments of the path, decoded, in order.
    segments: &'a [String],
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        view: &'a ApiView<'a>,
        peer: &'a Caller,
        request: &'a Request,
        params: &'static [RouteParam],
        segments: &'a [String],
    ) -> Self {
        Self { view, peer, request, params, segments }
    }

    pub(crate) fn body(&self) -> &'a [u8] {
        &self.request.body
    }

    pub(crate) fn headers(&self) -> &'a Headers {
        &self.request.headers
    }

    /// Whether the client has sent an idempotency key.
    pub(crate) fn has_key(&self) -> bool {
        has_own_key(self.request)
    }

    /// Whether the query has `param`, with any value.
    pub(crate) fn has(&self, param: &RouteParam) -> bool {
        self.values(param).next().is_some()
    }

    /// Refuses a query with a key that the route does not name. A misspelt filter would select
    /// everything, and a misspelt `dry-run` would make the change.
    ///
    /// # Errors
    /// 400 for the first such key.
    pub(crate) fn refuse_unknown_keys(&self) -> Result<(), ApiError> {
        for (key, _) in &self.request.query {
            if !is_unknown(self.params, key) {
                continue;
            }
            if let Some(param) = self.params.iter().find(|param| param.key == key) {
                return Err(param.invalid(format!("must be given as {key}[KEY]=VALUE")));
            }
            let known: Vec<&str> = self.params.iter().map(|param| param.key).collect();
            let known = if known.is_empty() { "no parameters".into() } else { known.join(", ") };
            let message = format!("this path takes {known}, not {}", quoted(key));
            return Err(bad_query(&message));
        }
        Ok(())
    }

    /// The text of `param`; `None` if it is missing or empty.
    pub(crate) fn text(&self, param: &RouteParam) -> Option<&'a str> {
        self.values(param).next().filter(|value| !value.is_empty())
    }

    /// The texts of a `param` that may be repeated, without empty ones.
    pub(crate) fn names(&self, param: &RouteParam) -> impl Iterator<Item = &'a str> + use<'a> {
        self.values(param).filter(|value| !value.is_empty())
    }

    /// Whether the route names `param`.
    pub(crate) fn takes(&self, param: &RouteParam) -> bool {
        self.params.contains(param)
    }

    /// The duration of `param`; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is not a duration.
    pub(crate) fn duration(&self, param: &RouteParam) -> Result<Option<Duration>, ApiError> {
        let Some(text) = self.text(param) else { return Ok(None) };
        let invalid = |_| param.invalid("must be a duration such as 90s or 15m");
        duration::parse_human(text).map(Some).map_err(invalid)
    }

    /// The number of `param`; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is not an integer.
    pub(crate) fn number(&self, param: &RouteParam) -> Result<Option<usize>, ApiError> {
        match self.text(param) {
            None => Ok(None),
            // A number that overflows has the same effect as no limit.
            Some(text) if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                Ok(Some(text.parse().unwrap_or(usize::MAX)))
            }
            Some(_) => Err(param.invalid("must be an integer")),
        }
    }

    /// The word of `param`, as the table of parameters spells it; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is none of the words.
    pub(crate) fn word(&self, param: &RouteParam) -> Result<Option<&'static str>, ApiError> {
        let (ParamKind::Word(words), Some(text)) = (param.kind, self.text(param)) else {
            return Ok(None);
        };
        if let Some(word) = one_of(words, text) {
            return Ok(Some(word));
        }
        Err(param.invalid(format!("must be {}", any_of(words.iter().copied()))))
    }

    /// The words of `param`; empty if it is missing or empty.
    ///
    /// # Errors
    /// 400 if one of them is unknown.
    pub(crate) fn words(&self, param: &RouteParam) -> Result<Vec<&'static str>, ApiError> {
        let (ParamKind::Words(words), Some(text)) = (param.kind, self.text(param)) else {
            return Ok(Vec::new());
        };
        let mut found = Vec::new();
        for text in text.split(',') {
            let Some(word) = one_of(words, text.trim()) else {
                return Err(param.invalid(format!("must be some of {}", words.join(", "))));
            };
            found.push(word);
        }
        Ok(found)
    }

    /// The time of `param`; `None` if it is missing or empty.
    ///
    /// # Errors
    /// 400 if the value is not a time, or needs a time zone that this node does not have.
    pub(crate) fn time(
        &self,
        param: &RouteParam,
        direction: Direction,
    ) -> Result<Option<Wall>, ApiError> {
        Ok(self.moment(param, self.view.now.wall, direction)?.map(|moment| moment.at))
    }

    /// Like [`Call::time`], for the end of a range: a time of day is the first one after `start`.
    pub(crate) fn end_time(
        &self,
        param: &RouteParam,
        direction: Direction,
        start: Option<Wall>,
    ) -> Result<Option<Wall>, ApiError> {
        Ok(self.end_moment(param, direction, start)?.map(|moment| moment.at))
    }

    /// The `from` and the `until` of a timeline.
    pub(crate) fn timeline_range(&self) -> Result<(Second, Second), ApiError> {
        let now = self.view.now.wall.second();
        let start = self.time(&FROM, Direction::Past)?;
        let end = self.end_time(&REACHES, Direction::Future, start)?;
        let from = start.map_or(now.plus(-REACH), Wall::second);
        let until = end.map_or(now.plus(REACH), Wall::second);
        Ok((from, until))
    }

    /// Like [`Call::end_time`], with the form of the text.
    pub(crate) fn end_moment(
        &self,
        param: &RouteParam,
        direction: Direction,
        start: Option<Wall>,
    ) -> Result<Option<Moment>, ApiError> {
        let end = self.moment(param, self.view.now.wall, direction)?;
        match (end, start) {
            // In the past, the same time twice names one instant, not the time until tomorrow.
            (Some(end), Some(start)) if direction == Direction::Past && end.at == start => {
                Ok(Some(end))
            }
            (Some(Moment { form: Form::TimeOfDay, .. }), Some(start)) => {
                self.moment(param, start, Direction::Future)
            }
            _ => Ok(end),
        }
    }

    /// The time of `param` as seen from `now`, with the form of the text.
    pub(crate) fn moment(
        &self,
        param: &RouteParam,
        now: Wall,
        direction: Direction,
    ) -> Result<Option<Moment>, ApiError> {
        let Some(text) = self.text(param) else { return Ok(None) };
        self.parse_moment(text, now, direction, &|why| param.invalid(why)).map(Some)
    }

    /// Reads a time in the time zone of the request. `invalid` makes the error for other texts.
    pub(crate) fn parse_moment(
        &self,
        text: &str,
        now: Wall,
        direction: Direction,
        invalid: &dyn Fn(String) -> ApiError,
    ) -> Result<Moment, ApiError> {
        let parse = |zone: &Zone| {
            moment::parse(text, now, zone, direction).map_err(|why| invalid(why.to_string()))
        };
        let in_utc = parse(&Zone::utc())?;
        if !in_utc.is_local {
            return Ok(in_utc);
        }
        let name = self.text(&LOCAL_ZONE).unwrap_or(self.view.default_zone);
        parse(&known_zone(self.view, name).map_err(|error| LOCAL_ZONE.blame(error))?)
    }

    /// The names and strings of `param`, which is written as `key[name]=text`.
    pub(crate) fn texts(&self, param: &RouteParam) -> Vec<(&'a str, &'a str)> {
        self.check(param);
        let query = self.request.query.iter();
        query.filter_map(|(key, value)| Some((param.name_in(key)?, value.as_str()))).collect()
    }

    pub(super) fn values(&self, param: &RouteParam) -> impl Iterator<Item = &'a str> + use<'a> {
        self.check(param);
        let wanted = param.key;
        let query = self.request.query.iter().filter(move |(key, _)| key == wanted);
        query.map(|(_, value)| value.as_str())
    }

    /// Tests reach every handler, and fail if one reads a parameter that its route does not name.
    fn check(&self, param: &RouteParam) {
        debug_assert!(self.takes(param), "the route does not name {param:?}");
    }

    pub(crate) fn wants_pretty(&self) -> bool {
        wants_pretty(self.request)
    }

    pub(crate) fn job_style(&self) -> JobStyle {
        JobStyle { secrets: self.peer.sees_secrets() }
    }

    /// The same for a route whose client may not want to see the secrets of a definition.
    pub(crate) fn definition_style(&self) -> JobStyle {
        JobStyle { secrets: self.peer.sees_secrets() && !self.has(&MASKED) }
    }

    pub(crate) fn segment(&self, at: usize) -> &'a str {
        self.segments.get(at).map_or("", String::as_str)
    }

    /// The job that the first variable segment names.
    pub(crate) fn job(&self) -> Result<&'a Job, ApiError> {
        self.job_named(self.segment(0))
    }

    pub(crate) fn job_named(&self, name: &str) -> Result<&'a Job, ApiError> {
        self.view.job_named(name).ok_or_else(|| {
            let shown: String =
                bellwether_base::text::escape_control(name).chars().take(128).collect();
            ApiError::new(ErrorCode::NotFound, format!("there is no job named \"{shown}\""))
                .of_job(shown)
        })
    }

    /// The caller of a route that changes jobs.
    pub(crate) fn editor(&self) -> Editor {
        Editor::of(self.peer)
    }

    /// A change that settles no due times first.
    pub(crate) fn change(&self, lock: ChangeKey, change: Change, then: OnApplied) -> ApiAction {
        ApiAction::Change(Box::new(ChangeRequest {
            lock,
            settle: None,
            record: change.into(),
            instead: None,
            actor: self.peer.who.to_string(),
            scope: self.peer.scope().clone(),
            key: None,
            then,
        }))
    }

    /// The change that starts runs of `job`.
    pub(crate) fn claim(&self, job: &Job, claim: Claim, warnings: Vec<String>) -> ApiAction {
        let then = OnApplied::Claimed { style: self.job_style(), is_pretty: false, warnings };
        self.change(ChangeKey::Job(job.name.to_string()), Change::Claim(claim), then)
    }
}

/// The word that is equal to `text` in any letter case.
fn one_of(words: &[&'static str], text: &str) -> Option<&'static str> {
    words.iter().find(|word| word.eq_ignore_ascii_case(text)).copied()
}

/// The time zone `name`, or the error 400.
pub(crate) fn known_zone(view: &ApiView<'_>, name: &str) -> Result<Zone, ApiError> {
    view.zones.zone(name).ok_or_else(|| {
        let shown: String = bellwether_base::text::escape_control(name).chars().take(64).collect();
        bad_query(&format!("the time zone \"{shown}\" is not known here"))
    })
}

/// The 400 response to an invalid query.
pub(crate) fn bad_query(message: &str) -> ApiError {
    ApiError::new(ErrorCode::BadQuery, message)
}
