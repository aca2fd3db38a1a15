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
const RETURNS_WITHIN: Duration = Duration::from_hours(30 * 24);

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

/// The jobs that the new jobs of one node may continue. Each is parsed once, because a file may
/// replace a thousand lines.
#[derive(Debug)]
pub struct FormerJobs<'a> {
    state: &'a State,
    /// Those that are about to be deleted, and then the deleted ones, newest first.
    gone: Vec<GoneJob<'a>>,
}

#[derive(Debug)]
struct GoneJob<'a> {
    job: &'a Job,
    /// `None` unless it is from a crontab of that node.
    line: Option<ComparedLine>,
    /// Whether its deletion is a part of the present change.
    is_just_gone: bool,
}

/// What is compared of a line of a crontab.
#[derive(Debug)]
struct ComparedLine {
    source: Source,
    schedule: String,
    user: String,
    command: String,
    words: BTreeSet<String>,
    subjects: BTreeSet<String>,
}

impl<'a> FormerJobs<'a> {
    /// The job that a new one with this `name`, `schedule` and canonical `spec` continues.
    pub fn of(&self, name: &str, schedule: &str, spec: &[u8]) -> Option<FormerJob<'a>> {
        let node = Source::of(spec)?.node;
        let line = ComparedLine::of(schedule, spec, self.state);
        let line = line.as_ref();
        let is_repeated = |former: &&GoneJob<'_>| {
            if *former.job.name == *name {
                return former.job.source().is_some_and(|other| other.node == node);
            }
            line.zip(former.line.as_ref()).is_some_and(|(line, other)| line.repeats(other))
        };
        let Some(mut former) = self.gone.iter().find(is_repeated).map(|it| it.job) else {
            return self.most_alike(line, |it| it.is_just_gone);
        };
        // If the line was edited and is now changed back, continue the edited job, which has run in
        // between.
        while let Some(edited) = self.most_alike(line, |it| has_replaced(it.job, former)) {
            former = edited.job;
        }
        Some(FormerJob { job: former, likeness: usize::MAX })
    }

    fn most_alike(
        &self,
        line: Option<&ComparedLine>,
        is_wanted: impl Fn(&&GoneJob<'a>) -> bool,
    ) -> Option<FormerJob<'a>> {
        let line = line?;
        let rated = self.gone.iter().filter(is_wanted).filter_map(|former| {
            Some(FormerJob { job: former.job, likeness: line.likeness(former.line.as_ref()?)? })
        });
        rated.max_by_key(|former| (former.likeness, former.job.id))
    }
}

impl ComparedLine {
    /// `None` unless a crontab defines the job with the canonical `spec`.
    fn of(schedule: &str, spec: &[u8], state: &State) -> Option<Self> {
        let source = Source::of(spec).filter(Source::is_crontab)?;
        let mut reader = SpecReader::new(spec);
        let command = compared_part(&reader.command().get(), state);
        Some(Self {
            source,
            schedule: schedule.to_owned(),
            user: reader.run_as_user().get(),
            words: words(&command).map(str::to_owned).collect(),
            subjects: subjects(&command).into_iter().map(str::to_owned).collect(),
            command,
        })
    }

    /// Whether this is the same line as `former`. A line gets another name when it moves to another
    /// file, or when a line with the same command is added or removed.
    fn repeats(&self, former: &Self) -> bool {
        former.command == self.command
            && former.schedule == self.schedule
            && former.user == self.user
    }

    /// How much this line has in common with `former`, if it may be an edit of that one: the
    /// percentage of shared words, plus 100 for the same schedule.
    fn likeness(&self, former: &Self) -> Option<usize> {
        let has_same_schedule = former.schedule == self.schedule;
        let own = &self.subjects;
        let other = &former.subjects;
        // With another schedule, a shared program says too little.
        let is_related = if has_same_schedule {
            !own.is_disjoint(other)
        } else {
            own.is_subset(other) || other.is_subset(own)
        };
        if !is_related || former.user != self.user || former.source != self.source {
            return None;
        }
        let common = self.words.intersection(&former.words).count();
        let shared = 100 * common / (self.words.len() + former.words.len() - common).max(1);
        Some(if has_same_schedule { 100 + shared } else { shared })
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

fn is_deleted_within(job: &Job, span: Duration, now: Wall) -> bool {
    job.deletion().is_some_and(|it| now <= it.until + span)
}

/// Whether `job` was created by the change that has deleted `former`.
fn has_replaced(job: &Job, former: &Job) -> bool {
    former
        .deletion()
        .is_some_and(|it| it.index.0 < job.id.0 && job.created <= it.until + REPLACES_WITHIN)
}

impl Job {
    /// Whether a restore has stored and deleted the job at once, because its file was absent.
    pub fn awaited_file(&self) -> bool {
        self.deletion().is_some_and(|deletion| deletion.index.0 == self.version)
    }
}

impl State {
    /// The jobs that those of `node` may continue if they are created at `wall`: deleted jobs, and
    /// the jobs that the same change is about to delete, which are `removed`.
    pub fn former_file_jobs<'a>(
        &'a self,
        node: &str,
        removed: &[&'a Job],
        wall: Wall,
    ) -> FormerJobs<'a> {
        let mut gone = Vec::new();
        for job in removed.iter().copied().chain(self.returnable_jobs(wall)) {
            let mut line = None;
            if job.name.ends_with(node) {
                line = ComparedLine::of(&job.timing.schedule, &job.spec, self)
                    .filter(|line| line.source.node == node);
            }
            let is_just_gone =
                gone.len() < removed.len() || is_deleted_within(job, REPLACES_WITHIN, wall);
            gone.push(GoneJob { job, line, is_just_gone });
        }
        FormerJobs { state: self, gone }
    }

    /// The deleted jobs that may still be continued at `wall`, newest first.
    fn returnable_jobs(&self, wall: Wall) -> impl Iterator<Item = &Job> {
        let remembers = self.supports(Feature::OwedWork);
        let ids = self.deletions.others.iter().rev();
        let newest_first = ids.filter_map(|(_, id)| self.deleted.get(id)).map(|job| &**job);
        newest_first.filter(move |job| remembers && is_deleted_within(job, RETURNS_WITHIN, wall))
    }

    /// The newest deleted job with this `name`, if it may still be continued at `wall`.
    pub fn deleted_namesake(&self, name: &str, wall: Wall) -> Option<&Job> {
        self.returnable_jobs(wall).find(|former| *former.name == *name)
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
        let Some(source) = job.source() else { return };
        let is_silenced = |job: &Job| job.silences().unended(wall).next().is_some();
        // Only the last case needs the comparison with each deleted job, which is slow.
        let namesake = self.deleted_namesake(&job.name, wall);
        let former = match namesake.filter(|former| former.awaited_file()) {
            Some(former) if former.source().is_some_and(|it| it.node == source.node) => former,
            _ if !self.returnable_jobs(wall).any(is_silenced) => return,
            _ => {
                let formers = self.former_file_jobs(&source.node, &[], wall);
                let former = formers.of(&job.name, &job.timing.schedule, &job.spec);
                let Some(former) = former else { return };
                former.job
            }
        };
        if !former.has_user_of(&job.spec) || !is_silenced(former) {
            return;
        }
        let former = former.id;
        self.save_before(former);
        let Some(former) = self.deleted.get_mut(&former) else { return };
        let silences = former.take_silences();
        self.set_silences(id, silences);
    }
}
