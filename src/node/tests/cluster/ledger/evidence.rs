//! Turns the notes of a simulation into the [`Story`] for the model. Apart from it, collects what
//! the cluster has said, which only the books read.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_scheduler::store::{Entry, Operation, Record, Subject};
use serde_json::Value;

use super::super::fleet::items;
use super::diary;
use super::generator::{Course, DEFAULT_VALUE};
use super::story::{Ack, End, Place, Stamp};
use super::story::{Job, Process, Request, Run, Schedule, Scope, Story, Trigger, Version};
use super::time::{FOREVER, Span, Track, moment, span};
use super::trial::{Trial, Wish};
use super::users::time_of;
use crate::tests::disk::decode;
use crate::tests::witness::{EDITION, PARAMETER, ProcessEnd, Witness};
use crate::tests::world::BEGIN;

/// The most by which the clock of a node differs from the right one, unless it is set.
const DRIFT_MS: i64 = 100;

/// What the cluster has said about one job.
#[derive(Default)]
pub(super) struct Account {
    pub(super) history: Vec<Line>,
    /// The groups that the filter `node` finds for each node.
    pub(super) groups_by_node: Vec<BTreeSet<u64>>,
    pub(super) messages: Vec<Message>,
    pub(super) sights: Vec<Sight>,
}

/// A notification, with the record and the time of its decision.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) event: &'static str,
    pub(super) index: u64,
    pub(super) at: i64,
    pub(super) run: Option<RunId>,
    /// Whether it begins, repeats or ends an alert.
    pub(super) is_of_alert: bool,
}

/// What a user has seen of a job after the record `index`.
#[derive(Clone, Debug)]
pub(super) struct Sight {
    pub(super) index: u64,
    pub(super) at: i64,
    pub(super) states: BTreeSet<End>,
    pub(super) is_stopped: bool,
    /// The kind, the node and the value of each open incident.
    pub(super) incidents: BTreeSet<(End, Place, Option<String>)>,
}

/// A run in the history, or a range of due times without one.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) group: u64,
    pub(super) node: Option<usize>,
    pub(super) attempt: u64,
    pub(super) state: String,
    /// False for the first run of a child after a rerun of its parent.
    pub(super) is_rerun: bool,
    /// Whether an earlier step of its chain has not let it start.
    pub(super) is_stopped: bool,
    /// The first and the last due time. Those of a child are when it was to start.
    pub(super) times: Span,
    pub(super) parent_due: Option<i64>,
    /// When it was written, on the clock of that time.
    pub(super) recorded: i64,
    /// The number of due times in a range; `None` for a run.
    pub(super) count: Option<u64>,
}

/// The journal, and when each record took effect.
struct Journal {
    entries: Vec<(Entry, Span)>,
}

impl Trial {
    /// Notes the states and the open incidents, unless a record comes in between.
    pub(super) fn look_at_states(&mut self) {
        let at = self.now();
        let index = self.world.watch.committed.len() as u64;
        if self.shaky.meets(moment(at)) {
            return;
        }
        let Some(jobs) = self.get("/v1/jobs?fields=name,states") else { return };
        let Some(open) = self.get("/v1/incidents") else { return };
        if index != self.world.watch.committed.len() as u64 {
            return;
        }
        for job in 0..self.jobs.len() {
            let name = self.name_of(job);
            let Some(shown) = items(&jobs).iter().find(|it| it["name"] == name) else { continue };
            let states =
                items(&shown["states"]).iter().filter_map(|it| kind_of(&it["state"])).collect();
            let mut incidents = BTreeSet::new();
            for incident in items(&open).iter().filter(|it| it["job_name"] == name) {
                let kind = kind_of(&incident["kind"]).expect("a kind");
                let node = incident["node_name"].as_str().and_then(node_of);
                let node = if incident["per_node"] == true { node } else { None };
                let value = incident["params"][PARAMETER].as_str().map(str::to_owned);
                incidents.insert((kind, node, value));
            }
            let is_stopped = items(&shown["states"]).iter().any(|it| it["state"] == "stopped");
            self.sights.push((job, Sight { index, at, states, is_stopped, incidents }));
        }
    }

