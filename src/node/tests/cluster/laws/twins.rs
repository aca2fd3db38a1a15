//! Law 8 needs no rule at all: it plays a script again with one thing changed, and compares what
//! has started.

use std::collections::{BTreeMap, BTreeSet};

use super::super::script::Script;
use super::actions::word;
use super::history::History;
use super::stage::{Variant, play};
use super::words::Words;
use super::{Breach, Law};

/// Two hosts may race for a lock or a place. So a difference counts only if it is the same with so
/// many delays of messages.
const REPETITIONS: u64 = 6;
const BRIEF_PAUSE_MS: i64 = 30_000;
/// The verbs whose effect does not depend on what a pause has delayed.
const TIMELESS: [&str; 6] = ["cluster", "job", "process", "pause", "unpause", "end"];

/// How often each job has started for each due time, and on which host if it runs on each.
type Starts = BTreeMap<(String, i64, String), usize>;

/// Judges `history`, which `script` has made with `jitter`, by one of the three parts of law 8.
pub(super) fn compare(script: &Script, history: &History, jitter: u64, law: Law) -> Option<Breach> {
    let words = Words::of(script);
    let variant = match law {
        Law::KeepChangesNothing if words.has("keep") => Variant::Keeping,
        Law::WayChangesNothing if words.has("way=put|way=apply|rollback|restore|file") => {
            Variant::Patched
        }
        Law::PauseChangesNothing if has_only_brief_pauses(script, history) => Variant::Unpaused,
        _ => return None,
    };
    let mut differences = differences(history, &play(script, variant, jitter));
    for other in jitter + 1..jitter + REPETITIONS {
        if differences.is_empty() {
            return None;
        }
        let again = self::differences(
            &play(script, Variant::AsWritten, other),
            &play(script, variant, other),
        );
        differences.retain(|it| again.contains(it));
    }
    Some(Breach { law, evidence: format!("{}, if {variant:?}", differences.first()?) })
}

/// A pause delays runs, so it may rightly change which of them `concurrency` or a roll refuses,
/// and what an action or a lasting behaviour meets.
fn has_only_brief_pauses(script: &Script, history: &History) -> bool {
    let words = Words::of(script);
    let catches_up = history
        .definitions
        .values()
        .all(|all| all[0].1.contains_key("parent_job") || word(&all[0].1, "catchup") == "all");
    catches_up
        && words.has("pause")
        && !words.has("skip|concurrency|rolling|lock_timeout")
        && history.paused.longest_ms() <= BRIEF_PAUSE_MS
        && history.paused.end() < history.stopped_ms - BRIEF_PAUSE_MS / 2
        && script.lines.iter().all(|line| {
            TIMELESS.contains(&&*line.verb) && (line.verb != "process" || line.at_ms == 0)
        })
}

fn differences(one: &History, other: &History) -> Vec<String> {
    let [one, other] = [one, other].map(starts);
    let mut differences = Vec::new();
    for cell in BTreeSet::from_iter(one.keys().chain(other.keys())) {
        let [here, there] = [&one, &other].map(|starts| starts.get(cell).copied().unwrap_or(0));
        if here != there {
            differences.push(format!("{cell:?} starts {here} times, but {there} times"));
        }
    }
    differences
}

fn starts(history: &History) -> Starts {
    let mut starts = Starts::new();
    for process in &history.processes {
        let host = if history.is_per_host(&process.job) { &process.node } else { "" };
        *starts.entry((process.job.clone(), process.due_s, host.to_owned())).or_default() += 1;
    }
    starts
}
