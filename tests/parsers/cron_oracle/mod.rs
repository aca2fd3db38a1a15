//! Compares schedules with an independent implementation, the oracle, which shares no code with the
//! product. The oracle draws the meaning of each random schedule before its text, reads the files
//! of time zones itself, and finds the due times by checking each minute or second of the four days
//! around a clock change.
//!
//! `cargo test --test parsers cron_oracle::` checks a random sample of all zones and clock changes.
//! `CRON_ORACLE_SEED=n` draws another sample. `make fuzz` checks every change of every zone:
//! `CRON_ORACLE_ALL=1 cargo test --release --test parsers cron_oracle:: -- --nocapture`; with
//! `CRON_ORACLE_CASES=n` it tries n schedules at each instead of a few.
#![allow(clippy::print_stdout, reason = "a seed that is not shown cannot be replayed")]

mod days;
mod fixed;
mod generate;
mod schedule;
mod spread;
mod tzif;
mod walk;

use bellwether::cron::{JobTraits, Schedule, Zone, parse};
use bellwether::rng::{Rng, mix};
use bellwether::time::Second;
use bellwether_needs::{Need, has};
use days::{DAY, seconds, text};
use schedule::Cron;
use tzif::Shifts;

/// Clock changes in these years are checked. The last ones are not listed in the files, but follow
/// from the rules there.
const YEARS: [&str; 2] = ["1990-01-01 00:00:00", "2041-01-01 00:00:00"];

/// The time before and after a clock change in which all due times are compared.
const AROUND: i64 = 2 * DAY;

/// The same for a schedule with more fires than [`MANY`].
const CLOSE_AROUND: i64 = 2 * 3600;
const MANY: usize = 20_000;

/// The number of clock changes in a sample, and of schedules for each.
const SAMPLE: u64 = 200;
const SAMPLE_CASES: u64 = 4;

/// The number of schedules for each clock change if all zones are checked.
const ALL_CASES: u64 = 16;

/// One in this many schedules has a field for seconds.
const SECONDS_ONE_IN: u64 = 8;

/// A time zone, as read by the product and by the oracle.
struct Pair {
    name: String,
    ours: Zone,
    oracle: Shifts,
}

impl Pair {
    fn new(name: &str, bytes: &[u8]) -> Self {
        let ours = Zone::from_tzif(name, bytes).unwrap_or_else(|e| panic!("{name} {e}"));
        Self { name: name.to_owned(), ours, oracle: Shifts::read(bytes) }
    }

    fn system(name: &str) -> Self {
        Self::new(name, &tzif::system_file(name))
    }
}

#[test]
fn every_fire_around_a_clock_change_is_found() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let seed = seed();
    let zones: Vec<Pair> =
        tzif::system_files().iter().map(|(name, bytes)| Pair::new(name, bytes)).collect();
    assert!(zones.len() > 200, "only {} zones; the tests need tzdata", zones.len());
    let windows: Vec<(&Pair, i64)> =
        zones.iter().flat_map(|zone| centres(zone, seed).map(move |at| (zone, at))).collect();
    let all = is_all();
    let cases = number("CRON_ORACLE_CASES").unwrap_or(if all { ALL_CASES } else { SAMPLE_CASES });
    let count = windows.len() as u64;
    println!("{} zones, {count} windows, {cases} schedules each", zones.len());
    let mut faults = Vec::new();
    let mut fires = 0;
    for n in 0..if all { count } else { SAMPLE } {
        let mut rng = Rng::new(mix(seed ^ n));
        let index = if all { n } else { rng.below(count) };
        let (zone, centre) = windows[index as usize];
        for _ in 0..cases {
            let local = centre + zone.oracle.offset(centre);
            let with_seconds = rng.chance(1, SECONDS_ONE_IN);
            let cron = generate::cron(&mut rng, local, with_seconds);
            match check(&cron, zone, centre, &mut rng) {
                Ok(number) => fires += number,
                Err(wrong) => faults.push(smallest(&cron, wrong, zone, centre)),
            }
        }
        if all && n % 1_000 == 0 {
            println!("{n} of {count} windows, {fires} fires, {} faults", faults.len());
        }
    }
    println!("{fires} fires compared");
    faults.sort();
    faults.dedup();
    let shown = faults.iter().take(40).cloned().collect::<Vec<_>>().join("\n");
    assert!(faults.is_empty(), "{} faults, CRON_ORACLE_SEED={seed}\n{shown}", faults.len());
    assert!(fires > 10_000, "only {fires} fires were compared: the schedules are dull");
}

