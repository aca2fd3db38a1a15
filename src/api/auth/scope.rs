//! Which jobs a caller may see and use. All other jobs do not exist for it.
//!
//! A handler gets the scope with its view, and looks up jobs through the methods in `scoped_view`.
//! Lists, searches and streams apply the scope by themselves. The table of routes says which routes
//! accept a caller with a scope at all.
//!
//! A request can narrow its scope with a [`Selection`]. That chooses what is listed, but makes no
//! secret of the other jobs: the cause of a problem may still name one.

use std::fmt;
use std::sync::{Arc, LazyLock};

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder};
use bellwether_base::ident::{check_job_name, check_name};
use bellwether_base::text::glob_matches;
use bellwether_job::fields::process::check_user;
use bellwether_job::fields::value::Texts;
use bellwether_job::{DefinitionError, Spec, SpecReader};
use bellwether_scheduler::schedule::{Budget, NODE_TAG};
use bellwether_scheduler::store::Job;

use super::selection::Selection;
use super::urls::{CallLimits, UrlPrefix, parse_prefixes};
use crate::ApiView;

/// Most patterns of a scope.
const PATTERNS_MAX: usize = 16;
/// Longest name of a user, in bytes. With a number and an address it must fit into the journal.
const USER_MAX_BYTES: usize = 64;
/// A pattern that matches no job, because a name is never empty.
const NO_NAME: &str = "";

/// A set of jobs: those that meet all of its limits. The default has no limit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scope(Option<Arc<ScopeLimits>>);

/// At least one of these is set.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct ScopeLimits {
    /// The name of a job must match one of these, unless there is none.
    patterns: Vec<String>,
    /// The `run_as_user` of a job.
    user: Option<String>,
    /// The `run_as_uid` of a job that has one. Only together with `user`.
    uid: Option<u32>,
    /// The tag `node` of a job.
    node: Option<String>,
    /// A job must only call one of these, unless there is none.
    urls: Vec<UrlPrefix>,
    /// What one request has chosen. No caller has one.
    selection: Selection,
}

impl Scope {
    /// The scope without a limit.
    pub(crate) const ALL_JOBS: Self = Self(None);

