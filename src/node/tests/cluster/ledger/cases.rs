//! Rare cases, each of which has shown a fault of the product or of the model.
//!
//! A case has a script, whose first line describes it, and a function of the same name that
//! recognises it. So no change can make a script miss its case unnoticed.

use std::panic::catch_unwind;

use super::super::script::{JITTERS, Script};
use super::Audit;
use super::attention::UNDONE_IS_SHOWN;
use super::books::ONLY_DUE_RUNS;
use super::evidence::{Line, Message};
use super::generator::Event;
use super::story::{
    Concurrency, End, Keys, Outcome, Run, RunOn, Schedule, Scope, Trigger, Version,
};
use super::time::{Span, moment, span};
use crate::tests::witness::ProcessEnd;
use crate::tests::world::BEGIN;

/// Whether a simulation has reached a case with one job.
type Recogniser = fn(&Case<'_>) -> bool;

macro_rules! cases {
    ($($name:ident),+ $(,)?) => { &[$((stringify!($name), $name)),+] };
}

const CASES: &[(&str, Recogniser)] = cases![
    ack_between_overdue_attempts,
    ack_cancels_a_catch_up,
    ack_of_a_run_on_a_crashed_node,
    acknowledged_future_misses,
    backfill_on_a_drained_node,
    backfill_replaces_a_retry,
    barrier_behind_a_missed_catch_up,
    blackout_after_clock_ahead,
    catch_up_of_a_replaced_due_time,
    child_disabled_in_a_pause,
    child_waits_for_its_only_node,
    clock_behind_the_end_of_a_silence,
    clock_steps_past_an_offset,
    deferred_one_off_after_clock_ahead,
    disabled_child_of_a_backfill,
    disabled_child_of_a_rerun,
    disabled_while_waiting_for_a_lock,
    disabling_after_an_unrecorded_end_of_a_pause,
    failure_while_the_clock_is_behind,
    failure_with_its_recovery,
    failures_in_reverse_order,
    file_returns_during_a_pause,
    future_miss_after_success,
    idle_backfill_on_another_node,
    idle_rerun_below_a_failure,
    long_queue_of_owed_work,
    miss_while_the_clock_is_ahead,
    missed_twin_fire,
    new_default_after_an_alert,
    new_default_between_two_failures,
    one_fire_in_two_silenced_incidents,
    one_off_missed_by_a_clock_ahead,
    parent_missed_here_and_open_there,
    parent_with_two_fires,
    pause_on_a_full_disk,
    recovery_by_an_idle_catch_up,
    release_at_the_end_of_a_pause,
    removal_after_a_stopped_barrier,
    removal_beside_idle_nodes,
    removal_of_a_parents_node,
    replaced_parent_fails_by_itself,
    rerun_after_a_cancelled_retry,
    rerun_beside_a_missed_twin,
    rerun_of_twin_fires,
    restart_after_a_silence,
    retry_that_never_starts,
    silence_ends_during_a_stop,
    start_during_a_boot_in_1970,
    step_of_a_backfill_on_a_drained_node,
    two_backfills_on_a_drained_node,
];

/// Scripts with a rule that the product is known to break. These faults are rules of `apply`, which
/// only a new schema can change.
const KNOWN: [(&str, &str); 3] = [
    ("misses_across_a_step_of_the_clock", ONLY_DUE_RUNS),
    ("one_off_fails_while_the_clock_is_behind", UNDONE_IS_SHOWN),
    ("one_off_returns_after_a_clock_ahead", "an @at runs once for each name and time"),
];

/// One job of a simulation that has ended.
struct Case<'a> {
    audit: &'a Audit,
    job: usize,
}

#[test]
fn the_books_balance_in_rare_cases() {
    let mut names = Script::names("ledger");
    names.retain(|name| KNOWN.iter().all(|known| known.0 != name));
    assert_eq!(names, Vec::from_iter(CASES.iter().map(|case| case.0)));
    let mut failed = Vec::new();
    for &(name, recogniser) in CASES {
        let audit = Audit::of_script(&Script::read("ledger", name), JITTERS[0]);
        if !audit.balance.complaints.is_empty() {
            audit.print_complaints(name);
            audit.print_story();
            failed.push(name);
        } else if !audit.reaches(recogniser) {
            println!("{name} no longer reaches its case");
            audit.print_story();
            failed.push(name);
        }
    }
    assert!(failed.is_empty(), "these scripts fail: {failed:?}");
}

