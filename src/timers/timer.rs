//! What a timer and its service mean; see systemd.timer(5).

use std::time::Duration;

use bellwether_base::text::quoted;
use bellwether_cron::{Zone, Zones};

use super::calendar::{Field, TimerCalendar};
use super::name::UnitName;
use super::span;
use super::unit::{Directive, Unit, boolean};

/// Most lines such as `OnCalendar` in a timer.
const TRIGGERS_MAX: usize = 64;

const INTERVALS: [&str; 2] = ["OnUnitActiveSec", "OnUnitInactiveSec"];
/// The triggers that elapse once, each with what it counts from.
const STARTS: [(&str, &str); 3] = [
    ("OnBootSec", "a boot"),
    ("OnStartupSec", "the start of systemd"),
    ("OnActiveSec", "the start of the timer"),
];
const DELAYS: [&str; 2] = ["RandomizedDelaySec", "RandomizedOffsetSec"];
/// The switches that no job has, each with the consequence.
const LOST: [(&str, &str); 3] = [
    ("OnClockChange", "the job does not run when the clock is set"),
    ("OnTimezoneChange", "the job does not run when the time zone changes"),
    ("WakeSystem", "the job does not wake a suspended host"),
];
const SWITCHES: [&str; 4] =
    ["Persistent", "FixedRandomDelay", "RemainAfterElapse", "DeferReactivation"];
const REMOVE: &str = "remove the timer from that line, and import again";
/// Names of zones that systemd reads in another way on a host whose clock has this abbreviation.
const ABBREVIATIONS: [&str; 8] = ["CET", "EET", "EST", "GMT", "HST", "MET", "MST", "WET"];

/// A timer that systemd would load.
#[derive(Clone, Debug)]
pub struct Timer<'a> {
    /// The unit that it starts.
    pub service: UnitName,
    pub(super) unit: &'a Unit,
    /// The lines that make it elapse.
    pub(super) triggers: Vec<&'a Directive>,
    /// What a job does in another way, and the lines that systemd ignores.
    pub(super) remarks: Vec<String>,
}

/// When a timer elapses again and again.
pub(super) enum Rhythm {
    Calendars(Vec<TimerCalendar>),
    /// In seconds.
    Interval(u64),
}

impl<'a> Timer<'a> {
    /// # Errors
    /// Why the timer can have no job.
    pub fn of(unit: &'a Unit) -> Result<Self, String> {
        check_loaded(unit)?;
        if unit.name.is_template() {
            let stem = unit.name.stem();
            return Err(format!("it is a template; name an instance, as in {stem}NAME.timer"));
        }
        let service = service_of(unit)?;
        let mut timer = Self { service, unit, triggers: Vec::new(), remarks: unit.ignored.clone() };
        for entry in unit.section("Timer") {
            timer.read(entry)?;
        }
        if timer.triggers.len() > TRIGGERS_MAX {
            return Err(format!("it has more than {TRIGGERS_MAX} lines such as OnCalendar"));
        }
        for (key, what) in LOST {
            if unit.last("Timer", key, boolean) == Some(true) {
                timer.remarks.push(format!("{key}: {what}"));
            }
        }
        for entry in requirements(unit) {
            let text = entry.text();
            timer.remarks.push(format!("{text} applies only to the timer; move it to the service"));
        }
        Ok(timer)
    }

    /// Whether one of its calendars has each day.
    pub fn is_daily(&self) -> bool {
        let dates = [Field::Day, Field::Month, Field::Weekday, Field::Year];
        let calendars = self.triggers.iter().filter(|entry| entry.key == "OnCalendar");
        let mut calendars = calendars.filter_map(|entry| TimerCalendar::parse(&entry.value).ok());
        calendars.any(|calendar| dates.iter().all(|field| calendar.is_full(*field)))
    }

    fn read(&mut self, entry: &'a Directive) -> Result<(), String> {
        let key = entry.key.as_str();
        let is_span = INTERVALS.contains(&key) || STARTS.iter().any(|(start, _)| *start == key);
        let is_valid = if key == "OnCalendar" || is_span {
            if entry.value.is_empty() {
                self.triggers.clear();
                return Ok(());
            }
            let is_valid = !is_span || span::parse(&self.value(entry)?).is_some();
            if is_valid {
                self.triggers.push(entry);
            }
            is_valid
        } else if DELAYS.contains(&key) || key == "AccuracySec" {
            span::parse(&entry.value).is_some()
        } else if SWITCHES.contains(&key) || LOST.iter().any(|(lost, _)| *lost == key) {
            boolean(&entry.value).is_some()
        } else {
            key == "Unit" || key.starts_with("X-")
        };
        if !is_valid {
            let cited = self.unit.cite(entry);
            self.remarks.push(format!("{cited} is not valid, so it is ignored, as by systemd"));
        }
        Ok(())
    }

