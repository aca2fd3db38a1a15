//! `bellwether migrate cron`: moves the lines of crontabs into jobs, or back.
//!
//! `plan` and `handover` decide; `source` and `site` access the crontabs and the agent. The state
//! of a migration is in the crontab (`marker`) and in the jobs, so the command can be repeated.
//! `compare` finds where the two have drifted apart since, and `managed` where they will.
//! `removal` and `timers` add what the removal of the package needs.

mod compare;
mod handover;
mod host;
mod managed;
mod marker;
mod plan;
mod removal;
mod site;
mod source;
#[cfg(test)]
mod testing;
mod timers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitCode;

use super::host::check_on_host;
use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::context::{CliContext, confirm, named_jobs};
use crate::datadir::shown;
use crate::format::table::each;
use bellwether_agent::FileZones;
use bellwether_api::ErrorCode;
use bellwether_base::english::counted;
use bellwether_base::sort::StableSort;
use bellwether_base::text::escape_control;
use bellwether_base::time::Second;
use bellwether_cron::civil::format_in;
use bellwether_cron::{Zone, Zones};
use bellwether_crontab::files::installed_dialect;
use bellwether_crontab::read::read_lines;
use bellwether_crontab::session::session_env;
use bellwether_crontab::{Crontab, Dialect, ImportRules, ImportedJob, read_crontab};
use bellwether_job::guard::SKIP_CODE;
use bellwether_job::shell_words::shell_word;
use bellwether_scheduler::problems::original_command;
use bellwether_sys::user::{self, User};
use compare::{HostJob, Mismatch, MismatchKind, compare, without_cron};
use handover::Site;
use host::MigrationHost;
use plan::{Direction, JobState, MigrationPlan, MovedJob};
use removal::NodeJobs;
use site::{ListedJob, RealSite};
use source::{LocalCrontab, is_cron_gone};

const STAYS: &str = "stays in the crontab: ";
const NO_CATCHUP: &str = "as in cron, nothing is caught up: a line that is over five minutes late \
                          is missed; BELLWETHER_CATCHUP=latest in a crontab changes that for the \
                          lines below it";
const READABLE: &str = "the role read sees these commands, and the audit log keeps them; first \
                        move any password into a variable";

