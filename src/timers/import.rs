//! Writes the job file for timers, with the steps that hand them over.

use std::collections::BTreeSet;

use bellwether_base::english::counted;
use bellwether_base::exec::unit::NAME_MAX_BYTES;
use bellwether_base::key_value;
use bellwether_base::text::{escape_control, shortened};
use bellwether_base::time::Second;
use bellwether_cron::duration::format_short;
use bellwether_cron::{self as cron, Expression, Zone, civil};
use bellwether_job::format::file::entry;
use bellwether_job::node_files::Source;
use bellwether_job::shell_words::shell_word;
use bellwether_job::{Context, Spec};

use super::calendar::Field;
use super::name::UnitName;
use super::schedule::{self, TimerTimes};
use super::timer::{Rhythm, Timer, check_service};
use super::unit::Unit;
use bellwether_job_files::{FileKind, check};

/// Most jobs for one timer.
const JOBS_MAX: usize = 8;
/// Most remarks on one timer.
const REMARKS_MAX: usize = 20;
/// Longest name of a job without its number and its node, in bytes.
const STEM_MAX_BYTES: usize = 60;
const DISPLAYNAME_MAX_BYTES: usize = 256;
/// So many of the longest names fit into a line of the policy.
const UNITS_PER_LINE: usize = key_value::LINE_MAX_BYTES / (NAME_MAX_BYTES + 2);

/// Where timers are imported.
#[derive(Clone, Copy)]
pub struct Host<'a> {
    /// For the check of the jobs.
    pub context: Context<'a>,
    /// The zone of the timers that name none.
    pub zone: &'a Zone,
    /// The node to which the jobs are pinned; `None` for a file in `jobs-dir`.
    pub node: Option<&'a str>,
}

/// The result of an import.
pub struct Import<'a> {
    /// What a person should know, each with the name of its timer, without control characters.
    pub remarks: Vec<String>,
    host: Host<'a>,
    sections: String,
    names: BTreeSet<String>,
    services: BTreeSet<UnitName>,
    /// The timers with jobs, each with the action of systemctl that stops it for good.
    timers: Vec<(&'static str, UnitName)>,
    left_out: usize,
}

/// The section of a job file.
#[derive(Clone, Default)]
struct JobSection {
    name: String,
    keys: Vec<(&'static str, String)>,
    remarks: Vec<String>,
}

impl<'a> Import<'a> {
    /// An import without timers.
    pub fn new(host: Host<'a>) -> Self {
        Self {
            remarks: Vec::new(),
            host,
            sections: String::new(),
            names: BTreeSet::new(),
            services: BTreeSet::new(),
            timers: Vec::new(),
            left_out: 0,
        }
    }

    /// Adds the jobs for `timer`, or says why it has none. `service` is `None` if its file is not
    /// at hand.
    pub fn add(&mut self, mut timer: Timer<'_>, service: Option<&Unit>) {
        let unit = timer.unit;
        if let Some(service) = service {
            timer.service = service.name.clone();
        } else {
            let what = "is not beside the timer; it must have neither RemainAfterExit nor Restart";
            timer.remarks.push(format!("{} {what}", timer.service));
        }
        let action =
            match service.map_or(Ok(()), check_service).and_then(|()| timer.handover(service)) {
                Ok(action) => action,
                Err(why) => return self.leave_out(&unit.name, &why),
            };
        let jobs = match self.jobs(&mut timer) {
            Ok(jobs) => jobs,
            Err(why) => return self.leave_out(&unit.name, &why),
        };
        if timer.remarks.len() > REMARKS_MAX {
            let more = timer.remarks.drain(REMARKS_MAX..).count();
            timer.remarks.push(format!("and {more} more"));
        }
        for file in &unit.files {
            self.comment(file);
        }
        for trigger in &timer.triggers {
            self.comment(&format!("  {}", trigger.text()));
        }
        for remark in &timer.remarks {
            self.remark(&unit.name, remark);
            self.comment(remark);
        }
        for job in jobs {
            for remark in &job.remarks {
                self.remark(&unit.name, remark);
                self.comment(remark);
            }
            self.sections += &(job.text() + "\n");
            self.names.insert(job.name);
        }
        self.timers.push((action, unit.name.clone()));
        self.services.insert(timer.service);
    }

    /// Says why `timer` has no job.
    pub fn leave_out(&mut self, timer: &UnitName, why: &str) {
        self.left_out += 1;
        self.remark(timer, &format!("left out: {why}"));
    }