#[test]
fn each_known_breach_is_shown_by_its_script() {
    for (name, rule) in KNOWN {
        let script = Script::read("ledger", name);
        let is_broken = match catch_unwind(|| Audit::of_script(&script, JITTERS[0])) {
            Ok(audit) => audit.balance.complaints.contains_key(rule),
            // The oracle of the simulated cluster panics.
            Err(panic) => panic.downcast_ref::<String>().is_some_and(|it| it.contains(rule)),
        };
        assert!(is_broken, "{name} is mended: make it a case");
    }
}

impl Audit {
    fn reaches(&self, recogniser: Recogniser) -> bool {
        (0..self.story.jobs.len()).any(|job| recogniser(&Case { audit: self, job }))
    }
}

fn failures_in_reverse_order(case: &Case<'_>) -> bool {
    let failed = || case.runs().filter(|run| has_failed(run) && run.value.is_some());
    failed().any(|first| {
        failed().any(|second| {
            (first.place, &first.value) == (second.place, &second.value)
                && first.group < second.group
                && first.last().alive.until > second.last().alive.until
        })
    })
}

fn retry_that_never_starts(case: &Case<'_>) -> bool {
    case.lines("missed").filter(|line| line.attempt > 1).any(|line| {
        let mut others = case.runs().filter(|it| it.group == line.group && it.place != line.node);
        others.any(|run| run.last().alive.until > line.recorded + 1_000)
    })
}

fn blackout_after_clock_ahead(case: &Case<'_>) -> bool {
    case.audit.story.wrong_clocks.len() > 1 && case.runs().next().is_some()
}

fn pause_on_a_full_disk(case: &Case<'_>) -> bool {
    let pauses = || case.events(Event::Pause).chain(case.events(Event::TimedPause));
    case.runs().next().is_some()
        && pauses().any(|pause| {
            case.events(Event::FullDisk).any(|full| full.meets(moment(pause.from)))
                && case.events(Event::TimedPause).any(|last| last.until < pause.from)
        })
}

fn future_miss_after_success(case: &Case<'_>) -> bool {
    case.outcomes(End::Missed).any(|miss| {
        case.is_in_future(miss)
            && case
                .outcomes(End::Succeeded)
                .any(|it| it.at.index < miss.at.index && case.is_in_future(it))
    })
}

fn removal_of_a_parents_node(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    case.audit.story.removals.iter().any(|(&node, removal)| {
        parent.outcomes(End::Lost).any(|it| it.at.when.meets(removal.when))
            && case.outcomes(End::Skipped).any(|it| it.node == Some(node))
    })
}

fn parent_with_two_fires(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    let fires = || parent.runs().filter(|run| !run.is_rerun());
    fires().any(|one| fires().any(|other| one.due == other.due && one.group != other.group))
}

fn start_during_a_boot_in_1970(case: &Case<'_>) -> bool {
    let Some(valid) = case.keys().valid else { return false };
    case.audit.story.wrong_clocks.iter().any(|&(when, error_ms)| {
        error_ms == -BEGIN
            && when.from > valid.from
            && case.runs().all(|run| run.last().alive.until >= when.from)
            && case.runs().any(|run| run.processes[0].alive.from < when.from)
    })
}

fn catch_up_of_a_replaced_due_time(case: &Case<'_>) -> bool {
    case.runs().filter(|run| run.trigger == Trigger::Leader).any(|run| {
        case.outcomes(End::Replaced).any(|it| it.due.from == run.due && it.node != run.place)
    })
}

fn disabled_while_waiting_for_a_lock(case: &Case<'_>) -> bool {
    let waits = case.audit.works.iter().filter(|work| work.job == case.job);
    let mut waits = waits.filter_map(|work| Some(span(work.turn.until, work.waits_until?)));
    case.keys().lock_timeout_ms.is_some()
        && waits.any(|wait| case.disabled().any(|it| wait.covers(it)))
        && case
            .lines("missed")
            .any(|line| case.disabled().any(|it| span(line.times.from, line.recorded).covers(it)))
}

fn barrier_behind_a_missed_catch_up(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    case.keys().run_on != RunOn::Parent
        && parent.outcomes(End::Missed).any(|again| {
            again.is_rerun
                && again.at.when.until < case.audit.story.made_up
                && case.lines("skipped").any(|line| line.parent_due == Some(again.due.from))
        })
}