    /// The story, the account of each of its jobs, and the messages about the cluster.
    pub(super) fn evidence(
        &mut self,
        stopped: i64,
        made_up: i64,
    ) -> (Story, Vec<Account>, Vec<Message>) {
        self.collect_witnesses();
        let journal = self.journal();
        let mut story = Story {
            is_healthy: self.swarm.course == Course::Healthy,
            jobs: Vec::new(),
            nodes: self.nodes.clone(),
            leaderless: self.leaderless.clone(),
            shaky: self.shaky.clone(),
            stalled: self.stalled.clone(),
            paused: Track::new(false),
            pauses_skip: self.swarm.pauses_skip,
            stops: self.stops.clone(),
            voters: self.swarm.voters,
            wrong_clocks: self.wrong_clocks.clone(),
            runs: Vec::new(),
            reruns: Vec::new(),
            manual_runs: Vec::new(),
            kills: Vec::new(),
            removals: BTreeMap::new(),
            drains: BTreeMap::new(),
            stopped,
            made_up,
        };
        let state = &self.world.watch.oracle.state;
        let id_of = |job| state.job_named(&self.name_of(job)).map_or(u64::MAX, |job| job.id.0);
        let ids: Vec<u64> = (0..self.jobs.len()).map(id_of).collect();
        for (job, outcomes) in diary::outcomes(self, &ids, &journal.entries).into_iter().enumerate()
        {
            story.jobs.push(Job { outcomes, ..self.job_of(job, ids[job], &journal) });
        }
        let by_users = self.apply_wishes(&mut story, &ids, &journal);
        let mut accounts = Vec::new();
        for (job, &id) in ids.iter().enumerate() {
            let mut account = Account::default();
            if id != u64::MAX {
                account = self.account_of(job, id, &journal);
                let sights = self.sights.iter().filter(|it| it.0 == job && it.1.index >= id);
                account.sights = sights.map(|it| it.1.clone()).collect();
                story.runs.extend(self.runs_of((job, id), &account, &by_users, &journal));
            }
            accounts.push(account);
        }
        story.runs.sort_by_key(|run| run.group);
        let is_cluster = |id| Subject::from_stored(id).job().is_none();
        (story, accounts, journal.messages(is_cluster))
    }

    fn journal(&self) -> Journal {
        let mut entries = Vec::new();
        for (raw, &(committed, error_ms)) in self.world.watch.committed.iter().zip(&self.commits) {
            let entry = decode(raw);
            let mut times =
                [error_ms, 0].into_iter().chain(self.wrong_clocks.iter().map(|it| it.1));
            let written = |error_ms| entry.wall.0 - BEGIN - error_ms;
            let is_right = |ms: &i64| (-DRIFT_MS..600_000).contains(&(committed - written(*ms)));
            let from = times.find(is_right).map_or(committed, written);
            entries.push((entry, span(from - DRIFT_MS, committed + DRIFT_MS)));
        }
        Journal { entries }
    }

