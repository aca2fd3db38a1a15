//! The model of incidents: which work is undone, from when and until when.
//!
//! It follows "Incidents" in `docs/incidents.md`, and knows only the [`Story`].

use std::collections::BTreeMap;

use super::story::{Catchup, End, Outcome, Place, Run, SLACK_MS, Stamp, Story};
use super::time::{Span, span};
use crate::tests::witness::ProcessEnd;

/// Failures, losses or misses of the same work that nothing has ended in between.
#[derive(Debug)]
pub(super) struct Incident<'a> {
    pub(super) outcomes: Vec<&'a Outcome>,
    /// The reruns that have made up for one of them.
    made_up: Vec<&'a Outcome>,
    pub(super) ended: Stamp,
}

/// A period in which undone work keeps the alert `failure` of its job open.
pub(super) struct Alert {
    pub(super) from: Stamp,
    pub(super) until: Stamp,
    /// False for a lost run after which some newer work has succeeded, but not all.
    pub(super) is_certain: bool,
}

/// The incidents of `job`, in the order in which they begin.
pub(super) fn incidents(story: &Story, job: usize) -> Vec<Incident<'_>> {
    let mut all: Vec<Incident<'_>> = Vec::new();
    for new in &story.jobs[job].outcomes {
        let mut open = all.iter_mut().filter(|it| it.ended.index > new.at.index);
        match new.end {
            End::Failed | End::Lost | End::Missed => {
                if let Some(same) = open.find(|it| it.kind() == new.end && it.is_of(new)) {
                    same.outcomes.push(new);
                    if is_lost_by_removal(story, new) {
                        same.ended = end_by_user(story, job, new).unwrap_or(same.ended);
                    }
                } else if let Some(ended) = end_by_user(story, job, new) {
                    all.push(Incident { outcomes: vec![new], made_up: Vec::new(), ended });
                }
            }
            End::Succeeded | End::Idle => {
                for incident in open {
                    incident.take_success(story, job, new);
                }
            }
            End::Killed | End::Replaced | End::Skipped | End::Unneeded => {}
        }
    }
    all
}

/// When a user acknowledges `undone` or removes its node. `None` if it has gone with that node.
fn end_by_user(story: &Story, job: usize, undone: &Outcome) -> Option<Stamp> {
    let removal = undone.node.and_then(|node| story.removals.get(&node));
    let removal = removal.filter(|removal| goes_on_without(story, job, undone.node, removal));
    if removal.is_some_and(|it| it.index <= undone.at.index) && undone.end != End::Lost {
        return None;
    }
    let removal = if is_lost_by_removal(story, undone) { None } else { removal };
    let acks = story.jobs[job].acks.iter().filter(|ack| ack.seen >= undone.at.index);
    let ends = acks.map(|ack| ack.at).chain(removal.copied());
    Some(ends.filter(|it| it.index > undone.at.index).min().unwrap_or(Stamp::NEVER))
}

/// The work of a removed `node` is still wanted if its job has had no other node, or if the others
/// have last found nothing to do.
fn goes_on_without(story: &Story, job: usize, node: Place, removal: &Stamp) -> bool {
    let mut others = Vec::from_iter(&story.jobs[job].outcomes);
    others.retain(|it| it.run.is_some() && it.node != node && it.group < removal.index);
    let newest = others.iter().map(|it| it.group).max();
    let was_idle = |other: &Outcome| {
        let mut runs = story.runs.iter().filter(|run| run.job == job && run.group == other.group);
        other.end == End::Idle
            && runs
                .any(|run| run.place == other.node && run.last().alive.until < removal.when.until)
    };
    others.iter().any(|it| Some(it.group) == newest && !was_idle(it))
}

/// The request for a removal may give up the runs of the node in records of their own.
fn is_lost_by_removal(story: &Story, undone: &Outcome) -> bool {
    let removal = undone.node.and_then(|node| story.removals.get(&node));
    undone.end == End::Lost && removal.is_some_and(|it| it.when.meets(undone.at.when))
}