    /// Adds a remark on `timer`.
    pub fn remark(&mut self, timer: &UnitName, text: &str) {
        let remark = escape_control(&format!("{timer}: {text}"));
        // The jobs of one timer often share a remark.
        if !self.remarks.iter().rev().take(REMARKS_MAX).any(|known| *known == remark) {
            self.remarks.push(remark);
        }
    }

    /// The job file; empty without jobs.
    pub fn text(&self) -> String {
        if self.timers.is_empty() {
            return String::new();
        }
        let mut text = "# To hand the timers over without a double run, as root on their host:\n\
                        # 1. Allow the services in /etc/bellwether/launcher.conf:\n"
            .to_owned();
        let services: Vec<String> = self.services.iter().map(UnitName::to_string).collect();
        for services in services.chunks(UNITS_PER_LINE) {
            text += &format!("#      units = {}\n", services.join(", "));
        }
        text += "# 2. Stop the timers while none is about to elapse; runs that have begun go on:\n";
        for (action, timer) in &self.timers {
            text += &format!("#      systemctl {action} --now {}\n", argument(timer));
        }
        text += match self.host.node {
            Some(_) => "# 3. Create the jobs:\n#      bellwether job apply -f FILE\n",
            None => {
                "# 3. Only then put this file into /etc/bellwether/jobs.d as NAME.conf, and run:\n\
                 #      systemctl reload bellwether\n\
                 # There the jobs run on that host. For job apply, import them with --node,\n\
                 # or they may run on other nodes.\n"
            }
        };
        text + "# A job without timezone gets the zone of the agent, not that of systemd.\n\n"
            + &self.sections
    }

    /// How many jobs were found, and what to do next.
    pub fn summary(&self) -> String {
        let jobs = counted(self.names.len(), "job");
        let left_out = counted(self.left_out, "timer");
        let mut text =
            format!("{jobs}, {left_out} left out, {}", counted(self.remarks.len(), "remark"));
        if !self.timers.is_empty() {
            text += "; systemd still runs its timers. To hand them over without a double run, \
                     follow the steps at the top of the output";
        }
        text
    }

    fn comment(&mut self, text: &str) {
        self.sections += &format!("# {}\n", escape_control(text));
    }

    fn jobs(&self, timer: &mut Timer<'_>) -> Result<Vec<JobSection>, String> {
        if self.timers.iter().any(|(_, name)| *name == timer.unit.name) {
            return Err("a timer of this name has been imported already".into());
        }
        let mut jobs: Vec<JobSection> = Vec::new();
        match timer.rhythm(self.host.context.zones, self.host.zone)? {
            Rhythm::Interval(seconds) => {
                let mut job = self.begin(timer, &jobs);
                job.set("schedule", format!("@every {}", format_short(seconds)));
                job.catch_up();
                jobs.push(job);
            }
            Rhythm::Calendars(calendars) => {
                for times in schedule::convert(calendars)? {
                    let mut job = self.begin(timer, &jobs);
                    job.set_times(&times, timer.is_persistent());
                    if self.examine_times(&mut job)? {
                        jobs.push(job);
                    }
                    if jobs.len() > JOBS_MAX {
                        return Err(format!("its times need more than {JOBS_MAX} jobs"));
                    }
                }
            }
        }
        match jobs.len() {
            0 => return Err("it never elapses again".into()),
            1 => {}
            count => {
                timer
                    .remarks
                    .push(format!("no schedule has all its times, so it has {count} jobs"));
            }
        }
        for job in &mut jobs {
            self.validate(job)?;
            self.spread(job, timer.delay());
            if job.keys.iter().any(|(key, _)| *key == "spread") && timer.is_persistent() {
                let what = "a run that is caught up after an outage has no random delay";
                job.remarks.push(format!("Persistent: {what}"));
            }
        }
        Ok(jobs)
    }

    /// A job for `timer` without its times, whose name none of the `others` has.
    fn begin(&self, timer: &Timer<'_>, others: &[JobSection]) -> JobSection {
        let stem = timer.unit.name.stem().replace(['@', ':', '\\'], "-");
        let stem = shortened(stem.trim_start_matches(['.', '-']), STEM_MAX_BYTES);
        let node = self.host.node.map_or(String::new(), |node| format!(".{node}"));
        let mut job = JobSection { name: format!("{stem}{node}"), ..JobSection::default() };
        let mut number = 1;
        while self.names.contains(&job.name) || others.iter().any(|it| it.name == job.name) {
            number += 1;
            job.name = format!("{stem}-{number}{node}");
        }
        let description = timer.unit.last("Unit", "Description", Some).unwrap_or_default();
        let description = timer.unit.name.expand(shortened(description, DISPLAYNAME_MAX_BYTES));
        let description = escape_control(&description.unwrap_or_default());
        if !description.is_empty() {
            job.set("displayname", shortened(&description, DISPLAYNAME_MAX_BYTES).trim());
        }
        job.set("unit", timer.service.to_string());
        if let Some(node) = self.host.node {
            job.set("tags.node", node);
        }
        job.set("concurrency", if timer.makes_up_overlap() { "queue" } else { "forbid" });
        job
    }