fn new_default_between_two_failures(case: &Case<'_>) -> bool {
    case.outcomes(End::Failed).any(|first| {
        case.outcomes(End::Failed).any(|second| {
            first.group == second.group && first.node != second.node && first.value != second.value
        })
    })
}

fn new_default_after_an_alert(case: &Case<'_>) -> bool {
    new_default_between_two_failures(case)
        && case.messages("failure").any(|message| {
            case.outcomes(End::Failed).any(|later| {
                later.at.index > message.index
                    && message.run.is_some_and(|run| run.group.0 == later.group)
            })
        })
}

fn rerun_after_a_cancelled_retry(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    parent.runs().any(|run| {
        has_failed(run)
            && run.last().attempt <= parent.keys().retries
            && parent.runs().any(|again| {
                again.trigger == Trigger::Rerun && (again.due, again.place) == (run.due, run.place)
            })
    })
}

fn rerun_of_twin_fires(case: &Case<'_>) -> bool {
    case.twin_seconds().any(|second| case.reruns(Scope::Lacking).any(|due| due == second))
}

fn disabled_child_of_a_backfill(case: &Case<'_>) -> bool {
    case.is_disabled_during_parent(Trigger::Backfill)
}

fn disabled_child_of_a_rerun(case: &Case<'_>) -> bool {
    case.is_disabled_during_parent(Trigger::Rerun)
}

fn restart_after_a_silence(case: &Case<'_>) -> bool {
    case.silences().any(|silence| {
        case.undone().any(|it| silence.covers(it.at.when))
            && case.audit.story.leaderless.meets(span(silence.until, silence.until + 30_000))
            && case.audit.accounts[case.job].messages.iter().any(|it| it.at > silence.until)
    })
}

fn idle_rerun_below_a_failure(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    parent.runs().any(|again| {
        again.is_rerun()
            && again.last().end == Some(ProcessEnd::Idle)
            && parent
                .runs()
                .any(|run| has_failed(run) && (run.due, run.place) == (again.due, again.place))
    })
}

fn miss_while_the_clock_is_ahead(case: &Case<'_>) -> bool {
    case.wrong_clocks(|error_ms| error_ms > 0).any(|ahead| {
        case.messages("missed").any(|it| it.at < ahead.from)
            && case.messages("missed").any(|it| ahead.meets(moment(it.at)))
    })
}

fn acknowledged_future_misses(case: &Case<'_>) -> bool {
    case.acks().any(|ack| {
        case.outcomes(End::Missed).any(|it| case.is_in_future(it) && it.at.when.until < ack.from)
            && case.outcomes(End::Missed).any(|it| it.at.when.from > ack.until)
    })
}

fn backfill_on_a_drained_node(case: &Case<'_>) -> bool {
    case.runs().filter(|run| run.trigger == Trigger::Rerun).any(|run| {
        case.audit.story.nodes[run.last().node].drained.is_on(moment(run.due))
            && case.reruns(Scope::All).any(|due| due == run.due)
    })
}

fn idle_backfill_on_another_node(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    parent.runs().filter(|run| run.trigger == Trigger::Backfill).any(|again| {
        again.last().end == Some(ProcessEnd::Idle)
            && parent.runs().any(|run| {
                run.due == again.due && run.place.is_none() && run.last().node != again.last().node
            })
    })
}

fn one_fire_in_two_silenced_incidents(case: &Case<'_>) -> bool {
    case.silences().any(|silence| {
        let hidden = || case.outcomes(End::Failed).filter(|it| silence.covers(it.at.when));
        let last = hidden().map(|it| it.group).max();
        hidden().filter(|it| Some(it.group) == last).count() > 1
    })
}

fn file_returns_during_a_pause(case: &Case<'_>) -> bool {
    let story = &case.audit.story;
    let own = &story.jobs[case.job];
    own.absent.is_some_and(|(_, schedule)| schedule != Schedule::Never)
        && !story.pauses_skip
        && story.paused.is_on(own.created)
}

fn release_at_the_end_of_a_pause(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    let queues = |it: &Version| it.concurrency == Concurrency::Queue;
    case.events(Event::TimedPause).any(|pause| {
        let ended = parent.runs().filter(|run| pause.meets(moment(run.last().alive.until)));
        case.audit.story.jobs[case.job].versions.always(pause, queues) && ended.count() > 1
    })
}

