use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_cron::Zone;

use super::*;
use bellwether_job_files::local_context;

/// 2027-01-15.
const NOW: Wall = Wall(1_800_000_000_000);

/// The zones that the tests name, with rules that no update of the host changes.
fn stored_zones() -> BTreeMap<String, Zone> {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/testdata/zones");
    let mut zones = BTreeMap::new();
    for name in ["America/Havana", "Asia/Tokyo", "Europe/Paris", "UTC"] {
        let bytes = std::fs::read(format!("{dir}/{name}")).unwrap();
        zones.insert(name.to_owned(), Zone::from_tzif(name, &bytes).unwrap());
    }
    zones
}

/// The output and the remarks for the timer `name` on a host in Paris.
fn import(name: &str, timer: &str, service: &str) -> (String, String) {
    import_from("t", name, timer, service)
}

/// The same for a timer in the file `path`.
fn import_from(path: &str, name: &str, timer: &str, service: &str) -> (String, String) {
    let zones = stored_zones();
    let zone = zones["Europe/Paris"].clone();
    let mut import =
        Import::new(Host { context: local_context(&zones, NOW), zone: &zone, node: None });
    let mut unit = Unit::new(UnitName::parse(name).unwrap());
    unit.add(path, timer.as_bytes());
    match Timer::of(&unit) {
        Ok(timer) => {
            let mut unit = Unit::new(timer.service.clone());
            unit.add("s", service.as_bytes());
            import.add(timer, Some(&unit));
        }
        Err(why) => import.leave_out(&unit.name, &why),
    }
    (import.text(), import.remarks.join("\n"))
}

/// Checks the values of `keys` for the section `[Timer]` with `lines`, and a part of the remarks.
#[track_caller]
fn check(lines: &str, keys: &[&str], values: &str, remark: &str) {
    let (text, remarks) = import("a-b@c.timer", &format!("[Timer]\n{lines}\n"), "[Service]");
    let entries = text.lines().filter_map(|line| line.split_once(" = "));
    let found: Vec<&str> = entries.filter(|(key, _)| keys.contains(key)).map(|it| it.1).collect();
    assert_eq!(found.join("; "), values, "{lines}: {remarks}");
    assert!(
        remarks.contains(remark) && remarks.is_empty() == remark.is_empty(),
        "{lines}: {remarks}"
    );
}

#[track_caller]
fn check_calendars(calendars: &str, values: &str, remark: &str) {
    let lines = format!("OnCalendar={}", calendars.replace(" + ", "\nOnCalendar="));
    check(&lines, &["schedule", "timezone", "starts_at", "expires_at"], values, remark);
}

#[test]
fn a_calendar_becomes_a_schedule_with_the_same_times() {
    for (calendar, values) in [
        ("minutely", "* 0-23 * * *"),
        ("hourly utc", "0 * * * *; UTC"),
        ("daily Asia/Tokyo", "0 0 * * *; Asia/Tokyo"),
        ("WEEKLY", "0 0 * * MON"),
        ("monthly", "0 0 1 * *"),
        ("quarterly", "0 0 1 */3 *"),
        ("semiannually", "0 0 1 1,7 *"),
        ("yearly", "0 0 1 1 *"),
        ("*:0/15", "*/15 0-23 * * *"),
        ("*-*-* 6,18:00:30", "30 0 6,18 * * *"),
        ("Mon..Fri,Sunday 9..17/2:05", "5 9-17/2 * * MON-FRI,SUN"),
        ("*-*-1/2", "0 0 1-31/2 * *"),
        ("*-02~03", "0 0 L-2 2 *"),
        ("*-*~5/2", "0 0 L,L-2,L-4 * *"),
        ("Sat *-*-1..7 18:00", "0 18 * * SAT#1"),
        ("Mon *-05~07/1", "0 0 * 5 MONL"),
        ("28..29-03-05", "0 0 5 3 *; 2028-01-01 00:00:00; 2029-12-31 23:59:59"),
        ("@1900000000", "40 46 17 17 3 *; UTC; 2030-01-01 00:00:00; 2030-12-31 23:59:59"),
        ("6:00 + 18:00", "0 6,18 * * *"),
        ("6:00 + 18:30 + 6:30 + 18:00", "0,30 6,18 * * *"),
        ("Mon 6:00 + 6,7:00", "0 6,7 * * *"),
    ] {
        check_calendars(calendar, values, "");
    }
    for (calendar, values) in [
        ("Mon *-*-1..3", "0 0 */31,1-3 * MON"),
        ("Sun *-*-2..8", "0 0 2-8 * */7,SUN"),
        ("Fri *-*-13", "0 0 */31,13 * FRI#2"),
        ("Fri *-*~1", "0 0 */31,L * FRI#4,FRI#5"),
    ] {
        check_calendars(calendar, values, "it is meant");
    }
    check_calendars("weekly + monthly", "0 0 1 * MON", "each day that matches either field");
    check_calendars("22:42:*", "* 42 22 * * *", "the timer is due as often");
    check_calendars("Mon..Fri 8:00 + Sat 10:30", "0 8 * * MON-FRI; 30 10 * * SAT", "has 2 jobs");
}

