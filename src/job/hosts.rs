//! Chooses the `run_on` of a job that does not say where it runs. The rules for dependent jobs are
//! in `docs/chains.md`.
//!
//! They look only at definitions, so that a file means the same on one node and on a thousand.

use super::error::DefinitionError;
use super::fields::config::URL;
use super::fields::policy::RunOn;
use super::fields::process::Executor;
use super::fields::url::Url;
use super::fields::value::Texts;
use super::node_files::NODE_TAG;
use super::spec::{Spec, split_tag};
use super::valid::ValidJob;
use super::warnings::about_nodes;

/// Most jobs above a dependent job that are examined. A file may have a cycle.
const DEPTH_MAX: usize = 100;

/// What a definition says about the hosts of its job.
#[derive(Clone, Debug)]
pub struct Hosts {
    run_on: RunOn,
    tags: Texts,
    parent: String,
}

/// The `run_on` of a dependent job, and what its author should know about that.
#[derive(Debug)]
pub struct HostChoice {
    /// The value to store.
    pub run_on: RunOn,
    /// Why that may not be what the author expects.
    pub warning: Option<String>,
}

/// Finds the hosts of the job with this name, if the caller may know them.
pub type HostLookup<'a> = &'a dyn Fn(&str) -> Option<Hosts>;

impl Hosts {
    /// The hosts of `spec`.
    pub fn of(spec: &Spec) -> Self {
        Self { run_on: spec.run_on, tags: spec.tags.clone(), parent: spec.parent_job.clone() }
    }

    /// Decides for a job that [`Spec::depends_on_parent_hosts`].
    ///
    /// # Errors
    /// If it has no tags, and its parent can run on several hosts.
    pub fn choose(&self, find: HostLookup<'_>) -> Result<HostChoice, DefinitionError> {
        let mut choice = HostChoice { run_on: self.run_on, warning: None };
        let parent = &self.parent;
        let Some(above) = self.of_parent(find) else { return Ok(choice) };
        if self.tags.is_empty() {
            if above.is_one() {
                return Ok(choice);
            }
            let detail = format!(
                "is missing, and \"{parent}\" can run on several hosts; say run_on = parent for \
                 each host, or any for once after all"
            );
            return Err(DefinitionError::new("run_on", detail));
        }
        if self.is_one() {
            return Ok(choice);
        }
        if above.run_on == RunOn::All && above.tags == self.tags {
            choice.run_on = RunOn::Parent;
            return Ok(choice);
        }
        let when = if above.is_one() {
            format!("wherever \"{parent}\" has run")
        } else {
            format!("once all hosts of \"{parent}\" are done")
        };
        choice.warning = Some(format!(
            "run_on: is not set, so the job runs on each node with its tags, {when}; with \
             run_on = parent, it follows that job on each host"
        ));
        Ok(choice)
    }

    /// The hosts of the parent, through all jobs that follow their own parent.
    fn of_parent(&self, find: HostLookup<'_>) -> Option<Self> {
        let mut hosts = find(&self.parent)?;
        for _ in 0..DEPTH_MAX {
            if hosts.run_on != RunOn::Parent || hosts.is_one() {
                return Some(hosts);
            }
            let mut above = find(&hosts.parent)?;
            for (key, value) in hosts.tags {
                above.tags.entry(key).or_insert(value);
            }
            hosts = above;
        }
        None
    }

    fn is_one(&self) -> bool {
        matches!(self.run_on, RunOn::Any | RunOn::Count(1))
            || self.tags.contains_key(NODE_TAG)
            || self.tags.values().any(|value| split_tag(value).1 == Some(1))
    }
}

impl ValidJob {
    /// Says on how many nodes a job with tags runs, if a default has just decided that. `count`
    /// returns the number of nodes with these tags.
    pub fn warn_of_tags(&mut self, count: impl FnOnce(&Texts) -> usize) {
        if self.has_default_for_tags {
            self.warnings.extend(about_nodes(self.spec.run_on, count(&self.spec.tags)));
        }
    }

    /// Gives a dependent job without `run_on` the one that suits its parent.
    ///
    /// # Errors
    /// If its author must choose.
    pub fn choose_hosts(&mut self, find: HostLookup<'_>) -> Result<(), DefinitionError> {
        if std::mem::take(&mut self.awaits_parent_hosts) {
            let choice = Hosts::of(&self.spec).choose(find)?;
            self.spec.run_on = choice.run_on;
            self.canonical = self.spec.to_bytes();
            self.warnings.extend(choice.warning);
        }
        Ok(())
    }
}

impl Spec {
    /// Whether the job has tags, and no key but `run_on` says on how many of their nodes it runs.
    pub(crate) fn leaves_count_to_default(&self) -> bool {
        !self.tags.is_empty()
            && self.rolling == 0
            && self.parent_job.is_empty()
            && self.counted_tag().is_none()
    }

    /// Whether it is an HTTP job whose request reaches the same server from each node.
    pub(crate) fn calls_other_host(&self) -> bool {
        let url = self.executor_config.get(URL).and_then(|text| Url::parse(text).ok());
        self.executor == Executor::Http && url.is_some_and(|url| !url.is_loopback())
    }

    /// Whether the parent job decides the `run_on` that this job gets if it sets none. `default` is
    /// the setting `default-run-on`.
    pub fn depends_on_parent_hosts(&self, default: RunOn) -> bool {
        default != RunOn::All
            && !self.parent_job.is_empty()
            && self.executor == Executor::Shell
            && self.rolling == 0
            && self.counted_tag().is_none()
    }
}