fn backfill_replaces_a_retry(case: &Case<'_>) -> bool {
    case.runs().filter(|run| has_failed(run)).any(|run| {
        run.last().attempt <= case.keys().retries
            && case.runs().any(|again| {
                again.trigger == Trigger::Backfill
                    && (again.due, again.place) == (run.due, run.place)
                    && again.claimed.from < run.last().alive.until + 3 * case.keys().backoff_ms
            })
    })
}

fn silence_ends_during_a_stop(case: &Case<'_>) -> bool {
    case.silences().any(|silence| {
        case.events(Event::Stop).any(|stop| {
            stop.meets(moment(silence.until))
                && case
                    .outcomes(End::Missed)
                    .any(|it| span(silence.from, stop.from).covers(it.at.when))
        })
    })
}

fn failure_while_the_clock_is_behind(case: &Case<'_>) -> bool {
    case.wrong_clocks(|error_ms| error_ms < 0).any(|behind| {
        case.messages("failure").any(|it| it.at < behind.from)
            && case.messages("failure").any(|it| behind.meets(moment(it.at)))
    })
}

fn missed_twin_fire(case: &Case<'_>) -> bool {
    case.twin_seconds().any(|second| case.lines("missed").any(|it| it.times.meets(moment(second))))
}

fn failure_with_its_recovery(case: &Case<'_>) -> bool {
    !case.audit.story.wrong_clocks.is_empty()
        && case.messages("failure").any(|failure| {
            case.messages("recovery").any(|it| (0..100).contains(&(it.at - failure.at)))
        })
}

fn clock_behind_the_end_of_a_silence(case: &Case<'_>) -> bool {
    case.wrong_clocks(|error_ms| error_ms < 0).any(|behind| {
        case.silences().any(|silence| silence.until < behind.from)
            && case.messages("failure").any(|it| behind.meets(moment(it.at)))
    })
}

fn rerun_beside_a_missed_twin(case: &Case<'_>) -> bool {
    case.twin_seconds().any(|second| {
        case.lines("missed").any(|it| it.times.meets(moment(second)))
            && case.reruns(Scope::Lacking).any(|due| due == second)
    })
}

fn long_queue_of_owed_work(case: &Case<'_>) -> bool {
    let waiting = |at: i64| {
        case.runs()
            .filter(|run| span(run.claimed.until, run.processes[0].alive.from).meets(moment(at)))
            .count()
    };
    case.runs().any(|run| waiting(run.claimed.until) >= 10)
}

fn ack_cancels_a_catch_up(case: &Case<'_>) -> bool {
    case.parent().is_some()
        && case.acks().any(|ack| {
            let mut skipped = case.lines("skipped").filter(|line| line.is_rerun);
            skipped.any(|line| ack.widened(1_000).meets(moment(line.recorded)))
        })
}

fn parent_missed_here_and_open_there(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    parent.outcomes(End::Missed).filter(|miss| miss.node.is_some() && !miss.is_rerun).any(|miss| {
        parent.runs().any(|run| {
            run.due == miss.due.until
                && run.place != miss.node
                && run.last().alive.covers(miss.at.when)
        })
    })
}

fn two_backfills_on_a_drained_node(case: &Case<'_>) -> bool {
    let is_drained = |miss: &Outcome| {
        let nodes = &case.audit.story.nodes;
        miss.node.is_some_and(|node| nodes[node].drained.is_on(miss.at.when))
    };
    let drained = || case.outcomes(End::Missed).filter(|it| it.is_rerun && is_drained(it));
    case.outcomes(End::Missed).filter(|it| !is_drained(it)).any(|other| {
        case.messages("missed").any(|message| {
            other.at.index < message.index
                && drained().any(|it| it.at.index < other.at.index)
                && drained().any(|it| it.at.index > message.index)
        })
    })
}

fn child_disabled_in_a_pause(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    let paused = &case.audit.story.paused;
    case.disabled().any(|disabled| {
        parent.undone().any(|it| {
            it.at.when.until < disabled.from && paused.is_on(span(it.at.when.from, disabled.from))
        })
    })
}