    fn value(&self, entry: &Directive) -> Result<String, String> {
        let expanded = self.unit.name.expand(&entry.value);
        expanded.map_err(|why| format!("{}: {why}", self.unit.cite(entry)))
    }

    /// Adds remarks on the triggers that a job does not follow exactly. `local` is the zone of the
    /// host.
    ///
    /// # Errors
    /// If the timer has no rhythm, or one that no job can have.
    pub(super) fn rhythm(&mut self, zones: &dyn Zones, local: &Zone) -> Result<Rhythm, String> {
        let mut calendars = Vec::new();
        let mut intervals = Vec::new();
        let mut has_start = false;
        for entry in &self.triggers {
            let value = self.value(entry)?;
            if entry.key == "OnCalendar" {
                let calendar = read_calendar(&value, zones, local);
                calendars
                    .push(calendar.map_err(|why| format!("{}: {why}", self.unit.cite(entry)))?);
            } else if let Some((_, event)) = STARTS.iter().find(|(key, _)| *key == entry.key) {
                has_start = true;
                self.remarks.push(format!("{}: the job does not run after {event}", entry.text()));
            } else if let Some(span) = span::parse(&value).filter(|span| *span != Duration::MAX) {
                intervals.push((span, *entry));
            }
        }
        match intervals.into_iter().min_by_key(|(span, _)| *span) {
            None if !calendars.is_empty() => Ok(Rhythm::Calendars(calendars)),
            None if has_start => Err("it elapses only once after a boot or its own start, and no \
                                      schedule does that; leave it to systemd"
                .into()),
            None => {
                let hint = self.remarks.first().map_or(String::new(), |it| format!(" ({it})"));
                Err(format!("it has no OnCalendar, OnUnitActiveSec or OnUnitInactiveSec{hint}"))
            }
            Some((_, entry)) if !calendars.is_empty() => Err(format!(
                "with both OnCalendar and {}, its times depend on earlier runs; remove one",
                entry.key
            )),
            Some((span, entry)) => self.interval(span, entry, has_start),
        }
    }

    fn interval(
        &mut self,
        span: Duration,
        entry: &Directive,
        has_start: bool,
    ) -> Result<Rhythm, String> {
        if span.is_zero() || span.subsec_nanos() != 0 {
            let cited = self.unit.cite(entry);
            return Err(format!("{cited}: the interval of a job is one or more whole seconds"));
        }
        let text = entry.text();
        let since =
            if entry.key == "OnUnitActiveSec" { "last start" } else { "end of the last run" };
        self.remarks.push(format!(
            "{text}: the intervals count from the creation of the job, not from the {since}; the \
             first run comes after a whole interval"
        ));
        if !has_start {
            let what =
                "the timer waits until something else has started the service; the job does not";
            self.remarks.push(format!("{text}: {what}"));
        }
        if self.delay() > 0 {
            let what = "the random delay makes each interval of the timer longer; spread does not";
            self.remarks.push(format!("{text}: {what}"));
        }
        Ok(Rhythm::Interval(span.as_secs()))
    }

    /// The longest random delay, in whole seconds.
    pub(super) fn delay(&self) -> u64 {
        let delays = DELAYS.iter().filter_map(|key| self.unit.last("Timer", key, span::parse));
        delays.fold(Duration::ZERO, Duration::saturating_add).as_secs()
    }

    /// Whether `Persistent` is set. It has an effect only with `OnCalendar`.
    pub(super) fn is_persistent(&self) -> bool {
        self.unit.last("Timer", "Persistent", boolean) == Some(true)
    }

    /// Whether systemd starts the service again at once if a time has passed during its run.
    pub(super) fn makes_up_overlap(&self) -> bool {
        let is_deferred = self.unit.last("Timer", "DeferReactivation", boolean) == Some(true);
        !is_deferred && self.triggers.iter().all(|entry| entry.key != "OnUnitInactiveSec")
    }

    /// The action of systemctl that stops the timer for good, and no other one.
    ///
    /// # Errors
    /// The line because of which there is none.
    pub(super) fn handover(&mut self, service: Option<&Unit>) -> Result<&'static str, String> {
        let timer = self.unit;
        let mut why_mask = None;
        for entry in service.into_iter().flat_map(|service| service.section("Unit")) {
            let Some(service) = service.filter(|it| units_in(it, entry).contains(&timer.name))
            else {
                continue;
            };
            let cited = service.cite(entry);
            match entry.key.as_str() {
                "Wants" | "OnSuccess" | "OnFailure" => {
                    why_mask = Some(format!("{cited}: each run would start the timer again"));
                }
                "Requires" | "Requisite" | "BindsTo" | "BindTo" | "Upholds" => {
                    return Err(format!("{cited}: the service needs its timer; {REMOVE}"));
                }
                "PartOf" | "StopPropagatedFrom" => {
                    self.remarks.push(format!("{cited}: stop the timer only between two runs"));
                }
                _ => {}
            }
        }
        for entry in timer.section("Install").filter(|entry| entry.key == "Also") {
            if units_in(timer, entry).iter().any(|it| it.kind() == "timer" && *it != timer.name) {
                why_mask = Some(format!("{}: disable would stop that too", timer.cite(entry)));
            }
        }
        // A mask would take the place of a file in /etc.
        let is_local = timer.files.first().is_some_and(|it| it.starts_with("/etc/systemd/system/"));
        let is_enabled_by_link = timer.section("Install").any(|entry| entry.key.ends_with("By"));
        match why_mask {
            Some(why) if is_local => Err(format!("{why}; {REMOVE}")),
            Some(why) => {
                self.remarks.push(format!("{why}, so the timer must be masked"));
                Ok("mask")
            }
            None if is_local || is_enabled_by_link => Ok("disable"),
            None => Ok("mask"),
        }
    }
}

