//! Decides from the properties of a unit whether it may start, and how its run has ended.
//!
//! The names and values are those of org.freedesktop.systemd1(5).

use bellwether_base::exec::order::{AbnormalEnd, ExitStatus};

use super::bus::Properties;
use super::record::{Attempt, UnitEnd};

/// The end of a run that has failed although no main process has. env(1) has the same code.
pub(super) const FAILED: UnitEnd = UnitEnd::Exited(ExitStatus::Code(125));

/// The end of a run, and what its output says about that after the name of the unit.
pub(super) type Verdict = (UnitEnd, String);

/// The properties with which a unit has no run with a start and an end, each with its only value
/// that is allowed.
const UNSUITABLE: [(&str, &str); 4] = [
    ("RemainAfterExit", "0"),
    ("Restart", "no"),
    ("RefuseManualStart", "0"),
    ("RefuseManualStop", "0"),
];

/// A property; empty if the unit lacks it.
pub(super) fn get<'a>(unit: &'a Properties, name: &str) -> &'a str {
    unit.get(name).map_or("", String::as_str)
}

/// Whether the unit runs, or has a job that waits.
pub(super) fn is_busy(unit: &Properties) -> bool {
    !is_down(unit) || !get(unit, "Job").starts_with("0 ")
}

fn is_down(unit: &Properties) -> bool {
    ["inactive", "failed"].contains(&get(unit, "ActiveState"))
}

/// Why the unit `name` is not started. `is_taken` says that another run has it.
pub(super) fn refusal(name: &str, unit: &Properties, is_taken: bool) -> Option<Verdict> {
    let id = get(unit, "Id");
    let wrong = UNSUITABLE.iter().find(|(key, allowed)| get(unit, key) != *allowed);
    let why = match (get(unit, "LoadState"), wrong) {
        ("not-found", _) => "does not exist; install it, and run systemctl daemon-reload".into(),
        ("masked", _) => format!("is masked; run systemctl unmask {name}"),
        // The policy has allowed the name, not what it stands for.
        ("loaded", _) if id != name => format!("is an alias; name {id} in the job and the policy"),
        ("loaded", Some((key, _))) => {
            format!("sets {key}=, which a job cannot use; set {key}=no with systemctl edit {name}")
        }
        ("loaded", None) if is_taken || is_busy(unit) => {
            return Some((
                UnitEnd::Skipped(AbnormalEnd::AlreadyActive),
                "is already active".into(),
            ));
        }
        ("loaded", None) => return None,
        (state, _) => format!("cannot be loaded ({state}); see systemctl status {name}"),
    };
    Some((FAILED, why))
}

/// The end of the run, if it has ended. Notes its invocation in `attempt`. After a gap in which
/// nobody has held the unit, systemd may have forgotten that it has run.
pub(super) fn judge(unit: &Properties, attempt: &mut Attempt, has_gap: bool) -> Option<Verdict> {
    let invocation = get(unit, "InvocationID");
    if attempt.invocation.is_empty() && invocation != attempt.old_invocation {
        invocation.clone_into(&mut attempt.invocation);
    }
    let has_run = !attempt.invocation.is_empty();
    if has_run && invocation == attempt.invocation {
        return is_down(unit).then(|| result(unit));
    }
    if !has_run && is_busy(unit) {
        return None;
    }
    let is_checked = get(unit, "ConditionTimestampMonotonic") != attempt.old_check;
    Some(if has_run || has_gap {
        (UnitEnd::Unknown, "has ended, and systemd no longer knows how".into())
    } else if is_checked && get(unit, "ConditionResult") == "0" {
        (UnitEnd::Skipped(AbnormalEnd::ConditionFalse), "has a condition that is false".into())
    } else if is_checked && get(unit, "AssertResult") == "0" {
        (FAILED, "has an assertion that is false".into())
    } else {
        let why = "a dependency has failed, its start limit was hit, or the start was cancelled";
        (FAILED, format!("was not started: {why}"))
    })
}

