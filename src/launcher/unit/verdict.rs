//! Decides from the properties of a unit whether it may start, and how its run has ended.
//!
//! The names and values are those of org.freedesktop.systemd1(5).

use bellwether_base::exec::order::{AbnormalEnd, ExitStatus};
use bellwether_base::exec::unit::{UNIT_FAILED, UnitFailure};

use super::bus::Properties;
use super::record::{Attempt, UnitEnd};

pub(super) const FAILED: ExitStatus = ExitStatus::Code(UNIT_FAILED);

/// SIGHUP, SIGINT, SIGPIPE and SIGTERM. For systemd, a service that they end is a success, unless
/// it has `Type=oneshot`.
const CLEAN_SIGNALS: [i32; 4] = [1, 2, 13, 15];

/// The end of a run, and what its output says about that after the name of the unit.
pub(super) type Verdict = (UnitEnd, String);

/// A property with which a unit has no run with one start and an end.
struct Unsuitable {
    key: &'static str,
    /// The only value that is allowed, as systemd reports it.
    allowed: &'static str,
    /// The same value in a unit file.
    setting: &'static str,
}

const UNSUITABLE: [Unsuitable; 5] = [
    Unsuitable { key: "RemainAfterExit", allowed: "0", setting: "no" },
    Unsuitable { key: "Restart", allowed: "no", setting: "no" },
    Unsuitable { key: "RestartForceExitStatus", allowed: "", setting: "" },
    Unsuitable { key: "RefuseManualStart", allowed: "0", setting: "no" },
    Unsuitable { key: "RefuseManualStop", allowed: "0", setting: "no" },
];

/// What a supervisor has seen of its unit since the start.
///
/// The final state of a unit does not tell whether it was stopped: a program may handle SIGTERM and
/// exit with 0.
#[derive(Debug, Default)]
pub(super) struct Observation {
    unit: Properties,
    was_stopped: bool,
    /// Whether there may have been a time when no supervisor held the unit.
    pub(super) has_gap: bool,
}

impl Observation {
    /// Adds new values of properties. systemd sends those of the process before the state.
    pub(super) fn add(&mut self, changes: Properties) {
        self.unit.extend(changes);
        let has_ended = get(&self.unit, "ExecMainCode") != "0";
        if get(&self.unit, "ActiveState") == "deactivating" && !has_ended {
            self.was_stopped = true;
        }
    }
}

/// The end of a run that has failed without a status of its main process.
pub(super) fn failed(failure: UnitFailure) -> UnitEnd {
    UnitEnd::Failed(FAILED, AbnormalEnd::Unit(failure))
}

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
    let wrong = UNSUITABLE.iter().find(|it| get(unit, it.key).trim() != it.allowed);
    let verdict = match (get(unit, "LoadState"), wrong) {
        ("not-found", _) => {
            let why = "does not exist; install it, and run systemctl daemon-reload";
            (failed(UnitFailure::Missing), why.into())
        }
        ("masked", _) => {
            (failed(UnitFailure::Masked), format!("is masked; run systemctl unmask {name}"))
        }
        // The policy has allowed the name, not what it stands for.
        ("loaded", _) if id != name => (
            failed(UnitFailure::Alias),
            format!("is an alias; name {id} in the job and the policy"),
        ),
        ("loaded", Some(Unsuitable { key, setting, .. })) => {
            let remedy = format!("set {key}={setting} with systemctl edit {name}");
            (
                failed(UnitFailure::Unsuitable),
                format!("sets {key}=, which a job cannot use; {remedy}"),
            )
        }
        ("loaded", None) if is_taken || is_busy(unit) => {
            (UnitEnd::Skipped(AbnormalEnd::AlreadyActive), "is already active".into())
        }
        ("loaded", None) => return None,
        (state, _) => {
            let why = format!("cannot be loaded ({state}); see systemctl status {name}");
            (failed(UnitFailure::Invalid), why)
        }
    };
    Some(verdict)
}