/// Moves the crontabs that the command line selects.
pub(crate) fn cron(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let caller = user::look_up(user::uid()).ok().flatten();
    let caller = caller.ok_or_else(|| Failure::refused("cannot look up the current user"))?;
    let dialect = installed_dialect(Path::new("/"));
    let CrontabSelection { sources, of_packages } = select(cx, &caller, dialect)?;
    let advise = |mut failure: Failure| {
        if failure.is(ErrorCode::Forbidden) && caller.uid != 0 {
            let name = escape_control(&caller.name.to_string_lossy());
            failure.message += &format!("\nuse: sudo bellwether migrate cron --user {name}");
        }
        failure
    };
    let host = MigrationHost::find(cx, &caller).map_err(advise)?;
    let place = match &sources[..] {
        [only] => only.label(),
        _ => "these crontabs".into(),
    };
    let mut planner = Planner::new(cx, &host, dialect).map_err(advise)?;
    for source in of_packages {
        log::info!("{} belongs to a package, and stays unless it is named", source.label());
        planner.moved.remove(&RealSite::new(cx, &host, source).origin());
    }
    if cx.line.has("check") {
        return planner.check(sources, &place);
    }
    if cx.line.has("uninstall") {
        return planner.uninstall(sources);
    }
    let work = planner.prepare_all(sources).map_err(advise)?;
    let result = planner.result();
    if work.is_empty() {
        let back = if cx.line.has("undo") { "back to" } else { "from" };
        if result.is_ok() {
            cx.print(format!("There is no line to move {back} {place}.\n").as_bytes())?;
        }
        return result;
    }
    if work.iter().any(|(_, plan)| !plan.lines.is_empty()) {
        host.check_save_dir()?;
    }
    if is_cron_gone(cx.world) {
        log::warn!("cron does not run, so the lines that it keeps or gets back run nowhere");
    }
    let new_jobs = work.iter().flat_map(|(_, plan)| plan.new_jobs.values());
    if new_jobs.clone().any(|job| job.definition.get("catchup").is_none()) {
        log::info!("{NO_CATCHUP}");
    }
    let users: BTreeSet<&str> = new_jobs.clone().map(|job| &*job.definition.user).collect();
    if !users.is_empty() {
        log::info!("{READABLE}");
        if let Some(warning) = host::selinux_warning(Path::new("/")) {
            log::warn!("{warning}");
        }
    }
    for user in &users {
        let mut own = new_jobs.clone().filter(|job| job.definition.user == *user);
        let needs_home = own.any(|job| job.definition.get("cwd").is_none());
        try_user(cx, &host, user, needs_home).map_err(advise)?;
        if let Some(warning) = host::expiry_warning(Path::new("/"), user) {
            log::warn!("{warning}");
        }
    }
    if cx.line.is_dry_run() && !users.is_empty() {
        log::info!(
            "only a trial run shows whether the node is this host, whether each user can start a \
             process there, and whether the policy of another node allows that"
        );
    }
    if cx.must_confirm() {
        let undo = "give these lines back to cron, and delete their jobs";
        confirm(if cx.line.has("undo") { undo } else { "move these lines" })
            .map_err(Failure::refused)?;
    }
    for (mut site, plan) in work {
        if !cx.line.is_dry_run() {
            handover::hand_over(&mut site, &plan).map_err(|failure| about(&site, failure))?;
        }
        report(cx, &site, &plan)?;
    }
    result
}

/// Tries a run as `user`. A dry run makes the checks that need no run.
fn try_user(
    cx: &CliContext<'_>,
    host: &MigrationHost,
    user: &str,
    needs_home: bool,
) -> Result<(), Failure> {
    let name = escape_control(user);
    let node = escape_control(&host.node);
    let (result, fails) = if cx.line.is_dry_run() {
        (host.check_user(cx, user), "would fail")
    } else {
        (host.try_user(cx, user, needs_home), "fails")
    };
    result.map_err(|mut failure| {
        let why = &failure.message;
        failure.message = format!("a trial run as {name} {fails}: {why}\nno line was moved");
        failure
    })?;
    cx.report(
        &format!("Tried a run as {name} on {node}."),
        &format!("try a run as {name} on {node}, and stop if it fails"),
    )
}

/// The crontabs that the command line selects.
struct CrontabSelection {
    sources: Vec<LocalCrontab>,
    /// Those that `--all` passes over.
    of_packages: Vec<LocalCrontab>,
}

fn select(
    cx: &CliContext<'_>,
    caller: &User,
    dialect: Dialect,
) -> Result<CrontabSelection, Failure> {
    let own = caller.name.to_string_lossy();
    let mut sources = BTreeSet::new();
    for path in &cx.line.args {
        sources.insert(LocalCrontab::named(Path::new(path)).map_err(Failure::usage)?);
    }
    if cx.line.has("user") || sources.is_empty() && !cx.line.has("all") {
        let name = cx.line.option("user").unwrap_or(&own);
        sources.insert(LocalCrontab::User { name: name.to_owned(), is_caller: name == own });
    }
    let is_own =
        |source: &LocalCrontab| matches!(source, LocalCrontab::User { is_caller: true, .. });
    if caller.uid != 0 && (cx.line.has("all") || !sources.iter().all(is_own)) {
        return Err(Failure::refused("only root can move other crontabs than its own; use sudo"));
    }
    let mut of_packages = Vec::new();
    if cx.line.has("all") {
        for source in LocalCrontab::all(dialect).map_err(Failure::refused)? {
            let is_moved = !["undo", "check", "uninstall"].iter().any(|it| cx.line.has(it));
            if !sources.contains(&source) && is_moved && source.belongs_to_package() {
                of_packages.push(source);
            } else {
                sources.insert(source);
            }
        }
    }
    Ok(CrontabSelection { sources: sources.into_iter().collect(), of_packages })
}

