//! The jobs of an imported crontab are due when cron ran its lines: for each line, all times of a
//! year, and those around the changes of the clocks in a few zones, are compared with a small
//! second implementation of the rules, which shares no code with the product.

use crate::common::isolated;
use bellwether::cron::{JobTraits, Schedule, Zone, parse};
use bellwether::time::Second;
use bellwether_needs::{Need, has};

/// Lines that packages of Debian ship, with a user, and the file of the system itself.
const PACKAGES: &str = r#"
17 *	* * *	root	cd / && run-parts --report /etc/cron.hourly
25 6	* * *	root	test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.daily; }
47 6	* * 7	root	test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.weekly; }
52 6	1 * *	root	test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.monthly; }
30 7-23 * * *	root	[ -x /etc/init.d/anacron ] && /usr/sbin/invoke-rc.d anacron start >/dev/null
0 */12 * * * root test -x /usr/bin/certbot && perl -e 'sleep int(rand(43200))' && certbot -q renew
09,39 *     * * *     root   [ -x /usr/lib/php/sessionclean ] && /usr/lib/php/sessionclean
5-55/10 * * * * root command -v debian-sa1 > /dev/null && debian-sa1 1 1
59 23 * * * root command -v debian-sa1 > /dev/null && debian-sa1 60 2
57 0 * * 0 root if [ $(date +\%d) -le 7 ]; then /usr/share/mdadm/checkarray --cron --all; fi
24 0 8-14 * * root if [ $(date +\%w) -eq 0 ]; then /usr/lib/zfs-linux/scrub; fi
24 0 1-7 * * root if [ $(date +\%w) -eq 0 ]; then /usr/lib/zfs-linux/trim; fi
30 3 * * 0 root test -e /run/systemd/system || /sbin/e2scrub_all -C -r
18 */3	* * *	amavis	test -e /usr/sbin/amavisd-new-cronjob && amavisd-new-cronjob sa-sync
10 03 * * * www-data [ -x /usr/share/awstats/tools/buildstatic.sh ] && buildstatic.sh
0 5 1 * * list [ -x /usr/lib/mailman/cron/mailpasswds ] && /usr/lib/mailman/cron/mailpasswds
"#;

