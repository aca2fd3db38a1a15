//! Compares imported timers with `systemd-analyze calendar`, on random values of `OnCalendar`.
//!
//! `TIMER_SEED=17` repeats a failure, and `TIMER_SEEDS=100` tries more seeds.
#![allow(clippy::print_stderr, reason = "says what was compared")]

use bellwether::agent::FileZones;
use bellwether::cron::civil::{format_in, format_utc, parse_rfc3339};
use bellwether::cron::{self, JobTraits, Zone, Zones};
use bellwether::job::node_files::Source;
use bellwether::job::{Context, Spec};
use bellwether::job_files::{FileKind, check, local_context};
use bellwether::rng::Rng;
use bellwether::time::Second;
use bellwether::timers::{Host, Import, Timer, Unit, UnitName};
use bellwether_needs::{Need, has};
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// Timers for each call of systemd-analyze, and the times that it lists for each line.
const TIMERS: usize = 40;
const ITERATIONS: usize = 12;

/// Zones, each with instants at which its clock changes: by an hour or by half an hour, at night or
/// at midnight, and with the summer as the standard time.
const CHANGES: [(&str, [&str; 2]); 6] = [
    ("Europe/Berlin", ["2025-03-30T01:00:00Z", "2025-10-26T01:00:00Z"]),
    ("America/New_York", ["2025-03-09T07:00:00Z", "2025-11-02T06:00:00Z"]),
    ("America/Santiago", ["2024-04-07T03:00:00Z", "2024-09-08T04:00:00Z"]),
    ("America/Havana", ["2024-03-10T05:00:00Z", "2024-11-03T05:00:00Z"]),
    ("Australia/Lord_Howe", ["2025-04-05T15:00:00Z", "2025-10-04T15:30:00Z"]),
    ("Europe/Dublin", ["2025-03-30T01:00:00Z", "2025-10-26T01:00:00Z"]),
];

/// The reasons for which a timer that systemd accepts may be left out.
const EXCUSES: [&str; 4] =
    ["items with L, W or #", "no schedule combines", "fit no single schedule", "more than 8 jobs"];

const INVALID: &str = "invalid";

type Tally = BTreeMap<&'static str, usize>;

#[test]
fn imported_timers_are_due_when_systemd_says_so() {
    if !has(&[Need::Program("systemd-analyze"), Need::TimeZones]) {
        return;
    }
    let tally = each_seed(|rng, tally| {
        for zone in ["UTC", "UTC", "UTC", "Asia/Kolkata", "Europe/Paris", "America/Chicago"] {
            let base = instant("2025-01-01T00:00:00Z").plus(rng.below(4 * 365 * 86_400) as i64);
            let timers = (0..TIMERS).map(|_| timer(rng, false)).collect();
            Batch { zone, is_named: rng.chance(1, 3), base, timers }.compare(tally);
        }
    });
    assert!(tally["converted"] > 2 * (tally[INVALID] + tally["left out"]), "{tally:?}");
}

#[test]
fn when_the_clock_changes_only_a_skipped_time_differs_and_a_remark_says_so() {
    if !has(&[Need::Program("systemd-analyze"), Need::TimeZones]) {
        return;
    }
    let tally = each_seed(|rng, tally| {
        for (zone, changes) in CHANGES {
            for change in changes {
                let base = instant(change).plus(-3_601 - rng.below(3_600) as i64);
                let timers = (0..TIMERS).map(|_| timer(rng, true)).collect();
                Batch { zone, is_named: rng.chance(1, 4), base, timers }.compare(tally);
            }
        }
    });
    assert!(tally["runs after a gap"] > 0, "{tally:?}");
}

fn each_seed(test: impl Fn(&mut Rng, &mut Tally)) -> Tally {
    let number = |name| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let seeds = number("TIMER_SEED").map_or(0..number("TIMER_SEEDS").unwrap_or(1), |it| it..it + 1);
    let mut tally = Tally::new();
    for seed in seeds {
        eprintln!("TIMER_SEED={seed}");
        test(&mut Rng::new(seed), &mut tally);
    }
    eprintln!("{tally:?}");
    tally
}

struct Batch {
    zone: &'static str,
    /// Whether the lines name the zone, on a host in another one.
    is_named: bool,
    base: Second,
    /// The lines of each timer, without a zone.
    timers: Vec<Vec<String>>,
}