/// Makes, shows and checks the plans.
struct Planner<'a, 'b> {
    cx: &'a CliContext<'b>,
    host: &'a MigrationHost,
    /// The names of all stored and planned jobs.
    stored: BTreeSet<String>,
    /// The jobs that are from crontabs of this host, by their origins.
    moved: BTreeMap<String, Vec<MovedJob>>,
    /// The enabled jobs of this host.
    on_host: Vec<HostJob>,
    /// The labels of the crontabs that must not change now, and of those that cannot.
    postponed: Vec<String>,
    /// The jobs that are bound to a node that does not exist.
    without_node: BTreeSet<String>,
    skipped: Vec<String>,
    /// The warnings of the agent, each with the names of its jobs.
    warnings: BTreeMap<String, Vec<String>>,
    /// The last number that each name has got.
    numbers: BTreeMap<String, usize>,
    rules: ImportRules,
}

impl<'a, 'b> Planner<'a, 'b> {
    fn new(
        cx: &'a CliContext<'b>,
        host: &'a MigrationHost,
        dialect: Dialect,
    ) -> Result<Self, Failure> {
        let mut stored = BTreeSet::new();
        let mut moved = BTreeMap::<_, Vec<_>>::new();
        let mut on_host = Vec::new();
        let mut without_node = BTreeSet::new();
        let nodes: Vec<_> = cx.client.get("/v1/members")?;
        let prefix = host.origin_prefix();
        each(cx.client.open(ListedJob::ALL)?, &mut |job: ListedJob| {
            stored.insert(job.name.clone());
            let lacks_node = job.is_from_crontab() && job.lacks_node(&nodes);
            on_host.extend(job.on_host(&host.node));
            if let Some((origin, job)) = job.moved().filter(|it| it.0.starts_with(&prefix)) {
                if lacks_node {
                    without_node.insert(job.name.clone());
                }
                moved.entry(origin).or_default().push(job);
            }
            Ok(())
        })?;
        let rules = ImportRules {
            takes_all: true,
            mails_output: true,
            session_env: session_env(Path::new("/"), dialect),
            ..ImportRules::new(dialect)
        };
        Ok(Self {
            cx,
            host,
            stored,
            moved,
            on_host,
            without_node,
            postponed: Vec::new(),
            skipped: Vec::new(),
            warnings: BTreeMap::new(),
            numbers: BTreeMap::new(),
            rules,
        })
    }

    /// Fails if a crontab was passed over.
    fn result(&self) -> Result<ExitCode, Failure> {
        let mut errors = Vec::new();
        if !self.postponed.is_empty() {
            errors
                .push(format!("not moved because of random times: {}", self.postponed.join(", ")));
        }
        if !self.skipped.is_empty() {
            errors.push(format!("passed over because of an error: {}", self.skipped.join(", ")));
        }
        if errors.is_empty() {
            Ok(ExitCode::SUCCESS)
        } else {
            Err(Failure::refused(errors.join("\n")))
        }
    }

