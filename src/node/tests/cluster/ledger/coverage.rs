//! Counts which features have met which events within one due time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::generator::{Event, Feature};
use super::story::Story;
use super::time::{moment, span};
use super::trial::Happening;
use super::work::Work;

/// For each pair, the number of simulations in which it has met.
#[derive(Default)]
pub(super) struct Coverage(BTreeMap<(Feature, Event), u64>);

impl Coverage {
    /// A due time lasts from when it is due to the end of its last run, or until it is missed.
    pub(super) fn add(&mut self, story: &Story, works: &[Work], happenings: &[Happening]) {
        let mut met = BTreeSet::new();
        for work in works.iter().filter(|work| !work.is_manual) {
            let job = &story.jobs[work.job];
            let from = if job.parent.is_some() { work.turn.from } else { work.due };
            let mut lives = vec![span(from, work.waits_until.unwrap_or(work.turn.until))];
            for run in story.runs_for(work.job, work.due, work.place) {
                lives.push(span(run.claimed.from, story.may_be_open(run).until));
            }
            let Some(version) = job.versions.during(moment(from)).last() else { continue };
            let has = |it: &&Feature| it.is_in(&job.keys, version, job.parent.is_some());
            for happening in happenings.iter().filter(|it| it.when.from < story.stopped) {
                let is_of_job =
                    happening.job.is_none_or(|of| of == work.job || Some(of) == job.parent);
                let is_there = happening.node.is_none() || work.place.is_none();
                if is_of_job
                    && (is_there || happening.node == work.place)
                    && lives.iter().any(|life| life.meets(happening.when))
                {
                    met.extend(Feature::ALL.iter().filter(has).map(|it| (*it, happening.event)));
                }
            }
        }
        for pair in met {
            *self.0.entry(pair).or_default() += 1;
        }
    }

    pub(super) fn pairs_met(&self) -> usize {
        self.0.len()
    }

    /// A table with a row for each event and a column for each feature, and the pairs that have
    /// never met.
    pub(super) fn report(&self) -> String {
        let all = Feature::ALL.len() * Event::ALL.len();
        let mut report = format!("{} of {all} pairs have met. The columns are", self.0.len());
        writeln!(report, " {:?}", Feature::ALL).unwrap();
        let mut never = String::new();
        for &event in Event::ALL {
            write!(report, "{:>14}", format!("{event:?}")).unwrap();
            let mut lacking = Vec::new();
            for &feature in Feature::ALL {
                let count = self.0.get(&(feature, event)).copied().unwrap_or(0);
                write!(report, "{count:>4}").unwrap();
                if count == 0 {
                    lacking.push(feature);
                }
            }
            report.push('\n');
            if !lacking.is_empty() {
                writeln!(never, "{event:?} has never met {lacking:?}").unwrap();
            }
        }
        report + &never
    }
}