impl Batch {
    fn compare(&self, tally: &mut Tally) {
        let zones = FileZones::system();
        let zone = zones.zone(self.zone).expect("tzdata has the zone");
        let local = zones.zone(self.host_zone()).expect("tzdata has the zone");
        let host =
            Host { context: local_context(&zones, self.base.wall()), zone: &local, node: None };
        let lines = self.written(&self.timers.concat());
        let mut listed = systemd(self.host_zone(), self.base, &lines).into_iter();
        for bare in &self.timers {
            let lines = self.written(bare);
            let theirs: Vec<_> = listed.by_ref().take(lines.len()).collect();
            let (jobs, said) = import(&lines, host);
            let case = format!("{lines:?} in {} after {:?}\n{said}", self.zone, utc(self.base));
            assert!(jobs.is_empty() || !theirs.contains(&Err(INVALID)), "systemd refuses {case}");
            let mut theirs = match theirs.into_iter().collect::<Result<Vec<_>, _>>() {
                Ok(theirs) => theirs,
                Err(why) => {
                    *tally.entry(why).or_default() += 1;
                    continue;
                }
            };
            // With a step or last days, systemd may choose the second instant of a repeated time.
            if bare.iter().any(|line| line.contains(['/', '~'])) {
                for at in theirs.iter_mut().flatten() {
                    *at = first_instant(*at, &zone);
                }
            }
            let ends = theirs.iter().filter_map(|times| times.get(ITERATIONS - 1));
            let until = ends.min().copied().unwrap_or(instant("2199-12-01T00:00:00Z"));
            let theirs: BTreeSet<_> =
                theirs.into_iter().flatten().filter(|it| *it <= until).collect();
            if jobs.is_empty() && !theirs.is_empty() {
                assert!(EXCUSES.iter().any(|it| said.contains(it)), "left out: {case}");
                *tally.entry("left out").or_default() += 1;
                continue;
            }
            assert!(jobs.iter().all(|job| job.timezone == self.zone), "{case}");
            let mut ours = BTreeSet::new();
            for at in jobs.iter().flat_map(|job| due_times(job, &zone, self.base, until)) {
                assert!(
                    ours.insert(at) || gap_before(at, &zone) > 0,
                    "twice at {}: {case}",
                    utc(at)
                );
            }
            let lost: Vec<String> = theirs.difference(&ours).copied().map(utc).collect();
            assert!(lost.is_empty(), "not due at {lost:?}: {case}");
            for &at in ours.difference(&theirs) {
                let why = self.why_unlisted(at, bare, &zone, &said);
                *tally
                    .entry(why.unwrap_or_else(|| panic!("due at {}: {case}", utc(at))))
                    .or_default() += 1;
            }
            *tally.entry("converted").or_default() += 1;
            *tally.entry("equal times").or_default() += theirs.len();
        }
    }

    /// Why systemd has not listed `at`, if the job is right to be due then.
    fn why_unlisted(
        &self,
        at: Second,
        bare: &[String],
        zone: &Zone,
        said: &str,
    ) -> Option<&'static str> {
        let first = |zone, after: Second, lines: &[String]| {
            systemd(zone, after, lines).into_iter().flatten().flatten().min()
        };
        let gap = gap_before(at, zone);
        let local = at.plus(offset(at, zone));
        if gap > 0
            && said.contains("the clock skips")
            && first("UTC", local.plus(-gap - 1), bare).is_some_and(|it| it < local)
        {
            return Some("runs after a gap");
        }
        // In Ireland, systemd may lose the rest of the day after a gap. In London it does not.
        if self.zone == "Europe/Dublin" && offset(at.plus(-86_400), zone) < offset(at, zone) {
            return (first("UTC", local.plus(-1), bare) == Some(local))
                .then_some("lost by systemd");
        }
        // When a step passes the end of a day, a month or a year, systemd may lose the first time
        // after it. It finds that time from a later start.
        let has_step = bare.iter().any(|line| line.contains('/'));
        let found = first(self.host_zone(), at.plus(-1), &self.written(bare))?;
        (has_step && first_instant(found, zone) == at).then_some("lost by systemd")
    }

    fn host_zone(&self) -> &'static str {
        if self.is_named { "Asia/Tokyo" } else { self.zone }
    }

    fn written(&self, lines: &[String]) -> Vec<String> {
        let zone = if self.is_named { format!(" {}", self.zone) } else { String::new() };
        lines.iter().map(|line| format!("{line}{zone}")).collect()
    }
}