    /// `id` is the index of the record that has created the job. One that is gone is never due.
    fn job_of(&self, job: usize, id: u64, journal: &Journal) -> Job {
        let draft = &self.jobs[job];
        let name = self.name_of(job);
        let mut versions = Track::new(Version { schedule: Schedule::Never, ..draft.version });
        let mut created = moment(FOREVER);
        let mut is_recreated = false;
        let mut last = None;
        // The records that have stored the file's former jobs, and their last schedule.
        let mut former = BTreeSet::new();
        let mut schedule = Schedule::Never;
        let mut absent = None;
        let mut catchups = BTreeMap::new();
        for (entry, when) in &journal.entries {
            if let Record::JobDelete { job, .. } = entry.record
                && former.contains(&job.0)
                && id != u64::MAX
            {
                absent = Some((*when, schedule));
            }
            let put = entry.record.job_put().filter(|put| is_named(&put.name, &name));
            let Some(put) = put else { continue };
            let spec: Value = serde_json::from_slice(&put.spec).expect("JSON");
            let edition: usize = spec["env"][EDITION].as_str().unwrap().parse().unwrap();
            if entry.index.0 < id {
                is_recreated = true;
                if draft.keys.is_from_file && put.name == name {
                    former.insert(entry.index.0);
                    schedule = self.editions[edition].schedule;
                }
                continue;
            }
            if last.replace(edition) != Some(edition) {
                versions.set(*when, self.editions[edition]);
            }
            catchups.insert(entry.index.0, self.editions[edition].catchup);
            created = created.min(*when);
        }
        let mut offsets = Vec::new();
        for (at, machine) in self.world.machines.iter().enumerate() {
            let seconds = draft.keys.spread_ms.map_or(1, |ms| ms as u64 / 1_000);
            let offset = |node: &str| stable_hash(format!("{name}/{node}").as_bytes()) % seconds;
            let first = offset(&format!("n{}", at + 1)) as i64 * 1_000;
            let last = offset(&machine.name) as i64 * 1_000;
            offsets.push(span(first.min(last), first.max(last)));
        }
        Job {
            name,
            keys: draft.keys,
            parent: draft.parent,
            created,
            is_recreated,
            absent,
            versions,
            disabled: Track::new(false),
            silenced: Track::new(false),
            offsets,
            catchups,
            acks: Vec::new(),
            outcomes: Vec::new(),
        }
    }

    /// Adds the requests that had an effect. Returns the triggers of the reruns, by group.
    fn apply_wishes(
        &self,
        story: &mut Story,
        ids: &[u64],
        journal: &Journal,
    ) -> BTreeMap<u64, Trigger> {
        let effects = &self.world.watch.oracle.effects;
        let mut applied = BTreeMap::new();
        for (who, wish) in &self.wishes {
            if let Some(index) = effects.get(who).and_then(|all| all.last()) {
                applied.insert(index.0, wish);
            }
        }
        let mut by_users = BTreeMap::new();
        for (index, wish) in applied {
            let at = journal.time_of(index);
            if let Wish::Rerun { scope, .. } = *wish {
                let trigger = if scope == Scope::All { Trigger::Backfill } else { Trigger::Rerun };
                by_users.insert(index, trigger);
            }
            // The job of a file keeps its suspensions, unless its node has got another name.
            let is_kept = |job: usize| {
                let own = &story.jobs[job];
                matches!(wish, Wish::Disable(..) | Wish::Enable(_) | Wish::Silence(..))
                    && own.absent.is_some()
                    && journal.has_stored(&own.name, index)
            };
            if wish.job().is_some_and(|job| index < ids[job] && !is_kept(job)) {
                continue;
            }
            let request = |job, due| Request { job, due, group: index, at, scope: Scope::Lacking };
            match *wish {
                Wish::Disable(job, end) => self.begin(&mut story.jobs[job].disabled, at, end),
                Wish::Enable(job) | Wish::Create(job) => story.jobs[job].disabled.set(at, false),
                Wish::Pause(end) => self.begin(&mut story.paused, at, end),
                Wish::Unpause => story.paused.set(at, false),
                Wish::Silence(job, end) => self.begin(&mut story.jobs[job].silenced, at, Some(end)),
                Wish::Drain(node, is_on) => {
                    story.nodes[node].drained.set(at, is_on);
                    story.drains.insert((node, index), is_on);
                }
                Wish::Remove(node) => {
                    story.nodes[node].removed = Some(at);
                    story.removals.insert(node, journal.stamp(index));
                }
                Wish::Ack(job) => story.jobs[job].acks.push(journal.ack(index)),
                Wish::Rerun { job, at: due, scope, .. } => {
                    story.reruns.push(Request { scope, ..request(job, due) });
                }
                Wish::Kill { job, due, .. } => story.kills.push(request(job, due)),
                Wish::Run(job, _) => {
                    story.manual_runs.push(request(job, (at.from + DRIFT_MS) / 1_000 * 1_000));
                }
                Wish::Edit(_) | Wish::Delete(_) => {}
            }
        }
        by_users
    }

