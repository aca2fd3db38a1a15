//! The incidents of one job: opens them, adds to them and ends them.

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};

use super::{
    Closure, FailureStreak, Incident, IncidentEnd, IncidentKind, JOB_ENDED_INCIDENTS_MAX,
    JOB_OPEN_INCIDENTS_MAX, Occurrence, WorkValues,
};
use crate::store::record::DueRange;
use crate::store::rules;
use crate::store::runs::fires::Execution;

/// Most ranges of due times in one incident, and most acknowledged ones of a job. Beyond it, the
/// two oldest become one.
pub(super) const RANGES_MAX: usize = 100;
/// Most ranges in an incident that any later success ends. It needs them only to count due times.
const COUNTED_RANGES_MAX: usize = 8;
/// How many failure streaks are kept. The notifications count them to find an unstable job.
pub(super) const STREAKS_MAX: usize = 8;

/// The open incidents of a job, and the last ones that have ended.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Incidents {
    /// In order of kind, values and node.
    pub(in crate::store) open: Vec<Incident>,
    /// In the order of their ends.
    pub(in crate::store) ended: Vec<Incident>,
    /// Oldest first. Only the last one can be open.
    pub(in crate::store) streaks: Vec<FailureStreak>,
    /// The record of each acknowledgement, and the due times that it covers; oldest first.
    pub(super) acknowledged: Vec<(Index, DueRange)>,
    pub(super) acknowledged_at: Option<Wall>,
    pub(in crate::store) added: AddedFacts,
}

/// What is only known with [`Feature::UndoneWork`](bellwether_job::Feature::UndoneWork).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct AddedFacts {
    /// The record of the first kill that does not excuse its due time. Older versions have excused
    /// each one, and their kills must not make a job late at the upgrade.
    pub(super) first_kill: Option<Index>,
    /// The records of the acknowledgements that were for one host, with the IDs of that host.
    pub(super) acknowledged_nodes: Vec<(Index, Vec<NodeId>)>,
}

/// The incidents of a job that has had any.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct JobIncidents(Option<Box<Incidents>>);

impl JobIncidents {
    pub(in crate::store) fn new(list: Incidents) -> Self {
        if list == *Incidents::NONE { Self(None) } else { Self(Some(Box::new(list))) }
    }

    pub(super) fn get(&self) -> &Incidents {
        self.stored().unwrap_or(Incidents::NONE)
    }

    pub(super) fn take(&mut self) -> Incidents {
        self.0.take().map(|list| *list).unwrap_or_default()
    }

    pub(in crate::store) fn stored(&self) -> Option<&Incidents> {
        self.0.as_deref()
    }
}

/// Work that opens an incident, or adds to one.
pub(in crate::store) struct Undone {
    pub(in crate::store) kind: IncidentKind,
    pub(in crate::store) values: WorkValues,
    pub(in crate::store) node: Option<NodeId>,
    pub(in crate::store) occurrence: Occurrence,
    /// When an incident begins that it opens.
    pub(in crate::store) since: Wall,
    pub(in crate::store) due: DueRange,
    /// The record that has claimed or skipped it.
    pub(in crate::store) claim: Index,
    pub(in crate::store) is_rerun: bool,
    /// Whether each of its due times needs a success of its own.
    pub(in crate::store) is_each_owed: bool,
    /// Whether a newer due time has succeeded already.
    pub(in crate::store) is_overtaken: bool,
}

impl Incidents {
    pub(in crate::store) const NONE: &Self = &Self {
        open: Vec::new(),
        ended: Vec::new(),
        streaks: Vec::new(),
        acknowledged: Vec::new(),
        acknowledged_at: None,
        added: AddedFacts { first_kill: None, acknowledged_nodes: Vec::new() },
    };

    /// The open ones, in order of kind, values and node.
    pub fn open(&self) -> &[Incident] {
        &self.open
    }

    /// The last ones that have ended, in the order of their ends.
    pub fn ended(&self) -> &[Incident] {
        &self.ended
    }