    /// Prints where `sources` and the jobs disagree. `place` is the name of all of them.
    fn check(&mut self, sources: Vec<LocalCrontab>, place: &str) -> Result<ExitCode, Failure> {
        let mut lines = Vec::new();
        let mut selected = BTreeSet::new();
        let mut has_warned = false;
        for source in sources {
            let mut site = RealSite::new(self.cx, self.host, source);
            selected.insert(site.origin());
            let Some(crontab) = self.read(&mut site).map_err(|it| about(&site, it))? else {
                continue;
            };
            let moved = self.moved.get(&site.origin()).map_or(&[][..], Vec::as_slice);
            let active = self.active_lines(&site, &crontab);
            let mut found = self.mismatches(&crontab, &active.jobs, moved);
            if is_cron_gone(self.cx.world) {
                let at_boot = active.boot_units.iter().map(|(line, _)| *line);
                without_cron(
                    &mut found,
                    active.jobs.iter().map(|job| job.line).chain(at_boot).collect(),
                );
            }
            lines.extend(found.iter().map(|it| described(&site.source.label(), it)));
            if found.iter().all(|it| !matches!(it.kind, MismatchKind::Variables(_))) {
                has_warned |= self.warn_of_copies(&site, &crontab, moved);
            }
        }
        lines.extend(self.of_removed_crontabs(&selected));
        if lines.is_empty() && self.skipped.is_empty() {
            let except = if has_warned { ", except for what the warnings name" } else { "" };
            self.cx.print(format!("The jobs agree with {place}{except}.\n").as_bytes())?;
        }
        for line in &lines {
            self.cx.print(format!("{line}\n").as_bytes())?;
        }
        self.result().map(|code| if lines.is_empty() { code } else { ExitCode::FAILURE })
    }

    /// Gives back what only this node can run. Nobody may be there to repeat that, so one failure
    /// stops nothing else.
    fn uninstall(&mut self, sources: Vec<LocalCrontab>) -> Result<ExitCode, Failure> {
        let cx = self.cx;
        if !cx.line.has("node") && !cx.client.is_local() {
            return Err(Failure::usage(
                "the agent may be on another host; name this one with --node",
            ));
        }
        let jobs = NodeJobs::find(cx, &self.host.node)?;
        if cx.must_confirm() {
            confirm("give back what only this node can run").map_err(Failure::refused)?;
        }
        for source in sources {
            let mut site = RealSite::new(cx, self.host, source);
            if let Err(failure) = self.give_back(&mut site, &jobs.only_here) {
                self.skip(&site, &failure.message);
            }
        }
        if cx.line.has("all") {
            self.skipped.extend(timers::give_back(cx, &jobs.of_units)?);
        }
        self.result()
    }

    fn give_back(
        &mut self,
        site: &mut RealSite<'_, '_>,
        only_here: &BTreeSet<String>,
    ) -> Result<(), Failure> {
        let Some(crontab) = self.read(site)? else { return Ok(()) };
        let moved = self.resume(site, &crontab)?;
        let mut plan = MigrationPlan::at_removal(crontab, &moved, only_here);
        if !plan.is_empty() {
            // The jobs must stay enabled for the next installation if cron will not do their work.
            if is_cron_gone(self.cx.world) {
                return Err(Failure::refused("cron does not run"));
            }
            if let Some(why) = site.source.why_ignored(self.rules.dialect) {
                return Err(Failure::refused(why));
            }
            site.source.check_writable(self.cx.world).map_err(Failure::refused)?;
            plan.deadline = self.deadline(&plan, site.now().second()).map_err(Failure::refused)?;
            self.remark_on_edits(site, &mut plan);
        }
        show(self.cx, &site.source.label(), &plan)?;
        if !plan.is_empty() && !self.cx.line.is_dry_run() {
            handover::hand_over(site, &plan)?;
        }
        report(self.cx, site, &plan)
    }

    /// Names the lines of `plan` that cron will run with another command or schedule than their
    /// jobs have.
    fn remark_on_edits(&self, site: &RealSite<'_, '_>, plan: &mut MigrationPlan) {
        let jobs = BTreeMap::from_iter(self.on_host.iter().map(|job| (&job.name, job)));
        for line in self.active_lines(site, &marker::restore(&plan.crontab, |_| true)).jobs {
            let Some(job) = plan.lines.get(&line.line).and_then(|name| jobs.get(name)) else {
                continue;
            };
            let command = original_command(line.get("command").unwrap_or_default());
            if command != original_command(&job.command)
                || line.get("schedule") != Some(&job.schedule)
            {
                let remark = format!("runs as it is written, but the job {} was edited", job.name);
                plan.remarks.push((line.line, remark));
            }
        }
        plan.remarks.stable_sort();
    }