/// The end of the run, if it has ended. Notes its invocation in `attempt`. After a gap in which
/// nobody has held the unit, systemd may have forgotten that it has run.
pub(super) fn judge(
    unit: &Properties,
    attempt: &mut Attempt,
    seen: &Observation,
) -> Option<Verdict> {
    let invocation = get(unit, "InvocationID");
    if attempt.invocation.is_empty() && invocation != attempt.old_invocation {
        invocation.clone_into(&mut attempt.invocation);
    }
    let has_run = !attempt.invocation.is_empty();
    if has_run && invocation == attempt.invocation {
        return is_down(unit).then(|| result(unit, seen));
    }
    if !has_run && is_busy(unit) {
        return None;
    }
    let is_checked = get(unit, "ConditionTimestampMonotonic") != attempt.old_check;
    Some(if has_run || seen.has_gap {
        (UnitEnd::Unknown, "has ended, and systemd no longer knows how".into())
    } else if is_checked && get(unit, "ConditionResult") == "0" {
        (UnitEnd::Skipped(AbnormalEnd::ConditionFalse), "has a condition that is false".into())
    } else if is_checked && get(unit, "AssertResult") == "0" {
        (failed(UnitFailure::Assertion), "has an assertion that is false".into())
    } else {
        let why = "a dependency has failed, its start limit was hit, or the start was cancelled";
        (failed(UnitFailure::NotStarted), format!("was not started: {why}"))
    })
}

/// The end of an invocation.
fn result(unit: &Properties, seen: &Observation) -> Verdict {
    let number = get(unit, "ExecMainStatus").parse().unwrap_or(0);
    // The codes are CLD_EXITED, CLD_KILLED and CLD_DUMPED.
    let code = get(unit, "ExecMainCode");
    match get(unit, "Result") {
        "exec-condition" => {
            let why = "has an ExecCondition= that is false";
            (UnitEnd::Skipped(AbnormalEnd::ConditionFalse), why.into())
        }
        // For systemd, a service that `systemctl stop` has interrupted may be a success.
        "success" | "signal" if code == "2" && seen.was_stopped => {
            stopped(ExitStatus::Signal(number))
        }
        "success" if code == "1" && seen.was_stopped && !stops_itself(unit) => {
            stopped(ExitStatus::Code(number))
        }
        "success" if code == "2" && !accepts_signal(unit, number) => {
            (UnitEnd::Exited(ExitStatus::Signal(number)), "was stopped by a signal".into())
        }
        "success" if seen.was_stopped || seen.has_gap => {
            (UnitEnd::Exited(ExitStatus::Code(0)), String::new())
        }
        "success" => (UnitEnd::Succeeded, String::new()),
        result => {
            let status = match code {
                "2" | "3" => Some(ExitStatus::Signal(number)),
                "1" if result == "exit-code" && number != 0 => Some(ExitStatus::Code(number)),
                _ => None,
            };
            (failure(result, status), format!("has failed with the result {result}"))
        }
    }
}

fn stopped(status: ExitStatus) -> Verdict {
    (UnitEnd::Failed(status, AbnormalEnd::Unit(UnitFailure::Stopped)), "was stopped".into())
}

/// Whether systemd may begin to stop the unit because its main process is about to end, as after
/// `STOPPING=1`.
fn stops_itself(unit: &Properties) -> bool {
    get(unit, "NotifyAccess") != "none" || ["dbus", "forking"].contains(&get(unit, "Type"))
}

/// Whether the unit's own settings have made a success of `signal`, as `ExecStart=-` and
/// `SuccessExitStatus=` do.
fn accepts_signal(unit: &Properties, signal: i32) -> bool {
    if get(unit, "Type") == "oneshot" || !CLEAN_SIGNALS.contains(&signal) {
        return true;
    }
    let (_codes, signals) = get(unit, "SuccessExitStatus").split_once(' ').unwrap_or_default();
    signals.split(',').any(|listed| listed == signal.to_string())
}

