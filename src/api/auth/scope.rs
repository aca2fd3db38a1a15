//! Which jobs a caller may see and use. All other jobs do not exist for it.
//!
//! A handler gets the scope with its [`ApiView`], and looks up jobs through the methods that this
//! module adds to the view. Lists, searches and streams apply the scope by themselves. The table of
//! routes says which routes accept a caller with a scope at all.

use std::fmt;
use std::sync::Arc;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder};
use bellwether_base::ident::{JobId, check_job_name, check_name};
use bellwether_core::job::Spec;
use bellwether_core::job::SpecReader;
use bellwether_core::job::fields::process::check_user;
use bellwether_core::job::fields::value::Texts;
use bellwether_core::run::blocked::{Blockage, HasFailed};
use bellwether_core::schedule::{Budget, NODE_TAG};
use bellwether_core::store::Job;

use crate::ApiView;

/// Most patterns of a scope.
const PATTERNS_MAX: usize = 16;
/// Longest name of a user, in bytes. With a number and an address it must fit into the journal.
const USER_MAX_BYTES: usize = 64;
/// How many parent jobs above a job may block it.
const ANCESTORS_MAX: usize = 16;

/// A set of jobs: those that meet all of its limits. The default has no limit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scope(Option<Arc<Limits>>);

/// At least one of these is set.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Limits {
    /// The name of a job must match one of these, unless there is none.
    patterns: Vec<String>,
    /// The `run_as_user` of a job.
    user: Option<String>,
    /// The `run_as_uid` of a job that has one. Only together with `user`.
    uid: Option<u32>,
    /// The tag `node` of a job.
    node: Option<String>,
}

impl Scope {
    /// The scope without a limit.
    pub const ALL_JOBS: Self = Self(None);

    /// Limits the scope to names that match one of `patterns`, which are separated by commas. `*`
    /// stands for any characters.
    ///
    /// # Errors
    /// A clause without the text, if a pattern can match no name or if there are too many.
    pub fn with_jobs(self, patterns: &str) -> Result<Self, String> {
        if patterns.split(',').count() > PATTERNS_MAX {
            return Err(format!("must have at most {PATTERNS_MAX} patterns"));
        }
        if !patterns.split(',').all(|pattern| check_job_name(&pattern.replace('*', "x")).is_ok()) {
            return Err("must be names of jobs, separated by commas; * stands for any text".into());
        }
        let patterns = patterns.split(',').map(str::to_owned).collect();
        Ok(Self(Some(Arc::new(Limits { patterns, ..self.into_limits() }))))
    }

    /// Limits the scope to jobs whose `run_as_user` is `user`.
    ///
    /// # Errors
    /// A clause without the text, if no job can name this user.
    pub fn with_user(self, user: &str) -> Result<Self, String> {
        if user.len() > USER_MAX_BYTES || user.is_empty() || check_user(user).is_err() {
            return Err(format!("must be the name of a user, of at most {USER_MAX_BYTES} bytes"));
        }
        Ok(Self(Some(Arc::new(Limits { user: Some(user.into()), ..self.into_limits() }))))
    }

    /// Ties a scope with a user to the account `uid`: jobs of another account with that name are
    /// outside of it. `None` unties it.
    pub fn with_uid(self, uid: Option<u32>) -> Self {
        if self.user().is_none() {
            return self;
        }
        Self(Some(Arc::new(Limits { uid, ..self.into_limits() })))
    }

    /// Limits the scope to jobs whose tag `node` is `node`, so that they run only there.
    ///
    /// # Errors
    /// A clause, if no node can have this name.
    pub fn with_node(self, node: &str) -> Result<Self, String> {
        check_name(node)?;
        Ok(Self(Some(Arc::new(Limits { node: Some(node.into()), ..self.into_limits() }))))
    }

    /// The jobs of the scope that run as `user`.
    ///
    /// # Errors
    /// Those of [`Scope::with_user`].
    pub(crate) fn of_user(&self, user: &str) -> Result<Self, String> {
        let mut limits = self.clone().with_user(user)?.into_limits();
        if self.user().is_some_and(|own| own != user) {
            // No job has an empty name.
            limits.patterns = vec![String::new()];
        }
        Ok(Self(Some(Arc::new(limits))))
    }

    /// Whether the scope has any limit.
    pub fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// The patterns for names; empty if any name is in the scope.
    pub fn patterns(&self) -> &[String] {
        self.0.as_ref().map_or(&[], |limits| &limits.patterns)
    }

    /// The user that the jobs run as, if that is limited.
    pub fn user(&self) -> Option<&str> {
        self.0.as_ref()?.user.as_deref()
    }

    /// The ID of that user, if the scope is tied to one account.
    pub fn uid(&self) -> Option<u32> {
        self.0.as_ref()?.uid
    }

    /// The node that the jobs run on, if that is limited.
    pub fn node(&self) -> Option<&str> {
        self.0.as_ref()?.node.as_deref()
    }

    /// Whether `job`, which may be deleted, is in the scope.
    pub fn contains(&self, job: &Job) -> bool {
        self.allows_name(&job.name) && self.allows_definition(&job.spec)
    }