fn ack_between_overdue_attempts(case: &Case<'_>) -> bool {
    case.runs().filter(|run| run.processes.len() > 1).any(|run| {
        let first = run.processes[0].alive;
        run.last().alive.until > run.due + 60_000
            && case.acks().any(|ack| span(first.from, run.last().alive.until).covers(ack))
    })
}

fn deferred_one_off_after_clock_ahead(case: &Case<'_>) -> bool {
    let story = &case.audit.story;
    let is_deferred = |it: &Version| {
        matches!(it.schedule, Schedule::At(due) if story.paused.is_on(moment(due))
            && case.wrong_clocks(|error_ms| error_ms > 0).any(|ahead| ahead.until < due))
    };
    let own = &story.jobs[case.job];
    !story.pauses_skip && own.versions.may(own.created, is_deferred)
}

fn clock_steps_past_an_offset(case: &Case<'_>) -> bool {
    case.keys().spread_ms.is_some()
        && case.wrong_clocks(|error_ms| error_ms < 0).any(|behind| {
            let starts_then = |run: &&Run| {
                span(behind.until, behind.until + 5_000).meets(moment(run.processes[0].alive.from))
            };
            case.runs().filter(starts_then).any(|run| run.claimed.until < behind.from)
                && case.runs().any(|run| behind.meets(moment(run.due)))
        })
}

fn replaced_parent_fails_by_itself(case: &Case<'_>) -> bool {
    let Some(parent) = case.parent() else { return false };
    let story = &case.audit.story;
    let replaces = |version: &Version| version.concurrency == Concurrency::Replace;
    parent.runs().filter(|run| has_failed(run)).any(|run| {
        let last = run.last();
        parent.runs().filter(|newer| newer.group > run.group).any(|newer| {
            last.alive.covers(newer.claimed)
                && story.nodes[last.node].down.around(newer.claimed).is_some()
                && story.jobs[parent.job].versions.always(newer.claimed, replaces)
        })
    })
}

fn ack_of_a_run_on_a_crashed_node(case: &Case<'_>) -> bool {
    case.acks().any(|ack| {
        case.runs().any(|run| {
            let down = case.audit.story.nodes[run.last().node].down.around(ack);
            run.last().end.is_some()
                && down.is_some_and(|it| run.last().alive.meets(moment(it.from)))
        })
    })
}

fn disabling_after_an_unrecorded_end_of_a_pause(case: &Case<'_>) -> bool {
    case.events(Event::TimedPause).any(|pause| {
        case.disabled().any(|disabled| {
            let unrecorded = span(pause.until, disabled.from);
            case.events(Event::FullDisk).any(|full| full.covers(unrecorded))
                && case.lines("missed").any(|line| line.times.meets(unrecorded))
        })
    })
}

fn removal_beside_idle_nodes(case: &Case<'_>) -> bool {
    case.audit.story.removals.iter().any(|(&node, removal)| {
        let mut sights = case.audit.accounts[case.job].sights.iter();
        sights.any(|it| {
            it.index > removal.index && it.incidents.contains(&(End::Missed, Some(node), None))
        })
    })
}

fn removal_after_a_stopped_barrier(case: &Case<'_>) -> bool {
    case.audit.story.removals.values().any(|removal| {
        let just_before = span(removal.when.from - 5_000, removal.when.from);
        case.outcomes(End::Skipped).any(|it| just_before.covers(it.at.when))
            && case.outcomes(End::Missed).any(|it| it.at.when.meets(removal.when))
    })
}

fn child_waits_for_its_only_node(case: &Case<'_>) -> bool {
    let mut works = case.audit.works.iter().filter(|work| work.job == case.job);
    case.parent().is_some()
        && works.any(|work| {
            let rounded_up = work.waits_until.map(|until| span(until + 1, until + 1_000));
            case.lines("missed").any(|line| rounded_up.is_some_and(|it| it.covers(line.times)))
        })
}

fn one_off_missed_by_a_clock_ahead(case: &Case<'_>) -> bool {
    case.outcomes(End::Missed).any(|it| it.at.when.until < it.due.from)
        && case.runs().any(|run| run.trigger == Trigger::Leader)
}

fn recovery_by_an_idle_catch_up(case: &Case<'_>) -> bool {
    case.outcomes(End::Idle)
        .filter(|idle| idle.is_rerun)
        .any(|idle| case.messages("recovery").any(|it| idle.at.when.meets(moment(it.at))))
}