/// The next times of each line, or why systemd lists none.
fn systemd(zone: &str, after: Second, lines: &[String]) -> Vec<Result<Vec<Second>, &'static str>> {
    let output = Command::new("systemd-analyze")
        .args(["calendar", &format!("--iterations={ITERATIONS}")])
        .args([&format!("--base-time=@{}.999999", after.0), "--"])
        .args(lines)
        .envs([("TZ", zone), ("LC_ALL", "C"), ("SYSTEMD_LOG_TARGET", "console")])
        .output()
        .expect("systemd-analyze is installed; see tests/setup.sh");
    let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("UTF-8"));
    let mut blocks = out.split("Normalized form: ").skip(1);
    let time = |line: &str| {
        let (_, value) = line.split_once(": ").filter(|(label, _)| !label.contains("form"))?;
        Some(parse_rfc3339(&format!("{}Z", value.strip_suffix(" UTC")?.get(4..)?))?.second())
    };
    let mut times = Vec::new();
    for line in lines {
        if err.contains(&format!("specification '{line}':")) {
            times.push(Err(INVALID));
        } else if err.contains(&format!("next elapse for '{line}': Resource deadlock")) {
            // This happens when a step of the hours passes midnight and ends in a skipped hour.
            times.push(Err("systemd gives up"));
        } else {
            let block = blocks.next().unwrap_or_else(|| panic!("{line}: {err}"));
            times.push(Ok(block.lines().filter_map(time).collect()));
        }
    }
    assert_eq!(blocks.next(), None, "{err}");
    times
}

/// The jobs as an agent would store them, and all that the import has said.
fn import(lines: &[String], host: Host<'_>) -> (Vec<Spec>, String) {
    let mut unit = Unit::new(UnitName::parse("a.timer").expect("a name"));
    let text = format!("[Timer]\nOnCalendar={}\n", lines.join("\nOnCalendar="));
    unit.add("a.timer", text.as_bytes());
    let mut import = Import::new(host);
    import.add(Timer::of(&unit).expect("a timer"), None);
    let text = import.text();
    let source = Source { node: "n".into(), path: "/a.conf".into() };
    let context = Context { default_zone: host.zone.name(), ..host.context };
    let checked = check(text.as_bytes(), &source, FileKind::Jobs, &Default::default(), &context);
    assert_eq!(checked.errors, [], "{text}");
    assert_eq!(
        checked.warnings.len(),
        text.matches("the agent warns").count(),
        "{:?} {text}",
        checked.warnings
    );
    (checked.jobs.into_iter().map(|(_, spec)| spec).collect(), text + &import.remarks.join("\n"))
}

fn due_times(job: &Spec, zone: &Zone, after: Second, until: Second) -> Vec<Second> {
    let schedule = cron::parse(&job.schedule).expect("a schedule").schedule;
    let traits = JobTraits { zone, name: &job.name, anchor: after };
    let after = job.starts_at.map_or(after, |start| after.max(start.second().plus(-1)));
    let until = job.expires_at.map_or(until, |end| until.min(end.second()));
    let next = |after: &Second| schedule.next_after(*after, &traits).filter(|at| *at <= until);
    std::iter::successors(next(&after), next).take(100 * ITERATIONS).collect()
}

fn instant(text: &str) -> Second {
    parse_rfc3339(text).expect("a time").second()
}

fn utc(at: Second) -> String {
    format_utc(at.wall())
}

fn offset(at: Second, zone: &Zone) -> i64 {
    instant(&format!("{}Z", &format_in(at, zone)[..19])) - at
}

/// The first instant at which the clock shows the same time as at `at`.
fn first_instant(at: Second, zone: &Zone) -> Second {
    let shift = offset(at.plus(-3_600), zone) - offset(at, zone);
    let earlier = at.plus(-shift);
    if shift > 0 && offset(earlier, zone) > offset(at, zone) { earlier } else { at }
}

/// The seconds that the clock skips right before `at`.
fn gap_before(at: Second, zone: &Zone) -> i64 {
    offset(at, zone) - offset(at.plus(-1), zone)
}

