//! When a job file is removed and comes back, each new job continues the one that was deleted.
//!
//! The new job gets the suspension and the silences of the deleted one, but not its history. The
//! due times in between are missed.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Wall;
use bellwether_job::guard;
use bellwether_job::node_files::Source;
use bellwether_job::shell_words::after_umask;
use bellwether_job::{Feature, SpecReader};

use super::Job;
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{DueRange, JobReturn, Member, MemberState, Skip, SkipReason};
use crate::store::{State, StateChange};

/// How long after its deletion a job may be continued.
const RETURNS_WITHIN: Duration = Duration::from_secs(30 * 86_400);

/// A job that is created within this time after a deletion counts as part of the same change.
const REPLACES_WITHIN: Duration = Duration::from_secs(5);

/// Commands that say nothing about what a crontab line does.
const AUXILIARY: [&str; 6] = ["cd", "test", "[", "sleep", ".", "true"];

/// The job that a new one continues.
#[derive(Clone, Copy, Debug)]
pub struct FormerJob<'a> {
    /// The job.
    pub job: &'a Job,
    /// How much the two have in common. Of several new jobs, the most similar one must be created
    /// first, because only that gets the silences.
    pub likeness: usize,
}

/// A job of a file that does not exist yet.
struct NewJob<'a> {
    name: &'a str,
    schedule: &'a str,
    source: Source,
    command: String,
    user: String,
    /// It decides which part of a command is compared.
    state: &'a State,
}

impl NewJob<'_> {
    /// Whether this is the same job as `former`. A line of a crontab gets another name when it
    /// moves to another file, or when a line with the same command is added or removed.
    fn repeats(&self, former: &Job) -> bool {
        if *former.name == *self.name {
            return former.source().is_some_and(|other| other.node == self.source.node);
        }
        former.timing.schedule == self.schedule
            && self.command_of(former).is_some_and(|other| other == self.command)
            && self.file_of(former).is_some()
    }

    /// How much this job has in common with `former`, if it may be an edit of that crontab line:
    /// the percentage of shared words, plus 100 for the same schedule.
    fn likeness(&self, former: &Job) -> Option<usize> {
        let command = self.command_of(former)?;
        let has_same_schedule = former.timing.schedule == self.schedule;
        let own = subjects(&self.command);
        let other = subjects(&command);
        // With another schedule, a shared program says too little.
        let is_related = if has_same_schedule {
            !own.is_disjoint(&other)
        } else {
            own.is_subset(&other) || other.is_subset(&own)
        };
        if !is_related || self.file_of(former)? != self.source {
            return None;
        }
        let own = BTreeSet::from_iter(words(&self.command));
        let other = BTreeSet::from_iter(words(&command));
        let shared = 100 * own.intersection(&other).count() / own.union(&other).count().max(1);
        Some(if has_same_schedule { 100 + shared } else { shared })
    }

    /// The command of `former`, if that may be a line with the same user on this node.
    fn command_of(&self, former: &Job) -> Option<String> {
        if !former.name.ends_with(&self.source.node) || !self.source.is_crontab() {
            return None;
        }
        let mut spec = SpecReader::new(&former.spec);
        let command = compared_part(&spec.command().get(), self.state);
        if spec.run_as_user().get() == self.user { Some(command) } else { None }
    }

    /// The crontab of `former`, if it has one on this node.
    fn file_of(&self, former: &Job) -> Option<Source> {
        former.source().filter(|other| other.is_crontab() && other.node == self.source.node)
    }

    fn most_alike<'j>(&self, jobs: impl Iterator<Item = &'j Job>) -> Option<FormerJob<'j>> {
        let rated = jobs.filter_map(|job| Some(FormerJob { job, likeness: self.likeness(job)? }));
        rated.max_by_key(|former| (former.likeness, former.job.id))
    }
}

fn compared_part(mut command: &str, state: &State) -> String {
    if state.supports(Feature::LineUmasks) {
        command = after_umask(command).unwrap_or(command);
    }
    if state.supports(Feature::LineSkips) {
        guard::unwrapped(&guard::without_skip(command)).into()
    } else if state.supports(Feature::LineGuards) {
        guard::unwrapped(command).into()
    } else {
        command.into()
    }
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    let parts = line.split(|it: char| it.is_whitespace() || ";|&()'\"".contains(it));
    parts.filter(|word| !word.is_empty())
}