/// The end of an invocation.
fn result(unit: &Properties) -> Verdict {
    let result = get(unit, "Result");
    let status = get(unit, "ExecMainStatus").parse().unwrap_or(0);
    // The codes are CLD_EXITED, CLD_KILLED and CLD_DUMPED.
    let end = match (result, get(unit, "ExecMainCode")) {
        ("exec-condition", _) => {
            let why = "has an ExecCondition= that is false";
            return (UnitEnd::Skipped(AbnormalEnd::ConditionFalse), why.into());
        }
        // For systemd, a service that `systemctl stop` has interrupted is a success.
        ("success", "2") => {
            return (UnitEnd::Exited(ExitStatus::Signal(status)), "was stopped".into());
        }
        ("success", _) => return (UnitEnd::Exited(ExitStatus::Code(0)), String::new()),
        (_, "2" | "3") => UnitEnd::Exited(ExitStatus::Signal(status)),
        ("exit-code", "1") if status != 0 => UnitEnd::Exited(ExitStatus::Code(status)),
        _ => FAILED,
    };
    (end, format!("has failed with the result {result}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: &str = "Id=a.service,LoadState=loaded,ActiveState=inactive,Job=0 /,Restart=no,\
        RemainAfterExit=0,RefuseManualStart=0,RefuseManualStop=0,InvocationID=old,Result=success,\
        ConditionTimestampMonotonic=1,ConditionResult=0,AssertResult=0,ExecMainCode=1";
    const ACTIVE: UnitEnd = UnitEnd::Skipped(AbnormalEnd::AlreadyActive);
    const SKIPPED: UnitEnd = UnitEnd::Skipped(AbnormalEnd::ConditionFalse);

    fn unit(changes: &str) -> Properties {
        let pairs = IDLE.split(',').chain(changes.split(',')).filter_map(|it| it.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[track_caller]
    fn check(found: Option<Verdict>, wanted: Option<(UnitEnd, &str)>, row: &str) {
        assert_eq!(found.as_ref().map(|it| it.0), wanted.map(|it| it.0), "{row}");
        if let (Some((_, found)), Some((_, wanted))) = (found, wanted) {
            assert!(found.contains(wanted) && found.is_empty() == wanted.is_empty(), "{found}");
        }
    }

    #[test]
    fn only_a_suitable_unit_that_is_idle_is_started() {
        for (changes, wanted) in [
            ("", None),
            ("ActiveState=failed", None),
            ("ActiveState=deactivating", Some((ACTIVE, "already active"))),
            ("Job=7 /job/7", Some((ACTIVE, "already active"))),
            ("LoadState=not-found", Some((FAILED, "daemon-reload"))),
            ("LoadState=masked", Some((FAILED, "systemctl unmask a.service"))),
            ("LoadState=bad-setting", Some((FAILED, "(bad-setting)"))),
            ("Id=b.service", Some((FAILED, "name b.service"))),
            ("RemainAfterExit=1,ActiveState=active", Some((FAILED, "RemainAfterExit=no"))),
            ("Restart=on-failure", Some((FAILED, "Restart=no"))),
            ("RefuseManualStart=1", Some((FAILED, "RefuseManualStart=no"))),
            ("RefuseManualStop=1", Some((FAILED, "RefuseManualStop=no"))),
        ] {
            check(refusal("a.service", &unit(changes), false), wanted, changes);
        }
        check(refusal("a.service", &unit(""), true), Some((ACTIVE, "already active")), "taken");
    }

    #[test]
    fn an_invocation_ends_with_the_result_of_its_main_process() {
        let code = |code| UnitEnd::Exited(ExitStatus::Code(code));
        let signal = |signal| UnitEnd::Exited(ExitStatus::Signal(signal));
        for (changes, wanted) in [
            ("ActiveState=active", None),
            ("ActiveState=deactivating,Result=exit-code", None),
            ("", Some((code(0), ""))),
            ("Job=7 /job/7", Some((code(0), ""))),
            ("ExecMainStatus=3", Some((code(0), ""))),
            ("Result=exit-code,ExecMainStatus=3", Some((code(3), "exit-code"))),
            ("Result=exit-code,ExecMainStatus=0", Some((FAILED, "exit-code"))),
            ("Result=core-dump,ExecMainCode=3,ExecMainStatus=11", Some((signal(11), "core-dump"))),
            ("ExecMainCode=2,ExecMainStatus=15", Some((signal(15), "was stopped"))),
            ("Result=timeout,ExecMainStatus=3", Some((FAILED, "timeout"))),
            ("Result=exec-condition", Some((SKIPPED, "ExecCondition"))),
        ] {
            let mut attempt = Attempt { old_invocation: "old".into(), ..Attempt::default() };
            let unit = unit(&format!("InvocationID=new,{changes}"));
            check(judge(&unit, &mut attempt, true), wanted, changes);
            assert_eq!(attempt.invocation, "new");
        }
    }

    #[test]
    fn the_state_of_another_invocation_is_never_the_result() {
        let unknown = Some((UnitEnd::Unknown, "no longer knows"));
        let checked = "ConditionTimestampMonotonic=2";
        for (changes, seen, has_gap, wanted) in [
            ("Job=7 /job/7", "", true, None),
            ("", "", false, Some((FAILED, "a dependency"))),
            (checked, "", false, Some((SKIPPED, "condition"))),
            (&format!("{checked},ConditionResult=1"), "", false, Some((FAILED, "assertion"))),
            ("InvocationID=,ConditionTimestampMonotonic=0", "", true, unknown),
            ("InvocationID=", "new", false, unknown),
            ("InvocationID=next,ActiveState=active", "new", false, unknown),
        ] {
            let mut attempt = Attempt {
                old_invocation: "old".into(),
                old_check: "1".into(),
                invocation: seen.into(),
                ..Attempt::default()
            };
            check(judge(&unit(changes), &mut attempt, has_gap), wanted, changes);
        }
    }
}
