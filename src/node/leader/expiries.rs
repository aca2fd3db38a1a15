//! Ends a pause, and enables jobs, when the time has come that an operator has set.
//!
//! These times are in the state, so a new leader finds them. The due times from then on are owed
//! even if the record is late, and are caught up as after any outage.

use bellwether_api::ChangeRequest;
use bellwether_base::ident::JobId;
use bellwether_base::time::Second;
use bellwether_job::Spec;
use bellwether_scheduler::store::{Facts, Job, JobPut, Operation, Record};

use super::absences::{end_drains, timed_drains};
use super::changes::{extends_expired_pause, keep_decided_due_times, may_unpause};
use super::{Leader, LeaderContext};
use crate::BY_SCHEDULER;
use crate::effect::Level;
use crate::view::View;

/// Most jobs that one turn looks at.
const ENABLED_AT_ONCE: usize = 256;

impl Leader {
    /// Appends the records for what has expired.
    pub(super) fn end_expired(&mut self, cx: &mut LeaderContext<'_>) {
        let now = cx.now.wall.second();
        if !cx.view().may_decide() || self.is_restoring() {
            return;
        }
        let jobs = self.disabled_jobs(cx.view()).take_while(|&(until, _)| until <= now);
        for (until, id) in jobs.take(ENABLED_AT_ONCE).collect::<Vec<_>>() {
            self.enable(cx, id, until);
        }
        if cx.view().has_pause_expired() && may_unpause(cx.view()) {
            end_pause(cx);
        }
        end_drains(cx);
    }

    /// Ends the expired pause or suspension that `change` would extend over the due times since
    /// its end. Returns whether the change must wait for that record.
    pub(super) fn end_replaced(
        &mut self,
        cx: &mut LeaderContext<'_>,
        change: &ChangeRequest,
    ) -> bool {
        if extends_expired_pause(cx.view(), &change.record) {
            end_pause(cx);
            return true;
        }
        if change.record.job_put().is_some()
            && let Some(job) = change.lock.job(cx.replica.state())
            && let Some(until) = job.disabled_until()
            && until <= cx.now.wall.second()
            && cx.view().clock.is_trusted()
        {
            let id = job.id;
            self.enable(cx, id, until);
            return !cx.replica.unapplied().is_settled(id, cx.replica.state());
        }
        false
    }

    /// When [`Leader::end_expired`] must be called. What has expired already waits for records or
    /// for the scheduler, which both cause another turn.
    pub(super) fn expiry_alarm(&self, view: View<'_>) -> Option<Second> {
        let now = view.now.wall.second();
        let job = self.disabled_jobs(view).next().map(|(until, _)| until);
        let drain = timed_drains(view).map(|(_, end)| end).min();
        [job, view.pause_end(), drain].into_iter().flatten().filter(|&until| until > now).min()
    }

    fn disabled_jobs<'a>(&'a self, view: View<'a>) -> impl Iterator<Item = (Second, JobId)> + 'a {
        let is_readable = |job: &Job| !self.unreadable.contains(&(job.id, job.version));
        view.state()
            .disabled_for_a_time()
            .filter(move |&(_, id)| view.state().job(id).is_some_and(is_readable))
    }

    fn enable(&mut self, cx: &mut LeaderContext<'_>, id: JobId, until: Second) {
        let Some(job) = cx.replica.state().job(id) else { return };
        if !cx.replica.unapplied().is_settled(id, cx.replica.state()) {
            return;
        }
        let fields = vec![("job", job.name.to_string())];
        let Some(mut record) = enabling(job, until) else {
            self.unreadable.insert((id, job.version));
            let message = "a job stays disabled: its stored definition cannot be read";
            return cx.effects.log(Level::Error, message, fields);
        };
        // A run that is ending may delete an ephemeral job, which the record would create again.
        if !cx.replica.unapplied().delays(&record, cx.replica.state()) {
            keep_decided_due_times(cx.view(), &mut record);
            cx.append(record, BY_SCHEDULER);
            cx.effects.log(
                Level::Info,
                "a job is enabled, because its disabled_until has come",
                fields,
            );
        }
    }
}

fn end_pause(cx: &mut LeaderContext<'_>) {
    cx.append(Record::Operation(Operation::Unpause), BY_SCHEDULER);
    cx.effects.log(Level::Info, "the pause has ended", Vec::new());
}

/// The record that enables `job` from `until` on; `None` if its definition can't be read.
fn enabling(job: &Job, until: Second) -> Option<Record> {
    let stored = Spec::from_bytes(&job.spec).ok()?;
    let mut spec = Spec { disabled: false, disabled_reason: String::new(), ..stored };
    spec.set_disabled_until(None);
    Some(Record::JobPut(JobPut {
        name: job.name.to_string(),
        spec: spec.to_bytes(),
        timing: (*job.timing).clone(),
        facts: Facts { disabled: false, ..job.facts },
        mark: Some(job.mark_after_disabling(until)),
        anchor: None,
    }))
}