    /// Whether `job` is ever due. Adds the remarks on its schedule.
    fn examine_times(&self, job: &mut JobSection) -> Result<bool, String> {
        let spec = self.validate(job)?;
        let expression = cron::parse(&spec.schedule).map_err(|why| why.message)?;
        if cron::explain::about_seconds(&expression).is_some() {
            job.remarks
                .push("the agent warns of a * in the schedule; the timer is due as often".into());
        }
        if cron::explain::about_days(&expression).is_some() {
            let why = "the timer is due on each day that matches either field";
            job.remarks.push(format!("the agent warns of the two fields of days, but {why}"));
        }
        let Expression { schedule, warnings, .. } = expression;
        if !warnings.is_empty() {
            let why = "only with the * must a day match both fields of days";
            job.remarks.push(format!("the agent warns of the step, but it is meant: {why}"));
        }
        let zone = self.host.context.zones.zone(&spec.timezone).unwrap_or_else(Zone::utc);
        let now = self.host.context.now;
        let after = spec.starts_at.map_or(now, |start| now.max(start.second().plus(-1)));
        let is_in_time = |at: &Second| spec.expires_at.is_none_or(|end| *at <= end.second());
        if schedule::next(&schedule, &zone, after).filter(is_in_time).is_none() {
            return Ok(false);
        }
        if let Some(at) = schedule::first_extra_run(&schedule, &zone, after).filter(is_in_time) {
            job.remarks.push(format!(
                "systemd leaves out a time that the clock skips, but the job runs right after the \
                 gap; next at {}",
                civil::format_local(at, &zone, None)
            ));
        }
        Ok(true)
    }

    /// Gives `job` as much of `delay`, in seconds, as it may have.
    fn spread(&self, job: &mut JobSection, delay: u64) {
        let fits = |seconds| {
            let mut job = job.clone();
            job.set("spread", format_short(seconds));
            self.validate(&job).is_ok()
        };
        let seconds =
            if delay == 0 || fits(delay) { delay } else { schedule::largest(delay, fits) };
        if seconds > 0 {
            job.set("spread", format_short(seconds));
        }
        if seconds < delay {
            let wanted = format_short(delay);
            job.remarks
                .push(format!("the random delay of {wanted} is more than this job can spread"));
        }
    }

    /// The job as an agent on the host would store it.
    fn validate(&self, job: &JobSection) -> Result<Spec, String> {
        let source = Source { node: "node".into(), path: "/timers.conf".into() };
        let kind = if self.host.node.is_some() { FileKind::Applied } else { FileKind::Jobs };
        let context = Context { default_zone: self.host.zone.name(), ..self.host.context };
        let mut checked =
            check(job.text().as_bytes(), &source, kind, &Default::default(), &context);
        match (checked.errors.pop(), checked.jobs.pop()) {
            (None, Some((_, spec))) => Ok(spec),
            (error, _) => Err(format!("its job is not valid: {}", error.unwrap_or_default().1)),
        }
    }
}

impl JobSection {
    fn set(&mut self, key: &'static str, value: impl Into<String>) {
        self.keys.push((key, value.into()));
    }

    fn set_times(&mut self, times: &TimerTimes, is_persistent: bool) {
        self.set("schedule", &times.schedule);
        if let Some(zone) = &times.zone {
            self.set("timezone", zone);
        }
        if times.years.start() > Field::Year.range().start() {
            self.set("starts_at", format!("{}-01-01 00:00:00", times.years.start()));
        }
        if times.years.end() < Field::Year.range().end() {
            self.set("expires_at", format!("{}-12-31 23:59:59", times.years.end()));
        }
        if !is_persistent {
            return self.set("catchup", "skip");
        }
        self.catch_up();
    }

    fn catch_up(&mut self) {
        self.set("catchup", "latest");
        self.set("catchup_window", "365d");
    }

    fn text(&self) -> String {
        let mut text = format!("[{}]\n", self.name);
        for (key, value) in &self.keys {
            entry(&mut text, key, &value.as_str().into());
        }
        text
    }
}

/// `name` as an argument of a command.
fn argument(name: &UnitName) -> String {
    let name = name.to_string();
    let end_of_options = if name.starts_with('-') { "-- " } else { "" };
    format!("{end_of_options}{}", shell_word(&name))
}