impl<'a> Incident<'a> {
    pub(super) fn first(&self) -> &'a Outcome {
        self.outcomes[0]
    }

    pub(super) fn kind(&self) -> End {
        self.first().end
    }

    pub(super) fn may_be_open(&self) -> Span {
        span(self.first().at.when.from, self.ended.when.until)
    }

    pub(super) fn is_open_after(&self, index: u64) -> bool {
        (self.first().at.index..self.ended.index).contains(&index)
    }

    /// Whether `run` has done newer work at its place, or the same work, by the time `at`.
    pub(super) fn is_overtaken_by(&self, run: &Run, at: i64) -> bool {
        let first = self.first();
        matches!(run.last().end, Some(ProcessEnd::Succeeded | ProcessEnd::Idle))
            && run.last().alive.until <= at + SLACK_MS
            && (first.node.is_none() || run.place == first.node)
            && (run.group > first.group || run.due > first.parent_due.unwrap_or(first.due.until))
    }

    fn is_of(&self, work: &Outcome) -> bool {
        self.first().value == work.value && self.first().node == work.node
    }

    fn take_success(&mut self, story: &Story, job: usize, success: &'a Outcome) {
        let own = &story.jobs[job];
        let is_miss = self.kind() == End::Missed;
        // Finding nothing to do does not replace the failure of an earlier rerun.
        let has_failed = own.outcomes.iter().any(|it| {
            it.end == End::Failed
                && it.at < success.at
                && it.has_due_time_of(success)
                && it.node == success.node
        });
        let is_done =
            success.end == End::Succeeded || (is_miss && !(success.is_rerun && has_failed));
        let Outcome { node, value, .. } = self.first();
        let whole = success.whole_due_time(&own.outcomes);
        let is_gone = |node| {
            story.removals.get(&node).is_some_and(|it| *it < success.at)
                || !story.nodes_of(job, None).contains(&node)
        };
        let is_left_out = !whole.contains_key(node) || is_miss && node.is_some_and(is_gone);
        let is_done_without = is_left_out
            && node.is_none_or(|node| !story.belongs_to(job, node, success.at.index))
            && (is_miss || !has_error(&whole));
        let is_unneeded = is_miss && whole.get(node) == Some(&End::Unneeded);
        let is_there = success.node == *node || is_done_without || is_unneeded;
        let has_moved = !is_miss
            && matches!(whole.get(node), Some(End::Idle | End::Unneeded))
            && whole.values().any(|end| *end == End::Succeeded)
            && !has_error(&whole);
        let has_value = success.value == *value || (value.is_some() && success.given == *value);
        if !has_value || !(has_moved || (is_done && is_there)) {
            return;
        }
        if success.is_rerun && self.made_up.iter().all(|it| it.group != success.group) {
            self.made_up.push(success);
        }
        let is_over =
            if is_miss && value.is_none() && own.catchup_at(success.at.index) == Catchup::All {
                self.outcomes.iter().all(|miss| self.is_made_up(miss, &own.outcomes))
            } else if success.is_rerun
                && self.outcomes.iter().any(|it| it.due.until > success.at.clock)
            {
                // A wrong clock has made these due times, so they say nothing about the order.
                self.outcomes.last().is_some_and(|last| success.follows(last))
            } else {
                self.outcomes.iter().all(|undone| success.follows(undone))
            };
        if is_over {
            self.ended = success.at;
        }
    }

    fn is_made_up(&self, undone: &Outcome, of_job: &[Outcome]) -> bool {
        // A fire of a child may share its second with a range.
        let repeats_fire = |rerun: &Outcome| {
            let mut fires = of_job.iter().filter(|it| it.run.is_some() && !it.is_rerun);
            rerun.parent_due.is_some() && fires.any(|fire| rerun.has_due_time_of(fire))
        };
        let is_for_it = |it: &&&Outcome| {
            it.at > undone.at
                && it.has_due_time_of(undone)
                && (undone.run.is_some() || !repeats_fire(it))
        };
        // The ranges of a child may share a second, and name no due time of its parent.
        let is_alike = |it: &&&Outcome| {
            let is_near = it.at < undone.at && undone.at.when.from - it.at.when.until < 1_000;
            it.run.is_none() && undone.run.is_none() && it.due == undone.due && is_near
        };
        let needed = undone.count + self.outcomes.iter().filter(is_alike).count() as u64;
        self.made_up.iter().filter(is_for_it).count() as u64 >= needed
    }

    pub(super) fn alerts(&self, of_job: &[Outcome]) -> Vec<Alert> {
        let mut periods = Vec::new();
        for undone in self.outcomes.iter().filter(|it| it.end != End::Missed) {
            let successes = || of_job.iter().filter(|it| it.end == End::Succeeded);
            let is_newer = |it: &&Outcome| {
                it.at <= undone.at && (it.due > undone.due || it.group > undone.group)
            };
            let newer = || of_job.iter().filter(is_newer);
            let is_certain =
                undone.end == End::Failed || newer().all(|it| it.end != End::Succeeded);
            let has_overtaken = |it: &Outcome| {
                it.end == End::Succeeded
                    && it.value.is_none()
                    && !it.is_rerun
                    && it.at < undone.at
                    && it.due > undone.due
                    && it.group > undone.group
            };
            if !is_certain && newer().all(has_overtaken) {
                continue;
            }
            let mut end = self.ended;
            let is_usual = |it: &&Outcome| {
                let mut earlier = self.outcomes.iter().filter(|own| own.at < it.at);
                it.value.is_none()
                    && it.at > undone.at
                    && earlier.all(|own| own.group < it.group)
                    && !has_error(&it.whole_due_time(of_job))
            };
            if undone.value.is_some()
                && let Some(usual) = successes().find(is_usual)
            {
                end = end.min(usual.at);
            }
            periods.push(Alert { from: undone.at, until: end, is_certain });
        }
        periods
    }
}

fn has_error(ends: &BTreeMap<Place, End>) -> bool {
    ends.values().any(is_error)
}

fn is_error(end: &End) -> bool {
    matches!(end, End::Failed | End::Lost | End::Killed)
}

impl Outcome {
    /// How its due time has ended so far on each node that had a run for it. A rerun that has done
    /// no work hides no error.
    fn whole_due_time(&self, of_job: &[Self]) -> BTreeMap<Place, End> {
        let mut ends = BTreeMap::new();
        for other in of_job.iter().filter(|it| it.at <= self.at && it.run.is_some()) {
            if other.group == self.group || self.is_rerun && other.has_due_time_of(self) {
                let is_void = match other.end {
                    End::Missed | End::Skipped | End::Unneeded => ends.contains_key(&other.node),
                    End::Idle => ends.get(&other.node).is_some_and(is_error),
                    _ => false,
                };
                if !is_void {
                    ends.insert(other.node, other.end);
                }
            }
        }
        ends
    }

    /// Whether its due time is that of `other`, or in its range.
    fn has_due_time_of(&self, other: &Self) -> bool {
        other.due.covers(self.due) && (other.run.is_none() || other.parent_due == self.parent_due)
    }

    /// Whether this success is later work than `undone`, or repeats it.
    fn follows(&self, undone: &Self) -> bool {
        if self.is_rerun {
            self.due.until >= undone.due.until
        } else {
            self.group > undone.group || self.due.until > undone.due.until
        }
    }
}
