//! Decides from the properties of a unit whether it may start, and how its run has ended.
//!
//! The names and values are those of org.freedesktop.systemd1(5).

use bellwether_base::exec::order::{AbnormalEnd, ExitStatus};
use bellwether_base::exec::unit::{UNIT_FAILED, UnitFailure};

use super::message::Properties;
use super::record::{UnitAttempt, UnitEnd};

pub(super) const FAILED: ExitStatus = ExitStatus::Code(UNIT_FAILED);

/// SIGHUP, SIGINT, SIGPIPE and SIGTERM. For systemd, a service that they end is a success, unless
/// it has `Type=oneshot`.
const CLEAN_SIGNALS: [i32; 4] = [1, 2, 13, 15];

// The values of `ExecMainCode`: 0 until the main process has ended, then a code of waitid(2).
const NOT_ENDED: &str = "0";
const CLD_EXITED: &str = "1";
const CLD_KILLED: &str = "2";
const CLD_DUMPED: &str = "3";
/// The value of a boolean property that is false.
const FALSE: &str = "0";

/// How a run has ended.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) end: UnitEnd,
    /// What the output says about that after the name of the unit; may be empty.
    pub(super) explanation: String,
}

impl Verdict {
    pub(super) fn new(end: UnitEnd, explanation: &str) -> Self {
        Self { end, explanation: explanation.to_owned() }
    }
}

/// A property that must have one value, or else a run has no single start and end.
struct Unsuitable {
    key: &'static str,
    /// The only value that is allowed, as systemd reports it.
    allowed: &'static str,
    /// The same value in a unit file.
    setting: &'static str,
}

const UNSUITABLE: [Unsuitable; 5] = [
    Unsuitable { key: "RemainAfterExit", allowed: FALSE, setting: "no" },
    Unsuitable { key: "Restart", allowed: "no", setting: "no" },
    Unsuitable { key: "RestartForceExitStatus", allowed: "", setting: "" },
    Unsuitable { key: "RefuseManualStart", allowed: FALSE, setting: "no" },
    Unsuitable { key: "RefuseManualStop", allowed: FALSE, setting: "no" },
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
        let has_ended = property(&self.unit, "ExecMainCode") != NOT_ENDED;
        if property(&self.unit, "ActiveState") == "deactivating" && !has_ended {
            self.was_stopped = true;
        }
    }
}

/// The end of a run that has failed without a status of its main process.
pub(super) fn failed(failure: UnitFailure) -> UnitEnd {
    UnitEnd::Failed(FAILED, AbnormalEnd::Unit(failure))
}

/// A property; empty if the unit lacks it.
pub(super) fn property<'a>(unit: &'a Properties, name: &str) -> &'a str {
    match unit.get(name) {
        Some(value) => value,
        None => "",
    }
}

/// Whether the unit runs, or has a job that waits.
pub(super) fn is_busy(unit: &Properties) -> bool {
    // The value is the ID and the path of the job. The ID 0 stands for none.
    let has_job = !property(unit, "Job").starts_with("0 ");
    has_job || !is_down(unit)
}

fn is_down(unit: &Properties) -> bool {
    matches!(property(unit, "ActiveState"), "inactive" | "failed")
}

/// Why the unit `name` is not started. `is_taken` says that another run has it.
pub(super) fn refusal(name: &str, unit: &Properties, is_taken: bool) -> Option<Verdict> {
    let load_state = property(unit, "LoadState");
    if load_state != "loaded" {
        return Some(not_loaded(name, load_state));
    }
    // The policy has allowed the name, not what it stands for.
    let id = property(unit, "Id");
    if id != name {
        let why = format!("is an alias; name {id} in the job and the policy");
        return Some(Verdict::new(failed(UnitFailure::Alias), &why));
    }
    for Unsuitable { key, allowed, setting } in &UNSUITABLE {
        if property(unit, key).trim() != *allowed {
            let remedy = format!("set {key}={setting} with systemctl edit {name}");
            let why = format!("sets {key}=, which a job cannot use; {remedy}");
            return Some(Verdict::new(failed(UnitFailure::Unsuitable), &why));
        }
    }
    if is_taken || is_busy(unit) {
        let end = UnitEnd::Skipped(AbnormalEnd::AlreadyActive);
        return Some(Verdict::new(end, "is already active"));
    }
    None
}

fn not_loaded(name: &str, load_state: &str) -> Verdict {
    match load_state {
        "not-found" => {
            let why = "does not exist; install it, and run systemctl daemon-reload";
            Verdict::new(failed(UnitFailure::Missing), why)
        }
        "masked" => {
            let why = format!("is masked; run systemctl unmask {name}");
            Verdict::new(failed(UnitFailure::Masked), &why)
        }
        _ => {
            let why = format!("cannot be loaded ({load_state}); see systemctl status {name}");
            Verdict::new(failed(UnitFailure::Invalid), &why)
        }
    }
}

