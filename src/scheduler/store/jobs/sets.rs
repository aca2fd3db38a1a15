//! The jobs of each set, of each group, and of the files of each node. A snapshot does not contain
//! these tables, which follow from the jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::rng::stable_hash;
use bellwether_job::SpecReader;
use bellwether_job::node_files::{SET_KEY, Source};

use super::Job;
use crate::store::State;

/// The set of the definition with the canonical form `spec`.
pub fn set_of(spec: &[u8]) -> Option<String> {
    let metadata = SpecReader::new(spec).metadata();
    if metadata.is_default() {
        return None;
    }
    metadata.get().remove(SET_KEY)
}

/// What the jobs of a group have in common. Each of them is on another node.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct GroupName {
    /// The name of the section.
    pub section: String,
    /// The name of the file, without its directory.
    pub file: String,
}

impl GroupName {
    /// The node of `job`, which belongs to this group.
    pub fn node_of<'a>(&self, job: &'a Job) -> &'a str {
        job.name.get(self.section.len() + 1..).unwrap_or_default()
    }
}

/// The jobs that are deployed together.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Sets {
    /// The jobs that have a set, by the hash of its name, which takes less memory than the name.
    named: BTreeSet<(u64, JobId)>,
    /// The jobs of files, by the name of their node. No entry is empty.
    of_nodes: BTreeMap<String, BTreeSet<JobId>>,
    /// The same jobs by their group. No entry is empty.
    groups: BTreeMap<Rc<GroupName>, BTreeSet<JobId>>,
    group_names: BTreeMap<JobId, Rc<GroupName>>,
}

impl Sets {
    /// Notes that the job `id` has the definition `new` instead of `old`.
    pub(in crate::store) fn define(&mut self, id: JobId, old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(set) = old.and_then(set_of) {
            self.named.remove(&(stable_hash(set.as_bytes()), id));
        }
        if let Some(set) = new.and_then(set_of) {
            self.named.insert((stable_hash(set.as_bytes()), id));
        }
        if let Some(Source { node, .. }) = old.and_then(Source::of)
            && let Some(jobs) = self.of_nodes.get_mut(&node)
        {
            jobs.remove(&id);
            if jobs.is_empty() {
                self.of_nodes.remove(&node);
            }
        }
        self.leave_group(id);
        if let Some(spec) = new
            && let Some(source) = Source::of(spec)
        {
            let section = source.section_of(&SpecReader::new(spec).name().get()).into();
            self.join_group(id, GroupName { section, file: source.file_name().into() });
            self.of_nodes.entry(source.node).or_default().insert(id);
        }
    }

    fn join_group(&mut self, id: JobId, name: GroupName) {
        let group = self.groups.entry(Rc::new(name));
        self.group_names.insert(id, Rc::clone(group.key()));
        group.or_default().insert(id);
    }

    fn leave_group(&mut self, id: JobId) {
        if let Some(name) = self.group_names.remove(&id)
            && let Some(jobs) = self.groups.get_mut(&name)
        {
            jobs.remove(&id);
            if jobs.is_empty() {
                self.groups.remove(&name);
            }
        }
    }
}

impl Job {
    /// The file that defines the job, if one does.
    pub fn source(&self) -> Option<Source> {
        Source::of(&self.spec)
    }
}

impl State {
    /// Whether a job for which `is_wanted` returns true belongs to the set `name`.
    pub fn set_has(&self, name: &str, is_wanted: impl Fn(&Job) -> bool) -> bool {
        let hash = stable_hash(name.as_bytes());
        let ids = self.sets.named.range((hash, JobId(0))..=(hash, JobId(u64::MAX)));
        let mut jobs = ids.filter_map(|(_, id)| self.job(*id));
        jobs.any(|job| is_wanted(job) && set_of(&job.spec).is_some_and(|set| set == name))
    }

    /// The names of the nodes whose files define jobs.
    pub fn nodes_with_files(&self) -> impl Iterator<Item = &str> {
        self.sets.of_nodes.keys().map(String::as_str)
    }

    /// The jobs that the files of the node with this name define.
    pub fn jobs_of_files(&self, node: &str) -> impl Iterator<Item = &Job> {
        self.sets.of_nodes.get(node).into_iter().flatten().filter_map(|id| self.job(*id))
    }

    /// The group of the job `id`, if a file defines it.
    pub fn group_of(&self, id: JobId) -> Option<&Rc<GroupName>> {
        self.sets.group_names.get(&id)
    }

    /// The jobs of a group.
    pub fn jobs_of_group(&self, name: &GroupName) -> impl Iterator<Item = JobId> + use<'_> {
        self.sets.groups.get(name).into_iter().flatten().copied()
    }

    /// The jobs of the groups with this section. Files with different names may have it.
    pub fn jobs_of_section<'a>(&'a self, section: &'a str) -> impl Iterator<Item = JobId> {
        let first = GroupName { section: section.into(), file: String::new() };
        let groups = self.sets.groups.range(first..);
        let named = groups.take_while(move |(name, _)| name.section == section);
        named.flat_map(|(_, jobs)| jobs).copied()
    }

    /// # Panics
    /// When the table does not follow from the jobs.
    pub(in crate::store) fn check_sets(&self) {
        let mut wanted = Sets::default();
        for job in self.jobs.values() {
            wanted.define(job.id, None, Some(&job.spec));
        }
        assert_eq!(self.sets, wanted, "invariant: the table of sets must agree with the jobs");
    }
}