/// One to three lines, which differ in a few parts. Those `at_night` match most days, and the hours
/// in which clocks change.
fn timer(rng: &mut Rng, at_night: bool) -> Vec<String> {
    const WORDS: [&str; 9] = [
        "minutely",
        "hourly",
        "daily",
        "Weekly",
        "monthly",
        "quarterly",
        "semiannually",
        "yearly",
        "annually",
    ];
    if rng.chance(1, 15) {
        return vec![rng.pick(&WORDS).into()];
    }
    let mut parts: [String; 7] = std::array::from_fn(|at| part(rng, at, at_night));
    let mut lines = Vec::new();
    for _ in 0..[1, 1, 1, 2, 3][rng.below(5) as usize] {
        let [weekday, year, month, day, hour, minute, second] = &parts;
        let date = format!("{year}{month}{day} ");
        let is_implied = date.chars().all(|c| "*- ".contains(c)) && rng.chance(1, 2);
        lines.push(format!(
            "{weekday}{}{hour}:{minute}{second}",
            if is_implied { "" } else { &date }
        ));
        for _ in 0..=rng.below(2) {
            let at = rng.below(7) as usize;
            parts[at] = part(rng, at, at_night);
        }
    }
    lines
}

/// The day of the week, the year, the month, the day, the hour, the minute or the second.
fn part(rng: &mut Rng, at: usize, at_night: bool) -> String {
    const DAYS: [&str; 12] = [
        "Mon",
        "tue",
        "Wednesday",
        "THU",
        "Fri",
        "Sat",
        "Sun",
        "Mon..Fri",
        "Sat..Sun",
        "Tue-Thu",
        "Wed..Sunday",
        "Mon..Sun",
    ];
    const WEEKS: [&str; 7] = ["-1..7", "-08..14", "-15..28", "-22..31", "~7/1", "~1..7", "~8..14"];
    let is_given = rng.chance(1, if at_night { 12 } else { 3 });
    match at {
        0 if is_given && rng.chance(1, 50) => "Sun..Mon ".into(),
        0 if is_given && rng.chance(1, 3) => format!("{},{} ", rng.pick(&DAYS), rng.pick(&DAYS)),
        0 if is_given => format!("{} ", rng.pick(&DAYS)),
        0 => String::new(),
        1 if is_given && rng.chance(1, 4) => format!("{}-", list(rng, 24, 34)),
        1 if is_given && rng.chance(1, 3) => format!("{}-", list(rng, 2024, 2034)),
        1 => rng.pick(&["*-", "*-", ""]).into(),
        2 if is_given => list(rng, 1, 12),
        2 => "*".into(),
        3 if !is_given => "-*".into(),
        3 if rng.chance(1, 4) => rng.pick(&WEEKS).into(),
        // In a list, systemd allows three days less for each further item.
        3 if rng.chance(1, 4) => format!("~{}", item(rng, 1, 28)),
        3 if rng.chance(1, 4) => format!("~{}", list(rng, 1, 20)),
        3 => format!("-{}", list(rng, 1, 31)),
        4 if rng.chance(1, 4) => "*".into(),
        4 if at_night && rng.chance(2, 3) => rng.pick(&["0", "1", "2", "23", "1,2", "0..3"]).into(),
        4 => list(rng, 0, 23),
        5 if rng.chance(1, 2) => rng.pick(&["00", "00", "30", "0/15", "10/20", "*"]).into(),
        5 => list(rng, 0, 59),
        _ if is_given => format!(":{}", list(rng, 0, 59)),
        _ => rng.pick(&["", "", ":00", ":0.000"]).into(),
    }
}

fn list(rng: &mut Rng, min: u64, max: u64) -> String {
    let count = [1, 1, 2, 3][rng.below(4) as usize];
    (0..count).map(|_| item(rng, min, max)).collect::<Vec<_>>().join(",")
}

/// A value, a range or a repetition. A few are not valid.
fn item(rng: &mut Rng, min: u64, max: u64) -> String {
    let first = min + rng.below(max - min + 1);
    let last = first + rng.below(max - first + 1);
    let step = 1 + rng.below((max - first).clamp(1, 12));
    match rng.below(100) {
        0 if max != 20 => format!("{}", max + 1),
        1 => format!("{last}..{first}/{}", step - 1),
        2 => format!("*/{step}"),
        3..20 if first < last => format!("{first}..{last}"),
        20..30 => format!("{first:02}..{last:02}/{step}"),
        30..45 => format!("{first}/{step}"),
        _ => format!("{first:02}"),
    }
}