    /// The ended ones, and then the open ones.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &Incident> + Clone {
        self.ended.iter().chain(&self.open)
    }

    /// The run `id`, if it is the last one of an incident.
    pub fn execution(&self, id: RunId) -> Option<Execution> {
        self.all().find(|incident| incident.last.run() == Some(id))?.last.execution()
    }

    /// The last streaks of failures, oldest first.
    pub fn streaks(&self) -> &[FailureStreak] {
        &self.streaks
    }

    /// The failure streak that has not ended.
    pub fn streak(&self) -> Option<&FailureStreak> {
        self.streaks.last().filter(|streak| streak.end.is_none())
    }

    /// The incident with the newest failure of the open streak. If one fire has both a failed and a
    /// lost run, the failed one is chosen, because it says more.
    pub fn last_failure(&self) -> Option<&Incident> {
        let holding = self.open.iter().filter(|incident| incident.holds_alert);
        let fire_of = |incident: &Incident| incident.last.run().map(|run| run.group);
        let is_failed = |incident: &Incident| incident.kind == IncidentKind::Failed;
        let newest = holding.clone().max_by_key(|it| (it.last.record, is_failed(it)))?;
        if is_failed(newest) {
            return Some(newest);
        }
        let failed = holding.filter(|it| is_failed(it) && fire_of(it) == fire_of(newest));
        failed.max_by_key(|it| it.last.record).or(Some(newest))
    }

    /// How often the job has changed between failures and successes from `from` on, as far as its
    /// streaks are kept.
    pub fn changes_since(&self, from: Wall) -> usize {
        let mut changes = 0;
        for streak in &self.streaks {
            if streak.success_before >= Some(from) {
                changes += 1;
            }
            if streak.recovery().is_some() && streak.last_failure >= from {
                changes += 1;
            }
        }
        changes
    }

    /// When somebody last acknowledged the incidents of the job.
    pub fn acknowledged_at(&self) -> Option<Wall> {
        self.acknowledged_at
    }

    /// Whether the due time `due`, which `record` has ended or skipped, was acknowledged since, for
    /// any node.
    pub fn is_acknowledged(&self, due: Second, record: Index) -> bool {
        self.acknowledged.iter().any(|(at, range)| record <= *at && range.contains(due))
    }

    /// Whether the kill of a run that has ended with `record` has left its work undone.
    pub(crate) fn is_kill_owed(&self, record: Index) -> bool {
        self.added.first_kill.is_some_and(|first| first <= record)
    }

    /// Whether that acknowledgement was for the work of `node`. Unless it has named a node, the
    /// incidents of that work say so, until they are forgotten.
    pub(crate) fn is_acknowledged_on(
        &self,
        node: Option<NodeId>,
        due: Second,
        record: Index,
    ) -> bool {
        let is_for_other = |at: Index| {
            let mut named = self.added.acknowledged_nodes.iter();
            named.any(|(own, nodes)| *own == at && node.is_none_or(|it| !nodes.contains(&it)))
        };
        let mut covering = self.acknowledged.iter().filter(|(_, range)| range.contains(due));
        if !covering.any(|(at, _)| record <= *at && !is_for_other(*at)) {
            return false;
        }
        let mut has_incident = false;
        for incident in self.all() {
            let is_own = incident.values == WorkValues::Defaults
                && incident.due.contains(due)
                && (incident.node.is_none() || incident.node == node);
            match &incident.end {
                _ if !is_own => {}
                Some(end) if end.record < record => {}
                // Its range is from a clock that was ahead, and the real due time has come later.
                Some(end) if end.at < due.wall() => {}
                Some(IncidentEnd { closure: Closure::Acknowledged { .. }, .. }) => return true,
                Some(_) | None => has_incident = true,
            }
        }
        !has_incident || !rules::acknowledgement_is_of_incidents()
    }

    /// Adds `new`. `has_room` is whether all jobs together may have a further open incident.
    pub(in crate::store) fn add(
        &mut self,
        mut new: Undone,
        has_room: bool,
        last_success: Option<Wall>,
    ) {
        let has_room = has_room && self.open.len() < JOB_OPEN_INCIDENTS_MAX;
        if !has_room && self.position(&new).is_err() {
            new.node = None;
            if new.values != WorkValues::Defaults {
                new.values = WorkValues::Various;
            }
        }
        let at = match self.position(&new) {
            Ok(at) => at,
            Err(at) => {
                make_room(&mut self.open);
                self.open.insert(at, Incident::empty(&new));
                at
            }
        };
        let ranges_max = if new.is_each_owed { RANGES_MAX } else { COUNTED_RANGES_MAX };
        let is_counted = self.open[at].extend(&new, ranges_max);
        if new.raises_alert() {
            self.extend_streak(&new, is_counted, last_success);
        }
    }

    pub(super) fn position(&self, new: &Undone) -> Result<usize, usize> {
        self.open.binary_search_by(|open| open.key().cmp(&(new.kind, &new.values, new.node)))
    }

    fn extend_streak(&mut self, new: &Undone, is_counted: bool, last_success: Option<Wall>) {
        let at = new.occurrence.at;
        if let Some(streak) = self.streaks.last_mut().filter(|streak| streak.end.is_none()) {
            // A fire counts once, however many nodes it fails on. `last_claim` alone does not
            // ensure that, because the failures of overlapping fires can alternate.
            let has_fire = |other: &Incident| {
                other.holds_alert
                    && other.node != new.node
                    && other.newest_claim >= new.claim
                    && other.lacking.iter().any(|range| range.contains(new.due.last))
            };
            if is_counted && streak.last_claim != new.claim && !self.open.iter().any(has_fire) {
                streak.count = streak.count.saturating_add(1);
            }
            streak.last_claim = new.claim;
            streak.last_failure = at;
            return;
        }
        if self.streaks.len() == STREAKS_MAX {
            self.streaks.remove(0);
        }
        make_room(&mut self.streaks);
        self.streaks.push(FailureStreak {
            since: at,
            first_run: new.occurrence.run(),
            count: 1,
            more: new.due.more,
            success_before: last_success,
            end: None,
            last_claim: new.claim,
            last_failure: at,
        });
    }

    /// Ends the open incidents for which `is_meant` is true.
    pub(super) fn end(&mut self, end: &IncidentEnd, is_meant: impl Fn(&Incident) -> bool) {
        for incident in &mut self.open {
            if is_meant(incident) {
                incident.end = Some(end.clone());
            }
        }
        self.move_ended();
        self.end_streak_if_over(end);
    }

    /// Ends the incidents for which `is_meant` is true, and remembers their due times. Unless
    /// `keeps_gaps`, the times between them count as acknowledged too. They do so only for the
    /// `named` nodes, if there are any.
    pub(super) fn acknowledge(
        &mut self,
        end: &IncidentEnd,
        keeps_gaps: bool,
        named: Vec<NodeId>,
        is_meant: impl Fn(&Incident) -> bool,
    ) {
        let meant = self.open.iter().filter(|it| is_meant(it) && it.values == WorkValues::Defaults);
        let mut ranges: Vec<DueRange> = meant.map(|incident| incident.due).collect();
        ranges.stable_sort_by_key(|range| range.first);
        for range in ranges {
            match self.acknowledged.last_mut() {
                Some((at, last))
                    if *at == end.record && (!keeps_gaps || range.first <= last.last) =>
                {
                    *last = last.joined(range);
                }
                Some(_) | None => self.acknowledged.push((end.record, range)),
            }
        }
        if !named.is_empty() && self.acknowledged.last().is_some_and(|(at, _)| *at == end.record) {
            self.added.acknowledged_nodes.push((end.record, named));
        }
        while self.acknowledged.len() > RANGES_MAX {
            let (oldest_at, oldest) = self.acknowledged.remove(0);
            let (at, next) = &mut self.acknowledged[0];
            *next = next.joined(oldest);
            if oldest_at != *at {
                // The joined range may be that of several nodes.
                self.added.acknowledged_nodes.retain(|(own, _)| own > at);
            }
        }
        self.acknowledged_at = Some(end.at);
        // Forget the ended streaks, so that the job does not count as unstable at its next failure.
        self.streaks.retain(|streak| streak.end.is_none());
        self.end(end, is_meant);
    }

    /// Moves the incidents that have an `end` from `open` to `ended`.
    pub(super) fn move_ended(&mut self) {
        for incident in self.open.extract_if(.., |incident| incident.end.is_some()) {
            if self.ended.len() == JOB_ENDED_INCIDENTS_MAX {
                self.ended.remove(0);
            }
            make_room(&mut self.ended);
            self.ended.push(Incident { lacking: Vec::new(), ..incident });
        }
        if self.open.is_empty() {
            self.open.shrink_to_fit();
        }
    }

    pub(in crate::store) fn end_streak_if_over(&mut self, end: &IncidentEnd) {
        if self.last_failure().is_none()
            && let Some(streak) = self.streaks.last_mut()
            && streak.end.is_none()
        {
            streak.end = Some(end.clone());
        }
    }
}

