//! The verbs of the ledger's scripts. The generator acts only through them, so that each simulation
//! leaves a script that repeats it.
//!
//! Nodes are numbered from 0, except where a process or a run names its node.

use bellwether_base::rng::Rng;
use serde::{Deserialize, Serialize};

use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::super::script::Script;
use super::generator::{Course, DEFAULT_VALUE, Draft, Event, OTHER_VALUES, Swarm};
use super::story::{Catchup, Concurrency, Keys, RunOn, Schedule, Scope, Version};
use super::trial::{Trial, Wish};
use super::users::chain_due_ms;
use crate::tests::witness::{Behaviour, USUAL_MS, Witness};

/// How often the users of a script look at the states, and do what is on their agenda.
const ROUND_MS: i64 = 500;
/// They begin no round if the next action could be late for it.
const ROUND_TAKES_MS: i64 = 60;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Action {
    Cluster(Swarm),
    Job {
        name: String,
        parent: Option<String>,
        #[serde(default)]
        keys: Keys,
        #[serde(default)]
        version: Version,
    },
    Process(Behaviour),
    Edit {
        job: String,
        version: Version,
    },
    NewDefault {
        job: String,
        value: String,
    },
    Recreate {
        job: String,
    },
    RemoveFile {
        until_ms: i64,
    },
    Run {
        job: String,
        value: String,
    },
    /// Reruns the oldest due times that lack a success, or else the newest that was skipped.
    Rerun {
        job: String,
        most: usize,
    },
    Backfill {
        job: String,
        due_ms: i64,
    },
    /// Kills the first open run that matches.
    Kill {
        job: String,
        node: Option<String>,
        due_ms: Option<i64>,
    },
    Ack {
        job: String,
    },
    /// A timed suspension ends by itself. A user ends any other.
    Disable {
        job: String,
        until_ms: i64,
        #[serde(default)]
        is_timed: bool,
    },
    Pause {
        until_ms: i64,
        #[serde(default)]
        is_timed: bool,
    },
    Silence {
        job: String,
        until_ms: i64,
    },
    Drain {
        node: usize,
        until_ms: i64,
    },
    Retire {
        removed_after_ms: i64,
    },
    Rename,
    Scale,
    Restart {
        node: usize,
    },
    HandOver {
        node: usize,
    },
    LoseServers {
        ms: i64,
    },
    /// `other` is the far end of a broken link. A mild fault slows a disk, or cuts one direction.
    Fail {
        event: Event,
        node: usize,
        ms: i64,
        #[serde(default)]
        other: usize,
        #[serde(default)]
        is_mild: bool,
    },
    Clocks {
        event: Event,
        error_ms: i64,
        ms: i64,
    },
    /// The faults end, and the users repair everything.
    End,
}

/// The first lines of a script.
pub(super) fn setup(swarm: &Swarm, jobs: &[Draft]) -> Script {
    let mut script = Script::default();
    script.add(0, &Action::Cluster(swarm.clone()));
    for Draft { name, parent, keys, version, .. } in jobs {
        let parent = parent.map(|parent| jobs[parent].name.clone());
        script.add(0, &Action::Job { name: name.clone(), parent, keys: *keys, version: *version });
    }
    script
}

impl Trial {
    /// Carries out a script until its end.
    pub(super) fn replay(script: &Script, jitter: u64) -> Self {
        let mut swarm = Swarm::default();
        let mut jobs = Vec::new();
        let mut behaviours = Vec::new();
        let mut actions = Vec::new();
        for (at_ms, action) in script.actions() {
            match action {
                Action::Cluster(given) => swarm = given,
                Action::Job { name, parent, mut keys, version } => {
                    if keys.is_from_file {
                        keys.run_on = RunOn::All;
                        keys.pinned = Some(swarm.home);
                    }
                    let parent = parent.map(|parent| position_of(&jobs, &parent));
                    jobs.push(Draft { name, parent, keys, version, edition: 0 });
                }
                Action::Process(behaviour) => behaviours.push(behaviour),
                Action::Clocks { event, .. } => {
                    swarm.events.push(event);
                    actions.push((at_ms, action));
                }
                _ => actions.push((at_ms, action)),
            }
        }
        let mut trial = Self::with(swarm, jobs, Rng::new(jitter));
        for machine in &mut trial.world.machines {
            machine.launcher.behaviours.clone_from(&behaviours);
        }
        trial.create_jobs();
        for (at_ms, action) in actions {
            trial.wait_for(at_ms);
            trial.act(action);
        }
        trial
    }

    fn wait_for(&mut self, at_ms: i64) {
        while self.now() + ROUND_MS + ROUND_TAKES_MS < at_ms {
            self.pass(ROUND_MS);
            self.follow_agenda();
            if self.swarm.course != Course::Unattended {
                self.look_at_states();
            }
        }
        self.pass(at_ms - self.now());
    }

    pub(super) fn note(&mut self, action: &Action) {
        self.script.add(self.now(), action);
    }