/// The end of the run, if it has ended. Notes its invocation in `attempt`. After a gap in which
/// nobody has held the unit, systemd may have forgotten that it has run.
pub(super) fn judge(
    unit: &Properties,
    attempt: &mut UnitAttempt,
    seen: &Observation,
) -> Option<Verdict> {
    let invocation = property(unit, "InvocationID");
    if attempt.invocation.is_empty() && invocation != attempt.old_invocation {
        invocation.clone_into(&mut attempt.invocation);
    }
    if attempt.invocation.is_empty() {
        if is_busy(unit) {
            return None;
        }
        if seen.has_gap {
            return Some(forgotten());
        }
        return Some(not_started(unit, attempt));
    }
    if invocation != attempt.invocation {
        return Some(forgotten());
    }
    if is_down(unit) { Some(invocation_end(unit, seen)) } else { None }
}

fn forgotten() -> Verdict {
    Verdict::new(UnitEnd::Unknown, "has ended, and systemd no longer knows how")
}

/// The end of a run for which systemd has begun no invocation.
fn not_started(unit: &Properties, attempt: &UnitAttempt) -> Verdict {
    // Otherwise, the results of conditions and assertions are those of an earlier start.
    let is_checked = property(unit, "ConditionTimestampMonotonic") != attempt.old_condition_time;
    if is_checked && property(unit, "ConditionResult") == FALSE {
        Verdict::new(UnitEnd::Skipped(AbnormalEnd::ConditionFalse), "has a condition that is false")
    } else if is_checked && property(unit, "AssertResult") == FALSE {
        Verdict::new(failed(UnitFailure::Assertion), "has an assertion that is false")
    } else {
        let why = "a dependency has failed, its start limit was hit, or the start was cancelled";
        Verdict::new(failed(UnitFailure::NotStarted), &format!("was not started: {why}"))
    }
}

fn invocation_end(unit: &Properties, seen: &Observation) -> Verdict {
    let code = property(unit, "ExecMainCode");
    // An exit code or a signal, as `code` says.
    let number = property(unit, "ExecMainStatus").parse().unwrap_or(0);
    match property(unit, "Result") {
        "exec-condition" => {
            let why = "has an ExecCondition= that is false";
            Verdict::new(UnitEnd::Skipped(AbnormalEnd::ConditionFalse), why)
        }
        // For systemd, a service that `systemctl stop` has interrupted may be a success.
        "success" | "signal" if code == CLD_KILLED && seen.was_stopped => {
            stopped(ExitStatus::Signal(number))
        }
        "success" if code == CLD_EXITED && seen.was_stopped && !stops_itself(unit) => {
            stopped(ExitStatus::Code(number))
        }
        "success" if code == CLD_KILLED && !accepts_signal(unit, number) => {
            Verdict::new(UnitEnd::Exited(ExitStatus::Signal(number)), "was stopped by a signal")
        }
        "success" if seen.was_stopped || seen.has_gap => {
            Verdict::new(UnitEnd::Exited(ExitStatus::Code(0)), "")
        }
        "success" => Verdict::new(UnitEnd::Succeeded, ""),
        result => {
            let status = match code {
                CLD_KILLED | CLD_DUMPED => Some(ExitStatus::Signal(number)),
                CLD_EXITED if result == "exit-code" && number != 0 => {
                    Some(ExitStatus::Code(number))
                }
                _ => None,
            };
            Verdict::new(failure(result, status), &format!("has failed with the result {result}"))
        }
    }
}

fn stopped(status: ExitStatus) -> Verdict {
    Verdict::new(UnitEnd::Failed(status, AbnormalEnd::Unit(UnitFailure::Stopped)), "was stopped")
}

/// Whether systemd may begin to stop the unit because its main process is about to end, as after
/// `STOPPING=1`.
fn stops_itself(unit: &Properties) -> bool {
    property(unit, "NotifyAccess") != "none" || matches!(property(unit, "Type"), "dbus" | "forking")
}

/// Whether the unit's own settings have made a success of `signal`, as `ExecStart=-` and
/// `SuccessExitStatus=` do.
fn accepts_signal(unit: &Properties, signal: i32) -> bool {
    if property(unit, "Type") == "oneshot" || !CLEAN_SIGNALS.contains(&signal) {
        return true;
    }
    let (_codes, signals) = property(unit, "SuccessExitStatus").split_once(' ').unwrap_or_default();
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
        assert_eq!(found.as_ref().map(|it| it.end), wanted.map(|it| it.0), "{row}");
        if let (Some(Verdict { explanation: found, .. }), Some((_, wanted))) = (found, wanted) {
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
        let mut attempt = UnitAttempt { old_invocation: "old".into(), ..UnitAttempt::default() };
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
            (stop, false, "NotifyAccess=none", (stopped(ExitStatus::Code(0)).end, "was stopped")),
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
            let mut attempt = UnitAttempt {
                old_invocation: "old".into(),
                old_condition_time: "1".into(),
                invocation: seen.into(),
                ..UnitAttempt::default()
            };
            let observation = Observation { has_gap, ..Observation::default() };
            check(judge(&unit(changes), &mut attempt, &observation), wanted, changes);
        }
    }
}
