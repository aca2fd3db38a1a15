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
        let is_namesake = *former.name == *self.name;
        let may_be_renamed = former.timing.schedule == self.schedule
            && file_and_node(&former.name) == file_and_node(self.name);
        if !is_namesake && !may_be_renamed {
            return false;
        }
        let Some((own, other)) = Source::of(self.spec).zip(former.source()) else { return false };
        if is_namesake {
            return own.node == other.node;
        }
        let work = |spec| {
            (SpecReader::new(spec).command().get(), SpecReader::new(spec).run_as_user().get())
        };
        own == other && own.is_crontab() && work(self.spec) == work(&former.spec)
    }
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
        let newest_first = self.deletions.iter().rev().filter_map(|(_, id)| self.deleted.get(id));
        let former = newest_first.map(|job| &**job).find(|job| new.continues(job))?;
        (wall <= former.deletion()?.until + RETURNS_WITHIN).then_some(former)
    }

    /// Gives the job `id`, which has just been created, the silences of the one that it continues.
    pub(super) fn continue_silences(&mut self, id: JobId, wall: Wall) {
        let Some(job) = self.job(id).filter(|job| job.source().is_some()) else { return };
        let new = NewFileJob { name: &job.name, schedule: &job.timing.schedule, spec: &job.spec };
        let silences = self.former_file_job(new, wall).map(Job::silences);
        if let Some(silences) = silences.filter(|it| it.unended(wall).next().is_some()) {
            self.set_silences(id, silences.clone());
        }
    }
}