#[test]
fn a_remark_names_the_next_run_for_a_time_that_the_clock_skips() {
    check_calendars("02:30", "30 2 * * *", "next at 2027-03-28 03:00 Europe/Paris");
    check_calendars("03-25 02:30", "30 2 25 3 *", "next at 2029-03-25 03:00");
    check_calendars("daily America/Havana", "0 0 * * *; America/Havana", "2027-03-14 01:00");
    check_calendars("Mon 02:30", "30 2 * * MON", "");
    check_calendars("2,3:00", "0 2,3 * * *", "");
}

#[test]
fn a_calendar_that_no_job_can_have_is_left_out_with_the_reason() {
    for (calendar, why) in [
        ("5min", "left out: t:2: OnCalendar=5min: \"5min\" is not a date"),
        ("dayly", "is no day of the week"),
        ("daily + 24:00", "t:3: OnCalendar=24:00: the hour \"24\" is not within 0..23"),
        ("*:*/5", "the minute \"*/5\" is none of"),
        ("*:50/10", "too long to repeat"),
        ("*:0/0", "the step 0"),
        ("5..3:00", "ends before it begins"),
        ("Sun..Mon", "a week begins on Monday"),
        ("*-*~29", "not within 1..28"),
        ("*-*~0/1", "not within 1..28"),
        ("1:00 2:00", "follows the time"),
        ("@99999999999999", "seconds since 1970"),
        ("*:*:0/0.5", "whole seconds"),
        ("daily Mars/Olympus", "not a time zone of this host"),
        ("daily CET", "without daylight saving"),
        ("%H", "what %H is"),
        ("*-02-30", "never elapses"),
        ("2020-*-*", "never elapses"),
        ("2027/2-*-*", "more than 8 jobs"),
        ("Tue *-*-2..8", "no schedule combines"),
        ("6,7:00 + 7:00,30", "twice"),
        ("*-*-31 6,7:00 + *-*~1 7:00,30", "twice"),
        ("6:00 + 7:00 UTC", "one time zone"),
    ] {
        check_calendars(calendar, "", why);
    }
    check_calendars(&["daily"; 64].join(" + "), "0 0 * * *", "");
    check_calendars(&["daily"; 65].join(" + "), "", "more than 64 lines");
    check_calendars(&format!("{}0:0", "0,".repeat(2_100)), "", "longer than 4096 bytes");
}

#[test]
fn a_persistent_timer_and_an_interval_are_caught_up() {
    for (lines, values, remark) in [
        ("OnCalendar=daily", "skip", ""),
        ("OnCalendar=daily\nPersistent=yes\nPersistent=off", "skip", ""),
        ("OnCalendar=daily\nPersistent=yes\nPersistent=", "latest; 365d", "t:4: Persistent="),
        ("OnCalendar=9..17:00\nPersistent=1", "latest; 365d", ""),
        ("OnCalendar=weekly\nPersistent=True\nRandomizedDelaySec=1h", "latest; 365d", "caught up"),
        ("OnBootSec=15min\nOnUnitActiveSec=1d", "latest; 365d", "intervals count"),
    ] {
        check(lines, &["catchup", "catchup_window", "start_deadline"], values, remark);
    }
}

#[test]
fn a_random_delay_becomes_as_much_spread_as_the_job_may_have() {
    for (lines, values, remark) in [
        ("OnCalendar=daily\nRandomizedDelaySec=6000", "1h40m", ""),
        ("OnCalendar=daily\nRandomizedDelaySec=1h\nRandomizedDelaySec=0", "", ""),
        ("OnCalendar=daily\nRandomizedDelaySec=1h\nRandomizedOffsetSec=5m", "1h5m", ""),
        ("OnCalendar=daily\nRandomizedDelaySec=5mins", "", "t:3: RandomizedDelaySec=5mins is not"),
        ("OnCalendar=weekly\nRandomizedDelaySec=2d", "24h", "delay of 48h is more"),
        ("OnCalendar=*:0/10\nRandomizedDelaySec=1h", "10m", "delay of 1h is more"),
        ("OnUnitActiveSec=1h\nRandomizedDelaySec=1m", "1m", "each interval of the timer longer"),
    ] {
        check(lines, &["spread"], values, remark);
    }
}