    /// The scope of a caller without rights.
    pub(crate) fn no_jobs() -> &'static Self {
        static NO_JOBS: LazyLock<Scope> = LazyLock::new(|| {
            Scope::limited_to(ScopeLimits {
                patterns: vec![NO_NAME.into()],
                ..ScopeLimits::default()
            })
        });
        &NO_JOBS
    }

    /// Limits the scope to names that match one of `patterns`, which are separated by commas. `*`
    /// stands for any characters.
    ///
    /// # Errors
    /// A clause without the text, if a pattern can match no name or if there are too many.
    pub fn with_jobs(self, patterns: &str) -> Result<Self, String> {
        if patterns.split(',').count() > PATTERNS_MAX {
            return Err(format!("must have at most {PATTERNS_MAX} patterns"));
        }
        if !patterns.split(',').all(is_valid_pattern) {
            return Err("must be names of jobs, separated by commas; * stands for any text".into());
        }
        let patterns = patterns.split(',').map(str::to_owned).collect();
        Ok(Self::limited_to(ScopeLimits { patterns, ..self.into_limits() }))
    }

    /// Limits the scope to jobs whose `run_as_user` is `user`.
    ///
    /// # Errors
    /// A clause without the text, if no job can name this user.
    pub fn with_user(self, user: &str) -> Result<Self, String> {
        if user.len() > USER_MAX_BYTES || user.is_empty() || check_user(user).is_err() {
            return Err(format!("must be the name of a user, of at most {USER_MAX_BYTES} bytes"));
        }
        Ok(Self::limited_to(ScopeLimits { user: Some(user.into()), ..self.into_limits() }))
    }

    /// Limits a scope with a user to the account `uid`: jobs of another account with that name are
    /// outside of it. `None` removes this limit.
    pub fn with_uid(self, uid: Option<u32>) -> Self {
        if self.user().is_none() {
            return self;
        }
        Self::limited_to(ScopeLimits { uid, ..self.into_limits() })
    }

    /// Limits the scope to jobs whose tag `node` is `node`, so that they run only there.
    ///
    /// # Errors
    /// A clause, if no node can have this name.
    pub fn with_node(self, node: &str) -> Result<Self, String> {
        check_name(node)?;
        Ok(Self::limited_to(ScopeLimits { node: Some(node.into()), ..self.into_limits() }))
    }

    /// Limits the scope to HTTP jobs that only call a URL below one of `prefixes`, which are
    /// separated by commas.
    ///
    /// # Errors
    /// A clause without the text, if a prefix is invalid or if there are too many.
    pub fn with_urls(self, prefixes: &str) -> Result<Self, String> {
        Ok(Self::limited_to(ScopeLimits { urls: parse_prefixes(prefixes)?, ..self.into_limits() }))
    }

    /// The jobs of the scope that run as `user`.
    ///
    /// # Errors
    /// Those of [`Scope::with_user`].
    pub(crate) fn of_user(&self, user: &str) -> Result<Self, String> {
        let mut limits = self.clone().with_user(user)?.into_limits();
        // A scope with URLs has jobs of a user only if it names that user.
        if self.user().map_or(self.has_urls(), |own| own != user) {
            limits.patterns = vec![NO_NAME.into()];
        }
        Ok(Self::limited_to(limits))
    }

    /// The jobs of the scope that are in `selection`, which replaces an earlier one.
    pub(crate) fn selecting(&self, selection: Selection) -> Self {
        let limits = ScopeLimits { selection, ..self.clone().into_limits() };
        if limits == ScopeLimits::default() { Self::ALL_JOBS } else { Self::limited_to(limits) }
    }

    pub(crate) fn selection(&self) -> Option<&Selection> {
        let selection = &self.0.as_ref()?.selection;
        if selection.is_empty() { None } else { Some(selection) }
    }

    /// Whether the scope has any limit.
    pub fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// Whether the caller must not learn of some jobs: there is a limit other than a selection.
    pub(crate) fn keeps_secrets(&self) -> bool {
        !self.patterns().is_empty()
            || self.user().is_some()
            || self.node().is_some()
            || self.has_urls()
    }

    /// The patterns for names; empty if any name is in the scope.
    pub fn patterns(&self) -> &[String] {
        match &self.0 {
            Some(limits) => &limits.patterns,
            None => &[],
        }
    }

    /// The user that the jobs run as, if that is limited.
    pub fn user(&self) -> Option<&str> {
        self.0.as_ref()?.user.as_deref()
    }

    /// The ID of that user, if the scope is limited to one account.
    pub fn uid(&self) -> Option<u32> {
        self.0.as_ref()?.uid
    }

    /// The node that the jobs run on, if that is limited.
    pub fn node(&self) -> Option<&str> {
        self.0.as_ref()?.node.as_deref()
    }

    /// The prefixes of the URLs that the jobs call; empty if that is not limited.
    pub fn urls(&self) -> Vec<&str> {
        self.prefixes().iter().map(|prefix| &*prefix.text).collect()
    }

    /// Whether the jobs may only call some URLs.
    pub fn has_urls(&self) -> bool {
        !self.prefixes().is_empty()
    }

    /// Whether the caller may know `job`, which may be deleted, even if it is not selected.
    pub fn contains(&self, job: &Job) -> bool {
        self.allows_name(&job.name) && self.allows_definition(&job.spec)
    }

    /// Whether `job` is also in the selection.
    pub(crate) fn selects(&self, view: &ApiView<'_>, job: &Job) -> bool {
        self.contains(job) && self.selection().is_none_or(|it| it.contains(view, job))
    }

    /// Whether the definition with the canonical form `spec` is in the scope, apart from its name.
    pub(crate) fn allows_definition(&self, spec: &[u8]) -> bool {
        if self.check_call(spec).is_err() {
            return false;
        }
        if self.user().is_none() && self.node().is_none() {
            return true;
        }
        let mut spec = SpecReader::new(spec);
        let user = spec.run_as_user();
        let tags = spec.tags();
        // A key that cannot be read is outside the scope.
        if let Some(own_user) = self.user()
            && user.try_get().as_deref() != Some(own_user)
        {
            return false;
        }
        if self.node().is_some() && !tags.try_get().is_some_and(|tags| self.allows_tags(&tags)) {
            return false;
        }
        let Some(own_uid) = self.uid() else { return true };
        let uid = spec.run_as_uid();
        uid.is_default() || serde_json::from_slice(uid.json()).ok() == Some(own_uid)
    }

    /// Like [`Scope::contains`], for a scan that works in steps.
    pub fn contains_within(&self, job: &Job, budget: &mut Budget) -> bool {
        self.charge(job, budget);
        self.contains(job)
    }

    /// The same for [`Scope::selects`].
    pub(crate) fn selects_within(
        &self,
        view: &ApiView<'_>,
        job: &Job,
        budget: &mut Budget,
    ) -> bool {
        self.charge(job, budget);
        self.selects(view, job)
    }

    fn charge(&self, job: &Job, budget: &mut Budget) {
        if self.is_limited() {
            budget.scan_entries(1 + self.patterns().len());
            budget.scan_bytes(job.spec.len());
        }
        if let Some(selection) = self.selection() {
            selection.charge(budget);
        }
        if self.has_urls() {
            // Parsing the URL and the headers.
            budget.spend(2 + job.spec.len() / 128);
        }
    }

    /// Whether a job of this name can be in the scope.
    pub(crate) fn allows_name(&self, name: &str) -> bool {
        let patterns = self.patterns();
        patterns.is_empty() || patterns.iter().any(|pattern| glob_matches(pattern, name))
    }

    /// The key of `spec` that puts the job outside the scope, apart from its name.
    pub(crate) fn key_outside(&self, spec: &Spec) -> Option<&'static str> {
        if self.user().is_some_and(|user| user != spec.run_as_user) {
            return Some("run_as_user");
        }
        if !self.allows_tags(&spec.tags) {
            return Some("tags.node");
        }
        None
    }

    /// Checks the canonical form `spec` against the URLs of the scope, if it has any.
    pub(crate) fn check_call(&self, spec: &[u8]) -> Result<(), DefinitionError> {
        if !self.has_urls() {
            return Ok(());
        }
        let may_sign_with = &|name: &str| !self.patterns().is_empty() && self.allows_name(name);
        let has_user = self.user().is_some();
        CallLimits { prefixes: self.prefixes(), has_user, may_sign_with }.check(spec)
    }

    fn prefixes(&self) -> &[UrlPrefix] {
        self.0.as_ref().map_or(&[], |limits| &limits.urls)
    }

    fn allows_tags(&self, tags: &Texts) -> bool {
        let Some(node) = self.node() else { return true };
        tags.get(NODE_TAG).is_some_and(|tag| tag == node)
    }

    fn limited_to(limits: ScopeLimits) -> Self {
        Self(Some(Arc::new(limits)))
    }

    fn into_limits(self) -> ScopeLimits {
        self.0.map(Arc::unwrap_or_clone).unwrap_or_default()
    }
}