/// Grows `list` in small steps. Most lists have one entry, and `Vec` would allocate four.
pub(super) fn make_room<T>(list: &mut Vec<T>) {
    if list.len() == list.capacity() {
        list.reserve_exact((list.len() / 4).max(1));
    }
}

impl Undone {
    fn raises_alert(&self) -> bool {
        match self.kind {
            IncidentKind::Failed => true,
            IncidentKind::Lost => self.occurrence.run().is_some() && !self.is_overtaken,
            IncidentKind::Missed => false,
        }
    }
}

impl Incident {
    /// A new incident for the work of `new`, without any due time counted yet.
    fn empty(new: &Undone) -> Self {
        Self {
            kind: new.kind,
            values: new.values.clone(),
            node: new.node,
            opened: new.occurrence.record,
            since: new.since,
            first_run: new.occurrence.run(),
            due: DueRange { count: 0, ..new.due },
            last: new.occurrence.clone(),
            is_overtaken: false,
            holds_alert: false,
            is_inherited: false,
            end: None,
            newest_claim: new.claim,
            lacking: Vec::new(),
        }
    }

    /// Adds `new`. Returns false if its due time was counted before.
    fn extend(&mut self, new: &Undone, ranges_max: usize) -> bool {
        let is_same_fire = self.last.run().is_some_and(|run| run.group == new.claim);
        let is_known = (new.is_rerun || is_same_fire)
            && self.lacking.iter().any(|range| range.contains(new.due.last));
        self.last = new.occurrence.clone();
        self.newest_claim = self.newest_claim.max(new.claim);
        self.is_overtaken = new.is_overtaken;
        self.holds_alert |= new.raises_alert();
        if is_known {
            return false;
        }
        self.due = self.due.joined(new.due);
        make_room(&mut self.lacking);
        self.lacking.push(new.due);
        if self.lacking.len() > ranges_max {
            let oldest = self.lacking.remove(0);
            self.lacking[0] = self.lacking[0].joined(oldest);
        }
        true
    }

    /// Takes the due times `done`, which a rerun has completed, out of `lacking`.
    pub(super) fn make_up(&mut self, done: DueRange) {
        let mut left = done.count;
        for range in &mut self.lacking {
            if range.first <= done.last && done.first <= range.last {
                let taken = left.min(range.count);
                range.count -= taken;
                left -= taken;
            }
        }
        self.lacking.retain(|range| range.count > 0);
    }
}

impl DueRange {
    pub(in crate::store) fn single(due: Second) -> Self {
        Self { first: due, last: due, count: 1, more: false }
    }

    /// Whether `due` is the first one, the last one, or between them.
    pub fn contains(&self, due: Second) -> bool {
        self.first <= due && due <= self.last
    }

    fn joined(self, other: Self) -> Self {
        Self {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
            count: self.count.saturating_add(other.count),
            more: self.more || other.more,
        }
    }
}