/// The instants around which due times are compared: each clock change, or a random instant if the
/// zone has none.
fn centres(zone: &Pair, seed: u64) -> impl Iterator<Item = i64> + '_ {
    let [from, to] = YEARS.map(seconds);
    let mut rng = Rng::new(seed ^ bellwether::rng::stable_hash(zone.name.as_bytes()));
    let quiet = from + rng.below((to - from) as u64) as i64;
    let changes = zone.oracle.instants().filter(move |at| (from..to).contains(at));
    changes.chain([quiet / 60 * 60])
}

/// Compares all due times around `centre`, and the next due time after each moment at which it
/// changes. Returns the number of due times.
fn check(cron: &Cron, zone: &Pair, centre: i64, rng: &mut Rng) -> Result<usize, String> {
    let text = cron.text();
    let expression = parse(&text).map_err(|wrong| format!("{text}: {wrong}"))?;
    let canonical = expression.schedule.canonical();
    if parse(&canonical).map(|again| again.schedule).as_ref() != Ok(&expression.schedule) {
        return Err(format!("{text}: is not its canonical text {canonical}"));
    }
    let mut around = AROUND;
    let mut expected = walk::fires(cron, &zone.oracle, centre - around, centre + around);
    if expected.len() > MANY {
        around = CLOSE_AROUND;
        expected.retain(|at| (centre - around..=centre + around).contains(at));
    }
    let mut probes = vec![centre - 1, centre, centre + 1];
    for near in [3_600, 7_200, around] {
        probes.push(centre - near + rng.below(2 * near as u64) as i64);
    }
    let next_after = next_after(&expression.schedule, &zone.ours, "a name");
    walk::compare(&expected, centre - around, centre + around, &probes, &next_after)
        .map_err(|wrong| format!("{text} | {} | {wrong}", zone.name))?;
    probes.extend([centre - around - 1, centre + around]);
    probes.sort_unstable();
    for (number, &after) in probes.iter().enumerate() {
        for &until in &probes[number..] {
            let before = |at: i64| expected.partition_point(|&fire| fire <= at) as u64;
            let place = JobTraits { zone: &zone.ours, name: "a name", anchor: Second(0) };
            let count = expression.schedule.count(Second(after), Second(until), &place);
            let wanted = before(until) - before(after);
            if count != wanted {
                let from = days::text(after);
                let to = days::text(until);
                let what = format!("counts {count} of {wanted} after {from} and up to {to} UTC");
                return Err(format!("{text} | {} | {what}", zone.name));
            }
        }
    }
    Ok(expected.len())
}

/// The due times of `schedule`, in the form that the comparison needs.
fn next_after<'a>(
    schedule: &'a Schedule,
    zone: &'a Zone,
    name: &'a str,
) -> impl Fn(i64) -> Option<i64> + 'a {
    let anchor = Second(0);
    move |after| schedule.next_after(Second(after), &JobTraits { zone, name, anchor }).map(|s| s.0)
}

/// Simplifies `cron` as long as the comparison still fails, and returns the error of the result.
fn smallest(cron: &Cron, complaint: String, zone: &Pair, centre: i64) -> String {
    let mut rng = Rng::new(0);
    let mut found = (cron.clone(), complaint);
    let mut wrong = |cron: Cron| check(&cron, zone, centre, &mut rng).err().map(|why| (cron, why));
    while let Some(simpler) = found.0.simpler().into_iter().find_map(&mut wrong) {
        found = simpler;
    }
    format!("{} (around {} UTC, first seen with {})", found.1, text(centre), cron.text())
}

/// Whether all zones and clock changes are checked.
fn is_all() -> bool {
    std::env::var_os("CRON_ORACLE_ALL").is_some()
}

fn seed() -> u64 {
    let seed = number("CRON_ORACLE_SEED").unwrap_or(1);
    println!("CRON_ORACLE_SEED={seed} replays this");
    seed
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable}={text} is no number")))
}