    pub(super) fn act(&mut self, action: Action) {
        self.note(&action);
        let now = self.now();
        let position = |name: String| position_of(&self.jobs, &name);
        match action {
            Action::Cluster(_) | Action::Job { .. } | Action::Process(_) | Action::End => {}
            Action::Edit { job, version } => self.store(position(job), version),
            Action::NewDefault { job, value } => {
                let job = position(job);
                self.jobs[job].keys.default = known_value(&value);
                self.store(job, self.jobs[job].version);
            }
            Action::Recreate { job } => self.recreate(position(job)),
            Action::RemoveFile { until_ms } => self.remove_file(until_ms),
            Action::Run { job, value } => {
                let wish = Wish::Run(position(job), known_value(&value));
                self.wish_for(Event::ManualRun, wish, now, None);
            }
            Action::Rerun { job, most } => self.rerun(position(job), most),
            Action::Backfill { job, due_ms: at } => {
                let wish = Wish::Rerun { job: position(job), at, scope: Scope::All, id: None };
                self.wish_for(Event::Backfill, wish, now, None);
            }
            Action::Kill { job, node, due_ms } => self.kill_first(position(job), node, due_ms),
            Action::Ack { job } => self.wish_for(Event::Ack, Wish::Ack(position(job)), now, None),
            Action::Disable { job, until_ms, is_timed: true } => {
                let wish = Wish::Disable(position(job), Some(until_ms));
                self.wish_for(Event::TimedDisable, wish, until_ms, None);
            }
            Action::Disable { job, until_ms, is_timed: false } => {
                let job = position(job);
                let undo = Some(Wish::Enable(job));
                self.wish_for(Event::Disable, Wish::Disable(job, None), until_ms, undo);
            }
            Action::Pause { until_ms, is_timed: true } => {
                self.wish_for(Event::TimedPause, Wish::Pause(Some(until_ms)), until_ms, None);
            }
            Action::Pause { until_ms, is_timed: false } => {
                self.wish_for(Event::Pause, Wish::Pause(None), until_ms, Some(Wish::Unpause));
            }
            Action::Silence { job, until_ms } => {
                let wish = Wish::Silence(position(job), until_ms);
                self.wish_for(Event::Silence, wish, until_ms, None);
            }
            Action::Drain { node, until_ms } => {
                let undo = Some(Wish::Drain(node, false));
                self.wish_for(Event::Drain, Wish::Drain(node, true), until_ms, undo);
            }
            Action::Retire { removed_after_ms } => self.retire_node(removed_after_ms),
            Action::Rename => self.rename_node(),
            Action::Scale => self.scale(),
            Action::Restart { node } => self.world.fault(Fault::Stop(node, SECOND)),
            Action::HandOver { node } => self.world.fault(Fault::Transfer(node)),
            Action::LoseServers { ms } => self.lose_servers(ms),
            Action::Fail { event, node, ms, other, is_mild } => {
                self.fail(event, node, ms, other, is_mild);
            }
            Action::Clocks { event, error_ms, ms } => self.confuse_clocks(event, error_ms, ms),
        }
    }

    fn kill_first(&mut self, job: usize, node: Option<String>, due_ms: Option<i64>) {
        let name = self.name_of(job);
        for run in self.open_runs() {
            if run["job_name"] == name
                && node.as_ref().is_none_or(|node| run["node_name"] == *node)
                && due_ms.is_none_or(|due_ms| chain_due_ms(&run) == due_ms)
            {
                return self.kill(job, &run);
            }
        }
    }

    /// Notes how each process has behaved. From now on, the variables of its job decide that.
    pub(super) fn end_behaviours(&mut self) {
        for machine in &mut self.world.machines {
            machine.launcher.behaviours.clear();
            let mut all: Vec<&Witness> = machine.launcher.witnesses.values().collect();
            all.sort_by_key(|it| (it.section(), it.started));
            for (count, witness) in all.iter().enumerate() {
                let mut behaviour = witness.behaviour(all[..count].iter().copied());
                // Its node depends on the timing.
                if self.jobs[position_of(&self.jobs, witness.section())].keys.run_on == RunOn::Any {
                    behaviour.node = None;
                }
                self.script.add(0, &Action::Process(behaviour));
            }
        }
    }
}

fn position_of(jobs: &[Draft], name: &str) -> usize {
    jobs.iter().position(|job| job.name == name).expect("the script has the job")
}

fn known_value(value: &str) -> &'static str {
    let mut known = OTHER_VALUES.into_iter().chain([DEFAULT_VALUE]);
    known.find(|known| *known == value).expect("a known value of the parameter")
}

impl Default for Swarm {
    fn default() -> Self {
        Self {
            course: Course::Attended,
            voters: 1,
            nodes: 1,
            home: 0,
            pauses_skip: false,
            features: Vec::new(),
            events: Vec::new(),
        }
    }
}

impl Default for Keys {
    fn default() -> Self {
        Self {
            run_on: RunOn::Any,
            pinned: None,
            is_from_file: false,
            deadline_ms: 4_000,
            window_ms: None,
            catchup_max: None,
            queue_max: 1,
            retries: 0,
            backoff_ms: 300,
            lock_timeout_ms: None,
            spread_ms: None,
            warn_after_ms: None,
            has_skip_codes: false,
            has_params: false,
            default: DEFAULT_VALUE,
            valid: None,
        }
    }
}

impl Default for Version {
    fn default() -> Self {
        Self {
            schedule: Schedule::Never,
            concurrency: Concurrency::Allow,
            catchup: Catchup::Latest,
            fails_percent: 0,
            lasts_min_ms: USUAL_MS as i64,
            lasts_max_ms: USUAL_MS as i64,
        }
    }
}