#[test]
fn other_triggers_become_an_interval_or_a_remark() {
    for (lines, schedule, remark) in [
        ("OnBootSec=15min\nOnUnitActiveSec=1d", "@every 24h", "does not run after a boot"),
        ("OnActiveSec=1\nOnUnitInactiveSec=90", "@every 1m30s", "not from the end of the last run"),
        ("OnUnitActiveSec=2h\nOnUnitActiveSec=1h", "@every 1h", "until something else has started"),
        ("OnStartupSec=1\nOnCalendar=daily", "0 0 * * *", "after the start of systemd"),
        ("OnCalendar=daily\nOnUnitActiveSec=infinity", "0 0 * * *", ""),
        ("OnCalendar=daily\nOnClockChange=yes", "0 0 * * *", "when the clock is set"),
        ("OnCalendar=daily\nOnUnitActiveSec=1h", "", "depend on earlier runs"),
        ("OnBootSec=5min", "", "only once"),
        ("OnUnitActiveSec=500ms", "", "whole seconds"),
        ("OnUnitActiveSec=0", "", "whole seconds"),
        ("oncalendar=daily", "", "no OnCalendar, OnUnitActiveSec or OnUnitInactiveSec (t:2: "),
    ] {
        check(lines, &["schedule"], schedule, remark);
    }
}

#[test]
fn lines_are_read_as_systemd_reads_them() {
    for (lines, schedule, remark) in [
        (" OnCalendar =\t4:00 \r\n#OnCalendar=5:00\r; OnCalendar=6:00", "0 4 * * *", ""),
        ("OnCalendar=Mon\\\r\n# comment\n  4:00", "0 4 * * MON", ""),
        ("# comment \\\nOnCalendar=4:00\\", "0 4 * * *", ""),
        ("X-A=b\\\\\nOnCalendar=4:00", "0 4 * * *", ""),
        ("OnCalendar=bad\nOnBootSec=1\nOnCalendar=\nOnCalendar=4:00", "0 4 * * *", ""),
        ("OnCalendar=4:00\nOnBootSec=", "", "no OnCalendar"),
        ("OnCalendar=4:00 # comment", "", "reads no comment after a value"),
        ("OnCalendar=4:00\n[X-Own]\nOnCalendar=5:00", "0 4 * * *", ""),
        ("OnCalendar=4:00\n[timer]\nOnCalendar=5:00", "0 4 * * *", "t:3: systemd ignores the unkn"),
        ("OnCalendar=4:00\nPersistent", "0 4 * * *", "t:3: systemd ignores a line without"),
        ("OnCalendar=4:00\n[Install", "", "t:3: the line must end in"),
        ("OnCalendar=4:00\n[Unit]\nConditionHost=a", "0 4 * * *", "move it to the service"),
        ("OnCalendar=4:00\n[Unit]\nConditionHost=a\nConditionUser=", "0 4 * * *", ""),
    ] {
        check(lines, &["schedule"], schedule, remark);
    }
    check(
        &format!("OnCalendar=4:00{}", "\na".repeat(25)),
        &["schedule"],
        "0 4 * * *",
        "and 5 more",
    );
}

#[test]
fn the_service_has_the_name_of_the_timer_or_that_in_unit() {
    for (lines, unit, remark) in [
        ("", "a-b@c.service", ""),
        ("Unit=x.service\nUnit=y.service", "x.service", ""),
        ("Unit=%j-%p@%i.service", "b-a-b@c.service", ""),
        ("Unit=x@.service", "x@c.service", ""),
        ("Unit=x.target", "", "only a service"),
        ("Unit=x;y.service", "", "not the name of a unit"),
    ] {
        check(&format!("OnCalendar=daily\n{lines}"), &["unit"], unit, remark);
    }
}

