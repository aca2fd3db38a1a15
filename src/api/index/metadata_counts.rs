//! Counts the jobs that have each value of each metadata key.
//!
//! Counting reads all jobs, so a result is used again: the longer it took, the longer.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::Index;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Mono;
use bellwether_job::SpecReader;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Job, JobCursor};

use crate::ApiView;
use crate::router::params::SET;
use crate::types::{MetadataKey, MetadataSummary, MetadataValue};

/// Most keys, one of which is reserved for sets.
pub(crate) const KEYS_MAX: usize = 32;
/// Most values of a key that are counted, and most that are shown.
pub(crate) const COUNTED_MAX: usize = 1_000;
pub(crate) const SHOWN_MAX: usize = 50;
/// A longer value is no label that someone would filter by.
pub(crate) const VALUE_MAX_BYTES: usize = 256;
/// How long a result is used for each step after the first. A step takes about 2 ms, so counting
/// takes at most 2 % of the time.
const USED_PER_STEP: Duration = Duration::from_millis(100);

/// The counts of all jobs, which the callers without a scope share.
#[derive(Debug, Default)]
pub(crate) struct SharedMetadata {
    counter: Option<MetadataCounter>,
    /// The last result, the newest record when its scan began, and until when it is used after
    /// further records.
    result: Option<(MetadataSummary, Index, Mono)>,
}

impl SharedMetadata {
    /// The counts; `None` if [`SharedMetadata::fill`] must make them first.
    pub(crate) fn get(&self, view: &ApiView<'_>) -> Option<&MetadataSummary> {
        let (summary, begun, used_until) = self.result.as_ref()?;
        (*begun == view.state.applied() || view.now.mono < *used_until).then_some(summary)
    }

    /// Counts the next jobs. Returns whether [`SharedMetadata::get`] has a result.
    pub(super) fn fill(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> bool {
        debug_assert!(!view.scope.is_limited(), "all callers share these counts");
        if self.get(view).is_some() {
            return true;
        }
        let mut counter = self.counter.take().unwrap_or_else(|| MetadataCounter::new(view));
        let Some(summary) = counter.step(view, budget) else {
            self.counter = Some(counter);
            return false;
        };
        let used_until = view.now.mono + USED_PER_STEP * counter.full_steps;
        self.result = Some((summary, counter.begun, used_until));
        true
    }
}

/// A scan of the jobs in the scope of a view, in steps.
#[derive(Debug)]
pub(crate) struct MetadataCounter {
    cursor: JobCursor,
    /// The newest record when the scan began.
    begun: Index,
    /// How many steps have spent their budget.
    full_steps: u32,
    keys: BTreeMap<String, MetadataValues>,
    has_more_keys: bool,
}

#[derive(Debug, Default)]
struct MetadataValues {
    counts: BTreeMap<String, ValueCounts>,
    has_more: bool,
}

/// The jobs with one value. Each counts in at most one of the first three fields.
#[derive(Clone, Copy, Debug, Default)]
struct ValueCounts {
    failing: u64,
    missed: u64,
    disabled: u64,
    jobs: u64,
}

impl ValueCounts {
    fn of(job: &Job) -> Self {
        let mut counts = Self { jobs: 1, ..Self::default() };
        if job.is_failing() {
            counts.failing = 1;
        } else if !job.active_incidents().is_empty() {
            counts.missed = 1;
        } else if job.facts.disabled {
            counts.disabled = 1;
        }
        counts
    }
}

impl MetadataCounter {
    pub(crate) fn new(view: &ApiView<'_>) -> Self {
        Self {
            cursor: JobCursor::START,
            begun: view.state.applied(),
            full_steps: 0,
            keys: [(SET.key.to_owned(), MetadataValues::default())].into(),
            has_more_keys: false,
        }
    }

    /// Reads the next jobs. The last step returns the result.
    pub(crate) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Option<MetadataSummary> {
        while !budget.is_spent() {
            let Some(job) = self.cursor.next_job(view.state) else { return Some(self.summary()) };
            budget.spend(1);
            if !view.selects_within(job, budget) {
                continue;
            }
            budget.scan_bytes(job.spec.len());
            let metadata = SpecReader::new(&job.spec).metadata().get();
            if metadata.is_empty() {
                continue;
            }
            budget.scan_entries(job.history_len());
            let counts = ValueCounts::of(job);
            for (key, value) in metadata {
                budget.spend(1);
                self.count(key, value, counts);
            }
        }
        self.full_steps += 1;
        None
    }

    fn count(&mut self, key: String, value: String, job: ValueCounts) {
        if self.keys.len() >= KEYS_MAX && !self.keys.contains_key(&key) {
            self.has_more_keys = true;
            return;
        }
        let values = self.keys.entry(key).or_default();
        let has_room = values.counts.len() < COUNTED_MAX || values.counts.contains_key(&value);
        if !has_room || value.len() > VALUE_MAX_BYTES {
            values.has_more = true;
            return;
        }
        let counts = values.counts.entry(value).or_default();
        counts.failing += job.failing;
        counts.missed += job.missed;
        counts.disabled += job.disabled;
        counts.jobs += job.jobs;
    }

    fn summary(&self) -> MetadataSummary {
        let used = self.keys.iter().filter(|(_, values)| !values.counts.is_empty());
        let mut keys: Vec<_> = used.map(|(key, values)| values.object(key)).collect();
        keys.stable_sort_by_key(|key| key.key != SET.key);
        MetadataSummary { keys, more_keys: self.has_more_keys }
    }
}

impl MetadataValues {
    fn object(&self, key: &str) -> MetadataKey {
        let mut sorted: Vec<_> = self.counts.iter().collect();
        sorted.stable_sort_by_key(|(_, counts)| Reverse((counts.failing, counts.jobs)));
        let object = |(value, counts): (&String, &ValueCounts)| {
            let ValueCounts { failing, missed, disabled, jobs } = *counts;
            MetadataValue { value: value.clone().into(), jobs, failing, missed, disabled }
        };
        MetadataKey {
            key: key.to_owned().into(),
            more_values: self.has_more || sorted.len() > SHOWN_MAX,
            values: sorted.into_iter().take(SHOWN_MAX).map(object).collect(),
        }
    }
}