    /// Begins a suspension or a silence. A wrong clock may end it early or late.
    fn begin(&self, track: &mut Track<bool>, at: Span, end: Option<i64>) {
        track.set(at, true);
        let Some(end) = end else { return };
        let mut ends = span(end.max(at.from), end.max(at.until));
        for (wrong, _) in self.wrong_clocks.iter().filter(|it| it.0.meets(span(at.from, end))) {
            ends = span(ends.from.min(wrong.from), ends.until.max(wrong.until));
        }
        track.set(ends, false);
    }

    fn account_of(&mut self, job: usize, id: u64, journal: &Journal) -> Account {
        let name = self.name_of(job);
        let path = format!("/v1/jobs/{name}/executions?state=all&output_size_limit=0&_end=1000");
        let list = self.get(&path).expect("the history");
        let history = items(&list).iter().rev().map(|it| Line::of(it, journal)).collect();
        let mut account = Account { history, ..Account::default() };
        for at in 0..self.swarm.nodes {
            let is_missed = |line: &Line| line.state == "missed" && line.node == Some(at);
            let mut groups = BTreeSet::new();
            if account.history.iter().any(|line| is_missed(line) && line.count.is_some()) {
                let node = self.world.machines[at].name.clone();
                let path = format!("/v1/executions?job={name}&node={node}&state=all&_end=1000");
                let list = self.get(&path).expect("the history of a node");
                groups.extend(items(&list).iter().filter_map(|line| line["group"].as_u64()));
            }
            account.groups_by_node.push(groups);
        }
        account.messages = journal.messages(|subject| subject.0 == id);
        account
    }

    fn runs_of(
        &self,
        (job, id): (usize, u64),
        account: &Account,
        by_users: &BTreeMap<u64, Trigger>,
        journal: &Journal,
    ) -> Vec<Run> {
        let name = self.name_of(job);
        let mut own: Vec<_> =
            self.witnesses.iter().filter(|(_, it)| is_named(&it.1.job, &name)).collect();
        own.sort_by_key(|(run, _)| (run.group, run.attempt));
        let mut runs = BTreeMap::new();
        for (run, (node, witness)) in own {
            let group = run.group.0;
            let trigger = match witness.trigger.as_str() {
                "schedule" => Trigger::Schedule,
                "catchup" => Trigger::Catchup,
                "manual" => Trigger::Manual,
                _ if journal.follows_parent(group) => Trigger::Parent,
                _ => by_users.get(&group).copied().unwrap_or(Trigger::Leader),
            };
            let place = self.jobs[job].keys.place(*node);
            let new = Run {
                job,
                due: 1_000 * witness.due_s(),
                place,
                group,
                trigger,
                value: witness.value.clone().filter(|value| value != DEFAULT_VALUE),
                is_former: group < id,
                claimed: journal.admission_of(RunId { attempt: 1, ..*run }),
                processes: Vec::new(),
            };
            let mut process = self.process_of(*node, witness);
            let is_it = |line: &&Line| {
                (line.group, line.node, line.attempt) == (group, Some(*node), witness.attempt)
            };
            match account.history.iter().find(is_it).map(|line| line.state.as_str()) {
                Some("lost") => process.end = None,
                // Without a launcher, a process may end by itself before the kill reaches it.
                Some("killed") => process.end = Some(ProcessEnd::Killed),
                Some(_) | None => {}
            }
            runs.entry((group, place)).or_insert(new).processes.push(process);
        }
        runs.into_values().collect()
    }

    fn process_of(&self, node: usize, witness: &Witness) -> Process {
        let from = witness.started.0;
        let mut losses = self.power_losses.iter().filter(|(at, _)| *at == node).map(|it| it.1);
        let loss = losses.find(|at| *at + DRIFT_MS >= from).unwrap_or(FOREVER).max(from);
        let until = witness.ended.map_or(loss, |(at, _)| at.0);
        let end = witness.ended.map(|(_, end)| end);
        Process { node, attempt: witness.attempt, alive: span(from, until), end }
    }
}