#[test]
fn a_service_that_a_job_cannot_start_is_left_out() {
    for (service, why) in [
        ("[Service]\nRemainAfterExit=yes", "a.service has RemainAfterExit"),
        ("[Service]\nRestart=on-failure", "a.service has Restart"),
        ("[Unit]\nRefuseManualStart=1", "a.service has RefuseManualStart"),
        ("[Service]\nRestartForceExitStatus=3", "a.service has RestartForceExitStatus"),
        ("[Unit]\nRefuseManualStop=1", "a.service has RefuseManualStop"),
        ("", "a.service: it is masked"),
        ("[Service]\nRemainAfterExit=yes\nRemainAfterExit=no\nRestart=always\nRestart=no", ""),
    ] {
        let (text, remarks) = import("a.timer", "[Timer]\nOnCalendar=daily", service);
        assert!(remarks.contains(why), "{service}: {remarks}");
        assert_eq!(text.is_empty(), !why.is_empty(), "{service}");
    }
}

#[test]
fn the_handover_stops_just_that_timer_for_good_or_the_timer_is_left_out() {
    let local = "/etc/systemd/system/a.timer";
    for (path, install, service, action, remark) in [
        ("t", "", "After=a.timer\nWants=b.timer", "disable", ""),
        ("t", "", "Wants=network.target a.timer", "mask", "s:2: Wants="),
        ("t", "", "Wants=%N.timer", "mask", "would start the timer again"),
        (local, "", "Wants=a.timer", "", "left out: s:2: Wants=a.timer"),
        ("t", "", "Requires=a.timer", "", "left out: s:2: Requires=a.timer"),
        ("t", "", "BindsTo=a.timer", "", "needs its timer"),
        ("t", "", "PartOf=a.timer", "disable", "between two runs"),
        ("t", "Also=b.timer", "", "mask", "t:5: Also=b.timer"),
        (local, "Also=b.timer", "", "", "left out: /etc/systemd/system/a.timer:5: Also="),
        (local, "Also=a.service", "", "disable", ""),
    ] {
        let timer =
            format!("[Timer]\nOnCalendar=daily\n[Install]\nWantedBy=timers.target\n{install}");
        let (text, remarks) = import_from(path, "a.timer", &timer, &format!("[Unit]\n{service}"));
        let step = text.lines().find_map(|line| line.strip_suffix(" --now a.timer"));
        let found = step.and_then(|step| step.rsplit(' ').next()).unwrap_or_default();
        assert_eq!(found, action, "{install}{service}: {remarks}");
        assert!(remarks.contains(remark) && remarks.is_empty() == remark.is_empty(), "{remarks}");
    }
}

#[test]
fn a_time_during_a_run_is_made_up_as_by_systemd() {
    for (lines, concurrency, remark) in [
        ("OnCalendar=daily", "queue", ""),
        ("OnCalendar=daily\nDeferReactivation=yes", "forbid", ""),
        ("OnBootSec=1\nOnUnitActiveSec=1h", "queue", "intervals count"),
        ("OnBootSec=1\nOnUnitInactiveSec=1h", "forbid", "intervals count"),
    ] {
        check(lines, &["concurrency"], concurrency, remark);
    }
}

#[test]
fn a_name_stays_one_word_in_each_place() {
    let timer = "\u{feff}[Unit]\nDescription=Of %I\x1b\n[Timer]\nUnit=a.service\nOnCalendar=daily";
    let (text, _) = import("-a@b\\x2dc-d.timer", timer, "[Service]");
    for line in ["[a-b-x2dc-d]", "displayname = Of b-c/d\\x1b", "--now -- '-a@b\\x2dc-d.timer'"] {
        assert!(text.contains(line), "{line}: {text}");
    }
}

#[test]
fn spans_have_the_length_that_systemd_gives_them() {
    for (text, milliseconds) in [
        ("50", Some(50_000)),
        ("1 h 3", Some(3_603_000)),
        ("1.5h30min", Some(7_200_000)),
        ("+.5s 20ms", Some(520)),
        ("1M", Some(2_629_800_000)),
        ("1y 1w", Some(32_162_400_000)),
        ("", None),
        ("5.", None),
        ("1.2.3", None),
        ("-1", None),
        ("5S", None),
        ("h", None),
        ("9999999y", None),
    ] {
        assert_eq!(span::parse(text), milliseconds.map(Duration::from_millis), "{text}");
    }
}

#[test]
fn drop_ins_of_an_instance_come_before_those_of_its_template_and_its_groups() {
    let dirs = UnitName::parse("a-b-c@i.timer").unwrap().drop_in_dirs().join(" ");
    assert_eq!(dirs.replace(".timer.d", ""), "a-b-c@i a-b-c@ a-b- a- a-b-@i a-b-@ a-@i a-@");
}