    /// Warns of each of the `moved` jobs to which cron would now give other variables or another
    /// time zone, or whose false test is a success. That is no mismatch, because somebody may have
    /// edited the job on purpose. Returns whether there is such a job.
    fn warn_of_copies(&self, site: &RealSite<'_, '_>, crontab: &[u8], moved: &[MovedJob]) -> bool {
        let mut has_warned = false;
        let own = BTreeSet::from_iter(moved.iter().map(|job| &*job.name));
        let jobs = BTreeMap::from_iter(self.on_host.iter().map(|job| (&*job.name, job)));
        let texts = BTreeMap::from_iter(marker::lines(crontab));
        for line in self.active_lines(site, &marker::restore(crontab, |_| true)).jobs {
            let Some(marker) = texts.get(&line.line).and_then(|it| marker::parse(it)) else {
                continue;
            };
            let Some(job) = jobs.get(marker.job) else { continue };
            let keys = job.differing_keys(&line, &self.host.zone);
            if own.contains(marker.job) && !keys.is_empty() {
                log::warn!(
                    "{}, line {}: the job {} differs from what cron would now use in {}; if that \
                     is not meant, use job edit",
                    site.source.label(),
                    line.line,
                    job.name,
                    escape_control(&keys.join(", "))
                );
                has_warned = true;
            }
            if own.contains(marker.job)
                && let Some(command) = job.command_with_skip(&line)
            {
                let name = &job.name;
                let keys = serde_json::json!({"command": command, "skip_codes": SKIP_CODE});
                let keys = escape_control(&shell_word(&keys.to_string()));
                log::warn!(
                    "{}, line {}: a false test counts as a success of {name}; to skip such runs: \
                     bellwether api PATCH /v1/jobs/{name} -d {keys}",
                    site.source.label(),
                    line.line,
                );
                has_warned = true;
            }
        }
        has_warned
    }

    /// With `--all`, a line for each job whose crontab is none of the `selected` origins.
    fn of_removed_crontabs(&self, selected: &BTreeSet<String>) -> Vec<String> {
        let mut lines = Vec::new();
        for (origin, moved) in &self.moved {
            if self.cx.line.has("all") && !selected.contains(origin) {
                let label = escape_control(&LocalCrontab::label_of_key(origin));
                lines.extend(compare(b"", &[], moved, &[]).iter().map(|it| described(&label, it)));
            }
        }
        lines
    }

    /// What cron would run of `crontab`.
    fn active_lines(&self, site: &RealSite<'_, '_>, crontab: &[u8]) -> Crontab {
        match site.source.why_ignored(self.rules.dialect) {
            Some(_) => Crontab::default(),
            None => read_lines(&marker::blanked(crontab), &self.rules, true),
        }
    }

    fn mismatches(
        &self,
        crontab: &[u8],
        active: &[ImportedJob],
        moved: &[MovedJob],
    ) -> Vec<Mismatch> {
        let mut found = compare(crontab, active, moved, &self.on_host);
        for job in moved.iter().filter(|job| self.without_node.contains(&job.name)) {
            found.push(Mismatch { line: None, job: job.name.clone(), kind: MismatchKind::NoNode });
        }
        found
    }