/// The units that `entry` of `unit` lists.
fn units_in(unit: &Unit, entry: &Directive) -> Vec<UnitName> {
    let parse = |word| UnitName::parse(&unit.name.expand(word).ok()?).ok();
    entry.value.split_whitespace().filter_map(parse).map(|it| it.used_by(&unit.name)).collect()
}

/// # Errors
/// If a job could not start `service`, or could not tell when its run has ended.
pub(super) fn check_service(service: &Unit) -> Result<(), String> {
    let name = &service.name;
    check_loaded(service).map_err(|why| format!("{name}: {why}"))?;
    let restarts = |value| match value {
        "no" => Some(false),
        "always" | "on-success" | "on-failure" | "on-abnormal" | "on-watchdog" | "on-abort" => {
            Some(true)
        }
        _ => None,
    };
    let (key, why, value) = if service.last("Service", "RemainAfterExit", boolean) == Some(true) {
        ("RemainAfterExit", "its run would never end", "no")
    } else if service.last("Service", "Restart", restarts) == Some(true) {
        ("Restart", "systemd would start it again", "no, and give the job retries")
    } else if service
        .last("Service", "RestartForceExitStatus", Some)
        .is_some_and(|it| !it.is_empty())
    {
        (
            "RestartForceExitStatus",
            "systemd would start it again",
            " (empty), and give the job retries",
        )
    } else if service.last("Unit", "RefuseManualStart", boolean) == Some(true) {
        ("RefuseManualStart", "only the timer can start it", "no")
    } else if service.last("Unit", "RefuseManualStop", boolean) == Some(true) {
        ("RefuseManualStop", "its run could not be killed", "no")
    } else {
        return Ok(());
    };
    Err(format!("{name} has {key}, so {why}; with systemctl edit, set {key}={value}"))
}

fn check_loaded(unit: &Unit) -> Result<(), String> {
    if unit.is_masked {
        return Err("it is masked or empty, so systemd does not start it".into());
    }
    unit.error.clone().map_or(Ok(()), Err)
}

fn service_of(unit: &Unit) -> Result<UnitName, String> {
    // Unlike other keys, this one keeps its first value.
    let first = unit.section("Timer").find(|it| it.key == "Unit" && !it.value.is_empty());
    let Some(entry) = first else { return Ok(unit.name.with_kind("service")) };
    match unit.name.expand(&entry.value).and_then(|name| UnitName::parse(&name)) {
        Ok(name) if name.kind() == "service" => Ok(name.used_by(&unit.name)),
        Ok(_) => Err(format!("{}: a job can start only a service", unit.cite(entry))),
        Err(why) => Err(format!("{}: {why}", unit.cite(entry))),
    }
}

/// The conditions and dependencies without which the timer is not active.
fn requirements(unit: &Unit) -> Vec<&Directive> {
    let mut found: Vec<&Directive> = Vec::new();
    for entry in unit.section("Unit") {
        let family = ["Condition", "Assert"].into_iter().find(|it| entry.key.starts_with(it));
        if entry.value.is_empty() {
            found.retain(|it| family.is_none_or(|family| !it.key.starts_with(family)));
        } else if family.is_some() || ["BindsTo", "PartOf", "Requisite"].contains(&&*entry.key) {
            found.push(entry);
        }
    }
    found
}

fn read_calendar(text: &str, zones: &dyn Zones, local: &Zone) -> Result<TimerCalendar, String> {
    if text.contains('#') {
        return Err("systemd reads no comment after a value, and ignores this line".into());
    }
    let calendar = TimerCalendar::parse(text)?;
    let Some(zone) = calendar.zone.as_deref().filter(|zone| *zone != "UTC") else {
        return Ok(calendar);
    };
    let why = if ABBREVIATIONS.contains(&zone) && !local.name().ends_with("UTC") {
        "may be a time zone, or the local time without daylight saving"
    } else if zones.zone(zone).is_none() {
        "is not a time zone of this host"
    } else {
        return Ok(calendar);
    };
    Err(format!("{} {why}; write a name such as Europe/Paris", quoted(zone)))
}