/// Lines as people write them.
const PEOPLE: &str = r#"
* * * * * touch /tmp/alive
*/5 * * * * poll
*/7 * * * * odd
0-59/20 * * * * even
10-20,40-50/5,59 * * * * list
0 * * * * hourly
23 0-23/2 * * * every-other-hour
*/15 9-17 * * mon-fri office
0 8,12,18 * * 1-5 three
0 22 * * 1-5 evening
5 4 * * sun sunday
5 4 * * 7 sunday-as-seven
0 6 * * 5-7 weekend
0 3 * * 6,0 another-weekend
0 0 * * SAT,Sun capitals
0 9 * jan-mar,Dec Mon winter
0 0 1 */3 * quarter
0 0 1 1 * new-year
0 0 29 2 * leap-day
0 8 31 * * last-day-of-some
59 23 28-31 * * perhaps-the-last
0 0 1,15 * * twice
30 4 1,15 * 5 or-friday
0 0 13 * fri thirteenth-or-friday
0 12 1-7 * 1 first-week-or-monday
0 0 */2 * 1 odd-mondays
0 0 * * */2 every-other-weekday
0 0 1-31 * 1 all-days
0 0 *,13 * 5 begins-with-a-star
30 1,2 * * * when-clocks-change
0,15,45 1-3 * * sun often-when-clocks-change
*/20 2 * * * star-in-the-minute
@hourly a
@daily b
@midnight c
@weekly d
@monthly e
@yearly f
@annually g
"#;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const DAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
/// The leap year 2028: its first day in days since 1970, and its day of the week.
const YEAR: (i64, usize) = (21_184, 6);
const LENGTHS: [usize; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
const DAY: i64 = 86_400;

/// A month, a day and a minute in UTC, and the distance of the local time from UTC after it, in
/// minutes.
type ClockChange = (usize, i64, i64, i64);

/// Zones with their distance from UTC when the year begins, and both changes of it.
const ZONES: [(&str, i64, [ClockChange; 2]); 4] = [
    ("Europe/Berlin", 60, [(3, 26, 60, 120), (10, 29, 60, 60)]),
    ("America/New_York", -300, [(3, 12, 420, -240), (11, 5, 360, -300)]),
    // The clocks change at midnight, when many jobs are due.
    ("America/Havana", -300, [(3, 12, 300, -240), (11, 5, 300, -300)]),
    // They change by half an hour.
    ("Australia/Lord_Howe", 660, [(4, 1, 900, 630), (9, 30, 930, 660)]),
];

/// The values that a field allows. `names` begin at `from`.
fn values(field: &str, from: usize, to: usize, names: &[&str]) -> Vec<bool> {
    let number = |text: &str| {
        let name = names.iter().position(|name| name.eq_ignore_ascii_case(text));
        name.map_or_else(|| text.parse().expect("a number"), |at| at + from)
    };
    let mut allowed = vec![false; to + 1];
    for item in field.split(',') {
        let (range, step) = item.split_once('/').unwrap_or((item, "1"));
        let (first, last) = match range.split_once('-') {
            _ if range == "*" => (from, to),
            Some((first, last)) => (number(first), number(last)),
            None => (number(range), number(range)),
        };
        (first..=last).step_by(step.parse().expect("a number")).for_each(|at| allowed[at] = true);
    }
    allowed
}

/// The five fields of a schedule.
fn fields(schedule: &str) -> Vec<&str> {
    let schedule = match schedule {
        "@hourly" => "0 * * * *",
        "@daily" | "@midnight" => "0 0 * * *",
        "@weekly" => "0 0 * * 0",
        "@monthly" => "0 0 1 * *",
        "@yearly" | "@annually" => "0 0 1 1 *",
        fields => fields,
    };
    schedule.split(' ').collect()
}

/// All seconds of the year at which cron would run a line with this schedule.
fn fires(schedule: &str) -> Vec<i64> {
    let fields = fields(schedule);
    let [minute, hour, day, month, weekday] = fields[..] else { panic!("{schedule}") };
    let minutes = values(minute, 0, 59, &[]);
    let hours = values(hour, 0, 23, &[]);
    let days = values(day, 1, 31, &[]);
    let months = values(month, 1, 12, &MONTHS);
    let mut weekdays = values(weekday, 0, 7, &DAYS);
    weekdays[0] |= weekdays[7];
    let has_star = day.starts_with('*') || weekday.starts_with('*');
    let mut date = YEAR.0;
    let mut weekday = YEAR.1;
    let mut found = Vec::new();
    for (month, length) in (1..).zip(LENGTHS) {
        for &by_day in days.iter().skip(1).take(length) {
            let by_weekday = weekdays[weekday];
            let is_due = if has_star { by_day && by_weekday } else { by_day || by_weekday };
            let times = (0..24 * 60).filter(|at| hours[at / 60] && minutes[at % 60]);
            if is_due && months[month] {
                found.extend(times.map(|at| date * DAY + at as i64 * 60));
            }
            (date, weekday) = (date + 1, (weekday + 1) % 7);
        }
    }
    found
}

/// The seconds in UTC at which a job with this schedule is due within a day of the moment `change`,
/// at which the distance of the local time from UTC changes from `before` to `after`. `local` are
/// all local times of the schedule.
///
/// If the hour begins with a star, the job is due whenever the clock shows such a time. Otherwise,
/// it is due once for each of them: when the clock first shows this time or, if it skips it, a
/// later one.
fn fires_around(schedule: &str, local: &[i64], change: i64, [before, after]: [i64; 2]) -> Vec<i64> {
    let follows_clock = fields(schedule)[1].starts_with('*');
    let is_due = |shown: i64| local.binary_search(&shown).is_ok();
    let mut newest = change - DAY + before - 60;
    let minutes = (change - DAY..change + DAY).step_by(60);
    let due = minutes.filter(|at| {
        let shown = at + if *at < change { before } else { after };
        let new = newest + 60..=shown;
        newest = newest.max(shown);
        if follows_clock { is_due(shown) } else { new.step_by(60).any(is_due) }
    });
    due.collect()
}

/// The schedules of the jobs into which the program turns a crontab.
fn imported(crontab: &str, options: &[&str]) -> Vec<String> {
    let file = tempfile::NamedTempFile::new().expect("room");
    std::fs::write(file.path(), crontab).expect("room");
    let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
    command.args(["import", "crontab", "--all", "--dialect", "debian"]).args(options);
    let found = command.arg(file.path()).output().expect("it runs");
    let text = String::from_utf8(found.stdout).expect("UTF-8");
    let schedules = text.lines().filter_map(|line| line.strip_prefix("schedule = "));
    schedules.map(str::to_owned).collect()
}

/// The schedule must be due at `wanted` and at no other time from `first` until before `end`.
#[track_caller]
fn check(line: &str, schedule: &Schedule, zone: &Zone, [first, end]: [i64; 2], wanted: &[i64]) {
    let place = JobTraits { zone, name: "job", anchor: Second(0) };
    let mut at = Second(first - 1);
    for due in wanted {
        at = schedule.next_after(at, &place).unwrap_or(Second(i64::MAX));
        assert_eq!(at, Second(*due), "{line}, {}", zone.name());
    }
    let next = schedule.next_after(at, &place);
    assert!(next.is_none_or(|next| next.0 >= end), "{line}, {}: {next:?}", zone.name());
}

#[test]
fn imported_jobs_are_due_when_cron_ran_them() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let read = |name| {
        let file = std::fs::read(format!("/usr/share/zoneinfo/{name}")).expect("tzdata");
        Zone::from_tzif(name, &file).expect("a time zone")
    };
    let zones = ZONES.map(|(name, before, changes)| (read(name), before, changes));
    let mine = include_str!("../testdata/crontab");
    for (crontab, options) in [(PACKAGES, &["--system"][..]), (PEOPLE, &[]), (mine, &[])] {
        let is_entry =
            |line: &&str| line.starts_with(|c: char| "*@".contains(c) || c.is_ascii_digit());
        let lines: Vec<&str> = crontab.lines().filter(is_entry).collect();
        let schedules = imported(crontab, options);
        assert_eq!(schedules.len(), lines.len(), "{schedules:?}");
        for (line, imported) in lines.into_iter().zip(schedules) {
            let count = if line.starts_with('@') { 1 } else { 5 };
            let own: Vec<&str> = line.split_whitespace().take(count).collect();
            let wanted = fires(&own.join(" "));
            let schedule = parse(&imported).unwrap_or_else(|why| panic!("{line}: {why}")).schedule;
            let year = [YEAR.0, YEAR.0 + 366].map(|day| day * DAY);
            check(line, &schedule, &Zone::utc(), year, &wanted);
            assert!(!wanted.is_empty(), "{line}");
            for (zone, before, changes) in &zones {
                let mut before = before * 60;
                for (month, day, minute, after) in changes {
                    let days = LENGTHS[..month - 1].iter().sum::<usize>() as i64 + day - 1;
                    let change = (YEAR.0 + days) * DAY + minute * 60;
                    let offsets = [before, after * 60];
                    let wanted = fires_around(&own.join(" "), &wanted, change, offsets);
                    check(line, &schedule, zone, [change - DAY, change + DAY], &wanted);
                    before = after * 60;
                }
            }
        }
    }
}