impl Journal {
    fn messages(&self, is_wanted: impl Fn(JobId) -> bool) -> Vec<Message> {
        let mut messages = Vec::new();
        for (entry, when) in &self.entries {
            let Record::Notifications(changes) = &entry.record else { continue };
            for decided in changes.decided.iter().filter(|decided| is_wanted(decided.job)) {
                let is_problem = matches!(decided.subject(), Subject::Problem(_));
                let event = if is_problem { "problem" } else { decided.kind.name() };
                let at = when.from + DRIFT_MS;
                let is_of_alert = event != "missed" && decided.report.is_none();
                messages.push(Message {
                    event,
                    index: entry.index.0,
                    at,
                    run: decided.run,
                    is_of_alert,
                });
            }
        }
        messages
    }

    /// Whether a record up to `index` has stored a job with this name.
    fn has_stored(&self, name: &str, index: u64) -> bool {
        let earlier = self.entries[..index as usize].iter();
        earlier.filter_map(|(entry, _)| entry.record.job_put()).any(|put| put.name == name)
    }

    fn stamp(&self, index: u64) -> Stamp {
        let (entry, when) = &self.entries[index as usize - 1];
        Stamp { index, when: *when, clock: entry.wall.0 - BEGIN }
    }

    fn ack(&self, index: u64) -> Ack {
        let (entry, _) = &self.entries[index as usize - 1];
        let Record::Operation(Operation::Acknowledge(_, seen, _)) = entry.record else {
            panic!("{entry:?} is no acknowledgement")
        };
        Ack { at: self.stamp(index), seen: seen.0 }
    }

    fn follows_parent(&self, group: u64) -> bool {
        let (entry, _) = &self.entries[group as usize - 1];
        matches!(&entry.record, Record::Claim(claim) if claim.parent.is_some())
    }

    /// The time of the claim of `run`, or of its release if it has waited for its parent.
    fn admission_of(&self, run: RunId) -> Span {
        if self.follows_parent(run.group.0)
            && let Some(release) =
                self.entries.iter().rfind(|it| it.0.record == Record::Release(run))
        {
            return release.1;
        }
        self.time_of(run.group.0)
    }

    fn time_of(&self, index: u64) -> Span {
        self.entries[index as usize - 1].1
    }
}

impl Line {
    fn of(shown: &Value, journal: &Journal) -> Self {
        let name = shown["node_name"].as_str().expect("a name");
        let last = time_of(&shown["scheduled_for"]).expect("a time");
        let count = &shown["skipped_count"];
        let is_range = name.is_empty() || !count.is_null();
        let group = shown["group"].as_u64().expect("a group");
        Self {
            group,
            node: node_of(name),
            attempt: shown["attempt"].as_u64().expect("an attempt"),
            state: shown["state"].as_str().expect("a state").to_owned(),
            is_rerun: shown["trigger"] == "rerun" && !journal.follows_parent(group),
            is_stopped: shown["reason"].as_str().is_some_and(|it| it.contains("earlier step")),
            times: span(time_of(&shown["skipped_from"]).unwrap_or(last), last),
            recorded: time_of(&shown["started_at"]).expect("a time"),
            parent_due: time_of(&shown["parent_scheduled_for"]),
            count: if is_range { Some(count_of(count)) } else { None },
        }
    }
}

fn node_of(name: &str) -> Place {
    name.get(1..)?.parse::<usize>().ok()?.checked_sub(1)
}

/// The kind of undone work for which a state or an incident stands.
fn kind_of(word: &Value) -> Option<End> {
    match word.as_str()? {
        "failing" | "failed" => Some(End::Failed),
        "lost" => Some(End::Lost),
        "missed" => Some(End::Missed),
        _ => None,
    }
}

/// A range with too many due times has a text in place of their number.
fn count_of(count: &Value) -> u64 {
    if count.is_null() { 1 } else { count.as_u64().unwrap_or(u64::MAX) }
}

/// Whether `name` is that of the job `last`. The job of a file had another before its node `n3` was
/// renamed to `m3`.
fn is_named(name: &str, last: &str) -> bool {
    name == last || name == last.replace(".m", ".n")
}