/// The end of an invocation with this `result`. `status` is that of a main process that has failed.
fn failure(result: &str, status: Option<ExitStatus>) -> UnitEnd {
    let why = match result {
        "oom-kill" => AbnormalEnd::OutOfMemory,
        "timeout" => AbnormalEnd::Unit(UnitFailure::Timeout),
        "watchdog" => AbnormalEnd::Unit(UnitFailure::Watchdog),
        "resources" => AbnormalEnd::Unit(UnitFailure::Resources),
        "protocol" => AbnormalEnd::Unit(UnitFailure::Protocol),
        "exit-code" | "signal" | "core-dump" if status.is_none() => {
            AbnormalEnd::Unit(UnitFailure::ControlProcess)
        }
        _ => return UnitEnd::Exited(status.unwrap_or(FAILED)),
    };
    UnitEnd::Failed(status.unwrap_or(FAILED), why)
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
        let unsuitable = failed(UnitFailure::Unsuitable);
        for (changes, wanted) in [
            ("", None),
            ("ActiveState=failed", None),
            ("ActiveState=deactivating", Some((ACTIVE, "already active"))),
            ("Job=7 /job/7", Some((ACTIVE, "already active"))),
            ("LoadState=not-found", Some((failed(UnitFailure::Missing), "daemon-reload"))),
            ("LoadState=masked", Some((failed(UnitFailure::Masked), "systemctl unmask a.service"))),
            ("LoadState=bad-setting", Some((failed(UnitFailure::Invalid), "(bad-setting)"))),
            ("Id=b.service", Some((failed(UnitFailure::Alias), "name b.service"))),
            ("RemainAfterExit=1,ActiveState=active", Some((unsuitable, "RemainAfterExit=no"))),
            ("Restart=on-failure", Some((unsuitable, "Restart=no"))),
            ("RestartForceExitStatus= ", None),
            ("RestartForceExitStatus=3 ", Some((unsuitable, "set RestartForceExitStatus= with"))),
            ("RefuseManualStart=1", Some((unsuitable, "RefuseManualStart=no"))),
            ("RefuseManualStop=1", Some((unsuitable, "RefuseManualStop=no"))),
        ] {
            check(refusal("a.service", &unit(changes), false), wanted, changes);
        }
        check(refusal("a.service", &unit(""), true), Some((ACTIVE, "already active")), "taken");
    }

    /// Judges the invocation `new` with its last `changes`.
    #[track_caller]
    fn check_end(seen: &Observation, changes: &str, wanted: Option<(UnitEnd, &str)>) {
        let mut attempt = Attempt { old_invocation: "old".into(), ..Attempt::default() };
        let unit = unit(&format!("InvocationID=new,{changes}"));
        check(judge(&unit, &mut attempt, seen), wanted, changes);
        assert_eq!(attempt.invocation, "new");
    }

    fn killed(signal: i32, why: UnitFailure) -> UnitEnd {
        UnitEnd::Failed(ExitStatus::Signal(signal), AbnormalEnd::Unit(why))
    }

    #[test]
    fn an_invocation_ends_with_the_result_of_systemd_and_the_status_of_its_main_process() {
        let success = Some((UnitEnd::Succeeded, ""));
        let stopped = Some((UnitEnd::Exited(ExitStatus::Signal(15)), "by a signal"));
        let no_memory = UnitEnd::Failed(ExitStatus::Signal(9), AbnormalEnd::OutOfMemory);
        let dumped = UnitEnd::Exited(ExitStatus::Signal(11));
        for (changes, wanted) in [
            ("ActiveState=active", None),
            ("ActiveState=deactivating,Result=exit-code", None),
            ("", success),
            ("Job=7 /job/7", success),
            ("ExecMainStatus=3", success),
            (
                "Result=exit-code,ExecMainStatus=3",
                Some((UnitEnd::Exited(ExitStatus::Code(3)), "exit-code")),
            ),
            (
                "Result=exit-code,ExecMainStatus=0",
                Some((failed(UnitFailure::ControlProcess), "exit-code")),
            ),
            ("Result=core-dump,ExecMainCode=3,ExecMainStatus=11", Some((dumped, "core-dump"))),
            ("ExecMainCode=2,ExecMainStatus=10", success),
            ("ExecMainCode=2,ExecMainStatus=15", stopped),
            ("ExecMainCode=2,ExecMainStatus=15,SuccessExitStatus=15 ", stopped),
            ("ExecMainCode=2,ExecMainStatus=15,SuccessExitStatus= 15", success),
            ("ExecMainCode=2,ExecMainStatus=15,Type=oneshot", success),
            ("Result=oom-kill,ExecMainCode=2,ExecMainStatus=9", Some((no_memory, "oom-kill"))),
            ("Result=timeout,ExecMainStatus=3", Some((failed(UnitFailure::Timeout), "timeout"))),
            (
                "Result=watchdog,ExecMainCode=3,ExecMainStatus=6",
                Some((killed(6, UnitFailure::Watchdog), "watchdog")),
            ),
            (
                "Result=resources,ExecMainCode=0",
                Some((failed(UnitFailure::Resources), "resources")),
            ),
            ("Result=protocol", Some((failed(UnitFailure::Protocol), "protocol"))),
            ("Result=novel", Some((UnitEnd::Exited(FAILED), "novel"))),
            ("Result=exec-condition", Some((SKIPPED, "ExecCondition"))),
        ] {
            check_end(&Observation::default(), changes, wanted);
        }
    }

    #[test]
    fn a_success_is_certain_only_if_the_main_process_has_ended_before_a_stop() {
        let doubtful = UnitEnd::Exited(ExitStatus::Code(0));
        let stop = ["ExecMainCode=0", "ActiveState=deactivating", "ExecMainCode=1"];
        let own_end = ["ExecMainCode=0", "ExecMainCode=1", "ActiveState=deactivating"];
        let fatal = "Type=oneshot,Result=signal,ExecMainCode=2,ExecMainStatus=15";
        let accepted = "ExecMainCode=2,ExecMainStatus=15,SuccessExitStatus= 15";
        for (signals, has_gap, changes, wanted) in [
            (own_end, false, "", (UnitEnd::Succeeded, "")),
            (own_end, true, "", (doubtful, "")),
            (stop, false, "NotifyAccess=main", (doubtful, "")),
            (stop, false, "NotifyAccess=none,Type=forking", (doubtful, "")),
            (stop, false, "NotifyAccess=none", (stopped(ExitStatus::Code(0)).0, "was stopped")),
            (stop, false, fatal, (killed(15, UnitFailure::Stopped), "was stopped")),
            (stop, false, accepted, (killed(15, UnitFailure::Stopped), "was stopped")),
        ] {
            let mut seen = Observation { has_gap, ..Observation::default() };
            for signal in signals {
                let (name, value) = signal.split_once('=').unwrap();
                seen.add(Properties::from([(name.into(), value.into())]));
            }
            check_end(&seen, changes, Some(wanted));
        }
    }

    #[test]
    fn the_state_of_another_invocation_is_never_the_result() {
        let unknown = Some((UnitEnd::Unknown, "no longer knows"));
        let checked = "ConditionTimestampMonotonic=2";
        let asserted = format!("{checked},ConditionResult=1");
        for (changes, seen, has_gap, wanted) in [
            ("Job=7 /job/7", "", true, None),
            ("", "", false, Some((failed(UnitFailure::NotStarted), "a dependency"))),
            (checked, "", false, Some((SKIPPED, "condition"))),
            (&asserted, "", false, Some((failed(UnitFailure::Assertion), "assertion"))),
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
            let observation = Observation { has_gap, ..Observation::default() };
            check(judge(&unit(changes), &mut attempt, &observation), wanted, changes);
        }
    }
}