/// Words such as `jobs named shop-* that run as shop`.
impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_limited() { "jobs" } else { "all jobs" })?;
        if !self.patterns().is_empty() {
            write!(f, " named {}", self.patterns().join(" or "))?;
        }
        if self.has_urls() {
            write!(f, " calling {}", self.urls().join(" or "))?;
        }
        match (self.user(), self.node()) {
            (Some(user), Some(node)) => write!(f, " that run as {user} on {node}"),
            (Some(user), None) => write!(f, " that run as {user}"),
            (None, Some(node)) => write!(f, " that run on {node}"),
            (None, None) => Ok(()),
        }
    }
}

/// The form that released versions know, which has neither [`Scope::uid`] nor the URLs.
impl Codec for Scope {
    fn encode(&self, out: &mut Encoder) {
        let patterns = self.patterns().join(",");
        let patterns = if patterns.is_empty() { None } else { Some(patterns.as_str()) };
        for limit in [patterns, self.user(), self.node()] {
            out.option(limit, |out, text| {
                out.str(text);
            });
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let invalid = |_| DecodeError::Invalid("scope");
        let mut scope = Self::ALL_JOBS;
        if let Some(patterns) = input.option(Decoder::str)? {
            scope = scope.with_jobs(patterns).map_err(invalid)?;
        }
        if let Some(user) = input.option(Decoder::str)? {
            scope = scope.with_user(user).map_err(invalid)?;
        }
        if let Some(node) = input.option(Decoder::str)? {
            scope = scope.with_node(node).map_err(invalid)?;
        }
        Ok(scope)
    }
}

/// Whether the name of a job can match `pattern`.
fn is_valid_pattern(pattern: &str) -> bool {
    check_job_name(&pattern.replace('*', "x")).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_and_a_star_any_characters() {
        for (patterns, name, wanted) in [
            ("shop", "shop", true),
            ("shop", "shop-a", false),
            ("shop", "Shop", false),
            ("shop-*", "shop-", true),
            ("shop-*", "shop-données", true),
            ("shop-*", "shop", false),
            ("shop-*", "my-shop-a", false),
            ("*.prod", "a.prod", true),
            ("*.prod", "a-prod", false),
            ("ab*ba", "aba", false),
            ("a*b*c", "a-c-b-c", true),
            ("a*b*c*d", "a-c-b-d", false),
            ("a**b", "ab", true),
            ("*", "a", true),
            ("a,b-*", "b-1", true),
            ("a,b-*", "a,b-1", false),
        ] {
            let scope = Scope::default().with_jobs(patterns).unwrap();
            assert_eq!(scope.allows_name(name), wanted, "{patterns} {name}");
        }
    }

    #[test]
    fn a_limit_that_no_job_can_meet_is_refused() {
        let many = |count| vec!["a"; count].join(",");
        assert!(Scope::default().with_jobs(&many(PATTERNS_MAX)).is_ok());
        for patterns in ["", "a,", "a b", "a?", "[a]", "-*", "a#", &many(17), &"*".repeat(129)] {
            assert!(Scope::default().with_jobs(patterns).is_err(), "{patterns}");
        }
        assert!(Scope::default().with_user(&"u".repeat(USER_MAX_BYTES)).is_ok());
        for user in ["", "a b", "a:b", "*", "a,b", &"u".repeat(USER_MAX_BYTES + 1)] {
            assert!(Scope::default().with_user(user).is_err(), "{user}");
        }
    }
}