fn step_of_a_backfill_on_a_drained_node(case: &Case<'_>) -> bool {
    case.parent().is_some()
        && case
            .outcomes(End::Missed)
            .filter(|miss| miss.is_rerun)
            .any(|miss| case.messages("missed").any(|it| miss.at.when.meets(moment(it.at))))
}

fn has_failed(run: &Run) -> bool {
    run.last().end == Some(ProcessEnd::Failed)
}

impl<'a> Case<'a> {
    fn parent(&self) -> Option<Self> {
        Some(Self { audit: self.audit, job: self.audit.story.jobs[self.job].parent? })
    }

    fn keys(&self) -> &Keys {
        &self.audit.story.jobs[self.job].keys
    }

    /// The runs before the users have made up for everything at the end. So are the outcomes.
    fn runs(&self) -> impl Iterator<Item = &'a Run> {
        let story = &self.audit.story;
        story.runs.iter().filter(|run| run.job == self.job && run.claimed.from < story.made_up)
    }

    fn outcomes(&self, end: End) -> impl Iterator<Item = &'a Outcome> {
        let story = &self.audit.story;
        let all = story.jobs[self.job].outcomes.iter();
        all.filter(move |it| it.end == end && it.at.when.from < story.made_up)
    }

    fn undone(&self) -> impl Iterator<Item = &'a Outcome> {
        self.outcomes(End::Failed).chain(self.outcomes(End::Missed))
    }

    fn is_in_future(&self, outcome: &Outcome) -> bool {
        outcome.due.until > self.audit.story.made_up
    }

    fn lines(&self, state: &'static str) -> impl Iterator<Item = &'a Line> {
        self.audit.accounts[self.job].history.iter().filter(move |line| line.state == state)
    }

    fn messages(&self, event: &'static str) -> impl Iterator<Item = &'a Message> {
        self.audit.accounts[self.job].messages.iter().filter(move |it| it.event == event)
    }

    /// When the event has lasted, if it has concerned this job or all.
    fn events(&self, event: Event) -> impl Iterator<Item = Span> {
        let of_event = self.audit.trial.happenings.iter().filter(move |it| it.event == event);
        of_event.filter(|it| it.job.is_none_or(|job| job == self.job)).map(|it| it.when)
    }

    fn disabled(&self) -> impl Iterator<Item = Span> {
        self.events(Event::Disable).chain(self.events(Event::TimedDisable))
    }

    fn silences(&self) -> impl Iterator<Item = Span> {
        self.events(Event::Silence)
    }

    fn acks(&self) -> impl Iterator<Item = Span> {
        self.audit.story.jobs[self.job].acks.iter().map(|ack| ack.at.when)
    }

    /// The due times that users have rerun.
    fn reruns(&self, scope: Scope) -> impl Iterator<Item = i64> {
        let own = self.audit.story.reruns.iter().filter(|it| it.job == self.job);
        own.filter(move |it| it.scope == scope).map(|it| it.due)
    }

    fn wrong_clocks(&self, is_wanted: fn(i64) -> bool) -> impl Iterator<Item = Span> {
        let wrong = self.audit.story.wrong_clocks.iter();
        wrong.filter(move |(_, error_ms)| is_wanted(*error_ms)).map(|(when, _)| *when)
    }

    /// The seconds in which this child has fires for two due times of its parent.
    fn twin_seconds(&self) -> impl Iterator<Item = i64> {
        let history = &self.audit.accounts[self.job].history;
        let fires = move || history.iter().filter(|it| it.parent_due.is_some() && !it.is_rerun);
        let has_twin = move |one: &&Line| {
            fires().any(|other| other.times == one.times && other.parent_due != one.parent_due)
        };
        fires().filter(has_twin).map(|line| line.times.from)
    }

    fn is_disabled_during_parent(&self, trigger: Trigger) -> bool {
        let Some(parent) = self.parent() else { return false };
        let disabled = &self.audit.story.jobs[self.job].disabled;
        parent.runs().filter(|run| run.trigger == trigger && run.has_succeeded()).any(|run| {
            let life = span(run.claimed.from, run.last().alive.until);
            disabled.may_be_on(life)
                && self.lines("missed").any(|it| it.parent_due == Some(run.due))
                || disabled.is_on(moment(life.until))
        })
    }
}
