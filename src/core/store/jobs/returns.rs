//! A job of a file that returns continues the one that was deleted while the file was absent.
//!
//! It gets the suspension and the silences of that one, but neither its history nor the due times
//! in between.

use std::time::Duration;

use bellwether_base::ident::JobId;
use bellwether_base::time::Wall;

use super::Job;
use crate::job::node_files::Source;
use crate::job::{Feature, SpecReader};
use crate::store::State;

/// How long after its deletion a job may be continued.
const RETURNS_WITHIN: Duration = Duration::from_secs(30 * 86_400);

/// A job takes the place of one that was deleted within this time, and so by the same change.
const REPLACES_WITHIN: Duration = Duration::from_secs(5);

/// A job of a file that does not exist yet.
#[derive(Clone, Copy, Debug)]
pub struct NewFileJob<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its schedule.
    pub schedule: &'a str,
    /// Its definition in the canonical form.
    pub spec: &'a [u8],
}

impl NewFileJob<'_> {
    /// Whether it is `former` again. A line of a crontab gets another name when a line with the
    /// same command is added or removed.
    pub fn continues(&self, former: &Job) -> bool {
        if *former.name == *self.name {
            let sources = Source::of(self.spec).zip(former.source());
            return sources.is_some_and(|(own, other)| own.node == other.node);
        }
        self.commands(former).is_some_and(|(own, other)| own == other)
    }

    /// Whether it is the line of `former` with other arguments, if it takes the place of that one.
    pub fn edits(&self, former: &Job) -> bool {
        let Some((own, other)) = self.commands(former) else { return false };
        programs(&own).zip(programs(&other)).all(|(own, other)| own == other)
    }

    /// The commands of both, if they are lines of one crontab with the same schedule and user.
    fn commands(&self, former: &Job) -> Option<(String, String)> {
        if former.timing.schedule != self.schedule
            || file_and_node(&former.name) != file_and_node(self.name)
        {
            return None;
        }
        let source = Source::of(self.spec).filter(Source::is_crontab)?;
        let mut own = SpecReader::new(self.spec);
        let mut other = SpecReader::new(&former.spec);
        let commands = (own.command().get(), other.command().get());
        let is_alike =
            former.source() == Some(source) && own.run_as_user().get() == other.run_as_user().get();
        is_alike.then_some(commands)
    }
}

/// The first word of each command in a line for the shell.
fn programs(line: &str) -> impl Iterator<Item = &str> {
    let commands = line.split([';', '|']).flat_map(|part| part.split("&&"));
    commands.filter_map(|command| command.split_whitespace().next())
}

/// The end of the name of a job from a crontab, which is cheaper to compare than its source.
fn file_and_node(name: &str) -> Option<&str> {
    name.split_once('.').map(|(_, rest)| rest)
}

impl State {
    /// The deleted job that `new` continues if it is created at `wall`.
    pub fn former_file_job(&self, new: NewFileJob<'_>, wall: Wall) -> Option<&Job> {
        if !self.supports(Feature::OwedWork) {
            return None;
        }
        let deleted_within = |span: Duration| {
            let newest_first =
                self.deletions.iter().rev().filter_map(|(_, id)| self.deleted.get(id));
            let is_recent =
                move |job: &&Job| job.deletion().is_some_and(|it| wall <= it.until + span);
            newest_first.map(|job| &**job).filter(is_recent)
        };
        let continued = deleted_within(RETURNS_WITHIN).find(|job| new.continues(job));
        continued.or_else(|| deleted_within(REPLACES_WITHIN).find(|job| new.edits(job)))
    }

    /// Gives the job `id`, which has just been created, the silences of the one that it continues.
    pub(super) fn continue_silences(&mut self, id: JobId, wall: Wall) {
        let Some(job) = self.job(id).filter(|job| job.source().is_some()) else { return };
        let new = NewFileJob { name: &job.name, schedule: &job.timing.schedule, spec: &job.spec };
        let former = self.former_file_job(new, wall).filter(|it| it.has_user_of(&job.spec));
        let silences = former.map(Job::silences);
        if let Some(silences) = silences.filter(|it| it.unended(wall).next().is_some()) {
            self.set_silences(id, silences.clone());
        }
    }
}