    /// Whether the definition with the canonical form `spec` is in the scope, apart from its name.
    pub(crate) fn allows_definition(&self, spec: &[u8]) -> bool {
        if self.user().is_none() && self.node().is_none() {
            return true;
        }
        let mut spec = SpecReader::new(spec);
        let user = spec.run_as_user();
        let tags = spec.tags();
        let is_user = |own| user.try_get().is_some_and(|user| user == own);
        let is_pinned = || tags.try_get().is_some_and(|tags| self.allows_tags(&tags));
        let is_account = |own: u32| {
            let uid = spec.run_as_uid();
            uid.is_default() || serde_json::from_slice(uid.json()).ok() == Some(own)
        };
        self.user().is_none_or(is_user)
            && (self.node().is_none() || is_pinned())
            && self.uid().is_none_or(is_account)
    }

    /// Like [`Scope::contains`], for a scan that works in steps.
    pub fn contains_within(&self, job: &Job, budget: &mut Budget) -> bool {
        if self.is_limited() {
            budget.scan_entries(1 + self.patterns().len());
            budget.scan_bytes(job.spec.len());
        }
        self.contains(job)
    }

    /// Whether a job of this name can be in the scope.
    pub(crate) fn allows_name(&self, name: &str) -> bool {
        let patterns = self.patterns();
        patterns.is_empty() || patterns.iter().any(|pattern| matches(pattern, name))
    }

    /// The key of `spec` that puts the job outside the scope, apart from its name.
    pub(crate) fn key_outside(&self, spec: &Spec) -> Option<&'static str> {
        if self.user().is_some_and(|user| user != spec.run_as_user) {
            return Some("run_as_user");
        }
        (!self.allows_tags(&spec.tags)).then_some("tags.node")
    }

    fn allows_tags(&self, tags: &Texts) -> bool {
        self.node().is_none_or(|node| tags.get(NODE_TAG).is_some_and(|tag| tag == node))
    }

    fn into_limits(self) -> Limits {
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
        match (self.user(), self.node()) {
            (Some(user), Some(node)) => write!(f, " that run as {user} on {node}"),
            (Some(user), None) => write!(f, " that run as {user}"),
            (None, Some(node)) => write!(f, " that run on {node}"),
            (None, None) => Ok(()),
        }
    }
}

/// The form that released versions know, which does not have [`Scope::uid`].
impl Codec for Scope {
    fn encode(&self, out: &mut Encoder) {
        let patterns = Some(self.patterns().join(",")).filter(|text| !text.is_empty());
        for limit in [patterns.as_deref(), self.user(), self.node()] {
            out.option(limit, |out, text| {
                out.str(text);
            });
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let mut scope = Self::default();
        for limit in [Self::with_jobs, Self::with_user, Self::with_node] {
            if let Some(text) = input.option(Decoder::str)? {
                scope = limit(scope, text).map_err(|_| DecodeError::Invalid("scope"))?;
            }
        }
        Ok(scope)
    }
}

impl<'a> ApiView<'a> {
    /// The same view for a caller with `scope`.
    pub fn within(&self, scope: &Scope) -> Self {
        Self { scope: scope.clone(), ..self.clone() }
    }

    /// The job `name`, if it is in the scope.
    pub(crate) fn job_named(&self, name: &str) -> Option<&'a Job> {
        self.state.job_named(name).filter(|job| self.scope.contains(job))
    }

    /// The job `id`, if it is in the scope.
    pub(crate) fn job(&self, id: JobId) -> Option<&'a Job> {
        self.state.job(id).filter(|job| self.scope.contains(job))
    }

    /// The same for a job that may be deleted.
    pub(crate) fn job_or_deleted(&self, id: JobId) -> Option<&'a Job> {
        self.state.job_or_deleted(id).filter(|job| self.scope.contains(job))
    }

    /// The deleted jobs in the scope that had this name, oldest first.
    pub(crate) fn deleted_named(&self, name: &str) -> impl Iterator<Item = &'a Job> {
        self.state.deleted_jobs().filter(move |job| *job.name == *name && self.scope.contains(job))
    }

    /// The child jobs of the job `parent` that are in the scope.
    pub(crate) fn children(&self, parent: &str) -> impl Iterator<Item = &'a Job> {
        self.state.children(parent).filter(|job| self.scope.contains(job))
    }

    /// Whether the job `parent` has a child job outside the scope.
    pub(crate) fn has_hidden_child(&self, parent: &str) -> bool {
        self.scope.is_limited() && self.state.children(parent).any(|job| !self.scope.contains(job))
    }

    /// What blocks `job`. `None` also if a job above it is outside the scope, because the reason
    /// might tell of that job.
    pub(crate) fn blockage(&self, job: &Job, failed: HasFailed<'_>) -> Option<Blockage> {
        let mut blockage = Blockage::of(self.state, job, failed)?;
        if self.job_or_deleted(blockage.holder).is_none() {
            blockage.advice = "Ask the owner of the job that holds the lock".into();
        }
        if !self.can_judge_nodes() {
            blockage.advice.clear();
        }
        let parent = |job: &&Job| self.state.job_named(&job.timing.parent);
        let mut chain = std::iter::successors(Some(job), parent).take(1 + ANCESTORS_MAX);
        chain.all(|job| self.scope.contains(job)).then_some(blockage)
    }
}

/// Whether `name` matches `pattern`, in which `*` stands for any characters. Takes linear time.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(first).and_then(|name| name.strip_suffix(last));
    let mut parts = middle.split('*');
    inner
        .and_then(|inner| parts.try_fold(inner, |left, part| Some(left.split_once(part)?.1)))
        .is_some()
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
