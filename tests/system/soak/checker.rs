//! Shows that the checker of a soak finds each kind of fault.

use super::ledger::{Answer, Ledger};
use super::work::second_of;
use crate::survival::jobs::{by_hand, every_second};
use serde_json::{Value, json};
use std::fs;

/// What a soak of three seconds has left behind. Runs and lines are a second and an id; the number
/// in an id is the group. The launcher is terminated in the first two seconds.
struct Traces {
    runs: Vec<(u32, &'static str, &'static str)>,
    lines: Vec<(u32, &'static str)>,
    /// What the history says when it is read again.
    later: Vec<(u32, &'static str, &'static str)>,
    manual: Vec<&'static str>,
    answers: Vec<Answer>,
}

#[test]
fn the_checker_finds_what_starts_twice_or_is_lost() {
    type Row = (fn(&mut Traces), Option<&'static str>);
    let rows: [Row; 16] = [
        (|_| {}, None),
        (|traces| traces.lines.push((1, "1")), Some("run 1 has two lines")),
        (|traces| traces.lines.push((1, "9")), Some("has two lines")),
        (|traces| traces.runs.push((1, "9", "missed")), Some("is decided twice")),
        (|traces| traces.lines.push((2, "2")), Some("has a line of 2, and says")),
        (|traces| traces.runs.retain(|run| run.0 != 2), Some("is not decided")),
        (|traces| traces.lines.truncate(1), Some("has no line")),
        (|traces| traces.runs[2].2 = "lost", Some("no run should end like")),
        (|traces| traces.runs[0].2 = "killed", None),
        (|traces| traces.runs[0].2 = "failed", Some("no run should end like")),
        (|traces| traces.runs[2].2 = "killed", Some("no run should end like")),
        (|traces| (traces.runs[1].2 = "claimed", traces.later.push((2, "02", "skipped"))).0, None),
        (|traces| traces.later.push((2, "2", "skipped")), Some("became")),
        (|traces| traces.manual.clear(), Some("which was answered 200, is gone")),
        (|traces| traces.manual.push("8"), Some("ran for 0 requests")),
        (|traces| (traces.manual.push("8"), traces.answers.push(Answer::Unknown)).0, None),
    ];
    for (number, (damage, wanted)) in rows.into_iter().enumerate() {
        let mut traces = Traces {
            runs: vec![(1, "1", "succeeded"), (2, "2", "missed"), (3, "3", "succeeded")],
            lines: vec![(1, "1"), (3, "3")],
            later: Vec::new(),
            manual: vec!["7"],
            answers: vec![Answer::Started(7), Answer::Refused],
        };
        damage(&mut traces);
        let faults = faults(traces);
        let is_found = |wanted| faults.iter().any(|fault| fault.contains(wanted));
        assert!(wanted.map_or(faults.is_empty(), is_found), "row {number}: {faults:#?}");
    }
}

fn faults(traces: Traces) -> Vec<String> {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut ledger = Ledger::new(vec![every_second(0, home.path()), by_hand(home.path())]);
    let time = |second: u32| format!("2026-06-01T12:00:{second:02}Z");
    let item = |&(second, id, state): &(u32, &str, &str)| {
        let group: u64 = id.parse().expect("a number");
        json!({"id": id, "group": group, "state": state, "scheduled_for": time(second),
            "node_name": "n1", "finished_at": time(second), "reason": "the launcher is gone"})
    };
    let manual_runs = traces.manual.iter().map(|&id| (0, id, "succeeded")).collect();
    let manual_lines = traces.manual.iter().map(|&id| (0, id)).collect();
    let both = [(traces.runs, traces.lines, traces.later), (manual_runs, manual_lines, Vec::new())];
    for (at, (runs, lines, later)) in both.into_iter().enumerate() {
        let count = |state| runs.iter().filter(|run| run.2 == state).count();
        let shown = json!({
            "created_at": time(0), "updated_at": time(3), "success_count": count("succeeded"),
            "error_count": count("lost") + count("killed"),
            "missed_count": count("missed") + count("claimed"),
        });
        for list in [runs, later] {
            ledger.note(at, shown.clone(), &list.iter().map(item).collect::<Vec<Value>>());
        }
        let lines = lines.iter().map(|&(second, id)| format!("{} {id}\n", time(second)));
        let witness = &ledger.accounts[at].job.witness;
        fs::write(witness, lines.collect::<String>()).expect("a witness can be written");
    }
    ledger.terminations.push(("n1".into(), second_of(&time(1))..=second_of(&time(2))));
    ledger.answers = traces.answers;
    ledger.faults()
}