/// The words that say what a line for the shell works on: no options, no directories, and nothing
/// about where its output goes.
fn subjects(line: &str) -> BTreeSet<&str> {
    let mut found = BTreeSet::new();
    let commands = line.split(';').flat_map(|it| it.split("&&")).flat_map(|it| it.split("||"));
    for command in commands.filter_map(|it| it.split(['|', '>']).next()) {
        if words(command).next().is_some_and(|program| AUXILIARY.contains(&program)) {
            continue;
        }
        let names = words(command).filter_map(|word| word.rsplit('/').next());
        found.extend(names.filter(|it| !it.starts_with('-') && it.contains(char::is_alphabetic)));
    }
    if found.is_empty() { words(line).collect() } else { found }
}

/// Whether `job` was created by the change that has deleted `former`.
fn has_replaced(job: &Job, former: &Job) -> bool {
    former
        .deletion()
        .is_some_and(|it| it.index.0 < job.id.0 && job.created <= it.until + REPLACES_WITHIN)
}

impl State {
    /// The job that a job with this `name`, `schedule` and canonical `spec` continues if it is
    /// created at `wall`. It is a deleted job, or one of the jobs that the same change is about to
    /// delete, which are `removed`.
    pub fn former_file_job<'a>(
        &'a self,
        (name, schedule, spec): (&str, &str, &[u8]),
        removed: &[&'a Job],
        wall: Wall,
    ) -> Option<FormerJob<'a>> {
        let source = Source::of(spec)?;
        let mut reader = SpecReader::new(spec);
        let command = compared_part(&reader.command().get(), self);
        let user = reader.run_as_user().get();
        let new = NewJob { name, schedule, source, command, user, state: self };
        let remembers = self.supports(Feature::OwedWork);
        let gone_within = |span: Duration| {
            let newest_first =
                self.deletions.others.iter().rev().filter_map(|(_, id)| self.deleted.get(id));
            let is_recent = move |job: &&Job| {
                remembers && job.deletion().is_some_and(|it| wall <= it.until + span)
            };
            removed.iter().copied().chain(newest_first.map(|job| &**job).filter(is_recent))
        };
        let Some(mut former) = gone_within(RETURNS_WITHIN).find(|job| new.repeats(job)) else {
            return new.most_alike(gone_within(REPLACES_WITHIN));
        };
        // If the line was edited and is now changed back, continue the edited job, which has run in
        // between.
        while let Some(edited) =
            new.most_alike(gone_within(RETURNS_WITHIN).filter(|job| has_replaced(job, former)))
        {
            former = edited.job;
        }
        Some(FormerJob { job: former, likeness: usize::MAX })
    }

    /// Whether a file defines the deleted job `id` again, so that the ends of its open runs still
    /// start the children of that name.
    pub(in crate::store) fn has_returned(&self, id: JobId) -> bool {
        let Some(former) = self.deleted.get(&id) else { return false };
        self.supports(Feature::OwedWork)
            && former.source().is_some()
            && self.job_named(&former.name).is_some_and(|job| job.source().is_some())
    }

    pub(in crate::store) fn return_job(
        &mut self,
        JobReturn { missed, put }: JobReturn,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let change = self.put_job(put, index, wall);
        let Some(job) = self.job(JobId(index.0)) else { return change };
        let name = job.source().map(|source| source.node);
        let is_its_node =
            |it: &&Member| it.state == MemberState::Registered && Some(&it.name) == name.as_ref();
        let node = self.members().find(is_its_node).map(|it| it.id);
        let DueRange { first, last, count, more } = missed;
        let skip = Skip {
            job: job.id,
            clock_era: self.clock_era,
            after: first.plus(-1),
            until: last,
            first,
            count,
            more,
            reason: SkipReason::Hindered(Hindrance::AbsentFile),
            parent: None,
            node,
        };
        self.add_skip(skip, count.into(), false, index, wall);
        change
    }

    /// If the new job `id` continues a deleted one, it takes over the silences.
    pub(super) fn continue_silences(&mut self, id: JobId, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        let former = self.former_file_job((&job.name, &job.timing.schedule, &job.spec), &[], wall);
        let Some(FormerJob { job: former, .. }) = former else { return };
        if !former.has_user_of(&job.spec) || former.silences().unended(wall).next().is_none() {
            return;
        }
        let former = former.id;
        self.save_before(former);
        let Some(former) = self.deleted.get_mut(&former) else { return };
        let silences = former.take_silences();
        self.set_silences(id, silences);
    }
}