    /// The content of `site`, for which it also sets the rules. With `--all`, one crontab that
    /// cannot be read must not hide the others.
    fn read(&mut self, site: &mut RealSite<'_, '_>) -> Result<Option<Vec<u8>>, Failure> {
        (self.rules.is_system, self.rules.user) = match &site.source {
            LocalCrontab::User { name, .. } => (false, name.clone()),
            LocalCrontab::System(_) => (true, String::new()),
        };
        match site.read() {
            Err(failure) if self.cx.line.has("all") => {
                self.skip(site, &failure.message);
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    fn skip(&mut self, site: &RealSite<'_, '_>, why: &str) {
        log::warn!("{}: {why}", site.source.label());
        self.moved.remove(&site.origin());
        self.skipped.push(site.source.label());
    }

    /// The plans for those of `sources` that have something to do.
    fn prepare_all(
        &mut self,
        sources: Vec<LocalCrontab>,
    ) -> Result<Vec<(RealSite<'a, 'b>, MigrationPlan)>, Failure> {
        let mut work = Vec::new();
        let mut selected = BTreeSet::new();
        for source in sources {
            let mut site = RealSite::new(self.cx, self.host, source);
            selected.insert(site.origin());
            let plan = self.prepare(&mut site).map_err(|failure| about(&site, failure))?;
            work.extend(plan.map(|plan| (site, plan)));
        }
        for (text, names) in &self.warnings {
            log::warn!("{}: {text}", named_jobs(names));
        }
        if !self.cx.line.has("undo") {
            for line in self.of_removed_crontabs(&selected) {
                log::warn!("{line}");
            }
        } else {
            let all = self.moved.iter();
            let all =
                all.filter(|(origin, _)| self.cx.line.has("all") || selected.contains(*origin));
            let mut left: BTreeSet<&String> =
                all.flat_map(|it| it.1).map(|job| &job.name).collect();
            let count = left.len();
            for job in work.iter().flat_map(|(_, plan)| &plan.old_jobs) {
                left.remove(job);
            }
            if left.len() < count {
                log::warn!("the history of the jobs and all changes to them will be lost");
            }
            if !left.is_empty() {
                let jobs = named_jobs(&Vec::from_iter(left.into_iter().cloned()));
                log::warn!("no crontab has a line for {jobs}; to stop that, use job delete");
            }
        }
        Ok(work)
    }

    /// The plan for `site`; `None` if there is nothing to do.
    fn prepare(&mut self, site: &mut RealSite<'_, '_>) -> Result<Option<MigrationPlan>, Failure> {
        let cx = self.cx;
        let label = site.source.label();
        if let Some(why) = site.source.why_ignored(self.rules.dialect) {
            log::warn!("{label}: left out: {why}");
            return Ok(None);
        }
        let Some(crontab) = self.read(site)? else { return Ok(None) };
        let moved = self.resume(site, &crontab)?;
        let mut plan = if cx.line.has("undo") {
            MigrationPlan::to_cron(crontab, &moved, &|name| self.stored.contains(name))
        } else {
            self.import(site, crontab, &moved)
        };
        if plan.is_incomplete {
            self.skipped.push(format!("lines of {label}"));
        }
        if let Some(why) = plan.why_refused(&self.rules) {
            self.skip(site, &why);
            return Ok(None);
        }
        if !plan.lines.is_empty() {
            site.source.check_writable(cx.world).map_err(Failure::refused)?;
            match self.deadline(&plan, site.now().second()) {
                Ok(deadline) => plan.deadline = deadline,
                Err(why) => {
                    log::warn!("{label}, {why}");
                    self.moved.remove(&site.origin());
                    self.postponed.push(label);
                    return Ok(None);
                }
            }
        }
        show(cx, &label, &plan)?;
        if !plan.new_jobs.is_empty() {
            site.validate(&plan.new_jobs, &mut self.warnings)?;
        }
        for job in &plan.old_jobs {
            let deletion = ApiRequest::change("DELETE", &job_path(job));
            cx.client.preview(deletion).map_err(|failure| failure.about(job))?;
        }
        Ok(Some(plan).filter(|plan| !plan.is_empty()))
    }

    /// Enables the stranded jobs of `site`, and returns all its jobs. This cannot wait for a
    /// confirmation, and no later failure may prevent it.
    fn resume(
        &self,
        site: &mut RealSite<'_, '_>,
        crontab: &[u8],
    ) -> Result<Vec<MovedJob>, Failure> {
        let stored = self.moved.get(&site.origin()).map_or(&[][..], Vec::as_slice);
        let stranded = BTreeMap::from_iter(handover::stranded(stored, crontab));
        if !stranded.is_empty() {
            if !self.cx.line.is_dry_run() {
                for (job, since) in &stranded {
                    site.enable(job, *since)?;
                }
            }
            let names = Vec::from_iter(stranded.keys().map(ToString::to_string));
            let jobs = format!("{} of an interrupted migration", named_jobs(&names));
            self.cx.report(&format!("Enabled {jobs}."), &format!("enable {jobs}"))?;
        }
        let resumed = |job: &MovedJob| {
            if stranded.contains_key(&*job.name) {
                MovedJob { state: JobState::Enabled, ..job.clone() }
            } else {
                job.clone()
            }
        };
        Ok(stored.iter().map(resumed).collect())
    }

    /// Until when the crontab of `plan` can be replaced, so that no line with random times runs
    /// twice or not at all. The error names the line that prevents it at `now`.
    fn deadline(&self, plan: &MigrationPlan, now: Second) -> Result<Option<Second>, String> {
        let in_cron = marker::restore(&plan.crontab, |number| plan.lines.contains_key(&number));
        let all = read_crontab(&marker::blanked(&in_cron), &self.rules).random_times;
        let zones = FileZones::system();
        let mut deadline = None;
        for times in
            all.iter().filter(|it| it.is_drawn_at_load() || plan.lines.contains_key(&it.line))
        {
            let zone = zones.zone(times.zone.as_ref().unwrap_or(&self.host.zone));
            let zone = zone.unwrap_or_else(Zone::utc);
            let Some(range) = times.unknown(&zone, now, handover::DURATION_S) else { continue };
            if range.start - now >= handover::DURATION_S {
                deadline = Some(range.start.min(deadline.unwrap_or(range.start)));
                continue;
            }
            let remedy = match (range.end, plan.direction) {
                (Second(i64::MAX), Direction::FromCron) => "give the line fixed times".into(),
                (Second(i64::MAX), Direction::ToCron) => "give its comment fixed times".into(),
                (end, _) => format!("repeat this command after {}", format_in(end, &zone)),
            };
            return Err(format!(
                "line {}: cron picks a random time, so a change of this crontab could now repeat \
                 or omit a run; {remedy}",
                times.line
            ));
        }
        Ok(deadline)
    }

    fn import(
        &mut self,
        site: &RealSite<'_, '_>,
        crontab: Vec<u8>,
        moved: &[MovedJob],
    ) -> MigrationPlan {
        let mut found = self.active_lines(site, &crontab);
        let mut mismatches = self.mismatches(&crontab, &found.jobs, moved);
        check_on_host(&mut found, Path::new("/"), &self.rules, true);
        let hostname = &self.cx.world.hostname;
        let mut remarks = Vec::new();
        found.jobs.retain(|job| {
            let names = [job.full_name(hostname), job.with_former_name().full_name(hostname)];
            let name = names.into_iter().find(|name| self.stored.contains(name));
            let text =
                |name| format!("{STAYS}it was imported as the job {name}; delete that first");
            remarks.extend(name.as_ref().map(|name| (job.line, text(name))));
            name.is_none()
        });
        // A second job would hide that the line runs twice.
        for Mismatch { line, job, kind } in &mismatches {
            if *kind == MismatchKind::Twice
                && moved.iter().all(|own| own.name != *job)
                && let Some(at) = found.jobs.iter().position(|found| Some(found.line) == *line)
            {
                remarks.push((found.jobs.remove(at).line, format!("{STAYS}{job} runs it too")));
            }
        }
        for remark in found.remarks.into_iter().filter(|remark| !remark.is_comment) {
            let prefix = if remark.is_left_out { STAYS } else { "" };
            remarks.push((remark.line, format!("{prefix}{}", remark.text)));
        }
        if let Some(job) = found.jobs.first()
            && site.source.belongs_to_package()
        {
            remarks.push((job.line, managed::PACKAGE_ADVICE.into()));
        } else if let Some(number) = managed::first_mark(&crontab) {
            remarks.push((number, managed::ADVICE.into()));
        }
        if is_cron_gone(self.cx.world) {
            without_cron(&mut mismatches, BTreeSet::new());
        }
        let mut plan =
            MigrationPlan::from_cron(crontab, found.jobs, moved, &mut |job| self.new_name(job));
        for mismatch in mismatches {
            // The plan gives such a line back to its job.
            let is_mended = mismatch.kind == MismatchKind::Twice
                && mismatch.line.and_then(|line| plan.lines.get(&line)) == Some(&mismatch.job);
            if !is_mended {
                log::warn!("{}", described(&site.source.label(), &mismatch));
            }
        }
        plan.remarks.extend(remarks);
        plan.remarks.stable_sort();
        plan
    }

    /// Reserves a name for `job`. A number comes before the user, where it is no part of the node.
    fn new_name(&mut self, job: &ImportedJob) -> String {
        let mut name = self.host.qualified(&job.name, &job.user);
        let number = self.numbers.entry(name.clone()).or_insert(1);
        while !self.stored.insert(name.clone()) {
            *number += 1;
            name = self.host.qualified(&format!("{}-{number}", job.name), &job.user);
        }
        name
    }
}

/// `mismatch` in the crontab `label`, for a person.
fn described(label: &str, mismatch: &Mismatch) -> String {
    match mismatch.line {
        Some(line) => format!("{label}, line {line}: {}", mismatch.message()),
        None => format!("{label}: {}", mismatch.message()),
    }
}

/// Prints the lines of `plan` with their jobs, and its remarks.
fn show(cx: &CliContext<'_>, label: &str, plan: &MigrationPlan) -> Result<(), Failure> {
    let width = plan.lines.values().map(|name| name.chars().count()).max();
    let mut text = width.map_or_else(String::new, |_| format!("{label}:\n"));
    for (number, line) in marker::lines(&plan.crontab) {
        let Some((name, width)) = plan.lines.get(&number).zip(width) else { continue };
        let line = marker::parse(line).map_or(line, |marker| marker.original);
        let line = String::from_utf8_lossy(line.trim_ascii()).replace('\t', " ");
        text += &format!("{number:>5}  {name:width$}  {}\n", escape_control(&line));
    }
    cx.print(text.as_bytes()).or_else(Failure::unless_closed_pipe)?;
    for (number, text) in &plan.remarks {
        log::warn!("{label}, line {number}: {text}");
    }
    Ok(())
}

/// Prints what has happened to one crontab.
fn report(
    cx: &CliContext<'_>,
    site: &RealSite<'_, '_>,
    plan: &MigrationPlan,
) -> Result<(), Failure> {
    if !plan.lines.is_empty() {
        let lines = counted(plan.lines.len(), "line");
        let label = site.source.label();
        let what = match plan.direction {
            Direction::FromCron => format!("{lines} from {label} to the set {}", site.set),
            Direction::ToCron => format!("{lines} back to {label}"),
        };
        let saved = site.saved.as_deref().map(shown).unwrap_or_default();
        cx.report(
            &format!("Moved {what}. Saved the old file as {saved}."),
            &format!("move {what}"),
        )?;
    }
    if !plan.old_jobs.is_empty() {
        let jobs = named_jobs(&Vec::from_iter(plan.old_jobs.iter().cloned()));
        if plan.keeps_old_jobs {
            cx.report(&format!("Disabled {jobs}."), &format!("disable {jobs}"))?;
        } else {
            cx.report(&format!("Deleted {jobs}."), &format!("delete {jobs}"))?;
        }
    }
    Ok(())
}

fn about(site: &RealSite<'_, '_>, mut failure: Failure) -> Failure {
    failure.message = format!("{}: {}", site.source.label(), failure.message);
    failure
}