#[cfg(test)]
mod tests {
    use bellwether_http::Method;
    use bellwether_job::Catchup;
    use bellwether_scheduler::store::{Member, SCHEMA};

    use super::*;
    use crate::testing::{ask, at, every_second, node_after, records_of, sync};
    use crate::{Input, Node};

    fn records(spec: &Spec) -> Vec<Record> {
        let mut records = records_of(spec);
        let Record::Node(me) = records[2].clone() else { panic!("a registration") };
        records[2] = Record::Node(Member { schema: SCHEMA, ..me });
        records
    }

    /// The due times that have run, in seconds after the start.
    fn fired(node: &Node) -> Vec<i64> {
        let job = node.state().job_named("a").unwrap();
        job.executions().filter_map(|run| Some(run.due? - at(0).wall.second())).collect()
    }

    #[test]
    fn the_due_times_from_the_end_on_run_even_if_the_leader_is_late() {
        for path in ["/v1/jobs/a/disable", "/v1/pause?skip"] {
            for ticks in [&[3, 4, 5, 6, 7, 8][..], &[8]] {
                let mut node =
                    node_after(records(&Spec { catchup: Catchup::All, ..every_second() }), 0);
                sync(&mut node);
                node.handle(Input::Tick, at(2));
                sync(&mut node);
                ask(&mut node, Method::Post, path, r#"{"for":"4s"}"#);
                assert_eq!(sync(&mut node)[0].status, 200, "{path}");
                for &second in ticks {
                    node.handle(Input::Tick, at(second));
                    sync(&mut node);
                    assert!(second != 5 || node.poll_alarm() == Some(at(6).wall), "{path}");
                }
                assert_eq!(fired(&node), [1, 2, 6, 7, 8], "{path} {ticks:?}");
                let by_itself = node.state().audit().filter(|entry| entry.actor == BY_SCHEDULER);
                assert_eq!(by_itself.count(), 1, "{path} {ticks:?}");
            }
        }
    }

    #[test]
    fn a_second_suspension_does_not_cover_the_due_times_since_the_end_of_the_first() {
        let disable = ["/v1/jobs/a/disable", "/v1/jobs/a/enable"];
        let pause = ["/v1/pause?skip", "/v1/unpause"];
        for ([first, _], [begin, end]) in [(disable, disable), (pause, pause), (pause, disable)] {
            let mut node =
                node_after(records(&Spec { catchup: Catchup::All, ..every_second() }), 0);
            sync(&mut node);
            node.handle(Input::Tick, at(2));
            sync(&mut node);
            ask(&mut node, Method::Post, first, r#"{"for":"4s"}"#);
            sync(&mut node);
            node.handle(Input::Tick, at(3));
            // The leader has stalled, and the request is the first thing that it handles.
            for (second, path) in [(8, begin), (10, end)] {
                node.now = at(second);
                ask(&mut node, Method::Post, path, "");
                assert_eq!(sync(&mut node)[0].status, 200, "{path}");
            }
            node.handle(Input::Tick, at(11));
            sync(&mut node);
            assert_eq!(fired(&node), [1, 2, 6, 7, 8, 11], "{first} {begin}");
        }
    }

    #[test]
    fn a_new_leader_enables_more_jobs_than_one_turn_does_and_names_an_unreadable_one() {
        let until = Some(at(3).wall);
        let spec =
            Spec { disabled: true, disabled_until: until, catchup: Catchup::All, ..every_second() };
        let mut records = records(&spec);
        let Some(Record::JobPut(first)) = records.pop() else { panic!("a job") };
        let first = JobPut { facts: Facts { disabled: true, ..first.facts }, ..first };
        let broken = String::from_utf8_lossy(&first.spec).replace('}', ",\"newer\":1}").into();
        records.push(Record::JobPut(JobPut {
            name: "broken".into(),
            spec: broken,
            ..first.clone()
        }));
        let manual = Spec { schedule: "@manually".into(), ..spec };
        records.extend((0..ENABLED_AT_ONCE).map(|number| {
            let name = format!("j{number}");
            let timing = bellwether_scheduler::schedule::timing(&manual);
            Record::JobPut(JobPut { name, spec: manual.to_bytes(), timing, ..first.clone() })
        }));
        records.push(Record::JobPut(first));
        let mut node = node_after(records, 5);
        sync(&mut node);
        let disabled = node.state().jobs().filter(|job| job.facts.disabled);
        assert_eq!(disabled.map(|job| &*job.name).collect::<Vec<_>>(), ["broken"]);
        assert_eq!(fired(&node), [3, 4, 5]);
    }
}
